//! Every broker's copy of the records below a prefix of metadata.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::error::BrokerError;
use crate::metadata::{Followed, Follower, Metadata, Revision, WatchEvent};
use crate::runtime::{Mutex, Runtime, ShutdownSignal, Watched};

type Decode<T> = fn(&str, &[u8]) -> Result<T, BrokerError>;
type OnChange<T> = Box<dyn Fn(&str, Option<&T>) + Send + Sync>;

/// The records as last seen, by key. The newest version of a record wins, in whatever order versions
/// arrive.
pub(super) struct FollowedRecords<T> {
    prefix: &'static str,
    decode: Decode<T>,
    on_change: OnChange<T>,
    records: Mutex<BTreeMap<String, (Revision, Arc<T>)>>,
    /// True once `records` holds every record.
    complete: Watched<bool>,
}

impl<T: Send + Sync + 'static> FollowedRecords<T> {
    /// Returns a copy that knows no records before it is started. `on_change` is called with the key of
    /// each changed record and its new content, `None` if it is gone. It runs under the lock of the copy.
    pub(super) fn new(
        prefix: &'static str,
        decode: Decode<T>,
        on_change: impl Fn(&str, Option<&T>) + Send + Sync + 'static,
    ) -> Arc<Self> {
        Arc::new(Self {
            prefix,
            decode,
            on_change: Box::new(on_change),
            records: Mutex::default(),
            complete: Watched::new(false),
        })
    }

    /// Follows all records until the stop. Returns once all of them are known, without a time limit.
    pub(super) async fn start(
        self: &Arc<Self>,
        runtime: &Runtime,
        metadata: &Metadata,
        task: &'static str,
        stop: ShutdownSignal,
    ) {
        let (own, of_task, metadata) = (Arc::clone(self), runtime.clone(), Arc::clone(metadata));
        runtime.tasks.spawn(task, async move {
            tokio::select! {
                biased;
                () = stop.triggered() => {}
                () = own.follow(&of_task, &metadata) => {}
            }
        });
        self.complete.wait_until(|complete| complete.then_some(())).await;
    }

    async fn follow(&self, runtime: &Runtime, metadata: &Metadata) {
        let mut follower = Follower::new(&runtime.clock, metadata, self.prefix);
        loop {
            match follower.next().await {
                Followed::Changes(events) => events.into_iter().for_each(|event| self.see(event)),
                Followed::Present(keys) => {
                    self.retain(|key, _| keys.contains(key));
                    self.complete.set(true);
                }
            }
        }
    }

    fn see(&self, event: WatchEvent) {
        match event {
            WatchEvent::Put { key, value } => match (self.decode)(&key, &value.value) {
                Ok(record) => self.put(&key, value.version, record),
                // The last content known stays in force.
                Err(error) => tracing::warn!(%error, "record not understood"),
            },
            WatchEvent::Deleted { key, revision } => {
                self.retain(|known, version| known != key || version >= revision);
            }
        }
    }

    /// Takes over a version of a record, unless a newer one is known.
    pub(super) fn put(&self, key: &str, version: Revision, record: T) {
        let mut records = self.records.lock();
        if records.get(key).is_none_or(|(known, _)| *known < version) {
            let record = Arc::new(record);
            records.insert(key.to_owned(), (version, Arc::clone(&record)));
            (self.on_change)(key, Some(&record));
        }
    }

    /// Takes over the present state of a record without waiting for the watch. Ignores keys of others.
    pub(super) async fn reread(&self, metadata: &Metadata, key: &str) -> Result<(), BrokerError> {
        if !key.starts_with(self.prefix) {
            return Ok(());
        }
        let before = self.records.lock().get(key).map(|(version, _)| *version);
        match metadata.get(key).await? {
            Some(found) => self.put(key, found.version, (self.decode)(key, &found.value)?),
            None => self.retain(|known, version| known != key || Some(version) > before),
        }
        Ok(())
    }

    /// Forgets a record that this broker deletes.
    pub(super) fn remove(&self, key: &str) {
        self.retain(|known, _| known != key);
    }

    fn retain(&self, keeps: impl Fn(&str, Revision) -> bool) {
        self.records.lock().retain(|key, (version, _)| {
            let is_kept = keeps(key, *version);
            if !is_kept {
                (self.on_change)(key, None);
            }
            is_kept
        });
    }

    /// Returns a record, as last seen.
    pub(super) fn get(&self, key: &str) -> Option<Arc<T>> {
        self.records.lock().get(key).map(|(_, record)| Arc::clone(record))
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::metadata::Versioned;

    #[test]
    fn the_newest_version_wins_in_any_order() {
        let changes: Arc<Mutex<Vec<Option<usize>>>> = Arc::default();
        let noted = Arc::clone(&changes);
        let decode = |key: &str, value: &[u8]| match value {
            [] => Err(BrokerError::Metadata(key.to_owned())),
            _ => Ok(value.len()),
        };
        let records = FollowedRecords::new("/r/", decode, move |_, record: Option<&usize>| {
            noted.lock().push(record.copied());
        });
        let put = |version, value: &'static [u8]| {
            let value = Versioned { value: Bytes::from_static(value), version: Revision(version) };
            records.see(WatchEvent::Put { key: "/r/a".to_owned(), value });
        };
        let delete = |revision| {
            let revision = Revision(revision);
            records.see(WatchEvent::Deleted { key: "/r/a".to_owned(), revision });
        };
        records.put("/r/a", Revision(5), 1);
        put(4, b"an older one");
        delete(3);
        put(6, b"");
        assert_eq!(records.get("/r/a").as_deref(), Some(&1), "what is malformed changes nothing");
        put(7, b"ab");
        delete(8);
        assert_eq!(records.get("/r/a"), None);
        assert_eq!(*changes.lock(), [Some(1), Some(2), None]);
    }
}
