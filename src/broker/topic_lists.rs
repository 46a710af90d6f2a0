//! The topics of watched namespaces, kept current by one watch of metadata for each namespace,
//! however many clients ask. The watch ends with its last user. Once a bundle of the namespace has a log,
//! metadata no longer knows all topics, and they are listed at intervals instead.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::future::{BoxFuture, join_all};

use super::bundle_log::LOGS_PREFIX;
use super::error::BrokerError;
use crate::domain::{Domain, NamespaceName, TopicName};
use crate::metadata::{Followed, Follower, Metadata, WatchEvent};
use crate::runtime::{Mutex, Runtime, Shutdown, Watched};

/// Changes kept for users that are behind; a user further behind gets the whole list.
const CHANGES_MAX: usize = 10_000;
/// Prefix of topic records in metadata; the full name follows.
const TOPICS_PREFIX: &str = "/topics/";
/// The pause between two lists of a namespace with logs, and what each topic adds to it.
const LIST_PAUSE: Duration = Duration::from_secs(1);
const PAUSE_PER_TOPIC: Duration = Duration::from_micros(100);

/// A request for all topics of a namespace.
type Listing = BoxFuture<'static, Result<Vec<TopicName>, BrokerError>>;

/// A topic's full name, and true if it was created or false if it was deleted.
pub type TopicChange = (Arc<str>, bool);

/// News about a list of topics.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TopicListNews {
    /// The whole list, in name order: the first news, or too much has changed since the last.
    All(Vec<Arc<str>>),
    /// The changes since the last news, in order.
    Changes(Vec<TopicChange>),
}

#[derive(Default)]
struct State {
    names: BTreeSet<Arc<str>>,
    /// Domains whose first list has arrived. Users get nothing before all have.
    listed: BTreeSet<Domain>,
    changes: VecDeque<TopicChange>,
    /// Changes that are no longer kept.
    dropped: u64,
}

impl State {
    fn change(&mut self, name: &str, exists: bool) {
        let name: Arc<str> = name.into();
        let names = &mut self.names;
        let changed = if exists { names.insert(Arc::clone(&name)) } else { names.remove(&name) };
        if changed && self.is_complete() {
            self.changes.push_back((name, exists));
            if self.changes.len() > CHANGES_MAX {
                self.changes.pop_front();
                self.dropped += 1;
            }
        }
    }

    fn is_complete(&self) -> bool {
        self.listed.len() == Domain::ALL.len()
    }

    /// Takes over a new list of a domain. Users get the difference.
    fn replace(&mut self, domain: Domain, found: &BTreeSet<Arc<str>>) {
        let gone = self.names.difference(found).filter(|name| name.starts_with(domain.as_str()));
        let gone: Vec<_> = gone.cloned().collect();
        gone.iter().for_each(|name| self.change(name, false));
        found.iter().for_each(|name| self.change(name, true));
        self.listed.insert(domain);
    }

    /// Returns the news after `seen` changes, and the number of changes then seen.
    fn news(&self, seen: Option<u64>) -> Option<(TopicListNews, u64)> {
        if !self.is_complete() {
            return None;
        }
        let end = self.dropped + self.changes.len() as u64;
        match seen {
            Some(seen) if seen == end => None,
            Some(seen) if seen >= self.dropped => {
                let skipped = usize::try_from(seen - self.dropped).unwrap_or(usize::MAX);
                let changes = self.changes.iter().skip(skipped).cloned().collect();
                Some((TopicListNews::Changes(changes), end))
            }
            _ => Some((TopicListNews::All(self.names.iter().cloned().collect()), end)),
        }
    }
}

struct TopicList {
    state: Arc<Watched<State>>,
    stop: Shutdown,
}

impl Drop for TopicList {
    fn drop(&mut self) {
        self.stop.trigger();
    }
}

/// One user's view of a namespace's topics.
pub struct TopicListWatch {
    list: Arc<TopicList>,
    seen: Option<u64>,
}

impl TopicListWatch {
    /// Waits for news. Cancellation safe.
    pub async fn next(&mut self) -> TopicListNews {
        let seen = self.seen;
        let (news, end) = self.list.state.wait_until(|state| state.news(seen)).await;
        self.seen = Some(end);
        news
    }
}

pub(super) struct TopicLists {
    runtime: Runtime,
    metadata: Metadata,
    lists: Mutex<BTreeMap<NamespaceName, Weak<TopicList>>>,
}

impl TopicLists {
    pub(super) fn new(runtime: Runtime, metadata: Metadata) -> Self {
        Self { runtime, metadata, lists: Mutex::default() }
    }

