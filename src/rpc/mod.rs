//! gRPC between nodes over runtime streams: generated messages and services, the server, and the
//! client's channel. Deadlines, keep-alive, reconnecting and limits are implemented here, because
//! the generated code has none.

pub mod bookie_messages;
mod channel;
mod failure_details;
pub mod generated;
mod hyper_runtime;
mod parcels;
mod protocol;
mod received_body;
mod receiver_stream;
mod request_body;
mod server;

#[cfg(test)]
mod tests;

pub use channel::{Channel, ChannelConfig, ChannelError};
pub use failure_details::{failure_of_status, status_of_failure};
pub use hyper_runtime::{ClockTimer, StreamIo, TaskExecutor, stream_io};
pub use protocol::PROTOCOL;
pub use receiver_stream::ReceiverStream;
pub use server::{CallInfo, Routes, ServerConfig, serve};

/// The maximum size of a decoded message in bytes. A larger message fails its call.
pub const MESSAGE_BYTES_MAX: usize = 32 * 1024 * 1024;
/// The size at which a sender of a multi-part message starts the next message, in bytes. The last
/// part may exceed it.
pub const MESSAGE_BYTES: usize = 512 * 1024;

/// The HTTP/2 flow-control window of a stream in bytes.
const STREAM_WINDOW_BYTES: u32 = 4 * 1024 * 1024;
/// The HTTP/2 flow-control window of a connection in bytes.
const CONNECTION_WINDOW_BYTES: u32 = 8 * 1024 * 1024;
/// The HTTP/2 frame size in bytes. Larger frames were measured and are no faster.
const FRAME_BYTES: u32 = 64 * 1024;
