//! Model applications, correct and broken, under random faults. The model counts its own outputs,
//! and the verdict must agree with that count.

use std::ops::Range;

use proptest::prelude::*;
use seedlog::error::ErrorCode;

use crate::claim::Kind;
use crate::diagnosis::{Cause, diagnose};
use crate::fault::Action;
use crate::fixtures::*;
use crate::verdict::{Delivery, Reason, Violation, judge};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Design {
    AtLeastOnce,
    Transactional,
    DeadLetters,
    CommitsFirst,
    IgnoresErrors,
    SkipsAfterRetries,
    CommitsOutsideTransaction,
}

const DESIGNS: [Design; 7] = [
    Design::AtLeastOnce,
    Design::Transactional,
    Design::DeadLetters,
    Design::CommitsFirst,
    Design::IgnoresErrors,
    Design::SkipsAfterRetries,
    Design::CommitsOutsideTransaction,
];

/// What happens while one poll is handled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PollFault {
    None,
    KillBeforeSend,
    KillAfterSend,
    /// This many sends fail.
    Errors(u32),
}

struct Model {
    design: Design,
    /// The input of each pass that has no output.
    filtered: Option<usize>,
    builder: Builder,
    instances: usize,
    committed: usize,
    /// The number of readable outputs and dead letters of each input.
    outputs: Vec<usize>,
    dead_letters: Vec<usize>,
}

impl Model {
    fn new(design: Design, filtered: Option<usize>) -> Model {
        let mut builder = Builder::new();
        builder.is_transactional =
            matches!(design, Design::Transactional | Design::CommitsOutsideTransaction);
        Model {
            design,
            filtered,
            builder,
            instances: 1,
            committed: 0,
            outputs: Vec::new(),
            dead_letters: Vec::new(),
        }
    }

    fn kill(&mut self) {
        self.builder.fault(Action::Kill);
        if self.builder.is_transactional {
            self.builder.end(false);
        }
        self.instances += 1;
        self.builder.start(&format!("app#{}", self.instances));
    }

    fn commit(&mut self, offset: usize) {
        self.committed = offset;
        self.builder.commit(offset);
    }

    /// Sends the outputs of a poll. Returns the inputs whose output was written, or `None` if the
    /// application stops.
    fn send(&mut self, inputs: Range<usize>, mut errors: u32) -> Option<Vec<usize>> {
        let attempts = if self.design == Design::SkipsAfterRetries { 3 } else { 1 };
        let mut written = Vec::new();
        let filtered = self.filtered;
        for input in inputs.filter(|input| Some(input % COUNT) != filtered) {
            let failures = errors.min(attempts);
            errors -= failures;
            for _ in 0..failures {
                self.builder.send(input..input + 1, Sent::Rejected(ErrorCode::UnknownServerError));
            }
            if failures < attempts {
                self.builder.send(input..input + 1, Sent::Written);
                written.push(input);
            } else if self.design == Design::DeadLetters {
                self.builder.send_to("dead", input..input + 1, Sent::Written);
                self.dead_letters[input] += 1;
            } else if !matches!(self.design, Design::IgnoresErrors | Design::SkipsAfterRetries) {
                // Outside a transaction, the earlier outputs stay.
                let kept = written.into_iter().filter(|_| !self.builder.is_transactional);
                kept.for_each(|input| self.outputs[input] += 1);
                return None;
            }
        }
        Some(written)
    }

    /// Writes some inputs, and handles all that are not committed.
    fn poll(&mut self, count: usize, poll_fault: PollFault) {
        let end = self.builder.inputs(count).history.inputs().len();
        self.outputs.resize(end, 0);
        self.dead_letters.resize(end, 0);
        let inputs = self.committed..end;
        self.builder.fetch(inputs.clone());
        if self.design == Design::CommitsFirst {
            self.commit(end);
        }
        let errors = if let PollFault::Errors(count) = poll_fault { count } else { 0 };
        let sent =
            if poll_fault == PollFault::KillBeforeSend { None } else { self.send(inputs, errors) };
        let Some(written) = sent else { return self.kill() };
        let is_killed = poll_fault == PollFault::KillAfterSend;
        if self.design == Design::Transactional {
            if is_killed {
                return self.kill();
            }
            self.committed = end;
            self.builder.send_offset(end);
        }
        if self.builder.is_transactional {
            self.builder.end(true);
        }
        written.into_iter().for_each(|input| self.outputs[input] += 1);
        if is_killed {
            self.kill();
        } else if self.committed < end {
            self.commit(end);
        }
    }

