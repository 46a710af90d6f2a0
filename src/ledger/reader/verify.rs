//! Verification of the identity and digest of entries returned by a bookie.

use crate::domain::{Entry, EntryId, LedgerId, ReadError, ReadRequest};
use crate::{invariant, reached};

/// Returns the answer of a bookie in this process, which has verified the digests itself.
pub(super) fn verified_run(
    request: &ReadRequest,
    entries: Vec<Entry>,
) -> Result<Vec<Entry>, ReadError> {
    let mut numbered = entries.iter().zip(request.first.0..);
    invariant!(
        (1..=request.entries_max as usize).contains(&entries.len())
            && numbered.all(|(entry, id)| (entry.ledger, entry.entry.0) == (request.ledger, id)),
        "the local bookie answers {request:?} with {} other entries",
        entries.len()
    );
    Ok(entries)
}

/// Returns the valid prefix of a bookie's answer: at most `entries_max` undamaged entries with
/// consecutive ids from `first` on. Fails if the first entry is not valid.
pub(in crate::ledger) fn good_run(
    ledger: LedgerId,
    first: EntryId,
    entries_max: u32,
    mut entries: Vec<Entry>,
) -> Result<Vec<Entry>, ReadError> {
    entries.truncate(entries_max as usize);
    let mut expected = first;
    let mut damage = None;
    let mut good = 0;
    for entry in &entries {
        if let Err(found) = entry.verify(ledger, expected) {
            reached!("ledger reader: a bad copy refused");
            damage = Some(found);
            break;
        }
        good += 1;
        expected = expected.next();
    }
    entries.truncate(good);
    match damage {
        Some(found) if good == 0 => Err(ReadError::Corrupt(found.to_string())),
        _ if good == 0 => Err(ReadError::Unknown("the answer holds no entry".to_owned())),
        _ => Ok(entries),
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    fn entry(id: i64) -> Entry {
        Entry::seal(LedgerId(1), EntryId(id), EntryId::NONE, 1, Bytes::from_static(b"x"))
    }

    #[test]
    fn a_run_ends_before_the_first_bad_entry() {
        let mut entries = vec![entry(3), entry(4), entry(6)];
        let run = good_run(LedgerId(1), EntryId(3), 10, entries.clone()).unwrap();
        assert_eq!(run.len(), 2);
        assert_eq!(good_run(LedgerId(1), EntryId(3), 1, entries.clone()).unwrap().len(), 1);
        assert!(matches!(
            good_run(LedgerId(1), EntryId(4), 9, entries.clone()),
            Err(ReadError::Corrupt(_))
        ));
        assert!(good_run(LedgerId(2), EntryId(3), 9, entries.clone()).is_err());
        entries[0].digest ^= 1;
        assert!(good_run(LedgerId(1), EntryId(3), 9, entries).is_err());
        assert!(matches!(
            good_run(LedgerId(1), EntryId(3), 9, Vec::new()),
            Err(ReadError::Unknown(_))
        ));
    }
}
