//! Judges the recorded tests of real processes in `corpus/`. `scripts/record-corpus` writes them.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use proptest::prelude::*;
use proptest::sample::Index;
use seedlog_run::run::Verdict;

use super::{Problem, Recording};
use crate::baseline::Baseline;
use crate::claim::Kind;
use crate::diagnosis::RequestType;
use crate::history::{Check, Destination};
use crate::results::Finding;
use crate::rules::Rule;
use crate::trial::{End, Finished};
use crate::undecided::ReasonId;

pub struct Case {
    pub name: String,
    pub recording: Recording,
}

fn directory() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("corpus")
}

pub static CASES: LazyLock<Vec<Case>> = LazyLock::new(|| {
    let entries = directory().join("trials").read_dir().unwrap();
    let paths: BTreeSet<PathBuf> = entries.map(|entry| entry.unwrap().path()).collect();
    let read = |path: &PathBuf| Case {
        name: path.file_stem().unwrap().to_string_lossy().into(),
        recording: Recording::open(path).unwrap(),
    };
    paths.iter().map(read).collect()
});

impl Case {
    fn expected_cause(&self) -> Option<&str> {
        self.name.strip_prefix("cause-")?.strip_suffix("-buggy")
    }

    pub fn expected_verdict(&self) -> Verdict {
        match self.name.rsplit('-').next() {
            Some("fixed") => Verdict::Held,
            Some("buggy") => Verdict::Violated,
            _ => Verdict::Undecided,
        }
    }
}

fn passing_cases() -> impl Iterator<Item = &'static Case> {
    CASES.iter().filter(|case| case.expected_verdict() == Verdict::Held)
}

#[test]
fn each_recorded_test_keeps_its_model_its_verdict_and_its_cause() {
    assert!(CASES.len() >= 80);
    let mut settings = insta::Settings::clone_current();
    settings.set_snapshot_path(directory().join("snapshots"));
    settings.set_prepend_module_to_snapshot(false);
    settings.set_omit_expression(true);
    let mut untested = Vec::from_iter(Rule::ALL.iter().filter(|it| it.name_condition().is_none()));
    for case in &*CASES {
        let outcome = case.recording.judge(&|_, _| {}).unwrap();
        assert_eq!(outcome.verdict, case.expected_verdict(), "{}: {}", case.name, outcome.text());
        let json = outcome.json();
        if let Some(expected) = case.expected_cause() {
            assert_eq!(json["cause"], expected, "{}", outcome.text());
        }
        let mut lines = vec![format!("verdict: {}, cause: {}", json["verdict"], json["cause"])];
        for choice in json["model"].as_array().into_iter().flatten() {
            let [name, role, rule] =
                ["name", "role", "rule"].map(|key| choice[key].as_str().unwrap());
            lines.push(format!("{name}: {role} ({rule})"));
            untested.retain(|other| other.id() != rule);
        }
        for Finding { diagnosis, trial, .. } in case.recording.results(&|_, _| {}).unwrap().findings
        {
            let requests = diagnosis.decisive_requests(&trial.history).into_iter();
            lines.extend(requests.map(|request| match request.kind {
                RequestType::Commit => format!("decisive: the commit of {}", request.by),
                RequestType::Send(topic) => {
                    format!("decisive: the send of {} to {topic}", request.by)
                }
                RequestType::Call(operation) => format!("decisive: {operation} of {}", request.by),
            }));
        }
        let snapshot = format!("{}\n\n{}", lines.join("\n"), outcome.text());
        settings.bind(|| insta::assert_snapshot!(case.name.as_str(), snapshot));
    }
    assert!(untested.is_empty(), "record a case for each of the rules {untested:?}");
}

/// Removes what a committed input has in one destination. Returns whether that breaks a claim.
fn remove_output(baseline: &Baseline, trial: &mut Finished, choice: Index) -> bool {
    let history = &mut trial.history;
    let mut outputs: Vec<(usize, &Destination)> = Vec::new();
    for (input, trace) in history.inputs().iter().enumerate().take(trial.settled) {
        // A copy that is refused after a conflict needs only the output that says so.
        if baseline.refused_copies(history, input).contains(&input) {
            continue;
        }
        let is_committed =
            if trace.submission.is_some() { trace.is_accepted() } else { history.is_passed(input) };
        let reached = baseline.judged.iter().filter(|output| !trace.arrivals(output).is_empty());
        outputs.extend(reached.filter(|_| is_committed).map(|output| (input, output)));
    }
    if outputs.is_empty() || Kind::Lost.bound(&baseline.scope.claims).is_none() {
        return false;
    }
    let (input, destination) = *choice.get(&outputs);
    let trace = &mut history.inputs_mut()[input];
    trace.rows.remove(destination);
    trace.records.retain(|record| destination.topic() != Some(&record.partition.topic));
    true
}

