//! Markers of ledgers that need repair, with the flaws found. The auditor writes them, and so do
//! bookies that find damaged entries, and writers and recoveries that leave out a copy. A replicator
//! removes a marker when nothing is left to repair, unless it was written again since the repair began.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::domain::{BookieId, EntryId, LedgerId, Priority};
use crate::metadata::{Expect, Metadata, MetadataError, Pages, Revision};
use crate::reached;

/// Consecutive conflicts before a change fails. The next scan or check writes the flaw again.
const ATTEMPTS_MAX: u32 = 5;

/// A flaw of a bookie's copies of a ledger.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FlawKind {
    /// The bookie was not registered for the whole grace period.
    Lost,
    /// The bookie is being drained.
    Draining,
    /// The bookie lacks an entry that it must hold.
    Absent,
    /// The bookie's copy of an entry is damaged.
    Corrupt,
    /// The position has no bookie, because too few were available when the ledger was created.
    Vacant,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Flaw {
    pub bookie: BookieId,
    pub kind: FlawKind,
}

/// A ledger that needs repair. JSON.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RepairMarker {
    /// Format version; always 1.
    pub format: u32,
    pub ledger: LedgerId,
    /// Distinct flaws, sorted.
    pub flaws: Vec<Flaw>,
    /// The lowest entry whose copy may be absent or corrupt; `None` without such a flaw.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_entry: Option<EntryId>,
}

/// A marker and the version that its removal must name.
pub(super) struct VersionedMarker {
    pub(super) marker: RepairMarker,
    pub(super) version: Revision,
}

impl RepairMarker {
    /// Key prefix of all markers.
    pub const PREFIX: &'static str = "/repair/ledgers/";

    /// Returns the key of a ledger's marker. Keys sort by id.
    pub fn key(ledger: LedgerId) -> String {
        format!("{}{:020}", Self::PREFIX, ledger.0)
    }

    const fn new(ledger: LedgerId) -> Self {
        Self { format: 1, ledger, flaws: Vec::new(), first_entry: None }
    }

    /// Adds flaws. Returns whether the marker must be written: if a flaw is new, or if an absent or
    /// damaged copy was found, because a repair in progress may have checked that copy before. Lost
    /// and draining bookies are computed at every scan and need no second write.
    fn add(&mut self, flaws: &[Flaw], first: EntryId) -> bool {
        let before = self.flaws.len();
        self.flaws.extend_from_slice(flaws);
        self.flaws.sort_unstable();
        self.flaws.dedup();
        let was_seen = |flaw: &Flaw| matches!(flaw.kind, FlawKind::Absent | FlawKind::Corrupt);
        if flaws.iter().any(was_seen) {
            self.first_entry = Some(self.first_entry.map_or(first, |known| known.min(first)));
        }
        self.flaws.len() > before || flaws.iter().any(was_seen)
    }
}

#[derive(Clone)]
pub struct Markers {
    metadata: Metadata,
}

impl Markers {
    pub fn new(metadata: Metadata) -> Self {
        Self { metadata }
    }

    /// Adds flaws to a ledger's marker.
    pub async fn note(&self, ledger: LedgerId, flaws: &[Flaw]) -> Result<(), MetadataError> {
        self.note_from(ledger, flaws, EntryId::FIRST).await
    }

    /// Adds flaws that concern no entry before `first`.
    pub(super) async fn note_from(
        &self,
        ledger: LedgerId,
        flaws: &[Flaw],
        first: EntryId,
    ) -> Result<(), MetadataError> {
        let key = RepairMarker::key(ledger);
        for _ in 0..ATTEMPTS_MAX {
            let found = self.load(ledger).await?;
            let expect = found.as_ref().map_or(Expect::Absent, |f| Expect::Version(f.version));
            let mut marker = found.map_or(RepairMarker::new(ledger), |f| f.marker);
            if !marker.add(flaws, first) {
                return Ok(());
            }
            let value = serde_json::to_vec(&marker)
                .map_err(|error| MetadataError::Refused(error.to_string()))?;
            match self.metadata.put_with(Priority::High, &key, Bytes::from(value), expect).await {
                Ok(_) => return Ok(()),
                Err(MetadataError::VersionMismatch { .. } | MetadataError::OutcomeUnknown(_)) => {
                    reached!("repair: a marker was written by another at once");
                }
                Err(error) => return Err(error),
            }
        }
        Err(MetadataError::OutcomeUnknown("the marker kept changing".to_owned()))
    }

    /// Returns all markers in ledger order. Malformed ones are logged and skipped.
    pub async fn list(&self) -> Result<Vec<RepairMarker>, MetadataError> {
        let mut markers = Vec::new();
        let mut pages = Pages::new(&self.metadata, RepairMarker::PREFIX);
        while let Some(page) = pages.next().await? {
            markers.extend(page.iter().filter_map(|(key, value)| decode(key, &value.value)));
        }
        Ok(markers)
    }

    pub(super) async fn load(
        &self,
        ledger: LedgerId,
    ) -> Result<Option<VersionedMarker>, MetadataError> {
        let key = RepairMarker::key(ledger);
        let Some(found) = self.metadata.get(&key).await? else { return Ok(None) };
        // A malformed marker still means that something is wrong. It will be written again.
        let marker = decode(&key, &found.value).unwrap_or(RepairMarker::new(ledger));
        Ok(Some(VersionedMarker { marker, version: found.version }))
    }

    /// Removes a marker unless it was written since `version`.
    pub(super) async fn clear(
        &self,
        ledger: LedgerId,
        version: Revision,
    ) -> Result<(), MetadataError> {
        match self.metadata.delete(&RepairMarker::key(ledger), Expect::Version(version)).await {
            Err(MetadataError::VersionMismatch { .. }) => {
                reached!("repair: a marker was written while its ledger was repaired");
                Ok(())
            }
            other => other,
        }
    }
}

fn decode(key: &str, value: &[u8]) -> Option<RepairMarker> {
    serde_json::from_slice(value)
        .inspect_err(|error| tracing::warn!(key, %error, "a repair marker is malformed"))
        .ok()
}
