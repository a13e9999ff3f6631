//! Places new replicas on the least loaded brokers, spread over racks.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::collections::CollectTree as _;
use crate::error::ErrorCode;
use crate::ids::NodeId;
use crate::metadata::Image;
use crate::rng::Rng;

/// Each broker's number of replicas and of preferred leaderships.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Load {
    brokers: BTreeMap<NodeId, BrokerLoad>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct BrokerLoad {
    active: bool,
    rack: Option<Arc<str>>,
    replicas: u32,
    leads: u32,
}

impl Load {
    /// Computes the load of all registered brokers, excluding replicas that are being removed.
    pub fn of(image: &Image) -> Self {
        let brokers = image.brokers.iter().map(|(node, broker)| {
            let active = broker.is_active();
            (*node, BrokerLoad { active, rack: broker.rack.clone(), replicas: 0, leads: 0 })
        });
        let mut load = Load { brokers: brokers.collect_tree() };
        for (_, partition) in image.partitions() {
            let stays = |node: &NodeId| !partition.removing.contains(node);
            let replicas: Vec<NodeId> = partition.replicas.iter().copied().filter(stays).collect();
            load.add(&replicas);
        }
        load
    }

    /// Adds a partition's replicas to the load.
    pub fn add(&mut self, replicas: &[NodeId]) {
        for (index, node) in replicas.iter().enumerate() {
            if let Some(broker) = self.brokers.get_mut(node) {
                broker.replicas += 1;
                broker.leads += u32::from(index == 0);
            }
        }
    }

    /// Returns the number of registered brokers, active or not.
    pub fn brokers(&self) -> usize {
        self.brokers.len()
    }

    /// Chooses the replicas of a new partition, preferred leader first, and adds them to the load.
    /// The preferred leader is active. The others are chosen, as in Kafka, by unused rack, then by
    /// being active, and then by load. Ties are broken at random.
    ///
    /// # Errors
    /// INVALID_REPLICATION_FACTOR if there are too few brokers, or none is active.
    pub fn assign(&mut self, factor: usize, rng: &mut Rng) -> Result<Vec<NodeId>, ErrorCode> {
        let any_active = self.brokers.values().any(|broker| broker.active);
        if factor == 0 || factor > self.brokers.len() || !any_active {
            return Err(ErrorCode::InvalidReplicationFactor);
        }
        let mut replicas: Vec<NodeId> = Vec::with_capacity(factor);
        for _ in 0..factor {
            let next = self.pick(&replicas, factor < self.brokers.len(), rng);
            replicas.push(next);
        }
        self.add(&replicas);
        Ok(replicas)
    }

    /// Picks the next replica. Without `has_choice`, every broker gets one, so racks affect only
    /// the order, and inactive brokers come last.
    fn pick(&self, taken: &[NodeId], has_choice: bool, rng: &mut Rng) -> NodeId {
        let rank = |broker: &BrokerLoad| {
            let in_same_rack =
                |node: &NodeId| broker.rack.is_some() && self.brokers[node].rack == broker.rack;
            let rack_load = taken.iter().filter(|node| in_same_rack(node)).count();
            let leads = if taken.is_empty() { broker.leads } else { 0 };
            (has_choice.then_some(rack_load), !broker.active, rack_load, leads, broker.replicas)
        };
        let free = self.brokers.iter().filter(|(node, _)| !taken.contains(node));
        let best = free.clone().map(|(_, broker)| rank(broker)).min();
        let best = best.expect("the factor is at most the number of brokers");
        let equals: Vec<NodeId> =
            free.filter(|(_, broker)| rank(broker) == best).map(|(node, _)| *node).collect();
        equals[rng.index(equals.len())]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::controller::fixture::{image, nodes};

    #[test]
    fn replicas_and_leaders_are_spread_evenly() {
        let image = image(&[1, 2, 3, 4, 5]);
        let mut load = Load::of(&image);
        let mut rng = Rng::from_number(7);
        for _ in 0..10 {
            let replicas = load.assign(3, &mut rng).expect("five brokers are enough");
            let mut distinct = replicas.clone();
            distinct.sort_unstable();
            distinct.dedup();
            assert_eq!(distinct.len(), 3);
        }
        for broker in load.brokers.values() {
            assert!((5..=7).contains(&broker.replicas), "{broker:?}");
            assert_eq!(broker.leads, 2);
        }
    }

    #[test]
    fn a_new_broker_takes_the_next_replicas() {
        let mut image = image(&[1, 2, 3]);
        crate::controller::fixture::topic(&mut image, "old", &[&[1, 2], &[2, 3], &[3, 1]]);
        crate::controller::fixture::broker(&mut image, 4);
        let mut load = Load::of(&image);
        let replicas = load.assign(2, &mut Rng::from_number(1)).expect("four brokers");
        assert_eq!(replicas[0], NodeId(4));
    }

    #[test]
    fn racks_are_used_before_any_is_used_twice() {
        let mut image = image(&[1, 2, 3, 4]);
        for (node, rack) in [(1, "a"), (2, "a"), (3, "a"), (4, "b")] {
            image.brokers.get_mut(&NodeId(node)).expect("registered").rack = Some(rack.into());
        }
        for seed in 0..20 {
            let mut load = Load::of(&image);
            let replicas = load.assign(2, &mut Rng::from_number(seed)).expect("four brokers");
            assert!(replicas.contains(&NodeId(4)), "{replicas:?}");
        }
    }

    #[test]
    fn a_fenced_broker_in_an_unused_rack_is_preferred_to_a_used_rack() {
        let mut image = image(&[1, 2, 3]);
        for (node, rack) in [(1, "a"), (2, "a"), (3, "b")] {
            let broker = image.brokers.get_mut(&NodeId(node)).expect("registered");
            broker.rack = Some(rack.into());
            broker.fenced = node == 3;
        }
        let replicas = Load::of(&image).assign(2, &mut Rng::from_number(1)).expect("three brokers");
        assert_eq!(replicas[1], NodeId(3));
    }

    #[test]
    fn fenced_brokers_come_last_and_never_alone() {
        let mut image = image(&[1, 2, 3]);
        image.brokers.get_mut(&NodeId(1)).expect("registered").fenced = true;
        let assign = |image: &_, factor| Load::of(image).assign(factor, &mut Rng::from_number(1));
        let mut two = assign(&image, 2).expect("two are active");
        two.sort_unstable();
        assert_eq!(two, nodes(&[2, 3]));
        assert_eq!(assign(&image, 3).expect("three are registered")[2], NodeId(1));
        assert_eq!(assign(&image, 4), Err(ErrorCode::InvalidReplicationFactor));
        for broker in image.brokers.values_mut() {
            broker.fenced = true;
        }
        assert_eq!(assign(&image, 1), Err(ErrorCode::InvalidReplicationFactor));
    }
}
