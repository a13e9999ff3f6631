//! Describes a recovery that was late or never came. The history shows no cause for either.

use super::{Diagnosis, outline};
use crate::fault::Action;
use crate::health::LastingFailure;
use crate::history::describe_duration;
use crate::recovery::RecoveryTime;
use crate::trial::Finished;
use crate::verdict::Violation;

pub fn diagnose_recovery(trial: &Finished, recovery: &RecoveryTime) -> Diagnosis {
    let time = describe_duration(recovery.time);
    let summary = format!("the application needed {time} to catch up");
    let timeline = outline(&trial.history, trial.time_of(recovery.round));
    Diagnosis {
        fix: format!("{}; {}", recovery.describe_explained(), advice(recovery)),
        ..Diagnosis::of_explanation(Violation::Recovery, summary, timeline, None)
    }
}

fn advice(recovery: &RecoveryTime) -> &'static str {
    if recovery.time > recovery.explained {
        "look in its log for a long backoff, poll timeout or blocking call"
    } else if recovery.faults.iter().any(|fault| fault.action == Action::AddPartitions) {
        "a consumer finds a new partition at its next metadata refresh; lower metadata.max.age.ms, \
         or topic.metadata.refresh.interval.ms in librdkafka, or raise the bound"
    } else {
        "lower session.timeout.ms, transaction.timeout.ms or the backoff, or raise the bound"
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

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::fault::Fault;

    #[test]
    fn the_advice_names_the_setting_that_the_application_has_waited_for() {
        let after = |action| {
            advice(&RecoveryTime {
                round: 0,
                time: Duration::from_mins(4),
                explained: Duration::from_mins(20),
                faults: vec![Fault::without_request(action, "app")],
            })
        };
        assert!(after(Action::AddPartitions).contains("lower metadata.max.age.ms"));
        assert!(after(Action::Kill).contains("lower session.timeout.ms"));
    }
}