    fn expected_delivery(&self, input: usize) -> Delivery {
        match (self.outputs[input], self.dead_letters[input]) {
            _ if Some(input % COUNT) == self.filtered => Delivery::NotJudged(Reason::Filtered),
            (1, _) => Delivery::Delivered,
            (2.., _) => Delivery::Duplicated,
            (0, 1..) => Delivery::Diverted,
            (0, 0) if input < self.committed => Delivery::Lost,
            (0, 0) => Delivery::NotJudged(Reason::Uncommitted),
        }
    }
}

/// Returns the causes that a design can be given for a kind of problem. It never has the others.
fn causes(design: Design, kind: Kind) -> &'static [Cause] {
    match (design, kind) {
        (Design::CommitsFirst, Kind::Lost) => {
            &[Cause::CommitBeforeAck, Cause::CommitBeforeProcessing]
        }
        (Design::IgnoresErrors, Kind::Lost) => &[Cause::IgnoredSendError],
        (Design::SkipsAfterRetries, Kind::Lost) => &[Cause::RetriesExhausted],
        (Design::CommitsOutsideTransaction, Kind::Duplicated) => &[Cause::CommitOutsideTransaction],
        (Design::Transactional | Design::CommitsFirst, _)
        | (_, Kind::Lost | Kind::Changed | Kind::Stuck) => &[],
        (_, Kind::Duplicated) => &[Cause::Reprocessing],
        // A skipped record gets its output when it is delivered again.
        (Design::AtLeastOnce | Design::CommitsOutsideTransaction, Kind::Reordered) => &[],
        (_, Kind::Reordered) => &[Cause::OutOfOrderProcessing, Cause::Unknown],
    }
}

fn poll_fault() -> impl Strategy<Value = PollFault> {
    prop_oneof![
        Just(PollFault::None),
        Just(PollFault::KillBeforeSend),
        Just(PollFault::KillAfterSend),
        (1..5_u32).prop_map(PollFault::Errors),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 1_000, failure_persistence: None, ..ProptestConfig::default()
    })]

    #[test]
    fn the_verdict_and_the_cause_agree_with_the_model(
        design in proptest::sample::select(&DESIGNS),
        filtered in proptest::option::of(0..COUNT),
        polls in proptest::collection::vec((1..6_usize, poll_fault()), 1..8),
    ) {
        let mut normal = Model::new(design, filtered);
        (0..2).for_each(|_| normal.poll(COUNT, PollFault::None));
        let run = &normal.builder.history;
        let baseline = crate::baseline::Baseline::new([run, run], COUNT, destinations()).unwrap();
        let mut model = Model::new(design, filtered);
        polls.into_iter().for_each(|(count, poll_fault)| model.poll(count, poll_fault));
        let history = &model.builder.history;
        let judgment = model.builder.judge(&baseline);
        let expected: Vec<Delivery> =
            (0..history.inputs().len()).map(|it| model.expected_delivery(it)).collect();
        prop_assert_eq!(&judgment.results, &expected);
        prop_assert_eq!(judge(&baseline, history, 0, 0).count(Kind::Lost), 0);
        for kind in Kind::ALL.into_iter().filter(|kind| judgment.count(*kind) > 0) {
            let cause = diagnose(&baseline, history, &judgment, Violation::Claim(kind)).cause;
            prop_assert!(causes(design, kind).contains(&cause), "{kind:?}: {cause:?}");
        }
    }
}
