//! Front ends translate client protocols to broker calls and contain no broker logic. They do not
//! import each other.

pub mod admin;
pub mod grpc;
pub mod kafka;
pub mod pulsar;
