//! Checkers, one invariant per file. Checking draws no randomness and counts the facts it compared:
//! a checker that compared nothing proves nothing, and the run reports that.
//!
//! To add a checker, write its function in a file of its own and add a row with its name and
//! promise to one of the tables: [`HISTORY_CHECKERS`], [`METADATA_CHECKERS`] or
//! [`CONSENSUS_CHECKERS`] if it needs the finished history only, or a [`StateChecker`] if it reads
//! a running cluster.

mod backlog;
mod backup;
mod bookie_answers;
mod bundle_logs;
mod calm;
mod chunks;
mod cluster_state;
mod comes_to_rest;
mod compacted_view;
mod contiguous;
mod delays;
mod effects;
mod election_safety;
mod equal_states;
mod exclusive_access;
mod expiry;
mod finding;
mod followers;
mod full_replication;
mod kafka_groups;
mod kafka_log;
mod key_ranges;
mod keys;
mod leader_completeness;
mod ledger_clients;
mod ledger_rules;
mod linearizable_registers;
mod log_matching;
mod member_rules;
mod metadata_answers;
mod no_acknowledged_loss;
mod no_ghost;
mod no_phantom;
mod nothing_left_behind;
mod numbered_stream;
mod one_active;
mod one_holder;
mod order;
mod owners_agree;
mod permitted;
mod poison;
mod protocol;
mod record_rules;
mod redeliveries;
mod repair_ends;
mod replicas;
mod revisions;
mod schema_versions;
mod seeks;
mod segments;
mod single_writer;
mod space_is_freed;
mod stable_positions;
mod state_machine_safety;
mod stored_by_quorum;
mod stored_once;
mod stream_trims;
mod subscription;
mod tails;
mod termination;
mod topic_list;
mod transaction_ends;
mod transfers;
mod views_agree;
mod watches_miss_nothing;

use std::time::Duration;

use futures_util::future::BoxFuture;

use super::history::History;
pub use backup::take_backup;
pub use bundle_logs::quiet_topics_keep_all;
pub use cluster_state::{ClusterState, Failure, Holder, ensure, holder};
pub use finding::{Finding, Violation};
pub use full_replication::full_replication;
pub use single_writer::{BEHIND_ITS_END, final_chain, served_chain};

/// A checker of a finished history.
pub struct HistoryChecker {
    pub name: &'static str,
    /// The promise that its violations break, by its number in `docs/ARCHITECTURE.md`.
    promise: &'static str,
    check: fn(&History, &mut Finding),
}

impl HistoryChecker {
    const fn new(
        name: &'static str,
        promise: &'static str,
        check: fn(&History, &mut Finding),
    ) -> Self {
        Self { name, promise, check }
    }

    pub fn check(&self, history: &History) -> Finding {
        let mut finding = Finding::new(self.name, self.promise);
        (self.check)(history, &mut finding);
        finding
    }
}

/// Checkers of what producers and consumers observed.
pub const HISTORY_CHECKERS: &[HistoryChecker] = &[
    HistoryChecker::new("no_acknowledged_loss", "P1", no_acknowledged_loss::no_acknowledged_loss),
    HistoryChecker::new("no_ghost", "P1", no_ghost::no_ghost),
    HistoryChecker::new("order", "P2", order::order),
    HistoryChecker::new("no_phantom", "P7", no_phantom::no_phantom),
    HistoryChecker::new("stable_positions", "P2", stable_positions::stable_positions),
    HistoryChecker::new("single_writer", "P5", single_writer::single_writer),
    HistoryChecker::new("subscription_misses_nothing", "P4", subscription::misses_nothing),
    HistoryChecker::new("subscription_begins_where_asked", "P4", subscription::begins_where_asked),
    HistoryChecker::new("subscription_repeats_nothing", "P4", subscription::repeats_nothing),
    HistoryChecker::new(
        "unacknowledged_comes_again",
        "P4",
        subscription::unacknowledged_comes_again,
    ),
    HistoryChecker::new("contiguous", "P4", contiguous::contiguous),
    HistoryChecker::new("protocol", "P4", protocol::protocol),
    HistoryChecker::new("subscription_properties", "P4", protocol::subscription_properties),
    HistoryChecker::new("one_active", "P4", one_active::one_active),
    HistoryChecker::new("one_holder", "P4", one_holder::one_holder),
    HistoryChecker::new("redeliveries_are_counted", "P4", redeliveries::redeliveries_are_counted),
    HistoryChecker::new("backlog_is_true", "P4", backlog::backlog_is_true),
];

