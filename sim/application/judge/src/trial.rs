//! The jobs of a trial, and its results.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::PathBuf;
use std::time::Duration;

use seedlog::time::Instant;
use serde::{Deserialize, Serialize};

use crate::call::Usage;
use crate::clock::ClockUsage;
use crate::fault::{Fault, Target};
use crate::history::{History, Name};
use crate::instance::Instance;
use crate::lines::Lines;
use crate::plan::Case;
use crate::undecided::{ReasonId, UndecidedReason};

/// A case with its number in the search.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Job {
    pub id: usize,
    pub case: Case,
}

impl Job {
    /// The ID of a round that is not in the plan.
    pub const UNPLANNED: usize = usize::MAX;
}

/// What a running trial can still be used for.
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize)]
pub struct State {
    pub rounds: usize,
    /// Whether the leaders are no longer spread over the brokers.
    pub have_leaders_moved: bool,
}

/// The record of one round.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Round {
    pub job: Job,
    pub started_at: Instant,
    /// The inputs that were written until the application had recovered.
    pub inputs: Range<usize>,
    pub fired: Vec<Fault>,
    pub miss: Option<Miss>,
    /// Whether all its inputs were decided.
    pub is_complete: bool,
    /// Whether the application hung, and needed a restart.
    pub was_restarted: bool,
    /// The time from the end of its last fault until the application had caught up by itself.
    pub recovery: Option<Duration>,
    /// The first of the inputs that were written minutes later, because the last ones had failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_late_input: Option<usize>,
    /// What each instance had open before the faults, and once it had caught up. Only rounds with
    /// many failures have these.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub resources: Vec<BTreeMap<String, Resources>>,
}

/// What all processes of an instance have open.
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize)]
pub struct Resources {
    pub threads: usize,
    pub connections: usize,
    /// The descriptors that are not sockets.
    pub files: usize,
}

impl Round {
    /// Returns whether its kill has waited for an early commit in vain.
    pub fn lacks_kill(&self) -> bool {
        self.is_complete
            && self.job.case.faults.iter().any(Fault::is_optional)
            && !self.fired.iter().any(Fault::is_optional)
    }
}

/// Why a fault tested nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
pub enum Miss {
    NoRequest(Target),
    NoCommit,
    /// A correct application never meets a kill at an early commit.
    NoEarlyCommit,
    ErrorNotReceived,
    SignalNotReceived,
    NoTakeover,
    NoChange,
    /// The transaction that got the error was aborted because of a rebalance.
    HiddenByRebalance,
    Unjudged,
    UnknownInputs,
    NoUpgrade,
    NoLateInput,
}

impl Miss {
    pub const fn id(self) -> ReasonId {
        match self {
            Miss::NoRequest(_) => ReasonId::RequestNotSent,
            Miss::NoCommit => ReasonId::MemberNeverCommits,
            Miss::NoEarlyCommit => ReasonId::NoEarlyCommit,
            Miss::ErrorNotReceived | Miss::HiddenByRebalance => ReasonId::ErrorNotReceived,
            Miss::SignalNotReceived => ReasonId::SignalNotReceived,
            Miss::NoTakeover => ReasonId::NoTakeover,
            Miss::NoChange => ReasonId::ClusterUnchanged,
            Miss::Unjudged => ReasonId::InputsNotJudged,
            Miss::UnknownInputs => ReasonId::UnknownTotals,
            Miss::NoUpgrade => ReasonId::NoUpgradeCommand,
            Miss::NoLateInput => ReasonId::NoLateInput,
        }
    }

    pub fn text(self) -> String {
        match self {
            Miss::NoRequest(api) => {
                format!("the application sent no matching {} request", api.name())
            }
            Miss::NoCommit => "the application did not commit".into(),
            Miss::NoEarlyCommit => {
                "no commit came before its outputs, so the kill did not fire".into()
            }
            Miss::ErrorNotReceived => "the error did not reach the application".into(),
            Miss::SignalNotReceived => "the signal reached no process".into(),
            Miss::NoTakeover => "no other instance started in time".into(),
            Miss::Unjudged => "some of its inputs could not be judged".into(),
            Miss::UnknownInputs => {
                "an input that was not accepted may have arrived, so the right totals are unknown"
                    .into()
            }
            Miss::NoUpgrade => "the test has no command for upgrade".into(),
            Miss::NoLateInput => "no input went to the topic or partition of the lag".into(),
            Miss::NoChange => "the cluster could not carry it out".into(),
            Miss::HiddenByRebalance => "a rebalance aborted the same transaction".into(),
        }
    }
}

