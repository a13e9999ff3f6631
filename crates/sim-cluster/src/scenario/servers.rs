//! Reads `[cluster]`, and the settings of its brokers, controllers and their quorum.

use seedlog::config::{BrokerConfig, ControllerConfig, QuorumConfig};

use super::read::{Table, u32_of};
use super::settings::{place_of_setting, settings};
use super::text::{Error, Text};

/// How many servers there are, and in which racks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Servers {
    /// Named b1, b2, .. with node ids 1, 2, ..
    pub brokers: u32,
    /// Named c1, c2, .. with node ids 101, 102, ..
    pub controllers: u32,
    /// Given to the brokers in turn; empty: no racks.
    pub racks: Vec<String>,
}

/// The node id of the first controller is one above this.
pub const CONTROLLER_BASE: i32 = 100;

/// Reads `[cluster]`.
pub(super) fn cluster(root: &mut Table<'_>) -> Result<Servers, Error> {
    let Some(mut table) = root.table("cluster")? else {
        return Ok(Servers { brokers: 3, controllers: 3, racks: Vec::new() });
    };
    let place = table.place_of("controllers");
    let cluster = Servers {
        brokers: u32_of(table.number("brokers", 1, 99)?.unwrap_or(3)),
        controllers: u32_of(table.number("controllers", 1, 9)?.unwrap_or(3)),
        racks: table.strings("racks")?.into_iter().map(|(_, rack)| rack).collect(),
    };
    if cluster.controllers.is_multiple_of(2) {
        let what = format!("{} controllers have no better majority", cluster.controllers);
        return Err(table.error("controllers", place, what, "take an odd number"));
    }
    table.end()?;
    Ok(cluster)
}

/// Settings of brokers, controllers and their quorum; what all of them have, the brokers are given.
pub(super) fn configs(
    root: &mut Table<'_>,
    text: &Text,
    cluster: &Servers,
) -> Result<(BrokerConfig, ControllerConfig, QuorumConfig), Error> {
    let mut broker = settings(root, "broker", &BrokerConfig::all_names(), BrokerConfig::set)?;
    keep_small(text, cluster, &mut broker);
    let names = ControllerConfig::all_names();
    let mut controller = settings(root, "controller", &names, ControllerConfig::set)?;
    controller.follow(&broker);
    let mut quorum = settings(root, "quorum", QuorumConfig::NAMES, QuorumConfig::set)?;
    quorum.follow(&broker);
    Ok((broker, controller, quorum))
}

/// Internal topics of a size that fits a short run on few brokers, unless the text says another.
fn keep_small(text: &Text, cluster: &Servers, broker: &mut BrokerConfig) {
    const PARTITIONS: i32 = 4;
    let given = |name: &str| place_of_setting(text, "broker", name).is_some();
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
