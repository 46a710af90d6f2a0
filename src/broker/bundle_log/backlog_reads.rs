//! The task that reads the backlogs of a log's topics, with a bounded number of requests to bookies.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::sync::oneshot;

use super::format::Place;
use super::log::BundleLog;
use super::read_queue::{ReadQueue, Stretch, request_bytes};
use super::segment::READS_MAX;
use crate::broker::managed_ledger::ManagedLedgerError;
use crate::runtime::Mailbox;
use crate::{invariant, reached};

/// Receives the entry at a place. Dropped when the log ends.
pub(super) type Reply = oneshot::Sender<Result<Bytes, ManagedLedgerError>>;

/// Works until the log ends.
pub(super) async fn serve_reads(log: Arc<BundleLog>, mut requests: Mailbox<(Place, Reply)>) {
    let (mut queue, mut reads) = (ReadQueue::new(), FuturesUnordered::new());
    let serving = async {
        loop {
            requests.take_ready().into_iter().for_each(|request| queue.push(request));
            while reads.len() < READS_MAX
                && let Some(stretch) = queue.take(Reply::is_closed)
            {
                reads.push(serve(&log, stretch));
            }
            tokio::select! {
                biased;
                Some(rest) = reads.next() => queue.put_back(rest),
                () = requests.woken() => {}
            }
        }
    };
    log.until_end(serving).await;
}

/// Makes one request for a stretch. Returns the places after the end of the answer.
async fn serve(log: &BundleLog, mut stretch: Stretch<Reply>) -> Stretch<Reply> {
    let (first, last, count) = (stretch[0].0, stretch[stretch.len() - 1].0, stretch.len());
    if count > 1 {
        reached!("bundle log: neighbouring places were read together");
    }
    match log.read_entries(first, last.entry, request_bytes(&stretch)).await {
        Ok(entries) => {
            let found = |place: &Place| entries.get((place.entry - first.entry) as usize);
            while let Some(entry) = stretch.front().and_then(|(place, _)| found(place))
                && let Some((_, reply)) = stretch.pop_front()
            {
                // A slice would keep the entries of all neighbours in memory.
                let _ = reply.send(Ok(Bytes::copy_from_slice(&entry.payload)));
            }
        }
        // The entries of other topics may be readable.
        Err(error) => _ = stretch.pop_front().map(|(_, reply)| reply.send(Err(error))),
    }
    invariant!(stretch.len() < count, "a read at {first:?} has answered nobody");
    stretch
}
