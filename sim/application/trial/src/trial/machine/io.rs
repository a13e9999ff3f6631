//! What a trial learns from its driver, and what it asks the driver to do.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::process::ExitStatus;
use std::time::Duration;

use nix::sys::signal::Signal;
use seedlog::time::Instant;
use seedlog_serve::Control;

use crate::cluster::{ClusterStatus, Firing, OpenTransaction};
use crate::fault::Fault;
use crate::history::Partition;
use crate::inputs::Input;
use crate::instance::Instance;
use crate::sink::Snapshot;
use crate::source::{StepDone, Task};
use crate::trial::record::{Job, Resources, State};

pub enum Event {
    /// The history has all traffic until now.
    Polled(Box<Status>),
    /// The command of an instance has ended. This repeats until the instance is removed.
    Exited {
        instance: Instance,
        status: ExitStatus,
        has_descendants: bool,
    },
    /// A signal for an instance reached no process.
    SignalMissed(Instance),
    /// The total time for which each instance has used or waited for a CPU.
    CpuTimes(BTreeMap<Instance, Duration>),
    Listening {
        instance: Instance,
        port: Port,
    },
    /// An instance has failed its liveness probe too often.
    ProbeFailed {
        instance: Instance,
        reason: String,
    },
    /// What each instance has open, by its name.
    Resources(BTreeMap<String, Resources>),
    ResetDone,
    SinkRead(Snapshot),
    StepDone(StepDone),
    InputsAllowed,
    NextJob(Option<Job>),
}

/// The state of everything around the application.
#[derive(Default)]
pub struct Status {
    /// The total time that the simulated clock has skipped.
    pub skipped: Duration,
    /// The rules that have fired since the last poll.
    pub firings: Vec<Firing>,
    /// How often each rule of the cluster has taken effect.
    pub times_fired: BTreeMap<String, u64>,
    pub cluster: ClusterStatus,
    /// Whether any input has neither arrived nor failed.
    pub is_sending: bool,
    /// Whether a dependency is working on a call with tokens.
    pub has_calls_in_flight: bool,
    /// When the last successful read of the tables began.
    pub tables_read_at: Option<Instant>,
    pub registry_failures: u64,
    /// Whether `{dir}` has any file.
    pub has_files: bool,
}

/// Where an instance accepts connections.
#[derive(Clone, Copy, Debug)]
pub struct Port {
    pub address: SocketAddr,
    /// Whether it is not `{http-port}`.
    pub is_own_choice: bool,
}

/// A request to find the port of an instance.
#[derive(Debug)]
pub struct Probe {
    pub instance: Instance,
    /// Whether `{http-port}` counts even if it accepts no connection.
    pub assumes_open: bool,
    /// Whether another port counts, if it is the only one.
    pub accepts_other: bool,
}

/// The driver carries out actions in order.
#[derive(Debug)]
pub enum Action {
    /// Runs `--reset`, and reports [`Event::ResetDone`].
    Reset,
    /// `number` is the value of `{instance}`.
    Start {
        instance: Instance,
        number: usize,
        is_upgraded: bool,
    },
    Signal {
        instance: Instance,
        signal: Signal,
    },
    /// Kills whatever is left of an instance.
    Remove(Instance),
    /// Reports [`Event::Listening`] for the open ports. The driver may skip it, because it repeats.
    Probe(Vec<Probe>),
    /// Reports [`Event::Resources`].
    CountResources,
    /// With a real cluster or the simulated clock, they end only at their timeouts.
    ExpireSessions(Instance),
    ExpireTransaction(OpenTransaction),
    /// Repeats until [`Event::InputsAllowed`].
    PrepareInputs,
    Send(Vec<Input>),
    /// Reports [`Event::StepDone`].
    RunStep(Task),
    /// Runs all queries of the invariants, and records their results.
    CheckInvariants,
    /// Runs `--check` for some inputs, and reports [`Event::SinkRead`].
    ReadSink(Vec<usize>),
    /// Reads the tables, unless the last read ended less than `pause` ago.
    ReadTables {
        pause: Duration,
    },
    Control(Control),
    /// Deletes all records of some partitions, as retention does.
    DeleteRecords(Vec<Partition>),
    AddCallRule {
        rule: String,
        fault: Box<Fault>,
    },
    Disconnect {
        process: String,
        dependency: String,
    },
    /// Stops or resumes the flushes that no commit waits for. A crash also resumes them.
    DelayFlush {
        dependency: String,
        is_delayed: bool,
    },
    /// Kills the server of a store, closes its connections, and waits until it has recovered.
    CrashStore {
        dependency: String,
    },
    FailRegistry {
        after_requests: u64,
    },
    SilenceRegistry {
        after_requests: u64,
    },
    RecoverRegistry,
    /// Closes the connections to dependencies that have been idle for this long.
    CloseIdle(Duration),
    /// Reports [`Event::NextJob`].
    RequestJob(State),
    Hint(Hint),
}

/// Something that the user should know before a run ends.
#[derive(Clone, Debug, serde::Deserialize, serde::Serialize)]
pub enum Hint {
    /// The application handles so many inputs per minute.
    Slow(u128),
    /// This process has not committed yet.
    AwaitsCommit(String),
}

pub struct Output {
    pub actions: Vec<Action>,
    /// The latest time for the next [`Event::Polled`], or `None` if the trial has settled.
    pub deadline: Option<Instant>,
}
