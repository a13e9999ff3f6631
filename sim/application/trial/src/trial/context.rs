//! What a trial gets from its test and its search.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Instant as RealInstant;

use seedlog_clock::Clock;
use seedlog_lines::Probes;
use seedlog_serve::server::RegistryServer;

use super::machine::Hint;
use super::record::{Job, State};
use super::seed::Seed;
use crate::clock::ClockKind;
use crate::cluster::{Cluster, ClusterError, Kafka, KafkaCluster, SimulatedCluster};
use crate::dependency::PreparedStore;
use crate::history::History;
use crate::inputs::Inputs;
use crate::process::{Workspace, lock};
use crate::queries::KnownColumns;
use crate::spec::Test;
use crate::start_cache::StartCache;
use crate::undecided::UndecidedReason;

/// What the trials of a test tell each other and the search, also across a change of the clock.
#[derive(Default)]
pub struct Shared {
    pub(super) started: AtomicUsize,
    pub(super) finished: AtomicUsize,
    /// Whether trials need the network and the time of this machine.
    pub(super) uses_host: AtomicBool,
    /// The processes that have passed their liveness probe without faults.
    pub(super) live_processes: Mutex<BTreeSet<String>>,
    pub(super) known_columns: KnownColumns,
    /// Whether commands write in their working directories, and the trials have no overlay.
    pub(super) needs_copy: AtomicBool,
    /// The distinct lines to show while trials run.
    pub warnings: Mutex<Vec<String>>,
    /// The first failure that any trial has shown. The test cannot hold after it.
    pub first_failure: Mutex<Option<UndecidedReason>>,
}

impl Shared {
    pub fn use_host(&self) {
        self.uses_host.store(true, Ordering::Relaxed);
    }

    pub(super) fn warn(&self, warning: String) {
        let mut warnings = lock(&self.warnings);
        if !warnings.contains(&warning) {
            warnings.push(warning);
        }
    }
}

/// What all trials of a test share.
pub struct Context<'a> {
    pub test: &'a Test,
    pub inputs: &'a Inputs,
    pub workspace: &'a Workspace,
    pub clock: ClockKind,
    pub seed: Seed,
    pub stores: &'a [PreparedStore],
    pub kafka: Option<&'a Kafka>,
    pub start_cache: Option<&'a StartCache>,
    pub probes: Option<&'a Probes>,
    /// Whether trials record their clusters.
    pub records: bool,
    pub shared: &'a Shared,
    /// The number of trials whose application has not fetched yet.
    pub starting: &'a AtomicUsize,
    /// When a trial last wrote its first input.
    pub first_write: &'a Mutex<Option<RealInstant>>,
}

impl<'a> Context<'a> {
    pub(super) fn start_cluster(
        &self,
        registry: RegistryServer,
        recording: Option<PathBuf>,
        history: &History,
        clock: &Clock,
    ) -> Result<Box<dyn Cluster + 'a>, ClusterError> {
        let Context { test, inputs, .. } = *self;
        Ok(match self.kafka {
            Some(kafka) => Box::new(KafkaCluster::start(kafka, test, registry, inputs, history)?),
            None => Box::new(SimulatedCluster::start(
                test, registry, recording, inputs, history, clock,
            )?),
        })
    }

    /// Returns whether trials use nothing outside, and so can have a network and a time of their
    /// own.
    pub fn is_self_contained(&self) -> bool {
        self.clock.is_simulated()
            && !self.shared.uses_host.load(Ordering::Relaxed)
            && self.test.isolation.is_some()
            && self.test.outside_servers().is_empty()
            && self.test.direct_addresses().next().is_none()
    }

    /// Returns the context in which the commands run as they are.
    pub fn plain(&self) -> Context<'a> {
        Context { start_cache: None, probes: None, ..*self }
    }

    /// Returns whether the trial only starts the application, to fill the start cache.
    pub(super) fn fills_cache(&self) -> bool {
        self.start_cache.is_some_and(|cache| cache.is_filling)
    }

    pub(super) fn recording(&self, root: &Path) -> Option<PathBuf> {
        self.records.then(|| root.with_extension("rec"))
    }
}

/// What a trial is doing.
#[derive(Clone, Copy)]
pub struct Activity<'a> {
    pub job: Option<&'a Job>,
    /// Whether it is in a bounded wait that decides whether it has failed.
    pub suspects_failure: bool,
}

/// The part of the search that has started a trial. It alone knows the user's budget.
pub struct Caller<'a> {
    pub is_aborted: &'a dyn Fn(Activity<'_>) -> bool,
    pub next_job: &'a dyn Fn(State) -> Option<Job>,
    pub hint: &'a dyn Fn(Hint),
}
