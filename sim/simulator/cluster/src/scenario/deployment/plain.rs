//! Finds out what a file configures if its lines do not say so, as in a `.properties` file.

use std::collections::BTreeSet;
use std::path::Path;

use seedlog::collections::CollectTree as _;
use seedlog_config_files::{ConfigFile, Entry, Format, Scope};

use super::{ANY_TOPIC, File};
use crate::scenario::catalog::{Class, Section};
use crate::scenario::client::Client;

const CLIENTS: [Section; 3] = [Section::Producer, Section::Consumer, Section::Streams];

/// Splits the prefix with which Kafka Streams, Kafka Connect and many applications address a
/// client off a name. Returns that client's scope, if the prefix names one, and the rest.
pub(super) fn prefix(name: &str) -> (Option<Scope>, &str) {
    let name = name.strip_prefix("kafka.").unwrap_or(name);
    let prefixes = [
        ("producer.override.", Scope::Producer),
        ("producer.", Scope::Producer),
        ("consumer.override.", Scope::Consumer),
        ("main.consumer.", Scope::Consumer),
        ("consumer.", Scope::Consumer),
    ];
    let split = |(prefix, scope)| Some((Some(scope), name.strip_prefix(prefix)?));
    prefixes.into_iter().find_map(split).unwrap_or((None, name))
}

fn plain_names(file: &ConfigFile) -> impl Iterator<Item = &str> {
    let plain = file.entries.iter().filter(|entry| entry.scope == Scope::Flat);
    plain.map(|entry| &*entry.name)
}

fn file_name(file: &ConfigFile) -> String {
    Path::new(&file.names[0]).file_name().unwrap_or_default().to_string_lossy().to_lowercase()
}

/// Returns the first entry that would be a simulated setting if its name were in lower case with
/// dots, and that name.
pub(super) fn misspelled(file: &ConfigFile) -> Option<(&Entry, String)> {
    file.entries.iter().filter(|entry| entry.scope != Scope::Listener).find_map(|entry| {
        let corrected = entry.name.to_lowercase().replace(['_', '-'], ".");
        let name = prefix(&corrected).1;
        let is_simulated = |section: &Section| {
            matches!(section.class(Some(Client::Librdkafka), name), Some(Class::Simulated(_)))
        };
        (corrected != entry.name && Section::ALL.iter().any(is_simulated))
            .then(|| (entry, name.into()))
    })
}

/// Returns whether a name is that of a relevant setting in another spelling or with any prefix.
pub(super) fn ends_with_setting(name: &str) -> bool {
    let name = format!(".{}", name.to_lowercase().replace(['_', '-'], "."));
    let mut ends = name.match_indices('.').map(|(at, _)| &name[at + 1..]);
    !name.ends_with(".id")
        && ends.any(|end| {
            let mut classes =
                Section::ALL.iter().filter_map(|it| it.class(Some(Client::Librdkafka), end));
            classes.any(|class| class != Class::Irrelevant)
        })
}

/// Detects the client library from the names that only one library has, or else from the file name.
pub(super) fn client(file: &ConfigFile) -> Client {
    let is_known = |client, name| CLIENTS.iter().any(|it| it.class(Some(client), name).is_some());
    let names = || file.entries.iter().map(|entry| prefix(&entry.name).1);
    let is_java_only = |name: &&str| {
        name.ends_with("serializer")
            || name.starts_with("ssl.truststore.")
            || *name == "sasl.jaas.config"
    };
    let is_librdkafka_only =
        |name| is_known(Client::Librdkafka, name) && !is_known(Client::Java, name);
    let base_name = file_name(file);
    let is_named =
        ["rdkafka", "kcat", "kafkacat", ".ini"].iter().any(|word| base_name.contains(word));
    let is_librdkafka = names().any(is_librdkafka_only) || is_named;
    let is_plain = matches!(file.format, Format::Properties | Format::Environment);
    if file.format == Format::DotNet
        || (is_plain && is_librdkafka && !names().any(|it| is_java_only(&it)))
    {
        Client::Librdkafka
    } else {
        Client::Java
    }
}