/// The checker of keys, for runs with a Key_Shared subscription.
pub const ORDER_PER_KEY: HistoryChecker =
    HistoryChecker::new("order_per_key", "P4", keys::order_per_key);

/// The checker of delays, for runs with keys.
pub const NEVER_EARLY: HistoryChecker =
    HistoryChecker::new("never_early", "P4", delays::never_early);

/// The checker of runs without faults.
pub const CALM: HistoryChecker =
    HistoryChecker::new("calm_runs_are_flawless", "P6", calm::calm_runs_are_flawless);

/// Checkers of what direct clients of metadata observed.
pub const METADATA_CHECKERS: &[HistoryChecker] = &[
    HistoryChecker::new(
        "linearizable_registers",
        "P2",
        linearizable_registers::linearizable_registers,
    ),
    HistoryChecker::new("revisions", "P2", revisions::revisions),
    HistoryChecker::new("same_answer", "P3", member_rules::same_answer),
    HistoryChecker::new("watches_miss_nothing", "P4", watches_miss_nothing::watches_miss_nothing),
];

/// Checkers of what the members of a metadata group did.
pub const CONSENSUS_CHECKERS: &[HistoryChecker] = &[
    HistoryChecker::new("election_safety", "P5", election_safety::election_safety),
    HistoryChecker::new("log_matching", "P2", log_matching::log_matching),
    HistoryChecker::new("leader_completeness", "P1", leader_completeness::leader_completeness),
    HistoryChecker::new("state_machine_safety", "P2", state_machine_safety::state_machine_safety),
    HistoryChecker::new("equal_states", "P2", equal_states::equal_states),
];

/// Checkers of what nodes confirmed to each other.
pub const PROMISE_CHECKERS: &[HistoryChecker] = &[
    HistoryChecker::new("stored_by_quorum", "P1", stored_by_quorum::stored_by_quorum),
    HistoryChecker::new("bookie_answers", "P7", bookie_answers::bookie_answers),
    HistoryChecker::new("ledger_rules", "P1", ledger_rules::ledger_rules),
    HistoryChecker::new("record_rules", "P2", record_rules::record_rules),
    HistoryChecker::new("rules_of_raft", "P2", member_rules::rules_of_raft),
];

/// Checkers of what direct clients of ledgers observed.
pub const LEDGER_CHECKERS: &[HistoryChecker] =
    &[HistoryChecker::new("ledger_clients_agree", "P2", ledger_clients::ledger_clients_agree)];

/// Checkers of a stream.
pub const STREAM_CHECKERS: &[HistoryChecker] = &[
    HistoryChecker::new("numbered_stream", "P2", numbered_stream::numbered_stream),
    HistoryChecker::new("trims_are_exact", "P1", stream_trims::trims_are_exact),
];

/// Checkers of a topic that is compacted.
pub const TABLE_CHECKERS: &[HistoryChecker] =
    &[HistoryChecker::new("compacted_view", "P4", compacted_view::compacted_view)];

/// Checkers of transactions.
pub const TRANSFER_CHECKERS: &[HistoryChecker] =
    &[HistoryChecker::new("transfers", "P9", transfers::transfers)];

