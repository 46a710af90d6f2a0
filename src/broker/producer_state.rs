//! The last numbers that producers gave to their messages, which distinguish a repeated entry from a
//! new one. Pure.
//!
//! A producer is known by its name, and its numbers grow; gaps are allowed. An entry is a duplicate
//! only if its messages are *stored*. A repeated entry whose first attempt has no outcome yet waits in
//! the queue behind it, so that the outcome is known when it is answered.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use super::messages::{ProducerKey, PublishError};
use crate::domain::Instant;

/// Time after which a producer without a connection is forgotten.
const FORGOTTEN_AFTER: Duration = Duration::from_secs(6 * 60 * 60);
/// Size of a snapshot, which must fit into a record in metadata. At the limit, producers without a
/// connection are forgotten, the one unused for longest first; then no new ones are accepted.
const SNAPSHOT_BYTES_MAX: usize = 768 * 1024;
/// Size of a producer in a snapshot besides its name: two numbers and punctuation.
const SNAPSHOT_BYTES_OF_NUMBERS: usize = 50;

/// The numbers of an entry's messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EntryNumbers {
    first: u64,
    last: u64,
    /// False if the client named only the first one, as the C++ client does. `last` then assumes that
    /// there are no gaps, which may be too low, or too high if the batch repeats messages.
    is_exact: bool,
}

impl EntryNumbers {
    pub fn new(first: u64, last: Option<u64>, messages: u32) -> Self {
        let given = last.filter(|last| *last >= first);
        let guess = first.saturating_add(u64::from(messages.max(1)) - 1);
        Self { first, last: given.unwrap_or(guess), is_exact: given.is_some() || messages <= 1 }
    }
}

/// The progress of a producer: the highest numbers of its entries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Progress {
    /// Certainly reached.
    first: u64,
    /// Reached unless an [`EntryNumbers::last`] was too high.
    last: u64,
}

impl Progress {
    /// Returns whether an entry repeats earlier messages only. In doubt it does not: a message stored
    /// twice is better than a lost one.
    const fn covers(self, entry: EntryNumbers) -> bool {
        entry.first <= self.first && entry.last <= self.last
    }

    fn including(self, entry: EntryNumbers) -> Self {
        let first = if entry.is_exact { entry.last } else { entry.first };
        Self { first: self.first.max(first), last: self.last.max(entry.last) }
    }

    fn encode(self) -> String {
        format!("{} {}", self.first, self.last)
    }

    fn decode(text: &str) -> Option<Self> {
        let (first, last) = text.split_once(' ')?;
        Some(Self { first: first.parse().ok()?, last: last.parse().ok()? })
    }
}

#[derive(Clone, Copy, Debug)]
struct ProducerState {
    stored: Option<Progress>,
    /// The progress once every pending entry is stored.
    appended: Option<Progress>,
    /// Entries without outcome.
    pending: usize,
    used_at: Instant,
}

/// An entry without outcome.
struct Judged {
    numbers: EntryNumbers,
    /// True if its message is complete with it, and not a repeated one.
    counts: bool,
}

/// Entries of one connected producer without outcome, in order.
#[derive(Default)]
struct Session {
    name: String,
    entries: VecDeque<Judged>,
}

/// The producers of a topic.
#[derive(Default)]
pub(super) struct ProducerStates {
    producers: BTreeMap<String, ProducerState>,
    snapshot_bytes: usize,
    sessions: BTreeMap<ProducerKey, Session>,
}

/// Returns the size of a producer in a snapshot.
fn snapshot_bytes(name: &str) -> usize {
    // JSON escapes a character with up to 6 bytes.
    let escaped = |letter: char| letter.is_control() || letter == '"' || letter == '\\';
    let letters = name.chars().map(|letter| if escaped(letter) { 6 } else { letter.len_utf8() });
    letters.sum::<usize>() + SNAPSHOT_BYTES_OF_NUMBERS
}

impl ProducerStates {
    /// Restores a snapshot.
    pub(super) fn restore(snapshot: &[(String, String)], now: Instant) -> Self {
        let mut states = Self::default();
        for (name, progress) in snapshot {
            let state = states.state(name, now);
            state.stored = Progress::decode(progress);
            state.appended = state.stored;
        }
        states
    }

    /// Returns the progress of each producer. It contains nothing that is not durable.
    pub(super) fn snapshot(&self) -> Vec<(String, String)> {
        let stored =
            |(name, state): (&String, &ProducerState)| Some((name.clone(), state.stored?.encode()));
        self.producers.iter().filter_map(stored).collect()
    }

    /// Returns the number of producers.
    pub(super) fn len(&self) -> usize {
        self.producers.len()
    }

    fn state(&mut self, name: &str, now: Instant) -> &mut ProducerState {
        if !self.producers.contains_key(name) {
            self.snapshot_bytes += snapshot_bytes(name);
        }
        let fresh = ProducerState { stored: None, appended: None, pending: 0, used_at: now };
        let state = self.producers.entry(name.to_owned()).or_insert(fresh);
        state.used_at = now;
        state
    }

