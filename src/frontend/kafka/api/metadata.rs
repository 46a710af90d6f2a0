//! Metadata: brokers, topics and their leaders. It loads no topic. Brokers hold no data, so the leader is the
//! only replica that clients are told about.

use std::collections::{BTreeMap, BTreeSet};

use crate::access::Operation;
use crate::broker::BrokerError;
use crate::broker::kafka::KafkaTopic;
use crate::frontend::kafka::connection::Call;
use crate::frontend::kafka::fetch_session::TopicKey;
use crate::frontend::kafka::lookups::Lookups;
use crate::frontend::kafka::refusal::{Node, Refusal};
use crate::frontend::kafka::rights::Object;
use crate::kafka_protocol::messages::metadata::*;
use crate::kafka_protocol::{ErrorCode, Uuid};

/// Topics that one request creates. Further ones are unknown, as all are at first in Kafka, and clients ask again.
const CREATIONS_MAX: usize = 32;

pub(super) async fn handle(call: &Call, request: Request) -> Response {
    let described = match call.broker.is_isolated() {
        true => refer_to_peers(call, &request),
        false => describe(call, request).await,
    };
    described.unwrap_or_else(|error| {
        // The response has no error code, and clients would believe an empty one. They ask another broker.
        call.hang_up(&error);
        Response::default()
    })
}

/// Answers for an isolated broker: it names only the other brokers, and no topic has a leader, which
/// makes clients ask again. A list of all topics cannot be given.
fn refer_to_peers(call: &Call, request: &Request) -> Result<Response, BrokerError> {
    let nodes = call.nodes_of(&call.broker.known_peers());
    let Some(named) = named_topics(call, request).filter(|_| !nodes.is_empty()) else {
        return Err(BrokerError::NotReady(super::ISOLATED.to_owned()));
    };
    let leaderless = |topic: &MetadataRequestTopic| MetadataResponseTopic {
        name: topic.name.clone().or_else(|| (call.version() < 12).then(String::new)),
        topic_id: topic.topic_id,
        error_code: ErrorCode::LEADER_NOT_AVAILABLE,
        ..Default::default()
    };
    Ok(Response {
        cluster_id: call.known_cluster_id(),
        controller_id: nodes[0].id,
        brokers: nodes.into_iter().map(broker).collect(),
        topics: named.iter().map(leaderless).collect(),
        ..Response::default()
    })
}

fn broker(Node { id, host, port }: Node) -> MetadataResponseBroker {
    MetadataResponseBroker { node_id: id, host, port, rack: None }
}

/// Returns the topics that a request names; `None` if it asks for all.
fn named_topics<'a>(call: &Call, request: &'a Request) -> Option<&'a Vec<MetadataRequestTopic>> {
    request.topics.as_ref().filter(|named| call.version() > 0 || !named.is_empty())
}

async fn describe(call: &Call, request: Request) -> Result<Response, BrokerError> {
    let mut nodes: BTreeMap<_, _> =
        call.nodes().await?.into_iter().map(|one| (one.id, one)).collect();
    let mut lookups = Lookups::new(call, Operation::Describe);
    let mut response = Response {
        cluster_id: Some(call.cluster_id().await?),
        // Every broker does a controller's work.
        controller_id: call.broker.node_id().await?,
        cluster_authorized_operations: call
            .operations(Object::Cluster, request.include_cluster_authorized_operations),
        ..Response::default()
    };
    let topics = topics(call, &request, &mut lookups).await?;
    let found: Vec<_> = topics.iter().filter_map(|(_, topic)| topic.as_ref().ok()).collect();
    lookups.find_leaders(&found).await;
    for (key, topic) in topics {
        // Clients take an answer without a name to be about an id.
        let has_name = !key.name.is_empty() || key.id == Uuid(0) || call.version() < 12;
        let name = has_name.then(|| key.name.to_string());
        let mut answer = MetadataResponseTopic { name, topic_id: key.id, ..Default::default() };
        match topic {
            Ok(topic) => {
                answer.name.take_if(|name| name.is_empty());
                answer.name.get_or_insert_with(|| call.kafka_name(&topic.name));
                answer.topic_id = topic.id;
                answer.topic_authorized_operations = call.operations(
                    Object::Topic(&topic.name),
                    request.include_topic_authorized_operations,
                );
                answer.partitions = partitions(&topic, &mut lookups, &mut nodes).await;
            }
            Err(Refusal { code: ErrorCode::NOT_LEADER_OR_FOLLOWER, .. }) => {
                answer.error_code = ErrorCode::LEADER_NOT_AVAILABLE;
            }
            Err(refusal) => answer.error_code = refusal.code,
        }
        response.topics.push(answer);
    }
    response.brokers = nodes.into_values().map(broker).collect();
    Ok(response)
}