/// Checkers of what Kafka's clients observed.
pub const KAFKA_CHECKERS: &[HistoryChecker] = &[
    HistoryChecker::new("records_are_kept", "P1", kafka_log::records_are_kept),
    HistoryChecker::new("offsets_are_stable", "P2", kafka_log::offsets_are_stable),
    HistoryChecker::new("protocols_agree", "P2", kafka_log::protocols_agree),
    HistoryChecker::new("idempotence", "P3", kafka_log::idempotence),
    HistoryChecker::new("found_by_time", "P4", kafka_log::found_by_time),
    HistoryChecker::new("leader_epochs_rise", "P5", kafka_log::leader_epochs_rise),
    HistoryChecker::new("atomic_transactions", "P9", kafka_log::atomic_transactions),
    HistoryChecker::new("one_owner", "P5", kafka_groups::one_owner),
    HistoryChecker::new("commits_never_go_back", "P4", kafka_groups::commits_never_go_back),
];

/// Checkers of clusters with access control.
pub const GUEST_CHECKERS: &[HistoryChecker] =
    &[HistoryChecker::new("permitted", "P10", permitted::permitted)];

/// Checkers of the clients that use one feature each.
pub const FEATURE_CHECKERS: &[HistoryChecker] = &[
    HistoryChecker::new("stored_once", "P3", stored_once::stored_once),
    HistoryChecker::new("exclusive_access", "P5", exclusive_access::exclusive_access),
    HistoryChecker::new("ended_stays_ended", "P9", transaction_ends::ended_stays_ended),
    HistoryChecker::new("abandoned_ends", "P6", transaction_ends::abandoned_ends),
    HistoryChecker::new("on_time", "P4", delays::on_time),
    HistoryChecker::new("expires_nothing_else", "P1", expiry::expires_nothing_else),
    HistoryChecker::new("expires_in_time", "P6", expiry::expires_in_time),
    HistoryChecker::new("seek_is_exact", "P4", seeks::seek_is_exact),
    HistoryChecker::new("cursor_within_log", "P4", seeks::cursor_within_log),
    HistoryChecker::new("unacked_limit", "P4", poison::unacked_limit),
    HistoryChecker::new("dead_letters", "P4", poison::dead_letters),
    HistoryChecker::new("termination_is_final", "P2", termination::termination_is_final),
    HistoryChecker::new("end_comes_last", "P4", termination::end_comes_last),
    HistoryChecker::new("watcher_knows_topics", "P6", topic_list::watcher_knows_topics),
    HistoryChecker::new("only_own_keys", "P4", key_ranges::only_own_keys),
    HistoryChecker::new("ranges_miss_nothing", "P4", key_ranges::ranges_miss_nothing),
    HistoryChecker::new("chunks_stay_together", "P4", chunks::chunks_stay_together),
    HistoryChecker::new("one_schema_per_version", "P2", schema_versions::one_schema_per_version),
];

/// A checker of a running cluster. It is repeated until it finds no violation or its deadline
/// passes.
pub struct StateChecker {
    name: &'static str,
    /// The promise that its violations break, by its number in `docs/ARCHITECTURE.md`.
    promise: &'static str,
    /// Name of the task that checks, as shown in a recording.
    pub(super) task: &'static str,
    /// The event after which the condition must become true.
    pub(super) since: &'static str,
    /// Deadline, counted from the first check. Zero for a condition that must hold immediately.
    pub(super) limit: Duration,
    /// Time limit of a single check.
    pub(super) check_limit: Duration,
    /// Pause between two checks.
    pub(super) pause: Duration,
    check: fn(ClusterState, Finding) -> BoxFuture<'static, Finding>,
}

/// Every entry has all its copies.
pub const REPLICATION: StateChecker = StateChecker {
    name: "full_replication",
    promise: "P1",
    task: "compare all copies",
    since: "the heal",
    limit: Duration::from_secs(240),
    check_limit: Duration::from_secs(240),
    pause: Duration::from_secs(3),
    check: |state, finding| {
        Box::pin(
            async move { finding.with(full_replication(&state.metadata, &state.bookies).await) },
        )
    },
};

/// The same after an absence.
pub const REPLICATION_AFTER_RETURN: StateChecker =
    StateChecker { since: "the last return", limit: Duration::from_secs(120), ..REPLICATION };

