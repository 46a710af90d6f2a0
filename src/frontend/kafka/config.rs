//! Settings of the Kafka front end.

use crate::connection::ReceiveBudget;
use crate::domain::NamespaceName;
use crate::pulsar_protocol::MAX_MESSAGE_SIZE_DEFAULT;
use crate::settings;
use crate::settings::{Refusal, Rule};

settings! {
    /// Settings of the Kafka front end.
    pub struct KafkaConfig {
        /// Serve Kafka clients (docs/operating/kafka.md). Use the same value on every broker.
        pub enabled: bool = true,
        /// Namespace of the topics that Kafka clients know by short names. Others are named
        /// tenant/namespace/topic. Use the same value on every broker.
        #[allowed(Namespace)]
        pub namespace: String = "public/default".to_owned(),
        /// Number of partitions of a new topic if neither the client nor the namespace chooses one.
        #[allowed(1..=10_000)]
        pub partitions: u32 = 1,
        /// The size of a record batch; a larger one is refused.
        #[internal]
        pub batch_bytes_max: usize = MAX_MESSAGE_SIZE_DEFAULT,
        /// True if no address is advertised, so clients get the host to which they connected.
        #[internal]
        pub echoes_host: bool = false,
        /// The memory for unfinished frames, shared with the node's other front ends.
        #[internal]
        pub budget: ReceiveBudget = ReceiveBudget::default(),
    }
}

struct Namespace;

impl Rule<String> for Namespace {
    fn check(&self, name: &String) -> Result<(), Refusal> {
        let parsed = NamespaceName::parse(name);
        parsed.map(drop).map_err(|error| Refusal::new(error.reason, "tenant/namespace"))
    }
}
