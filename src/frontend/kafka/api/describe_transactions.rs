//! DescribeTransactions: transactional ids with their open transactions.

use std::collections::BTreeMap;

use crate::access::Operation;
use crate::broker::transaction::{Identity, TransactionView};
use crate::domain::TopicName;
use crate::frontend::kafka::connection::Call;
use crate::frontend::kafka::rights::Object;
use crate::kafka_protocol::ErrorCode;
use crate::kafka_protocol::messages::describe_transactions::*;

type Known = BTreeMap<String, (Identity, Option<TransactionView>)>;

/// Returns the ids that this broker coordinates and the client may see.
pub(super) async fn visible(call: &Call) -> Result<Known, ErrorCode> {
    let all = call.broker.transactional_ids().await?.into_iter();
    let own = all.filter(|(identity, _)| {
        call.permits(Operation::Describe, Object::TransactionalId(&identity.name))
    });
    Ok(own.map(|one| (one.0.name.clone(), one)).collect())
}

/// Returns Kafka's name of a state. The next transaction need not wait until a decision is applied, so there
/// is no state in between.
pub(super) const fn state(identity: &Identity) -> &'static str {
    match (identity.transaction, identity.committed) {
        (Some(_), _) => "Ongoing",
        (None, None) => "Empty",
        (None, Some(true)) => "CompleteCommit",
        (None, Some(false)) => "CompleteAbort",
    }
}

pub(super) async fn handle(call: &Call, mut request: Request) -> Response {
    let known = visible(call).await;
    request.transactional_ids.sort();
    request.transactional_ids.dedup();
    let mut response = Response::default();
    for transactional_id in request.transactional_ids {
        let finding = async {
            let id = Object::TransactionalId(&transactional_id);
            call.check(Operation::Describe, id).map_err(|refusal| refusal.code)?;
            call.broker.check_coordinates(&transactional_id).await?;
            let found = known.as_ref().map_err(|code| *code)?.get(&transactional_id);
            let (identity, open) = found.ok_or(ErrorCode::TRANSACTIONAL_ID_NOT_FOUND)?;
            Ok(describe(call, identity, open.as_ref()))
        };
        let refused = |error_code| TransactionState { error_code, ..TransactionState::default() };
        let found = finding.await.unwrap_or_else(refused);
        response.transaction_states.push(TransactionState { transactional_id, ..found });
    }
    response
}

fn describe(call: &Call, identity: &Identity, open: Option<&TransactionView>) -> TransactionState {
    let mut topics: BTreeMap<String, Vec<i32>> = BTreeMap::new();
    let written =
        open.iter().flat_map(|open| &open.participants).filter(|one| one.subscription.is_none());
    let names = written.filter_map(|one| TopicName::parse(&one.topic).ok());
    for name in names.filter(|name| call.permits(Operation::Describe, Object::Topic(name))) {
        let partitions = topics.entry(call.kafka_name(&name.partitioned())).or_default();
        partitions.push(name.partition().unwrap_or(0) as i32);
    }
    TransactionState {
        transaction_state: state(identity).to_owned(),
        transaction_timeout_ms: identity.timeout as i32,
        transaction_start_time_ms: open.map_or(-1, |open| open.begun_at.0 as i64),
        producer_id: identity.producer_id,
        producer_epoch: identity.producer().epoch,
        topics: topics
            .into_iter()
            .map(|(topic, partitions)| TopicData { topic, partitions })
            .collect(),
        ..TransactionState::default()
    }
}
