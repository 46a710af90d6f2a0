//! State that most topics never use, and that takes no memory until it is first changed.

use std::ops::{Deref, DerefMut};

/// A type with a shared instance of its default value. Implemented by [`blank`].
pub(super) trait Blank: Default + 'static {
    fn blank() -> &'static Self;
}

/// Implements [`Blank`] for a type.
macro_rules! blank {
    ($type:ty) => {
        impl $crate::broker::sparse::Blank for $type {
            fn blank() -> &'static Self {
                static BLANK: std::sync::LazyLock<$type> =
                    std::sync::LazyLock::new(Default::default);
                &BLANK
            }
        }
    };
}
pub(super) use blank;

/// A value that reads as its default until the first mutable access allocates it.
#[derive(Default)]
pub(super) struct Sparse<T>(Option<Box<T>>);

impl<T> Sparse<T> {
    /// Returns the value if it is allocated. For changes that would leave the default as it is.
    pub(super) fn used(&mut self) -> Option<&mut T> {
        self.0.as_deref_mut()
    }

    pub(super) const fn is_unused(&self) -> bool {
        self.0.is_none()
    }
}

impl<T: Blank> Deref for Sparse<T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.0.as_deref().unwrap_or_else(|| T::blank())
    }
}

impl<T: Blank> DerefMut for Sparse<T> {
    fn deref_mut(&mut self) -> &mut T {
        self.0.get_or_insert_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Default)]
    struct Count(u64);
    blank!(Count);

    #[test]
    fn only_a_change_allocates() {
        let (mut changed, mut read) = (Sparse::<Count>::default(), Sparse::<Count>::default());
        let Count(count) = &mut *changed;
        *count = 7;
        assert_eq!((changed.deref().0, read.deref().0), (7, 0));
        assert!(changed.used().is_some() && read.used().is_none());
    }
}
