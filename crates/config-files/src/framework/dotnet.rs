//! Reads the settings of Confluent.Kafka from any section of `appsettings.json`.
//!
//! The names and enums are those of confluent-kafka-dotnet 2.15, in `Config_gen.cs`.

use std::collections::{BTreeMap, BTreeSet};

use seedlog_text::{is_listed, letters};

use super::client::{self, Attribute, Target};
use super::layers::{self, Candidate, Property, VARIABLES};
use crate::client_names::{from_any_spelling, owner};
use crate::delivery::{is_kafka_delivery, may_affect_delivery};
use crate::found::Found;
use crate::location::{Addition, Spelling};
use crate::mapping::KeyKind::{Only, Topics};
use crate::mapping::{Rule, rule};
use crate::model::{Error, Format, Scope, Value};
use crate::source::Application;
use crate::text::starts_with_any;

/// The settings that have no property, so that binding a section ignores them.
const NO_PROPERTY: &str = "request.required.acks retries buffer.memory delivery.timeout.ms \
    max.block.ms max.in.flight.requests.per.connection max.request.size queue.buffering.max.ms \
    fetch.max.wait.ms default.api.timeout.ms key.serializer value.serializer key.deserializer \
    value.deserializer";
const OTHERS: &[Rule] = &[
    rule("Topic Topics TopicName", Topics),
    rule("EnableDeliveryReports EnableBackgroundPoll", Only(&["true"])),
];

/// The keys of one object.
#[derive(Default)]
struct Section<'a> {
    /// Its path as written.
    path: String,
    /// The keys that Confluent.Kafka has, under librdkafka's names.
    known: Vec<Attribute<'a>>,
    others: Vec<Attribute<'a>>,
}

pub fn read(application: &Application<'_>) -> Result<Vec<Found>, Error> {
    let mut base = Found::new("", Format::DotNet);
    let files =
        layers::active(application.sources, &environments(application, &mut base), &mut base);
    let candidate = |pair, rank| {
        let plain = Candidate::new(pair, rank);
        Candidate { key: path(&plain.pair.key).to_ascii_lowercase(), ..plain }
    };
    let in_files = files.iter().flat_map(|file| {
        let rank = 2 * file.profile + usize::from(file.source.is_embedded());
        file.source.pairs().map(move |it| candidate(it, rank))
    });
    let variables = application.variables.iter().map(|it| candidate(it, VARIABLES));
    let mut properties = layers::merge(in_files.chain(variables).collect(), application, &mut base);
    properties.retain(|it| !starts_with_any(&it.key, "logging. serilog. nlog."));
    properties.iter_mut().for_each(convert);
    let sections = sections(&properties, &mut base);
    client::check_size(sections.len(), properties.len())?;
    base.assumptions.push(
        "the code binds each section to a ProducerConfig or ConsumerConfig, and changes nothing"
            .into(),
    );
    let target = Target { source: files.first().map(|it| it.source), application };
    let has_roles = sections.iter().any(|it| !it.roles().is_empty());
    let mut parts = Vec::new();
    for section in &sections {
        let mut roles = section.roles();
        if roles.is_empty()
            && (!has_roles || section.known.iter().any(|it| may_affect_delivery(it.name)))
        {
            roles.extend([Scope::Producer, Scope::Consumer]);
        }
        let Some(first) = roles.first() else { continue };
        let mut found = client::part(&base, "section", &section.path, first);
        for role in &roles {
            client::apply(&[], role, &section.known, &mut found);
            found
                .additions
                .push(Addition { scope: Some(role.clone()), ..section.addition(target) });
        }
        for other in &section.others {
            client::apply_table(OTHERS, first, *other, &mut found);
        }
        parts.push(Found { roles, ..found });
    }
    Ok(client::joined(parts, base))
}

/// Returns the active environment, in the case that the name of its file has.
fn environments(application: &Application<'_>, found: &mut Found) -> Vec<String> {
    let stated = layers::profile_variable(
        application,
        &["DOTNET_ENVIRONMENT", "ASPNETCORE_ENVIRONMENT"],
        found,
    );
    let as_written = |name: String| {
        let mut names = application.sources.iter().filter_map(layers::profile_of);
        let written = names.find(|it| it.eq_ignore_ascii_case(&name) && *it != name);
        if written.is_some() {
            found.assumptions.push("the case of file names does not matter".to_owned());
        }
        written.map_or(name, str::to_owned)
    };
    layers::profiles(application, stated, "Production").into_iter().map(as_written).collect()
}

/// Returns a key or a variable with dots between its sections.
fn path(key: &str) -> String {
    key.replace("__", ".").replace([':', '['], ".").replace(']', "")
}

