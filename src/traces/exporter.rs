//! Sends spans to the collector, in one request per second. Spans that it does not take are dropped, so that a
//! collector that fails costs no more than one that works.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::{Method, Request};
use prost::Message;

use super::otlp::{
    ExportTraceServiceRequest, ExportTraceServiceResponse, InstrumentationScope, Resource,
    ResourceSpans, ScopeSpans, Span,
};
use super::tracer::{Progress, text};
use crate::connection::WebAddress;
use crate::runtime::{Mailbox, Network, Runtime, ShutdownSignal};

const INTERVAL: Duration = Duration::from_secs(1);
/// The deadline of a request.
const LIMIT: Duration = Duration::from_secs(10);

pub(super) struct Exporter {
    pub(super) runtime: Runtime,
    pub(super) address: WebAddress,
    pub(super) authorities: PathBuf,
    pub(super) instance: String,
    pub(super) progress: Arc<Progress>,
    /// The network to the collector. Prepared again after a failure, because the authorities may have changed.
    pub(super) network: Option<Network>,
}

impl Exporter {
    /// Sends spans until the stop. Those of the last second are sent then.
    pub(super) async fn run(mut self, mut spans: Mailbox<Span>, stop: ShutdownSignal) {
        let clock = self.runtime.clock.clone();
        let mut is_stopping = false;
        while !is_stopping {
            tokio::select! {
                biased;
                () = stop.triggered() => is_stopping = true,
                () = async { spans.woken().await; clock.sleep(INTERVAL).await } => {}
            }
            self.progress.set_clock(&clock);
            let spans: Vec<Span> = spans.take_ready().into();
            if !spans.is_empty() {
                self.send_counted(spans).await;
            }
        }
    }

    async fn send_counted(&mut self, spans: Vec<Span>) {
        let (clock, count) = (self.runtime.clock.clone(), spans.len());
        let sent = clock.timeout(LIMIT, self.send(spans)).await;
        match sent.unwrap_or_else(|late| Err(late.to_string())) {
            Ok(()) => self.progress.count(count, 0),
            Err(reason) => {
                self.network = None;
                self.progress.count(0, count);
                tracing::warn!(reason, spans = count, "traces were not sent");
            }
        }
    }

    async fn send(&mut self, spans: Vec<Span>) -> Result<(), String> {
        let network = match self.network.take() {
            Some(network) => network,
            None => self.address.network(&self.runtime, &self.authorities).await?,
        };
        let request =
            Request::builder().method(Method::POST).header(CONTENT_TYPE, "application/x-protobuf");
        let body = self.request(spans).encode_to_vec();
        let answer = self.address.ask(&network, request, Bytes::from(body)).await?;
        self.network = Some(network);
        let answer =
            ExportTraceServiceResponse::decode(answer).map_err(|error| error.to_string())?;
        match answer.partial_success.filter(|partial| partial.rejected_spans > 0) {
            Some(partial) => {
                Err(format!("{} were rejected: {}", partial.rejected_spans, partial.error_message))
            }
            None => Ok(()),
        }
    }

    fn request(&self, spans: Vec<Span>) -> ExportTraceServiceRequest {
        let version = env!("CARGO_PKG_VERSION").to_owned();
        let attributes = vec![
            text("service.name", "seawall"),
            text("service.version", &version),
            text("service.instance.id", &self.instance),
        ];
        let scope = InstrumentationScope { name: "seawall".to_owned(), version };
        ExportTraceServiceRequest {
            resource_spans: vec![ResourceSpans {
                resource: Some(Resource { attributes }),
                scope_spans: vec![ScopeSpans { scope: Some(scope), spans }],
            }],
        }
    }
}
