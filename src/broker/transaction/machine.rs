//! Decisions of a transaction coordinator. Pure: requests in, answers and records out.
//!
//! ```text
//!  begin --> Open --end or time-out--> Ending --every participant has applied it--> Settled
//! ```
//! The decision is made once its record is stored, and never changes. The caller stores the records in
//! order, and gives no answer and tells no participant before the records up to it are stored. If one
//! cannot be stored, it gives the machine up and restores another one from the log.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use super::owner_tag;
use super::record::{Identity, Participant, Record};
use crate::domain::{FormatLevel, Instant, WallTime};
use crate::invariant;

/// The longest time-out of a transaction. Topics deliver nothing behind an open transaction.
pub const TIMEOUT_MAX: Duration = Duration::from_secs(24 * 3600);
/// Transactions that are not settled; no more begin.
const UNSETTLED_MAX: usize = 10_000;
/// The same for one role, if access control is on.
const OWNED_MAX: usize = 1_000;
/// Participants of one transaction, and of all that are not settled.
const PARTICIPANTS_MAX: usize = 10_000;
const ALL_PARTICIPANTS_MAX: usize = 200_000;
/// Settled transactions whose outcome is remembered, for clients that ask again.
const SETTLED_MAX: usize = 10_000;
// So a checkpoint always holds the highest number, which must not be used again.
const _: () = assert!(SETTLED_MAX >= UNSETTLED_MAX);

/// The reason a coordinator refused a request.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TransactionError {
    /// Never begun, or settled long ago.
    #[error("transaction {0} is not known")]
    NotFound(u64),
    /// Its outcome is decided.
    #[error("the transaction was {}", if *.commits { "committed" } else { "aborted" })]
    Decided { commits: bool },
    #[error("{0}")]
    TooMany(&'static str),
    #[error("{0}")]
    Invalid(String),
    #[error("another role began the transaction")]
    Foreign,
    /// This broker does not coordinate the transaction now, or cannot store anything. The client
    /// should look the coordinator up and ask again; the request may have been carried out.
    #[error("the coordinator is not ready: {0}")]
    NotReady(String),
}

/// Readings of both clocks.
#[derive(Clone, Copy, Debug)]
pub struct Moment {
    pub now: Instant,
    pub wall: WallTime,
}

#[derive(Clone, Debug, PartialEq)]
struct Transaction {
    begun_at: u64,
    timeout: Duration,
    expires_at: Instant,
    participants: BTreeSet<Participant>,
    owner: Option<String>,
    /// The decision.
    commits: Option<bool>,
}

/// The state of a transaction that is not settled.
#[derive(Clone, Debug, PartialEq)]
pub struct TransactionView {
    pub begun_at: WallTime,
    pub timeout: Duration,
    /// The role that began it, if access control is on.
    pub owner: Option<String>,
    pub participants: Vec<Participant>,
    /// The decision.
    pub commits: Option<bool>,
}

/// The transactions of one coordinator.
#[derive(Debug, Default)]
pub struct Machine {
    unsettled: BTreeMap<u64, Transaction>,
    participants: usize,
    /// The ends of the open transactions' time-outs.
    deadlines: BTreeSet<(Instant, u64)>,
    /// Outcomes of settled transactions.
    settled: BTreeMap<u64, bool>,
    /// The same, in the order in which they were settled.
    settled_order: VecDeque<u64>,
    next: u64,
    pub(super) identities: BTreeMap<String, Identity>,
    records: Vec<Record>,
    decided: Vec<u64>,
}

