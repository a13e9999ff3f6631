//! Describes a recovery that was late or never came. The history shows no cause for either.

use super::{Diagnosis, outline};
use crate::health::LastingFailure;
use crate::history::describe_duration;
use crate::recovery::RecoveryTime;
use crate::trial::Finished;
use crate::verdict::Violation;

pub fn diagnose_recovery(trial: &Finished, recovery: &RecoveryTime) -> Diagnosis {
    let time = describe_duration(recovery.time);
    let summary = format!("the application needed {time} to catch up");
    let timeline = outline(&trial.history, trial.time_of(recovery.round));
    let advice = if recovery.time > recovery.explained {
        "look in its log for a long backoff, poll timeout or blocking call"
    } else {
        "lower session.timeout.ms, transaction.timeout.ms or the backoff, or raise the bound"
    };
    Diagnosis {
        fix: format!("{}; {advice}", recovery.describe_explained()),
        ..Diagnosis::of_explanation(Violation::Recovery, summary, timeline, None)
    }
}

pub fn diagnose_lasting_failure(trial: &Finished, failure: &LastingFailure) -> Diagnosis {
    let timeline = outline(&trial.history, trial.time_of(failure.round));
    let fix = "look in its log for a connection, a session or a circuit breaker that stays broken; \
               create it again after an error, or exit";
    Diagnosis {
        fix: fix.into(),
        count: crate::number(failure.failed.len()),
        input: failure.failed.first().copied(),
        ..Diagnosis::of_explanation(Violation::Recovery, failure.to_string(), timeline, None)
    }
}
