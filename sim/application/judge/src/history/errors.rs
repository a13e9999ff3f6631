//! What the log of an application shows while it runs.

use serde::{Deserialize, Serialize};

/// The errors that a running application has printed so far.
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize)]
pub struct ErrorCounts {
    pub rejected_inputs: usize,
    pub unreachable_brokers: usize,
}

impl std::iter::Sum for ErrorCounts {
    fn sum<I: Iterator<Item = ErrorCounts>>(all: I) -> ErrorCounts {
        all.fold(ErrorCounts::default(), |sum, counts| ErrorCounts {
            rejected_inputs: sum.rejected_inputs + counts.rejected_inputs,
            unreachable_brokers: sum.unreachable_brokers + counts.unreachable_brokers,
        })
    }
}
