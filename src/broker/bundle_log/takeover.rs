//! Takeover of a bundle's log: read its record, recover the last segment (which fences the former owner
//! for all topics), replay it, and claim the record with a new segment.

use std::sync::Arc;

use super::driver::Driver;
use super::garbage::collect_garbage;
use super::log::BundleLog;
use super::record::LogRecord;
use super::segment::{Services, failed, replay};
use super::table::Table;
use crate::broker::managed_ledger::ManagedLedgerError;
use crate::broker::ownership::{Bundle, keep_older_versions_out};
use crate::domain::FormatLevel;
use crate::metadata::Expect;
use crate::runtime::{Watched, mailbox};
use crate::{in_state, reached};

/// The log; `None` if the bundle has none, and this broker creates none at its format level.
type Outcome = Result<Option<Arc<BundleLog>>, ManagedLedgerError>;

/// One attempt to take a log over. It continues if those who wait give up. Cheap to clone.
#[derive(Clone)]
pub(in crate::broker) struct Takeover(Arc<Watched<Option<Outcome>>>);

impl Takeover {
    pub(in crate::broker) fn start(services: &Services, bundle: &Bundle) -> Self {
        let own = Self(Arc::default());
        let (done, taking) = (own.clone(), Box::pin(take_over(services.clone(), bundle.clone())));
        services.runtime.tasks.spawn("log takeover", async move { done.0.set(Some(taking.await)) });
        own
    }

    pub(in crate::broker) async fn outcome(&self) -> Outcome {
        self.0.wait_until(|outcome| outcome.clone()).await
    }

    /// Returns whether it has failed or its log has ended, so that another attempt is needed.
    pub(in crate::broker) fn is_spent(&self) -> bool {
        self.0.read(|outcome| match outcome {
            None | Some(Ok(None)) => false,
            Some(Ok(Some(log))) => log.has_ended(),
            Some(Err(_)) => true,
        })
    }

    pub(in crate::broker) fn found_none(&self) -> bool {
        self.0.read(|outcome| matches!(outcome, Some(Ok(None))))
    }

    pub(in crate::broker) fn lacks_storage(&self) -> bool {
        self.0.read(|outcome| matches!(outcome, Some(Err(ManagedLedgerError::Storage(_)))))
    }

    /// Waits for the outcome and closes the log.
    pub(in crate::broker) async fn close(self) {
        if let Ok(Some(log)) = self.outcome().await {
            log.close().await;
        }
    }
}

async fn take_over(services: Services, bundle: Bundle) -> Outcome {
    let found = LogRecord::load(&services.metadata, &bundle).await?;
    if found.is_none() && services.config.formats.writes < FormatLevel::Seven {
        return Ok(None);
    }
    let _state = in_state!("bundle log: takeover");
    keep_older_versions_out(&services.metadata, &bundle.namespace).await?;
    let (table, expect) = match found {
        None => (Table::default(), Expect::Absent),
        Some((LogRecord { ledger, .. }, version)) => {
            let last = services.ledgers.recover(ledger).await.map_err(failed)?.last_entry;
            reached!("bundle log: replayed by the next owner");
            (replay(&services.ledgers, ledger, last).await?, Expect::Version(version))
        }
    };
    // Requests are bounded by their senders.
    let (sender, requests) = mailbox(0);
    let log = Arc::new(BundleLog::new(services, bundle, table, sender));
    let mut driver = Driver::new(Arc::clone(&log), requests, expect);
    let segment = driver.begin_segment().await?;
    let tasks = &log.services.runtime.tasks;
    tasks.spawn("bundle log", driver.run(segment));
    tasks.spawn("bundle log garbage", collect_garbage(Arc::clone(&log)));
    Ok(Some(log))
}
