//! The stream API on top of the broker: a stream is a persistent topic with numbered records.

mod append;
mod owner;
mod read;
mod record;

use futures_util::StreamExt;
use futures_util::stream::BoxStream;
use tonic::{Request, Response, Status, Streaming};

use super::GrpcConfig;
use super::caller::Caller;
use super::limits::Sessions;
use super::refusal::Refusal;
use crate::access::Resource;
use crate::broker::{Broker, StreamInfo, Topic};
use crate::rpc::generated::public::{self as wire, streams_server};
use crate::runtime::Runtime;

pub(super) struct StreamsService {
    runtime: Runtime,
    broker: Broker,
    sessions: Sessions,
    config: GrpcConfig,
}

/// The generated service around [`StreamsService`].
pub(super) type StreamsServer = streams_server::StreamsServer<StreamsService>;

fn facts(info: StreamInfo) -> wire::StreamFacts {
    let StreamInfo { first_number, next_number, token } = info;
    wire::StreamFacts { first_number, next_number, token }
}

impl StreamsService {
    pub(super) fn server(
        runtime: Runtime,
        broker: Broker,
        sessions: Sessions,
        config: GrpcConfig,
    ) -> StreamsServer {
        let bytes_max = config.request_bytes_max();
        streams_server::StreamsServer::new(Self { runtime, broker, sessions, config })
            .max_decoding_message_size(bytes_max)
    }
}

#[tonic::async_trait]
impl streams_server::Streams for StreamsService {
    type AppendStream = BoxStream<'static, Result<wire::AppendAnswer, Status>>;
    type ReadStreamStream = BoxStream<'static, Result<wire::ReadStreamAnswer, Status>>;

    async fn create_stream(
        &self,
        request: Request<wire::CreateStreamRequest>,
    ) -> Result<Response<wire::StreamFacts>, Status> {
        let caller = Caller::of(&self.broker, &self.runtime.clock, &request).await?;
        let stream = request.into_inner().stream;
        let creating = async {
            let topic = owner::topic(&caller, stream.as_ref(), true).await?;
            topic.log()?.make_stream().await?;
            Ok(facts(topic.log()?.info()))
        };
        self.config.limited(&self.runtime.clock, creating).await
    }

    async fn describe_stream(
        &self,
        request: Request<wire::DescribeStreamRequest>,
    ) -> Result<Response<wire::StreamFacts>, Status> {
        let caller = Caller::of(&self.broker, &self.runtime.clock, &request).await?;
        let stream = request.into_inner().stream;
        let describing = async {
            let topic = owner::topic(&caller, stream.as_ref(), false).await?;
            Ok(facts(topic.log()?.info()))
        };
        self.config.limited(&self.runtime.clock, describing).await
    }

    async fn append(
        &self,
        request: Request<Streaming<wire::AppendRequest>>,
    ) -> Result<Response<Self::AppendStream>, Status> {
        let caller = Caller::of(&self.broker, &self.runtime.clock, &request).await?;
        let permit = self.sessions.enter()?;
        Ok(Response::new(append::answers(
            self.runtime.clock.clone(),
            caller,
            self.config.clone(),
            request.into_inner(),
            permit,
        )))
    }

    async fn read_stream(
        &self,
        request: Request<wire::ReadStreamRequest>,
    ) -> Result<Response<Self::ReadStreamStream>, Status> {
        let caller = Caller::of(&self.broker, &self.runtime.clock, &request).await?;
        let permit = self.sessions.enter()?;
        let request = request.into_inner();
        let topic = owner::topic(&caller, request.stream.as_ref(), false).await?;
        let resource = Resource::Topic(topic.name().clone());
        let session = read::ReadSession::begin(topic, &request, &self.config, permit).await?;
        // A read may go on for days, and the right to it may end.
        let check = move |answer| {
            caller.authorize(&resource)?;
            answer
        };
        Ok(Response::new(session.answers().map(check).boxed()))
    }

    async fn fence_stream(
        &self,
        request: Request<wire::FenceStreamRequest>,
    ) -> Result<Response<wire::StreamFacts>, Status> {
        let caller = Caller::of(&self.broker, &self.runtime.clock, &request).await?;
        let wire::FenceStreamRequest { stream, token } = request.into_inner();
        let fencing = async {
            let topic = owner::topic(&caller, stream.as_ref(), false).await?;
            raise_token(&topic, token).await
        };
        self.config.limited(&self.runtime.clock, fencing).await
    }

    async fn trim_stream(
        &self,
        request: Request<wire::TrimStreamRequest>,
    ) -> Result<Response<wire::StreamFacts>, Status> {
        let caller = Caller::of(&self.broker, &self.runtime.clock, &request).await?;
        let wire::TrimStreamRequest { stream, first_number } = request.into_inner();
        let trimming = async {
            let topic = owner::topic(&caller, stream.as_ref(), false).await?;
            topic.log()?.trim_below(first_number).await?;
            Ok(facts(topic.log()?.info()))
        };
        self.config.limited(&self.runtime.clock, trimming).await
    }
}

/// Raises a stream's token and returns the stream's state as of that change.
async fn raise_token(topic: &Topic, token: u64) -> Result<wire::StreamFacts, Refusal> {
    if token == 0 {
        return Err(Refusal::invalid("a token is at least 1"));
    }
    let next_number = topic.log()?.raise_token(token).await?;
    Ok(wire::StreamFacts { next_number, token, ..facts(topic.log()?.info()) })
}
