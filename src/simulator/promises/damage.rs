//! P7: damage to any file of a bookie is never silent. The bookie refuses to start, or answers *corrupt*
//! or *unknown*, or keeps its promises. A run cannot do such damage, because its bookies must return.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use super::bookie::{AllExist, BookieFact, BookiePromises, add_one, probe};
use crate::bookie::{Bookie, BookieConfig};
use crate::domain::{CreatorToken, EntryId, LedgerId};
use crate::runtime::Random;
use crate::runtime::sim::{CrashPoint, SimNode, Surviving, World};

const JOURNAL: &str = ".journal";
const ENTRIES: &str = ".entries";
/// The ends of the names of a bookie's files. Each kind is damaged once.
const KINDS: [&str; 5] = [JOURNAL, ENTRIES, ".facts", "checkpoint", "cookie"];
/// Entries that only the journal holds, in one group each.
const NEWEST: i64 = 3;
/// The alignment of journal groups, and the bytes at the start of a group with an entry that are no padding.
const PAGE_BYTES: u64 = 4096;
const USED_BYTES: u64 = 80;
/// Time after which a bookie can tell damage to its last write from a write that a power loss tore.
const REST: Duration = Duration::from_secs(1);
/// Time in which the scrubber begins and ends its first round.
const SCRUB_TIME: Duration = Duration::from_secs(90);

/// Lets a bookie go on from this moment, and then starts it with several kinds of damage. Returns the
/// number of promises checked, or a description of the one that does not hold.
pub(super) async fn damage_is_noticed(
    world: &World,
    point: &CrashPoint,
    config: BookieConfig,
    mut promises: BookiePromises,
) -> Result<u64, String> {
    let machine = world.create_node("damaged", "damaged");
    machine.mount(&all_kept(point));
    let random = machine.runtime().random.fork("damage");
    let worked = work(&machine, config.clone(), &mut promises).await;
    machine.crash();
    worked.map_err(|error| format!("a bookie does not work after a crash: {error}"))?;
    let sound = all_kept(&machine.crash_point());
    promises.is_damaged = true;
    let mut compared = 0;
    for kind in KINDS {
        machine.mount(&sound);
        let Some(damage) = damage(&machine, kind, &random).await else { continue };
        if random.chance(0.5) {
            machine.break_indexes(|_| true);
        }
        let scrub_bytes_per_second = if kind == ENTRIES { u64::from(u32::MAX) } else { 0 };
        let config = BookieConfig { scrub_bytes_per_second, ..config.clone() };
        let held = match Bookie::start(machine.runtime(), config, Arc::new(AllExist)).await {
            Ok(bookie) if kind == ENTRIES => is_scrubbed(&machine, &bookie, &promises).await,
            Ok(bookie) => promises.hold(&bookie).await,
            Err(_) => Ok(1),
        };
        machine.crash();
        compared += held.map_err(|what| format!("a bookie starts {damage}, and {what}"))?;
    }
    Ok(compared)
}

/// Checks that a bookie reports every damaged ledger for repair before a client reads it.
async fn is_scrubbed(
    machine: &SimNode,
    bookie: &Bookie,
    promises: &BookiePromises,
) -> Result<u64, String> {
    machine.runtime().clock.sleep(SCRUB_TIME).await;
    let (found, reported) = (bookie.stats().corrupt_found, bookie.take_damaged());
    let compared = promises.hold(bookie).await?;
    let later = bookie.take_damaged();
    if found > 0 && reported.is_empty() || later.iter().any(|one| !reported.contains(one)) {
        return Err(format!(
            "it finds {found} damaged copies and reports {reported:?}, then {later:?}"
        ));
    }
    Ok(compared + 1)
}

pub(super) fn all_kept(point: &CrashPoint) -> Surviving {
    point.surviving(&vec![0; point.unsynced().len()])
}

/// Makes a checkpoint and adds entries behind it.
async fn work(
    machine: &SimNode,
    config: BookieConfig,
    promises: &mut BookiePromises,
) -> Result<(), String> {
    let runtime = machine.runtime();
    let started = Bookie::start(runtime.clone(), config, Arc::new(AllExist)).await;
    let bookie = started.map_err(|error| error.to_string())?;
    promises.take(&BookieFact::Started(bookie.id()));
    bookie.checkpoint().await?;
    let (ledger, creator) = (LedgerId(u32::MAX.into()), CreatorToken(1));
    for entry in (0..NEWEST).map(EntryId) {
        let answer = add_one(&bookie, ledger, creator, entry).await;
        if answer != Some(Ok(())) {
            return Err(format!("it answers an add with {answer:?}"));
        }
        promises.take(&BookieFact::Sent(creator, probe(ledger, entry)));
        promises.take(&BookieFact::Added { ledger, entries: vec![entry], recovery: false });
    }
    runtime.clock.sleep(REST).await;
    let stats = bookie.stats();
    let bytes = NEWEST as u64 * probe(ledger, EntryId::FIRST).payload.len() as u64;
    let syncs: u64 = stats.journals.iter().map(|journal| journal.syncs).sum();
    match (stats.entries_added, stats.bytes_added) == (NEWEST as u64, bytes)
        && syncs >= NEWEST as u64
    {
        true => Ok(()),
        false => Err(format!("it counts {NEWEST} adds as {stats:?}")),
    }
}

/// Damages files of one kind, and describes how. Returns `None` if there are none.
async fn damage(machine: &SimNode, kind: &str, random: &Random) -> Option<String> {
    let mut files: Vec<(PathBuf, u64)> = machine.files();
    files.retain(|(path, length)| *length > 0 && path.to_string_lossy().ends_with(kind));
    let bit = random.below(8) as u8;
    if kind == JOURNAL {
        // Most files are spares, and most of a page is padding. No file is removed: nothing else on the
        // disk knows of the newest one.
        let offset = random.below(NEWEST as u64 + 2) * PAGE_BYTES + random.below(USED_BYTES);
        for (path, _) in &files {
            machine.flip(path, offset, bit);
        }
        return Some(format!("with a flipped bit at {offset} of its journal files"));
    }
    let (path, length) = random.pick(&files)?;
    if random.chance(0.3) && machine.runtime().disk.remove(path).await.is_ok() {
        return Some(format!("without {}", path.display()));
    }
    let offset = random.below(*length);
    machine.flip(path, offset, bit);
    Some(format!("with a flipped bit at {offset} of {}", path.display()))
}
