//! Seeded random numbers. Each incarnation of a process owns its generator and never shares it
//! through the driver.

use rand::{Rng as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;

/// A seeded random number generator. It maps raw output to ranges with its own integer arithmetic,
/// so that a dependency upgrade cannot change the results for a seed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rng(ChaCha8Rng);

impl Rng {
    #[must_use]
    pub fn new(seed: [u8; 32]) -> Self {
        Rng(ChaCha8Rng::from_seed(seed))
    }

    /// Creates a generator from a 64-bit seed, for tests and tools.
    #[must_use]
    pub fn from_number(seed: u64) -> Self {
        let mut bytes = [0; 32];
        bytes[..8].copy_from_slice(&seed.to_le_bytes());
        Rng::new(bytes)
    }

    #[must_use]
    pub fn next_u64(&mut self) -> u64 {
        self.0.next_u64()
    }

    /// Returns a number in `0..bound`. Uses the widening multiplication of Lemire (2019) without
    /// the rejection step, so the bias is below `bound / 2^64`.
    ///
    /// # Panics
    /// If `bound` is zero.
    pub fn below(&mut self, bound: u64) -> u64 {
        assert!(bound > 0, "the bound must be positive");
        let wide = u128::from(self.next_u64()) * u128::from(bound);
        u64::try_from(wide >> 64).expect("the high half fits")
    }

    /// Returns a random index in `0..len`.
    pub fn index(&mut self, len: usize) -> usize {
        let bound = u64::try_from(len).expect("a length fits u64");
        usize::try_from(self.below(bound)).expect("an index fits usize")
    }

    /// Returns a random element.
    ///
    /// # Panics
    /// If the slice is empty.
    pub fn pick<T: Clone>(&mut self, of: &[T]) -> T {
        of[self.index(of.len())].clone()
    }

    /// Returns `true` with probability `numerator / denominator`.
    pub fn chance(&mut self, numerator: u64, denominator: u64) -> bool {
        self.below(denominator) < numerator
    }

    /// Returns a random duration in `low..=high`.
    pub fn duration(
        &mut self,
        low: crate::time::Duration,
        high: crate::time::Duration,
    ) -> crate::time::Duration {
        let low = crate::time::nanos(low);
        let high = crate::time::nanos(high);
        crate::time::Duration::from_nanos(low + self.below((high - low).saturating_add(1)))
    }
}
