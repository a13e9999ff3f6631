//! Finds names in the files of the application, so that a next step can be specific.

use std::collections::BTreeMap;

use crate::logged_error::symptom::variables;
use crate::text::is_listed;

/// The words in the name of a variable that show its server, by the placeholder of the server.
const SERVERS: [(&str, &str); 6] = [
    ("registry", "REGISTRY"),
    ("bootstrap", "KAFKA BROKER BROKERS BOOTSTRAP REDPANDA"),
    ("redis", "REDIS VALKEY"),
    ("mongodb", "MONGO MONGODB"),
    ("mysql", "MYSQL MARIADB"),
    ("postgres", "POSTGRES POSTGRESQL PG"),
];
/// Variables with these words configure other programs, as in a Compose file.
const FOREIGN_WORDS: &str = "ZOOKEEPER ADVERTISED JMX CFG CLUSTERS KAFKASTORE REPORTER UI REST";
const ADDRESS_WORDS: &str = "URL URLS URI DSN SERVER SERVERS BROKER BROKERS BOOTSTRAP HOSTS ADDR \
                             ADDRS ADDRESS ADDRESSES ENDPOINT LIST SEEDS";

/// What is known of the application apart from its runs.
#[derive(Default)]
pub struct Project {
    /// The text of its documents, configuration files and sources.
    pub files: Vec<String>,
    /// The variables that every trial sets.
    pub preset_variables: Vec<&'static str>,
}

fn has_word(name: &str, list: &str) -> bool {
    name.split('_').any(|word| is_listed(list, word))
}

/// Returns the value for a variable that seems to hold a part of the address of a server.
pub fn placeholder(name: &str, server: &str) -> Option<String> {
    let is_match = match SERVERS.iter().find(|(_, words)| has_word(name, words)) {
        Some((named, _)) => *named == server,
        None => has_word(name, "DB DATABASE") && ["postgres", "mysql", "mongodb"].contains(&server),
    };
    let stem = if server == "bootstrap" { "broker" } else { server };
    match name.rsplit('_').next().filter(|_| is_match && !has_word(name, FOREIGN_WORDS))? {
        "HOST" if server != "registry" => Some(format!("{{{stem}-host}}")),
        "PORT" if server != "registry" => Some(format!("{{{stem}-port}}")),
        "ADDR" | "ADDRESS" if server == "redis" => Some("{redis-host}:{redis-port}".into()),
        last => has_word(last, ADDRESS_WORDS).then(|| format!("{{{server}}}")),
    }
}

impl Project {
    /// Returns the assignments for the variable of a server that the files mention most often. A
    /// host and a port come together.
    pub fn assignments(&self, server: &str) -> Vec<String> {
        let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
        for name in self.files.iter().flat_map(|file| variables(file)) {
            *counts.entry(name).or_default() += 1;
        }
        counts.retain(|name, _| {
            !self.preset_variables.contains(name) && placeholder(name, server).is_some()
        });
        let Some(best) = counts.keys().max_by_key(|name| counts[*name]) else { return Vec::new() };
        let names = Vec::from_iter(counts.keys().filter(|name| stem(name) == stem(best)));
        if names.len() == 1 && server == "bootstrap" && best.ends_with("HOST") {
            return vec![format!("{best}={{broker}}")];
        }
        let assignments =
            names.iter().filter_map(|name| Some(format!("{name}={}", placeholder(name, server)?)));
        assignments.collect()
    }

    /// Returns the value of Spring's `__TypeId__`, if all listeners take the same class.
    pub fn listener_type(&self) -> Option<String> {
        let mut classes = self.files.iter().flat_map(|file| {
            file.split("@KafkaListener").skip(1).map(|listener| payload_class(file, listener))
        });
        let first = classes.next()??;
        classes.all(|class| class.as_ref() == Some(&first)).then_some(first)
    }
}

fn stem(name: &str) -> &str {
    name.trim_end_matches("HOST").trim_end_matches("PORT")
}

/// Returns the first imported class among the parameters of a method that no framework has.
fn payload_class(file: &str, listener: &str) -> Option<String> {
    let method = listener.split_once(" void ").or_else(|| listener.split_once(" fun "))?.1;
    let parameters = method.split_once('(')?.1.split('{').next()?.split(" throws ").next()?;
    let frameworks = ["java.", "jakarta.", "org.apache.", "org.springframework."];
    let imports = file.lines().filter_map(|line| line.trim().strip_prefix("import "));
    let classes = imports
        .map(|class| class.trim_end_matches(';'))
        .filter(|class| !frameworks.iter().any(|prefix| class.starts_with(prefix)))
        .filter(|class| class.chars().all(|next| next.is_alphanumeric() || "._".contains(next)));
    let mut words = parameters.split(|character: char| !character.is_alphanumeric());
    let class =
        words.find_map(|word| classes.clone().find(|class| class.rsplit('.').next() == Some(word)));
    class.map(Into::into)
}
