//! Creating a ledger: a new id, an ensemble of writable bookies, and a put that fails if the record
//! exists.
//!
//! An ack quorum of bookies suffices. With fewer bookies than the requested ensemble size the ledger
//! is striped over the available ones. With fewer than the write quorum the remaining positions are
//! vacant: the writer or repair fills them when a bookie returns or joins.

use super::ensemble::{Spread, choose_ensemble};
use super::records::Records;
use super::{
    BookiePool, CreateError, ENSEMBLE_MAX, Fragment, LedgerConfig, LedgerRecord, LedgerState,
};
use crate::domain::{CreatorToken, EntryId, LedgerId};
use crate::metadata::MetadataError;
use crate::reached;
use crate::runtime::Random;

/// Attempts to put a record while the outcome is unknown.
const ATTEMPTS_MAX: u32 = 5;

/// Puts the record of a new, open ledger, with the id that was reserved for it if there is one.
/// Contacts no bookie.
pub(super) async fn create_record(
    records: &Records,
    bookies: &dyn BookiePool,
    random: &Random,
    wished: Spread,
    config: &LedgerConfig,
    purpose: &str,
    reserved: Option<LedgerId>,
) -> Result<LedgerRecord, CreateError> {
    if wished.quorum.ensemble > ENSEMBLE_MAX {
        let reason = format!("ensemble of {} is over {ENSEMBLE_MAX}", wished.quorum.ensemble);
        return Err(MetadataError::Refused(reason).into());
    }
    let (quorum, ensemble) = choose_ensemble(bookies, wished, random)?;
    let available = ensemble.iter().filter(|bookie| !bookie.is_vacancy()).count() as u32;
    if quorum.write > available.max(config.write_quorum)
        && !records.has_bookies(quorum.write).await?
    {
        return Err(CreateError::NotEnoughBookies { needed: quorum.write, available });
    }
    if quorum.ensemble < wished.quorum.ensemble {
        reached!("ledger: spread over fewer bookies than wished for");
    }
    let record = LedgerRecord {
        format: 1,
        ledger: match reserved {
            Some(ledger) => ledger,
            None => records.next_id().await?,
        },
        creator: CreatorToken(random.next()),
        quorum,
        state: LedgerState::Open,
        fragments: vec![Fragment { first_entry: EntryId::FIRST, ensemble }],
        purpose: purpose.to_owned(),
    };
    for _ in 0..ATTEMPTS_MAX {
        if records.create(&record).await? {
            return Ok(record);
        }
        // Either the key exists or our first put succeeded and its answer was lost: the creator
        // decides.
        match records.load(record.ledger).await? {
            Some(found) if found.record.creator == record.creator => {
                reached!("ledger: created although the answer was lost");
                return Ok(record);
            }
            Some(_) => {
                let reason = format!("ledger id {} was given twice", record.ledger);
                return Err(MetadataError::Refused(reason).into());
            }
            None => {}
        }
    }
    Err(MetadataError::OutcomeUnknown("the record's put got no answer".to_owned()).into())
}
