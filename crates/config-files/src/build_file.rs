//! Looks in Maven and Gradle files for a Java client before Kafka 3.0, whose default is `acks=1`.

use std::path::Path;

use crate::found::Found;
use crate::model::{Loader, Origin, Scope};

const FILES: [&str; 4] = ["pom.xml", "build.gradle", "build.gradle.kts", "gradle.properties"];
/// What precedes a version, and the major and minor version below which the client is old.
const DEPENDENCIES: [(&str, [u32; 2]); 7] = [
    ("spring-boot-starter-parent", [2, 6]),
    ("spring-boot-dependencies", [2, 6]),
    ("org.springframework.boot", [2, 6]),
    ("springBootVersion", [2, 6]),
    ("micronaut-parent", [3, 0]),
    ("micronautVersion", [3, 0]),
    ("kafka-clients", [3, 0]),
];

const OVERRIDES: [(&str, [u32; 2]); 4] = [
    ("kafka-clients", [3, 0]),
    ("kafka.version", [3, 0]),
    ("kafkaVersion", [3, 0]),
    ("spring-kafka", [2, 8]),
];
const OLD_CLIENT: &str = "the Java client before Kafka 3.0";

/// Returns the version that directly follows the name of a dependency.
fn version(rest: &str) -> Option<[u32; 2]> {
    let mut words = rest
        .split(|it: char| !it.is_ascii_alphanumeric())
        .filter(|it| !["", "artifactId", "version"].contains(it));
    Some([words.next()?.parse().ok()?, words.next()?.parse().ok()?])
}

/// Returns whether a build file may replace the client that its framework comes with.
fn may_have_new_client(text: &str) -> bool {
    OVERRIDES.iter().any(|(name, first)| {
        let mut versions = text.split(name).skip(1).filter_map(version);
        versions.any(|version| version >= *first)
    })
}

fn line_of_old_version(text: &str) -> Option<u32> {
    let end = DEPENDENCIES.iter().find_map(|(name, first)| {
        let mut ends = text.match_indices(name).map(|(at, _)| at + name.len());
        ends.find(|end| version(&text[*end..]).is_some_and(|it| it < *first))
    })?;
    text[..end].lines().count().try_into().ok()
}

/// Returns the scope in which a setting of the producer is set.
fn scope_of(found: &Found, name: &str) -> Option<Scope> {
    let mut scopes = [Scope::Producer, Scope::Clients, Scope::Streams, Scope::Flat].into_iter();
    scopes.find(|scope| found.settings.contains_key(&(scope.clone(), name.to_owned())))
}

fn is_idempotent(found: &Found) -> bool {
    let text = |name| found.text(&scope_of(found, name)?, name);
    text("enable.idempotence") == Some("true")
        || scope_of(found, "transactional.id").is_some()
        || text("processing.guarantee").is_some_and(|value| value.starts_with("exactly_once"))
}

/// Applies the defaults of an old client, if the module or its parent has one.
pub fn apply_client_version(file: &str, found: &mut Found, load: Loader<'_>) {
    let Some((module, _)) = file.rsplit_once("src/main/resources/") else { return };
    let is_consumer = found.roles.iter().eq([&Scope::Consumer]);
    if is_idempotent(found) || is_consumer && found.part.is_some() {
        return;
    }
    let mut old_version = None;
    let mut is_certain = found.roles.contains(&Scope::Producer);
    let directories = Path::new(module).ancestors().take(2);
    for path in directories.flat_map(|directory| FILES.map(|name| directory.join(name))) {
        let name = path.to_string_lossy();
        let Ok(Some(bytes)) = load(&name) else { continue };
        let text = String::from_utf8_lossy(&bytes);
        is_certain &= !may_have_new_client(&text);
        if let Some(line) = line_of_old_version(&text) {
            old_version.get_or_insert(Origin::Line { file: (*name).into(), line });
        }
    }
    let Some(origin) = old_version else { return };
    if is_certain {
        found.assumptions.push(format!("{origin} selects {OLD_CLIENT}"));
        for [name, value] in [["acks", "1"], ["enable.idempotence", "false"]] {
            if scope_of(found, name).is_none() {
                found.set_default(Scope::Producer, name, value, OLD_CLIENT);
            }
        }
    } else if found.settings.keys().all(|(_, name)| !name.ends_with("acks")) {
        let reason = "is not set, and this version's Kafka client may default to 1; set acks=all";
        found.unread(&origin, "acks", reason);
    }
}

#[cfg(test)]
mod tests {
    use super::line_of_old_version;

    #[test]
    fn only_old_versions_are_found() {
        for (text, line) in [
            ("\nspring-boot-starter-parent</artifactId>\n<version>2.5.4</version>", Some(2)),
            ("id 'org.springframework.boot' version '2.3.1.RELEASE'", Some(1)),
            ("micronautVersion=2.3.3", Some(1)),
            ("'org.apache.kafka:kafka-clients:3.0.0'", None),
            ("kafka-clients</artifactId></dependency><version>1.0</version>", None),
        ] {
            assert_eq!(line_of_old_version(text), line, "{text}");
        }
    }
}
