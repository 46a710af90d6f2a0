//! EndTxn: commits or aborts the producer's transaction.

use crate::frontend::kafka::connection::Call;
use crate::frontend::kafka::refusal::fenced_as_epoch;
use crate::kafka_protocol::ProducerEpoch;
use crate::kafka_protocol::messages::end_txn::*;

/// The first version in which each transaction has an epoch of its own (KIP-890).
const RAISES_FROM: i16 = 5;

pub(super) async fn handle(call: &Call, request: Request) -> Response {
    let Request { transactional_id, producer_id, producer_epoch, committed } = request;
    let ended = async {
        let sender = call.transactor(&transactional_id, producer_id, producer_epoch)?;
        call.broker.end_transaction_of(&sender, committed, call.version() >= RAISES_FROM).await
    };
    match ended.await {
        Ok(ProducerEpoch { id, epoch }) => {
            Response { producer_id: id, producer_epoch: epoch, ..Response::default() }
        }
        Err(code) => Response {
            error_code: fenced_as_epoch(code, call.version() >= 2),
            ..Response::default()
        },
    }
}
