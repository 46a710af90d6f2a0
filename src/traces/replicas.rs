//! Spans of the copies of an entry: from sending it to a bookie until that has synced it and answered.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;

use super::entry_trace::EntryTrace;
use super::otlp::status::StatusCode;
use super::otlp::{Span, Status};
use super::tracer::{Tracer, text};
use crate::broker::EntryHeader;
use crate::domain::{
    AddAnswer, AddBatch, AddSink, BookieId, CreatorToken, Entry, EntryId, FormatLevel, Instant,
    LastAddConfirmed, LedgerId, Rack, ReadError, ReadRequest, Space,
};
use crate::ledger::{BookieClient, BookiePool};

/// Bookies whose adds of traced messages have spans.
pub struct TracedBookies {
    pub bookies: Arc<dyn BookiePool>,
    pub tracer: Tracer,
}

impl BookiePool for TracedBookies {
    fn bookie(&self, id: BookieId) -> Arc<dyn BookieClient> {
        Arc::new(TracedBookie { bookie: self.bookies.bookie(id), tracer: self.tracer.clone() })
    }

    fn writable(&self) -> Vec<BookieId> {
        self.bookies.writable()
    }

    fn registered(&self) -> Vec<BookieId> {
        self.bookies.registered()
    }

    fn is_reachable(&self, id: BookieId) -> bool {
        self.bookies.is_reachable(id)
    }

    fn full(&self) -> Vec<(BookieId, Space)> {
        self.bookies.full()
    }

    fn rack(&self, id: BookieId) -> Rack {
        self.bookies.rack(id)
    }
}

struct TracedBookie {
    bookie: Arc<dyn BookieClient>,
    tracer: Tracer,
}

/// Returns the trace of a ledger's entry. Only those of topics have one.
fn trace_of(tracer: &Tracer, entry: &Entry) -> Option<EntryTrace> {
    let (_, client_bytes) = EntryHeader::split(entry.payload.clone(), FormatLevel::NEWEST).ok()?;
    tracer.trace_of(&client_bytes)
}

#[async_trait]
impl BookieClient for TracedBookie {
    fn add(&self, batch: AddBatch, sink: Arc<dyn AddSink>) {
        let traces = batch.entries.iter().filter_map(|entry| trace_of(&self.tracer, entry));
        let traces: Vec<EntryTrace> = if batch.recovery { Vec::new() } else { traces.collect() };
        if traces.is_empty() {
            return self.bookie.add(batch, sink);
        }
        let (tracer, sent) = (self.tracer.clone(), self.tracer.now());
        self.bookie.add(batch, Arc::new(TracedSink { sink, tracer, sent, traces }));
    }

    async fn read(&self, request: ReadRequest) -> Result<Vec<Entry>, ReadError> {
        self.bookie.read(request).await
    }

    async fn last_add_confirmed(
        &self,
        ledger: LedgerId,
        creator: CreatorToken,
        fence: bool,
    ) -> Result<LastAddConfirmed, ReadError> {
        self.bookie.last_add_confirmed(ledger, creator, fence).await
    }

    async fn wait_last_add_confirmed(
        &self,
        ledger: LedgerId,
        creator: CreatorToken,
        beyond: EntryId,
        patience: Duration,
    ) -> Result<LastAddConfirmed, ReadError> {
        self.bookie.wait_last_add_confirmed(ledger, creator, beyond, patience).await
    }

    async fn write_lac(
        &self,
        ledger: LedgerId,
        creator: CreatorToken,
        last_add_confirmed: EntryId,
    ) -> Result<(), ReadError> {
        self.bookie.write_lac(ledger, creator, last_add_confirmed).await
    }
}

struct TracedSink {
    sink: Arc<dyn AddSink>,
    tracer: Tracer,
    sent: Instant,
    traces: Vec<EntryTrace>,
}

impl AddSink for TracedSink {
    fn answered(&self, answer: AddAnswer) {
        let now = self.tracer.now();
        for trace in &self.traces {
            let error = answer.result.as_ref().err();
            let status = |error: &_| Status {
                message: ToString::to_string(error),
                code: StatusCode::Error.into(),
            };
            self.tracer.record(Span {
                attributes: vec![text("seawall.bookie", answer.bookie)],
                status: error.map(status),
                ..self.tracer.span("replicate", (trace, trace.store), (self.sent, now))
            });
        }
        self.sink.answered(answer);
    }
}
