//! The outbound queue of a connection, with Pulsar's commands.

use std::ops::Deref;
use std::sync::Arc;

use bytes::BytesMut;

use crate::connection;
use crate::pulsar_protocol::{Command, encode_command, proto};

#[derive(Clone)]
pub(in crate::frontend::pulsar) struct Outbox(pub(super) Arc<connection::Outbox>);

impl Deref for Outbox {
    type Target = connection::Outbox;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl Outbox {
    pub(in crate::frontend::pulsar) fn command(&self, command: &Command) {
        let mut buffer = BytesMut::new();
        encode_command(command, &mut buffer);
        self.push(buffer.freeze());
    }

    pub(in crate::frontend::pulsar) fn error(
        &self,
        request_id: u64,
        error: proto::ServerError,
        message: String,
    ) {
        self.command(&Command::Error(proto::CommandError {
            request_id,
            error: error.into(),
            message,
        }));
    }

    pub(in crate::frontend::pulsar) fn success(&self, request_id: u64) {
        self.command(&Command::Success(proto::CommandSuccess { request_id, schema: None }));
    }
}
