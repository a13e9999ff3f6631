//! Reads variables such as `KAFKA_ACKS`, of an application whose framework is not known.
//!
//! It declares no additions, because the application may not read any other variable.

use std::collections::{BTreeMap, BTreeSet};

use super::client::{self, Attribute};
use super::layers::{self, Candidate, VARIABLES};
use crate::client_names::{from_any_spelling, owner};
use crate::delivery::{is_kafka_delivery, may_affect_delivery};
use crate::found::Found;
use crate::mapping::{KeyKind, rule};
use crate::model::{Error, Format, Scope};
use crate::source::Application;

const CLIENTS: [(&str, Scope); 2] =
    [("producer.", Scope::Producer), ("consumer.", Scope::Consumer)];

pub fn read(application: &Application<'_>) -> Result<Vec<Found>, Error> {
    let mut base = Found::new("", Format::Environment);
    let candidates = application.variables.iter().map(|it| Candidate::new(it, VARIABLES));
    let properties = layers::merge(candidates.collect(), application, &mut base);
    // The words before `KAFKA_` tell the clients of one application apart.
    let mut groups: BTreeMap<&str, Vec<Attribute<'_>>> = BTreeMap::new();
    for property in &properties {
        let is_read = |name| CLIENTS.iter().any(|(prefix, _)| setting(name, prefix).is_some());
        match property.key.split_once("kafka.") {
            Some((group, name)) if is_read(name) => {
                groups.entry(group).or_default().push(Attribute { name, property })
            }
            _ if is_kafka_delivery(&property.written) => property.report(&mut base),
            _ => {}
        }
    }
    client::check_size(groups.len(), properties.len())?;
    base.assumptions.push(
        "the application passes its KAFKA_ variables to its clients, and sets nothing else".into(),
    );
    let mut parts = Vec::new();
    for (group, mut attributes) in groups {
        for (prefix, role) in &CLIENTS {
            attributes.sort_by_key(|it| it.name.starts_with(prefix));
            let selected: Vec<Attribute<'_>> = attributes
                .iter()
                .filter_map(|it| Some(Attribute { name: setting(it.name, prefix)?, ..*it }))
                .collect();
            let owners: BTreeSet<Scope> = selected.iter().filter_map(|it| owner(it.name)).collect();
            let is_tuned = owners.len() == 1
                && owners.contains(&Scope::Clients)
                && selected.iter().any(|it| may_affect_delivery(it.name));
            if owners.contains(role)
                || is_tuned
                || attributes.iter().any(|it| it.name.starts_with(prefix))
            {
                let mut found = client::part(
                    &base,
                    prefix.trim_end_matches('.'),
                    group.trim_end_matches('.'),
                    role,
                );
                client::apply(&[rule("topic", KeyKind::Topics)], role, &selected, &mut found);
                parts.push(found);
            }
        }
    }
    Ok(client::joined(parts, base))
}

fn setting(name: &str, prefix: &str) -> Option<&'static str> {
    match name.strip_prefix(prefix).unwrap_or(name) {
        "topic" | "topics" | "topic.name" => Some("topic"),
        "group" => Some("group.id"),
        name => from_any_spelling(name),
    }
}
