//! Builds the configuration of one client from the keys under several prefixes.

use std::collections::{BTreeMap, BTreeSet};

use seedlog_text::{is_listed, letters};

use super::layers::{Property, dotted, list};
use crate::client_names::owner;
use crate::delivery::{is_kafka_delivery, may_affect_delivery};
use crate::edit::ENVIRONMENT;
use crate::found::Found;
use crate::location::{Addition, Spelling, Syntax};
use crate::mapping::{self, KeyKind, Rule};
use crate::model::{Error, Scope};
use crate::secret::is_key;
use crate::source::{Application, Source};

/// A property, and the rest of its key after a prefix.
#[derive(Clone, Copy)]
pub struct Attribute<'a> {
    pub name: &'a str,
    pub property: &'a Property,
}

/// Refuses an application whose clients would take too long to build.
pub fn check_size(clients: usize, keys: usize) -> Result<(), Error> {
    if clients <= 1000 && clients * keys <= 500_000 {
        return Ok(());
    }
    Err(Error::new(None, "there are too many clients and settings", "check fewer at a time"))
}

/// Returns the properties whose key starts with a prefix.
pub fn under<'a>(properties: &'a [Property], prefix: &str) -> Vec<Attribute<'a>> {
    let relaxed = dotted(prefix);
    let attribute = |property: &'a Property| {
        let of_variable = || property.key.strip_prefix(&relaxed).filter(|_| property.is_variable);
        Some(Attribute { name: property.key.strip_prefix(prefix).or_else(of_variable)?, property })
    };
    properties.iter().filter_map(attribute).collect()
}

/// Returns the last attribute with a name.
pub fn get<'a>(attributes: &[Attribute<'a>], name: &str) -> Option<&'a Property> {
    attributes.iter().rfind(|it| it.name == name).map(|it| it.property)
}

pub fn text<'a>(attributes: &[Attribute<'a>], name: &str) -> Option<&'a str> {
    get(attributes, name)?.text().filter(|it| !it.is_empty())
}

/// Groups the keys under a prefix by the name of the client, which follows it.
pub fn named<'a>(
    properties: &'a [Property],
    prefix: &str,
) -> Result<BTreeMap<String, Vec<Attribute<'a>>>, Error> {
    let mut all = under(properties, prefix);
    let ends = |key: &'a str| key.match_indices('.').take(16).map(|(at, _)| at);
    // A variable does not show where the name ends, so the end of its key decides.
    let known_end = |key: &'a str| {
        ends(key).find(|at| {
            let rest = &key[at + 1..];
            let rest = ["producer.", "consumer."]
                .iter()
                .find_map(|it| rest.strip_prefix(it))
                .filter(|_| prefix.contains("streams"))
                .unwrap_or(rest);
            owner(rest).is_some() || is_listed("connector topic", rest)
        })
    };
    let is_relaxed = |it: &Attribute<'_>| it.property.is_variable && dotted(it.name) == it.name;
    all.sort_by_key(|it| (is_relaxed(it), known_end(it.name).unwrap_or(usize::MAX)));
    let mut clients: BTreeMap<String, Vec<Attribute<'a>>> = BTreeMap::new();
    let mut spellings: BTreeMap<String, String> = BTreeMap::new();
    for attribute in all {
        let key = attribute.name;
        let end = if is_relaxed(&attribute) {
            let existing = ends(key).filter(|at| spellings.contains_key(&key[..*at])).last();
            known_end(key).filter(|_| !key.contains(".dead.letter.")).max(existing)
        } else {
            key.find("\".").map(|at| at + 1)
        };
        let Some(end) = end.or(key.find('.')) else { continue };
        let name = || key[..end].to_owned();
        let name = if is_relaxed(&attribute) {
            spellings.entry(name()).or_insert_with(|| name().replace('.', "-")).clone()
        } else {
            spellings.insert(dotted(&name()), name());
            name()
        };
        clients.entry(name).or_default().push(Attribute { name: &key[end + 1..], ..attribute });
    }
    check_size(clients.len(), properties.len())?;
    Ok(clients)
}

/// Starts the configuration of a client.
pub fn part(base: &Found, kind: &str, name: &str, role: &Scope) -> Found {
    let name = name.trim_matches('"');
    let part = if is_key(name) { format!("{kind} {name}") } else { kind.to_owned() };
    Found { part: Some(part), roles: BTreeSet::from([role.clone()]), ..base.clone() }
}

/// Applies a table, and returns whether it has the attribute.
pub fn apply_table(
    table: &[Rule],
    role: &Scope,
    attribute: Attribute<'_>,
    found: &mut Found,
) -> bool {
    let Some(meaning) = mapping::find(table, attribute.name) else { return false };
    let Property { written, value, location, .. } = attribute.property;
    let text = attribute.property.text();
    match meaning {
        KeyKind::Setting(name) => found.set(role.clone(), name, value.clone(), location.clone()),
        KeyKind::Topics => {
            for name in list(text.unwrap_or("")) {
                found.topic(&name, &location.origin);
            }
        }
        KeyKind::Only(values) => {
            let plain = |it: &str| (letters(it), it.starts_with('-'));
            if !text.is_some_and(|text| values.iter().any(|it| plain(it) == plain(text))) {
                found.unread(&location.origin, written, "has an effect that is not simulated");
            }
        }
        KeyKind::Harmless => {}
    }
    true
}

