//! Reads `[cluster]`, `[broker]`, `[controller]` and `[quorum]`.

use seedlog::config::{BrokerConfig, ControllerConfig, QuorumConfig};

use super::read::{Table, u32_of};
use super::settings::{setting_location, settings};
use super::text::{Error, Text};

/// The number of servers, and their racks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Servers {
    /// Brokers are named b1, b2, ... and have node ids 1, 2, ...
    pub brokers: u32,
    /// The number of further brokers, which are absent until a script starts them.
    pub added: u32,
    /// Controllers are named c1, c2, ... and have node ids 101, 102, ...
    pub controllers: u32,
    /// Racks, assigned to the brokers round-robin. Empty means no racks.
    pub racks: Vec<String>,
}

pub use seedlog_invariants::naming::CONTROLLER_BASE;

/// Broker ids must stay below those of the controllers.
pub(super) const MAX_BROKERS: u32 = 99;

/// Reads `[cluster]`.
pub(super) fn cluster(root: &mut Table<'_>) -> Result<Servers, Error> {
    let mut table = root.table_or_empty("cluster")?;
    let cluster = Servers {
        brokers: u32_of(table.number("brokers", 1, MAX_BROKERS.into())?.unwrap_or(3)),
        added: 0,
        controllers: u32_of(table.number("controllers", 1, 9)?.unwrap_or(3)),
        racks: table.strings("racks")?.into_iter().map(|(_, rack)| rack).collect(),
    };
    if cluster.controllers.is_multiple_of(2) {
        let message =
            format!("{} controllers tolerate no more failures than one fewer", cluster.controllers);
        return Err(table.invalid("controllers", message, "use an odd number"));
    }
    table.end()?;
    Ok(cluster)
}

/// Reads the broker, controller and quorum settings. Shared settings are taken from `[broker]`.
pub(super) fn configs(
    root: &mut Table<'_>,
    text: &Text,
    cluster: &Servers,
    is_wide: bool,
) -> Result<(BrokerConfig, ControllerConfig, QuorumConfig), Error> {
    let mut broker = settings(root, "broker", &BrokerConfig::all_names(), BrokerConfig::set)?;
    size_internal_topics(text, cluster, &mut broker);
    let slots = setting_location(text, "broker", "max.incremental.fetch.session.cache.slots");
    if is_wide && slots.is_none() {
        broker.fetch_session_slots = 1_000;
    }
    let names = ControllerConfig::all_names();
    let mut controller = settings(root, "controller", &names, ControllerConfig::set)?;
    controller.follow(&broker);
    let mut quorum = settings(root, "quorum", QuorumConfig::NAMES, QuorumConfig::set)?;
    quorum.follow(&broker);
    Ok((broker, controller, quorum))
}

/// Sizes the internal topics for a short run on few brokers, unless the scenario sets their sizes.
fn size_internal_topics(text: &Text, cluster: &Servers, broker: &mut BrokerConfig) {
    const PARTITIONS: i32 = 4;
    let given = |name: &str| setting_location(text, "broker", name).is_some();
    let factor = i16::try_from(cluster.brokers.min(3)).expect("at most three");
    if !given("offsets.topic.num.partitions") {
        broker.offsets_topic_partitions = PARTITIONS;
    }
    if !given("transaction.state.log.num.partitions") {
        broker.transaction_log_partitions = PARTITIONS;
    }
    if !given("offsets.topic.replication.factor") {
        broker.offsets_topic_replication_factor = factor;
    }
    if !given("transaction.state.log.replication.factor") {
        broker.transaction_log_replication_factor = factor;
    }
}
