//! A parsed and validated scenario.

use std::sync::Arc;

use seedlog::client::consumer::assignor::CustomAssignor;
use seedlog::config::{
    AdminConfig, BrokerConfig, ConsumerConfig, ControllerConfig, ProducerConfig, QuorumConfig,
};
use seedlog::defect::Defects;
use seedlog::message::quota::ByteRate;

use super::claims::Claim;
use super::draw::DrawnSetting;
use super::environment::{ClockErrors, DiskTimes, Network};
use super::fault_budget::FaultBudget;
use super::faults::FaultSource;
use super::group::GroupWork;
use super::notes::Notes;
use super::phases::Phases;
use super::require::{Limit, Requirement};
use super::script::{ProcessName, Role, Step};
use super::servers::Servers;
use super::topics::Topic;
use super::transactions::TransactionSettings;
use super::workload::WorkloadSettings;
use crate::app::{AppTable, FeedTable};

/// A cluster, a workload, faults, and the claim that they test.
#[derive(Clone, Debug)]
pub struct Scenario {
    /// The file name without its extension.
    pub name: String,
    /// The path as the user gave it.
    pub file: Arc<str>,
    pub claim: String,
    /// The `--set` overrides as the user gave them, for the command that reproduces a run.
    pub overrides: Vec<String>,
    /// The default seed.
    pub seed: u64,
    /// Whether faults wait for a moment at which something is at risk. Without the key, a single
    /// run is not aimed, and a sweep decides by seed.
    pub aim: Option<bool>,
    /// Whether an aimed crash also waits for a commit that covers an unfinished record. Without
    /// the key, it does so only in a sweep.
    pub aim_early_commits: Option<bool>,
    pub cluster: Servers,
    pub topics: Vec<Topic>,
    pub broker: BrokerConfig,
    pub controller: ControllerConfig,
    pub quorum: QuorumConfig,
    pub producer: ProducerConfig,
    pub consumer: ConsumerConfig,
    pub admin: AdminConfig,
    /// The quotas of each client, in bytes per second and broker.
    pub quotas: Vec<(ByteRate, u64)>,
    pub defects: Defects,
    pub phases: Phases,
    pub network: Network,
    pub disk: DiskTimes,
    pub clock: ClockErrors,
    pub faults: Vec<FaultSource>,
    /// Whether each seed draws which faults are active, and how often.
    pub swarm: bool,
    /// Whether a wiped disk stands for a replaced pod, which only changes the words of a cause.
    /// No key sets it: `sim check` does.
    pub has_ephemeral_storage: bool,
    /// Whether conformance checks are on.
    pub conformance: bool,
    pub fault_budget: FaultBudget,
    pub workload: WorkloadSettings,
    /// The consumer group, if there is one.
    pub group: Option<GroupWork>,
    /// A user-defined assignor for the group leader.
    pub assignor: Option<CustomAssignor>,
    /// User-defined invariants.
    pub invariants: Vec<Box<dyn seedlog_invariants::Invariant>>,
    /// The settings of transactional producers, if there are any.
    pub transactions: Option<TransactionSettings>,
    /// The applications. Their processes are named x1, x2, ... in this order.
    pub apps: Vec<Arc<AppTable>>,
    /// The external store, if an application uses it.
    pub store: Option<Arc<AppTable>>,
    /// The feeds, named f1, f2, ...
    pub feeds: Vec<Arc<FeedTable>>,
    pub steps: Vec<Step>,
    /// The scenario as it is after each restart with other settings in its script.
    pub reconfigured: Arc<[Scenario]>,
    pub require: Vec<Requirement>,
    /// Upper bounds on delivery problems. A run that exceeds one is violated.
    pub claims: Vec<Claim>,
    /// Upper bounds on counters. A run that exceeds one is violated.
    pub limits: Vec<Limit>,
    /// Invariant codes. The first violation of a run is expected to be one of them. Zoo scenarios
    /// use this to name the effect of their defect.
    pub violates: Vec<seedlog_invariants::Property>,
    /// Settings that each run draws.
    pub draws: Vec<DrawnSetting>,
    /// The keys and values that this run drew.
    pub drawn: Vec<(String, String)>,
    /// The settings that are not applied as given.
    pub notes: Notes,
}

impl Scenario {
    /// Returns the number of application processes.
    #[must_use]
    pub fn app_processes(&self) -> u32 {
        self.apps.iter().map(|app| app.instances).sum()
    }

    /// Returns the number of feed processes.
    #[must_use]
    pub fn feed_processes(&self) -> u32 {
        u32::try_from(self.feeds.len()).expect("the number of feeds fits u32")
    }

    /// Returns the `[[app]]` (or the store) that a process runs, and its one-based instance number.
    #[must_use]
    pub fn cast(&self, process: ProcessName) -> Option<(&Arc<AppTable>, u32)> {
        if process.role == Role::Store {
            return Some((self.store.as_ref()?, process.number));
        }
        let mut left = process.number;
        for app in &self.apps {
            if left <= app.instances {
                return Some((app, left));
            }
            left -= app.instances;
        }
        None
    }
}
