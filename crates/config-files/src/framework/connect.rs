//! Reads the workers and connectors of Kafka Connect.

use super::client::{self, Attribute, Target, get, text, under};
use super::layers::{self, Candidate, Property, VARIABLES};
use crate::client_names::owner;
use crate::delivery::{is_kafka_delivery, may_affect_delivery};
use crate::found::Found;
use crate::location::Addition;
use crate::mapping::KeyKind::{Harmless, Only, Topics};
use crate::mapping::{Rule, rule};
use crate::model::{Error, Format, Origin, Scope};
use crate::source::{Application, Source};

const CONNECT: &str = "Kafka Connect";

/// Kafka 4.0, `Worker.baseProducerConfigs`. `KafkaOffsetBackingStore` and `KafkaBasedLog` force the
/// same values on the producer of the offsets topic.
const PRODUCER: [(&str, &str); 4] = [
    ("acks", "all"),
    ("enable.idempotence", "false"),
    ("max.in.flight.requests.per.connection", "1"),
    ("delivery.timeout.ms", "2147483647"),
];

const WORKER: &[Rule] = &[
    // This is the file of MirrorMaker 2, which has settings for each pair of clusters.
    rule("clusters", Only(&[])),
    rule(
        "producer* consumer* admin* offset.storage* config.storage* status.storage* \
        offset.flush* exactly.once.source.support rebalance* scheduled* worker* confluent* \
        key.converter* value.converter* config.providers* replication.factor",
        Harmless,
    ),
];
const CONNECTOR: &[Rule] = &[
    rule("topic topics kafka.topic", Topics),
    rule("errors.tolerance mongo.errors.tolerance", Only(&["none"])),
    rule("behavior.on.error behavior.on.malformed.documents", Only(&["fail"])),
    rule("event.processing.failure.handling.mode", Only(&["fail"])),
    rule("drop.invalid.message", Only(&["false"])),
    rule("transaction.boundary", Only(&["poll"])),
    rule("topic.creation.groups replication.factor", Only(&[])),
    rule("producer.override* consumer.override* admin.override* topic.creation.default*", Harmless),
    rule("schema.history* database.history* confluent.topic* transforms*", Harmless),
];

/// A worker or a connector.
struct Unit<'a> {
    properties: Vec<Property>,
    target: Target<'a>,
    /// The path of the mapping that has its keys, or the first word of its variables.
    under: &'a str,
    base: Found,
}

/// Returns the start of a connector's keys, if this key has its class.
pub fn connector_prefix(key: &str) -> Option<&str> {
    key.strip_suffix("connector.class")
        .filter(|it| it.is_empty() || it.ends_with("config.") || it.ends_with("]."))
}

pub fn read(application: &Application<'_>) -> Result<Vec<Found>, Error> {
    let mut workers = Vec::new();
    let mut connectors = Vec::new();
    for source in application.sources {
        let before = connectors.len();
        let keys = source.pairs().count();
        for document in &source.documents {
            for prefix in document.iter().filter_map(|it| connector_prefix(&it.key)) {
                client::check_size(connectors.len(), keys)?;
                let name = format!("{}name", prefix.trim_end_matches("config."));
                let candidates = source.scope_of(document).filter_map(|pair| {
                    let key =
                        if pair.key == name { "name" } else { pair.key.strip_prefix(prefix)? };
                    Some(Candidate { key: key.to_owned(), ..Candidate::new(pair, 0) })
                });
                connectors.push(Unit::new(
                    application,
                    Some(source),
                    prefix.trim_end_matches('.'),
                    candidates.collect(),
                ));
            }
        }
        if connectors.len() == before {
            workers.push(Unit::worker(application, Some(source)));
        }
    }
    if workers.is_empty() {
        workers.push(Unit::worker(application, None));
    }
    client::check_size(workers.len() * connectors.len(), workers[0].properties.len())?;
    let mut parts = Vec::new();
    for worker in &workers {
        if connectors.is_empty() {
            parts.push(worker.task("source connectors", "", &Scope::Producer));
            parts.push(worker.task("sink connectors", "", &Scope::Consumer));
        }
        parts.extend(connectors.iter().map(|it| it.connector(worker)));
        parts.extend(worker.offsets());
    }
    Ok(parts)
}

fn prefix(role: &Scope) -> &'static str {
    if *role == Scope::Producer { "producer." } else { "consumer." }
}

