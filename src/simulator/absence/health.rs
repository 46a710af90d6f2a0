//! The answers of nodes below `/health`, and the behaviour of a node that is cut off from all others.

use std::time::Duration;

use futures_util::future::join;
use http::Method;

use super::operations::Operation;
use crate::client::{ClientError, RawConnection};
use crate::kafka_protocol::ErrorCode;
use crate::kafka_protocol::messages::{api_versions, metadata};
use crate::pulsar_protocol::proto::command_lookup_topic_response::LookupType;
use crate::pulsar_protocol::{Command, proto};
use crate::runtime::ShutdownSignal;
use crate::simulator::cluster::PULSAR_PORT;
use crate::simulator::workloads::kafka::link::Link;
use crate::simulator::workloads::{
    SessionError, WorkloadContext, ask, call_admin, connect, receive,
};

/// Time in which nodes must notice a silent fault, their own included.
pub(super) const DETECTION_LIMIT: Duration = Duration::from_secs(15);
pub(super) const READY: &str = "/health/ready";
pub(super) const SAFE_TO_RESTART: &str = "/health/safe-to-restart";
/// Time limit of an answer below `/health`. `safe-to-restart` waits for a change of metadata.
const ANSWER_LIMIT: Duration = Duration::from_secs(15);
/// Time in which a broker that cannot serve must say so.
const REFUSAL_LIMIT: Duration = Duration::from_secs(2);
const POLL_PAUSE: Duration = Duration::from_millis(250);
/// Pause between two checks of a node that is cut off.
const WATCH_PAUSE: Duration = Duration::from_secs(3);

/// A node as clients know it.
#[derive(Clone)]
pub(super) struct Host {
    pub(super) name: String,
    pub(super) is_broker: bool,
}

impl Host {
    /// Asks a route until it says yes, at least once. At the limit, returns the last reason.
    pub(super) async fn await_yes(
        &self,
        context: &WorkloadContext,
        route: &str,
        limit: Duration,
    ) -> Result<(), String> {
        let clock = &context.runtime.clock;
        let until = clock.now() + limit;
        loop {
            match call_admin(context, &self.name, Method::GET, route, ANSWER_LIMIT).await {
                Ok(_) => return Ok(()),
                Err(error) if clock.now() >= until => {
                    return Err(format!("{} refuses for {limit:?}: {error}", self.name));
                }
                Err(_) => clock.sleep(POLL_PAUSE).await,
            }
        }
    }

    /// Waits until the node says that it is ready. A client that knows no other broker must then be served.
    pub(super) async fn becomes_ready(
        self,
        context: WorkloadContext,
        topic: String,
        limit: Duration,
    ) -> Result<(), String> {
        self.await_yes(&context, READY, limit).await?;
        if !self.is_broker {
            return Ok(());
        }
        let context = WorkloadContext { broker: self.pulsar_address(), ..context };
        let served = Operation::Publish(topic).complete(context, DETECTION_LIMIT).await;
        served.map_err(|error| format!("{} says that it is ready, but {error}", self.name))
    }

    /// Watches a node that is cut off `after` this call, until `stop`. Within the detection time it must close
    /// the connections of its clients, and from then on it must neither be ready nor answer lookups.
    pub(super) async fn lets_go(
        self,
        context: WorkloadContext,
        topic: String,
        after: Duration,
        stop: ShutdownSignal,
    ) -> Result<(), String> {
        let (clock, name) = (&context.runtime.clock, &self.name);
        let deadline = clock.now() + after + DETECTION_LIMIT;
        let mut connections = Ok(());
        if self.is_broker {
            let closing = self.closes_connections(&context, after + DETECTION_LIMIT);
            connections = closing.await;
        }
        clock.sleep_until(deadline).await;
        while !stop.is_triggered() {
            if self.await_yes(&context, READY, Duration::ZERO).await.is_ok() {
                return Err(format!("{name} says that it is ready"));
            }
            connections.clone()?;
            if self.is_broker {
                let refusals = join(
                    clock.timeout(REFUSAL_LIMIT, self.refuses_lookup(&context, &topic)),
                    clock.timeout(REFUSAL_LIMIT, self.refuses_metadata(&context, &topic)),
                );
                let (lookup, metadata) = refusals.await;
                lookup.map_err(|_| format!("{name} leaves a lookup unanswered"))??;
                metadata.map_err(|_| format!("{name} leaves Kafka's metadata unanswered"))??;
            }
            clock.sleep(WATCH_PAUSE).await;
        }
        Ok(())
    }

    fn pulsar_address(&self) -> String {
        format!("{}:{PULSAR_PORT}", self.name)
    }

    /// Connects with both protocols, and waits until the broker has closed both connections.
    async fn closes_connections(
        &self,
        context: &WorkloadContext,
        limit: Duration,
    ) -> Result<(), String> {
        let pulsar = async {
            let mut connection = connect(context, &self.pulsar_address()).await?;
            await_close(&mut connection).await;
            Ok::<(), SessionError>(())
        };
        let kafka = async {
            let mut link = Link::open(context, &self.name).await?;
            link.call(2, &api_versions::Request::default()).await?;
            link.closed().await;
            Ok::<(), SessionError>(())
        };
        let clock = &context.runtime.clock;
        let (pulsar, kafka) = join(clock.timeout(limit, pulsar), clock.timeout(limit, kafka)).await;
        for (protocol, ended) in [("Pulsar", pulsar), ("Kafka", kafka)] {
            let name = &self.name;
            let ended = ended.map_err(|_| format!("{name} keeps a {protocol} client connected"))?;
            ended.map_err(|error| format!("{name} is ready, but not for {protocol}: {error}"))?;
        }
        Ok(())
    }

    /// Requires an answer after which a Pulsar client tries again. A closed connection is one.
    async fn refuses_lookup(&self, context: &WorkloadContext, topic: &str) -> Result<(), String> {
        let Ok(mut connection) = connect(context, &self.pulsar_address()).await else {
            return Ok(());
        };
        let lookup = proto::CommandLookupTopic { topic: topic.to_owned(), ..Default::default() };
        match ask(&mut connection, Command::Lookup(lookup)).await {
            Ok(Command::LookupResponse(answer))
                if answer.response() == LookupType::Failed
                    && answer.error() == proto::ServerError::ServiceNotReady =>
            {
                Ok(())
            }
            Err(ClientError::Disconnected(_)) => Ok(()),
            answer => Err(format!("{} answers a lookup with {answer:?}", self.name)),
        }
    }

    /// Requires an answer after which a Kafka client tries again. A closed connection is one.
    async fn refuses_metadata(&self, context: &WorkloadContext, topic: &str) -> Result<(), String> {
        let Ok(mut link) = Link::open(context, &self.name).await else { return Ok(()) };
        let name = topic.rsplit('/').next().map(str::to_owned);
        let topics = Some(vec![metadata::MetadataRequestTopic { name, ..Default::default() }]);
        let request =
            metadata::Request { topics, allow_auto_topic_creation: false, ..Default::default() };
        let is_retriable = |topic: &metadata::MetadataResponseTopic| {
            topic.error_code == ErrorCode::LEADER_NOT_AVAILABLE
        };
        match link.call(12, &request).await {
            Ok(answer) if answer.topics.first().is_some_and(is_retriable) => Ok(()),
            Err(error) if !error.is_violation => Ok(()),
            answer => Err(format!("{} answers Kafka's metadata with {answer:?}", self.name)),
        }
    }
}

/// Answers pings until the connection ends.
async fn await_close(connection: &mut RawConnection) {
    while let Ok(_) | Err(ClientError::Elapsed { .. }) = receive(connection).await {}
}
