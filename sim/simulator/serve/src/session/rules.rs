//! Applies rules to the messages of a connection.

use std::sync::Arc;

use seedlog::error::ErrorCode;
use seedlog::ids::TopicRef;
use seedlog::message::Response;
use seedlog::message::metadata::{BrokerInfo, MetadataResponse, PartitionInfo, TopicInfo};
use seedlog::metadata::Image;
use seedlog::time::Duration;

use super::connection::{Connection, Exchange};
use super::exchange::{CLOSE_DELAY, Gate, Reply, move_error_to_partitions};
use super::procedure::Trigger;
use super::{Output, Session, Stage};
use crate::rule::{Rule, RuleEffect};
use crate::traffic::checkers;

/// A connection to a host that is down fails after about this long. If it fails at once, librdkafka
/// bootstraps again ten times a second, and a simulated clock has little to skip.
const CONNECT_TIME: Duration = Duration::from_secs(3);

impl Gate {
    /// Returns the gate of a request that the codec handles, such as ApiVersions.
    pub fn of_handshake(rules: &mut [Rule], client: &str) -> Gate {
        for (index, rule) in rules.iter_mut().enumerate().filter(|(_, rule)| rule.is_armed()) {
            let Some(filter) = &rule.filter else { continue };
            if filter.includes_handshakes && filter.has_client(client) {
                rule.fired += 1;
                return if rule.effect == RuleEffect::Hold {
                    Gate::Held(index)
                } else {
                    Gate::Closing
                };
            }
        }
        Gate::Open
    }
}

impl Session {
    /// Applies one rule that is due, and returns the gate of the message.
    pub(super) fn apply_rules(
        &mut self,
        conn: u32,
        connection: &mut Connection,
        index: usize,
    ) -> Gate {
        let exchange = &mut connection.exchanges[index];
        let Some((client, _)) = &connection.client else { return Gate::Open };
        let Some(request) = exchange.request.clone() else {
            let gate = Gate::of_handshake(&mut self.rules, client);
            if gate != Gate::Closing {
                return gate;
            }
            let at = *connection.broken_at.get_or_insert(self.run.world.now() + CONNECT_TIME);
            self.wake(conn, at);
            return Gate::Dropped;
        };
        let image = checkers(&self.run).image();
        let Some(number) = exchange.next_rule(&mut self.rules, client, image) else {
            return Gate::Open;
        };
        let trigger = Trigger {
            message: (conn, exchange.correlation),
            request,
            client: Arc::clone(client),
            broker: connection.broker,
            subject: exchange.subject.clone(),
        };
        self.note_fired(number, &trigger, exchange.response().is_some());
        let fired = Stage::Fired(self.rules[number].name.clone(), trigger.broker);
        self.observe(exchange.observed(conn, client, self.run.world.now()), fired);
        let gate = match self.rules[number].effect.clone() {
            RuleEffect::Hold => Gate::Held(number),
            RuleEffect::Delay(by) => {
                let at = self.run.world.now() + by;
                self.wake(conn, at);
                Gate::Until(at)
            }
            RuleEffect::Throttle(time) => {
                exchange.throttle(time);
                connection.muted_until = self.run.world.now() + time;
                self.wake(conn, connection.muted_until);
                Gate::Open
            }
            RuleEffect::Drop => Gate::Dropped,
            RuleEffect::Close => Gate::Closing,
            RuleEffect::Error(error) => self.reject(exchange, error),
            RuleEffect::Do(job) => {
                self.begin(&job, Some(number), None, Some(trigger));
                return Gate::Busy;
            }
        };
        self.rules[number].fired += 1;
        gate
    }

