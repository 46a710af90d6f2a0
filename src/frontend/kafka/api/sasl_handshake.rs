//! SaslHandshake: begins a login, or its renewal (KIP-368).

use crate::frontend::kafka::connection::Call;
use crate::frontend::kafka::login::Exchange;
use crate::frontend::kafka::sasl::MECHANISMS;
use crate::kafka_protocol::ErrorCode;
use crate::kafka_protocol::messages::sasl_handshake::*;

pub(super) async fn handle(call: &Call, request: Request) -> Response {
    let mut login = call.login.lock();
    // A connection keeps the role with which it was first used.
    let is_late = login.session.is_none() && call.is_used.get().is_some();
    let begun = match MECHANISMS.iter().find(|(name, _)| *name == request.mechanism) {
        // Version 0 continues without Kafka's headers. It is listed because librdkafka looks for it.
        _ if call.version() == 0 => Err(ErrorCode::UNSUPPORTED_VERSION),
        _ if is_late || !matches!(login.exchange, Exchange::Idle) => {
            Err(ErrorCode::ILLEGAL_SASL_STATE)
        }
        Some((_, mechanism)) => Ok(*mechanism),
        None => Err(ErrorCode::UNSUPPORTED_SASL_MECHANISM),
    };
    login.exchange = begun.map_or(Exchange::Failed, Exchange::Begun);
    let mechanisms = MECHANISMS.iter().map(|(name, _)| (*name).to_owned()).collect();
    Response { error_code: begun.err().unwrap_or_default(), mechanisms }
}
