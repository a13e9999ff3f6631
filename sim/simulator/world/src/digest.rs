//! The rolling 128-bit hash of a run.

use std::hash::{Hash, Hasher};

use seedlog::ids::{ConnId, CorrelationId};
use seedlog::machine::{Effect, Input};
use seedlog::message::{Request, Response};

/// A hash of everything that a world has delivered so far, in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Digest {
    low: u64,
    high: u64,
}

const FIRST: u64 = 0x9e37_79b9_7f4a_7c15;
const SECOND: u64 = 0xd6e8_feb8_6659_fd93;
const THIRD: u64 = 0xff51_afd7_ed55_8ccd;

impl Default for Digest {
    fn default() -> Self {
        Digest { low: FIRST, high: SECOND }
    }
}

impl Digest {
    #[must_use]
    pub fn value(self) -> u128 {
        (u128::from(self.high) << 64) | u128::from(self.low)
    }

    /// Adds a value to the digest. Its `Hash` must not depend on addresses or on the platform.
    pub fn absorb(&mut self, value: &impl Hash) {
        let mut step = DigestStep::default();
        value.hash(&mut step);
        self.join(step);
    }

    /// Adds the hash of one step to the digest.
    #[inline]
    pub(super) fn join(&mut self, step: DigestStep) {
        let DigestStep { first, second } = step;
        let low = fold(self.low ^ first, FIRST) ^ self.high.rotate_left(32);
        let high = fold(self.high ^ second, SECOND).wrapping_add(self.low.rotate_left(23));
        self.low = fold(low ^ second, SECOND);
        self.high = fold(high ^ first, FIRST);
    }
}

/// Returns the low and high halves of the 128-bit product.
#[inline]
fn multiply(word: u64, by: u64) -> (u64, u64) {
    let product = u128::from(word) * u128::from(by);
    let low = u64::try_from(product & u128::from(u64::MAX)).expect("masked to 64 bits");
    (low, u64::try_from(product >> 64).expect("the high half fits"))
}

/// XORs the halves of the product, so that every output bit depends on every bit of `word`.
#[inline]
fn fold(word: u64, by: u64) -> u64 {
    let (low, high) = multiply(word, by);
    low ^ high
}

/// The 128-bit hash of one step. Each step starts from a constant, so the CPU can overlap the
/// hashing of consecutive steps.
pub(super) struct DigestStep {
    first: u64,
    second: u64,
}

impl Default for DigestStep {
    fn default() -> Self {
        DigestStep { first: FIRST, second: SECOND }
    }
}

impl DigestStep {
    /// Hashes an input. The `content_hash` of a message is computed here if it is
    /// `None`.
    pub(super) fn input(&mut self, input: &Input, content_hash: Option<ContentHash>) {
        match input {
            Input::Request { from, correlation, request } => {
                self.request(
                    *from,
                    *correlation,
                    content_hash.unwrap_or_else(|| ContentHash::of_request(request)),
                );
            }
            Input::Response { conn, correlation, response } => {
                self.response(
                    *conn,
                    *correlation,
                    content_hash.unwrap_or_else(|| ContentHash::of_response(response)),
                );
            }
            Input::Wake
            | Input::Opened { .. }
            | Input::Closed { .. }
            | Input::Flushed { .. }
            | Input::Saved { .. }
            | Input::Loaded { .. }
            | Input::Lost { .. }
            | Input::LostFile { .. }
            | Input::Call { .. }
            | Input::Identified { .. } => input.hash(self),
        }
    }

    /// Hashes an effect other than a message.
    pub(super) fn effect(&mut self, effect: &Effect) {
        effect.hash(self);
    }

    /// Hashes a sent or received request.
    #[inline]
    pub(super) fn request(
        &mut self,
        conn: ConnId,
        correlation: CorrelationId,
        content_hash: ContentHash,
    ) {
        self.message(1, conn, correlation, content_hash);
    }

    /// Hashes a sent or received response.
    #[inline]
    pub(super) fn response(
        &mut self,
        conn: ConnId,
        correlation: CorrelationId,
        content_hash: ContentHash,
    ) {
        self.message(2, conn, correlation, content_hash);
    }

    /// Hashes a message. `kind` is shifted above enum discriminants, so that it cannot collide with
    /// other inputs.
    #[inline]
    fn message(
        &mut self,
        kind: u64,
        conn: ConnId,
        correlation: CorrelationId,
        content_hash: ContentHash,
    ) {
        self.word((kind << 32) | u64::from(correlation.0));
        self.word(conn.0);
        self.word(content_hash.first);
        self.word(content_hash.second);
    }

    /// Hashes one word. The step is almost reversible: [`THIRD`] is so close to 2^64 that the high
    /// half of the product nearly determines `first`, and the low half then follows from the new
    /// `first`.
    #[inline]
    fn word(&mut self, word: u64) {
        let (low, high) = multiply(self.first ^ word, THIRD);
        self.first = low ^ self.second;
        self.second = high;
    }

