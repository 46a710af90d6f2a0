//! The memory for the stored form of a topic's entries.

use bytes::BytesMut;

use crate::runtime::prefetch;

/// Entries of one turn share allocations of this size, so an entry kept for long retains no more
/// memory than this.
const SHARED_BYTES_MAX: usize = 64 * 1024;
/// Small turns share allocations of up to this size, and of up to a part of the topic's recent bytes.
const LASTING_BYTES_MAX: usize = 16 * 1024;
const LASTING_PART: usize = 4;

#[derive(Default)]
pub(super) struct EntryBuffer {
    buffer: BytesMut,
    /// The buffer was allocated for later turns too.
    is_lasting: bool,
    /// Bytes of all entries so far.
    used: usize,
}

impl EntryBuffer {
    /// Returns an empty buffer with room for an entry of `bytes` bytes. `of_turn` counts it and the
    /// later entries of its turn.
    pub(super) fn reserve(&mut self, bytes: usize, of_turn: usize) -> &mut BytesMut {
        if self.buffer.capacity() < bytes {
            let lasting = (self.used / LASTING_PART).min(LASTING_BYTES_MAX);
            self.is_lasting = lasting >= 2 * of_turn;
            let wanted = if self.is_lasting { lasting - lasting % of_turn } else { of_turn };
            self.buffer = BytesMut::with_capacity(wanted.min(SHARED_BYTES_MAX).max(bytes));
        }
        self.used = self.used.saturating_add(bytes);
        prefetch(&self.buffer.spare_capacity_mut()[..bytes]);
        &mut self.buffer
    }

    /// Leaves an allocation of a single turn to its entries, so that it is freed with them.
    pub(super) fn end_turn(&mut self) {
        if !self.is_lasting {
            self.buffer = BytesMut::new();
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::BufMut;

    use super::*;

    fn turn(buffer: &mut EntryBuffer, bytes: usize) -> bytes::Bytes {
        let room = buffer.reserve(bytes, bytes);
        room.put_bytes(1, bytes);
        let entry = room.split().freeze();
        buffer.end_turn();
        entry
    }

    #[test]
    fn only_small_entries_of_a_busy_topic_share_memory() {
        let mut buffer = EntryBuffer::default();
        assert!(turn(&mut buffer, 1000).is_unique());
        assert!(turn(&mut buffer, 1 << 20).is_unique());
        assert!(!turn(&mut buffer, 1000).is_unique());
        assert!(buffer.buffer.capacity() < LASTING_BYTES_MAX);
        assert!(turn(&mut buffer, 1 << 20).is_unique());
    }
}