impl<'a> Unit<'a> {
    fn new(
        application: &'a Application<'a>,
        source: Option<&'a Source>,
        under: &'a str,
        candidates: Vec<Candidate<'_>>,
    ) -> Self {
        let mut base = Found::new(source.map_or("", |it| &it.file), Format::Connect);
        base.notes.extend(source.iter().flat_map(|it| it.notes_for(may_affect_delivery)));
        let properties = layers::merge(candidates, application, &mut base);
        Self { properties, target: Target { source, application }, under, base }
    }

    fn worker(application: &'a Application<'a>, source: Option<&'a Source>) -> Self {
        let in_file = source.into_iter().flat_map(Source::pairs).map(|it| Candidate::new(it, 0));
        let variables = application.variables.iter().filter_map(|pair| {
            // Debezium's image has this variable without the prefix.
            let bare_key = (pair.key == "OFFSET_STORAGE_TOPIC").then_some(pair.key.as_str());
            let key = layers::dotted(pair.key.strip_prefix("CONNECT_").or(bare_key)?);
            Some(Candidate { key, ..Candidate::new(pair, VARIABLES) })
        });
        let start = if source.is_some() { "" } else { "connect" };
        let mut worker = Self::new(application, source, start, in_file.chain(variables).collect());
        for attribute in under(&worker.properties, "") {
            let Attribute { name, property } = attribute;
            if !client::apply_table(WORKER, &Scope::Clients, attribute, &mut worker.base)
                && owner(name).is_none()
                && may_affect_delivery(name)
            {
                property.report(&mut worker.base);
            } else if owner(name).is_some() && is_kafka_delivery(name) {
                let note = format!("connectors get {name} only after `producer.` or `consumer.`");
                worker.base.note(&property.location.origin, note);
            }
        }
        if worker.properties.is_empty() {
            worker.base.assumptions.push("a worker with default settings; add its file".into());
        }
        worker
    }

    fn addition(&self, scope: &Scope, prefix: &str) -> Addition {
        Addition {
            scope: Some(scope.clone()),
            ..self.target.addition(self.under, &format!("{prefix}{{name}}"))
        }
    }

    /// Returns the client that this worker gives to a task.
    fn task(&self, kind: &str, name: &str, role: &Scope) -> Found {
        let mut found = client::part(&self.base, kind, name, role);
        let all = under(&self.properties, "");
        client::apply(&[], role, &under(&self.properties, prefix(role)), &mut found);
        found.additions.push(self.addition(role, prefix(role)));
        if *role == Scope::Consumer {
            // Kafka 4.0, `Worker.baseConsumerConfigs`.
            found.set_default(Scope::Consumer, "enable.auto.commit", "false", CONNECT);
            found.set_default(Scope::Consumer, "auto.offset.reset", "earliest", CONNECT);
            found.assumptions.push(
                "a sink commits what it has written; its commits every offset.flush.interval.ms \
                are simulated as one after each poll"
                    .into(),
            );
            return found;
        }
        if text(&all, "exactly.once.source.support")
            .is_some_and(|it| it.eq_ignore_ascii_case("enabled"))
        {
            // Kafka 4.0, `Worker.exactlyOnceSourceTaskProducerConfigs`.
            found.settings.remove(&(Scope::Producer, "enable.idempotence".to_owned()));
            found.set_default(Scope::Producer, "enable.idempotence", "true", CONNECT);
            found.set_default(Scope::Producer, "transactional.id", "connect-task", CONNECT);
        } else {
            found
                .assumptions
                .push("source tasks do not restart, which would send records again".into());
        }
        // The real limit is 2^63 - 1 ms. No run reaches either.
        for (name, value) in PRODUCER.into_iter().chain([("max.block.ms", "2147483647")]) {
            found.set_default(Scope::Producer, name, value, CONNECT);
        }
        found
    }

