//! Topic takeover: read the record, recover the last ledger (which fences a writer that is still
//! alive), and claim the record by compare-and-set. After a lost claim it starts over.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use super::any_ledger::AnyReader;
use super::appender::Appender;
use super::chain::{Chain, ChainLedger};
use super::claim::TopicClaim;
use super::compare_and_set::CasError;
use super::deleted::drop_deleted;
use super::error::ManagedLedgerError;
use super::handle::ManagedLedger;
use super::home::{Home, RecordStore};
use super::import::record_store;
use super::machine::{Machine, MachineLimits};
use super::owned_record::{HeldRecord, OwnedRecord};
use super::properties::CREATED;
use super::record::TopicRecord;
use super::roll;
use super::shared::{BrokerContext, LedgerEvent, LedgerEvents, Shared};
use crate::broker::cursor::recover_cursors;
use crate::broker::entry_header::EntryHeader;
use crate::broker::reserve::check_new_topic;
use crate::broker::topic_state::{Storage, TopicState};
use crate::domain::{EntryId, StorageFull, WallTime};
use crate::metadata::{Expect, Metadata, MetadataError};
use crate::reached;
use crate::runtime::{Mutex, Watched};

/// Claims lost in a row before opening fails.
const CLAIMS_MAX: u32 = 5;

/// Opens a topic's log (creating it if `create` is set) and takes it over: reads the record,
/// recovers the last ledger, and claims the record with a higher epoch
/// (`docs/internals/ledger_protocol.md`, takeover). Recovers stored cursors too. The next ledger is
/// created and listed when the first entry arrives. `events` must pass every event on to the
/// returned write side.
pub(in crate::broker) async fn open(
    context: &Arc<BrokerContext>,
    home: Home,
    name: &str,
    create: bool,
    events: Arc<dyn LedgerEvents>,
) -> Result<(ManagedLedger, Appender), ManagedLedgerError> {
    let store = record_store(context, home, name, &events).await?;
    open_in(context, &store, name, create, events).await
}

/// Opens a topic whose record is in `store`.
pub(super) async fn open_in(
    context: &Arc<BrokerContext>,
    store: &RecordStore,
    name: &str,
    create: bool,
    events: Arc<dyn LedgerEvents>,
) -> Result<(ManagedLedger, Appender), ManagedLedgerError> {
    for _ in 0..CLAIMS_MAX {
        let claimed = claim(context, store, create).await;
        if matches!(claimed, Ok(Some(_)) | Err(ManagedLedgerError::NotFound)) {
            store.check_home().await?;
        }
        let Some((chain, next_index, claim, held)) = claimed? else {
            reached!("managed ledger: lost a claim");
            continue;
        };
        let limits = MachineLimits {
            pending_max: context.config.topic_pending_max,
            entries_max: context.config.ledger_entries_max.max(1),
            bytes_max: context.config.ledger_bytes_max.max(1),
            age_max: context.config.ledger_age_max,
        };
        let next_number = chain.next_number();
        let token = chain.stream.map_or(0, |stream| stream.token);
        let chain = Arc::new(Mutex::new(chain));
        let deposed = Arc::clone(&events);
        let on_lost = move |reason| deposed.send(LedgerEvent::Deposed(reason));
        let record = OwnedRecord::new(claim, Arc::clone(&chain), next_index, held, on_lost);
        let record = Arc::new(record);
        let name: Arc<str> = name.into();
        let state = TopicState::open(Storage {
            broker: Arc::clone(context),
            topic: Arc::clone(&name),
            record: Arc::clone(&record),
        });
        let state = state.await?;
        let shared = Arc::new(Shared {
            context: Arc::clone(context),
            name,
            chain,
            end: Watched::new(Some(next_number)),
            cursors: Mutex::new(BTreeMap::new()),
            record,
            state,
            pending: AtomicU64::new(0),
            outage_retry_at: AtomicU64::new(0),
            has_readers: false.into(),
            readers: Mutex::new(VecDeque::new()),
            read_ahead: Mutex::default(),
            compaction: Mutex::default(),
            trimmed: Mutex::new(Vec::new()),
            events,
        });
        let cursors = recover_cursors(&shared.cursor_context(), &shared.state).await?;
        if !cursors.is_empty() {
            shared.expect_readers();
        }
        *shared.cursors.lock() = cursors;
        let machine = Machine::new(limits, next_index)
            .numbered(next_number, token)
            .with_priority(store.priority)
            .writing(shared.context.config.formats.writes);
        let appender = Appender::new(Arc::clone(&shared), machine);
        return Ok((ManagedLedger::new(shared), appender));
    }
    Err(ManagedLedgerError::Fenced)
}

