//! The history of guests: clients that may publish to one topic at times only.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::broker::{BROKERS_PREFIX, BrokerRecord};
use crate::metadata::WatchEvent;

/// A change of the guests' permission.
#[derive(Clone, Copy, Debug)]
pub struct GrantChange {
    pub permits: bool,
    /// Virtual time of the first attempt, nanoseconds.
    pub asked_at: u64,
    /// Virtual time when it was known to be stored; `None` if that is unknown.
    pub done_at: Option<u64>,
}

/// A token of a guest.
#[derive(Clone, Debug)]
pub struct GuestToken {
    /// Virtual time of its end, nanoseconds.
    pub until: u64,
    /// The line that revokes it.
    pub revocation: String,
    /// Virtual time from which every broker's disk has had that line, nanoseconds.
    pub revoked_at: Option<u64>,
}

/// A message of a guest that was stored.
#[derive(Clone, Debug)]
pub struct GuestMessage {
    /// The address of the broker that took it.
    pub broker: String,
    /// Virtual time when it was sent, nanoseconds.
    pub sent_at: u64,
    /// Virtual time of its receipt, nanoseconds.
    pub receipt_at: u64,
    /// Index of the guest's token.
    pub token: usize,
}

/// A time in which a broker had no registration in metadata. It keeps the topics that no other broker
/// takes, with the rules that it had.
#[derive(Clone, Debug)]
pub struct Lapse {
    pub broker: String,
    /// Virtual times, nanoseconds.
    pub during: Range<u64>,
}

#[derive(Debug, Default)]
pub struct GuestHistory {
    /// In order. The first permits.
    pub changes: Vec<GrantChange>,
    pub messages: Vec<GuestMessage>,
    pub tokens: Vec<GuestToken>,
    /// Indexes of revoked tokens, in the order of their revocation.
    pub revoked: Vec<usize>,
    /// By the host of each broker, how many of them its disk lists.
    pub listed: BTreeMap<String, usize>,
    pub lapses: Vec<Lapse>,
    /// The addresses of the registered brokers, by key.
    registered: BTreeMap<String, String>,
    /// The time for which a broker may still decide by old rules, nanoseconds.
    pub grace: u64,
    /// True if a token's end can be judged, because all clocks are right.
    pub has_right_clocks: bool,
    /// True if revocations can be judged, because brokers read files in time.
    pub has_prompt_files: bool,
}

impl GuestHistory {
    /// Records the first attempt of a change. Returns its index.
    pub fn changing(&mut self, permits: bool, asked_at: u64) -> usize {
        self.changes.push(GrantChange { permits, asked_at, done_at: None });
        self.changes.len() - 1
    }

    /// Records the registrations of brokers among changes of metadata.
    pub fn metadata_changed(&mut self, events: &[WatchEvent], now: u64) {
        for event in events {
            match event {
                WatchEvent::Put { key, value } if key.starts_with(BROKERS_PREFIX) => {
                    let Ok(record) = BrokerRecord::decode(&value.value) else { continue };
                    let broker = record.addresses.pulsar_address();
                    for lapse in self.lapses.iter_mut().filter(|lapse| lapse.broker == broker) {
                        lapse.during.end = lapse.during.end.min(now);
                    }
                    self.registered.insert(key.clone(), broker.to_owned());
                }
                WatchEvent::Deleted { key, .. } => {
                    let lapse = |broker| Lapse { broker, during: now..u64::MAX };
                    self.lapses.extend(self.registered.remove(key).map(lapse));
                }
                WatchEvent::Put { .. } => {}
            }
        }
    }

    /// Returns the time of the oldest permissions by which a message may have been judged.
    pub fn rules_since(&self, message: &GuestMessage) -> u64 {
        let recent = message.sent_at.saturating_sub(self.grace);
        let lapses = self.lapses.iter().filter(|lapse| lapse.broker == message.broker);
        let lasting = lapses.filter(|lapse| lapse.during.end > recent);
        lasting.map(|lapse| lapse.during.start.saturating_sub(self.grace)).fold(recent, u64::min)
    }

    /// Revokes the newest token, if it is not revoked yet.
    pub fn revoke_newest(&mut self) {
        if let Some(newest) = self.tokens.len().checked_sub(1)
            && self.revoked.last() != Some(&newest)
        {
            self.revoked.push(newest);
        }
    }

    /// Returns the lines of all revoked tokens.
    pub fn revoked_lines(&self) -> Vec<String> {
        self.revoked.iter().map(|index| self.tokens[*index].revocation.clone()).collect()
    }

    /// Records that a node's disk lists the first `count` revoked tokens.
    pub fn revocations_placed(&mut self, host: &str, count: usize, now: u64) {
        let Some(listed) = self.listed.get_mut(host) else { return };
        *listed = count.max(*listed);
        let everywhere = self.listed.values().min().copied().unwrap_or(0);
        for index in &self.revoked[..everywhere] {
            self.tokens[*index].revoked_at.get_or_insert(now);
        }
    }
}
