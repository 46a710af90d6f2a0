//! Requests to the task of a member.

use super::waiters::{ChangeAnswer, ReadAnswer};
use crate::metadata::MetadataError;
use crate::metadata::consensus::{MemberId, Membership, Message};
use crate::metadata::store::Command;

pub(super) enum Request {
    /// A message from another member, with its address.
    Message { from: MemberId, address: String, message: Message },
    /// The connection to a member broke.
    Unreachable { member: MemberId },
    /// A change of the store.
    Change { command: Command, answer: ChangeAnswer, room: tokio::sync::OwnedSemaphorePermit },
    /// Confirm that this member leads and has applied all earlier changes.
    Read { answer: ReadAnswer },
    /// Change the membership, if `base` is still the newest one.
    Members { base: Option<Membership>, membership: Membership, answer: ReadAnswer },
    /// Transfer leadership.
    Transfer { to: MemberId },
}

impl Request {
    /// Answers a request that was never attempted. One without a caller is dropped, as if lost by the
    /// network.
    pub(super) fn refuse(self, error: MetadataError) {
        match self {
            Self::Change { answer, .. } => drop(answer.send(Err(error))),
            Self::Read { answer } | Self::Members { answer, .. } => drop(answer.send(Err(error))),
            Self::Message { .. } | Self::Unreachable { .. } | Self::Transfer { .. } => {}
        }
    }
}
