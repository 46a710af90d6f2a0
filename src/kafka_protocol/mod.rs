//! Kafka's wire format: frames, requests, responses and record batches. It performs no I/O. Decoding
//! never panics, and what it allocates is bounded whatever lengths the input declares.

mod batch;
mod compression;
mod error_code;
mod field;
mod frame;
pub mod messages;
mod record;
#[cfg(test)]
pub(crate) mod sample;
#[cfg(test)]
mod tests;

pub use batch::{BATCH_HEADER_BYTES, Batch, BatchError, BatchHeader, ProducerEpoch};
pub use compression::Compression;
pub use error_code::ErrorCode;
pub use field::{DecodeError, Field, Reader, Uuid, Writer};
pub use frame::{
    Api, RequestHeader, decode_request, decode_response, encode_request, encode_response,
    frame_length, next_frame,
};
pub use record::{Record, Records};
