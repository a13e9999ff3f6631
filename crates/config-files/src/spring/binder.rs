//! Computes the settings that the Kafka and Kafka Streams binders give to a binding.
//! The sources named here are classes of Spring Cloud Stream 4.3.0.

use super::binding::{Binding, STREAMS, side};
use super::boot::{self, Kind, NO_EXCEPTIONS, is, set, set_map};
use super::environment::Property;
use super::key::split_list;
use crate::found::Found;
use crate::model::{Format, Scope};

const FRAMEWORK: &str = "Spring Cloud Stream";
const AUTO_COMMIT: &str = "enable.auto.commit";

/// Returns the only client that has a setting, for the settings that affect delivery.
fn client_of(name: &str) -> Option<Scope> {
    let producer = "acks retries enable.idempotence linger. batch. buffer.memory delivery. \
        compression. max.in.flight. max.block. max.request. partitioner. transaction";
    let consumer = "auto.offset. auto.commit. enable.auto.commit isolation. max.poll. fetch. \
        session. heartbeat. group.i max.partition. partition.assignment.";
    let has = |starts: &str| starts.split(' ').any(|start| name.starts_with(start));
    has(producer).then_some(Scope::Producer).or(has(consumer).then_some(Scope::Consumer))
}

/// Returns the settings that all of a binder's producers or consumers share.
/// Source: `KafkaBinderConfigurationProperties.mergedConsumerConfiguration` and its counterpart.
fn merged(binding: &Binding<'_>, role: &Scope) -> Found {
    let mut found = Found::new("", Format::Spring);
    let view = &binding.view;
    boot::apply(&mut found, &Scope::Clients, view);
    boot::apply(&mut found, role, view);
    set(&mut found, &Scope::Clients, "bootstrap.servers", binding.of_binder("brokers"), Kind::Text);
    set_map(&mut found, &Scope::Clients, view, &binding.binder_key("configuration"));
    set_map(&mut found, role, view, &binding.binder_key(&format!("{}-properties", side(role))));
    // The shared settings come first in this order.
    for ((scope, name), setting) in std::mem::take(&mut found.settings) {
        let scope = client_of(&name).filter(|_| scope == Scope::Clients).unwrap_or(scope);
        if name == AUTO_COMMIT || name == "group.id" {
            found.note(&setting.1.origin, format!("the binder sets {name} itself"));
        } else if scope == *role || scope == Scope::Clients {
            found.settings.insert((scope, name), setting);
        }
    }
    found
}

/// Adds the client of a binding of the Kafka binder.
pub fn client(found: &mut Found, binding: &Binding<'_>, role: &Scope) {
    found.roles.insert(role.clone());
    let shared = merged(binding, role);
    let transaction = binding.of_binder("transaction.transaction-id-prefix");
    let mut parents = binding.extended(role);
    if *role == Scope::Producer {
        // All bindings share the transactional producer: `KafkaMessageChannelBinder`.
        let mut ignored = vec![binding.binder_key("transaction.producer")];
        if transaction.is_some() {
            std::mem::swap(&mut parents, &mut ignored);
        }
        for it in ignored.iter().flat_map(|it| binding.view.map(&format!("{it}.configuration"))) {
            let note = "skipped: the binder uses the keys of transaction.producer instead of a \
                binding's if, and only if, transaction-id-prefix is set";
            found.note(&it.1.location.origin, note);
        }
        producer_defaults(found, binding, &parents);
    } else {
        consumer_defaults(found, binding, &parents);
    }
    found.settings.extend(shared.settings);
    found.notes.extend(shared.notes);
    for parent in &parents {
        set_map(found, role, &binding.view, &format!("{parent}.configuration"));
    }
    if *role == Scope::Producer {
        set(found, role, "transactional.id", transaction, Kind::Text);
    } else {
        let start = binding.view.last(&parents, "start-offset");
        set(found, role, "auto.offset.reset", start, Kind::Constant);
    }
    let key = binding.binder_key(&format!("{}-properties.{{name}}", side(role)));
    found.additions.push(binding.view.addition(role, None, &key));
    topics(found, binding, role);
}