/// Copies of an entry agree, and there are enough of them.
pub const REPLICAS_AGREE: StateChecker = StateChecker {
    name: "replicas_agree",
    promise: "P1",
    task: "compare replicas",
    since: "the heal",
    limit: Duration::ZERO,
    check_limit: Duration::from_secs(300),
    pause: Duration::ZERO,
    check: |state, finding| Box::pin(replicas::replicas_agree(state, finding)),
};

/// Every compacted ledger can be found by the owner of its topic, which deletes it later.
pub const COMPACTED_LEDGERS: StateChecker = StateChecker {
    name: "compacted_ledgers_are_named",
    promise: "P8",
    task: "compare compacted ledgers",
    since: "the heal",
    limit: Duration::from_secs(30),
    check_limit: Duration::from_secs(60),
    pause: Duration::from_secs(1),
    check: |state, finding| {
        let named = compacted_view::compacted_ledgers_are_named;
        Box::pin(async move { finding.with(named(&state).await) })
    },
};

/// The checkers of the logs of bundles. Repeated, because a bundle may be moving.
pub const BUNDLE_LOGS: &[StateChecker] = &[
    StateChecker {
        name: "segments_have_one_log",
        promise: "P8",
        task: "count the segments of bundles",
        since: "the heal",
        limit: Duration::from_secs(120),
        check_limit: Duration::from_secs(120),
        pause: Duration::from_secs(1),
        check: |state, finding| {
            Box::pin(async move { finding.with(segments::segments_have_one_log(&state).await) })
        },
    },
    StateChecker {
        name: "tables_are_stored",
        promise: "P1",
        task: "read the logs of bundles",
        since: "the heal",
        limit: Duration::from_secs(10),
        check_limit: Duration::from_secs(120),
        pause: Duration::from_secs(1),
        check: |state, finding| {
            let stored = bundle_logs::tables_are_stored;
            Box::pin(async move { finding.with(stored(&state.nodes).await) })
        },
    },
];

/// Brokers have released everything that belonged to disconnected clients. If only one end of a
/// connection knows that it is closed, the other end gives up after two keep-alive intervals, one
/// minute.
pub const NOTHING_LEFT_BEHIND: StateChecker = StateChecker {
    name: "nothing_left_behind",
    promise: "P8",
    task: "look for what is left",
    since: "all clients disconnected",
    limit: Duration::from_secs(90),
    check_limit: Duration::from_secs(120),
    pause: Duration::from_secs(1),
    check: |state, finding| {
        Box::pin(async move {
            finding.with(nothing_left_behind::nothing_left_behind(&state.nodes).await)
        })
    },
};

/// Lookups in the logs that are complete. Repeated, because a topic may be moving.
pub const VIEWS_AGREE: StateChecker = StateChecker {
    name: "views_agree",
    promise: "P2",
    task: "look into the logs",
    since: "all clients disconnected",
    limit: Duration::from_secs(10),
    check_limit: Duration::from_secs(120),
    pause: Duration::from_secs(1),
    check: |state, finding| {
        Box::pin(async move { finding.with(views_agree::views_agree(&state).await) })
    },
};

/// Runs before the teardown, which closes ledgers.
pub const TAILS_ARE_READABLE: StateChecker = StateChecker {
    name: "tails_are_readable",
    promise: "P6",
    task: "read the ends of open ledgers",
    since: "all clients disconnected",
    limit: Duration::from_secs(10),
    check_limit: Duration::from_secs(120),
    pause: Duration::from_secs(1),
    check: |state, finding| {
        Box::pin(async move { finding.with(tails::tails_are_readable(&state).await) })
    },
};

/// Runs after the teardown, because it changes the leader.
pub const METADATA_OBEYS: StateChecker = StateChecker {
    name: "metadata_obeys",
    promise: "P6",
    task: "give commands to metadata",
    since: "all clients disconnected",
    limit: Duration::from_secs(3),
    check_limit: Duration::from_secs(120),
    pause: Duration::from_secs(1),
    check: |state, finding| {
        Box::pin(async move { finding.with(effects::metadata_obeys(&state).await) })
    },
};

