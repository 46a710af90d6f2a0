//! P1, P8: a bookie keeps its promises through work that runs are too short for, and frees its disk in the
//! end. It gets further directories, moves everything out of its journals, and deletes its ledgers in two
//! steps with a power loss between them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;

use super::bookie::{AllExist, BookieFact, BookiePromises, add_one, all_from};
use super::damage::all_kept;
use crate::bookie::inspect::{self, JournalRecord};
use crate::bookie::{Bookie, BookieConfig, LedgerDirectory, LedgerPresence};
use crate::domain::{AddError, BookieId, CreatorToken, EntryId, LedgerId};
use crate::runtime::sim::{CrashPoint, SimNode, World};
use crate::runtime::{Disk, DiskResult, IndexChange};
use crate::simulator::checkers::{Failure, ensure};

const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(1);
/// Checkpoint intervals within which all journal files must be settled. Each settles at least one.
const INTERVALS_MAX: u32 = 300;
/// A key of the index that no bookie uses.
const CANARY: &[u8] = b"~canary";
/// More than an entry takes in an entry log beside its payload.
const RECORD_BYTES: u64 = 128;
/// No full entry log has a smaller part in use after a collection. Half of what bookies compact at.
const USED_PERCENT_MIN: u64 = 10;

/// A list of ledgers from which these are deleted.
struct Deleted(BTreeSet<LedgerId>);

#[async_trait]
impl LedgerDirectory for Deleted {
    async fn presence(&self, ledger: LedgerId, _bookie: BookieId) -> LedgerPresence {
        if self.0.contains(&ledger) { LedgerPresence::Gone } else { LedgerPresence::Exists }
    }
}

/// Lets a bookie go on from this moment. Returns the number of promises checked.
pub(super) async fn upkeep_keeps_promises(
    world: &World,
    point: &CrashPoint,
    mut config: BookieConfig,
    mut promises: BookiePromises,
) -> Result<u64, Failure> {
    let machine = world.create_node("upkeep", "upkeep");
    machine.mount(&all_kept(point));
    config.checkpoint_interval = CHECKPOINT_INTERVAL;
    let bookie = start(&machine, &config).await?;
    promises.take(&BookieFact::Started(bookie.id()));
    let mut compared = refuses_strangers(&bookie, &promises).await?;
    bookie.stop().await;
    machine.crash();
    compared += files_list_entries(&machine.runtime().disk, &config, &promises).await?;

    compared += index_is_kept(&machine, &config).await?;
    add_directories(&machine.runtime().disk, &mut config).await?;
    let bookie = start(&machine, &config).await?;
    // Entries of ledgers that were deleted earlier are not copied, but wait for this.
    bookie.collect_garbage(&AllExist).await;
    settle(&machine, &bookie).await?;
    let half: BTreeSet<_> = promises.creators().keys().copied().step_by(2).collect();
    delete(&bookie, half.clone(), &mut promises).await;
    compared += logs_are_compacted(&machine.runtime().disk, &config, &half).await?;
    machine.power_loss();
    let bookie = start(&machine, &config).await?;
    compared += promises.hold(&bookie).await?;

    let all = promises.creators().keys().copied().collect();
    delete(&bookie, all, &mut promises).await;
    settle(&machine, &bookie).await?;
    for folder in config.ledger_directories() {
        // The log that is being written stays.
        let logs = inspect::entry_logs(&machine.runtime().disk, &folder).await?;
        if logs.len() > 1 {
            return Err(format!("all ledgers are deleted, but it keeps {logs:?}").into());
        }
    }
    let found = (bookie.stats().corrupt_found, bookie.take_damaged());
    ensure(found.0 == 0, || format!("it reports damage on a sound disk: {found:?}"))?;
    machine.crash();
    Ok(compared)
}

/// Checks that a start after an orderly stop uses its index. Making it again takes time in proportion to all
/// data, and hides every bug that spoils it.
async fn index_is_kept(machine: &SimNode, config: &BookieConfig) -> Result<u64, Failure> {
    let folder = config.index_directory();
    let index = machine.runtime().indexes.open(&folder).await?;
    index.apply(vec![IndexChange::Put { key: Bytes::from_static(CANARY), value: Bytes::new() }])?;
    index.flush().await?;
    drop(index);
    machine.crash();
    start(machine, config).await?.stop().await;
    machine.crash();
    let is_kept = machine.runtime().indexes.open(&folder).await?.get(CANARY)?.is_some();
    machine.crash();
    ensure(is_kept, || "it makes its index again after an orderly stop".to_owned())?;
    Ok(1)
}

