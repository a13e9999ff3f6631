//! Reads the producers, consumers and streams of Micronaut Kafka.
//!
//! In Micronaut Kafka 5.7, a named client gets `kafka.*` and its own keys, but not those of
//! `default` (`KafkaProducerConfiguration`). `KafkaListener` has Kafka's defaults.

use super::client::{self, Attribute, Target, under};
use super::layers::{self, Candidate, VARIABLES};
use crate::client_names::owner;
use crate::delivery::may_affect_delivery;
use crate::found::Found;
use crate::mapping::KeyKind::Harmless;
use crate::mapping::{Rule, rule};
use crate::model::{Error, Format, Scope, Value};
use crate::source::Application;

const IMPORTS: &str = "micronaut.config.files micronaut.config.import micronaut.application.json \
    micronaut.config.client.enabled";
const CLIENT: &[Rule] = &[rule(
    "enabled embedded* health* producers* consumers* streams* executor close-timeout \
    start-kafka-streams schema* specific* topic topics",
    Harmless,
)];

pub fn read(application: &Application<'_>) -> Result<Vec<Found>, Error> {
    let mut base = Found::new("", Format::Micronaut);
    let stated = layers::profile_variable(application, &["MICRONAUT_ENVIRONMENTS"], &mut base);
    let files =
        layers::active(application.sources, &layers::profiles(application, stated, ""), &mut base);
    let in_files = files
        .iter()
        .flat_map(|file| file.source.pairs().map(|it| Candidate::new(it, file.profile)));
    let variables = application.variables.iter().map(|it| Candidate::new(it, VARIABLES));
    let mut properties = layers::merge(in_files.chain(variables).collect(), application, &mut base);
    for property in &mut properties {
        // Backticks quote the default of a placeholder.
        if let Value::Text(text) = &mut property.value {
            text.retain(|c| c != '`');
        }
    }
    client::report_others(&properties, &["kafka.", "test-resources."], IMPORTS, &mut base);
    base.assumptions.push(
        "no @KafkaClient or @KafkaListener changes acks, offsetStrategy or another setting".into(),
    );
    let target = Target { source: files.first().map(|it| it.source), application };
    let shared = under(&properties, "kafka.");
    let kinds = [
        ("producers", Scope::Producer),
        ("consumers", Scope::Consumer),
        ("streams", Scope::Streams),
    ];
    let mut has_named = false;
    for (kind, _) in &kinds {
        for Attribute { name, property } in under(&properties, &format!("kafka.{kind}.")) {
            has_named |= name.contains('.');
            if (!name.contains('.') || owner(name).is_some()) && may_affect_delivery(name) {
                let reason = "lacks a client's name, such as `default`";
                base.unread(&property.location.origin, &property.written, reason);
            }
        }
    }
    let mut parts = Vec::new();
    for (kind, role) in kinds {
        let mut clients = client::named(&properties, &format!("kafka.{kind}."))?;
        let is_configured = |it: &Attribute<'_>| {
            !has_named && role != Scope::Streams || owner(it.name).as_ref() == Some(&role)
        };
        if shared.iter().any(is_configured) {
            clients.entry("default".to_owned()).or_default();
        }
        for (name, overrides) in clients {
            let mut found = client::part(&base, kind.trim_end_matches('s'), &name, &role);
            client::apply(CLIENT, &role, &[&shared[..], &overrides].concat(), &mut found);
            let under = if overrides.is_empty() {
                "kafka".to_owned()
            } else {
                format!("kafka.{kind}.{name}")
            };
            target.declare(&role, &under, &mut found);
            parts.push(found);
        }
    }
    Ok(client::joined(parts, base))
}
