//! What a scenario says, once it is read and found possible.

use std::sync::Arc;

use seedlog::client::consumer::assignor::CustomAssignor;
use seedlog::config::{
    AdminConfig, BrokerConfig, ConsumerConfig, ControllerConfig, ProducerConfig, QuorumConfig,
};
use seedlog::defect::Defects;

use super::atlas::Atlas;
use super::claims::Claim;
use super::draw::DrawnSetting;
use super::faults::FaultSource;
use super::group::GroupWork;
use super::phases::Phases;
use super::require::{Limit, Requirement};
use super::script::{Role, Step, Who};
use super::servers::Servers;
use super::surroundings::{ClockErrors, DiskTimes, Network};
use super::topics::Topic;
use super::transactions::TransactionSettings;
use super::workload::WorkloadSettings;
use crate::app::{AppTable, FeedTable};

/// One situation and the claim that it tests.
#[derive(Clone, Debug)]
pub struct Scenario {
    /// The file's name without its ending.
    pub name: String,
    /// The file as the user named it.
    pub file: Arc<str>,
    pub claim: String,
    /// The `--set` overrides it was read with, for the line that reproduces a run.
    pub overrides: Vec<String>,
    /// The seed of a run that names none.
    pub seed: u64,
    pub cluster: Servers,
    pub topics: Vec<Topic>,
    pub broker: BrokerConfig,
    pub controller: ControllerConfig,
    pub quorum: QuorumConfig,
    pub producer: ProducerConfig,
    pub consumer: ConsumerConfig,
    pub admin: AdminConfig,
    pub defects: Defects,
    pub phases: Phases,
    pub network: Network,
    pub disk: DiskTimes,
    pub clock: ClockErrors,
    pub faults: Vec<FaultSource>,
    /// Draws per seed which faults exist, and how often.
    pub swarm: bool,
    /// Whether each step is held to the rules of conduct, too.
    pub conduct: bool,
    pub atlas: Atlas,
    pub workload: WorkloadSettings,
    /// Some consumers are members of a group.
    pub group: Option<GroupWork>,
    /// The assignor of the group's leader, if a user has written one.
    pub assignor: Option<CustomAssignor>,
    /// Some producers send transactions.
    pub transactions: Option<TransactionSettings>,
    /// Their processes are x1, x2, .. in this order.
    pub apps: Vec<Arc<AppTable>>,
    /// The store of those that want one.
    pub store: Option<Arc<AppTable>>,
    /// Named f1, f2, ..
    pub feeds: Vec<Arc<FeedTable>>,
    pub steps: Vec<Step>,
    pub require: Vec<Requirement>,
    /// What may not happen to records: a run in which it does is violated.
    pub claims: Vec<Claim>,
    /// What may be counted at most: the run is violated otherwise.
    pub limits: Vec<Limit>,
    /// The codes of promises of which a run has to break one first. Scenarios of the zoo say so of
    /// the defect that they switch on.
    pub violates: Vec<Arc<str>>,
    /// Settings that each run draws.
    pub draws: Vec<DrawnSetting>,
    /// What this run has drawn.
    pub drawn: Vec<(String, String)>,
}

impl Scenario {
    /// How many processes play applications.
    #[must_use]
    pub fn app_processes(&self) -> u32 {
        self.apps.iter().map(|app| app.instances).sum()
    }

    /// How many processes feed them.
    #[must_use]
    pub fn feed_processes(&self) -> u32 {
        u32::try_from(self.feeds.len()).expect("few feeds")
    }

    /// The `[[app]]` that a process runs, or that of the store, and the process's number among
    /// those that run the same, from 1.
    #[must_use]
    pub fn cast(&self, who: Who) -> Option<(&Arc<AppTable>, u32)> {
        if who.role == Role::Store {
            return Some((self.store.as_ref()?, who.number));
        }
        let mut left = who.number;
        for app in &self.apps {
            if left <= app.instances {
                return Some((app, left));
            }
            left -= app.instances;
        }
        None
    }
}
