//! Frees the space of a bundle's log: copies what sparse segments still hold, and deletes segments that
//! hold nothing needed.
//!
//! The table has only confirmed changes, and new places are only in the last segment. So another segment
//! without a place is needed by no later owner either, and even a deposed owner may delete it.
//!
//! After a split, one heir has the segments of the source and lends them to the others. These copy all that
//! they need and then settle; the lender deletes none of them before.
//!
//! While bookies are full, and for a while afterwards, collection is *urgent*: it runs every few seconds,
//! copies segments with less garbage, and does not keep unused ones for backups of metadata.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt, stream};

use super::format::{Change, Entries, ListedSegment, Moved, Place, Tenure};
use super::log::BundleLog;
use super::runs::Span;
use super::segment::own_priority;
use super::table::Table;
use crate::broker::managed_ledger::ManagedLedgerError;
use crate::broker::ownership::change_division;
use crate::domain::{Instant, LedgerId, Priority, Space};
use crate::{in_state, reached};

/// The weight copied in one round, in full segments.
const ROUND_SEGMENTS: u64 = 8;
/// A segment is small below this part of a full one. Each takeover may leave such a segment.
const SMALL_PART: u64 = 8;
/// Small segments that are left alone.
const SMALL_MAX: usize = 8;
/// Copies under way at the same time.
const COPIES_MAX: usize = 32;
/// The pause between urgent rounds. Bookies free the space of deleted segments about as often.
const URGENT_PAUSE: Duration = Duration::from_secs(2);
/// The time for which collection stays urgent after bookies were full: they take messages again as soon as
/// they have a little space.
const URGENT_TIME: Duration = Duration::from_secs(300);
/// An urgent round begins no further segment after this part of a full one.
const URGENT_ROUND_PART: u64 = 4;

/// Something that is copied in one entry.
#[derive(Debug)]
pub(super) enum Piece {
    /// A record or a part of a value of a topic.
    Content(String, Place),
    /// Consecutive runs of a virtual ledger.
    Runs(u64, Vec<Span>),
}

/// Returns the segments that can be deleted, and the numbers of those to be emptied now.
pub(super) fn survey(table: &Table, full: u64) -> (Vec<ListedSegment>, BTreeSet<u32>) {
    let needed = table.needed();
    let closed = table.segments.iter().take(table.segments.len().saturating_sub(1));
    let (used, unused): (Vec<ListedSegment>, _) =
        closed.partition(|segment| needed.contains_key(&segment.number));
    let is_small = |segment: &ListedSegment| segment.weight < full / SMALL_PART;
    let has_many_small = used.iter().filter(|segment| is_small(segment)).count() > SMALL_MAX;
    let (mut sparse, mut copied) = (BTreeSet::new(), 0);
    for segment in &used {
        let weight = needed[&segment.number];
        let is_wasteful = 2 * weight < segment.weight || (has_many_small && is_small(segment));
        if (is_wasteful || segment.tenure() == Tenure::Borrowed) && copied < ROUND_SEGMENTS * full {
            copied += weight;
            sparse.insert(segment.number);
        }
    }
    (unused, sparse)
}

/// Returns the segments that an urgent round empties: the sparsest ones. The reserve for deletions is used
/// only for copies that free much more than they take.
fn sparsest(table: &Table, full: u64, space: Space) -> BTreeSet<u32> {
    let needed = table.needed();
    let percent_max = if space.accepts(Priority::High) { 75 } else { 12 };
    let closed = table.segments.iter().rev().skip(1);
    let mut used: Vec<_> = closed
        .filter_map(|segment| {
            let weight = *needed.get(&segment.number)?;
            Some((weight * 100 / segment.weight.max(1), weight, segment.number))
        })
        .collect();
    used.sort_unstable();
    let (mut sparse, mut copied) = (BTreeSet::new(), 0);
    for (percent, weight, number) in used {
        if percent < percent_max && copied < full / URGENT_ROUND_PART {
            copied += weight;
            sparse.insert(number);
        }
    }
    sparse
}

/// Returns everything that is needed of these segments. Neighbouring runs are joined up to `entry_bytes`,
/// which shortens the table and later reads.
pub(super) fn pieces(table: &Table, segments: &BTreeSet<u32>, entry_bytes: usize) -> Vec<Piece> {
    let mut pieces = Vec::new();
    if segments.is_empty() {
        return pieces;
    }
    for (topic, mut row) in table.rows.starting_at("") {
        let places = row.places().filter(|place| segments.contains(&place.segment));
        pieces.extend(places.map(|place| Piece::Content(topic.to_owned(), *place)));
    }
    for (ledger, runs) in &table.ledgers {
        let (mut end, mut bytes) = (None, 0);
        for span in runs.spans_from(0).filter(|(_, place)| segments.contains(&place.segment)) {
            let follows = end.replace(span.0.end) == Some(span.0.start);
            bytes += span.1.bytes as usize;
            match pieces.last_mut() {
                Some(Piece::Runs(_, spans)) if follows && bytes <= entry_bytes => spans.push(span),
                _ => {
                    bytes = span.1.bytes as usize;
                    pieces.push(Piece::Runs(*ledger, vec![span]));
                }
            }
        }
    }
    pieces
}

/// Reads a piece and returns the change that stores it again.
pub(super) async fn copy_of(log: &BundleLog, piece: Piece) -> Result<Change, ManagedLedgerError> {
    match piece {
        Piece::Content(topic, from) => {
            let content = log.read_content(&topic, from).await?;
            Ok(Change::Move(Moved { topic, from, content }))
        }
        Piece::Runs(ledger, spans) => {
            let first = spans.first().map_or(0, |(numbers, _)| numbers.start);
            let payloads = log.read_runs(ledger, spans).await?;
            Ok(Change::Copy(Entries { ledger, first, payloads }))
        }
    }
}

