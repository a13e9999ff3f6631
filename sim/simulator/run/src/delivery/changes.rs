//! The changes that mitigations consist of. Each function returns `None` if the scenario already
//! has the value, or cannot use it.

use seedlog::collections::CompactSort as _;
use seedlog::config::{
    AcksSetting, AppConfig, Delivery, GroupProtocol, OffsetReset, ProducerConfig, TopicConfig,
};
use seedlog::time::Duration;
use seedlog_cluster::scenario::{CommitMode, Topic};

use super::EndOfRun;
use super::reason::Change;

/// The number of replicas that production clusters use.
pub(super) const TYPICAL_REPLICAS: u32 = 3;

/// The mitigation for partitions whose brokers were removed.
pub(super) const MOVE_FIRST: &str =
    "move the replicas first (kafka-reassign-partitions), then remove the brokers";

/// The longest value that is suggested for a timeout that detects failures.
const MAX_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns twice a duration in milliseconds, rounded up to whole seconds.
pub(super) fn double_ms(time: Duration) -> u128 {
    (time.as_millis() * 2).next_multiple_of(1_000).min(i32::MAX.unsigned_abs().into())
}

/// Topics and brokers.
impl EndOfRun<'_> {
    /// Changes a setting of the topics that `needs` selects, at the level that takes effect.
    pub(super) fn topic_setting(
        &self,
        name: &str,
        value: &str,
        needs: impl Fn(&Topic, &TopicConfig) -> bool,
        cost: &str,
    ) -> Option<Change> {
        let scenario = self.scenario;
        let configured = |topic: &Topic| {
            topic.config.iter().find(|(known, _)| **known == *name).map(|(_, value)| value.clone())
        };
        let topics = scenario.topics.iter().enumerate().filter(|(_, topic)| {
            configured(topic).as_deref() != Some(value) && needs(topic, &self.config(&topic.name))
        });
        let indexes: Vec<usize> = topics.map(|(index, _)| index).collect();
        let is_default = indexes.len() == scenario.topics.len()
            && scenario.topics.iter().all(|topic| configured(topic).is_none());
        let is_drawn = scenario.drawn.iter().any(|(key, _)| *key == format!("topic.{name}"));
        if !is_default && !is_drawn {
            let set = indexes.iter().map(|index| format!("topics.{index}.config.{name}={value}"));
            return Change::new(set, cost);
        }
        let of_brokers = scenario.broker.others.get(name);
        let is_static =
            !is_drawn && of_brokers.is_some() && of_brokers == scenario.controller.others.get(name);
        let section = if is_static { "broker" } else { "topic" };
        Change::when(!indexes.is_empty(), format!("{section}.{name}={value}"), cost)
    }

    /// Gives every topic at least `count` replicas, and adds the brokers that this needs.
    pub(super) fn more_replicas(&self, count: u32) -> Option<Change> {
        let mut brokers: Vec<u32> = (1..=self.scenario.cluster.brokers.max(count)).collect();
        brokers.compact_sort_by_key(|it| self.gone.iter().any(|node| node.0.unsigned_abs() == *it));
        let extended = |row: &Vec<u32>| -> Vec<u32> {
            let others = brokers.iter().filter(|broker| !row.contains(broker));
            row.iter().chain(others).zip(0..count).map(|(broker, _)| *broker).collect()
        };
        let topics = self.scenario.topics.iter().enumerate();
        let set = topics.filter(|(_, it)| it.replication_factor < count).map(|(index, topic)| {
            if topic.assignments.is_empty() {
                return format!("topics.{index}.replication-factor={count}");
            }
            let rows: Vec<Vec<u32>> = topic.assignments.iter().map(extended).collect();
            format!("topics.{index}.assignments={rows:?}").replace(' ', "")
        });
        Change::all([Some(Change::new(set, "uses more disk space")?), self.brokers(count)])
    }

    fn brokers(&self, count: u32) -> Option<Change> {
        Change::when(self.scenario.cluster.brokers < count, format!("cluster.brokers={count}"), "")
    }

    /// Makes an acknowledgment wait for two replicas.
    pub(super) fn two_copies(&self) -> Option<Change> {
        let is_single = self.scenario.topics.iter().any(|topic| topic.replication_factor == 1);
        let acks = self.scenario.producer.acks;
        let cost = "sends are rejected while only one replica is in sync";
        let is_low = |_: &Topic, config: &TopicConfig| config.min_insync_replicas < 2;
        Change::all([
            if is_single { self.more_replicas(TYPICAL_REPLICAS) } else { None },
            Change::when(acks != AcksSetting::All, "producer.acks=all", "sends wait for followers"),
            self.topic_setting("min.insync.replicas", "2", is_low, cost),
        ])
    }

    pub(super) fn replicated_offsets(&self) -> Option<Change> {
        let is_single = self.scenario.broker.offsets_topic_replication_factor == 1;
        let set = format!("broker.offsets.topic.replication.factor={TYPICAL_REPLICAS}");
        let cost = "an existing offsets topic needs kafka-reassign-partitions";
        Change::all([Some(Change::when(is_single, set, cost)?), self.brokers(TYPICAL_REPLICAS)])
    }

    /// Makes the controller fence a failed broker sooner.
    pub(super) fn faster_fencing(&self) -> Option<Change> {
        let time = self.scenario.broker.broker_heartbeat_interval * 3;
        Change::when(
            time < self.scenario.controller.broker_session_timeout,
            format!("controller.broker.session.timeout.ms={}", time.as_millis()),
            "slow brokers lose leadership sooner",
        )
    }

    /// Lowers a timeout to ten seconds, or to half of the scenario's `blocked` claim.
    pub(super) fn shorter(&self, key: &str, now: Duration, cost: &str) -> Option<Change> {
        let time = self.short_timeout();
        Change::when(time < now, format!("{key}={}", time.as_millis()), cost)
    }

    fn short_timeout(&self) -> Duration {
        (self.least / 2).clamp(Duration::from_secs(1), MAX_TIMEOUT)
    }
}

