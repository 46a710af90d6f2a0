//! Messages generated from `proto/pulsar/PulsarApi.proto`.
#![allow(
    missing_docs,
    clippy::all,
    reason = "generated; the protocol's tables are its documentation"
)]

include!(concat!(env!("OUT_DIR"), "/pulsar.proto.rs"));

/// A request of one broker to another, or its answer. Not a part of Pulsar's protocol.
#[derive(Clone, PartialEq, prost::Message)]
pub struct CommandPeerCall {
    #[prost(uint64, tag = "1")]
    pub request_id: u64,
    #[prost(bytes = "bytes", tag = "2")]
    pub body: bytes::Bytes,
}
