//! ListTransactions: the transactional ids that this broker coordinates.

use std::collections::BTreeSet;

use super::describe_transactions::{state, visible};
use crate::frontend::kafka::connection::Call;
use crate::frontend::kafka::pattern::compile;
use crate::kafka_protocol::ErrorCode;
use crate::kafka_protocol::messages::list_transactions::*;

const STATES: [&str; 8] = [
    "Empty",
    "Ongoing",
    "PrepareCommit",
    "PrepareAbort",
    "CompleteCommit",
    "CompleteAbort",
    "Dead",
    "PrepareEpochFence",
];

pub(super) async fn handle(call: &Call, request: Request) -> Response {
    list(call, request)
        .await
        .unwrap_or_else(|error_code| Response { error_code, ..Response::default() })
}

async fn list(call: &Call, request: Request) -> Result<Response, ErrorCode> {
    let pattern = request.transactional_id_pattern.filter(|pattern| !pattern.is_empty());
    let pattern = pattern.as_deref().map(compile).transpose()?;
    let states = BTreeSet::from_iter(request.state_filters);
    let producers = BTreeSet::from_iter(request.producer_id_filters);
    let (mut response, now) = (Response::default(), call.runtime.clock.wall());
    for (transactional_id, (identity, open)) in visible(call).await? {
        let age = open.map_or(0, |open| now.0.saturating_sub(open.begun_at.0));
        let (transaction_state, producer_id) = (state(&identity).to_owned(), identity.producer_id);
        if (states.is_empty() || states.contains(&transaction_state))
            && (producers.is_empty() || producers.contains(&producer_id))
            && age as i64 > request.duration_filter
            && pattern.as_ref().is_none_or(|pattern| pattern.is_match(&transactional_id))
        {
            response.transaction_states.push(TransactionState {
                transactional_id,
                producer_id,
                transaction_state,
            });
        }
    }
    response.unknown_state_filters =
        states.into_iter().filter(|one| !STATES.contains(&one.as_str())).collect();
    Ok(response)
}
