//! Looks in Maven and Gradle files for a Java client before Kafka 3.0, whose default is `acks=1`.

use std::path::Path;

use seedlog_source_settings::{Input, java_client_version};

use crate::found::Found;
use crate::model::{ConfigFile, Entry, Loader, Origin, Scope};

const FILES: [&str; 4] = ["pom.xml", "build.gradle", "build.gradle.kts", "gradle.properties"];
const OLD_CLIENT: &str = "the Java client before Kafka 3.0";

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
    let mut inputs = Vec::new();
    let directories = Path::new(module).ancestors().take(2);
    for path in directories.flat_map(|directory| FILES.map(|name| directory.join(name))) {
        let name = path.to_string_lossy().into_owned();
        if let Ok(Some(bytes)) = load(&name) {
            inputs.push(Input { name, text: String::from_utf8_lossy(&bytes).into() });
        }
    }
    let Some(declared) = java_client_version(&Vec::from_iter(&inputs)) else { return };
    if declared.version.is_some_and(|version| version.major >= 3) {
        return;
    }
    let origin = Origin::Line { file: declared.place.file.into(), line: declared.place.line };
    if declared.version.is_some() && found.roles.contains(&Scope::Producer) {
        found.assumptions.push(format!("{origin} selects {OLD_CLIENT}"));
        for [name, value] in [["acks", "1"], ["enable.idempotence", "false"]] {
            if scope_of(found, name).is_none() {
                found.set_default(Scope::Producer, name, value, OLD_CLIENT);
                found.client_version = Some(origin.clone());
            }
        }
    } else if found.settings.keys().all(|(_, name)| !name.ends_with("acks")) {
        let reason = "is not set, and this version's Kafka client may default to 1; set acks=all";
        found.unread(&origin, "acks", reason);
    }
}

impl ConfigFile {
    /// Returns the line that selects an old Java client, if an entry is a default of that client.
    pub fn client_version_of(&self, entry: &Entry) -> Option<&Origin> {
        self.client_version.as_ref().filter(|_| entry.origin == Origin::Default(OLD_CLIENT))
    }
}