/// What the operating system shows of the application in a run without faults.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Observations {
    /// The files that it writes, and that outlast the trial.
    pub files: BTreeSet<PathBuf>,
    /// The values of `--output-file` that a run without faults suggests.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub output_files: Vec<String>,
    /// Whether its command exits and leaves a process in the background.
    pub is_detached: bool,
    /// The number of instances that exited by themselves with an error.
    pub exits: u32,
    /// The ports on which it listens.
    pub ports: BTreeSet<u16>,
    /// The path of a request for something that the schema registry did not have.
    pub missing_schema: Option<String>,
    /// Why connections to its dependencies could not be used.
    pub problems: BTreeSet<String>,
    /// Why a broker first closed a connection after a request that it could not read.
    pub protocol_error: Option<String>,
    pub login_failure: Option<FailedLogin>,
    /// How it used each dependency.
    pub usage: BTreeMap<Name, Usage>,
    /// The most connections that it had to a server that trials may share.
    pub connections: usize,
    /// This is also known in a trial with faults.
    pub clock: ClockUsage,
    /// The file of the user's project for each path that the log mentions, in any trial.
    #[serde(default)]
    pub sources: BTreeMap<String, String>,
    /// The known runtimes of each process, in any trial with the simulated clock.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub runtimes: BTreeMap<String, BTreeSet<Runtime>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dump: Option<RequestDump>,
    /// The instances that ran in an image and were stopped, in any trial.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub containers: BTreeMap<Name, StoppedContainer>,
    /// For each process that has started its probes, in any trial. A recording does not have them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub lines: BTreeMap<String, Lines>,
}

/// What runs the code of a process. A later one often only starts an earlier one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
pub enum Runtime {
    Jvm,
    Node,
    Python,
    Go,
}

/// A thread dump that was taken while an instance waited for the response to a request.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct RequestDump {
    pub at: Instant,
    pub by: Instance,
    /// The ID by which its process knows the thread that has sent a call.
    pub sender: Option<u32>,
}

#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct StoppedContainer {
    /// The program of PID 1, if it had children when it got the stop signal.
    pub parent: Option<String>,
    /// The shell that had started the application, if it had no handler for that signal.
    pub shell: Option<String>,
    /// The files in its writable layer that may have state. Those with tokens are first.
    pub discarded_files: Vec<String>,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct FailedLogin {
    pub problem: LoginProblem,
    pub description: String,
}

#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
pub enum LoginProblem {
    Certificate,
    Handshake,
    Mechanism,
    Password,
}

/// A line of a timeline.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Note {
    pub at: Instant,
    /// The instance that printed the line, or nothing for a line of the timeline itself.
    pub process: Name,
    pub message: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub enum End {
    /// The application had caught up, and was idle.
    Settled,
    /// It made no progress, for this reason.
    Stalled(UndecidedReason),
    /// The search stopped the trial. The text says how far it had come.
    Aborted(String),
}

/// A finished trial. A recording has the log of its observations instead of its history.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Finished<H = History> {
    /// It is unique among the trials of a test.
    pub id: usize,
    pub history: H,
    pub rounds: Vec<Round>,
    /// The number of inputs after which the application was idle for long enough.
    pub settled: usize,
    pub end: End,
    pub log: Vec<Note>,
    pub observations: Observations,
    /// How long the application was idle at the end.
    pub idle: Duration,
    pub ended: Instant,
    /// The recording of its cluster.
    #[serde(skip)]
    pub recording: Option<PathBuf>,
}

impl<H> Finished<H> {
    pub fn with_history<T>(&self, history: T) -> Finished<T> {
        Finished {
            id: self.id,
            history,
            rounds: self.rounds.clone(),
            settled: self.settled,
            end: self.end.clone(),
            log: self.log.clone(),
            observations: self.observations.clone(),
            idle: self.idle,
            ended: self.ended,
            recording: self.recording.clone(),
        }
    }
}

impl Finished {
    /// Returns the lines of all its processes.
    pub fn lines(&self) -> Lines {
        Lines::of_all(self.observations.lines.values())
    }

    /// Returns the faults of all its rounds as they were planned, in the form of a replay file.
    pub fn planned_faults(&self) -> Vec<Fault> {
        join_rounds(self.rounds.iter().map(|round| &round.job.case.faults))
    }

    /// Returns the faults that fired in some rounds, as a replay file has them.
    pub fn faults_in(&self, rounds: std::ops::RangeInclusive<usize>) -> Vec<Fault> {
        join_rounds(self.rounds.get(rounds).unwrap_or_default().iter().map(|round| &round.fired))
    }

    pub fn time_of(&self, round: usize) -> Range<Instant> {
        let started_at = |index: usize| self.rounds.get(index).map(|round| round.started_at);
        started_at(round).unwrap_or(Instant::ZERO)..started_at(round + 1).unwrap_or(Instant::FAR)
    }
}

fn join_rounds<'a>(rounds: impl Iterator<Item = &'a Vec<Fault>>) -> Vec<Fault> {
    let mut faults = Vec::new();
    for round in rounds {
        for (index, fault) in round.iter().enumerate() {
            faults.push(Fault { new_round: index == 0 && !faults.is_empty(), ..fault.clone() });
        }
    }
    faults
}
