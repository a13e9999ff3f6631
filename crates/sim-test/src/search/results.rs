//! What a test has found out, and the reasons why it cannot hold. A recording gives the same.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::accept::Matches;
use super::{Measurement, Suspect, Times};
use crate::baseline::Baseline;
use crate::blind_spots::blind_spots;
use crate::clock::ClockKind;
use crate::code::Threads;
use crate::coverage::{Coverage, Example};
use crate::diagnosis::Diagnosis;
use crate::discovery::{TopicChoice, TopicsSeen};
use crate::fault::Fault;
use crate::report::{
    ClassTable, Settings, undecided_by_coverage, undecided_by_judgment, unknown_topics,
    unsatisfied_invariants,
};
use crate::scope::Scope;
use crate::trial::End;
use crate::trial::Finished;
use crate::undecided::{ReasonId, UndecidedReason};
use crate::verdict::unjudged_alternatives;

/// What a baseline is derived from.
#[derive(Clone, Deserialize, Serialize)]
pub struct BaselineSource {
    /// The IDs of the two trials.
    pub runs: [usize; 2],
    pub count: usize,
    pub scope: Scope,
    pub sampled_servers: Vec<SocketAddr>,
}

impl BaselineSource {
    pub fn add_servers_to(&self, baseline: &mut Baseline) {
        for server in &self.sampled_servers {
            baseline.inventory.add_unobserved(*server, &self.scope);
        }
    }
}

/// The discovered topics as the report shows them.
#[derive(Clone, Deserialize, Serialize)]
pub struct Topics {
    pub summary: Option<String>,
    pub json: String,
}

impl Topics {
    pub fn of(choice: &TopicChoice) -> Topics {
        Topics { summary: choice.summary(), json: choice.json().to_string() }
    }
}

/// A failure with its reruns.
#[derive(Clone, Debug)]
pub struct Finding {
    pub diagnosis: Diagnosis,
    pub trial: Finished,
    pub faults: Vec<Fault>,
    pub reruns: Reruns,
    /// The IDs of the trials that it rests on.
    pub evidence: Vec<usize>,
    pub found_after: Duration,
    /// The longest time for which the application was idle after the failure, in any trial.
    pub waited: Duration,
    pub measurement: Measurement,
    pub threads: Threads,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub struct Reruns {
    pub count: usize,
    pub reproduced: usize,
    /// Those that stalled, or in which a fault had no effect.
    pub without_result: usize,
    /// Those that reproduced it with the most frequent affected input.
    pub with_same_input: usize,
}

/// Why a test can neither hold nor fail, with the trial that shows it.
pub struct Undecided {
    pub reason: UndecidedReason,
    pub example: Option<Example>,
    /// The faults for the replay file, unless they are those of that trial's round.
    pub faults: Vec<Fault>,
    /// What was seen, each with an option that may help.
    pub hints: Vec<String>,
}

impl Undecided {
    pub const fn new(reason: UndecidedReason) -> Undecided {
        Undecided { reason, example: None, faults: Vec::new(), hints: Vec::new() }
    }
}

/// Everything that a test has found out.
#[derive(Default)]
pub struct Results {
    pub baseline: Option<Baseline>,
    pub source: Option<BaselineSource>,
    /// The IDs of all runs without faults with the chosen form of the inputs.
    pub normal_runs: Vec<usize>,
    /// Whether the check passes only after exactly the user's inputs.
    pub has_fixed_check: bool,
    /// The IDs of the trials in the coverage, in the order in which they were added.
    pub counted: Vec<usize>,
    /// Why faults or topics were not tested.
    pub doubts: Vec<UndecidedReason>,
    /// A failure that any trial has shown, even one that was repeated or replaced.
    pub first_failure: Option<UndecidedReason>,
    pub is_interrupted: bool,
    /// The files that all trials share, if there are any.
    pub shared_files: Option<String>,
    pub has_plan: bool,
    pub coverage: Coverage,
    /// The latest result of each entry of the coverage, by its index.
    pub measurements: BTreeMap<usize, Measurement>,
    /// Whether even a class whose faults are all covered cannot hold.
    pub has_doubts: bool,
    /// The confirmed ones come first.
    pub findings: Vec<Finding>,
    /// The entries of `accept` that a violation has matched.
    pub accepted: Matches,
    pub undecided: Vec<Undecided>,
    /// A trial to show if the test holds.
    pub sample: Option<Example>,
    pub clock: ClockKind,
    pub fallback: Option<String>,
    pub times: Times,
    /// The topics, if they were discovered.
    pub topics: Option<Topics>,
    pub topics_seen: TopicsSeen,
}

impl Results {
    pub fn add_accepted(&mut self, suspects: &[Suspect]) {
        suspects.iter().for_each(|suspect| self.accepted.add(suspect));
    }

    /// Adds the discovered topics, and the doubts that remain about them.
    pub(super) fn add_topics(&mut self, mut choice: TopicChoice) {
        choice.review(&self.topics_seen);
        if self.baseline.is_some() {
            let questions = choice.questions.iter();
            self.doubts.extend(questions.map(|question| question.id().with(question.to_string())));
        } else if let Some(first) = self.undecided.first_mut() {
            first.hints.extend(choice.hint());
        }
        self.topics = Some(Topics::of(&choice));
    }

    /// Adds every reason why the test cannot hold to those of the search, in the report's order.
    pub fn conclude(&mut self, test: &Settings) {
        if self.is_interrupted {
            self.undecided =
                vec![Undecided::new(ReasonId::Interrupted.with("the test was interrupted"))];
            self.has_doubts = true;
            self.sample = None;
            return;
        }
        if self.findings.is_empty() && self.undecided.is_empty() {
            self.undecided.extend(self.first_failure.take().map(Undecided::new));
        }
        let Some(baseline) = &self.baseline else { return };
        let mut doubts = blind_spots(baseline, &test.claims);
        doubts.extend(unjudged_alternatives(&baseline.scope, &baseline.history));
        doubts.extend(unknown_topics(baseline, &self.coverage));
        doubts.append(&mut self.doubts);
        if self.has_plan {
            doubts.extend(unsatisfied_invariants(baseline, &self.coverage));
        }
        doubts.retain(|doubt| self.undecided.iter().all(|known| known.reason.text != doubt.text));
        self.undecided.extend(undecided_by_judgment(&self.coverage));
        self.undecided.extend(doubts.into_iter().map(Undecided::new));
        self.has_doubts = !self.undecided.is_empty();
        if self.has_plan {
            self.undecided.extend(undecided_by_coverage(&self.coverage));
        } else if let Some(example) = &self.coverage.stalled
            && example.trial.end == End::Settled
            && self.findings.is_empty()
            && self.undecided.is_empty()
        {
            let reason = "after the faults, some inputs could not be judged; raise --idle";
            self.undecided.push(Undecided {
                example: Some(example.clone()),
                ..Undecided::new(ReasonId::InputsNotJudged.with(reason))
            });
        }
        // Another shard may have the essential faults of a class.
        if self.undecided.is_empty() && test.names_classes && test.shard.count == 1 {
            self.undecided.extend(ClassTable::new(test, self).untested());
        }
    }
}
