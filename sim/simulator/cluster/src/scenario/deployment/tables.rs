//! Turns the settings of a deployment into the tables of a scenario, and lists what it assumes.

use std::collections::{BTreeMap, BTreeSet};

use seedlog::collections::CollectTree as _;
use seedlog_config_files::{Format, Origin, Scope, Topic};
use toml::{Table, Value};

use super::{ANY_TOPIC, Deployment, POLL_LOOP_ASSUMPTION};
use crate::scenario::catalog::{Class, Resolved};
use crate::scenario::client::Client;
use crate::scenario::notes::Notes;

/// The name of the topic if no file has one.
const DEFAULT_TOPIC: &str = "orders";

/// The topic that a Kafka Streams application writes to.
const OUTPUT_TOPIC: &str = "streams-output";

/// The most partitions that are simulated for one topic, and the most members of a group.
const PARTITIONS: u32 = 6;

/// The most brokers that are simulated.
const BROKERS: u32 = 18;

/// Returns the class of a `spring.kafka.listener` setting.
pub(super) fn listener_class(name: &str) -> Class {
    match name {
        "ack-mode" => Class::Simulated("ack-mode"),
        "concurrency" => Class::Simulated("concurrency"),
        "ack-count" | "ack-time" | "async-acks" | "idle-between-polls" | "immediate-stop" => {
            Class::NotSimulated
        }
        _ => Class::Irrelevant,
    }
}

/// Translates a `spring.kafka.listener` setting that is not irrelevant.
pub(super) fn listener_setting(name: &str, value: &str) -> Resolved {
    let Class::Simulated(name) = listener_class(name) else {
        let warning = Some("can affect delivery, but is not simulated".into());
        return Resolved { setting: None, warning };
    };
    let is_exact = name != "ack-mode" || matches!(value, "record" | "batch");
    let warning = (!is_exact).then(|| "is simulated as a commit after each processed poll".into());
    Resolved { setting: Some((name, value.into())), warning }
}

/// Returns a setting's value with the TOML type that a user would write.
pub(super) fn typed(value: &str) -> Value {
    let number = value.parse::<i64>().ok().filter(|number| number.to_string() == value);
    let boolean = || value.parse::<bool>().ok().map(Value::from);
    number.map(Value::from).or_else(boolean).unwrap_or_else(|| value.into())
}

/// Returns whether a topic setting is anything but a limit that no run reaches.
pub(super) fn is_reachable(name: &str, value: &Value) -> bool {
    let limit = if name.ends_with(".ms") { 3_600_000 } else { 1_000_000 };
    !value.as_integer().is_some_and(|value| value < 0 || value >= limit)
}

fn table<const N: usize>(entries: [(&str, Value); N]) -> Table {
    entries.into_iter().map(|(key, value)| (key.to_owned(), value)).collect()
}

/// A scenario under construction.
struct Builder<'d> {
    deployment: &'d Deployment,
    root: Table,
    assumptions: Vec<String>,
}

impl Deployment {
    /// Returns the topics that the files describe, except internal ones, in the order of the files.
    pub(super) fn topics(&self) -> Vec<Topic> {
        let mut topics: Vec<Topic> = Vec::new();
        let named = self.settings.keys().filter_map(|(scope, _)| {
            let Scope::Topic(name) = scope else { return None };
            (!name.is_empty()).then(|| Topic::named(name, Origin::Default("Kafka")))
        });
        let described = self.files.iter().flat_map(|file| file.content.topics.iter().cloned());
        for topic in described.chain(named).filter(|topic| !topic.name.starts_with("__")) {
            match topics.iter_mut().find(|known| known.name == topic.name) {
                Some(known) if topic.replicas.is_some() => *known = topic,
                Some(_) => {}
                None => topics.push(topic),
            }
        }
        let used = self.used_topics();
        topics.retain(|topic| used.as_ref().is_none_or(|used| used.contains(&&*topic.name)));
        if topics.is_empty() {
            topics.push(Topic::named(DEFAULT_TOPIC, Origin::Default("Kafka")));
        }
        topics
    }

