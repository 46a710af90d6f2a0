//! Pulsar's wire format: frames, commands and entries. It performs no I/O and is shared by the
//! front ends and the client. Decoding never panics and never allocates more than the size of its
//! input.

mod batch;
mod command;
mod compression;
mod encode;
mod entry;
mod frame;
pub mod proto;
mod sticky_key;

pub use batch::{BatchMessages, put_in_batch};
pub use command::{Command, CommandError};
pub use compression::{compress, decompress};
pub use encode::{
    MessageHead, encode_command, encode_entry, encode_message_head, encode_payload_command,
    encode_send_receipt,
};
pub use entry::{
    ENTRY_MESSAGES_MAX, EntryError, EntryInfo, EntryParts, EntryProducer, entry_attributes,
    entry_seal, inspect_entry, is_entry_encrypted, producer_of_entry, property_of_entry,
    split_entry,
};
pub use frame::{
    FRAME_PADDING, Frame, FrameError, MAX_MESSAGE_SIZE_DEFAULT, missing_bytes, next_frame,
    reserve_for_next,
};
pub use sticky_key::key_hash;

#[cfg(test)]
mod tests;
