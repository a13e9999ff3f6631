//! Keeps a race between threads from being reported as the cause `highest-offset`.
//!
//! Both lose an input among concurrent workers. If no request for that input was seen, nothing
//! shows that it was unfinished at the commit: the pauses of the seed may instead have made another
//! thread overwrite its result.

use crate::diagnosis::{Cause, Diagnosis};
use crate::trial::{Finished, Seed};

/// Returns whether such a race explains a trial as well as its diagnosis does.
pub fn is_possible(diagnosis: &Diagnosis, trial: &Finished) -> bool {
    let (Some(input), Some(instance)) = (diagnosis.input, &diagnosis.instance) else {
        return false;
    };
    let conditions = trial.observations.clock.conditions;
    diagnosis.cause == Cause::HighestOffset
        && conditions.is_some_and(|conditions| Seed(conditions.seed).has_long_delays())
        && trial.history.batches_of(input).all(|batch| batch.by != *instance)
        && trial.history.calls_of(input).all(|call| call.by != *instance)
}

/// Makes the cause of a confirmed finding unknown in that case. Until then, the confirmation needs
/// the cause to choose the faults that tell the two apart.
pub fn withdraw_cause(diagnosis: &mut Diagnosis, trial: &Finished) {
    if is_possible(diagnosis, trial) {
        diagnosis.withdraw_cause();
    }
}