type Claim = (Chain, u64, TopicClaim, HeldRecord);

/// Tries to claim the topic once; returns `None` if another owner was faster.
async fn claim(
    context: &BrokerContext,
    store: &RecordStore,
    create: bool,
) -> Result<Option<Claim>, ManagedLedgerError> {
    let metadata_failed = |error: String| ManagedLedgerError::Metadata(error);
    let found = store.get().await?;
    let (mut stream, mut terminated) = (None, false);
    let mut kept_from_index = 0;
    let (ledgers, next_index, epoch, properties, expect) = match found {
        None if !create => return Err(ManagedLedgerError::NotFound),
        None => {
            check_new_topic(&context.ledgers, &context.config, store.priority)?;
            let properties = properties_of_new(context.runtime.clock.wall());
            (Vec::new(), 0, 0, properties, Expect::Absent)
        }
        Some(found) => {
            let record = TopicRecord::decode(&found.value).map_err(metadata_failed)?;
            (stream, terminated) = (record.stream, record.terminated);
            kept_from_index = record.kept_from_index.unwrap_or(0);
            let mut ledgers = record.chain();
            drop_deleted(context, &mut ledgers).await?;
            let mut next_index = record.next_index;
            if let Some(last) = ledgers.last_mut()
                && !last.closed
            {
                next_index = find_end(context, store, last).await?;
            }
            // Records of older versions do not name the time. Retention begins now.
            let now = context.runtime.clock.wall();
            for ledger in ledgers.iter_mut().filter(|ledger| ledger.closed) {
                ledger.closed_at.get_or_insert(now);
            }
            (ledgers, next_index, record.epoch, record.properties, Expect::Version(found.version))
        }
    };
    let mut chain = Chain::new(ledgers);
    (chain.stream, chain.terminated) = (stream, terminated);
    (chain.kept_from_index, chain.next_index) = (kept_from_index, next_index);
    let epoch = epoch + 1;
    let owner = context.runtime.random.next();
    let record = TopicRecord::new((epoch, owner), &chain, next_index, properties.clone());
    let stored = match expect {
        Expect::Absent => store.create(&record).await,
        _ => store.set(&record, expect).await.map(Some),
    };
    match stored {
        Ok(None) => Err(StorageFull::Metadata.into()),
        Ok(Some(version)) => {
            let claim = TopicClaim { store: store.clone(), epoch, owner };
            Ok(Some((chain, next_index, claim, HeldRecord { version, properties })))
        }
        Err(CasError::Conflict) => Ok(None),
        Err(CasError::Unknown(error)) => Err(ManagedLedgerError::Metadata(error)),
    }
}

/// Recovers the last ledger and returns the index after its last message.
async fn find_end(
    context: &BrokerContext,
    store: &RecordStore,
    last: &mut ChainLedger,
) -> Result<u64, ManagedLedgerError> {
    let storage = |error: String| ManagedLedgerError::Storage(error);
    // A listed ledger that is missing is an error; it is never silently dropped.
    let closed = match &store.share {
        Some(share) if last.id.is_virtual() => share.end_of(last.id).await?,
        _ => context.ledgers.recover(last.id).await.map_err(|error| storage(error.to_string()))?,
    };
    roll::mark_closed(last, &closed, context.runtime.clock.wall());
    if closed.last_entry == EntryId::NONE {
        return Ok(last.first_index);
    }
    let reader = AnyReader::open(&context.ledgers, store.share.as_ref(), last.id).await?;
    let run = reader.read(closed.last_entry, 1, u32::MAX, closed.last_entry).await?;
    let entry = run.first().ok_or_else(|| storage("the last entry is missing".to_owned()))?;
    let (header, _) = EntryHeader::split(entry.clone(), context.config.formats.reads_up_to)
        .map_err(|error| storage(error.to_string()))?;
    Ok(header.first_index + u64::from(header.message_count))
}

/// Returns the key of a topic's record in metadata.
pub(in crate::broker) fn key(name: &str) -> String {
    Shared::key(name)
}

fn properties_of_new(now: WallTime) -> Vec<(String, String)> {
    vec![(CREATED.to_owned(), now.0.to_string())]
}

/// Writes the record of a new, empty log with epoch 0.
pub(in crate::broker) async fn create(
    metadata: &Metadata,
    name: &str,
    now: WallTime,
) -> Result<(), MetadataError> {
    let record = TopicRecord::new((0, 0), &Chain::default(), 0, properties_of_new(now));
    metadata.put(&Shared::key(name), record.encode(), Expect::Absent, None).await.map(drop)
}
