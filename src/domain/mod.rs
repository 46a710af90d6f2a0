//! Types shared by at least three modules. No I/O, no async, no clock.

mod bookie_messages;
mod entry;
mod entry_attributes;
mod format_level;
mod ids;
mod listed_enum;
mod rack;
mod space;
mod time;
mod topic_name;
mod transaction_id;

pub use bookie_messages::{
    AddAnswer, AddBatch, AddError, AddSink, LastAddConfirmed, ReadError, ReadRequest,
};
pub use entry::{Entry, EntryDamage};
pub use entry_attributes::EntryAttributes;
pub use format_level::{FormatLevel, Formats, StoredFormats, unzigzag, zigzag};
pub use ids::{BookieId, CreatorToken, EntryId, LedgerId, Position};
pub use rack::{Rack, RackError};
pub use space::{Priority, Space, StorageFull};
pub use time::{Instant, WallTime};
pub use topic_name::{Domain, NamespaceName, TOPIC_NAME_BYTES_MAX, TopicName, TopicNameError};
pub use transaction_id::TransactionId;

pub const KIBIBYTE: u64 = 1024;
pub const MEBIBYTE: u64 = 1024 * KIBIBYTE;