impl Machine {
    /// Applies a record, new or from the log.
    pub fn apply(&mut self, record: Record, at: Moment) {
        if let Some(identity) = record.identity {
            match identity.is_forgotten {
                true => self.identities.remove(&identity.name),
                false => self.identities.insert(identity.name.clone(), identity),
            };
            return;
        }
        let Record { number, begun_at, timeout, joined, commits, is_settled, owner, .. } = record;
        self.next = self.next.max(number + 1);
        if is_settled {
            if let Some(settled) = self.unsettled.remove(&number) {
                self.participants -= settled.participants.len();
            }
            if self.settled.insert(number, commits.unwrap_or(false)).is_none() {
                self.settled_order.push_back(number);
            }
            if self.settled_order.len() > SETTLED_MAX
                && let Some(oldest) = self.settled_order.pop_front()
            {
                self.settled.remove(&oldest);
            }
            return;
        }
        // A record of a checkpoint may repeat what is known.
        if let (Some(begun_at), Some(timeout)) = (begun_at, timeout)
            && !self.unsettled.contains_key(&number)
        {
            let timeout = Duration::from_millis(timeout).min(TIMEOUT_MAX);
            // A clock that was set back must not keep the transaction open longer than its time-out.
            let age = Duration::from_millis(at.wall.0.saturating_sub(begun_at));
            let expires_at = at.now + timeout.saturating_sub(age);
            let participants = BTreeSet::new();
            let begun =
                Transaction { begun_at, timeout, expires_at, participants, owner, commits: None };
            self.unsettled.insert(number, begun);
            self.deadlines.insert((expires_at, number));
        }
        let Some(transaction) = self.unsettled.get_mut(&number) else { return };
        for participant in joined {
            self.participants += usize::from(transaction.participants.insert(participant));
        }
        if let Some(commits) = commits {
            invariant!(
                transaction.commits.is_none_or(|before| before == commits),
                "the decision about transaction {number} changes"
            );
            transaction.commits = Some(commits);
            self.deadlines.remove(&(transaction.expires_at, number));
        }
    }

    pub(super) fn write(&mut self, record: Record, at: Moment) {
        self.apply(record.clone(), at);
        self.records.push(record);
    }

    /// Returns the records to store, in order, and the transactions that are decided with them.
    pub fn take_effects(&mut self) -> (Vec<Record>, Vec<u64>) {
        (std::mem::take(&mut self.records), std::mem::take(&mut self.decided))
    }