    /// Returns the names of all topics. Topics that protect their records in the same way are in
    /// one list.
    #[must_use]
    pub fn topic_groups(&self) -> Vec<Vec<String>> {
        let mut groups: Vec<(_, Vec<String>)> = Vec::new();
        for topic in self.topics() {
            let mut config = self.topic_config(&topic.name);
            config.retain(|name, value| is_reachable(name, value));
            let key = (topic.replicas, config);
            match groups.iter_mut().find(|(known, _)| *known == key) {
                Some((_, names)) => names.push(topic.name),
                None => groups.push((key, vec![topic.name])),
            }
        }
        groups.into_iter().map(|(_, names)| names).collect()
    }

    /// Returns whether a file has the name of a topic, which is otherwise made up for the scenario.
    #[must_use]
    pub fn names_topic(&self, name: &str) -> bool {
        let mut topics = self.files.iter().flat_map(|file| &file.content.topics);
        topics.any(|topic| topic.name == name) || self.configures(&Scope::Topic(name.into()))
    }

    /// Returns whether a file has the name of the consumers' group.
    #[must_use]
    pub fn names_group(&self) -> bool {
        let group = self.given(&Scope::Consumer, "group.id");
        let given = self.given(&Scope::Streams, "application.id").or(group);
        given.is_some_and(|given| matches!(given.entry.value, seedlog_config_files::Value::Text(_)))
    }

    /// Returns how messages refer to a topic.
    fn topic_label<'n>(&self, name: &'n str) -> &'n str {
        if self.names_topic(name) { name } else { "the topic" }
    }

    /// Returns whether the brokers create a topic on its first use, with Kafka's default of one
    /// replica. The output of `--describe` may list only some of their settings.
    pub(super) fn creates_single_replicas(&self) -> bool {
        self.files
            .iter()
            .any(|it| it.scopes.contains(&Scope::Broker) && it.content.format != Format::Describe)
            && self.given(&Scope::Broker, "default.replication.factor").is_none()
            && !self.lacks_broker_file()
            && !self.unresolved.contains("default.replication.factor")
            && self.value(&Scope::Broker, "auto.create.topics.enable") != Some("false")
    }

    fn table_of(&self, scope: &Scope) -> Table {
        let in_scope = self.settings.range((scope.clone(), String::new())..);
        let in_scope = in_scope.take_while(|((of, _), _)| of == scope);
        in_scope.map(|((_, name), given)| (name.clone(), typed(&given.value))).collect()
    }

    fn topic_config(&self, name: &str) -> Table {
        let mut config = self.table_of(&ANY_TOPIC);
        config.extend(self.table_of(&Scope::Topic(name.into())));
        config
    }

    /// Returns the keys of a scenario with these settings, and the notes on them. With `only`, the
    /// scenario has just that topic, and is scaled down for short runs. Without it, the scenario
    /// has just the keys that the files give.
    #[must_use]
    pub fn scenario(&self, only: Option<&str>) -> (Table, Notes) {
        let assumptions =
            self.files.iter().flat_map(|file| file.content.assumptions.clone()).collect();
        let mut builder = Builder { deployment: self, root: Table::new(), assumptions };
        let mut topics = self.topics();
        topics.retain(|topic| only.is_none_or(|name| topic.name == name));
        builder.servers(&topics, only.is_some());
        builder.producer();
        if self.configures(&Scope::Streams) {
            builder.streams(&topics[0].name);
        } else if only.is_some() || self.has_consumer() {
            builder.consumer();
        }
        let name = |client: Option<Client>| Value::from(client.unwrap_or(Client::Java).name());
        let producer = self.clients.producer;
        let consumer = self.clients.consumer;
        let client = match (name(producer), name(consumer)) {
            (one, other) if one == other => one,
            (one, other) => table([("producer", one), ("consumer", other)]).into(),
        };
        let Builder { mut root, assumptions, .. } = builder;
        if only.is_some() || producer.or(consumer).is_some() {
            root.insert("client".into(), client);
        }
        root.retain(|_, value| value.as_table().is_none_or(|table| !table.is_empty()));
        (root, Notes { assumptions, ..self.notes.clone() })
    }
}