/// Returns where the name of a key starts. In a dictionary, it is librdkafka's and has dots.
fn name_start(key: &str) -> usize {
    let starts = || key.rmatch_indices('.').take(8).map(|(at, _)| at + 1).chain([0]);
    starts().filter(|at| owner(&key[*at..]).is_some()).last().or(starts().next()).unwrap_or(0)
}

fn setting(name: &str) -> Option<&'static str> {
    from_any_spelling(name).filter(|it| {
        !name.contains(['_', '-']) && (name.contains('.') || !is_listed(NO_PROPERTY, it))
    })
}

/// Converts the name or number of an enum's member to librdkafka's value.
fn convert(property: &mut Property) {
    let written = &property.key[name_start(&property.key)..];
    let Some(name) = setting(written) else { return };
    let Value::Text(text) = &mut property.value else { return };
    if !written.contains('.') && !property.written.ends_with("acks") {
        property.location.spelling = Spelling::Pascal;
    }
    let members: &[&str] = match name {
        "acks" => &["none", "leader"],
        "auto.offset.reset" => &["latest", "earliest", "error"],
        "isolation.level" => &["read_uncommitted", "read_committed"],
        "partition.assignment.strategy" => &["range", "roundrobin", "cooperative-sticky"],
        "group.protocol" => &["classic", "consumer"],
        "compression.type" => &["none", "gzip", "snappy", "lz4", "zstd"],
        "metadata.recovery.strategy" => &["none", "rebootstrap"],
        "partitioner" => {
            &["random", "consistent", "consistent_random", "murmur2", "murmur2_random"]
        }
        _ => &[],
    };
    let word = letters(text);
    match members.iter().position(|it| letters(it) == word).or(text.parse().ok()) {
        Some(number) if name == "acks" => *text = number.to_string(),
        Some(number) if number < members.len() => *text = members[number].to_owned(),
        _ if is_listed("all true false", &word) => text.make_ascii_lowercase(),
        _ => {}
    }
}

/// Returns the sections that configure a client, and reports the keys that are not read.
fn sections<'a>(properties: &'a [Property], found: &mut Found) -> Vec<Section<'a>> {
    let mut all: BTreeMap<&str, Section<'a>> = BTreeMap::new();
    let mut of_kafka = BTreeSet::new();
    for property in properties {
        let (parent, name) = property.key.split_at(name_start(&property.key));
        let section = all.entry(parent).or_insert_with(|| {
            let path = path(&property.written)
                .get(..parent.len())
                .unwrap_or(parent)
                .trim_end_matches('.')
                .to_owned();
            Section { path, ..Section::default() }
        });
        match setting(name) {
            Some(name) => {
                if name == "bootstrap.servers" || is_kafka_delivery(name) {
                    of_kafka.insert(parent);
                }
                section.known.push(Attribute { name, property });
            }
            None => section.others.push(Attribute { name, property }),
        }
    }
    all.retain(|path, section| {
        let names_client = path.contains("producer") || path.contains("consumer");
        let is_kafka = path.contains("kafka")
            || of_kafka.contains(path)
            || path.match_indices('.').any(|(at, _)| of_kafka.contains(&path[..=at]))
            || names_client && !of_kafka.is_empty() && path.matches('.').count() == 1;
        for Attribute { name, property } in &section.others {
            let key = &property.written;
            if (is_kafka_delivery(key) || is_kafka && may_affect_delivery(key))
                && crate::mapping::find(OTHERS, name).is_none()
            {
                let reason = "is not a name of Confluent.Kafka, so its effect is unknown";
                found.unread(&property.location.origin, key, reason);
            }
        }
        is_kafka
            && !section.known.is_empty()
            && !path.contains("schemaregistry")
            && !path.contains("adminclient")
    });
    all.into_values().collect()
}

impl Section<'_> {
    fn roles(&self) -> BTreeSet<Scope> {
        let path = self.path.to_ascii_lowercase();
        let named = [("producer", Scope::Producer), ("consumer", Scope::Consumer)];
        let named =
            named.into_iter().filter_map(|(word, role)| path.contains(word).then_some(role));
        self.known
            .iter()
            .filter_map(|it| owner(it.name))
            .filter(|it| *it != Scope::Clients)
            .chain(named)
            .collect()
    }

    fn addition(&self, target: Target<'_>) -> Addition {
        let is_dictionary =
            self.known.iter().any(|it| it.name.contains('.') && it.property.key.ends_with(it.name));
        let addition = match target.source {
            Some(_) => Addition { is_string: false, ..target.addition(&self.path, "{name}") },
            None => target.variable(
                format!("{}.{{name}}", self.path).replace('.', "__").trim_start_matches('_'),
            ),
        };
        Addition {
            spelling: if is_dictionary { Spelling::Dotted } else { Spelling::Pascal },
            ..addition
        }
    }
}
