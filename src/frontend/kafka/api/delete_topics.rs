//! DeleteTopics. As in Kafka, clients do not prevent it; neither do Pulsar's subscriptions.

use crate::access::Operation;
use crate::frontend::kafka::connection::Call;
use crate::frontend::kafka::fetch_session::TopicKey;
use crate::frontend::kafka::lookups::Lookups;
use crate::frontend::kafka::refusal::{Refusal, Repeats, outcome};
use crate::kafka_protocol::ErrorCode;
use crate::kafka_protocol::messages::delete_topics::*;

pub(super) async fn handle(call: &Call, request: Request) -> Response {
    let (mut response, mut all) = (Response::default(), request.topics);
    all.extend(
        request
            .topic_names
            .into_iter()
            .map(|name| DeleteTopicState { name: Some(name), ..Default::default() }),
    );
    let repeats = Repeats::among(&mut all.iter().filter_map(|topic| topic.name.as_deref()));
    let mut lookups = Lookups::new(call, Operation::Delete);
    for DeleteTopicState { mut name, mut topic_id } in all.clone() {
        let key = TopicKey::new(name.as_deref().unwrap_or_default(), topic_id);
        let deleting = async {
            repeats.check(&key.name)?;
            if !key.name.is_empty() && key.id.0 != 0 {
                return Err(Refusal::new(
                    ErrorCode::INVALID_REQUEST,
                    "give a name or an id, not both",
                ));
            }
            let topic = lookups.topic(&key).await?;
            name.get_or_insert_with(|| call.kafka_name(&topic.name));
            topic_id = topic.id;
            Ok(Box::pin(call.broker.delete_everywhere(&topic)).await?)
        };
        let (error_code, error_message) = outcome(deleting.await.err());
        response.responses.push(DeletableTopicResult { name, topic_id, error_code, error_message });
    }
    response
}
