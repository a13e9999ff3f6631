//! The current state of a served cluster, as JSON.

use seedlog::ids::NodeId;
use seedlog::message::coordinator::CoordinatorKind;
use seedlog_cluster::scenario::script::{Part, Role};
use seedlog_world::ProcessId;
use serde_json::{Map, Value, json};

use super::Session;

impl Session {
    /// Returns the servers, topics, groups, transactions, clients and rules.
    #[must_use]
    pub fn state(&self) -> Value {
        let view = self.run.view();
        let cluster = &self.run.cluster;
        let brokers = cluster.all(Role::Broker).filter(|it| view.world.incarnation(*it) > 0);
        let brokers = brokers.map(|broker| {
            let address = cluster.node(broker).and_then(|node| self.addresses.get(&node));
            let role = if view.serves(broker) { "serving" } else { "fenced" };
            json!({
                "name": self.name(broker),
                "address": address.map(ToString::to_string),
                "state": self.process_state(broker, role),
            })
        });
        let controllers = cluster.all(Role::Controller).map(|controller| {
            let role = if view.controller() == Some(controller) { "active" } else { "standby" };
            json!({ "name": self.name(controller), "state": self.process_state(controller, role) })
        });
        let topics = view.image.names.keys().map(|topic| {
            let partitions = view.partitions_of(topic);
            (
                topic.to_string(),
                partitions.iter().filter_map(|it| self.partition_json(it)).collect(),
            )
        });
        let transactions = self.traffic.transactions.keys().filter_map(|id| {
            let seen = view.coordinators.transaction(id)?;
            let coordinator = view.coordinator(CoordinatorKind::Transaction, id);
            let state = json!({
                "state": seen.state.name(),
                "epoch": seen.epoch.0,
                "coordinator": coordinator.map(|it| self.name(it)),
            });
            Some((id.to_string(), state))
        });
        let groups = self.traffic.groups.keys().map(|it| (it.to_string(), self.group_json(it)));
        json!({
            "brokers": brokers.collect::<Vec<Value>>(),
            "controllers": controllers.collect::<Vec<Value>>(),
            "topics": topics.collect::<Map<String, Value>>(),
            "groups": groups.collect::<Map<String, Value>>(),
            "transactions": transactions.collect::<Map<String, Value>>(),
            "clients": self.clients_json(),
            "rules": self.rules_json(),
        })
    }

    fn name(&self, process: ProcessId) -> &str {
        self.run.world.name(process)
    }

    fn process_state(&self, process: ProcessId, running: &'static str) -> &'static str {
        match (self.run.world.is_up(process), self.run.world.is_paused(process)) {
            (false, _) => "down",
            (true, true) => "paused",
            (true, false) => running,
        }
    }

    fn partition_json(&self, part: &Part) -> Option<Value> {
        let view = self.run.view();
        let state = view.partition(part)?;
        let id = view.id(part)?;
        let names = |nodes: &[NodeId]| nodes.iter().map(|it| format!("b{it}")).collect::<Vec<_>>();
        let leader = view.process(state.leader);
        let replica = leader.and_then(|leader| view.replica(leader, id));
        Some(json!({
            "partition": part.partition,
            "leader": leader.map(|leader| self.name(leader)),
            "leader_epoch": state.leader_epoch.0,
            "replicas": names(&state.replicas),
            "isr": names(&state.isr),
            "start_offset": replica.map(|it| it.start.0),
            "high_watermark": replica.map(|it| it.high_watermark.0),
        }))
    }

    fn group_json(&self, name: &std::sync::Arc<str>) -> Value {
        let view = self.run.view();
        let seen = view.coordinators.group(name);
        let members: Vec<&str> = seen.iter().flat_map(|it| &it.members).map(|it| &**it).collect();
        let offsets = self.traffic.consumed.partitions_of(name).filter_map(|(topic, index)| {
            Some((
                format!("{topic}-{index}"),
                view.coordinators.offset(name, topic, index)?.0.into(),
            ))
        });
        json!({
            "coordinator": view.coordinator(CoordinatorKind::Group, name).map(|it| self.name(it)),
            "generation": seen.as_ref().map(|seen| seen.generation),
            "members": members,
            "offsets": offsets.collect::<Map<String, Value>>(),
        })
    }

    /// Returns the number of open connections of a client.
    pub(super) fn connections_of(&self, id: &str) -> usize {
        let open = self.connections.values().filter(|connection| !connection.is_abandoned);
        open.filter(|it| it.client.as_ref().is_some_and(|(client, _)| **client == *id)).count()
    }

    pub(super) fn clients_json(&self) -> Value {
        let each = self.clients.known.values().map(|client| {
            json!({
                "id": &*client.id,
                "process": self.name(client.process),
                "connections": self.connections_of(&client.id),
                "acknowledged": client.acked,
                "fetched": client.fetched,
            })
        });
        each.collect()
    }

    pub(super) fn rules_json(&self) -> Value {
        let each = self.rules.iter().map(|rule| {
            json!({
                "name": rule.name,
                "command": rule.text,
                "matched": rule.seen,
                "fired": rule.fired,
                "held": self.held(&rule.name),
                "armed": rule.is_armed(),
                "event": rule.filter.as_ref().and(rule.first.as_ref()).map(|(_, event)| event),
                "error": rule.failure,
            })
        });
        each.collect()
    }
}
