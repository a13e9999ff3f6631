//! Reads the Kafka commands in the shell script of a container.

use seedlog_text::contains_any;

use super::files::base_name;
use super::reader::{Reader, TopicFields};
use crate::location::{Addition, KeyPath, Location, Pair, Syntax};
use crate::model::{Error, Scope};
use crate::text::starts_with_any;

/// Splits a script into words, without their quotes.
pub fn words(script: &str) -> impl Iterator<Item = &str> {
    let words = script.split_whitespace().map(|it| it.trim_matches(['"', '\'', '\\', ';']));
    words.filter(|it| !it.is_empty())
}

/// Returns the commands of a script, without its comments.
pub fn commands(script: &str) -> Vec<String> {
    let script = script.replace("\\\n", " ");
    let mut commands: Vec<String> = Vec::new();
    let lines = script.lines().map(str::trim).filter(|line| !line.starts_with('#'));
    let lines = lines.filter_map(|line| line.split(" # ").next());
    for command in lines.flat_map(|line| line.split([';', '&', '|'])) {
        match commands.last_mut().filter(|_| command.starts_with("--")) {
            Some(last) => last.extend([" ", command]),
            None => commands.push(command.to_owned()),
        }
    }
    commands
}

/// Returns each value of an option. `script.key` is the path of the script.
pub fn option(script: &Pair, command: &str, name: &str) -> Vec<Pair> {
    let mut words = words(command);
    let mut values = Vec::new();
    while let Some(word) = words.next() {
        let attached = || word.strip_prefix(name)?.strip_prefix('=');
        if let Some(value) = if word == name { words.next() } else { attached() } {
            let value = value.trim_matches(['"', '\'']);
            // The shell computes such a value.
            let value = if value.contains(['$', '`']) && !value.contains("${") {
                let name = value.split_once('=').map(|(name, _)| format!("{name}="));
                name.unwrap_or_default() + "${shell-expression}"
            } else {
                value.to_owned()
            };
            let location = argument(script, &format!("{name} {{value}}"));
            values.push(Pair { key: name.trim_start_matches('-').to_owned(), value, location });
        }
    }
    values
}

/// Reads the `name=value` of each option with this name.
pub fn settings(script: &Pair, command: &str, name: &str, scope: &Scope, reader: &mut Reader<'_>) {
    for pair in option(script, command, name) {
        let Some((key, value)) = pair.value.split_once('=').filter(|it| !it.0.contains('$')) else {
            reader.found.unread_pair(&pair, "is not read: expected `name=value`");
            continue;
        };
        let location = argument(script, &format!("{name} {key}={{value}}"));
        reader.set(scope, key, &Pair { key: key.to_owned(), value: value.to_owned(), location });
    }
}

/// Returns the location of an argument. An edit does not repeat its line, which may be secret.
pub fn argument(script: &Pair, template: &str) -> Location {
    let path = Some(KeyPath { under: script.key.clone(), key: template.to_owned() });
    Location { syntax: Syntax::Variable, path, ..Location::of(script.location.origin.clone()) }
}

/// Reads the topics that a script creates, and reports the other changes that it may make.
pub fn topics(script: &Pair, is_kafka_image: bool, reader: &mut Reader<'_>) -> Result<(), Error> {
    let origin = &script.location.origin;
    for command in commands(&script.value) {
        let is_creation = command.contains("--create") && command.contains("topic");
        let changes_topics = command.contains("kafka-")
            && contains_any(&command, "--alter --replica-assignment --execute")
            && !contains_any(&command, "SCRAM- kafka-consumer-groups")
            || contains_any(&command, "rpk kafkactl")
                && command.contains(" create ")
                && command.contains(" topic");
        let mut names = option(script, &command, "--topic");
        if changes_topics || is_creation && names.len() != 1 {
            reader.found.unread(origin, "command", "changes topics in a way that is not read");
        } else if is_creation && let Some(name) = names.pop() {
            create(script, &command, name, reader)?;
        }
        for name in words(&command).map(base_name).filter(|it| it.ends_with(".sh")) {
            let known = "kafka-topics. kafka-co kafka-server- kafka-storage kafka-acls \
                kafka-broker-api zookeeper- connect- run. setup. entrypoint. start-kafka. wait \
                kafka-preferred- kafka-leader-";
            if (is_kafka_image || name.contains("topic")) && !starts_with_any(name, known) {
                reader.found.unread(origin, name, "is not read, and may configure topics");
            }
        }
    }
    Ok(())
}

fn create(script: &Pair, command: &str, name: Pair, reader: &mut Reader<'_>) -> Result<(), Error> {
    let partitions = option(script, command, "--partitions").pop();
    let replicas = option(script, command, "--replication-factor").pop();
    let Some(name) = reader.topic(&TopicFields { name, partitions, replicas })? else {
        return Ok(());
    };
    let words: Vec<&str> = words(command).skip_while(|it| !it.starts_with("--")).collect();
    let takes_value = |it: &str| it.starts_with("--") && !starts_with_any(it, "--create --if-not");
    if words.windows(2).any(|it| it[1].starts_with('$') && !takes_value(it[0])) {
        reader.found.unread(&script.location.origin, "command", "takes options from a variable");
    }
    let key = format!("{} (--topic {name})", script.key);
    let script = Pair { key, value: String::new(), location: script.location.clone() };
    let location = argument(&script, "--replication-factor {value}");
    reader.found.replica_locations.insert(name.clone(), location);
    let scope = Scope::Topic(name);
    settings(&script, command, "--config", &scope, reader);
    reader.found.additions.push(Addition {
        key: "--config {name}={value}".to_owned(),
        syntax: Syntax::Variable,
        ..super::reader::addition(scope, &script.location, &script.key)
    });
    Ok(())
}
