//! Random requests to a healed cluster, each compared with an exact model. During the faults any request
//! may end unknown, so histories only bound the answers. Here nodes fail between two requests: every
//! answer is known in advance, and everything confirmed must outlive the failure.

mod handles;
mod rounds;
mod stream;
mod subscription;
mod subscription_model;

use std::fmt::Debug;
use std::time::Duration;

use async_trait::async_trait;

use super::checkers::{ClusterState, Finding};
use super::plan::Plan;
use crate::broker::Topic;
use crate::domain::{Instant, TopicName};
use crate::runtime::Random;

/// Requests of a probe between two failures of nodes.
const STEPS: usize = 60;
/// Time in which a round must succeed once.
const ROUND_LIMIT: Duration = Duration::from_secs(120);
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// The reason why a round has ended early.
enum ProbeError {
    /// An answer differs from the model.
    Wrong(String),
    /// A request failed, for example because its topic moved. Its outcome is unknown.
    Failed(String),
}

impl<E: std::error::Error> From<E> for ProbeError {
    fn from(error: E) -> Self {
        Self::Failed(error.to_string())
    }
}

/// A client of one topic, and the model of that topic.
#[async_trait]
trait Probe: Send + Sized + 'static {
    const CHECKER: &'static str;
    const PROMISE: &'static str;

    /// Prepares a new topic.
    async fn begin(topic: &Topic, plan: &Plan, random: &Random) -> Result<Self, ProbeError>;

    /// Compares the topic with the model. Changes neither.
    async fn compare(&mut self, turn: &mut Turn<'_>) -> Result<(), ProbeError>;

    /// Makes one random request and applies it to the model.
    async fn step(&mut self, turn: &mut Turn<'_>) -> Result<(), ProbeError>;

    /// Remembers what a backup of metadata that is taken now must bring back.
    fn backed_up(&mut self);

    /// Checks the topic after that backup was restored. May be repeated.
    async fn compare_restored(&mut self, turn: &mut Turn<'_>) -> Result<(), ProbeError>;

    /// Drops all handles of the topic, which would outlive its node.
    fn disconnect(&mut self) {}

    /// Returns whether brokers may have changed the topic by themselves after this time.
    fn is_outdated(&self, _age: Duration) -> bool {
        false
    }
}

/// A probe's access to its topic during one round.
struct Turn<'a> {
    state: &'a ClusterState,
    topic: Topic,
    random: &'a Random,
    compared: &'a mut u64,
    /// The requests made to this topic, for the report of a violation.
    requests: &'a mut Vec<String>,
}

impl Turn<'_> {
    fn expect<T: PartialEq + Debug>(
        &mut self,
        what: &str,
        is: T,
        right: T,
    ) -> Result<(), ProbeError> {
        self.require(is == right, || format!("{what} is {is:?} instead of {right:?}"))
    }

    fn require(&mut self, holds: bool, detail: impl FnOnce() -> String) -> Result<(), ProbeError> {
        *self.compared += 1;
        if holds { Ok(()) } else { Err(ProbeError::Wrong(detail())) }
    }

    fn note(&mut self, request: String) {
        self.requests.push(request);
    }

    /// Closes the topic and loads it again.
    async fn reload(&mut self) -> Result<(), ProbeError> {
        self.note("unload".to_owned());
        self.topic.unload().await;
        self.topic = open(self.state, self.topic.name(), false).await?;
        Ok(())
    }
}

async fn open(state: &ClusterState, name: &TopicName, create: bool) -> Result<Topic, ProbeError> {
    state.load(name, create).await.map_err(ProbeError::Failed)
}

/// The kind of a round.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Round {
    /// Compares what the last round has left, and makes further requests.
    Requests,
    /// Checks what is left after metadata was restored from a backup.
    Restored,
}

/// A probe and its topic.
struct Current<P> {
    probe: P,
    name: TopicName,
    since: Instant,
    is_in_backup: bool,
}

