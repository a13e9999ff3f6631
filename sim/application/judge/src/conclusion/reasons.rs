//! The reasons in the trials with faults for which a test cannot hold.

use seedlog_catalog::text::counted;
use strum::VariantArray as _;

use super::Undecided;
use crate::baseline::Baseline;
use crate::coverage::{Coverage, DeadEnd, Entry, Example, Status, TrialDoubt, round_at};
use crate::fault::{Class, Fault, describe_all, main_fault};
use crate::number;
use crate::trial::End;
use crate::undecided::{ReasonId, UndecidedReason};

/// Returns why a search without a failure shows too little, if it does.
pub fn undecided_by_coverage(coverage: &Coverage) -> Option<Undecided> {
    let covered = number(coverage.entries.iter().filter(|entry| entry.status.is_covered()).count());
    let essential = coverage.entries.iter().filter(|entry| entry.is_required());
    let needed = essential.filter(|entry| !(coverage.is_quick && entry.lacked_time()));
    let missing: Vec<&Entry> = needed.filter(|entry| !entry.status.is_covered()).collect();
    let is_stalled = |entry: &&Entry| {
        matches!(entry.status, Status::Stalled(_)) || (coverage.is_quick && entry.was_inconclusive)
    };
    if let Some(example) = &coverage.stalled_without_faults {
        let reason = why_stalled(example).prefixed("in a further trial without faults, ");
        return Some(Undecided { example: Some(example.clone()), ..Undecided::new(reason) });
    }
    // With more than a quarter stalled, the covered faults are not representative.
    if let Some(example) = &coverage.stalled
        && (coverage.stalled_trials * 3 > covered || missing.iter().any(is_stalled))
    {
        let stalled = counted(coverage.stalled_trials, "trial");
        let reason = why_stalled(example)
            .prefixed(&format!("{stalled} stalled; after {}, ", describe_all(example.faults())));
        return Some(Undecided { example: Some(example.clone()), ..Undecided::new(reason) });
    }
    let reason = match missing
        .iter()
        .find(|entry| matches!(entry.status, Status::Missed(_)))
        .or(missing.first())
    {
        Some(Entry { case, status, .. }) => {
            let required: Vec<Fault> =
                case.faults.iter().filter(|fault| !fault.is_optional()).cloned().collect();
            let faults = if required.is_empty() { &case.faults } else { &required };
            let advice = if *status == Status::Waiting && coverage.is_quick {
                "raise --budget".into()
            } else if *status == Status::Waiting {
                "raise --budget, or split the test with --shard".into()
            } else {
                let name = main_fault(faults).map_or("", |fault| fault.action.name());
                format!("to accept that, pass --skip {name}")
            };
            let id = if let Status::Missed(miss) = status {
                miss.id()
            } else if let Status::Stalled(_) = status {
                ReasonId::InputsNotJudged
            } else {
                ReasonId::BudgetTooShort
            };
            id.with(format!(
                "{} could not be tested, such as \"{}\": {}; {advice}",
                counted(number(missing.len()), "essential fault"),
                describe_all(faults),
                status.detail()
            ))
        }
        None if coverage.entries.is_empty() => ReasonId::NoFaultApplies.with(
            "no fault applies to this test; choose other classes with --faults, or leave out less \
             with --skip or --shard",
        ),
        None if covered == 0 => {
            ReasonId::BudgetTooShort.with("no fault was tested in time; raise --budget")
        }
        None => return None,
    };
    let example = coverage
        .missed
        .clone()
        .filter(|_| missing.iter().any(|entry| entry.status != Status::Waiting));
    let first = missing.first().filter(|_| example.is_none());
    let faults = first.map(|entry| entry.case.faults.clone()).unwrap_or_default();
    Some(Undecided { example, faults, ..Undecided::new(reason) })
}

fn why_stalled(example: &Example) -> UndecidedReason {
    match &example.trial.end {
        End::Stalled(reason) => reason.clone(),
        End::Aborted(progress) => ReasonId::OutOfTime.with(progress),
        End::Settled => ReasonId::InputsNotJudged.with("some inputs could not be judged"),
    }
}

