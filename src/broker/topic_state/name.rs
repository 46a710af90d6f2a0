//! The names of a topic's values.

/// The name of a value: who uses it, and for what.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::broker) enum StateName {
    /// The progress of a subscription.
    Cursor(String),
    /// The numbers that producers gave to their messages, for deduplication.
    Producers,
    Transactions,
    Compaction,
    /// The times at which delayed messages are due.
    Delays,
    /// The last batches of Kafka's idempotent producers.
    Sequences,
}

impl StateName {
    /// Returns the name under which the value is stored.
    pub(super) fn stored(&self) -> &str {
        match self {
            Self::Cursor(subscription) => subscription,
            Self::Producers => "pulsar.dedup",
            Self::Transactions => "pulsar.transactions",
            Self::Compaction => "compaction",
            Self::Delays => "pulsar.delays",
            Self::Sequences => "seawall.sequences",
        }
    }

    pub(super) fn of_stored(stored: String) -> Self {
        let reserved = [Self::Producers, Self::Transactions, Self::Delays, Self::Sequences];
        let reserved = reserved.into_iter().find(|name| name.stored() == stored);
        reserved.unwrap_or(Self::Cursor(stored))
    }

    /// Returns whether no subscription can have this name, because another value is stored under it.
    pub(in crate::broker) fn is_reserved(subscription: &str) -> bool {
        !matches!(Self::of_stored(subscription.to_owned()), Self::Cursor(_))
    }
}