/// Returns what a file configures. It is empty if the file has nothing to do with Kafka.
pub(super) fn scopes(file: &ConfigFile, client: Client) -> BTreeSet<Scope> {
    let named = file.entries.iter().map(|entry| match &entry.scope {
        Scope::Listener => Scope::Consumer,
        other @ (Scope::Flat | Scope::Clients | Scope::Producer | Scope::Consumer)
        | other @ (Scope::Streams | Scope::Broker | Scope::Topic(_)) => other.clone(),
    });
    let mut scopes: BTreeSet<Scope> = named.chain(file.roles.iter().cloned()).collect_tree();
    scopes.extend(file.brokers.iter().map(|_| Scope::Broker));
    if scopes.remove(&Scope::Flat) {
        scopes.extend(plain_scopes(file, client));
    }
    // A framework configures both clients, even if a file has only the shared settings.
    let has_shared = scopes.remove(&Scope::Clients);
    if scopes.is_empty() && (has_shared || file.format == Format::Spring && !file.topics.is_empty())
    {
        scopes.extend([Scope::Producer, Scope::Consumer]);
    } else if has_shared && file.part.is_none() && !scopes.contains(&Scope::Streams) {
        let shared = file.entries.iter().filter(|entry| entry.scope == Scope::Clients);
        scopes.extend(shared.filter_map(|entry| only_client(client, &entry.name)));
    }
    // The name of a topic that a client uses says nothing about its settings.
    let has_client = scopes.iter().any(|it| !matches!(it, Scope::Broker | Scope::Topic(_)));
    let described = file.topics.iter().filter(|topic| !has_client || topic.replicas.is_some());
    scopes.extend(described.map(|topic| Scope::Topic(topic.name.clone())));
    scopes
}

/// Returns the client that has a setting, if only one of the producer and the consumer has it.
fn only_client(client: Client, name: &str) -> Option<Scope> {
    let has = |section: Section| section.class(Some(client), name).is_some();
    match (has(Section::Producer), has(Section::Consumer)) {
        (true, false) => Some(Scope::Producer),
        (false, true) => Some(Scope::Consumer),
        (true, true) | (false, false) => None,
    }
}

/// Returns the kinds of process that know the most names of a file.
fn plain_scopes(file: &ConfigFile, client: Client) -> Vec<Scope> {
    let has = |section: Section, name| section.class(Some(client), name).is_some();
    let count = |section| plain_names(file).filter(|name| has(section, name)).count();
    let client_keys = plain_names(file).map(|name| prefix(name).1);
    let client_keys = client_keys.filter(|name| CLIENTS.iter().any(|it| has(*it, name))).count();
    let broker_keys = count(Section::Broker);
    let topic_keys = count(Section::Topic);
    let base_name = file_name(file);
    let is_named = |words: &[&str]| words.iter().any(|word| base_name.contains(word));
    if topic_keys > client_keys && (topic_keys, is_named(&["topic"])) > (broker_keys, false) {
        return vec![ANY_TOPIC];
    }
    if broker_keys > 0 && (broker_keys, is_named(&["server", "broker"])) > (client_keys, false) {
        return vec![Scope::Broker];
    }
    if client_keys == 0 {
        return Vec::new();
    }
    let is_of_streams = |name| {
        has(Section::Streams, name)
            && !has(Section::Producer, name)
            && !has(Section::Consumer, name)
    };
    if plain_names(file).any(|name| is_of_streams(prefix(name).1)) {
        return vec![Scope::Streams];
    }
    let scope = |name| prefix(name).0.or_else(|| only_client(client, prefix(name).1));
    let found: Vec<Scope> = plain_names(file).filter_map(scope).collect();
    match (found.is_empty(), is_named(&["producer"]), is_named(&["consumer"])) {
        (false, ..) => found,
        (true, true, false) => vec![Scope::Producer],
        (true, false, true) => vec![Scope::Consumer],
        (true, ..) => vec![Scope::Producer, Scope::Consumer],
    }
}

/// Returns the scopes that an entry may apply to, and its name without a prefix.
pub(super) fn targets<'e>(file: &File, entry: &'e Entry) -> (Vec<Scope>, &'e str) {
    let is_client = |scope: &Scope| matches!(scope, Scope::Producer | Scope::Consumer);
    let is_streams = file.scopes.contains(&Scope::Streams);
    let has_clients = is_streams || file.scopes.iter().any(is_client);
    match (&entry.scope, prefix(&entry.name)) {
        (Scope::Flat | Scope::Streams, (Some(scope), name)) if has_clients => (vec![scope], name),
        (Scope::Flat | Scope::Clients | Scope::Streams, (_, name)) if is_streams => {
            // Kafka Streams passes on to its clients what it does not use itself.
            let is_used = Section::Streams.class(None, name).is_some();
            let clients = vec![Scope::Producer, Scope::Consumer];
            (if is_used { vec![Scope::Streams] } else { clients }, name)
        }
        (Scope::Flat | Scope::Clients, (_, name)) if has_clients => {
            // librdkafka accepts its topic settings with this prefix.
            let is_known = CLIENTS.iter().any(|it| it.class(Some(file.client), name).is_some());
            let name = name.strip_prefix("topic.").filter(|_| !is_known).unwrap_or(name);
            (file.scopes.iter().filter(|it| is_client(it)).cloned().collect(), name)
        }
        (Scope::Flat, _) => (file.scopes.iter().cloned().collect(), &entry.name),
        (scope, _) => (vec![scope.clone()], &entry.name),
    }
}
