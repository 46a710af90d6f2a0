//! A port for checkers that compare the members of a group.

use std::sync::Arc;

use crate::metadata::consensus::{
    Effect, Entry, Event, HardState, Index, Machine, MemberId, Message, SnapshotMark, Write,
};
use crate::metadata::store::{Command, Done, Store};
use crate::metadata::{MetadataError, WatchEvent};

/// Receives every state transition of a member, in order. Called by the member's own task, so it
/// must not block.
pub trait MemberObserver: Send + Sync {
    /// The member starts to lead its term.
    fn leads(&self, machine: &Machine);
    /// The member applied a committed entry.
    fn applied(&self, machine: &Machine, entry: &Entry);
    /// The member replaced its state with another member's snapshot.
    fn installed(&self, member: MemberId, mark: &SnapshotMark);

    /// The entry at `index` turned the store into this state and caused these events.
    fn changed(&self, _member: MemberId, _index: Index, _store: &Store, _events: &[WatchEvent]) {}
    /// The member takes or has installed this snapshot, or starts from it.
    fn snapshot(&self, _member: MemberId, _mark: &SnapshotMark, _store: &Store) {}
    /// The member starts with the state found on its disk.
    fn restored(&self, _machine: &Machine) {}
    /// The member is about to write.
    fn writes(&self, _member: MemberId, _write: &Write) {}
    /// The member is about to replace its state with another member's snapshot, and its log with
    /// these entries.
    fn installs(
        &self,
        _member: MemberId,
        _mark: &SnapshotMark,
        _hard_state: HardState,
        _entries: &[Entry],
    ) {
    }
    /// The member's machine is about to handle an event.
    fn handles(&self, _machine: &Machine, _event: &Event) {}
    /// The machine has handled that event, with these effects.
    fn decided(&self, _machine: &Machine, _effects: &[Effect]) {}
    /// The last command of the entry at `index` had this result.
    fn answers(&self, _index: Index, _command: &Command, _result: &Result<Done, MetadataError>) {}
    /// The member sends a message.
    fn says(&self, _member: MemberId, _to: MemberId, _message: &Message) {}
}

/// An optional observer.
#[derive(Clone, Default)]
pub struct Observer(pub Option<Arc<dyn MemberObserver>>);

impl Observer {
    pub(super) fn tell(&self, what: impl FnOnce(&dyn MemberObserver)) {
        if let Some(observer) = &self.0 {
            what(&**observer);
        }
    }
}

impl std::fmt::Debug for Observer {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str(if self.0.is_some() { "Observer" } else { "none" })
    }
}
