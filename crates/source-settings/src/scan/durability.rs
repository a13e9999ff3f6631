//! The settings of a topic that decide whether it can lose records.

use crate::model::{Place, TopicRisk};

pub struct Durability {
    pub setting: &'static str,
    /// Its names in code, by their letters.
    pub names: &'static str,
    is_safe: fn(&str) -> bool,
}

pub const REPLICAS: Durability = Durability {
    setting: "replicas",
    names: "replicas replicationfactor fixed",
    // -1 selects the default of the brokers.
    is_safe: |value| value.parse::<i32>().is_ok_and(|count| count >= 3 || count == -1),
};

pub const SETTINGS: [Durability; 3] = [
    REPLICAS,
    Durability {
        setting: "min.insync.replicas",
        names: "mininsyncreplicas mininsyncreplicasconfig",
        is_safe: |value| value.parse::<u32>().is_ok_and(|count| count >= 2),
    },
    Durability {
        setting: "unclean.leader.election.enable",
        names: "uncleanleaderelectionenable uncleanleaderelectionenableconfig",
        is_safe: |value| value.eq_ignore_ascii_case("false"),
    },
];

impl Durability {
    /// Returns a risk unless the value is known to be safe.
    pub fn risk(&self, value: Option<&str>, place: Place) -> Option<TopicRisk> {
        if value.is_some_and(self.is_safe) {
            return None;
        }
        let is_value = |weak: &&str| value.is_some_and(|value| value.eq_ignore_ascii_case(weak));
        let value = ["1", "2", "true"].into_iter().find(is_value);
        Some(TopicRisk { setting: self.setting, value, is_local: false, place })
    }
}
