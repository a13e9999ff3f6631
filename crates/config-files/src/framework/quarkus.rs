//! Reads the channels and the Kafka Streams settings of Quarkus.

use super::client::{self, Attribute, Target, get, text, under};
use super::layers::{self, Active, Candidate, Property, VARIABLES, dotted, list};
use crate::client_names::owner;
use crate::found::Found;
use crate::location::{Pair, Syntax};
use crate::mapping::KeyKind::{Harmless, Only, Setting, Topics};
use crate::mapping::{Rule, rule};
use crate::model::{Error, Format, Scope, Value};
use crate::secret::is_key;
use crate::source::{Application, Source};

const QUARKUS: &str = "Quarkus";
const CONNECTOR: &str = "mp.messaging.connector.smallrye-kafka";
const READ: [&str; 8] = [
    "quarkus.kafka-streams.",
    "mp.messaging.incoming.",
    "mp.messaging.outgoing.",
    CONNECTOR,
    "kafka.",
    "kafka-streams.",
    "quarkus.kafka.devservices.",
    "quarkus.log.",
];
const OTHER_EXTENSIONS: &str = "banner container datasource flyway grpc hibernate http jackson \
    knative kubernetes liquibase log micrometer mongodb native oidc openshift otel package redis \
    rest stork swagger";
const IMPORTS: &str = "quarkus.config.locations smallrye.config.locations config.ordinal \
    quarkus.kubernetes.config.enabled quarkus.spring.cloud.config.enabled \
    quarkus.consul.config.enabled";

/// SmallRye Reactive Messaging 4.28, the attributes of `KafkaConnector`.
const CHANNEL: &[Rule] = &[
    rule("commit-strategy", Only(&["throttled", "latest"])),
    rule("failure-strategy", Only(&["fail"])),
    rule("waitForWriteCompletion graceful-shutdown pause-if-no-requests retry", Only(&["true"])),
    rule("fail-on-deserialization-failure", Only(&["true"])),
    rule("retry-attempts", Only(&["-1"])),
    rule("kafka-configuration assign-seek consumer-rebalance-listener.name", Only(&[])),
    rule(
        "connector enabled topic topics pattern health* tracing-enabled cloud-events* ui* \
        client-id-prefix lazy-client retry-max-wait broadcast throttled* checkpoint* merge \
        dead-letter-queue* delayed-retry-topic* partitions concurrency requests poll-timeout \
        batch max-queue-size-factor key partition max-inflight-messages close-timeout reply* \
        propagate* interceptor-bean key-serialization* value-serialization* apicurio* schema* \
        key-deserialization* value-deserialization* tls-configuration-name specific*",
        Harmless,
    ),
];

/// Quarkus 3.20, `KafkaStreamsRuntimeConfig`.
const STREAMS: &[Rule] = &[
    rule("application-id", Setting("application.id")),
    rule("topics", Topics),
    rule("bootstrap-servers application-server topic-patterns topics-timeout", Harmless),
    rule("schema* security* sasl* ssl* health* apicurio* ui*", Harmless),
];