    /// Hashes two words in parallel, for byte slices.
    #[inline]
    fn two_words(&mut self, one: u64, other: u64) {
        let (low, high) = multiply(self.first ^ one, THIRD);
        let (other_low, other_high) = multiply(self.second ^ other, SECOND);
        self.first = low ^ other_high;
        self.second = high ^ other_low;
    }
}

/// The hash of a message's content, computed once, when it is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ContentHash {
    first: u64,
    second: u64,
}

/// The methods that are not generic are compiled in this crate, which is optimized for speed.
impl ContentHash {
    pub(super) const NONE: ContentHash = ContentHash { first: FIRST, second: SECOND };

    pub(super) fn of_request(request: &Request) -> Self {
        ContentHash::of(request)
    }

    pub(super) fn of_response(response: &Response) -> Self {
        ContentHash::of(response)
    }

    fn of(content: &impl Hash) -> Self {
        let mut step = DigestStep::default();
        content.hash(&mut step);
        ContentHash { first: step.first, second: step.second }
    }
}

impl std::fmt::Display for Digest {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:032x}", self.value())
    }
}

impl Hasher for DigestStep {
    fn finish(&self) -> u64 {
        self.first ^ self.second
    }

    #[inline]
    fn write(&mut self, bytes: &[u8]) {
        let word = |bytes: &[u8]| u64::from_le_bytes(bytes.try_into().expect("eight bytes"));
        let (pairs, rest) = bytes.as_chunks::<16>();
        for pair in pairs {
            self.two_words(word(&pair[..8]), word(&pair[8..]));
        }
        let (words, rest) = rest.as_chunks::<8>();
        for bytes in words {
            self.word(word(bytes));
        }
        if !rest.is_empty() {
            self.word(rest.iter().rfold(0, |last, byte| (last << 8) | u64::from(*byte)));
        }
    }

    #[inline]
    fn write_u8(&mut self, i: u8) {
        self.word(u64::from(i));
    }

    #[inline]
    fn write_u16(&mut self, i: u16) {
        self.word(u64::from(i));
    }

    #[inline]
    fn write_u32(&mut self, i: u32) {
        self.word(u64::from(i));
    }

    #[inline]
    fn write_u64(&mut self, i: u64) {
        self.word(i);
    }

    #[inline]
    fn write_usize(&mut self, i: usize) {
        self.word(u64::try_from(i).expect("a usize fits 64 bits"));
    }

    /// A derived `Hash` writes an enum discriminant as an `isize`.
    #[inline]
    fn write_isize(&mut self, i: isize) {
        self.write_usize(i.cast_unsigned());
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use seedlog::error::ErrorCode;
    use seedlog::message::Response;
    use seedlog::message::cluster::BrokerHeartbeatResponse;

    use super::*;

    fn of(value: impl Hash) -> u128 {
        let mut digest = Digest::default();
        digest.absorb(&value);
        digest.value()
    }

    fn are_distinct(mut all: Vec<u128>) -> bool {
        let count = all.len();
        all.sort_unstable();
        all.dedup();
        all.len() == count
    }

    #[test]
    fn every_bit_and_every_length_counts() {
        assert!(are_distinct((0..64).map(|bit| of(1_u64 << bit)).collect()));
        assert!(are_distinct((0..64).map(|bit| of((7_u8, 1_u64 << bit, 9_u64))).collect()));
        assert!(are_distinct((0..100).map(|len| of(vec![0_u8; len])).collect()));
        assert!(are_distinct((0..100).map(|len| of((vec![0_u8; len], 0_u8))).collect()));
        let variants = [0_isize, 1, 65_534, 65_535, 65_536, -1];
        assert!(are_distinct(variants.map(of).into()));
    }

    #[test]
    fn a_precomputed_content_hash_gives_the_same_result() {
        let response = |caught_up| {
            let response = BrokerHeartbeatResponse {
                error: ErrorCode::None,
                caught_up,
                fenced: false,
                should_shutdown: false,
            };
            Arc::new(Response::BrokerHeartbeat(response))
        };
        let of = |content: &Arc<Response>, content_hash| {
            let mut step = DigestStep::default();
            let conn = ConnId(1);
            let correlation = CorrelationId(2);
            let response = Arc::clone(content);
            step.input(&Input::Response { conn, correlation, response }, content_hash);
            (step.first, step.second)
        };
        let one = response(true);
        let other = response(false);
        assert_eq!(of(&one, None), of(&one, Some(ContentHash::of(&one))));
        assert_ne!(of(&one, None), of(&other, None));
    }

    #[test]
    fn order_counts_and_halves_are_independent() {
        assert_ne!(of((1_u64, 2_u64)), of((2_u64, 1_u64)));
        let both = |number: u64| [of(number) & u128::from(u64::MAX), of(number) >> 64];
        assert!(are_distinct((0..1_000).flat_map(both).collect()));
    }
}
