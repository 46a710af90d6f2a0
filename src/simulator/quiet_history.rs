//! The observations of the only client of a quiet topic.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::domain::Position;

#[derive(Clone, Debug, Default)]
pub struct QuietTopic {
    /// Messages with a receipt, in the order of sending.
    pub committed: Vec<(Position, Bytes)>,
    /// Messages that the client has tried to acknowledge.
    pub consumed: BTreeMap<Position, Bytes>,
    /// Acknowledgements with a receipt.
    pub acknowledged: Vec<Position>,
    /// The messages that the subscription had after the recovery.
    pub rest: Option<BTreeMap<Position, Bytes>>,
}
