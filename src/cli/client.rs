//! Options, connection and error handling of the commands that are clients: of Pulsar, or of streams over gRPC.

use std::future::Future;

use clap::Args;

use super::login::{LoginOptions, LoginParts, Service};
use super::output::print_error;
use super::{FAILED, USAGE};
use crate::client::{ClientError, ClientOptions, PulsarClient, StreamClient, StreamError};
use crate::rpc::generated::public::Reason;
use crate::runtime::{Runtime, real};

#[derive(Clone, Debug, Args)]
pub(super) struct ConnectionOptions {
    /// Service URL of a broker [default: pulsar://localhost:6650, or port 6651 with --ca]
    #[arg(long, env = "SEAWALL_URL")]
    url: Option<String>,
    #[command(flatten)]
    login: LoginOptions,
}

/// The reason a client command failed.
pub(super) enum ClientFailure {
    /// An invalid argument.
    Usage(String),
    Client(ClientError),
    /// An error that has been printed already, or a closed standard output.
    Reported,
}

impl From<ClientError> for ClientFailure {
    fn from(error: ClientError) -> Self {
        match error {
            ClientError::Invalid(reason) => Self::Usage(reason),
            other => Self::Client(other),
        }
    }
}

/// Connects to the broker, runs `work`, and disconnects. Returns the exit code.
pub(super) fn with_client<F, W>(options: &ConnectionOptions, work: W) -> u8
where
    W: FnOnce(Runtime, PulsarClient) -> F,
    F: Future<Output = Result<u8, ClientFailure>>,
{
    let ended = real::run(|| async {
        let parts = options.login.parts(Service::Pulsar, options.url.as_deref());
        let LoginParts { address, runtime, is_encrypted, token } =
            parts.map_err(ClientFailure::Usage)?;
        let client_options = ClientOptions { token, is_encrypted, ..ClientOptions::default() };
        let client = PulsarClient::connect(&runtime, &address, client_options).await?;
        let ended = work(runtime, client.clone()).await;
        client.close().await;
        ended
    });
    match ended {
        Ok(Ok(code)) => code,
        Ok(Err(ClientFailure::Usage(reason))) => {
            print_error(&reason);
            USAGE
        }
        Ok(Err(ClientFailure::Client(error))) => {
            print_error(&error);
            FAILED
        }
        Ok(Err(ClientFailure::Reported)) => FAILED,
        Err(error) => {
            print_error(&error);
            FAILED
        }
    }
}

#[derive(Clone, Debug, Args)]
pub(super) struct StreamConnection {
    /// gRPC addresses of brokers, separated by commas; the broker that serves the stream is looked
    /// up [default: localhost:9090, or port 9091 with --ca]
    #[arg(long, env = "SEAWALL_GRPC")]
    grpc: Vec<String>,
    #[command(flatten)]
    login: LoginOptions,
}

/// The reason a stream command failed.
pub(super) enum StreamFailure {
    Stream(StreamError),
    /// An error that has been printed already, or a closed standard output.
    Reported,
}

impl From<StreamError> for StreamFailure {
    fn from(error: StreamError) -> Self {
        Self::Stream(error)
    }
}

/// Opens a client for `stream` and runs `work`. Returns the exit code.
pub(super) fn with_stream<F, W>(connection: &StreamConnection, stream: &str, work: W) -> u8
where
    W: FnOnce(StreamClient) -> F,
    F: Future<Output = Result<u8, StreamFailure>>,
{
    let ended = real::run(|| async {
        let given = (!connection.grpc.is_empty()).then(|| connection.grpc.join(","));
        let parts = connection.login.parts(Service::Grpc, given.as_deref());
        let LoginParts { address, runtime, token, .. } =
            parts.map_err(|error| StreamError::usage(&error))?;
        let addresses: Vec<String> = address.split(',').map(str::to_owned).collect();
        let client = StreamClient::new(&runtime, &addresses, stream)?;
        work(client.with_token(token)).await
    });
    match ended {
        Ok(Ok(code)) => code,
        Ok(Err(StreamFailure::Reported)) => FAILED,
        Ok(Err(StreamFailure::Stream(error))) => {
            print_error(&error);
            if error.reason() == Reason::Invalid { USAGE } else { FAILED }
        }
        Err(error) => {
            print_error(&error);
            FAILED
        }
    }
}

/// Parses a property, `key=value`.
pub(super) fn parse_property(text: &str) -> Result<(String, String), String> {
    let (key, value) = text.split_once('=').ok_or("expected key=value")?;
    Ok((key.to_owned(), value.to_owned()))
}