/// A probe from round to round. After a request with an unknown outcome it takes a new topic.
struct Probing<P> {
    current: Option<Current<P>>,
    topics: u32,
    requests: Vec<String>,
    random: Random,
    finding: Finding,
}

impl<P: Probe> Probing<P> {
    fn new(random: &Random) -> Self {
        let (random, finding) = (random.fork(P::CHECKER), Finding::new(P::CHECKER, P::PROMISE));
        Self { current: None, topics: 0, requests: Vec::new(), random, finding }
    }

    /// Notes that a backup of metadata was taken since the last round.
    fn backed_up(&mut self) {
        if let Some(current) = &mut self.current {
            self.requests.push("back up metadata".to_owned());
            current.is_in_backup = true;
            current.probe.backed_up();
        }
    }

    /// Repeats a round until it succeeds, gets a wrong answer or reaches the time limit.
    async fn round(&mut self, round: Round, state: &ClusterState, plan: &Plan) {
        let clock = &state.runtime.clock;
        let until = clock.now() + ROUND_LIMIT;
        self.requests.push("next round".to_owned());
        while self.finding.violations.is_empty() {
            let result = match round {
                Round::Requests => self.make_requests(state, plan).await,
                Round::Restored => self.check_restored(state).await,
            };
            if let Some(current) = &mut self.current {
                current.probe.disconnect();
            }
            let (promise, detail) = match result {
                Ok(()) => return,
                Err(ProbeError::Wrong(detail)) => (P::PROMISE, detail),
                Err(ProbeError::Failed(reason)) if clock.now() >= until => {
                    ("P6", format!("requests fail for {ROUND_LIMIT:?}: {reason}"))
                }
                Err(ProbeError::Failed(_)) => {
                    clock.sleep(RETRY_PAUSE).await;
                    continue;
                }
            };
            let requests = self.requests.join("; ");
            self.finding.broken_promise(promise, format!("{detail}, after: {requests}"));
        }
    }

    async fn begin(&mut self, state: &ClusterState, plan: &Plan) -> Result<Current<P>, ProbeError> {
        self.topics += 1;
        self.requests.clear();
        let name = format!("persistent://public/default/{}-{}", P::CHECKER, self.topics);
        let name = TopicName::parse(&name)?;
        let probe = P::begin(&open(state, &name, true).await?, plan, &self.random).await?;
        Ok(Current { probe, name, since: state.runtime.clock.now(), is_in_backup: false })
    }

    async fn make_requests(&mut self, state: &ClusterState, plan: &Plan) -> Result<(), ProbeError> {
        let current = match self.current.take() {
            Some(current) => current,
            None => self.begin(state, plan).await?,
        };
        let Current { probe, name, since, .. } = self.current.insert(current);
        let (random, requests, compared) =
            (&self.random, &mut self.requests, &mut self.finding.compared);
        let topic = open(state, name, false).await?;
        let mut turn = Turn { state, topic, random, compared, requests };
        let mut is_changing = false;
        let work = async {
            probe.compare(&mut turn).await?;
            is_changing = true;
            for _ in 0..STEPS {
                probe.step(&mut turn).await?;
            }
            is_changing = false;
            probe.compare(&mut turn).await
        };
        let reason = match work.await {
            Err(_) if probe.is_outdated(state.runtime.clock.now().since(*since)) => {
                "the model is outdated".to_owned()
            }
            Err(ProbeError::Failed(reason)) if is_changing => reason,
            result => return result,
        };
        self.current = None;
        Err(ProbeError::Failed(reason))
    }

    async fn check_restored(&mut self, state: &ClusterState) -> Result<(), ProbeError> {
        let Some(Current { probe, name, is_in_backup: true, .. }) = &mut self.current else {
            return Ok(());
        };
        let (random, requests, compared) =
            (&self.random, &mut self.requests, &mut self.finding.compared);
        let topic = open(state, name, false).await?;
        probe.compare_restored(&mut Turn { state, topic, random, compared, requests }).await
    }
}
