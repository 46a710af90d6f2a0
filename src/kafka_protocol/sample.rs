//! Messages for tests that try every API: each list has one element, and each name is the same.

use bytes::Bytes;

use super::error_code::ErrorCode;
use super::field::Uuid;

pub(crate) trait Sample: Default {
    fn sample(_name: &str) -> Self {
        Self::default()
    }
}

/// Returns the value of a field. Those that would undo or spoil the request stay empty.
pub(crate) fn field<T: Sample>(field: &str, name: &str) -> T {
    match ["forgotten_topics_data", "topic_names", "key_type", "session_epoch"].contains(&field) {
        true => T::default(),
        false => T::sample(name),
    }
}

impl Sample for bool {}
impl Sample for i16 {}
impl Sample for i64 {}
impl Sample for f64 {}
impl Sample for Bytes {}
impl Sample for Uuid {}
impl Sample for ErrorCode {}

impl Sample for i8 {
    /// Returns the number of topics among the types of resources.
    fn sample(_: &str) -> Self {
        2
    }
}

impl Sample for i32 {
    fn sample(_: &str) -> Self {
        1
    }
}

impl Sample for String {
    fn sample(name: &str) -> Self {
        name.to_owned()
    }
}

impl<T: Sample> Sample for Option<T> {
    fn sample(name: &str) -> Self {
        Some(T::sample(name))
    }
}

impl<T: Sample> Sample for Vec<T> {
    fn sample(name: &str) -> Self {
        vec![T::sample(name)]
    }
}
