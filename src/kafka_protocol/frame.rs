//! Frames and their headers.
//!
//! ```text
//! request    i32 size, i16 key, i16 version, i32 correlation id, client id, [tagged fields], body
//! response   i32 size, i32 correlation id, [tagged fields], body
//! ```

use std::ops::RangeInclusive;

use bytes::{Buf, Bytes, BytesMut};

use super::field::{DecodeError, Field, Reader, Writer};

/// The response to ApiVersions has no tagged fields in its header: its reader does not know the version yet.
const API_VERSIONS: i16 = 18;

/// The request of an API.
pub trait Api: Field {
    const NAME: &str;
    const KEY: i16;
    const VERSIONS: RangeInclusive<i16>;
    const FIRST_FLEXIBLE: i16;
    type Response: Field;
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RequestHeader {
    pub key: i16,
    pub version: i16,
    pub correlation_id: i32,
    pub client_id: String,
}

impl RequestHeader {
    /// Splits a frame into its header and the input of [`decode_request`].
    pub fn split(frame: Bytes) -> Result<(Self, Bytes), DecodeError> {
        let mut reader = Reader::new(frame, 0, false);
        let header = Self {
            key: Field::read(&mut reader)?,
            version: Field::read(&mut reader)?,
            correlation_id: Field::read(&mut reader)?,
            client_id: Option::<String>::read(&mut reader)?.unwrap_or_default(),
        };
        Ok((header, reader.rest))
    }
}

/// Returns the length of the first frame with its size field, once that field has arrived.
pub fn frame_length(mut received: &[u8]) -> Option<usize> {
    received.try_get_u32().ok().map(|size| size as usize + 4)
}

/// Removes the first frame from a buffer if it is complete, and returns it without its size.
pub fn next_frame(received: &mut BytesMut) -> Option<Bytes> {
    let length = frame_length(received).filter(|length| *length <= received.len())?;
    received.advance(4);
    Some(received.split_to(length - 4).freeze())
}

pub fn decode_request<A: Api>(rest: Bytes, version: i16) -> Result<A, DecodeError> {
    if !A::VERSIONS.contains(&version) {
        return Err(DecodeError("the version is not supported"));
    }
    let mut reader = Reader::new(rest, version, version >= A::FIRST_FLEXIBLE);
    reader.tagged(&mut |_, _| Ok(()))?;
    A::read(&mut reader)
}

/// Returns the correlation id and the body of a response.
pub fn decode_response<A: Api>(
    frame: Bytes,
    version: i16,
) -> Result<(i32, A::Response), DecodeError> {
    let mut reader = Reader::new(frame, version, version >= A::FIRST_FLEXIBLE);
    let correlation_id = i32::read(&mut reader)?;
    if A::KEY != API_VERSIONS {
        reader.tagged(&mut |_, _| Ok(()))?;
    }
    Ok((correlation_id, Field::read(&mut reader)?))
}

/// Returns the frame of a request, with its size.
pub fn encode_request<A: Api>(header: &RequestHeader, request: &A) -> Bytes {
    let mut writer = Writer::new(header.version, false);
    0_i32.write(&mut writer);
    header.key.write(&mut writer);
    header.version.write(&mut writer);
    header.correlation_id.write(&mut writer);
    header.client_id.write(&mut writer);
    writer.is_flexible = header.version >= A::FIRST_FLEXIBLE;
    writer.tagged(&[]);
    request.write(&mut writer);
    with_size(writer)
}

/// Returns the frame of the response to the request with this header, with its size.
pub fn encode_response<A: Api>(header: &RequestHeader, response: &A::Response) -> Bytes {
    let mut writer = Writer::new(header.version, header.version >= A::FIRST_FLEXIBLE);
    0_i32.write(&mut writer);
    header.correlation_id.write(&mut writer);
    if A::KEY != API_VERSIONS {
        writer.tagged(&[]);
    }
    response.write(&mut writer);
    with_size(writer)
}

fn with_size(Writer { mut bytes, .. }: Writer) -> Bytes {
    let size = (bytes.len() - 4) as u32;
    bytes[..4].copy_from_slice(&size.to_be_bytes());
    bytes.freeze()
}
