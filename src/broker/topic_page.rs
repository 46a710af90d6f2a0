//! A part of the list of topics in a bundle's log, and the way to get it from another broker.

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use super::ownership::Bundle;

/// Topics in one page. With the longest names that is about 5 MB.
pub const TOPIC_PAGE_MAX: usize = 5000;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicPage {
    /// In the order of names.
    pub topics: Vec<ListedTopic>,
    /// The beginning of the next page, if there is one.
    pub next: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListedTopic {
    /// The name within the namespace.
    pub name: String,
    /// The size of its closed ledgers.
    pub bytes: u64,
}

/// The other brokers.
#[async_trait]
pub trait BundleOwners: Send + Sync {
    /// Asks the broker with this HTTP address, which takes the bundle if it has no owner.
    async fn page(
        &self,
        http: &str,
        bundle: &Bundle,
        from: &str,
        limit: usize,
    ) -> Result<TopicPage, String>;
}