/// Checks that no entry log, except the newest of a directory, is kept for a few of its entries.
async fn logs_are_compacted(
    disk: &Disk,
    config: &BookieConfig,
    deleted: &BTreeSet<LedgerId>,
) -> Result<u64, Failure> {
    let mut compared = 0;
    for folder in config.ledger_directories() {
        for file in inspect::entry_logs(disk, &folder).await?.iter().rev().skip(1) {
            let entries = inspect::entry_log_entries(disk, &folder, file.id).await?.entries;
            let kept = entries.iter().filter(|entry| !deleted.contains(&entry.ledger));
            let used: u64 = kept.map(|entry| entry.payload_bytes + RECORD_BYTES).sum();
            ensure(used * 100 >= file.length * USED_PERCENT_MIN, || {
                format!("it keeps the {} bytes of {} for {used}", file.length, file.name)
            })?;
            compared += 1;
        }
    }
    Ok(compared)
}

async fn start(machine: &SimNode, config: &BookieConfig) -> Result<Bookie, Failure> {
    Ok(Bookie::start(machine.runtime(), config.clone(), Arc::new(AllExist)).await?)
}

/// Checks that a ledger is neither written nor read in the name of another ledger with its id.
async fn refuses_strangers(bookie: &Bookie, promises: &BookiePromises) -> Result<u64, Failure> {
    let Some((ledger, entry, _)) = promises.stored().last() else { return Ok(0) };
    let stranger = CreatorToken(!promises.creators()[&ledger].0);
    let added = add_one(bookie, ledger, stranger, EntryId(i64::from(u32::MAX))).await;
    let read = bookie.read(all_from(ledger, stranger, entry)).await;
    if added != Some(Err(AddError::WrongCreator)) || read.is_ok() {
        return Err(format!("another creator of {ledger} gets {added:?} and {read:?}").into());
    }
    Ok(2)
}

/// Checks that `seawall inspect` finds every stored entry in the files, without the bookie and its index.
async fn files_list_entries(
    disk: &Disk,
    config: &BookieConfig,
    promises: &BookiePromises,
) -> Result<u64, Failure> {
    let mut listed = BTreeMap::new();
    for folder in config.journal_directories() {
        for file in inspect::journal_files(disk, &folder).await? {
            for record in inspect::journal_records(disk, &folder, file.id).await? {
                if let JournalRecord::Entry { ledger, entry, payload_bytes, .. } = record {
                    listed.insert((ledger, entry), payload_bytes);
                }
            }
        }
    }
    for folder in config.ledger_directories() {
        for file in inspect::entry_logs(disk, &folder).await? {
            let log = inspect::entry_log_entries(disk, &folder, file.id).await?;
            if !log.header_is_good || !log.damaged_stretches.is_empty() {
                return Err(format!("{} is damaged: {:?}", file.name, log.damaged_stretches).into());
            }
            let sound = log.entries.iter().filter(|one| one.damage.is_none());
            listed.extend(sound.map(|one| ((one.ledger, one.entry), one.payload_bytes)));
        }
    }
    let is_missing = |(ledger, entry, bytes): &(LedgerId, EntryId, usize)| {
        listed.get(&(*ledger, *entry)) != Some(&(*bytes as u64))
    };
    match promises.stored().find(is_missing) {
        Some((ledger, entry, _)) => Err(format!("no file lists entry {ledger}:{entry}").into()),
        None => Ok(listed.len() as u64),
    }
}

/// Adds a journal and a ledger directory as an operator does.
async fn add_directories(disk: &Disk, config: &mut BookieConfig) -> DiskResult<()> {
    let journals = (&mut config.more_journal_directories, "journal-added");
    for (list, name) in [journals, (&mut config.more_ledger_directories, "ledgers-added")] {
        let folder = config.ledger_directory.with_file_name(name);
        disk.create_directory(&folder).await?;
        disk.replace_file(&folder.join("adopt"), Bytes::new()).await?;
        list.push(folder);
    }
    Ok(())
}

/// Waits until the bookie keeps no journal files for their entries.
async fn settle(machine: &SimNode, bookie: &Bookie) -> Result<(), Failure> {
    for _ in 0..INTERVALS_MAX {
        machine.runtime().clock.sleep(CHECKPOINT_INTERVAL).await;
        if bookie.stats().journals.iter().all(|journal| journal.kept_bytes == 0) {
            return Ok(());
        }
    }
    Err(format!("it keeps journal files for ever: {:?}", bookie.stats().journals).into())
}

async fn delete(bookie: &Bookie, ledgers: BTreeSet<LedgerId>, promises: &mut BookiePromises) {
    for ledger in &ledgers {
        promises.take(&BookieFact::Gone(*ledger));
        promises.take(&BookieFact::Buried(*ledger));
    }
    bookie.collect_garbage(&Deleted(ledgers)).await;
}
