//! Applying committed entries, and answering the requests that wait for them.

use std::collections::BTreeMap;

use super::driver::Driver;
use super::waiters::Waiter;
use crate::metadata::MetadataError;
use crate::metadata::consensus::{Entry, Index, Payload, Ticket};
use crate::metadata::store::{Done, decode_group};

/// Results of applied entries, until their requests are answered.
pub(super) type Results = BTreeMap<Index, Result<Done, MetadataError>>;

impl Driver {
    /// Applies entries in order. An entry that cannot be decoded stops this member: skipping it
    /// would make its state differ from the others'.
    pub(super) fn apply(&mut self, entries: &[Entry]) -> Result<(), String> {
        let mut visible = self.shared.visible();
        let mut events = Vec::new();
        for entry in entries {
            crate::invariant!(
                entry.index == self.applied + 1,
                "entry {} applied behind {}",
                entry.index,
                self.applied
            );
            self.applied = entry.index;
            self.config.observer.tell(|observer| observer.applied(&self.machine, entry));
            let Payload::Command(group) = &entry.payload else { continue };
            let commands = decode_group(group.clone())
                .map_err(|damage| format!("entry {} of the log: {damage}", entry.index))?;
            let earlier = events.len();
            let mut result = Ok(Done::Nothing);
            for command in &commands {
                let applied = visible.store.apply(command);
                events.extend(applied.events);
                result = applied.result;
            }
            self.config.observer.tell(|observer| {
                observer.changed(self.config.id, entry.index, &visible.store, &events[earlier..]);
                if let Some(command) = commands.last() {
                    observer.answers(entry.index, command, &result);
                }
            });
            self.results.insert(entry.index, result);
        }
        visible.watches.dispatch(&events);
        Ok(())
    }

    /// Answers a proposal with the result of applying it.
    pub(super) fn answer_committed(&mut self, ticket: Ticket, index: Index) {
        let result = self.results.remove(&index);
        match self.waiters.take(ticket) {
            Some(Waiter::Change(answer, _room)) => {
                let result = result.unwrap_or_else(|| {
                    Err(MetadataError::OutcomeUnknown("the result was lost".to_owned()))
                });
                drop(answer.send(result));
            }
            Some(Waiter::Proof(answer)) => drop(answer.send(Ok(()))),
            Some(Waiter::Nobody) | None => {}
        }
    }
}
