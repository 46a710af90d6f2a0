//! Requests and responses: one module for each API, with the names of Kafka's message schemas.
//!
//! A field is written as `name: Type [versions, tag N] = default`. Without versions it is in all of them. In
//! a version that lacks a field, decoding leaves its default and encoding leaves it out.

/// Defines APIs. The first struct of each is `Request`, and another one is `Response`.
macro_rules! apis {
    ($($api:ident($name:literal, key $key:literal, versions $versions:expr, flexible $flexible:expr) {
        $($message:ident $fields:tt)*
    })*) => {$(
        pub mod $api {
            #[allow(unused_imports, reason = "not every API has every type")]
            use $crate::kafka_protocol::{
                Api, DecodeError, ErrorCode, Field, Reader, Uuid, Writer,
                field::Nullable,
                messages::{Bytes, NEVER},
            };

            $(message!($message $fields);)*

            impl Api for Request {
                const NAME: &str = $name;
                const KEY: i16 = $key;
                const VERSIONS: std::ops::RangeInclusive<i16> = $versions;
                const FIRST_FLEXIBLE: i16 = $flexible;
                type Response = Response;
            }
        }
    )*};
}

macro_rules! message {
    ($name:ident {
        $($field:ident: $type:ty $([$versions:pat $(, tag $tag:literal)?])? $(= $default:expr)?,)*
    }) => {
        #[derive(Clone, Debug, PartialEq)]
        pub struct $name {
            $(pub $field: $type,)*
        }

        impl Default for $name {
            #[inline]
            fn default() -> Self {
                Self { $($field: field!(default $($default)?),)* }
            }
        }

        impl Nullable for $name {}

        #[cfg(test)]
        impl $crate::kafka_protocol::sample::Sample for $name {
            #[inline]
            fn sample(_name: &str) -> Self {
                Self { $($field: $crate::kafka_protocol::sample::field(stringify!($field), _name),)* }
            }
        }

        // Inline functions are compiled only if they are used, and most messages go in one direction.
        #[allow(unused_mut, unused_variables, reason = "few structs have tagged fields")]
        impl Field for $name {
            #[inline]
            fn read(reader: &mut Reader) -> Result<Self, DecodeError> {
                let mut own = Self::default();
                $(if field!(is_plain reader $($versions $(, $tag)?)?) {
                    own.$field = Field::read(reader)?;
                })*
                reader.tagged(&mut |tag, reader| {
                    $($($(if tag == $tag && matches!(reader.version, $versions) {
                        own.$field = Field::read(reader)?;
                    })?)?)*
                    Ok(())
                })?;
                Ok(own)
            }

            #[inline]
            fn write(&self, writer: &mut Writer) {
                $(if field!(is_plain writer $($versions $(, $tag)?)?) {
                    self.$field.write(writer);
                })*
                let mut tagged = Vec::new();
                $($($(if matches!(writer.version, $versions) && self.$field != Self::default().$field {
                    tagged.push(($tag, writer.apart(&self.$field)));
                })?)?)*
                writer.tagged(&tagged);
            }
        }
    };
}

macro_rules! field {
    (default) => {
        Default::default()
    };
    (default $default:expr) => {
        $default
    };
    (is_plain $codec:ident) => {
        true
    };
    (is_plain $codec:ident $versions:pat) => {
        matches!($codec.version, $versions)
    };
    (is_plain $codec:ident $versions:pat, $tag:literal) => {
        false
    };
}

mod access;
mod cluster;
mod groups;
mod log;
mod offsets;
mod session;
mod shares;
mod tools;
mod topics;
mod transactions;

use bytes::Bytes;

pub use access::*;
pub use cluster::*;
pub use groups::*;
pub use log::*;
pub use offsets::*;
pub use session::*;
pub use shares::*;
pub use tools::*;
pub use topics::*;
pub use transactions::*;

/// The first flexible version of an API that has none.
const NEVER: i16 = i16::MAX;
