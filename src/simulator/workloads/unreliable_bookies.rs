//! Bookies whose single requests fail. Faults of nodes and links last for seconds and hit all requests
//! alike, so they rarely leave the copies of a ledger in disorder.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;

use crate::domain::{
    AddAnswer, AddBatch, AddError, AddSink, BookieId, CreatorToken, Entry, EntryId,
    LastAddConfirmed, LedgerId, ReadError, ReadRequest,
};
use crate::ledger::{BookieClient, BookiePool};
use crate::runtime::{Runtime, mix};

/// Shares of the requests that meet trouble; one is drawn for each ledger on each bookie.
const RATES: [f64; 5] = [0.0, 0.0, 0.3, 0.5, 1.0];
/// The longest delay of a late request, milliseconds.
const LATE_MS_MAX: u64 = 300;
/// Time after which a lost request fails.
const LOST_AFTER: Duration = Duration::from_secs(2);
/// The chance that a bookie is missing from a list of writable ones.
const UNLISTED: f64 = 0.1;

/// The bookies of a cluster as one client sees them.
pub(super) struct UnreliableBookies {
    runtime: Runtime,
    bookies: Arc<dyn BookiePool>,
    salt: u64,
}

impl UnreliableBookies {
    pub(super) fn new(runtime: Runtime, bookies: Arc<dyn BookiePool>) -> Self {
        Self { salt: runtime.random.next(), runtime, bookies }
    }
}

impl BookiePool for UnreliableBookies {
    fn bookie(&self, id: BookieId) -> Arc<dyn BookieClient> {
        let (runtime, real) = (self.runtime.clone(), self.bookies.bookie(id));
        Arc::new(Unreliable { runtime, real, id, salt: self.salt })
    }

    fn writable(&self) -> Vec<BookieId> {
        let mut writable = self.bookies.writable();
        writable.retain(|_| !self.runtime.random.chance(UNLISTED));
        writable
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Trouble {
    /// The request arrives after later ones.
    Late,
    Lost,
    Refused,
    /// The request is executed, but an add is reported as failed, and a read returns another entry.
    WrongAnswer,
}

#[derive(Clone)]
struct Unreliable {
    runtime: Runtime,
    real: Arc<dyn BookieClient>,
    id: BookieId,
    salt: u64,
}

/// A receiver of answers that takes each for a failure.
struct Denying(Arc<dyn AddSink>);

impl AddSink for Denying {
    fn answered(&self, answer: AddAnswer) {
        let result = Err(AddError::Unreachable("injected".to_owned()));
        self.0.answered(AddAnswer { result, ..answer });
    }
}

impl Unreliable {
    fn trouble(&self, ledger: LedgerId) -> Option<Trouble> {
        use Trouble::{Late, Lost, Refused, WrongAnswer};
        let random = &self.runtime.random;
        let rate = RATES[(mix(self.salt ^ self.id.0 ^ ledger.0) % RATES.len() as u64) as usize];
        let troubles = [Late, Late, Lost, Refused, Refused, WrongAnswer];
        random.chance(rate).then(|| troubles[random.below(troubles.len() as u64) as usize])
    }

    /// Waits as long as a request travels. Fails if it does not arrive.
    async fn travel(&self, trouble: Option<Trouble>) -> Result<(), ReadError> {
        let Runtime { clock, random, .. } = &self.runtime;
        match trouble {
            Some(Trouble::Late) => {
                clock.sleep(Duration::from_millis(random.below(LATE_MS_MAX))).await
            }
            Some(Trouble::Lost) => {
                clock.sleep(LOST_AFTER).await;
                return Err(ReadError::Unreachable("injected".to_owned()));
            }
            Some(Trouble::Refused) => return Err(ReadError::Overloaded),
            Some(Trouble::WrongAnswer) | None => {}
        }
        Ok(())
    }
}

#[async_trait]
impl BookieClient for Unreliable {
    fn add(&self, batch: AddBatch, sink: Arc<dyn AddSink>) {
        let trouble = match self.trouble(batch.ledger) {
            None => return self.real.add(batch, sink),
            Some(Trouble::WrongAnswer) => return self.real.add(batch, Arc::new(Denying(sink))),
            trouble => trouble,
        };
        let this = self.clone();
        self.runtime.tasks.spawn("troubled add", async move {
            let result = match this.travel(trouble).await {
                Ok(()) => return this.real.add(batch, sink),
                Err(ReadError::Unreachable(detail)) => Err(AddError::Unreachable(detail)),
                Err(_) => Err(AddError::ReadOnly),
            };
            let entries = batch.entries.iter().map(|entry| entry.entry).collect();
            sink.answered(AddAnswer { bookie: this.id, ledger: batch.ledger, entries, result });
        });
    }

    async fn read(&self, request: ReadRequest) -> Result<Vec<Entry>, ReadError> {
        let trouble = self.trouble(request.ledger);
        self.travel(trouble).await?;
        let mut entries = self.real.read(request).await?;
        if trouble == Some(Trouble::WrongAnswer) {
            entries.reverse();
        }
        Ok(entries)
    }

    async fn last_add_confirmed(
        &self,
        ledger: LedgerId,
        creator: CreatorToken,
        fence: bool,
    ) -> Result<LastAddConfirmed, ReadError> {
        self.travel(self.trouble(ledger)).await?;
        self.real.last_add_confirmed(ledger, creator, fence).await
    }

    async fn write_lac(
        &self,
        ledger: LedgerId,
        creator: CreatorToken,
        last_add_confirmed: EntryId,
    ) -> Result<(), ReadError> {
        self.travel(self.trouble(ledger)).await?;
        self.real.write_lac(ledger, creator, last_add_confirmed).await
    }
}