/// Applies attributes in order. Those that the table lacks have Kafka's names.
pub fn apply(table: &[Rule], role: &Scope, attributes: &[Attribute<'_>], found: &mut Found) {
    let clients = [
        ("producer.", Scope::Producer),
        ("consumer.", Scope::Consumer),
        ("main.consumer.", Scope::Consumer),
    ];
    let clients = if *role == Scope::Streams { &clients[..] } else { &[] };
    for attribute in attributes {
        if !clients.iter().any(|(prefix, _)| attribute.name.starts_with(prefix))
            && !apply_table(table, role, *attribute, found)
        {
            set(role, *attribute, found);
        }
    }
    for (prefix, client) in clients {
        for attribute in attributes {
            if let Some(name) = attribute.name.strip_prefix(prefix) {
                set(client, Attribute { name, ..*attribute }, found);
            }
        }
    }
}

/// Stores a setting under Kafka's name, unless only another kind of client has it.
pub fn set(role: &Scope, Attribute { name, property }: Attribute<'_>, found: &mut Found) {
    let scopes = match owner(name) {
        Some(Scope::Clients) if *role == Scope::Streams => vec![Scope::Producer, Scope::Consumer],
        Some(Scope::Clients) => vec![role.clone()],
        Some(owner) if owner == *role || *role == Scope::Streams => vec![owner],
        Some(Scope::Streams) | None if may_affect_delivery(name) => return property.report(found),
        None if !property.is_variable && !property.is_referenced => vec![role.clone()],
        Some(_) | None => return,
    };
    for scope in scopes {
        if property.text() == Some("") {
            found.empty_locations.insert((scope, name.to_owned()), property.location.clone());
        } else {
            found.set(scope, name, property.value.clone(), property.location.clone());
        }
    }
}

/// Reports the keys that load more configuration, and those about delivery that are not read.
pub fn report_others(properties: &[Property], read: &[&str], imports: &str, found: &mut Found) {
    for property in properties {
        let key = if property.is_variable { dotted(&property.key) } else { property.key.clone() };
        let is_under = |prefix: &&str| {
            key.starts_with(prefix) || property.is_variable && key.starts_with(&dotted(prefix))
        };
        if is_listed(imports, &dotted(&key)) && !matches!(property.text(), Some("" | "false")) {
            let predicate = "changes the sources of the configuration, and is not read";
            found.unread(&property.location.origin, &property.written, predicate);
        } else if is_kafka_delivery(&key) && !read.iter().any(is_under) {
            property.report(found);
        }
    }
}

/// Where the settings that an application lacks are added.
#[derive(Clone, Copy)]
pub struct Target<'a> {
    /// The file, or `None` for the environment.
    pub source: Option<&'a Source>,
    pub application: &'a Application<'a>,
}

impl Target<'_> {
    /// Returns how to add a key to a mapping. `key` may have `{name}`.
    pub fn addition(&self, under: &str, key: &str) -> Addition {
        let Some(source) = self.source else {
            let name = dotted(&format!("{under}.{key}")).replace('.', "_").to_ascii_uppercase();
            return self.variable(&name.replace("{NAME}", "{name}"));
        };
        let is_string = source.syntax == Syntax::Json;
        Addition { is_string, ..Addition::new(&source.file, source.syntax, under, key) }
    }

    pub fn variable(&self, name: &str) -> Addition {
        let plain = || Addition::new(ENVIRONMENT, Syntax::Variable, "", "{name}");
        let addition = self.application.addition.cloned().unwrap_or_else(plain);
        Addition {
            key: addition.key.replace("{name}", name),
            spelling: Spelling::Upper,
            ..addition
        }
    }

    /// Declares that the settings of a client are added to a mapping.
    pub fn declare(&self, role: &Scope, under: &str, found: &mut Found) {
        let mut add = |scope, key| {
            found.additions.push(Addition { scope: Some(scope), ..self.addition(under, key) })
        };
        add(role.clone(), "{name}");
        if *role == Scope::Streams {
            add(Scope::Producer, "producer.{name}");
            add(Scope::Consumer, "consumer.{name}");
        }
    }
}

/// Joins an application's only producer and only consumer. Returns `base` if it has no client.
pub fn joined(parts: Vec<Found>, mut base: Found) -> Vec<Found> {
    let count = |role| parts.iter().filter(|it| it.roles.contains(&role)).count();
    if count(Scope::Producer) > 1 || count(Scope::Consumer) > 1 || count(Scope::Streams) > 0 {
        return parts;
    }
    for part in parts {
        base.roles.extend(part.roles);
        base.settings.extend(part.settings);
        base.empty_locations.extend(part.empty_locations);
        base.topics.extend(part.topics);
        base.additions.extend(part.additions);
        base.notes.extend(part.notes);
    }
    vec![base]
}