    /// Counts an entry found in the log. It completes a message.
    pub(super) fn replay(&mut self, name: &str, entry: EntryNumbers, now: Instant) {
        let state = self.state(name, now);
        state.stored = Some(state.stored.unwrap_or_default().including(entry));
        state.appended = state.stored;
    }

    /// Makes room for a producer. Returns false if there is none.
    pub(super) fn admit(
        &mut self,
        name: &str,
        now: Instant,
        is_connected: impl Fn(&str) -> bool,
    ) -> bool {
        if !self.producers.contains_key(name) {
            let room = SNAPSHOT_BYTES_MAX.saturating_sub(snapshot_bytes(name));
            if self.snapshot_bytes > room {
                self.forget_unused(now, room, is_connected);
            }
            if self.snapshot_bytes > room {
                return false;
            }
        }
        self.state(name, now);
        true
    }

    /// Returns the highest number that a producer has stored, or `None` if it never stored anything.
    pub(super) fn last_stored(&self, name: &str) -> Option<u64> {
        self.producers.get(name)?.stored.map(|stored| stored.last)
    }

    /// Returns whether the outcome of every entry of this producer is known.
    pub(super) fn is_settled(&self, name: &str) -> bool {
        self.producers.get(name).is_none_or(|state| state.pending == 0)
    }

    /// Returns whether the next entry of a producer is new. An entry with only a part of a message may
    /// have the number of the part before it, and counts only once its last part is stored. Every
    /// entry must be judged or skipped, and gets its outcome by [`Self::settle`].
    pub(super) fn judge(
        &mut self,
        producer: ProducerKey,
        name: &str,
        (numbers, is_partial): (EntryNumbers, bool),
        now: Instant,
    ) -> bool {
        let state = self.state(name, now);
        let is_new = !state.appended.is_some_and(|appended| appended.covers(numbers));
        let counts = is_new && !is_partial;
        if counts {
            state.appended = Some(state.appended.unwrap_or_default().including(numbers));
        }
        self.begin(producer, name, Judged { numbers, counts });
        is_new
    }

    /// Counts an entry that is refused for another reason, so that outcomes keep their order.
    pub(super) fn skip(&mut self, producer: ProducerKey, name: &str, numbers: EntryNumbers) {
        self.begin(producer, name, Judged { numbers, counts: false });
    }

    fn begin(&mut self, producer: ProducerKey, name: &str, entry: Judged) {
        if let Some(state) = self.producers.get_mut(name) {
            state.pending += 1;
        }
        let session = self.sessions.entry(producer).or_default();
        if session.name.is_empty() {
            name.clone_into(&mut session.name);
        }
        session.entries.push_back(entry);
    }

    /// Takes the outcome of a producer's next entry. The outcome of a repeated one becomes
    /// [`PublishError::Duplicate`] if its messages are stored by now.
    pub(super) fn settle<T>(
        &mut self,
        producer: ProducerKey,
        outcome: &mut Result<T, PublishError>,
    ) {
        let Some(session) = self.sessions.get_mut(&producer) else { return };
        if let Some(Judged { numbers, counts }) = session.entries.pop_front()
            && let Some(state) = self.producers.get_mut(&session.name)
        {
            if outcome.is_ok() && counts {
                state.stored = Some(state.stored.unwrap_or_default().including(numbers));
            }
            if matches!(outcome, Err(PublishError::Repeated))
                && state.stored.is_some_and(|stored| stored.covers(numbers))
            {
                *outcome = Err(PublishError::Duplicate);
            }
            state.pending = state.pending.saturating_sub(1);
            if state.pending == 0 {
                state.appended = state.stored;
            }
        }
        if session.entries.is_empty() {
            self.sessions.remove(&producer);
        }
    }

    /// Notes which producers are connected.
    pub(super) fn note_connected(&mut self, now: Instant, is_connected: impl Fn(&str) -> bool) {
        for (_, state) in self.producers.iter_mut().filter(|(name, _)| is_connected(name)) {
            state.used_at = now;
        }
    }

    /// Forgets producers that were not used for long.
    pub(super) fn forget_old(&mut self, now: Instant, is_connected: impl Fn(&str) -> bool) {
        self.forget_unused(now, SNAPSHOT_BYTES_MAX, is_connected);
    }