/// Works in rounds until the log ends. `is_heir` if its bundle is not settled.
pub(super) async fn collect_garbage(log: Arc<BundleLog>, is_heir: bool) {
    let mut collector =
        Collector { log: &log, is_heir, unused: BTreeMap::new(), clean: None, urgent_until: None };
    log.until_end(Box::pin(async {
        loop {
            let is_full = collector.pause().await;
            let needs_turn = is_full && !collector.plan().is_empty();
            if needs_turn {
                // Deletions do not wait for the copies of other logs.
                collector.delete().await;
            }
            let turn = if needs_turn { Some(log.services.copying.lock().await) } else { None };
            let has_copied = (needs_turn || !is_full) && collector.copy().await;
            collector.settle().await;
            collector.delete().await;
            if turn.is_some() && has_copied {
                // The next log copies when bookies have freed the space of these segments.
                collector.plan();
                collector.delete().await;
                log.services.runtime.clock.sleep(URGENT_PAUSE).await;
            }
        }
    }))
    .await;
}

struct Collector<'a> {
    log: &'a BundleLog,
    is_heir: bool,
    /// Segments without a place, with the time from which on nobody needs them.
    unused: BTreeMap<u32, (ListedSegment, Instant)>,
    /// The last segment at a round that had nothing to copy. Every change alters its weight.
    clean: Option<ListedSegment>,
    urgent_until: Option<Instant>,
}

impl Collector<'_> {
    /// Waits for the next round. Returns whether bookies are full.
    async fn pause(&mut self) -> bool {
        let services = &self.log.services;
        let (clock, mut left) = (&services.runtime.clock, services.config.trim_interval);
        loop {
            let step = left.min(URGENT_PAUSE);
            clock.sleep(step).await;
            left -= step;
            let (is_full, now) = (services.space().is_full(), clock.now());
            self.urgent_until.take_if(|until| *until <= now);
            if is_full && self.urgent_until.replace(now + URGENT_TIME).is_none() {
                reached!("bundle log: collection becomes urgent");
                self.clean = None;
            }
            if left.is_zero() || self.urgent_until.is_some() {
                return is_full;
            }
        }
    }

    fn plan(&mut self) -> Vec<Piece> {
        let services = &self.log.services;
        let (config, now) = (&services.config.sharing, services.runtime.clock.now());
        let table = self.log.table.lock();
        let last = table.segments.last().copied();
        if last == self.clean {
            return Vec::new();
        }
        let (unused, mut sparse) = survey(&table, config.segment_weight);
        let space = services.space();
        if self.urgent_until.is_some() {
            let sparsest = sparsest(&table, config.segment_weight, space);
            if space.is_full() || !sparsest.is_empty() {
                sparse = sparsest;
            }
        }
        for segment in unused {
            self.unused.entry(segment.number).or_insert((segment, now));
        }
        self.clean = last.filter(|_| sparse.is_empty() && space.accepts(Priority::High));
        pieces(&table, &sparse, config.log_entry_bytes)
    }

    /// Copies from sparse segments. A piece that cannot be read does not hold the others back. Returns
    /// whether there was anything to copy.
    async fn copy(&mut self) -> bool {
        let (log, pieces) = (self.log, self.plan());
        if pieces.is_empty() {
            return false;
        }
        let _state = in_state!("bundle log: copying");
        reached!("bundle log: a sparse segment is copied");
        let priority = own_priority(log.services.space());
        let copy = |piece| async move {
            log.write(Some(copy_of(log, piece).await?), None, priority).await
        };
        let mut copies = stream::iter(pieces).map(copy).buffer_unordered(COPIES_MAX);
        let mut all = Ok(());
        while let Some(copied) = copies.next().await {
            all = all.and(copied);
        }
        if let Err(error) = all {
            tracing::warn!(bundle = %log.bundle, %error, "entries not copied; will retry");
        }
        true
    }

    /// Records in the division that this heir borrows and lends nothing any more, if that is so.
    async fn settle(&mut self) {
        let BundleLog { services, bundle, generation, table, .. } = self.log;
        if !self.is_heir || table.lock().borrows() {
            return;
        }
        let settling = change_division(&services.metadata, &bundle.namespace, |division| {
            division.settle(bundle, *generation)
        });
        match settling.await {
            Ok(Some(true)) => {
                reached!("bundle log: an heir was settled");
                self.is_heir = false;
            }
            // The deletion of a namespace may be undone.
            Ok(Some(false) | None) => {}
            Err(error) => tracing::info!(%bundle, %error, "new bundle not settled; will retry"),
        }
    }

    /// Deletes unused segments. Checkpoints list them until then, so that the next owner can do it.
    async fn delete(&mut self) {
        let services = &self.log.services;
        let keep_time = services.config.sharing.bundle_ledger_keep_time;
        for (number, (segment, since)) in self.unused.clone() {
            let (ledger, now) = (LedgerId(segment.ledger), services.runtime.clock.now());
            if self.is_heir && segment.tenure() == Tenure::Lent {
                self.unused.insert(number, (segment, now));
                continue;
            }
            if now.since(since) < keep_time && self.urgent_until.is_none() {
                continue;
            }
            if segment.tenure() != Tenure::Borrowed {
                if let Err(error) = services.ledgers.delete(ledger).await {
                    return tracing::warn!(%ledger, %error, "segment not deleted; will retry");
                }
                reached!("bundle log: a segment was deleted");
            }
            self.unused.remove(&number);
            self.log.table.lock().segments.retain(|segment| segment.number != number);
            self.log.readers.lock().remove(&number);
        }
    }
}
