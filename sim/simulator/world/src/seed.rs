//! Derives independent random streams from one seed. Drawing from one stream never affects another.

use seedlog::rng::Rng;

use crate::value::Draw;

/// The number that determines a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Seed(pub u64);

impl Seed {
    /// Returns the key of the stream for a purpose (such as "link" or "disk") and an entity (`a`,
    /// `b`).
    ///
    /// The bytes are a ChaCha key, so similar keys give unrelated streams.
    #[must_use]
    pub fn bytes(self, purpose: &str, a: u64, b: u64) -> [u8; 32] {
        let mut bytes = [0; 32];
        let words = [self.0, fnv(purpose), a, b];
        for (chunk, word) in bytes.as_chunks_mut::<8>().0.iter_mut().zip(words) {
            chunk.copy_from_slice(&word.to_le_bytes());
        }
        bytes
    }

    /// Returns the stream for the key from [`Self::bytes`].
    #[must_use]
    pub fn stream(self, purpose: &str, a: u64, b: u64) -> Rng {
        Rng::new(self.bytes(purpose, a, b))
    }
}

/// A one-word SplitMix64 stream, seeded from ChaCha. A world has thousands of links and draws for
/// every message. A 300-byte generator per link would dominate the cost of cache misses and forks.
#[derive(Clone, Copy, Debug)]
pub(super) struct SmallStream(u64);

impl SmallStream {
    pub(super) fn new(seed: Seed, purpose: &str, a: u64, b: u64) -> Self {
        SmallStream(seed.stream(purpose, a, b).next_u64())
    }

    /// Creates a stream for one instant. It skips ChaCha, because this happens whenever time
    /// advances.
    pub(super) fn for_instant(seed: Seed, a: u64, b: u64, moment: u64) -> Self {
        let mut stream = SmallStream(seed.0);
        for part in [a, b, moment] {
            stream.0 = stream.next() ^ part;
        }
        stream
    }
}

impl Draw for SmallStream {
    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let z = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }
}

/// FNV-1a.
const fn fnv(text: &str) -> u64 {
    let bytes = text.as_bytes();
    let mut hash = 0xcbf2_9ce4_8422_2325_u64;
    let mut index = 0;
    while index < bytes.len() {
        hash = (hash ^ widen(bytes[index])).wrapping_mul(0x0000_0100_0000_01b3);
        index += 1;
    }
    hash
}

/// `u64::from` in a constant function.
const fn widen(byte: u8) -> u64 {
    u64::from_le_bytes([byte, 0, 0, 0, 0, 0, 0, 0])
}