    /// Forgets producers that were not used for long, and the least recently used ones until a
    /// snapshot has at most `bytes`.
    fn forget_unused(&mut self, now: Instant, bytes: usize, is_connected: impl Fn(&str) -> bool) {
        let unused =
            self.producers.iter().filter(|(name, state)| state.pending == 0 && !is_connected(name));
        let mut unused: Vec<_> =
            unused.map(|(name, state)| (state.used_at, name.clone())).collect();
        unused.sort();
        for (used_at, name) in unused {
            if self.snapshot_bytes <= bytes && now.since(used_at) < FORGOTTEN_AFTER {
                return;
            }
            self.producers.remove(&name);
            self.snapshot_bytes -= snapshot_bytes(&name);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Instant = Instant(0);
    const ONE: ProducerKey = ProducerKey(1);

    fn one(number: u64) -> EntryNumbers {
        EntryNumbers::new(number, None, 1)
    }

    fn judge(states: &mut ProducerStates, entry: EntryNumbers) -> bool {
        states.judge(ONE, "p", (entry, false), NOW)
    }

    /// Passes the outcome of the next entry and returns what becomes of it.
    fn settle(states: &mut ProducerStates, error: Option<PublishError>) -> Option<PublishError> {
        let mut outcome = error.map_or(Ok(()), Err);
        states.settle(ONE, &mut outcome);
        outcome.err()
    }

    #[test]
    fn only_what_is_stored_is_a_duplicate() {
        let mut states = ProducerStates::default();
        assert!(judge(&mut states, one(3)) && judge(&mut states, one(4)));
        assert!(!judge(&mut states, one(3)) && !judge(&mut states, one(4)));
        assert!(!states.is_settled("p"));
        assert_eq!(settle(&mut states, None), None);
        assert_eq!(
            settle(&mut states, Some(PublishError::TopicMoved)),
            Some(PublishError::TopicMoved)
        );
        let repeated = Some(PublishError::Repeated);
        assert_eq!(settle(&mut states, repeated.clone()), Some(PublishError::Duplicate));
        assert_eq!(settle(&mut states, repeated.clone()), repeated);
        // The second was not stored, so it is new again.
        assert!(states.is_settled("p"));
        assert_eq!(states.last_stored("p"), Some(3));
        assert!(!judge(&mut states, one(3)) && judge(&mut states, one(4)));
    }

    #[test]
    fn a_message_in_parts_counts_with_its_last_part() {
        let mut states = ProducerStates::default();
        for is_partial in [true, true, false] {
            assert!(states.judge(ONE, "p", (one(7), is_partial), NOW));
        }
        settle(&mut states, None);
        settle(&mut states, None);
        assert_eq!(states.last_stored("p"), None);
        settle(&mut states, None);
        assert_eq!(states.last_stored("p"), Some(7));
        assert!(!states.judge(ONE, "p", (one(7), true), NOW));
    }

    #[test]
    fn a_batch_is_a_duplicate_only_if_all_its_messages_are() {
        let stored = |entries: &[EntryNumbers]| {
            let mut states = ProducerStates::default();
            entries.iter().for_each(|entry| states.replay("p", *entry, NOW));
            states
        };
        let to_9 = |first| EntryNumbers::new(first, Some(9), 1);
        let mut exact = stored(&[to_9(5)]);
        assert!(!judge(&mut exact, to_9(5)) && !judge(&mut exact, one(9)));
        assert!(judge(&mut exact, EntryNumbers::new(8, Some(11), 4)));
        // The client names only the first number, 5, of 5 messages.
        let batch = |first, messages| EntryNumbers::new(first, None, messages);
        let mut guessed = stored(&[batch(0, 5), batch(5, 5)]);
        assert_eq!(guessed.last_stored("p"), Some(9));
        assert!(!judge(&mut guessed, batch(5, 5)) && !judge(&mut guessed, batch(2, 4)));
        assert!(judge(&mut guessed, batch(4, 7)), "it has a new message, 10");
        let mut odd = stored(&[batch(7, 4)]);
        assert!(judge(&mut odd, one(8)), "the batch may have been 7, 5, 6, 7");
    }

    #[test]
    fn a_snapshot_holds_only_what_is_stored() {
        let mut states = ProducerStates::default();
        judge(&mut states, one(3));
        judge(&mut states, one(4));
        settle(&mut states, None);
        let mut restored = ProducerStates::restore(&states.snapshot(), NOW);
        assert!(!judge(&mut restored, one(3)) && judge(&mut restored, one(4)));
        restored.replay("p", one(9), NOW);
        assert!(!judge(&mut restored, one(9)));
    }

    #[test]
    fn unused_producers_are_forgotten() {
        let mut states = ProducerStates::default();
        let size = snapshot_bytes("00000");
        let places = SNAPSHOT_BYTES_MAX / size;
        for number in 0..places + 10 {
            let now = NOW + Duration::from_secs(number as u64 / 1000);
            assert!(states.admit(&format!("{number:05}"), now, |name| name == "00000"));
        }
        assert_eq!(states.len(), places);
        assert!(states.producers.contains_key("00000") && !states.producers.contains_key("00001"));
        assert!(!states.admit("new", NOW, |_| true), "all are connected");
        let text = serde_json::to_vec(&states.snapshot()).unwrap();
        assert!(text.len() <= SNAPSHOT_BYTES_MAX);
        states.judge(ONE, "00100", (one(3), false), NOW);
        states.forget_old(NOW + FORGOTTEN_AFTER * 2, |name| name == "00000");
        assert_eq!(states.producers.keys().collect::<Vec<_>>(), ["00000", "00100"]);
    }
}
