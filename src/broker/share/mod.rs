//! Share groups (KIP-932) as consumers of Shared subscriptions (`docs/internals/kafka_groups.md`).

mod locks;
mod progress;
mod queue;

pub use locks::{Acquired, Appetite, Verdict};
pub use progress::{ShareProgress, ShareRequest};
pub use queue::{Lease, ShareQueues};
