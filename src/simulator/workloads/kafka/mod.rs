//! Kafka's clients on one topic, which Pulsar's clients use too. They send the requests of real clients,
//! with short time-outs.

mod classic;
mod copier;
pub mod link;
mod offsets;
mod producer;
mod reader;
mod reconciled;

use std::time::Duration;

use futures_util::future::{BoxFuture, try_join};

use super::{SessionError, WorkloadContext};
use crate::kafka_protocol::ErrorCode;
use crate::kafka_protocol::messages::create_topics;
use crate::runtime::Random;
use crate::simulator::kafka_history::{PARTITIONS, SOURCES};
use link::{Link, TOPIC, ok};
use offsets::Stay;

/// Pause before a new session.
const RECONNECT_PAUSE: Duration = Duration::from_millis(300);

/// A client that works while faults are injected. The number is its partition.
#[derive(Clone, Copy)]
pub enum KafkaClient {
    Producer(i32),
    PulsarProducer(i32),
    Reader(i32),
    Copier(i32),
    /// Takes over the transactional id of a copier now and then.
    Rival,
    ClassicMember,
    ReconciledMember,
}

pub const KAFKA_CLIENTS: &[KafkaClient] = &[
    KafkaClient::Producer(0),
    KafkaClient::Producer(1),
    KafkaClient::PulsarProducer(0),
    KafkaClient::Reader(0),
    KafkaClient::Reader(2),
    KafkaClient::Copier(0),
    KafkaClient::Copier(1),
    KafkaClient::Rival,
    KafkaClient::ClassicMember,
    KafkaClient::ClassicMember,
    KafkaClient::ReconciledMember,
    KafkaClient::ReconciledMember,
];

type Session<'a> = BoxFuture<'a, Result<(), SessionError>>;

impl KafkaClient {
    /// Runs one session after another. The stop interrupts the client wherever it is.
    pub async fn run(self, context: WorkloadContext, number: u64) {
        let random = context.runtime.random.fork_numbered("kafka client", number);
        loop {
            tokio::select! {
                biased;
                () = context.stop.triggered() => return,
                ended = self.session(&context, &random) => context.ended("kafka client", ended),
            }
            let lull = context.plan.lull_left(context.clock.now());
            context.runtime.clock.sleep(RECONNECT_PAUSE + lull).await;
        }
    }

    fn session<'a>(self, context: &'a WorkloadContext, random: &'a Random) -> Session<'a> {
        let stay = Stay::Turns(1 + random.below(20));
        match self {
            Self::Producer(partition) => Box::pin(producer::produce(context, random, partition)),
            Self::PulsarProducer(partition) => Box::pin(producer::publish(context, partition)),
            Self::Reader(partition) => Box::pin(reader::follow(context, random, partition)),
            Self::Copier(source) => Box::pin(copier::copy(context, source, Some(random))),
            Self::Rival => Box::pin(async {
                link::pause(context, 10_000).await;
                copier::copy(context, SOURCES[random.below(2) as usize], Some(random)).await
            }),
            Self::ClassicMember => Box::pin(classic::take_part(context, stay)),
            Self::ReconciledMember => Box::pin(reconciled::take_part(context, stay)),
        }
    }
}

/// Work before the first fault or after the last, which is repeated until it succeeds.
#[derive(Clone, Copy, Debug)]
pub enum KafkaStep {
    Create,
    /// A new member of each group gets all partitions, although the others never left.
    Rejoin,
    /// A write ends a fetch that waits.
    Wake,
    CopyRest,
    Read,
}

impl KafkaStep {
    pub async fn take(self, context: WorkloadContext) -> Result<(), String> {
        let work: Session<'_> = match self {
            Self::Create => Box::pin(create(&context)),
            Self::Rejoin => Box::pin(async {
                let classic = classic::take_part(&context, Stay::UntilAlone);
                try_join(classic, reconciled::take_part(&context, Stay::UntilAlone)).await.map(drop)
            }),
            Self::Wake => Box::pin(reader::await_write(&context)),
            Self::CopyRest => Box::pin(async {
                for source in SOURCES {
                    copier::copy(&context, source, None).await?;
                }
                Ok(())
            }),
            Self::Read => Box::pin(reader::read_all(&context)),
        };
        let result = work.await;
        let outcome = result.as_ref().map(drop).map_err(SessionError::to_string);
        context.ended("kafka step", result);
        outcome
    }
}

async fn create(context: &WorkloadContext) -> Result<(), SessionError> {
    // A wrong clock would make brokers delete records.
    let for_ever = create_topics::CreatableTopicConfig {
        name: "retention.ms".to_owned(),
        value: Some("-1".to_owned()),
    };
    let topic = create_topics::CreatableTopic {
        name: TOPIC.to_owned(),
        num_partitions: PARTITIONS,
        replication_factor: -1,
        assignments: Vec::new(),
        configs: vec![for_ever],
    };
    let request = create_topics::Request { topics: vec![topic], ..Default::default() };
    match link::only(Link::to_any(context).await?.call(7, &request).await?.topics)?.error_code {
        ErrorCode::TOPIC_ALREADY_EXISTS => {}
        code => ok(code)?,
    }
    for group in [classic::GROUP, reconciled::GROUP] {
        offsets::create_group(context, group).await?;
    }
    reconciled::shorten_sessions(context).await
}
