//! The memory for the stored form of a turn's entries.

use bytes::BytesMut;

/// Entries of one turn share allocations of this size, so an entry kept for long retains no more
/// memory than this.
const SHARED_BYTES_MAX: usize = 64 * 1024;

#[derive(Default)]
pub(super) struct EntryBuffer(BytesMut);

impl EntryBuffer {
    /// Returns an empty buffer with room for an entry of `bytes` bytes. `of_turn` counts it and the
    /// later entries of its turn.
    pub(super) fn reserve(&mut self, bytes: usize, of_turn: usize) -> &mut BytesMut {
        if self.0.capacity() < bytes {
            self.0 = BytesMut::with_capacity(of_turn.min(SHARED_BYTES_MAX).max(bytes));
        }
        &mut self.0
    }
}
