//! The seeds of trials.
//!
//! The lowest bit says whether the scheduler adds long delays. The others are the *variant*, which
//! also chooses what should differ from one trial to the next, such as the first IDs of a database.

use seedlog_scheduler::policy::has_long_delays;
use seedlog_scheduler::random::derive;

/// It keeps seeds short enough to read.
const VARIANTS: u64 = 500_000_000;
const SEARCH: u64 = 1;
const RERUNS: u64 = 2;
const FURTHER_STARTS: u64 = 3;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Seed(pub u32);

impl Seed {
    /// Successive indexes give successive variants.
    fn new(base: u64, index: usize, has_long_delays: bool) -> Seed {
        let variant = (base % VARIANTS + u64::try_from(index).unwrap_or(0)) % VARIANTS;
        Seed(
            u32::try_from(variant * 2).expect("it is below a billion") + u32::from(has_long_delays),
        )
    }

    /// What is normal does not depend on the seed of the test, and nothing should compete in it.
    pub fn without_faults(index: usize) -> Seed {
        Seed::new(0, index, false)
    }

    pub fn of_search(test_seed: u64, index: usize) -> Seed {
        Seed::new(derive(test_seed, SEARCH), index, true)
    }

    pub fn of_further_start(test_seed: u64, index: usize) -> Seed {
        Seed::new(derive(test_seed, FURTHER_STARTS), index, false)
    }

    /// The first has no long delays, so that its trial survives small changes to the application.
    pub fn of_rerun(test_seed: u64, index: usize) -> Seed {
        Seed::new(derive(test_seed, RERUNS), index, index % 2 == 1)
    }

    pub fn has_long_delays(self) -> bool {
        has_long_delays(self.0.into())
    }

    pub fn variant(self) -> usize {
        usize::try_from(self.0 / 2).unwrap_or(0)
    }
}
