//! What a trial needs to know of its cluster, besides the history.

use std::collections::{BTreeMap, BTreeSet};

use seedlog::message::Api;
use seedlog::metadata::Image;
use seedlog::time::Instant;
use seedlog_logins::LoginFailure;
use seedlog_serve::{Observed, Stage, Subject};

use crate::history::Name;
use crate::spec::Test;

#[derive(Clone, Debug, Default)]
pub struct ClusterStatus {
    pub is_writing: bool,
    /// Whether the end of a session or a transaction has begun, and has not taken effect.
    pub is_expiring: bool,
    /// Whether that takes a real timeout. The waits of the trial stop meanwhile.
    pub awaits_timeout: bool,
    /// Whether every replica is in sync.
    pub is_healthy: bool,
    /// The numbers of the running brokers of a simulated cluster.
    pub running_brokers: BTreeSet<u32>,
    /// Those of the instances whose sessions were expired.
    pub open_transactions: Vec<OpenTransaction>,
    /// An instance that tried to commit the transaction of another after the test had aborted it.
    pub late_committer: Option<Name>,
    pub lookups: Lookups,
    pub login_failure: Option<LoginFailure>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OpenTransaction {
    pub id: Name,
    /// The last instance that has used the transactional ID.
    pub instance: Name,
}

/// When each instance looked up offsets of a topic that may bring it work.
pub type Lookups = BTreeMap<Name, LookupTimes>;

#[derive(Clone, Copy, Debug)]
pub struct LookupTimes {
    pub first: Instant,
    pub last: Instant,
}

/// Returns whether a topic is an input, or may connect two processes.
pub fn may_bring_work(test: &Test, topic: &str) -> bool {
    let is_preloaded = test.filled_topics().any(|name| **name == *topic);
    test.is_input(topic) || (test.processes.len() > 1 && !is_preloaded)
}

pub fn record_lookup(
    lookups: &mut Lookups,
    test: &Test,
    seen: &Observed,
    stage: &Stage,
    image: &Image,
) {
    if seen.request.api() != Api::ListOffsets || !matches!(stage, Stage::Delivered(_)) {
        return;
    }
    let partitions = Subject::of(&seen.request, image).partitions;
    if partitions.iter().any(|(topic, _)| may_bring_work(test, topic)) {
        let times = LookupTimes { first: seen.at, last: seen.at };
        lookups.entry(seen.client.clone()).or_insert(times).last = seen.at;
    }
}
