//! Finds the one line that would state a finding as intended.

use crate::baseline::Baseline;
use crate::claim::Kind;
use crate::content::{Change, InputIn};
use crate::diagnosis::{Cause, Diagnosis};
use crate::fault::{Action, Class, Fault};
use crate::fields::{field_name, is_status, without_indexes};
use crate::history::Destination;
use crate::intent::{FailureValue, Proposal};
use crate::review::Review;
use crate::rules::fields::is_error_value;
use crate::verdict::Violation;

/// Returns the constant fields of an input that have another value in a trial.
fn changes_of(Review { baseline, trial, .. }: &Review<'_>, input: usize) -> Vec<Change> {
    let normal = InputIn { history: &baseline.history, input: input % baseline.count() };
    let actual = InputIn { history: &trial.history, input };
    let outputs = baseline.judged.iter();
    outputs.flat_map(|output| baseline.content.changed_constants(output, normal, actual)).collect()
}

/// Returns the statement for a changed field that says how the input has ended.
fn reported_outcome(review: &Review<'_>, input: usize) -> Option<Proposal> {
    let trace = &review.trial.history.inputs()[input];
    changes_of(review, input).into_iter().find_map(|Change { destination, path, found, .. }| {
        let field = trace.fields_in(&destination).into_iter().find_map(|it| it.get(&path))?;
        let found = found.filter(|text| {
            // A row has other statuses and flags until it is finished, which no statement may
            // excuse.
            let is_final = destination.table().is_none();
            is_error_value(text)
                || (is_final && (is_status(&path, field) || text.parse::<bool>().is_ok()))
        })?;
        let name = field_name(&path);
        let condition = format!("{destination} reports a failure with {name} = {found}");
        Some(Proposal::new(condition, "diverted", FailureValue::new(&destination, &path, &found)))
    })
}

fn of_change(change: &Change) -> Proposal {
    let Change { destination, path, found, .. } = change;
    match found {
        None if change.is_unfiltered() => {
            let condition = "the filter only leaves out what has not changed";
            Proposal::new(condition, "allow-filtered", destination.option_name())
        }
        Some(value) if !matches!(destination, Destination::Route(_)) => {
            let value = FailureValue::new(destination, path, value);
            Proposal::new("that value is an intended fallback", "diverted", value)
        }
        Some(_) | None => {
            let field = without_indexes(field_name(path));
            Proposal::new("that field may change after a fault", "ignore-field", field)
        }
    }
}

fn of_duplicate(baseline: &Baseline, input: usize, destination: &Destination) -> Option<Proposal> {
    let name = destination.option_name();
    if baseline.has_identical_outputs(input, destination) {
        let condition = format!("the identical outputs in {destination} are intended");
        return Some(Proposal::new(condition, "identical-outputs", name));
    }
    let condition = format!("{destination} may get an input twice, as a log may");
    (baseline.scope.is_repetition_harmful(destination))
        .then(|| Proposal::new(condition, "allow-duplicates", name))
}

/// Returns the statement about faults that a deployment may rule out, or that it handles by hand.
fn of_policy(diagnosis: &Diagnosis, faults: &[Fault]) -> Option<Proposal> {
    if diagnosis.cause == Cause::PoisonRecord {
        let condition = "the service stops at a bad record on purpose";
        return Some(Proposal::new(condition, "skip", diagnosis.cause.id()));
    }
    const CONDITIONS: [(Action, &str); 7] = [
        (Action::AbortedTransactions, "no producer of the input uses transactions"),
        (Action::CompactedInput, "the input is not compacted"),
        (Action::RepeatedInput, "no producer ever sends an input twice"),
        (Action::AddPartitions, "the input never gets more partitions"),
        (Action::NewAddress, "a broker always keeps its host name and port"),
        (Action::ExpireOffsets, "the group is never stopped until its offsets expire"),
        (Action::Retention, "the group never falls behind the retention of its input"),
    ];
    let mut actions =
        faults.iter().map(|fault| fault.action).filter(|it| it.class() != Class::Load);
    let action = actions.next().filter(|_| actions.next().is_none())?;
    let (_, condition) = CONDITIONS.into_iter().find(|(known, _)| *known == action)?;
    Some(Proposal::new(condition, "skip", action.name()))
}

/// `faults` are those to which the finding was reduced.
pub fn propose(review: &Review<'_>, diagnosis: &Diagnosis, faults: &[Fault]) -> Option<Proposal> {
    let Review { baseline, judgment, .. } = review;
    let of_violation = || match diagnosis.violation {
        Violation::Claim(Kind::Lost) => reported_outcome(review, diagnosis.input?),
        Violation::Claim(Kind::Changed) => {
            let mut changes = judgment.changes.iter();
            let change = changes.find(|change| change.input == diagnosis.input)?;
            reported_outcome(review, change.input?).or_else(|| Some(of_change(change)))
        }
        Violation::Claim(Kind::Duplicated) if judgment.forbidden.is_empty() => {
            let mut problems = judgment.of(Kind::Duplicated);
            let problem = problems.find(|problem| Some(problem.input) == diagnosis.input)?;
            of_duplicate(baseline, problem.input, &problem.destination)
        }
        Violation::Recovery if baseline.scope.max_recovery.is_none() => {
            let minutes = review.late_recovery()?.time.as_secs() / 60 + 1;
            Some(Proposal::new("that wait is intended", "claim", format!("recovery<={minutes}m")))
        }
        Violation::Claim(Kind::Duplicated | Kind::Reordered | Kind::Stuck)
        | Violation::Invariant(_)
        | Violation::Check
        | Violation::Copies
        | Violation::Recovery => None,
    };
    of_policy(diagnosis, faults).or_else(of_violation)
}
