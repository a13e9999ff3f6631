//! Maps `spring.kafka` to Kafka's names and units. Source: Spring Boot 3.5.0, `KafkaProperties`.

use seedlog_text::letters;

use super::environment::{Property, View};
use crate::found::Found;
use crate::model::{Scope, Value};
use crate::units;

/// How Spring converts a value before it passes it to Kafka.
#[derive(Clone, Copy, PartialEq)]
pub enum Kind {
    Text,
    Size,
    Duration,
    Boolean,
    /// A constant of a Java enum, which Spring accepts in any case and with `-` or `_`.
    Constant,
}

/// Spring's key, Kafka's name, and the conversion.
type Key = (&'static str, &'static str, Kind);

const COMMON: &[Key] = &[
    ("bootstrap-servers", "bootstrap.servers", Kind::Text),
    ("client-id", "client.id", Kind::Text),
    ("security.protocol", "security.protocol", Kind::Text),
];
const PRODUCER: &[Key] = &[
    ("acks", "acks", Kind::Text),
    ("batch-size", "batch.size", Kind::Size),
    ("buffer-memory", "buffer.memory", Kind::Size),
    ("compression-type", "compression.type", Kind::Text),
    ("key-serializer", "key.serializer", Kind::Text),
    ("retries", "retries", Kind::Text),
    ("value-serializer", "value.serializer", Kind::Text),
];
const CONSUMER: &[Key] = &[
    ("auto-commit-interval", "auto.commit.interval.ms", Kind::Duration),
    ("auto-offset-reset", "auto.offset.reset", Kind::Text),
    ("enable-auto-commit", "enable.auto.commit", Kind::Boolean),
    ("fetch-max-wait", "fetch.max.wait.ms", Kind::Duration),
    ("fetch-min-size", "fetch.min.bytes", Kind::Size),
    ("group-id", "group.id", Kind::Text),
    ("heartbeat-interval", "heartbeat.interval.ms", Kind::Duration),
    ("isolation-level", "isolation.level", Kind::Constant),
    ("key-deserializer", "key.deserializer", Kind::Text),
    ("max-poll-interval", "max.poll.interval.ms", Kind::Duration),
    ("max-poll-records", "max.poll.records", Kind::Text),
    ("value-deserializer", "value.deserializer", Kind::Text),
];
const STREAMS: &[Key] = &[
    ("application-id", "application.id", Kind::Text),
    ("cache-max-size-buffering", "cache.max.bytes.buffering", Kind::Size),
    ("replication-factor", "replication.factor", Kind::Text),
    ("state-dir", "state.dir", Kind::Text),
    ("state-store-cache-max-size", "statestore.cache.max.bytes", Kind::Size),
];

/// The constants that have more than one word.
const CONSTANTS: [&str; 4] =
    ["read_committed", "read_uncommitted", "manual_immediate", "count_time"];

/// The keys of the listener container that may affect delivery.
const LISTENER: &str =
    "ack-mode ack-count ack-time async-acks concurrency idle-between-polls immediate-stop type";
pub const TRANSACTION: &str = "spring.kafka.producer.transaction-id-prefix";
/// Source: Spring for Apache Kafka 3.3.6, `DefaultErrorHandler` and `SeekUtils`.
pub const NO_EXCEPTIONS: &str =
    "listeners throw no exceptions (by default, Spring skips a record that keeps failing)";

/// Returns the parent path of a scope, and Spring's own keys under it.
fn keys(scope: &Scope) -> (&'static str, impl Iterator<Item = &'static Key>) {
    let (parent, keys) = match scope {
        Scope::Producer => ("spring.kafka.producer", PRODUCER),
        Scope::Consumer => ("spring.kafka.consumer", CONSUMER),
        Scope::Streams => ("spring.kafka.streams", STREAMS),
        Scope::Flat | Scope::Clients | Scope::Listener | Scope::Broker | Scope::Topic(_) => {
            ("spring.kafka", &[][..])
        }
    };
    (parent, keys.iter().chain(COMMON))
}

/// Converts a value. Text that Spring would reject stays as it is, for the caller to report.
fn convert(text: String, kind: Kind) -> String {
    let word = letters(&text);
    let converted = match kind {
        Kind::Text => None,
        Kind::Size => units::bytes(&text).map(|it| it.to_string()),
        Kind::Duration => units::milliseconds(&text).map(|it| it.to_string()),
        Kind::Boolean if ["true", "yes", "on", "1"].contains(&&*word) => Some("true".into()),
        Kind::Boolean => ["false", "no", "off", "0"].contains(&&*word).then(|| "false".into()),
        Kind::Constant => Some(match CONSTANTS.iter().find(|it| letters(it) == word) {
            Some(constant) => (*constant).to_owned(),
            None => text.to_ascii_lowercase(),
        }),
    };
    converted.unwrap_or(text)
}