/// Returns the topics that a request names, or all that the client may see.
async fn topics(
    call: &Call,
    request: &Request,
    lookups: &mut Lookups<'_>,
) -> Result<Vec<(TopicKey, Result<KafkaTopic, Refusal>)>, BrokerError> {
    let Some(named) = named_topics(call, request) else {
        let all = call.broker.kafka_topics(&call.namespace).await?.into_iter();
        let all = all.filter(|topic| call.permits(Operation::Describe, Object::Topic(&topic.name)));
        return Ok(all.map(|topic| (TopicKey::new("", topic.id), Ok(topic))).collect());
    };
    let names: Vec<_> = named.iter().filter_map(|topic| topic.name.as_deref()).collect();
    lookups.read_topics(&names).await;
    let (mut found, mut seen, mut created) = (Vec::new(), BTreeSet::new(), 0);
    for MetadataRequestTopic { topic_id, name } in named {
        let key = match name.as_deref().filter(|name| !name.is_empty()) {
            Some(name) => TopicKey::named(name),
            None => TopicKey::new("", *topic_id),
        };
        if seen.insert(key.clone()) {
            let topic = match lookups.topic(&key).await {
                Err(Refusal { code: ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, .. }) => {
                    let is_wanted = request.allow_auto_topic_creation && created < CREATIONS_MAX;
                    let topic = Box::pin(create(call, &key.name, is_wanted)).await;
                    created += usize::from(topic.is_ok());
                    topic
                }
                topic => topic,
            };
            found.push((key, topic));
        }
    }
    Ok(found)
}

/// Creates a topic on its first use, if the client and the namespace want that.
async fn create(call: &Call, name: &str, is_wanted: bool) -> Result<KafkaTopic, Refusal> {
    let name = call.new_topic_name(name)?;
    let partitions = call.broker.partitions_on_first_use(name.namespace()).filter(|_| is_wanted);
    let partitions = partitions.ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?;
    if !call.permits_first_use(&name) {
        call.check(Operation::Create, Object::Topic(&name))?;
    }
    let partitions = partitions.unwrap_or(call.config.partitions);
    match call.broker.create_kafka_topic(&name, partitions, &BTreeMap::new()).await {
        Ok(()) | Err(BrokerError::TopicExists(_)) => Ok(call.broker.kafka_topic(&name).await?),
        Err(error) => Err(error.into()),
    }
}

/// Returns the partitions of a topic, and adds their leaders to `nodes`.
async fn partitions(
    topic: &KafkaTopic,
    lookups: &mut Lookups<'_>,
    nodes: &mut BTreeMap<i32, Node>,
) -> Vec<MetadataResponsePartition> {
    let mut partitions = Vec::new();
    while let Some(name) = topic.partition(partitions.len() as i32) {
        let mut answer = MetadataResponsePartition {
            partition_index: partitions.len() as i32,
            ..Default::default()
        };
        match lookups.leader(&name).await {
            Some((node, epoch)) => {
                (answer.leader_id, answer.leader_epoch) = (node.id, epoch);
                (answer.replica_nodes, answer.isr_nodes) = (vec![node.id], vec![node.id]);
                nodes.insert(node.id, node);
            }
            None => (answer.leader_id, answer.error_code) = (-1, ErrorCode::LEADER_NOT_AVAILABLE),
        }
        partitions.push(answer);
    }
    partitions
}
