//! Runs the examples of each cause through the verdict and the diagnosis.

use std::collections::BTreeSet;

use strum::VariantArray as _;

use crate::baseline::Baseline;
use crate::claim::Kind;
use crate::diagnosis::{Cause, Diagnosis, diagnose};
use crate::fault::Action;
use crate::fixtures::{Builder, copier};
use crate::plan::{Case, Position};
use crate::tests::diagnosis::{Row, diagnosis, row};
use crate::trial::{Finished, Job, StoppedContainer};
use crate::verdict::Violation;

type Act = fn(&mut Builder) -> &mut Builder;

/// A history, and the cause that it must get.
pub enum Example {
    Trial(Violation, Row),
    /// One that needs more than a baseline and one trial.
    Other(Cause, fn() -> Diagnosis),
}

pub const fn lost(cause: Cause, baseline: fn() -> Baseline, act: Act) -> Example {
    Example::Trial(Violation::Claim(Kind::Lost), row(cause, baseline, act))
}

pub const fn duplicated(cause: Cause, baseline: fn() -> Baseline, act: Act) -> Example {
    Example::Trial(Violation::Claim(Kind::Duplicated), row(cause, baseline, act))
}

pub const fn reordered(cause: Cause, baseline: fn() -> Baseline, act: Act) -> Example {
    Example::Trial(Violation::Claim(Kind::Reordered), row(cause, baseline, act))
}

pub const fn failed_check(cause: Cause, baseline: fn() -> Baseline, act: Act) -> Example {
    Example::Trial(Violation::Check, row(cause, baseline, act))
}

pub const fn changed(cause: Cause, baseline: fn() -> Baseline, act: Act) -> Example {
    Example::Trial(Violation::Claim(Kind::Changed), row(cause, baseline, act))
}

pub const fn stuck(cause: Cause, baseline: fn() -> Baseline, act: Act) -> Example {
    Example::Trial(Violation::Claim(Kind::Stuck), row(cause, baseline, act))
}

pub fn finished(app: &Builder) -> Finished {
    app.finish(Job { id: 0, case: Case::new(Vec::new(), Position::Middle, true) })
}

/// Explains a loss at a stop, as if reruns had confirmed a cause in the container.
pub fn in_container(cause: Cause, observe: fn(&mut StoppedContainer)) -> Diagnosis {
    let mut app = Builder::new();
    let mut trial = finished(app.inputs(4).fetch(0..4).commit(4).fault(Action::Terminate).exit());
    observe(trial.observations.containers.entry(app.by.name().clone()).or_default());
    let baseline = copier();
    let mut found =
        diagnose(&baseline, &app.history, &app.judge(&baseline), Violation::Claim(Kind::Lost));
    found.narrow_to(cause, &trial);
    found
}

#[test]
fn each_cause_is_reached_by_one_of_its_examples() {
    let mut unreached = BTreeSet::from_iter(Cause::VARIANTS);
    let mut wrong = Vec::new();
    for &cause in Cause::VARIANTS {
        for (index, example) in cause.definition().examples.iter().enumerate() {
            let [expected, found] = match example {
                Example::Trial(violation, row) => [row.cause, diagnosis(row, *violation).cause],
                Example::Other(cause, diagnose) => [*cause, diagnose().cause],
            };
            if found != expected {
                wrong.push(format!("example {index} of {} got {}", cause.id(), found.id()));
            } else if found == cause {
                unreached.remove(&found);
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
    assert!(unreached.is_empty(), "add an example for {unreached:?}");
}

#[test]
fn the_names_in_older_recordings_are_read() {
    let stored = r#"["CommitMovedBackward", "PollIntervalExceeded", "KeyInSeveralPartitions",
        "NewPartitionUnread", "ResetAfterExpiry", "AbortedInputProcessed", "BlockedByBadRecord",
        "PendingEntryNotClaimed"]"#;
    let causes: Vec<Cause> = serde_json::from_str(stored).unwrap();
    assert_eq!(
        Vec::from_iter(causes.into_iter().map(Cause::id)).join(" "),
        "offset-rewound max-poll-interval partitioner new-partition offsets-expired \
         read-uncommitted poison-record pending-entry"
    );
}
