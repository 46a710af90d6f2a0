//! Taking, sending and installing snapshots.

use super::driver::Driver;
use super::storage::decode_snapshot;
use crate::metadata::consensus::{
    Body, Entry, Event, HardState, Index, MemberId, Message, SnapshotMark, SnapshotPart, Term,
};
use crate::{in_state, reached};

/// The factor by which the log may exceed its limit while a member catches up. A slower one begins again.
const CATCH_UP_FACTOR: u64 = 4;

impl Driver {
    pub(super) fn is_snapshot_due(&self) -> bool {
        let limit = self.config.limits.log_bytes.max(self.storage.snapshot_bytes());
        let bytes = self.storage.log_bytes();
        bytes > limit && (bytes / CATCH_UP_FACTOR > limit || !self.machine.is_snapshot_in_use())
    }

    /// Writes a snapshot of the applied state and starts a new log, which keeps some entries before
    /// the snapshot for members that are slightly behind.
    pub(super) async fn take_snapshot(&mut self) -> Result<(), String> {
        let Some(mark) = self.machine.mark_at(self.applied) else { return Ok(()) };
        if mark.index <= self.storage.snapshot().index {
            // Nothing was committed since the last snapshot, so the log cannot shrink.
            return Ok(());
        }
        reached!("metadata: a member took a snapshot");
        let _state = in_state!("metadata: a snapshot is taken");
        let store = self.shared.visible().store.clone();
        let id = self.config.id;
        self.config.observer.tell(|observer| observer.snapshot(id, &mark, &store));
        let keep_from = self.keep_from(mark.index);
        let kept: Vec<Entry> = self
            .machine
            .log()
            .entries()
            .filter(|entry| entry.index >= keep_from)
            .cloned()
            .collect();
        let hard_state = self.machine.hard_state();
        self.storage
            .begin_anew(mark.clone(), &store, hard_state, kept)
            .await
            .map_err(|error| error.to_string())?;
        let mut effects = Vec::new();
        self.step(Event::SnapshotTaken { mark, keep_from }, &mut effects);
        crate::invariant!(effects.is_empty(), "a snapshot had effects");
        Ok(())
    }

    /// Returns the first entry to keep behind a snapshot up to `mark`, limited by number and bytes.
    fn keep_from(&self, mark: Index) -> Index {
        let limits = &self.config.limits;
        let mut bytes = 0;
        let covered = self.machine.log().entries().rev().filter(|entry| entry.index <= mark);
        let kept = covered.take(usize::try_from(limits.log_kept).unwrap_or(usize::MAX));
        let fits = |entry: &&Entry| {
            bytes += entry.cost() as u64;
            bytes <= limits.log_kept_bytes()
        };
        kept.take_while(fits).last().map_or(mark + 1, |entry| entry.index)
    }

    /// Sends a part of the newest snapshot, if it is still the requested one.
    pub(super) async fn send_snapshot(
        &mut self,
        to: MemberId,
        term: Term,
        mark: SnapshotMark,
        offset: u64,
    ) -> Result<(), String> {
        if mark != *self.storage.snapshot() || offset >= self.storage.snapshot_bytes() {
            return Ok(());
        }
        let part = self.storage.snapshot_part(offset, self.config.limits.snapshot_part).await;
        let (data, last) = match part {
            Ok(part) => part,
            Err(error) => {
                tracing::warn!(%error, "cannot read the snapshot for another member");
                return Ok(());
            }
        };
        let body = Body::Snapshot(SnapshotPart { mark, offset, data, last });
        self.send(to, &Message { term, body });
        Ok(())
    }

    /// Stores a part of a snapshot being received. It is kept in memory, as the whole state will
    /// be.
    pub(super) fn store_part(&mut self, offset: u64, data: &[u8]) -> Result<(), String> {
        if offset == 0 {
            self.incoming.clear();
        }
        if self.incoming.len() as u64 != offset {
            return Err(format!("a piece of a snapshot at {offset} does not follow"));
        }
        if self.incoming.len() + data.len() > self.config.snapshot_bytes_max {
            return Err("a snapshot is longer than allowed".to_owned());
        }
        self.incoming.extend_from_slice(data);
        Ok(())
    }

    /// Replaces snapshot file, log and state with the received snapshot. Watches end, because the
    /// changes in between are unknown.
    pub(super) async fn install(
        &mut self,
        mark: SnapshotMark,
        hard_state: HardState,
        entries: Vec<Entry>,
    ) -> Result<(), String> {
        reached!("metadata: a member installed a snapshot");
        let _state = in_state!("metadata: a snapshot is installed");
        crate::invariant!(
            mark.index > self.applied,
            "snapshot {} would replace the state at {}",
            mark.index,
            self.applied
        );
        let payload = bytes::Bytes::from(std::mem::take(&mut self.incoming));
        let (sent, store) = decode_snapshot(payload)?;
        if sent != mark {
            return Err(format!("the snapshot of {} says it is of {}", mark.index, sent.index));
        }
        let id = self.config.id;
        self.config.observer.tell(|observer| observer.installs(id, &mark, hard_state, &entries));
        let written = self.storage.begin_anew(mark.clone(), &store, hard_state, entries).await;
        written.map_err(|error| error.to_string())?;
        let mut visible = self.shared.visible();
        visible.watches.begin_anew(store.revision());
        visible.store = store;
        self.applied = mark.index;
        self.config.observer.tell(|observer| {
            observer.installed(id, &mark);
            observer.snapshot(id, &mark, &visible.store);
        });
        Ok(())
    }
}