impl Builder<'_> {
    fn assume(&mut self, assumption: impl Into<String>) {
        self.assumptions.push(assumption.into());
    }

    fn set(&mut self, table: &str, key: &str, value: impl Into<Value>) {
        let table = self.root.entry(table).or_insert_with(|| Table::new().into());
        table.as_table_mut().expect("the key is a table").insert(key.into(), value.into());
    }

    /// Sets `[cluster]`, `[broker]` and the topics.
    fn servers(&mut self, topics: &[Topic], is_scaled: bool) {
        let deployment = self.deployment;
        let number = |name| deployment.value(&Scope::Broker, name)?.parse::<u32>().ok();
        let mut broker = deployment.table_of(&Scope::Broker);
        // A description of the offsets topic shows its real replication factor.
        let mut described = deployment.files.iter().flat_map(|file| &file.content.topics);
        if let Some(replicas) =
            described.rfind(|it| it.name == "__consumer_offsets").and_then(|it| it.replicas)
        {
            broker.insert("offsets.topic.replication.factor".into(), replicas.into());
        }
        let mut topics = topics.to_vec();
        for topic in topics.iter_mut().filter(|_| is_scaled) {
            self.scale(topic, number("num.partitions"));
            if topic.replicas.is_none() && deployment.creates_single_replicas() {
                topic.replicas = Some(1);
                self.assume(format!(
                    "{} has default.replication.factor=1, which is Kafka's default; add a topic \
                     description if it has more replicas",
                    deployment.topic_label(&topic.name)
                ));
            }
        }
        let ids = topics.iter().flat_map(|topic| topic.assignments.iter().flatten().copied());
        let ids: BTreeMap<i32, u32> =
            ids.collect_tree::<BTreeSet<_>>().into_iter().zip(1..).collect_tree();
        let factors = broker.iter().filter(|(name, _)| name.ends_with("replication.factor"));
        let factors = factors.filter_map(|(_, it)| u32::try_from(it.as_integer()?).ok());
        let needed = topics.iter().filter_map(|it| it.replicas).chain(factors);
        let needed = needed.chain(ids.values().copied()).max().unwrap_or(1);
        let shapes = || deployment.files.iter().filter_map(|file| file.content.brokers.as_ref());
        let stated = shapes().filter_map(|brokers| brokers.count).next_back();
        let brokers = stated.map_or(3, |count| count.min(BROKERS)).max(needed);
        if stated != Some(brokers) {
            self.assume(format!("{brokers} brokers"));
        }
        if brokers < 3 && !broker.contains_key("offsets.topic.replication.factor") {
            self.assume(format!(
                "offsets.topic.replication.factor={brokers}; with its default of 3, groups do not \
                 work on this cluster"
            ));
        }
        if is_scaled || stated.is_some() || brokers > 3 {
            self.set("cluster", "brokers", brokers);
        }
        let mut entries = deployment.files.iter().flat_map(|file| &file.content.entries);
        if shapes().any(|it| it.has_racks) || entries.any(|entry| entry.name == "broker.rack") {
            self.set("cluster", "racks", vec!["a", "b", "c"]);
        }
        if is_scaled {
            broker.insert("offsets.topic.num.partitions".into(), 1.into());
            broker.insert("transaction.state.log.num.partitions".into(), 1.into());
        }
        self.root.insert("broker".into(), broker.into());
        let is_described = |file: &super::File| {
            let is_named = |scope: &Scope| matches!(scope, Scope::Topic(name) if !name.is_empty());
            !file.content.topics.is_empty() || file.scopes.iter().any(is_named)
        };
        if is_scaled
            || deployment.configures(&Scope::Streams)
            || deployment.files.iter().any(is_described)
        {
            let tables: Vec<Value> =
                topics.iter().map(|it| self.topic(it, &ids, brokers)).collect();
            self.root.insert("topics".into(), tables.into());
        } else {
            self.root.insert("topic".into(), deployment.table_of(&ANY_TOPIC).into());
        }
        if is_scaled {
            self.min_insync_replicas(&topics[0], brokers);
        }
    }

    /// Limits the number of partitions of a topic.
    fn scale(&mut self, topic: &mut Topic, default: Option<u32>) {
        let name = self.deployment.topic_label(&topic.name);
        let is_shared = self.deployment.is_in_repository
            && topic.assignments.is_empty()
            && !self.deployment.files.iter().any(super::File::has_client);
        let partitions = match topic.partitions.or(default) {
            // Equal scenarios share their runs.
            Some(count) if count != 3 && is_shared => {
                self.assume(format!("3 partitions of {name}, instead of {count}"));
                3
            }
            Some(count) if count > PARTITIONS => {
                self.assume(format!("{PARTITIONS} of the {count} partitions of {name}"));
                PARTITIONS
            }
            Some(count) => count,
            None => {
                self.assume(format!("3 partitions of {name}"));
                3
            }
        };
        topic.partitions = Some(partitions);
        topic.assignments.truncate(usize::try_from(partitions).expect("the count is small"));
    }

    /// Returns the table of one topic. `ids` has the number of each real broker id.
    fn topic(&mut self, topic: &Topic, ids: &BTreeMap<i32, u32>, brokers: u32) -> Value {
        let mut entry = table([("name", topic.name.as_str().into())]);
        let width = topic.assignments.first().map(Vec::len);
        let is_whole = u32::try_from(topic.assignments.len()).ok() == topic.partitions
            && topic.assignments.iter().all(|replicas| Some(replicas.len()) == width);
        if is_whole && width.is_some() {
            let numbers = |replicas: &Vec<i32>| replicas.iter().map(|id| ids[id]).collect();
            let assignments: Vec<Vec<u32>> = topic.assignments.iter().map(numbers).collect();
            entry.insert("assignments".into(), assignments.into());
            let used: BTreeSet<i32> = topic.assignments.iter().flatten().copied().collect_tree();
            if used.iter().any(|id| i64::from(*id) != i64::from(ids[id])) {
                let names: Vec<_> =
                    used.iter().map(|id| format!("b{} is broker {id}", ids[id])).collect();
                self.assume(names.join(", "));
            }
        } else {
            entry.extend(topic.partitions.map(|count| ("partitions".into(), count.into())));
            entry.extend(topic.replicas.map(|count| ("replication-factor".into(), count.into())));
        }
        let default = self.deployment.value(&Scope::Broker, "default.replication.factor");
        if topic.replicas.is_none() {
            let name = self.deployment.topic_label(&topic.name);
            let typical = brokers.min(3);
            self.assume(match default {
                Some(default) => format!("{name} has default.replication.factor={default}"),
                None => {
                    format!("{name} has {typical} replicas; add a topic description to check this")
                }
            });
        }
        let mut config = self.deployment.topic_config(&topic.name);
        if self.deployment.is_in_repository && !self.deployment.configures(&Scope::Broker) {
            // Topics that differ only in these ways can then share their runs.
            config.retain(|name, value| {
                is_reachable(name, value)
                    && name != "compression.type"
                    && (name != "cleanup.policy" || value.as_str() != Some("delete"))
            });
        }
        if !config.is_empty() {
            entry.insert("config".into(), config.into());
        }
        entry.into()
    }

    /// Assumes the usual production value if no file describes the brokers.
    fn min_insync_replicas(&mut self, topic: &Topic, brokers: u32) {
        let deployment = self.deployment;
        let name = "min.insync.replicas";
        if deployment.topic_config(&topic.name).contains_key(name)
            || deployment.given(&Scope::Broker, name).is_some()
        {
            return;
        }
        let default = deployment.value(&Scope::Broker, "default.replication.factor");
        let is_single = topic.replicas.map_or(default == Some("1"), |count| count == 1);
        if brokers < 3 || is_single || deployment.knows_broker_defaults() {
            self.assume(format!("{name}=1, which is Kafka's default"));
        } else {
            self.assume(format!("{name}=2; add a topic description or server.properties"));
            self.set("broker", name, 2);
        }
    }

    fn producer(&mut self) {
        let mut producer = self.deployment.table_of(&Scope::Producer);
        if self.deployment.clients.producer.is_none() {
            self.assume("a Java producer with default settings (acks=all, idempotence)");
        }
        if self.deployment.clients.producer == Some(Client::Java) && !producer.contains_key("acks")
        {
            self.assume("a Java client of Kafka 3.0 or later; older ones default to acks=1");
        }
        if producer.remove("transactional.id").is_some() {
            self.assume(
                "each producer has its own transactional.id, and aborts 1 of 5 transactions",
            );
            self.set("transactions", "aborts", "1/5");
        }
        let in_flight = producer.get("max.in.flight.requests.per.connection");
        if in_flight.and_then(Value::as_integer).is_some_and(|count| count > 5)
            && self.deployment.clients.producer == Some(Client::Java)
            && !producer.contains_key("enable.idempotence")
        {
            self.assume(
                "no idempotence, which clients before Kafka 4.0 disable with more than 5 requests \
                 in flight (later ones refuse to start)",
            );
            producer.insert("enable.idempotence".into(), false.into());
        }
        self.root.insert("producer".into(), producer.into());
    }

    /// Returns the consumer settings without ids, the group id, and whether members are static.
    fn consumer_settings(&mut self) -> (Table, Option<Value>, bool) {
        let mut consumer = self.deployment.table_of(&Scope::Consumer);
        consumer.remove("group.id");
        let group = self.deployment.value(&Scope::Consumer, "group.id").map(Value::from);
        let is_static = consumer.remove("group.instance.id").is_some();
        if is_static {
            self.assume("each consumer has its own group.instance.id");
        }
        (consumer, group, is_static)
    }

    fn consumer(&mut self) {
        let deployment = self.deployment;
        let (mut consumer, group, is_static) = self.consumer_settings();
        self.set("group", "id", group.unwrap_or_else(|| "consumers".into()));
        if is_static {
            self.set("group", "static", true);
        }
        if !deployment.has_consumer() {
            self.assume(
                "Java consumers that start at the earliest offset and commit after processing",
            );
            consumer.insert("auto.offset.reset".into(), "earliest".into());
        }
        if deployment.guessed_offset_reset().is_some() {
            consumer.insert("auto.offset.reset".into(), "earliest".into());
        }
        let is_spring = deployment.commits_on_assignment();
        // Spring's listener containers commit by themselves unless auto-commit is switched on.
        let default = Value::from(deployment.has_consumer() && !is_spring);
        let is_auto = consumer.remove("enable.auto.commit").unwrap_or(default) == true.into();
        self.set("group", "commit", if is_auto { "auto" } else { "sync" });
        if is_auto && consumer.get("auto.commit.in.background") == Some(&false.into()) {
            self.assume("consumers store the offset of a record after they have processed it");
        } else if is_auto {
            self.assume(POLL_LOOP_ASSUMPTION);
        } else if deployment.has_consumer() && !is_spring {
            self.assume("consumers commit synchronously after they have processed a poll");
        }
        if !is_auto && deployment.value(&Scope::Listener, "ack-mode") == Some("record") {
            self.assume("ack-mode=record is simulated as polls of one record");
            consumer.insert("max.poll.records".into(), 1.into());
        }
        let stated =
            deployment.value(&Scope::Listener, "concurrency").and_then(|it| it.parse().ok());
        let members = stated.map_or(2, |count: u32| count.min(PARTITIONS));
        if stated != Some(members) {
            self.assume(format!("{members} consumers in one group"));
        }
        self.set("workload", "consumers", members);
        self.root.insert("consumer".into(), consumer.into());
    }

    /// Adds a Kafka Streams application, as one that copies its input.
    fn streams(&mut self, input: &str) {
        let name = self.deployment.topic_label(input);
        self.assume(format!("2 stateless Streams instances copy {name} to another topic"));
        let value = |name| self.deployment.value(&Scope::Streams, name);
        let is_exact = value("processing.guarantee") == Some("exactly_once_v2");
        let interval =
            value("commit.interval.ms").unwrap_or(if is_exact { "100" } else { "30000" });
        let mut app = table([
            ("kind", "copy".into()),
            ("instances", 2.into()),
            ("input", input.into()),
            ("output", OUTPUT_TOPIC.into()),
            ("group", value("application.id").unwrap_or("streams").into()),
            ("delivery", if is_exact { "exactly-once" } else { "at-least-once" }.into()),
            ("commit.interval.ms", typed(interval)),
        ]);
        let (mut consumer, _, is_static) = self.consumer_settings();
        app.insert("static".into(), is_static.into());
        app.extend(consumer.remove_entry("max.poll.records"));
        if is_exact && self.deployment.given(&Scope::Producer, "transaction.timeout.ms").is_none() {
            app.insert("transaction.timeout.ms".into(), 10_000.into());
        }
        consumer.remove("enable.auto.commit");
        if consumer.insert("auto.offset.reset".into(), "earliest".into()) == Some("latest".into()) {
            self.assume("auto.offset.reset=earliest, because latest is not simulated for Streams");
        }
        self.root.insert("consumer".into(), consumer.into());
        self.root.insert("app".into(), vec![Value::from(app)].into());
        self.set("workload", "consumers", 0);
        let topics = self.root.get_mut("topics").and_then(Value::as_array_mut);
        let topics = topics.expect("a Streams application has an input topic");
        let mut output = topics[0].as_table().cloned().expect("a topic is a table");
        output.insert("name".into(), OUTPUT_TOPIC.into());
        topics.push(output.into());
    }
}