#[test]
fn an_accepted_copy_needs_its_output_although_another_was_refused() {
    let case = CASES.iter().find(|case| case.name == "copies-refusal-in-response-fixed").unwrap();
    let decisions = Destination::Table("decisions".into());
    // In trial 4, copy 18 was refused, and copy 20 in the runs without faults. Trial 2 has no
    // fault, and so no entry in the plan.
    for (id, input) in [(4, 19), (4, 20), (2, 4)] {
        let outcome = case.recording.judge(&|_, trial| {
            if trial.id == id {
                assert!(trial.history.inputs_mut()[input].rows.remove(&decisions).is_some());
            }
        });
        assert_ne!(outcome.unwrap().verdict, Verdict::Held, "input {input}");
    }
}

fn add_failed_check(trial: &mut Finished) {
    let inputs = trial.history.inputs().len();
    trial.history.observed.checks.push(Check {
        started: trial.ended,
        ended: trial.ended,
        inputs,
        failure: Some("exited with code 1".into()),
        exit_code: Some(1),
        errors: Vec::new(),
    });
}

proptest! {
    // Each case changes every recording that holds.
    #![proptest_config(ProptestConfig {
        cases: 2,
        max_shrink_iters: 0,
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn removing_an_output_of_a_committed_input_never_leaves_a_pass(run: Index, output: Index) {
        let mut changed = 0;
        let mut passes = Vec::new();
        for Case { name, recording } in passing_cases() {
            let chosen = *run.get(&recording.search.counted);
            let is_removed = Cell::new(false);
            let outcome = recording.judge(&|baseline, trial| {
                if let Some(baseline) = baseline.filter(|_| trial.id == chosen) {
                    is_removed.set(remove_output(baseline, trial, output));
                }
            });
            passes.extend((is_removed.get() && outcome?.verdict == Verdict::Held).then_some(name));
            changed += usize::from(is_removed.get());
        }
        prop_assert!(passes.is_empty(), "{passes:?}");
        // Aggregations have no output for a single input.
        prop_assert!(10 * changed > 8 * passing_cases().count());
    }

    #[test]
    fn adding_a_failed_check_never_leaves_a_pass(run: Index) {
        let mut passes = Vec::new();
        for (number, Case { name, recording }) in passing_cases().enumerate() {
            let search = &recording.search;
            let mut trials = [&search.normal_runs[..], &search.counted].concat();
            // A check with a fixed total has already failed where the inputs were repeated.
            trials.retain(|id| {
                let checks = &recording.trials[id].history.observed.checks;
                checks.last().is_none_or(|check| check.failure.is_none())
            });
            // A run that was stopped early was never at rest.
            trials.retain(|id| !matches!(recording.trials[id].end, End::Aborted(_)));
            let chosen = trials[(run.index(trials.len()) + number) % trials.len()];
            let outcome = recording.judge(&|_, trial| {
                if trial.id == chosen {
                    add_failed_check(trial);
                }
            });
            passes.extend((outcome?.verdict == Verdict::Held).then_some((name, chosen)));
        }
        prop_assert!(passes.is_empty(), "{passes:?}");
    }
}

#[test]
fn a_reason_keeps_its_identifier_and_an_older_one_is_still_read() {
    let end = End::Stalled(ReasonId::NoOutput.with("it (a: \"b\") stalled"));
    assert_eq!(ron::from_str(&ron::to_string(&end).unwrap()), Ok(end));
    let older = End::Stalled(ReasonId::OldRecording.with("it stalled"));
    assert_eq!(ron::from_str("Stalled(\"it stalled\")"), Ok(older));
}

#[test]
fn a_recording_that_is_cut_or_has_a_later_version_is_refused() {
    let bytes = std::fs::read(directory().join("trials/side-log-fixed.trials")).unwrap();
    for length in (0..bytes.len()).step_by(bytes.len() / 20).chain([bytes.len() - 1]) {
        assert!(Recording::read(&bytes[..length]).is_err(), "{length}");
    }
    assert!(matches!(Recording::read(&b"seedlog trials 2\n"[..]), Err(Problem::Version(_))));
}
