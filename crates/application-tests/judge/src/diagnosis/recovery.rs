//! Describes a recovery that took longer than the user allows. The history shows no cause for it.

use super::{Diagnosis, outline};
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
