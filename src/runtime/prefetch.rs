//! Hints that let the processor load several pieces of memory at once.
//!
//! With many topics the state of each has left the cache before its next message, and every lock
//! waits for the load before it. A missing or needless hint changes only the speed.

use std::collections::VecDeque;

const LINE_BYTES: usize = 64;
/// The counters of an `Arc` precede its value.
const LEAD_BYTES: usize = 16;
/// The processor continues longer stretches by itself.
const BYTES_MAX: usize = 2048;

/// Starts loading a value that is about to be used.
#[inline]
pub fn prefetch<T: ?Sized>(value: &T) {
    let start = std::ptr::from_ref(value).cast::<u8>().wrapping_sub(LEAD_BYTES);
    prefetch_bytes(start, LEAD_BYTES + size_of_val(value).min(BYTES_MAX));
}

/// Starts loading the first place of a queue. An empty queue is rewound, so that one that seldom holds
/// more than an item keeps using the same memory.
#[inline]
pub fn prefetch_queue<T>(queue: &mut VecDeque<T>) {
    if queue.is_empty() {
        queue.clear();
    }
    prefetch_bytes(queue.as_slices().0.as_ptr().cast(), size_of::<T>());
}

#[inline]
fn prefetch_bytes(start: *const u8, length: usize) {
    let mut offset = 0;
    while offset < start.addr() % LINE_BYTES + length {
        branches::prefetch_write_data::<_, 0>(start.wrapping_add(offset));
        offset += LINE_BYTES;
    }
}
