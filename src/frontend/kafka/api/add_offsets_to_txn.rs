//! AddOffsetsToTxn: adds a group to the producer's transaction.

use crate::access::Operation;
use crate::broker::transaction::Enlistment;
use crate::frontend::kafka::connection::Call;
use crate::frontend::kafka::refusal::fenced_as_epoch;
use crate::frontend::kafka::rights::Object;
use crate::kafka_protocol::messages::add_offsets_to_txn::*;

pub(super) async fn handle(call: &Call, request: Request) -> Response {
    let Request { transactional_id, producer_id, producer_epoch, group_id } = request;
    let adding = async {
        let sender = call.transactor(&transactional_id, producer_id, producer_epoch)?;
        call.check(Operation::Read, Object::Group(&group_id)).map_err(|refusal| refusal.code)?;
        let participants = vec![call.broker.group_participant(&group_id).await?];
        call.broker.enlist_here(&Enlistment { sender, participants, adds: true }).await
    };
    let error_code = fenced_as_epoch(adding.await.err().unwrap_or_default(), call.version() >= 2);
    Response { error_code, ..Response::default() }
}