    /// Begins a transaction, for a role if access control is on, and returns its number.
    pub fn begin(
        &mut self,
        timeout: Duration,
        owner: Option<String>,
        level: FormatLevel,
        at: Moment,
    ) -> Result<u64, TransactionError> {
        if timeout.is_zero() || timeout > TIMEOUT_MAX {
            let rule = format!("a transaction's time-out is at most {TIMEOUT_MAX:?}, and not 0");
            return Err(TransactionError::Invalid(rule));
        }
        if self.unsettled.len() >= UNSETTLED_MAX {
            return Err(TransactionError::TooMany("the coordinator has too many transactions"));
        }
        let owned = || self.unsettled.values().filter(|one| one.owner == owner).count();
        if owner.is_some() && owned() >= OWNED_MAX {
            return Err(TransactionError::TooMany("the role has too many transactions"));
        }
        // An older coordinator would go on counting in the tag.
        let role = owner.as_deref().filter(|_| level >= FormatLevel::Five);
        let number = owner_tag::next_number(self.next, role);
        let timeout = u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX);
        let (begun_at, timeout) = (Some(at.wall.0), Some(timeout));
        self.write(Record { number, begun_at, timeout, owner, ..Record::default() }, at);
        Ok(number)
    }

    /// Returns the state of a transaction that is not settled.
    pub fn view(&self, number: u64) -> Option<TransactionView> {
        let one = self.unsettled.get(&number)?;
        Some(TransactionView {
            begun_at: WallTime(one.begun_at),
            timeout: one.timeout,
            owner: one.owner.clone(),
            participants: one.participants.iter().cloned().collect(),
            commits: one.commits,
        })
    }

    /// Returns the role that began a transaction which is not settled.
    pub fn owner(&self, number: u64) -> Option<&str> {
        self.unsettled.get(&number)?.owner.as_deref()
    }

    pub(super) fn is_open(&self, number: u64) -> bool {
        self.unsettled.get(&number).is_some_and(|one| one.commits.is_none())
    }

    pub(super) fn has_participants(&self, number: u64, wanted: &[Participant]) -> bool {
        let joined = self.unsettled.get(&number).map(|one| &one.participants);
        joined.is_some_and(|joined| wanted.iter().all(|one| joined.contains(one)))
    }

    /// Returns whether there are records to store.
    pub(super) fn has_records(&self) -> bool {
        !self.records.is_empty()
    }

    /// Adds participants to an open transaction. A settled one counts as not found: no participant is
    /// told its outcome any more.
    pub fn join(
        &mut self,
        number: u64,
        mut participants: Vec<Participant>,
        at: Moment,
    ) -> Result<(), TransactionError> {
        let Some(transaction) = self.unsettled.get(&number) else {
            return Err(TransactionError::NotFound(number));
        };
        if let Some(commits) = transaction.commits {
            return Err(TransactionError::Decided { commits });
        }
        participants.retain(|one| !transaction.participants.contains(one));
        if participants.is_empty() {
            return Ok(());
        }
        if transaction.participants.len() + participants.len() > PARTICIPANTS_MAX {
            return Err(TransactionError::TooMany("the transaction has too many participants"));
        }
        if self.participants + participants.len() > ALL_PARTICIPANTS_MAX {
            return Err(TransactionError::TooMany("the coordinator has too many participants"));
        }
        self.write(Record { number, joined: participants, ..Record::default() }, at);
        Ok(())
    }

    /// Decides the outcome of a transaction, unless it is decided already. Fails if it is decided
    /// otherwise.
    pub fn end(&mut self, number: u64, commits: bool, at: Moment) -> Result<(), TransactionError> {
        let decided = match self.unsettled.get(&number) {
            Some(transaction) => transaction.commits,
            None => {
                let settled = self.settled.get(&number).copied();
                Some(settled.ok_or(TransactionError::NotFound(number))?)
            }
        };
        match decided {
            Some(decided) if decided == commits => Ok(()),
            Some(decided) => Err(TransactionError::Decided { commits: decided }),
            None => {
                self.write(Record { number, commits: Some(commits), ..Record::default() }, at);
                self.decided.push(number);
                Ok(())
            }
        }
    }

    /// Aborts the transactions whose time-out has passed.
    pub fn expire(&mut self, at: Moment) {
        while let Some((deadline, number)) = self.deadlines.first().copied()
            && deadline <= at.now
        {
            // An open transaction can be ended, which removes its deadline.
            if self.end(number, false, at).is_err() {
                return;
            }
        }
    }

    /// Returns the time at which [`Self::expire`] has something to do.
    pub fn next_deadline(&self) -> Option<Instant> {
        self.deadlines.first().map(|(deadline, _)| *deadline)
    }

    /// Returns the decision about a transaction and the participants that have to apply it, until it
    /// is settled.
    pub fn decision(&self, number: u64) -> Option<(bool, Vec<Participant>)> {
        let transaction = self.unsettled.get(&number)?;
        Some((transaction.commits?, transaction.participants.iter().cloned().collect()))
    }

    /// Notes that every participant has applied the decision.
    pub fn settle(&mut self, number: u64, at: Moment) {
        if let Some((commits, _)) = self.decision(number) {
            let commits = Some(commits);
            self.write(Record { number, commits, is_settled: true, ..Record::default() }, at);
        }
    }

    /// Returns the decided transactions that are not settled.
    pub fn decided(&self) -> Vec<u64> {
        let decided = self.unsettled.iter().filter(|(_, one)| one.commits.is_some());
        decided.map(|(number, _)| *number).collect()
    }

    /// Returns records that make up the whole state.
    pub fn checkpoint(&self) -> Vec<Record> {
        let settled = self.settled_order.iter().map(|number| Record {
            number: *number,
            commits: self.settled.get(number).copied(),
            is_settled: true,
            ..Record::default()
        });
        let unsettled = self.unsettled.iter().map(|(number, one)| Record {
            number: *number,
            begun_at: Some(one.begun_at),
            timeout: u64::try_from(one.timeout.as_millis()).ok(),
            joined: one.participants.iter().cloned().collect(),
            commits: one.commits,
            is_settled: false,
            owner: one.owner.clone(),
            identity: None,
        });
        let identities = self
            .identities
            .values()
            .map(|one| Record { identity: Some(one.clone()), ..Record::default() });
        settled.chain(unsettled).chain(identities).collect()
    }
}