pub fn read(application: &Application<'_>) -> Result<Vec<Found>, Error> {
    let sources = &without_other_extensions(application);
    let application = &Application { sources, ..*application };
    let mut base = Found::new("", Format::Quarkus);
    let profiles = profiles(application, &mut base);
    let files = layers::active(application.sources, &profiles, &mut base);
    let properties = merge(application, &files, &profiles, &|_| true, &mut base);
    client::report_others(&properties, &READ, IMPORTS, &mut base);
    let target = Target { source: files.first().map(|it| it.source), application };
    let mut global = under(&properties, "kafka.");
    global.retain(|it| !(it.property.is_variable && it.name.starts_with("streams.")));
    let shared = [global.clone(), under(&properties, &format!("{CONNECTOR}."))].concat();
    let mut parts = Vec::new();
    // Quarkus attaches a channel without a connector to the only one that the application has.
    let mentions = |word: &str| properties.iter().any(|it| it.key.contains(word));
    let is_default = mentions("kafka")
        || !["amqp", "rabbitmq", "pulsar", "mqtt", ".address", ".exchange."]
            .into_iter()
            .any(mentions);
    for (direction, role) in [("outgoing", Scope::Producer), ("incoming", Scope::Consumer)] {
        for (name, attributes) in client::named(&properties, &format!("mp.messaging.{direction}."))?
        {
            let connector = text(&attributes, "connector");
            // The topics of Pulsar are URLs.
            let is_default =
                is_default && !text(&attributes, "topic").is_some_and(|it| it.contains("://"));
            if !connector.map_or(is_default, |it| it.contains("kafka"))
                || text(&attributes, "enabled") == Some("false")
            {
                continue;
            }
            let mut found = client::part(&base, &format!("{direction} channel"), &name, &role);
            if let Some(other) =
                get(&attributes, "connector").filter(|_| connector != Some("smallrye-kafka"))
            {
                found.unread(&other.location.origin, &other.written, "is not smallrye-kafka");
            }
            let attributes = [&shared[..], &attributes].concat();
            channel(&role, &attributes, &mut found);
            topics(&name, &attributes, &mut found);
            target.declare(&role, &format!("mp.messaging.{direction}.{name}"), &mut found);
            parts.push(found);
        }
    }
    // Quarkus 3.20, `KafkaStreamsProducer.getStreamsProperties`.
    let streams =
        [under(&properties, "quarkus.kafka-streams."), under(&properties, "kafka-streams.")]
            .concat();
    if !streams.is_empty() {
        let mut found = client::part(&base, "Kafka Streams", "", &Scope::Streams);
        client::apply(STREAMS, &Scope::Streams, &[global, streams].concat(), &mut found);
        target.declare(&Scope::Streams, "kafka-streams", &mut found);
        parts.push(found);
    }
    // A channel needs no key of its own.
    for role in [Scope::Producer, Scope::Consumer] {
        let has_client =
            parts.iter().any(|it| it.roles.contains(&role) || it.roles.contains(&Scope::Streams));
        let is_configured =
            |it: &Attribute<'_>| parts.is_empty() || owner(it.name).as_ref() == Some(&role);
        if !has_client && shared.iter().any(is_configured) {
            unnamed_channel(&role, &shared, mentions("messaging"), &mut base);
            target.declare(&role, "kafka", &mut base);
            base.roles.insert(role);
        }
    }
    if parts.is_empty() || !base.roles.is_empty() {
        base.part = (!parts.is_empty()).then(|| "other channels".to_owned());
        parts.push(base);
    }
    Ok(parts)
}

/// Reads a client that has only shared keys. Without any key for channels, it need not be one.
fn unnamed_channel(role: &Scope, shared: &[Attribute<'_>], is_certain: bool, found: &mut Found) {
    channel(role, shared, found);
    found.assumptions.push("the clients are channels that only the code names".into());
    let has_default = get(shared, "acks").is_none() && found.text(role, "acks") == Some("1");
    if let Some(first) = shared.first().filter(|_| has_default && !is_certain) {
        let reason = "is not set, and is 1 if the code has an outgoing channel; set kafka.acks=all";
        found.unread(&first.property.location.origin, "acks", reason);
    }
}

/// Returns whether a key configures an extension that has nothing to do with messaging.
fn is_of_other_extension(key: &str) -> bool {
    let Some((profile, rest)) = key.split_once("quarkus.") else { return false };
    let extension = rest.split(['.', '-']).next().unwrap_or(rest);
    (profile.is_empty() || profile.starts_with('%') && profile.matches('.').count() == 1)
        && !rest.contains("kafka")
        && !rest.contains("config.enabled")
        && seedlog_text::is_listed(OTHER_EXTENSIONS, extension)
}

/// Returns the files without the keys that cannot matter, which are most of the work of a merge.
fn without_other_extensions(application: &Application<'_>) -> Vec<Source> {
    let pairs = application.sources.iter().flat_map(Source::pairs).chain(application.variables);
    let references = pairs.flat_map(|pair| pair.value.split("${").skip(1));
    let referenced: Vec<&str> =
        references.filter_map(|rest| rest.split([':', '}']).next()).collect();
    let mut sources = application.sources.to_vec();
    // The notes of the parser are selected by their keys.
    for source in sources.iter_mut().filter(|source| source.notes.is_empty()) {
        for pairs in &mut source.documents {
            pairs.retain(|Pair { key, .. }| {
                !is_of_other_extension(key) || referenced.iter().any(|name| key.ends_with(name))
            });
        }
    }
    sources
}

/// Returns the active profiles, the one with the highest precedence last.
fn profiles(application: &Application<'_>, found: &mut Found) -> Vec<String> {
    let mut stated = |profiles: &[String], key: &str| {
        let last = key.rsplit('.').next().unwrap_or(key);
        let ends = [last.to_owned(), last.to_uppercase()];
        let in_files = application.sources.iter().flat_map(Source::pairs);
        let states_it = |pair: &Pair| {
            ends.iter().any(|end| pair.key.trim_end_matches(['.', '~']).ends_with(end))
        };
        let mut pairs = in_files.chain(application.variables);
        let has_placeholder = pairs.any(|pair| pair.value.contains('$') && states_it(pair));
        let mut scratch = Found::new("", Format::Quarkus);
        let files = layers::active(application.sources, profiles, &mut scratch);
        // Without a placeholder, the value does not depend on other keys.
        let is_needed = |pair: &Pair| has_placeholder || states_it(pair);
        let property = merge(application, &files, profiles, &is_needed, &mut scratch)
            .into_iter()
            .find(|it| it.key == key)?;
        if property.text().is_none() && application.options.profiles.is_empty() {
            found.unread(&property.location.origin, key, "has no known value; use --profile");
        }
        property.text().map(str::to_owned)
    };
    let active = layers::profiles(application, stated(&[], "quarkus.profile").as_deref(), "prod");
    [list(&stated(&active, "quarkus.config.profile.parent").unwrap_or_default()), active].concat()
}

fn merge(
    application: &Application<'_>,
    files: &[Active<'_>],
    profiles: &[String],
    is_needed: &dyn Fn(&Pair) -> bool,
    found: &mut Found,
) -> Vec<Property> {
    let mut candidates = Vec::new();
    for Active { source, profile, is_external } in files {
        // The ordinals of Quarkus 3.20: 250 and 260 for properties, 255 and 265 for YAML.
        let ordinal = if source.name.contains("microprofile-config") { 100 } else { 250 }
            + 10 * usize::from(*is_external)
            + 5 * usize::from(source.syntax != Syntax::Properties);
        candidates.extend(
            source
                .pairs()
                .filter(|pair| is_needed(pair))
                .filter_map(|it| candidate(it, ordinal + profile, profiles, found)),
        );
    }
    candidates.extend(
        application
            .variables
            .iter()
            .filter(|pair| is_needed(pair))
            .filter_map(|it| candidate(it, VARIABLES, profiles, found)),
    );
    layers::merge(candidates, application, found)
}

/// Removes the `%prod.` or `_PROD_` of a key. Returns `None` if that profile is not active.
fn candidate<'a>(
    pair: &'a Pair,
    rank: usize,
    profiles: &[String],
    found: &mut Found,
) -> Option<Candidate<'a>> {
    let mut plain = Candidate::new(pair, rank);
    // In YAML, the key `~` has the value of its mapping.
    plain.key.truncate(plain.key.trim_end_matches('.').len());
    let Some(rest) = plain.key.strip_prefix(['%', '.']).filter(|_| pair.key != "_JAVA_OPTIONS")
    else {
        return Some(plain);
    };
    let (names, key) = rest.split_once('.')?;
    let names = list(names);
    let others =
        names.iter().filter(|it| rank != VARIABLES && is_key(it) && !profiles.contains(it));
    found.other_profiles.extend(others.cloned());
    profiles.iter().enumerate().rev().find_map(|(at, name)| {
        let relaxed = || rest.strip_prefix(&(dotted(name) + ".")).filter(|_| rank == VARIABLES);
        let key = names.contains(name).then_some(key).or_else(relaxed)?.to_owned();
        // A key for one profile takes precedence over a key for several.
        Some(Candidate { key, pair, rank, profile: 2 * at + 1 + usize::from(names.len() == 1) })
    })
}

