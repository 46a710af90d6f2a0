//! Linearizable reads without a clock. A read sees the commit index of the moment it was requested,
//! once a quorum has confirmed afterwards (in a *round*) that this member still leads.

use super::machine::Part;
use super::{Effect, Index, Machine, Refusal, Ticket};
use crate::reached;

/// Pending reads. One round runs at a time; reads requested meanwhile share the next one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Reads {
    /// The newest round started.
    round: u64,
    /// The reads of that round, and the commit index at its start.
    running: Vec<Ticket>,
    index: Index,
    /// Reads for the next round.
    waiting: Vec<Ticket>,
}

impl Reads {
    pub(super) fn round(&self) -> u64 {
        self.round
    }

    fn count(&self) -> usize {
        self.running.len() + self.waiting.len()
    }

    pub(super) fn into_tickets(self) -> impl Iterator<Item = Ticket> {
        self.running.into_iter().chain(self.waiting)
    }
}

impl Machine {
    pub(super) fn on_read(&mut self, ticket: Ticket) {
        let (most, refusal) = (self.settings.reads, self.not_leader());
        let Some(leading) = self.leading() else { return self.refuse(ticket, refusal) };
        if leading.reads.count() >= most {
            return self.refuse(ticket, Refusal::Busy);
        }
        leading.reads.waiting.push(ticket);
        self.start_reads();
    }

    /// Starts a round for waiting reads, unless one is running. Before the first entry of this term
    /// is committed, the commit index may be older than the state earlier leaders have answered
    /// from.
    pub(super) fn start_reads(&mut self) {
        let commit = self.commit;
        let is_known = self.log.term(commit) == Some(self.term());
        let Some(leading) = self.leading() else { return };
        let reads = &mut leading.reads;
        if !is_known {
            reached!("consensus: a read waited for the first commit of a term");
            return;
        }
        if !reads.running.is_empty() || reads.waiting.is_empty() {
            return;
        }
        reads.running = std::mem::take(&mut reads.waiting);
        reads.index = commit;
        reads.round += 1;
        for member in self.others() {
            self.send_heartbeat(member);
        }
        self.confirm_reads();
    }

    /// Answers the reads of the running round if a quorum has confirmed it.
    pub(super) fn confirm_reads(&mut self) {
        let id = self.id;
        let membership = self.log.membership();
        let Part::Leader(leading) = &mut self.part else { return };
        if leading.reads.running.is_empty() {
            return;
        }
        let round = leading.reads.round;
        let progress = &leading.progress;
        let is_confirmed = membership.is_quorum(|member| {
            member == id || progress.get(&member).is_some_and(|progress| progress.round >= round)
        });
        if !is_confirmed {
            return;
        }
        let index = leading.reads.index;
        for ticket in std::mem::take(&mut leading.reads.running) {
            self.effects.push(Effect::ReadReady { ticket, index });
        }
        self.start_reads();
    }
}