    fn connector(&self, worker: &Self) -> Found {
        let all = under(&self.properties, "");
        let class = text(&all, "connector.class").unwrap_or("").rsplit('.').next().unwrap_or("");
        let has_topics = get(&all, "topics").or(get(&all, "topics.regex")).is_some();
        let is_sink = class.contains("Sink")
            || has_topics && !class.contains("Source") && !class.contains("Mirror");
        let (kind, role) = if is_sink {
            ("sink connector", Scope::Consumer)
        } else {
            ("source connector", Scope::Producer)
        };
        let mut found = worker.task(kind, text(&all, "name").unwrap_or(""), &role);
        found.names.push(found.file.to_string());
        found.file = self.base.file.clone();
        found.notes.extend(self.base.notes.iter().cloned());
        found.assumptions.push("the connector's plugin loses and repeats nothing".into());
        for attribute in &all {
            let Attribute { name, property } = *attribute;
            let is_of_client = name.contains("producer.") || name.contains("consumer.");
            if !client::apply_table(CONNECTOR, &role, *attribute, &mut found)
                && (is_kafka_delivery(name) || is_of_client && may_affect_delivery(name))
            {
                property.report(&mut found);
            }
        }
        let start = format!("{}override.", prefix(&role));
        let overrides = under(&self.properties, &start);
        // Kafka 4.0, `WorkerConfig`: the default policy is `All`.
        let policy = get(&under(&worker.properties, ""), "connector.client.config.override.policy");
        if policy
            .is_none_or(|it| it.text().is_some_and(|it| it == "All" || it.contains("AllConnector")))
        {
            client::apply(&[], &role, &overrides, &mut found);
            found.additions.insert(0, self.addition(&role, &start));
        } else {
            for Attribute { property, .. } in overrides.iter().filter(|it| owner(it.name).is_some())
            {
                let reason = "may be refused by the worker's override policy";
                found.unread(&property.location.origin, &property.written, reason);
            }
        }
        if !is_sink && let Some(factor) = get(&all, "topic.creation.default.replication.factor") {
            let name = found.topics.keys().next().map_or("source-topic", String::as_str).to_owned();
            self.topic(&name, &factor.location.origin, "topic.creation.default.", &mut found);
        }
        found
    }

    /// Returns the offsets topic of a distributed worker, with its producer.
    fn offsets(&self) -> Option<Found> {
        let storage = under(&self.properties, "offset.storage.");
        let factor = get(&storage, "replication.factor");
        let stated = get(&storage, "topic").or(factor)?;
        let mut found = client::part(&self.base, "offsets topic", "", &Scope::Producer);
        let mut attributes = under(&self.properties, "");
        attributes.retain(|it| {
            matches!(owner(it.name), Some(Scope::Producer | Scope::Clients))
                && PRODUCER.iter().all(|(name, _)| *name != it.name)
        });
        client::apply(&[], &Scope::Producer, &attributes, &mut found);
        for (name, value) in PRODUCER {
            found.set_default(Scope::Producer, name, value, CONNECT);
        }
        // The topic is compacted, and its producer cannot be made idempotent.
        found.settings.remove(&(Scope::Producer, "enable.idempotence".to_owned()));
        found.assumptions.push(
            "an offset that is written twice does no harm, so its producer is simulated as \
            idempotent"
                .into(),
        );
        found.additions.push(self.addition(&Scope::Producer, ""));
        let name = text(&storage, "topic").unwrap_or("connect-offsets");
        self.topic(name, &stated.location.origin, "offset.storage.", &mut found);
        if let Some(topic) = found.topics.get_mut(name).filter(|_| factor.is_none()) {
            (topic.replicas, topic.origin) = if stated.written == "OFFSET_STORAGE_TOPIC" {
                // Debezium 2.7, `connect-base/docker-entrypoint.sh`, starts from Kafka's
                // `config/connect-distributed.properties`.
                (Some(1), Origin::Default("Debezium's image"))
            } else {
                // Kafka 4.0, `DistributedConfig`.
                (Some(3), Origin::Default(CONNECT))
            };
        }
        Some(found)
    }

    /// Reads a topic that Connect creates with the settings under a prefix.
    fn topic(&self, name: &str, origin: &Origin, prefix: &str, found: &mut Found) {
        let Some(mut topic) = found.topic(name, origin).cloned() else {
            return found.unread(origin, prefix.trim_end_matches('.'), "has no valid topic name");
        };
        let scope = Scope::Topic(name.to_owned());
        for Attribute { name: key, property } in under(&self.properties, prefix) {
            let count = property.text().and_then(|it| it.parse().ok()).filter(|it| *it > 0);
            match key {
                "partitions" => topic.partitions = count,
                "replication.factor" => {
                    // With -1, the broker's default applies.
                    if count.is_none() && property.text() != Some("-1") {
                        let reason = "is not a known number";
                        found.unread(&property.location.origin, &property.written, reason);
                    }
                    topic.replicas = count;
                    topic.origin = property.location.origin.clone();
                    found.replica_locations.insert(name.to_owned(), property.location.clone());
                }
                "topic" | "file.filename" | "include" | "exclude" => {}
                _ => {
                    found.set(scope.clone(), key, property.value.clone(), property.location.clone())
                }
            }
        }
        found.assumptions.push(format!("Connect creates {name}; an existing topic is not changed"));
        found.additions.push(self.addition(&scope, prefix));
        found.topics.insert(name.to_owned(), topic);
    }
}