/// Returns whether a key is set to this boolean.
pub fn is(property: Option<&Property>, value: bool) -> bool {
    let text = property.and_then(Property::text);
    text.is_some_and(|it| convert(it.to_owned(), Kind::Boolean).parse() == Ok(value))
}

/// Stores a key, if it is set, over all earlier values of the setting.
pub fn set(found: &mut Found, scope: &Scope, name: &str, from: Option<&Property>, kind: Kind) {
    let Some(from) = from else { return };
    if *scope == Scope::Clients {
        found.settings.remove(&(Scope::Producer, name.to_owned()));
        found.settings.remove(&(Scope::Consumer, name.to_owned()));
    }
    let text = from.text().map(|it| Value::Text(convert(it.to_owned(), kind)));
    let value = text.unwrap_or_else(|| from.value.clone());
    found.set(scope.clone(), name, value, from.location.clone());
}

/// Stores a map of Kafka's own names.
pub fn set_map(found: &mut Found, scope: &Scope, view: &View<'_>, parent: &str) {
    for (name, property) in view.map(parent) {
        set(found, scope, &name, Some(property), Kind::Text);
    }
}

fn is_shared(found: &Found, name: &str) -> bool {
    found.settings.contains_key(&(Scope::Clients, name.to_owned()))
}

/// Stores the keys of one scope. [`Scope::Clients`] must be first.
pub fn apply(found: &mut Found, scope: &Scope, view: &View<'_>) {
    let (parent, keys) = keys(scope);
    for (key, name, kind) in keys {
        set(found, scope, name, view.get(&format!("{parent}.{key}")), *kind);
    }
    set_map(found, scope, view, &format!("{parent}.properties"));
    // The consumer's own key has a default, which replaces the shared setting.
    if *scope == Scope::Consumer && is_shared(found, "isolation.level") {
        found.set_default(Scope::Consumer, "isolation.level", "read_uncommitted", "Spring Boot");
    }
}

/// Reads the clients that Spring Boot configures without a binder.
pub fn read(mut found: Found, view: &View<'_>) -> Found {
    for scope in [Scope::Clients, Scope::Producer, Scope::Consumer, Scope::Streams] {
        apply(&mut found, &scope, view);
        let (parent, keys) = keys(&scope);
        for (key, name, _) in keys {
            let key = format!("{parent}.{key}");
            // An empty value may hide a new one, and `max-poll-interval` needs a recent version.
            if view.written(&key).is_none() && *name != "max.poll.interval.ms" {
                found.additions.push(view.addition(&scope, Some(name), &key));
            }
        }
        found.additions.push(view.addition(&scope, None, &format!("{parent}.properties.{{name}}")));
        if scope != Scope::Clients && view.has(parent) {
            found.roles.insert(scope.clone());
        }
    }
    let id = "transactional.id";
    set(&mut found, &Scope::Producer, id, view.get(TRANSACTION), Kind::Text);
    found.additions.insert(0, view.addition(&Scope::Producer, Some(id), TRANSACTION));
    for name in LISTENER.split(' ') {
        let property = view.get(&format!("spring.kafka.listener.{name}"));
        set(&mut found, &Scope::Listener, name, property, Kind::Constant);
    }
    found.additions.push(view.addition(&Scope::Listener, None, "spring.kafka.listener.{name}"));
    if view.has("spring.kafka.listener") {
        found.roles.insert(Scope::Consumer);
    }
    if let Some(topic) = view.get("spring.kafka.template.default-topic") {
        match topic.text() {
            Some(name) => drop(found.topic(name, &topic.location.origin)),
            None => {
                found.note(&topic.location.origin, "skipped: the default topic has no known name")
            }
        }
    }
    if found.roles.is_empty() && view.has("spring.kafka") {
        found.roles.extend([Scope::Producer, Scope::Consumer]);
    }
    if found.roles.contains(&Scope::Consumer) {
        // Spring for Apache Kafka 3.3.6, `KafkaMessageListenerContainer.determineAutoCommit`.
        if !is_shared(&found, "enable.auto.commit") {
            let container = "Spring's listener container";
            found.set_default(Scope::Consumer, "enable.auto.commit", "false", container);
        }
        found.assumptions.push(NO_EXCEPTIONS.to_owned());
    }
    found
}