/// Source: `BindingUtils.createProducerConfigs`, `KafkaProducerProperties`, and `requiredAcks` in
/// `KafkaBinderConfigurationProperties`.
fn producer_defaults(found: &mut Found, binding: &Binding<'_>, parents: &[String]) {
    let role = &Scope::Producer;
    let view = &binding.view;
    found.set_default(Scope::Producer, "acks", "1", FRAMEWORK);
    found.set_default(Scope::Producer, "linger.ms", "0", FRAMEWORK);
    set(found, role, "acks", binding.of_binder("required-acks"), Kind::Text);
    set(found, role, "batch.size", view.last(parents, "buffer-size"), Kind::Text);
    set(found, role, "linger.ms", view.last(parents, "batch-timeout"), Kind::Text);
    set(found, role, "compression.type", view.last(parents, "compression-type"), Kind::Constant);
    let addition = |name, key| view.addition(role, Some(name), &binding.binder_key(key));
    found.additions.push(addition("acks", "required-acks"));
    found.additions.push(addition("transactional.id", "transaction.transaction-id-prefix"));
}

/// Source: `BindingUtils.createConsumerConfigs` and `KafkaMessageChannelBinder`.
fn consumer_defaults(found: &mut Found, binding: &Binding<'_>, parents: &[String]) {
    let role = &Scope::Consumer;
    let view = &binding.view;
    let group = binding.common("group");
    let start = if group.is_some() { "earliest" } else { "latest" };
    found.set_default(Scope::Consumer, "auto.offset.reset", start, FRAMEWORK);
    found.set_default(Scope::Consumer, AUTO_COMMIT, "false", FRAMEWORK);
    found.set_default(Scope::Consumer, "auto.commit.interval.ms", "100", FRAMEWORK);
    set(found, role, "group.id", group, Kind::Text);
    set(found, &Scope::Listener, "concurrency", binding.common("consumer.concurrency"), Kind::Text);
    set(found, &Scope::Listener, "ack-mode", view.last(parents, "ack-mode"), Kind::Constant);
    let is_per_record = found.text(&Scope::Listener, "ack-mode") == Some("record");
    if is_per_record && is(binding.common("consumer.batch-mode"), true) {
        found.settings.remove(&(Scope::Listener, "ack-mode".to_owned()));
    }
    found.assumptions.push(NO_EXCEPTIONS.to_owned());
    let innermost = parents.last().map_or("", String::as_str);
    let common = innermost.replacen(".kafka", "", 1);
    let group_key = format!("{}group", common.trim_end_matches("consumer"));
    if group.is_none() && !binding.name.is_empty() {
        let origin =
            binding.common("destination").map_or(found.at(1), |it| it.location.origin.clone());
        let predicate = "is not set, so each restart creates a new group, which is not simulated";
        found.unread(&origin, &group_key, predicate);
    }
    let outer = view.environment.view();
    found.additions.extend([
        outer.addition(role, Some("group.id"), &group_key),
        outer.addition(&Scope::Listener, Some("concurrency"), &format!("{common}.concurrency")),
        view.addition(&Scope::Listener, Some("ack-mode"), &format!("{innermost}.ack-mode")),
        view.addition(role, Some(AUTO_COMMIT), &format!("{innermost}.configuration.{AUTO_COMMIT}")),
    ]);
}

