//! Takes spans and passes them to the exporter.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use super::TracesConfig;
use super::entry_trace::{EntryTrace, SpanId};
use super::exporter::Exporter;
use super::otlp::span::SpanKind;
use super::otlp::{AnyValue, KeyValue, Span, any_value};
use crate::domain::Instant;
use crate::runtime::{Clock, MailboxSender, Random, Runtime, ShutdownSignal, mailbox};

/// Spans that wait for the exporter, about 8 MB. More are dropped.
const SPANS_MAX: usize = 16 * 1024;

/// The exporter's side of a tracer.
pub(super) struct Progress {
    /// The wall time, in nanoseconds since 1970, at which the monotonic clock was 0.
    origin: AtomicU64,
    sent: AtomicU64,
    dropped: AtomicU64,
}

impl Progress {
    /// Adopts the wall clock, unless the difference is only its resolution.
    pub(super) fn set_clock(&self, clock: &Clock) {
        let origin = (clock.wall().0 * 1_000_000).saturating_sub(clock.now().0);
        if origin.abs_diff(self.origin.load(Ordering::Relaxed)) > 2_000_000 {
            self.origin.store(origin, Ordering::Relaxed);
        }
    }

    pub(super) fn count(&self, sent: usize, dropped: usize) {
        self.sent.fetch_add(sent as u64, Ordering::Relaxed);
        self.dropped.fetch_add(dropped as u64, Ordering::Relaxed);
    }
}

struct Inner {
    ratio: f64,
    clock: Clock,
    random: Random,
    queue: MailboxSender<Span>,
    progress: Arc<Progress>,
}

/// Records spans of the messages that are traced. Cheap to clone.
#[derive(Clone)]
pub struct Tracer(Arc<Inner>);

impl fmt::Debug for Tracer {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Tracer").field("ratio", &self.0.ratio).finish()
    }
}

impl Tracer {
    /// Starts to send spans until the stop. Returns `None` if there is no collector. `instance` names this node in
    /// its spans.
    pub fn start(
        runtime: &Runtime,
        config: &TracesConfig,
        instance: String,
        stop: ShutdownSignal,
    ) -> Result<Option<Self>, String> {
        if config.endpoint.is_empty() {
            return Ok(None);
        }
        let address = config.address()?;
        let (queue, spans) = mailbox(SPANS_MAX);
        let (origin, sent, dropped) = Default::default();
        let progress = Arc::new(Progress { origin, sent, dropped });
        progress.set_clock(&runtime.clock);
        let exporter = Exporter {
            runtime: runtime.clone(),
            address,
            authorities: config.authorities.clone(),
            instance,
            progress: Arc::clone(&progress),
            network: None,
        };
        runtime.tasks.spawn("trace-exporter", exporter.run(spans, stop));
        Ok(Some(Self(Arc::new(Inner {
            ratio: config.ratio,
            clock: runtime.clock.clone(),
            random: runtime.random.fork("traces"),
            queue,
            progress,
        }))))
    }

    /// Returns the numbers of spans that were sent and that were dropped.
    pub fn counts(&self) -> (u64, u64) {
        let Progress { sent, dropped, .. } = &*self.0.progress;
        (sent.load(Ordering::Relaxed), dropped.load(Ordering::Relaxed))
    }

    /// Returns the trace of a stored entry, if it is traced.
    pub(super) fn trace_of(&self, stored: &[u8]) -> Option<EntryTrace> {
        EntryTrace::of(stored, self.0.ratio)
    }

    pub(super) fn now(&self) -> Instant {
        self.0.clock.now()
    }

    /// Creates a span with an id of its own.
    pub(super) fn span(
        &self,
        name: &str,
        (trace, parent): (&EntryTrace, SpanId),
        (from, to): (Instant, Instant),
    ) -> Span {
        let origin = self.0.progress.origin.load(Ordering::Relaxed);
        Span {
            trace_id: trace.id.to_vec(),
            span_id: self.0.random.next().max(1).to_be_bytes().to_vec(),
            parent_span_id: parent.to_vec(),
            name: name.to_owned(),
            kind: SpanKind::Internal.into(),
            start_time_unix_nano: origin + from.0,
            end_time_unix_nano: origin + to.0.max(from.0),
            ..Span::default()
        }
    }

    /// Passes a span to the exporter, or drops it if too many wait.
    pub(super) fn record(&self, span: Span) {
        if self.0.queue.try_send(span).is_err() {
            self.0.progress.count(0, 1);
        }
    }
}

pub(super) fn text(key: &str, value: impl ToString) -> KeyValue {
    let value = any_value::Value::StringValue(value.to_string());
    KeyValue { key: key.to_owned(), value: Some(AnyValue { value: Some(value) }) }
}

pub(super) fn number(key: &str, value: usize) -> KeyValue {
    let value = any_value::Value::IntValue(value as i64);
    KeyValue { key: key.to_owned(), value: Some(AnyValue { value: Some(value) }) }
}
