//! One client connection: a reader task that turns frames into broker calls, and a writer task that
//! sends the responses. All buffers and queues are bounded by `PulsarConfig`.

mod delivery_sink;
mod handles;
mod login;
mod origin;
mod outbox;
mod publish_sink;
mod reader;

use std::sync::{Arc, OnceLock};

use tokio::sync::Semaphore;

use super::config::PulsarConfig;
use super::listener::ServiceUrls;
use crate::access::Denied;
use crate::broker::{Broker, BrokerError, ConnectionInfo};
use crate::connection::{InFlight, OpenConnection, Writer, outbox};
use crate::domain::{TopicName, TopicNameError};
use crate::pulsar_protocol::{Command, CommandError, FrameError, proto};
use crate::runtime::{ByteStream, Mutex, PeerCertificate, Runtime, ShutdownSignal};

use login::Login;
use origin::Origin;

pub(super) use delivery_sink::DeliverySink;
pub(super) use handles::{BeginError, Handles, OpenConsumer, OpenProducer};
pub(super) use login::Sent;
pub(super) use outbox::Outbox;
pub(super) use publish_sink::{PublishSink, Refusal};
pub(super) use reader::PublishBatches;

/// The reason a connection ended.
#[derive(Debug, thiserror::Error)]
pub(super) enum ConnectionEnd {
    #[error("closed by the client")]
    Peer,
    #[error("broken: {0}")]
    Broken(std::io::Error),
    #[error(transparent)]
    Frame(#[from] FrameError),
    #[error(transparent)]
    Command(#[from] CommandError),
    /// A command that is invalid in this state.
    #[error("protocol violation: {0}")]
    Violation(&'static str),
    /// A command that only a broker may send, or an internal command.
    #[error("protocol violation: {0} from a client")]
    Unexpected(&'static str),
    #[error("no CONNECT in time")]
    Handshake,
    /// Nothing was received for two keep-alive intervals.
    #[error("the client was silent for too long")]
    Silent,
    #[error("the client did not complete a frame in time")]
    SlowFrame,
    /// The credentials were refused, have expired or were revoked.
    #[error("logged out: {0}")]
    LoggedOut(String),
    /// The client cannot be connected to the broker it asked for.
    #[error("no tunnel: {0}")]
    NoTunnel(String),
    /// The front end is stopping, the writer could not write, or a limit was reached.
    #[error("closed by the broker")]
    Stopped,
}

impl ConnectionEnd {
    /// Returns whether the client is to blame, by violating the protocol or without valid credentials.
    pub(super) const fn is_protocol_error(&self) -> bool {
        matches!(
            self,
            Self::Frame(_)
                | Self::Command(_)
                | Self::Violation(_)
                | Self::Unexpected(_)
                | Self::SlowFrame
                | Self::LoggedOut(_)
                | Self::NoTunnel(_)
        )
    }
}

/// The state shared by the tasks of a connection.
pub(super) struct Connection {
    pub(super) runtime: Runtime,
    pub(super) broker: Broker,
    pub(super) config: Arc<PulsarConfig>,
    /// The URLs of this broker as clients should see them.
    pub(super) advertised: Arc<ServiceUrls>,
    pub(super) outbox: Outbox,
    pub(super) in_flight: Arc<InFlight>,
    pub(super) handles: Arc<Handles>,
    facts: Mutex<ConnectionInfo>,
    login: Mutex<Login>,
    certificate: Option<Arc<OnceLock<PeerCertificate>>>,
    /// The client, if another broker passes its bytes on.
    origin: OnceLock<Origin>,
    requests: Arc<Semaphore>,
    pub(super) open: Arc<OpenConnection>,
}

impl Connection {
    /// Serves a connection until it ends.
    pub(super) async fn serve(
        runtime: Runtime,
        broker: Broker,
        config: Arc<PulsarConfig>,
        advertised: Arc<ServiceUrls>,
        stream: ByteStream,
        open: Arc<OpenConnection>,
    ) {
        let (outbox, queue) = outbox(config.outbound_bytes_max);
        let facts = ConnectionInfo {
            address: open.address().to_owned(),
            client_version: String::new(),
            connected_since: runtime.clock.wall(),
        };
        let connection = Arc::new(Self {
            outbox: Outbox(Arc::new(outbox)),
            in_flight: Arc::new(InFlight::new(config.publishes_max, config.publish_bytes_max)),
            handles: Arc::new(Handles::new(config.producers_max, config.consumers_max)),
            facts: Mutex::new(facts),
            login: Mutex::default(),
            certificate: stream.certificate(),
            origin: OnceLock::new(),
            requests: Arc::new(Semaphore::new(config.requests_max)),
            runtime,
            broker,
            config,
            advertised,
            open,
        });
        let (read_half, write_half) = tokio::io::split(stream);
        let handles = Arc::clone(&connection.handles);
        let writer = Writer {
            stream: write_half,
            outbox: Arc::clone(&connection.outbox.0),
            in_flight: Arc::clone(&connection.in_flight),
            clock: connection.runtime.clock.clone(),
            stop: connection.open.stop().clone(),
            write_limit: connection.config.write_limit,
            resume: move |consumer_id| {
                if let Some(consumer) = handles.consumer(consumer_id) {
                    consumer.resume();
                }
            },
        };
        let writer = connection.runtime.tasks.spawn("pulsar-writer", writer.run(queue));
        let end = reader::read(&connection, read_half).await;
        connection.log_end(&end);
        connection.outbox.end();
        let (producers, consumers) = connection.handles.end();
        for open in consumers {
            open.consumer.close().await;
        }
        for open in producers {
            open.producer.close().await;
        }
        // The writer ends by itself: it limits the time spent on a client that does not read.
        let _ = writer.await;
    }

    fn log_end(&self, end: &ConnectionEnd) {
        if let ConnectionEnd::LoggedOut(reason) = end {
            self.audit_refusal("Login", "", &Denied(reason.clone()));
        }
        if end.is_protocol_error() {
            self.open.protocol_error(end);
        } else {
            tracing::debug!(address = self.open.address(), reason = %end, "Pulsar connection ended");
        }
    }

    fn stop_signal(&self) -> ShutdownSignal {
        self.open.stop().signal()
    }

    pub(super) fn facts(&self) -> ConnectionInfo {
        self.facts.lock().clone()
    }

    pub(super) fn set_client_version(&self, version: String) {
        self.facts.lock().client_version = version;
    }

    /// Runs a request in its own task. Waits while the maximum number of requests is running.
    pub(super) async fn spawn_request<F>(
        self: &Arc<Self>,
        name: &'static str,
        work: F,
    ) -> Result<(), ConnectionEnd>
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let stop = self.stop_signal();
        let permit = tokio::select! {
            biased;
            () = stop.triggered() => return Err(ConnectionEnd::Stopped),
            permit = Arc::clone(&self.requests).acquire_owned() => {
                permit.map_err(|_| ConnectionEnd::Stopped)?
            }
        };
        self.runtime.tasks.spawn(name, async move {
            work.await;
            drop(permit);
        });
        Ok(())
    }

    /// Parses the name of a topic and checks its length.
    pub(super) fn topic_name(&self, text: &str) -> Result<TopicName, TopicNameError> {
        TopicName::parse(text)
    }

    /// Answers a request with the broker's error.
    pub(super) fn refuse(&self, request_id: u64, error: &BrokerError) {
        let code = super::error_map::of_broker(error);
        self.outbox.error(request_id, code, error.to_string());
    }

    /// Answers a request that contains an invalid topic name.
    pub(super) fn refuse_name(&self, request_id: u64, error: &TopicNameError) {
        let code = proto::ServerError::InvalidTopicName;
        self.outbox.error(request_id, code, error.to_string());
    }

    pub(super) fn answer(&self, command: &Command) {
        self.outbox.command(command);
    }
}

#[cfg(test)]
mod tests;