    /// Records that a rule fires at a message.
    fn note_fired(&mut self, number: usize, trigger: &Trigger, is_response: bool) {
        let rule = &mut self.rules[number];
        let (side, way) = if is_response { ("response", "to") } else { ("request", "from") };
        let api = trigger.request.api().name();
        let subject = trigger.subject.describe();
        let subject = if subject.is_empty() { subject } else { format!(" for {subject}") };
        let event =
            format!("{api} {side} {} {way} client {:?}{subject}", rule.seen, trigger.client);
        let line = format!("{} fires at {event}", rule.name);
        if rule.first.is_none() {
            rule.first = Some((self.run.world.now(), event));
            self.outputs.push(Output::Notice(line.clone()));
        }
        self.run.note_fault(&format!("{line}: {}", rule.text));
    }

    /// Gives the subject of an exchange an error, and returns the gate of the message.
    pub(super) fn reject(&self, exchange: &mut Exchange, error: ErrorCode) -> Gate {
        let gate = exchange.reject(error, checkers(&self.run).image());
        if gate == Gate::Open
            && let Some(Reply::Response(response, _)) = &mut exchange.reply
            && let Response::Metadata(metadata) = Arc::make_mut(response)
        {
            self.fill_metadata(metadata);
        }
        gate
    }

    /// Adds the brokers and the partitions to a Metadata response whose topics have an error.
    fn fill_metadata(&self, metadata: &mut MetadataResponse) {
        let image = checkers(&self.run).image();
        for topic in &mut metadata.topics {
            if let Some(real) = describe_topic(image, topic) {
                move_error_to_partitions(topic, real);
            }
        }
        let brokers = image.brokers.iter();
        metadata.brokers.extend(brokers.map(|(node, broker)| BrokerInfo {
            node: *node,
            endpoint: broker.found_by(None).clone(),
            rack: broker.rack.clone(),
            fenced: broker.fenced,
        }));
        metadata.cluster_id = seedlog_cluster::cluster::Cluster::ID.into();
        let live = metadata.brokers.iter().find(|broker| !broker.fenced);
        metadata.controller = live.map_or(metadata.controller, |broker| broker.node);
    }

    /// Schedules the close of a connection that has lost a message.
    pub(super) fn break_connection(&mut self, conn: u32, connection: &mut Connection) {
        if connection.broken_at.is_none() {
            let at = self.run.world.now() + CLOSE_DELAY;
            connection.broken_at = Some(at);
            self.wake(conn, at);
        }
        self.abandon_pending(connection);
    }

    /// Returns the number of messages that the rules with this name hold.
    pub(super) fn held(&self, name: &str) -> usize {
        let exchanges = self.connections.values().flat_map(|connection| &connection.exchanges);
        exchanges
            .filter(|it| matches!(it.gate, Gate::Held(rule) if self.rules[rule].name == name))
            .count()
    }

    /// Sets the gate of up to `max` messages that the rules with this name hold. Returns their
    /// number.
    pub(super) fn release(&mut self, name: &str, max: u64, gate: Gate) -> u64 {
        let mut count = 0;
        let now = self.run.world.now();
        for (conn, connection) in &mut self.connections {
            for exchange in &mut connection.exchanges {
                if count < max
                    && matches!(exchange.gate, Gate::Held(it) if self.rules[it].name == name)
                {
                    exchange.gate = gate;
                    self.wakeups.insert((now, *conn));
                    count += 1;
                }
            }
        }
        count
    }
}

/// Returns the partitions of a rejected topic, if it exists.
fn describe_topic(image: &Image, rejected: &TopicInfo) -> Option<TopicInfo> {
    let id =
        image.resolve(&rejected.name.clone().map_or(TopicRef::Id(rejected.id), TopicRef::Name))?;
    let topic = image.topics.get(&id)?;
    let partitions = (0..).zip(&topic.partitions).map(|(index, partition)| PartitionInfo {
        error: ErrorCode::None,
        partition: index,
        leader: partition.leader,
        leader_epoch: partition.leader_epoch,
        replicas: Arc::clone(&partition.replicas),
        isr: Arc::clone(&partition.isr),
        offline: partition
            .replicas
            .iter()
            .copied()
            .filter(|node| !image.is_active(*node))
            .collect(),
    });
    let name = Some(topic.name.clone());
    Some(TopicInfo { error: ErrorCode::None, name, id, partitions: partitions.collect() })
}