/// The settings of a producer, and the section of the scenario in which to change them.
pub(super) struct ProducerSection<'a> {
    pub config: &'a ProducerConfig,
    name: String,
}

impl ProducerSection<'_> {
    /// Returns the change to a setting such as `acks=all`, if it `applies`.
    pub fn change(&self, applies: bool, setting: &str, cost: &str) -> Option<Change> {
        Change::when(applies, format!("{}.{setting}", self.name), cost)
    }

    /// Enables idempotence, with the settings that it requires.
    pub fn idempotence(&self) -> Option<Change> {
        let config = self.config;
        Change::all([
            self.change(!config.enable_idempotence, "enable.idempotence=true", ""),
            self.change(config.acks != AcksSetting::All, "acks=all", ""),
            self.change(config.retries == 0, "retries=2147483647", ""),
            self.change(config.max_in_flight > 5, "max.in.flight.requests.per.connection=5", ""),
        ])
    }
}

/// Clients.
impl EndOfRun<'_> {
    /// Returns the settings of producers and feeds.
    pub(super) fn producer(&self) -> ProducerSection<'_> {
        ProducerSection { config: &self.scenario.producer, name: "producer".into() }
    }

    /// Returns the producer settings of the application that is this group.
    pub(super) fn producer_of(&self, group: &str) -> ProducerSection<'_> {
        match self.app_of(group).filter(|(_, app)| app.producer != self.scenario.producer) {
            Some((index, app)) => {
                ProducerSection { config: &app.producer, name: format!("app.{index}") }
            }
            None => self.producer(),
        }
    }

    pub(super) fn no_linger(&self) -> Option<Change> {
        let lingers = !self.scenario.producer.linger.is_zero();
        Change::when(lingers, "producer.linger.ms=0", "smaller batches")
    }

    /// Returns the `--set` key of a consumer setting of a group's members.
    pub(super) fn member_key(&self, group: &str, name: &str) -> String {
        match self.app_of(group) {
            Some((index, _)) => format!("app.{index}.{name}"),
            None => format!("consumer.{name}"),
        }
    }

    pub(super) fn earliest(&self) -> Option<Change> {
        Change::when(
            self.scenario.consumer.auto_offset_reset != OffsetReset::Earliest,
            "consumer.auto.offset.reset=earliest",
            "a consumer without a valid offset then reads from the start of the partition",
        )
    }

    /// Makes the members of a group commit after every poll.
    pub(super) fn sync_commits(&self, group: &str) -> Option<Change> {
        let work = self.work_of(group).filter(|work| work.automatic)?;
        Change::when(work.commit != CommitMode::Sync, "group.commit=sync", "more requests")
    }

    /// Changes the delivery guarantee of an application, unless its settings fix it.
    pub(super) fn delivery(&self, group: &str, delivery: Delivery, cost: &str) -> Option<Change> {
        let (index, app) = self.app_of(group)?;
        let is_exact = delivery == Delivery::ExactlyOnce;
        let may_be_exact = app.producer.is_idempotent()
            && !app.store
            && app.config.workers == AppConfig::default().workers;
        let is_free = app.kind.delivery().is_none() && (may_be_exact || !is_exact);
        let name = if is_exact { "exactly-once" } else { "at-least-once" };
        let set = format!("app.{index}.delivery={name}");
        Change::when(is_free && app.config.delivery != delivery, set, cost)
    }

    /// Gives a group one member for each partition.
    pub(super) fn more_members(&self, group: &str) -> Option<Change> {
        let work = self.work_of(group)?;
        let partitions = self.scenario.topics.iter().map(|topic| topic.partitions).max()?;
        let added = partitions.checked_sub(work.members).filter(|added| *added > 0)?;
        let consumers = self.scenario.workload.consumers + added;
        let set =
            [format!("workload.consumers={consumers}"), format!("group.members={partitions}")];
        Change::new(set, "")
    }

    /// Returns the name and value of the session timeout that applies to a group.
    pub(super) fn session(&self, group: &str) -> (&'static str, Duration) {
        let consumer = self.consumer_of(group);
        match consumer.group_protocol {
            GroupProtocol::Classic => ("session.timeout.ms", consumer.session_timeout),
            GroupProtocol::Consumer => {
                let time = self.scenario.broker.group_consumer_session_timeout;
                ("group.consumer.session.timeout.ms", time)
            }
        }
    }

    /// Makes a group remove a dead member sooner.
    pub(super) fn shorter_session(&self, group: &str) -> Option<Change> {
        let time = self.short_timeout().max(self.scenario.broker.group_min_session_timeout);
        let change = self.session_of(group, time, "slow members are removed sooner");
        if time < self.session(group).1 { change } else { None }
    }

    /// Makes a group keep a member that sends no heartbeat for this long.
    pub(super) fn longer_session(&self, group: &str, silence: Duration) -> Option<Change> {
        let now = self.session(group).1;
        let time = Duration::from_secs(silence.max(now).as_secs() * 2 + 1);
        let time = time.min(self.scenario.broker.group_max_session_timeout);
        self.session_of(group, time, "dead members are detected later").filter(|_| time > now)
    }

    /// Sets a group's session timeout, and lowers the heartbeat interval to a third of it.
    fn session_of(&self, group: &str, time: Duration, cost: &str) -> Option<Change> {
        let consumer = self.consumer_of(group);
        let broker = &self.scenario.broker;
        let (prefix, interval) = match consumer.group_protocol {
            GroupProtocol::Classic => (self.member_key(group, ""), consumer.heartbeat_interval),
            GroupProtocol::Consumer => {
                ("broker.group.consumer.".into(), broker.group_consumer_heartbeat_interval)
            }
        };
        let session = time.as_millis();
        let third = time.as_millis() / 3;
        Change::all([
            Change::when(true, format!("{prefix}session.timeout.ms={session}"), cost),
            Change::when(interval > time / 3, format!("{prefix}heartbeat.interval.ms={third}"), ""),
        ])
    }
}
