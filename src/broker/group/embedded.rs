//! The formats that classic consumers embed in their requests. Later versions only add fields at the end.

use bytes::Bytes;

use crate::kafka_protocol::messages::join_group;
use crate::kafka_protocol::{DecodeError, Field, Reader, Writer};

/// The protocol type of consumers.
pub(super) const CONSUMER: &str = "consumer";

/// A topic's name with indexes of partitions.
pub(super) struct Named(pub(super) String, pub(super) Vec<i32>);

impl Field for Named {
    fn read(reader: &mut Reader) -> Result<Self, DecodeError> {
        Ok(Self(Field::read(reader)?, Field::read(reader)?))
    }

    fn write(&self, writer: &mut Writer) {
        self.0.write(writer);
        self.1.write(writer);
    }
}

/// The metadata of a consumer.
pub struct Subscription {
    /// Sorted.
    pub topics: Vec<String>,
    /// The partitions that a cooperative consumer keeps while it joins.
    pub(super) owned: Vec<Named>,
}

impl Subscription {
    /// Returns `None` if the request is not a consumer's.
    pub fn of(request: &join_group::Request) -> Option<Self> {
        let first = request.protocols.first().filter(|_| request.protocol_type == CONSUMER)?;
        let reader = &mut Reader::new(first.metadata.clone(), 0, false);
        let version = i16::read(reader).ok()?;
        let mut topics = Vec::<String>::read(reader).ok()?;
        topics.sort();
        let _user_data = Option::<Bytes>::read(reader).ok()?;
        // Some clients name a later version without having its fields.
        let owned = (version >= 1).then(|| Field::read(reader).ok()).flatten();
        Some(Self { topics, owned: owned.unwrap_or_default() })
    }
}

pub(super) fn encode_assignment(topics: Vec<Named>) -> Bytes {
    let mut writer = Writer::new(0, false);
    0_i16.write(&mut writer);
    topics.write(&mut writer);
    Bytes::new().write(&mut writer);
    writer.bytes.freeze()
}

/// Returns whether an assignment consists of partitions alone, without data of a custom assignor.
pub(super) fn is_plain_assignment(assignment: &Bytes) -> bool {
    let reader = &mut Reader::new(assignment.clone(), 0, false);
    let partitions = i16::read(reader).and_then(|_| Vec::<Named>::read(reader));
    let user_data = partitions.and_then(|_| Option::<Bytes>::read(reader));
    assignment.is_empty() || user_data.is_ok_and(|data| data.unwrap_or_default().is_empty())
}
