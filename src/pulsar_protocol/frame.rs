//! Splits a byte stream into frames.
//!
//! ```text
//! u32 total   bytes that follow, 4 + command + payload
//! u32 size    bytes of the command
//! command     size bytes, a BaseCommand
//! payload     the rest: only after SEND and MESSAGE
//! ```
//! Both numbers are big-endian and are checked as soon as they have arrived.

use bytes::{Buf, BufMut, Bytes, BytesMut};

/// The default maximum size of a message's metadata plus payload in bytes.
pub const MAX_MESSAGE_SIZE_DEFAULT: usize = 5 * 1024 * 1024;
/// The maximum size of a frame beyond the maximum message size, for its headers, in bytes.
pub const FRAME_PADDING: usize = 10 * 1024;
/// The minimum free space offered to a read, in bytes.
const READ_SPACE: usize = 64 * 1024;

/// One frame. Both parts share the buffer that was read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Frame {
    pub command: Bytes,
    /// The payload; empty for a command without one.
    pub payload: Bytes,
}

impl Frame {
    /// Appends the frame as it was received.
    pub fn encode(&self, buffer: &mut BytesMut) {
        let Self { command, payload } = self;
        buffer.put_u32((4 + command.len() + payload.len()) as u32);
        buffer.put_u32(command.len() as u32);
        buffer.put_slice(command);
        buffer.put_slice(payload);
    }
}

/// A malformed frame, after which the stream cannot be decoded any further.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FrameError {
    #[error("a frame of {size} bytes is over the limit of {limit}")]
    TooLarge { size: usize, limit: usize },
    /// The frame's size is smaller than the command in it.
    #[error("a frame of {total} bytes cannot hold a command of {command}")]
    Sizes { total: usize, command: usize },
}

fn number_at(buffer: &[u8], offset: usize) -> Option<usize> {
    let bytes = buffer.get(offset..offset + 4)?;
    Some(u32::from_be_bytes([bytes[0], bytes[1], bytes[2], bytes[3]]) as usize)
}

/// Removes the next complete frame from the buffer. Returns `None` if it is incomplete. `limit`
/// bounds the declared size.
pub fn next_frame(buffer: &mut BytesMut, limit: usize) -> Result<Option<Frame>, FrameError> {
    let Some(total) = number_at(buffer, 0) else { return Ok(None) };
    if total > limit {
        return Err(FrameError::TooLarge { size: total, limit });
    }
    if total < 4 {
        return Err(FrameError::Sizes { total, command: 0 });
    }
    let Some(command) = number_at(buffer, 4) else { return Ok(None) };
    if command > total - 4 {
        return Err(FrameError::Sizes { total, command });
    }
    if buffer.len() < 4 + total {
        return Ok(None);
    }
    let mut frame = buffer.split_to(4 + total).freeze();
    frame.advance(8);
    let payload = frame.split_off(command);
    Ok(Some(Frame { command: frame, payload }))
}

/// Returns the number of bytes that the first frame in the buffer still needs, 0 if its size has
/// not arrived.
pub fn missing_bytes(buffer: &[u8]) -> usize {
    number_at(buffer, 0).map_or(0, |total| (4 + total).saturating_sub(buffer.len()))
}

/// Makes room for the next read. Space grows with the bytes received, so that announcing a large
/// frame costs the peer as much as it costs this process.
pub fn reserve_for_next(buffer: &mut BytesMut) {
    let missing = missing_bytes(buffer);
    if buffer.capacity() - buffer.len() < READ_SPACE / 4 || buffer.is_empty() {
        buffer.reserve(missing.min(buffer.len()).max(READ_SPACE));
    }
}
