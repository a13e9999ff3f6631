//! What a test has found out, and the reasons why it cannot hold. A recording gives the same.
//!
//! A search collects these results through `accounting`, and a report words them.

mod accept;
mod accounting;
mod health;
mod measure;
mod reached;
mod settings;
mod suspect;
mod times;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use seedlog_judge::lines::Lines;
use seedlog_judge::trial::Runtime;
use serde::{Deserialize, Serialize};

use self::accept::{Acceptance, Matches};
pub use self::accept::{failed_call, is_acceptable};
pub use self::accounting::{Accounting, JudgedTrial};
use self::health::Health;
pub use self::measure::{Measurement, measure};
pub use self::reached::{ChangedCode, Reached, Untested};
pub use self::settings::{QuickSettings, Settings};
pub use self::suspect::Suspect;
pub use self::times::Times;
use crate::baseline::Baseline;
use crate::clock::ClockKind;
use crate::code::{Code, Listing, Threads};
use crate::conclusion::{NoPass, Pass, Required, TestRecord, Undecided};
use crate::coverage::{Coverage, Example};
use crate::diagnosis::Diagnosis;
use crate::digest::Digest;
use crate::discovery::{TopicChoice, TopicsSeen};
use crate::fault::Fault;
use crate::history::EventKind;
use crate::resume::Resume;
use crate::scope::Scope;
use crate::trial::Finished;
use crate::undecided::UndecidedReason;

/// What a baseline is derived from.
#[derive(Clone, Deserialize, Serialize)]
pub struct BaselineSource {
    /// The IDs of the two trials.
    pub runs: [usize; 2],
    pub count: usize,
    pub scope: Scope,
    /// Only older recordings have any.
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
    pub code: Code,
}

impl Finding {
    /// Returns whether one of its processes has a runtime that `--debug` supports.
    pub fn can_be_debugged(&self) -> bool {
        self.trial.observations.runtimes.values().flatten().any(|runtime| *runtime != Runtime::Go)
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub struct Reruns {
    pub count: usize,
    pub reproduced: usize,
    /// Those that stalled, or in which a fault had no effect.
    pub without_result: usize,
    /// Those that reproduced it with the most frequent affected input.
    pub with_same_input: usize,
    /// Whether two trials with the same seed had the same digest.
    #[serde(default)]
    pub is_exact: bool,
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
    /// The number of instances that those trials have started.
    pub starts: usize,
    /// The digest of those trials.
    pub digest: Option<Digest>,
    /// Why faults or topics were not tested.
    pub doubts: Vec<UndecidedReason>,
    /// A failure that any trial has shown, even one that was repeated or replaced.
    pub first_failure: Option<UndecidedReason>,
    pub is_interrupted: bool,
    /// The files that all trials share, if there are any.
    pub shared_files: Option<String>,
    pub has_plan: bool,
    /// The number of cases that `--resume` has left out.
    pub resumed: usize,
    /// Where another search can continue.
    pub resume: Option<Resume>,
    pub coverage: Coverage,
    /// The latest result of each entry of the coverage, by its index.
    pub measurements: BTreeMap<usize, Measurement>,
    /// Whether even a class whose faults are all covered cannot hold.
    pub has_doubts: bool,
    /// The confirmed ones come first.
    pub findings: Vec<Finding>,
    /// The entries of `accept` that a violation has matched.
    pub accepted: Matches,
    pub health: Health,
    pub undecided: Vec<Undecided>,
    /// A trial to show if the test holds.
    pub sample: Option<Example>,
    pub clock: ClockKind,
    pub fallback: Option<String>,
    /// Whether the start cache has changed what the application does.
    pub needs_plain_start: bool,
    pub times: Times,
    /// The topics, if they were discovered.
    pub topics: Option<Topics>,
    pub topics_seen: TopicsSeen,
    /// The lines that the counted trials have run. A recording has only what they have reached.
    pub lines: Lines,
    pub reached: Option<Reached>,
    pub changed: Option<ChangedCode>,
    /// The source for the page.
    pub listings: Vec<Listing>,
}

impl Results {
    fn add_trial(&mut self, trial: &Finished) {
        self.counted.push(trial.id);
        trial.observations.lines.values().for_each(|lines| self.lines.merge(lines));
        self.starts +=
            trial.history.events.iter().filter(|it| it.kind == EventKind::Started).count();
        match (&mut self.digest, trial.observations.clock.digest) {
            (Some(all), Some(next)) => all.add(next.0),
            (all, next) => *all = all.or(next),
        }
    }

    pub fn add_accepted(&mut self, suspects: &[Suspect]) {
        suspects.iter().for_each(|suspect| self.accepted.add(suspect));
    }

    /// Adds the discovered topics, and the doubts that remain about them.
    pub fn add_topics(&mut self, mut choice: TopicChoice) {
        choice.review(&self.topics_seen);
        if self.baseline.is_some() {
            let questions = choice.questions.iter();
            self.doubts.extend(questions.map(|question| question.id().with(question.to_string())));
        } else if let Some(first) = self.undecided.first_mut() {
            first.hints.extend(choice.hint());
        }
        self.topics = Some(Topics::of(&choice));
    }

    /// Returns the judge's pass, or else keeps its reasons.
    pub fn conclude(&mut self, test: &Settings) -> Option<Pass> {
        self.sample.take_if(|_| self.is_interrupted);
        // Another shard may have the essential faults of a class.
        let classes =
            if test.names_classes && test.shard.count == 1 { &test.classes[..] } else { &[] };
        let record = TestRecord {
            baseline: self.baseline.as_ref(),
            coverage: &self.coverage,
            required: if self.has_plan { Required::Plan(classes) } else { Required::Replay },
            has_findings: !self.findings.is_empty(),
            is_interrupted: self.is_interrupted,
            obstacles: std::mem::take(&mut self.undecided),
            doubts: std::mem::take(&mut self.doubts),
            first_failure: self.first_failure.take(),
        };
        self.resume.take_if(|_| !record.may_resume());
        match record.conclude() {
            Ok(pass) => Some(pass),
            Err(NoPass { reasons, has_doubts }) => {
                self.undecided = reasons;
                self.has_doubts = has_doubts;
                None
            }
        }
    }
}