/// Adds the Kafka Streams application of a function. Source:
/// `KafkaStreamsBinderSupportAutoConfiguration` and `AbstractKafkaStreamsBinderProcessor`.
pub fn streams(found: &mut Found, binding: &Binding<'_>) {
    let scope = &Scope::Streams;
    let view = &binding.view;
    found.roles.insert(Scope::Streams);
    boot::apply(found, &Scope::Clients, view);
    set(found, scope, "replication.factor", binding.of_binder("replication-factor"), Kind::Text);
    boot::apply(found, scope, view);
    let apply = |found: &mut Found, parent: &str| {
        set_map(found, scope, view, &format!("{parent}.configuration"));
        let id = view.get(&format!("{parent}.application-id"));
        set(found, scope, "application.id", id, Kind::Text);
    };
    apply(found, &format!("{STREAMS}.binder"));
    for role in [Scope::Producer, Scope::Consumer] {
        let shared = merged(binding, &role);
        found.notes.extend(shared.notes);
        for ((_, name), setting) in shared.settings.into_iter().filter(|it| it.0.0 == role) {
            let prefix = format!("{}.", side(&role));
            let name = format!("{prefix}{}", name.trim_start_matches(&prefix));
            found.settings.insert((Scope::Streams, name), setting);
        }
    }
    apply(found, &binding.binder_key(&format!("functions.{}", binding.function)));
    if binding.binder.is_some() {
        apply(found, &format!("{STREAMS}.binder"));
    }
    let parents = binding.extended(&Scope::Consumer);
    for parent in &parents {
        apply(found, parent);
    }
    set(found, scope, "num.stream.threads", binding.common("consumer.concurrency"), Kind::Text);
    let start = view.last(&parents, "start-offset");
    set(found, scope, "consumer.auto.offset.reset", start, Kind::Constant);
    found.additions.push(view.addition(scope, None, &binding.binder_key("configuration.{name}")));
}

/// Returns a count. -1 selects the default of the brokers.
fn count(found: &mut Found, property: Option<&Property>) -> Option<u32> {
    let property = property.filter(|it| it.text() != Some("-1"))?;
    let count = property.text().and_then(|it| it.parse().ok()).filter(|it| *it > 0);
    if count.is_none() {
        property.unread(found, "has no known value that is a positive number");
    }
    count
}

/// Adds the topics of a binding, as the binder creates them. Source: `KafkaTopicProvisioner`.
pub fn topics(found: &mut Found, binding: &Binding<'_>, role: &Scope) {
    let view = &binding.view;
    let parents = binding.extended(role);
    let is_pattern = is(view.last(&parents, "destination-is-pattern"), true);
    let creates = !is(binding.of_binder("auto-create-topics"), false) && !is_pattern;
    let factor = view.last(&parents, "topic.replication-factor");
    let factor = factor.or(binding.of_binder("replication-factor")).filter(|_| creates);
    let replicas = count(found, factor);
    let key = if *role == Scope::Producer { "partition-count" } else { "concurrency" };
    let of_binding = binding.common(&format!("{}.{key}", side(role)));
    let counts =
        [of_binding, binding.of_binder("min-partition-count")].into_iter().filter(|_| creates);
    let partitions = counts.filter_map(|it| count(found, it)).max();
    let settings = parents.iter().flat_map(|it| view.map(&format!("{it}.topic.properties")));
    let settings: Vec<_> = settings.filter(|_| creates).collect();
    let destination = binding.common("destination").filter(|_| !is_pattern);
    let Some(source) = factor.or(destination).or(settings.first().map(|it| it.1)) else { return };
    let unnamed = if binding.name.is_empty() { "destination" } else { &binding.name };
    for name in split_list(destination.and_then(Property::text).unwrap_or(unnamed)).take(64) {
        let Some(topic) = found.topic(&name, &source.location.origin) else {
            source.unread(found, "is for a topic with an invalid name");
            continue;
        };
        topic.replicas = topic.replicas.or(replicas);
        topic.partitions = topic.partitions.max(partitions);
        found.replica_locations.extend(factor.map(|it| (name.clone(), it.location.clone())));
        let scope = Scope::Topic(name);
        for (name, property) in &settings {
            set(found, &scope, name, Some(property), Kind::Text);
        }
        let key =
            parents.last().filter(|_| creates).map(|it| format!("{it}.topic.properties.{{name}}"));
        found.additions.extend(key.map(|key| view.addition(&scope, None, &key)));
    }
    let assumption = "the binder created the topic (it does not change an existing one)".to_owned();
    if (replicas.is_some() || !settings.is_empty()) && !found.assumptions.contains(&assumption) {
        found.assumptions.push(assumption);
    }
}
