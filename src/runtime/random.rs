//! Randomness, split into streams by label, so that an additional draw in one place changes no
//! other values.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// The interface a runtime implements for randomness. In simulation a value is a pure function of
/// seed, node, start number of the node, label and index; in production it is entropy.
pub trait RandomSource: Send + Sync {
    /// Returns value number `index` of stream `label`.
    fn value(&self, label: u64, index: u64) -> u64;

    /// Returns a key. In production it comes from the operating system's cryptographic generator.
    fn secret(&self, label: u64) -> [u8; 32] {
        let mut secret = [0; 32];
        for (part, index) in secret.chunks_exact_mut(8).zip(0..) {
            part.copy_from_slice(&self.value(label, index).to_be_bytes());
        }
        secret
    }
}

/// A stream of random values.
#[derive(Clone)]
pub struct Random {
    source: Arc<dyn RandomSource>,
    label: u64,
    used: Arc<AtomicU64>,
}

impl Random {
    /// Returns the root stream of a runtime.
    pub fn new(source: Arc<dyn RandomSource>) -> Self {
        Self { source, label: 0, used: Arc::new(AtomicU64::new(0)) }
    }

    /// Returns an independent stream. The same label on the same parent gives the same values, so
    /// labels must be distinct; use [`Random::fork_numbered`] for several streams of one kind.
    pub fn fork(&self, label: &str) -> Self {
        self.fork_numbered(label, 0)
    }

    /// Returns one of several independent streams of the same kind, for example one per connection.
    pub fn fork_numbered(&self, label: &str, number: u64) -> Self {
        let mut hash = self.label ^ 0x9e37_79b9_7f4a_7c15;
        for byte in label.bytes() {
            hash = mix(hash ^ u64::from(byte));
        }
        Self {
            source: Arc::clone(&self.source),
            label: mix(hash ^ number),
            used: Arc::new(AtomicU64::new(0)),
        }
    }

    /// Returns a key that nobody can guess.
    pub fn secret(&self) -> [u8; 32] {
        self.source.secret(self.label)
    }

    pub fn next(&self) -> u64 {
        self.source.value(self.label, self.used.fetch_add(1, Ordering::Relaxed))
    }

    /// Returns a value in `0..bound`; 0 for a bound of 0.
    pub fn below(&self, bound: u64) -> u64 {
        // The bias of this multiplication is below bound / 2^64.
        ((u128::from(self.next()) * u128::from(bound)) >> 64) as u64
    }

    /// Returns one of the items, if there are any.
    pub fn pick<'a, T>(&self, items: &'a [T]) -> Option<&'a T> {
        items.get(self.below(items.len() as u64) as usize)
    }

    /// Returns `true` with the given probability, 0.0 to 1.0.
    pub fn chance(&self, probability: f64) -> bool {
        // 53 bits are exact in an f64.
        ((self.next() >> 11) as f64) < probability * (1_u64 << 53) as f64
    }
}

/// Applies the finalizer of splitmix64 (Steele, Lea, Flood, 2014), a bijection that mixes all bits.
pub const fn mix(value: u64) -> u64 {
    let mut z = value.wrapping_add(0x9e37_79b9_7f4a_7c15);
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}
