//! P1 to P3 and P9 as Kafka's clients see them.

use std::collections::{BTreeMap, BTreeSet};

use super::finding::Finding;
use crate::simulator::history::History;
use crate::simulator::kafka_history::{Read, SOURCES, Slot, TARGETS};
use crate::simulator::transfer_history::TransferFate;

fn writes(slots: &[Slot]) -> impl Iterator<Item = usize> {
    slots.iter().filter_map(|slot| slot.write)
}

/// Checks that offsets have no gaps, and that every fetch returned exactly what is there in the end.
pub(super) fn offsets_are_stable(history: &History, finding: &mut Finding) {
    let history = &history.kafka;
    for (partition, log) in history.logs.iter().enumerate() {
        if let Some((offset, slot)) =
            (0..).zip(&log.all).find(|(offset, slot)| slot.offset != *offset)
        {
            finding
                .broken(format!("partition {partition} has {slot:?} in place of offset {offset}"));
        }
    }
    for read in &history.reads {
        let log = &history.logs[read.partition as usize];
        let last = if read.reads_committed { &log.committed } else { &log.all };
        let is_record =
            |slot: &&Slot| slot.write.is_some() && (read.from..read.next()).contains(&slot.offset);
        finding.compared += 1;
        if !read.slots.iter().filter(is_record).eq(last.iter().filter(is_record)) {
            finding.broken(format!("the final log differs from {read:?}"));
        }
    }
}

/// Checks that a leader epoch has one broker, whose log is no shorter than in any earlier epoch.
pub(super) fn leader_epochs_rise(history: &History, finding: &mut Finding) {
    let mut reads: Vec<&Read> = history.kafka.reads.iter().collect();
    reads.sort_by_key(|read| (read.partition, read.leader_epoch, read.high_watermark));
    for pair in reads.windows(2).filter(|pair| pair[0].partition == pair[1].partition) {
        let [first, next] =
            [0, 1].map(|at| (pair[at].leader_epoch, &pair[at].broker, pair[at].high_watermark));
        finding.compared += 1;
        if next.2 < first.2 || (next.0 == first.0 && next.1 != first.1) {
            let partition = pair[0].partition;
            finding.broken(format!(
                "partition {partition} has epoch, leader and end {first:?} and {next:?}"
            ));
        }
    }
}

/// Checks that every acknowledged record is stored at the offset that its producer was told.
pub(super) fn records_are_kept(history: &History, finding: &mut Finding) {
    let history = &history.kafka;
    let slots = history.logs.iter().flat_map(|log| &log.all);
    let offsets: BTreeMap<_, _> =
        slots.filter_map(|slot| Some((slot.write?, slot.offset))).collect();
    for (number, write) in history.writes.iter().enumerate().filter(|(_, one)| one.is_acknowledged)
    {
        let stored = offsets.get(&number).copied();
        finding.compared += 1;
        if stored.is_none() || write.offset.is_some_and(|told| stored != Some(told)) {
            finding.broken(format!("write {number} is at offset {stored:?}: {write:?}"));
        }
    }
}

/// Checks that the records of a producer are stored once and in order, however often they were sent.
pub(super) fn idempotence(history: &History, finding: &mut Finding) {
    let history = &history.kafka;
    for (partition, log) in (0..).zip(&history.logs) {
        let mut last = BTreeMap::new();
        for number in writes(&log.all) {
            let write = history.writes.get(number).filter(|write| write.partition == partition);
            let Some(write) = write else {
                return finding.broken(format!("nobody wrote {number} to partition {partition}"));
            };
            finding.compared += 1;
            if let Some(before) =
                last.insert(write.producer, number).filter(|before| *before >= number)
            {
                finding.broken(format!("write {number} follows {before} in partition {partition}"));
            }
        }
    }
}

/// Checks that transactions are visible as a whole if they are committed, and otherwise not at all; and
/// that they copy each record once, which needs their offsets and the fencing of their producers.
pub(super) fn atomic_transactions(history: &History, finding: &mut Finding) {
    let history = &history.kafka;
    let visible: BTreeSet<_> = history.logs.iter().flat_map(|log| writes(&log.committed)).collect();
    let mut fates = history.transactions.clone();
    for (number, write) in history.writes.iter().enumerate() {
        let Some(fate) = write.transaction.map(|transaction| &mut fates[transaction]) else {
            continue;
        };
        let seen = if visible.contains(&number) {
            TransferFate::Committed
        } else {
            TransferFate::NotCommitted
        };
        finding.compared += 1;
        if *fate == TransferFate::Unknown {
            *fate = seen;
        } else if *fate != seen {
            finding.broken(format!(
                "write {number} is {seen:?} in a transaction that is {fate:?}: {write:?}"
            ));
        }
    }
    for (source, target) in
        SOURCES.into_iter().flat_map(|source| TARGETS.map(|target| (source, target)))
    {
        let copies = writes(&history.logs[target as usize].committed);
        let originals = copies.filter_map(|copy| history.writes.get(copy)?.original);
        let is_own =
            |one: &usize| history.writes.get(*one).is_some_and(|one| one.partition == source);
        let copied: Vec<_> = originals.filter(is_own).collect();
        if !writes(&history.logs[source as usize].all).eq(copied.iter().copied()) {
            finding.broken(format!("partition {target} is no exact copy of {source}: {copied:?}"));
        }
    }
}

/// Checks that Pulsar's readers get what Kafka's get with `read_committed`.
pub(super) fn protocols_agree(history: &History, finding: &mut Finding) {
    for (partition, log) in history.kafka.logs.iter().enumerate() {
        finding.compared += log.read_by_pulsar.len() as u64;
        if !writes(&log.committed).eq(log.read_by_pulsar.iter().copied()) {
            finding.broken(format!(
                "Pulsar's reader got {:?} of partition {partition}",
                log.read_by_pulsar
            ));
        }
    }
}

/// Checks that a search finds the first record with that timestamp or a later one.
pub(super) fn found_by_time(history: &History, finding: &mut Finding) {
    for (partition, log) in history.kafka.logs.iter().enumerate() {
        for &(time, found) in &log.searches {
            let first = log.all.iter().find(|slot| slot.write.is_some() && slot.timestamp >= time);
            finding.compared += 1;
            if found != first.map_or(-1, |slot| slot.offset) {
                finding.broken(format!(
                    "time {time} in partition {partition} gives {found}, not {first:?}"
                ));
            }
        }
    }
}
