//! The surroundings of a topic's cursors.

use std::sync::Arc;

use crate::broker::managed_ledger::{BrokerContext, Chain};
use crate::runtime::Mutex;

/// Services and shared state that a cursor gets from its topic.
#[derive(Clone)]
pub(in crate::broker) struct CursorContext {
    pub(in crate::broker) broker: Arc<BrokerContext>,
    pub(in crate::broker) topic: Arc<str>,
    pub(in crate::broker) chain: Arc<Mutex<Chain>>,
}