    /// Returns a view of a namespace's topics, partitions included.
    pub(super) fn watch(
        &self,
        namespace: &NamespaceName,
        list: impl Fn(NamespaceName) -> Listing + Send + 'static,
    ) -> TopicListWatch {
        let mut lists = self.lists.lock();
        if let Some(list) = lists.get(namespace).and_then(Weak::upgrade) {
            return TopicListWatch { list, seen: None };
        }
        lists.retain(|_, list| list.strong_count() > 0);
        let (state, stop) = (Arc::new(Watched::default()), Shutdown::new());
        let (runtime, metadata) = (self.runtime.clone(), Arc::clone(&self.metadata));
        let (name, shared, stopped) = (namespace.clone(), Arc::clone(&state), stop.signal());
        self.runtime.tasks.spawn("topic list", async move {
            let following = async {
                follow(&runtime, &metadata, &name, &shared).await;
                list_repeatedly(&runtime, &name, list, &shared).await;
            };
            tokio::select! {
                biased;
                () = stopped.triggered() => {}
                () = following => {}
            }
        });
        let list = Arc::new(TopicList { state, stop });
        lists.insert(namespace.clone(), Arc::downgrade(&list));
        TopicListWatch { list, seen: None }
    }
}

/// Keeps a list current until a bundle of the namespace has a log.
async fn follow(
    runtime: &Runtime,
    metadata: &Metadata,
    namespace: &NamespaceName,
    state: &Watched<State>,
) {
    let prefix = format!("{LOGS_PREFIX}{namespace}/");
    let mut logs = Follower::new(&runtime.clock, metadata, &prefix);
    if matches!(logs.next().await, Followed::Changes(_)) {
        return;
    }
    let first_log = async { while matches!(logs.next().await, Followed::Present(_)) {} };
    let following = Domain::ALL.map(|domain| async move {
        let prefix = format!("{TOPICS_PREFIX}{}://{namespace}/", domain.as_str());
        let mut follower = Follower::new(&runtime.clock, metadata, &prefix);
        loop {
            take(domain, follower.next().await, state);
        }
    });
    tokio::select! {
        biased;
        () = first_log => {}
        _ = join_all(following) => {}
    }
}

async fn list_repeatedly(
    runtime: &Runtime,
    namespace: &NamespaceName,
    list: impl Fn(NamespaceName) -> Listing,
    state: &Watched<State>,
) {
    loop {
        let listing = list(namespace.clone());
        match listing.await {
            Ok(names) => {
                for domain in Domain::ALL {
                    let names = names.iter().filter(|name| name.domain() == domain);
                    let found = names.map(|name| name.to_string().into()).collect();
                    state.update(|state| state.replace(domain, &found));
                }
            }
            Err(error) => tracing::info!(%namespace, %error, "topics not listed; will retry"),
        }
        let count = state.read(|state| state.names.len()) as u32;
        runtime.clock.sleep(LIST_PAUSE + PAUSE_PER_TOPIC * count).await;
    }
}

fn take(domain: Domain, news: Followed, state: &Watched<State>) {
    let name_of = |key: &str| key.strip_prefix(TOPICS_PREFIX).map(Arc::<str>::from);
    let events = match news {
        Followed::Changes(events) => events,
        Followed::Present(keys) => {
            let found = keys.iter().filter_map(|key| name_of(key)).collect();
            return state.update(|state| state.replace(domain, &found));
        }
    };
    let changes = events
        .iter()
        .filter_map(|event| Some((name_of(event.key())?, matches!(event, WatchEvent::Put { .. }))));
    // A topic's record changes with each new ledger: most events change no name.
    let changes: Vec<_> = changes.collect();
    let is_news = state.read(|state| {
        let differs = |all: &BTreeSet<Arc<str>>| {
            changes.iter().any(|(name, exists)| all.contains(name) != *exists)
        };
        differs(&state.names)
    });
    if is_news {
        state.update(|state| {
            changes.iter().for_each(|(name, exists)| state.change(name, *exists));
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn full(name: &str) -> Arc<str> {
        format!("persistent://{name}").into()
    }

    fn names(names: &[&str]) -> BTreeSet<Arc<str>> {
        names.iter().map(|name| full(name)).collect()
    }

    #[test]
    fn users_get_each_change_once_or_the_whole_list() {
        let mut state = State::default();
        state.change(&full("early"), true);
        state.replace(Domain::NonPersistent, &BTreeSet::new());
        assert_eq!(state.news(None), None);
        state.replace(Domain::Persistent, &names(&["a", "b"]));
        let (news, seen) = state.news(None).unwrap();
        assert_eq!(news, TopicListNews::All(names(&["a", "b"]).into_iter().collect()));
        assert_eq!(state.news(Some(seen)), None);
        // A new watch shows what has changed in between.
        state.replace(Domain::Persistent, &names(&["b", "c"]));
        let (news, seen) = state.news(Some(seen)).unwrap();
        let expected = vec![(full("a"), false), (full("c"), true)];
        assert_eq!(news, TopicListNews::Changes(expected));
        for _ in 0..CHANGES_MAX {
            state.change(&full("d"), true);
            state.change(&full("d"), false);
        }
        state.change(&full("d"), false);
        assert_eq!(state.changes.len(), CHANGES_MAX);
        let (news, seen) = state.news(Some(seen)).unwrap();
        assert_eq!(news, TopicListNews::All(names(&["b", "c"]).into_iter().collect()));
        assert_eq!(state.news(Some(seen)), None);
    }
}