/// The defaults are those of SmallRye Reactive Messaging 4.28, in `KafkaConnector`,
/// `ReactiveKafkaProducer` and `ReactiveKafkaConsumer`.
fn channel(role: &Scope, attributes: &[Attribute<'_>], found: &mut Found) {
    client::apply(CHANNEL, role, attributes, found);
    found.set_default(role.clone(), "reconnect.backoff.max.ms", "10000", QUARKUS);
    if *role == Scope::Producer {
        // Quarkus 3.20, `SmallRyeReactiveMessagingKafkaProcessor`, for `KafkaTransactions`.
        let is_transactional =
            found.settings.contains_key(&(Scope::Producer, "transactional.id".to_owned()));
        found.set_default(
            Scope::Producer,
            "acks",
            if is_transactional { "all" } else { "1" },
            QUARKUS,
        );
        return;
    }
    found.set_default(Scope::Consumer, "enable.auto.commit", "false", QUARKUS);
    found.assumptions.push(
        "the channel acknowledges a record after processing it; its periodic commits are \
        simulated as one after each poll"
            .into(),
    );
    if let Some(auto) = get(attributes, "enable.auto.commit")
        && auto.text().is_some_and(|it| it.eq_ignore_ascii_case("true"))
    {
        let predicate = "commits records that the channel has only queued, which is not simulated";
        found.unread(&auto.location.origin, &auto.written, predicate);
    }
}

fn topics(channel: &str, attributes: &[Attribute<'_>], found: &mut Found) {
    let stated = get(attributes, "topics").or(get(attributes, "topic"));
    let Some(property) = stated.or(attributes.last().map(|it| it.property)) else { return };
    let names = match stated.map(|it| &it.value) {
        _ if text(attributes, "pattern") == Some("true") => "",
        Some(Value::Text(names)) => names,
        Some(Value::Secret | Value::Unresolved(_)) => "",
        None => channel.trim_matches('"'),
    };
    for name in list(names) {
        found.topic(&name, &property.location.origin);
    }
}
