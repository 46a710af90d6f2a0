//! The coverage marks of Kafka's partitions and transactions; see `mark_list.rs`.

use super::listed_mark::{ListedMark, seeds, unit};

/// Sorted by name.
pub(super) const KAFKA_MARKS: &[ListedMark] = &[
    unit("sequences::tests::the_repetition", "kafka: a batch follows one that failed"),
    seeds(100, "kafka: a batch was stored before"),
    seeds(100, "kafka: a fetch ends with offsets without records"),
    seeds(300, "kafka: a time-out has fenced a producer"),
    seeds(300, "kafka: the end of a transaction is repeated"),
];