/// The checkers of a cluster that is no longer needed, in this order. They change it, so they come last.
pub const TEARDOWN: &[StateChecker] = &[
    StateChecker {
        name: "backup_is_complete",
        promise: "P1",
        task: "restore a backup",
        since: "all clients disconnected",
        limit: Duration::from_secs(10),
        check_limit: Duration::from_secs(60),
        pause: Duration::from_secs(1),
        check: |state, finding| {
            Box::pin(async move { finding.with(backup::backup_is_complete(&state).await) })
        },
    },
    StateChecker {
        name: "comes_to_rest",
        promise: "P8",
        task: "watch the idle cluster",
        since: "all clients disconnected",
        limit: Duration::from_secs(90),
        check_limit: Duration::from_secs(60),
        pause: Duration::ZERO,
        check: |state, finding| {
            Box::pin(async move { finding.with(comes_to_rest::comes_to_rest(&state).await) })
        },
    },
    StateChecker {
        name: "space_is_freed",
        promise: "P8",
        task: "delete all subscriptions",
        since: "the subscriptions were deleted",
        limit: Duration::from_secs(60),
        check_limit: Duration::from_secs(60),
        pause: Duration::from_secs(2),
        check: |state, finding| {
            Box::pin(async move { finding.with(space_is_freed::space_is_freed(&state).await) })
        },
    },
    StateChecker {
        name: "deleted_topics_are_gone",
        promise: "P8",
        task: "delete the topics",
        since: "the topics were deleted",
        limit: Duration::from_secs(10),
        check_limit: Duration::from_secs(120),
        pause: Duration::from_secs(1),
        check: |state, finding| {
            Box::pin(async move { finding.with(effects::deleted_topics_are_gone(&state).await) })
        },
    },
];

/// The checkers that run before the probes.
pub const HEALED: &[StateChecker] = &[
    StateChecker {
        name: "repair_ends",
        promise: "P1",
        task: "look for unfinished repairs",
        since: "all clients disconnected",
        limit: Duration::from_secs(120),
        check_limit: Duration::from_secs(120),
        pause: Duration::from_secs(1),
        check: |state, finding| {
            Box::pin(async move { finding.with(repair_ends::repair_ends(&state).await) })
        },
    },
    StateChecker {
        name: "owners_agree",
        promise: "P5",
        task: "ask for owners",
        since: "all clients disconnected",
        limit: Duration::from_secs(20),
        check_limit: Duration::from_secs(120),
        pause: Duration::from_secs(1),
        check: |state, finding| {
            Box::pin(async move { finding.with(owners_agree::owners_agree(&state).await) })
        },
    },
    StateChecker {
        name: "metadata_answers",
        promise: "P2",
        task: "ask metadata",
        since: "all clients disconnected",
        limit: Duration::from_secs(10),
        check_limit: Duration::from_secs(120),
        pause: Duration::from_secs(1),
        check: |state, finding| {
            Box::pin(async move { finding.with(metadata_answers::metadata_answers(&state).await) })
        },
    },
    StateChecker {
        name: "followers_wake",
        promise: "P6",
        task: "follow a ledger",
        since: "all clients disconnected",
        limit: Duration::from_secs(30),
        check_limit: Duration::from_secs(120),
        pause: Duration::from_secs(1),
        check: |state, finding| {
            Box::pin(async move { finding.with(followers::followers_wake(&state).await) })
        },
    },
];

impl StateChecker {
    /// Returns an empty finding of this checker.
    pub(super) fn finding(&self) -> Finding {
        Finding::new(self.name, self.promise)
    }

    pub(super) fn check(&self, state: ClusterState) -> BoxFuture<'static, Finding> {
        (self.check)(state, self.finding())
    }
}

#[cfg(test)]
mod good_history;
