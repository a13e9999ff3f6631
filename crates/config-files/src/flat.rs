//! Reads a properties file whose keys are Kafka's own names.

use std::collections::BTreeMap;

use seedlog_text::is_listed;

use crate::client_names::owner;
use crate::delivery::is_kafka_delivery;
use crate::found::Found;
use crate::location::{Addition, Pair, Syntax};
use crate::model::{Error, Format, Options, SUPPORTED, Scope};
use crate::nested;
use crate::placeholder::Resolver;
use crate::properties::{Section, is_single_word};
use crate::source::Source;

/// A file is about Kafka if one of its keys has one of these words.
const KAFKA_WORDS: &str = "kafka bootstrap broker brokers topic producer consumer acks linger \
    idempotence transactional transaction offset offsets partition partitions replica replicas \
    replication isolation sasl serializer deserializer serde zookeeper unclean retention segment \
    cleanup compression fetch poll flight batch buffering guarantee quorum roles rack ms bytes";

/// The same for the keys that have no such word.
const KAFKA_KEYS: &str = "group.id group.protocol group.instance.id client.id application.id \
    node.id log.dir log.dirs buffer.memory security.protocol enable.auto.commit max.request.size \
    message.send.max.retries num.stream.threads partitioner.class auto.create.topics.enable";

fn is_kafka_key(key: &str) -> bool {
    let key = key.to_ascii_lowercase();
    let is_word = |word: &str| is_listed(KAFKA_WORDS, word);
    let is_logging = ["log4j", "logg", "appender"].iter().any(|start| key.starts_with(start));
    !is_logging
        && (key.split(['.', '_', '-']).any(is_word)
            || is_listed(KAFKA_KEYS, &key)
            || is_single_word(&key) && key != "debug")
}

/// The names that show a file of a broker, a topic or librdkafka.
const OTHER_NAMES: &str = "broker.id process.roles log.dirs zookeeper.connect num.partitions \
    advertised.listeners default.replication.factor offsets.topic.replication.factor \
    cleanup.policy retention.ms metadata.broker.list";
/// Kafka's names that other programs have too.
const AMBIGUOUS: &str = "retries batch.size group.id application.id compression.type partitioner \
    isolation.level replication.factor request.timeout.ms socket.timeout.ms session.timeout.ms";

/// Returns whether a file certainly has settings of Kafka.
pub fn recognizes(source: &Source) -> bool {
    source.keys().any(|key| {
        let name = ["kafka.", "producer.", "consumer."]
            .iter()
            .fold(key, |key, it| key.trim_start_matches(it));
        owner(name).is_some() && !is_listed(AMBIGUOUS, name)
            || is_listed(OTHER_NAMES, name)
            || is_kafka_delivery(key)
    })
}

/// Returns whether a file is a list of settings that may be Kafka's.
pub fn is_readable(source: &Source) -> bool {
    source.is_flat && source.keys().any(|key| is_kafka_key(key) || is_kafka_delivery(key))
}

pub fn read(source: &Source, options: &Options) -> Result<Vec<Found>, Error> {
    if !is_readable(source) {
        if nested::recognizes(source) || source.is_embedded() {
            return Ok(nested::read(source, options));
        }
        return Err(Error::new(None, "the file has no Kafka settings that can be read", SUPPORTED));
    }
    let mut found = Found::new(&source.file, Format::Properties);
    found.notes.clone_from(&source.notes);
    if source.syntax == Syntax::Json {
        let addition = Addition::new(&source.file, Syntax::Json, "", "{name}");
        found.additions.push(Addition { scope: Some(Scope::Flat), ..addition });
    }
    let sections = source.headers.iter().cloned().zip(source.documents.iter().cloned());
    let sections: Vec<Section> =
        sections.map(|(header, pairs)| Section { header, pairs }).collect();
    read_sections(&sections, options, &mut found);
    Ok(vec![found])
}

fn read_sections(sections: &[Section], options: &Options, found: &mut Found) {
    let all: Vec<&Pair> = sections.iter().flat_map(|section| &section.pairs).collect();
    let mut resolver = Resolver::new(&all, options, false);
    let mut roles: BTreeMap<&str, [bool; 2]> = BTreeMap::new();
    for section in sections {
        for pair in &section.pairs {
            if let Some(role) = role(section) {
                roles.entry(&pair.key).or_default()[usize::from(role == "consumer")] = true;
            }
        }
    }
    for section in sections {
        if let Some((line, header)) = &section.header
            && !section.pairs.is_empty()
            && !is_kafka_key(header)
            && !section.pairs.iter().any(|it| is_kafka_delivery(&it.key))
            && header != "default"
            && !section.pairs.iter().any(|it| it.key.contains('.') && is_kafka_key(&it.key))
        {
            found.note(&found.at(*line), "skipped: this section has no Kafka settings");
            continue;
        }
        for pair in &section.pairs {
            // A key that both `[producer]` and `[consumer]` have is two settings.
            let name = match role(section) {
                Some(role) if roles.get(pair.key.as_str()) == Some(&[true; 2]) => {
                    format!("{role}.{}", pair.key)
                }
                _ => pair.key.clone(),
            };
            let (value, location) = resolver.resolve(pair, found);
            if let Some((old, at)) = found.settings.get(&(Scope::Flat, name.clone()))
                && *old != value
            {
                let note = format!("{name} replaces the value on line {}", at.line());
                // The program may read only one of two sections.
                let is_other_section =
                    section.header.as_ref().is_some_and(|(line, _)| at.line() < *line);
                found.skip(&location.origin, if is_other_section { &name } else { "" }, note);
            }
            if is_listed("include includeoptional import", &name) {
                found.unread(&location.origin, &name, "refers to a file that is not read");
            }
            found.set(Scope::Flat, &name, value, location);
        }
    }
}

fn role(section: &Section) -> Option<&'static str> {
    let (_, header) = section.header.as_ref()?;
    ["producer", "consumer"].into_iter().find(|role| header.contains(role))
}