/// Returns a reason if a trial had an unknown write, or inputs ended in a topic of unknown purpose.
pub fn undecided_by_judgment(coverage: &Coverage) -> Option<Undecided> {
    let doubts = [
        &coverage.extra_success,
        &coverage.unfinished_rule,
        &coverage.unknown_write,
        &coverage.incomplete_broadcast,
    ];
    if let Some(TrialDoubt { reason, example }) = doubts.into_iter().flatten().next() {
        let refused_at = example.trial.history.refused_at;
        let round = refused_at.map_or(example.round, |at| round_at(&example.trial.rounds, at));
        return Some(Undecided {
            example: Some(Example { round, ..example.clone() }),
            faults: example.trial.faults_in(0..=round),
            ..Undecided::new(reason.clone())
        });
    }
    if let Some(example) = &coverage.failed_check {
        let reason = ReasonId::CheckFailed.with(format!(
            "after {}, the check command {}; that proves no violation, because it could not run, \
             or does not know which inputs have arrived",
            describe_all(example.faults()),
            example.trial.history.check_failure().unwrap_or("failed")
        ));
        return Some(Undecided { example: Some(example.clone()), ..Undecided::new(reason) });
    }
    let DeadEnd { destination, example } = coverage.dead_end.as_ref()?;
    let Some(topic) = destination.topic() else {
        let reason = ReasonId::EndedInTable.with(format!(
            "after {}, inputs went to {destination} instead of their output, although no write \
             for them had failed; look at how the application treats a redelivery",
            describe_all(example.faults())
        ));
        return Some(Undecided { example: Some(example.clone()), ..Undecided::new(reason) });
    };
    let reason = ReasonId::EndedInTopic.with(format!(
        "after {}, inputs went to {topic}; the application read them from there, and wrote no \
         output; they are lost unless that is a dead-letter topic, in which case add it to \
         --output",
        describe_all(example.faults())
    ));
    Some(Undecided { example: Some(example.clone()), ..Undecided::new(reason) })
}

/// Returns a reason if one of some classes has no covered fault. One to which no fault applies
/// counts only if the user has named it, and not just all classes.
pub fn untested_class(coverage: &Coverage, classes: &[Class]) -> Option<Undecided> {
    let planned =
        |class: Class| coverage.planned().filter(move |entry| entry.case.class() == class);
    let mut untested =
        classes.iter().filter(|class| !planned(**class).any(|entry| entry.status.is_covered()));
    if let Some(class) = untested.clone().find(|class| planned(**class).next().is_some()) {
        return Some(Undecided::new(ReasonId::BudgetTooShort.with(format!(
            "no fault of the class {} was tested; raise --budget, or remove it from --faults",
            class.name()
        ))));
    }
    let has_all = Class::VARIANTS.iter().all(|class| classes.contains(class));
    let class = untested.next().filter(|_| !has_all)?.name();
    let reason =
        format!("no fault of the class {class} applies to this test; remove it from --faults");
    Some(Undecided::new(ReasonId::NoFaultApplies.with(reason)))
}

/// Returns a reason if the claim `recovery` could not have failed.
pub fn untested_recovery(baseline: &Baseline, coverage: &Coverage) -> Option<UndecidedReason> {
    (baseline.scope.max_recovery.is_some() && coverage.longest_recovery.is_none()).then(|| {
        ReasonId::NoFaultApplies.with(
            "no recovery was measured; choose a class with failures in --faults, or remove the \
             claim recovery",
        )
    })
}

/// Returns a reason if a replay has settled without deciding all its inputs.
pub fn unjudged_replay(coverage: &Coverage) -> Option<Undecided> {
    let example = coverage.stalled.clone().filter(|example| example.trial.end == End::Settled)?;
    let reason = "after the faults, some inputs could not be judged; raise --idle";
    Some(Undecided {
        example: Some(example),
        ..Undecided::new(ReasonId::InputsNotJudged.with(reason))
    })
}
