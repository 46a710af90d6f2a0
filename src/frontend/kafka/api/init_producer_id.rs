//! InitProducerId: a new id for an idempotent producer, or the next epoch of a transactional id.

use std::time::Duration;

use crate::frontend::kafka::connection::Call;
use crate::frontend::kafka::refusal::fenced_as_epoch;
use crate::kafka_protocol::messages::init_producer_id::*;
use crate::kafka_protocol::{ErrorCode, ProducerEpoch};

/// The longest time-out of a transaction, as in Kafka.
const TIMEOUT_MILLIS_MAX: i32 = 15 * 60 * 1000;

pub(super) async fn handle(call: &Call, request: Request) -> Response {
    let (ProducerEpoch { id, epoch }, error_code) = match init(call, request).await {
        Ok(producer) => (producer, ErrorCode::NONE),
        Err(code) => (ProducerEpoch::NONE, fenced_as_epoch(code, call.version() >= 4)),
    };
    Response { error_code, producer_id: id, producer_epoch: epoch, ..Response::default() }
}

async fn init(call: &Call, request: Request) -> Result<ProducerEpoch, ErrorCode> {
    let Some(name) = &request.transactional_id else {
        return Ok(ProducerEpoch { id: call.broker.new_producer_id(), epoch: 0 });
    };
    let sender = call.transactor(name, request.producer_id, request.producer_epoch)?;
    if !(1..=TIMEOUT_MILLIS_MAX).contains(&request.transaction_timeout_ms) {
        return Err(ErrorCode::INVALID_TRANSACTION_TIMEOUT);
    }
    let timeout = Duration::from_millis(request.transaction_timeout_ms as u64);
    call.broker.init_transactor(&sender, timeout).await
}
