//! Reads `include`: Kafka configuration files that supply the settings that a scenario omits.

use std::path::{Path, PathBuf};

use super::deployment::{Deployment, Options};
use super::normalize::normalize;
use super::notes::Notes;
use super::read::Table;
use super::text::{Error, Kind, Text, Value, relocate};

/// Normalizes the settings of a scenario, and adds those of the files that it includes.
pub(super) fn resolve(text: &mut Text) -> Result<Notes, Error> {
    let mut root = Table::root(text);
    let location = root.place_of("include");
    let folder = Path::new(&*text.file).parent().unwrap_or(Path::new(""));
    let paths: Vec<PathBuf> =
        root.strings("include")?.into_iter().map(|(_, name)| folder.join(name)).collect();
    if let Kind::Table(entries) = &mut text.root.kind {
        entries.remove("include");
    }
    let mut notes = Notes::default();
    if paths.is_empty() {
        normalize(text, &mut notes)?;
        return Ok(notes);
    }
    let deployment = Deployment::read(&paths, &Options::default())?;
    if deployment.mixes_streams_and_clients() {
        let message = "the files configure both Kafka Streams and a producer or consumer".into();
        let fix = "include the files of one application";
        return Err(text.error(location, "include", message, fix));
    }
    let (table, mut notes) = deployment.scenario(None);
    // The scenario states what the files leave open.
    notes.assumptions.clear();
    let included = Text::parse(&text.file, &table.to_string(), &[])?;
    let mut included = relocate(included.root, location);
    let Kind::Table(defaults) = &mut included.kind else { panic!("the root of TOML is a table") };
    // The client determines which names the scenario's own settings can have.
    if let (Some(client), Kind::Table(entries)) = (defaults.remove("client"), &mut text.root.kind) {
        entries.entry("client".into()).or_insert(client);
    }
    if let Some(group) = defaults.get("group").cloned()
        && let Kind::Table(entries) = &mut text.root.kind
    {
        entries.entry("group".into()).or_insert(Value { kind: Kind::Table([].into()), ..group });
    }
    normalize(text, &mut notes)?;
    merge(&mut text.root, included);
    // Some warnings concern a combination of included settings.
    normalize(text, &mut notes)?;
    Ok(notes)
}

/// Adds the keys of `defaults` that `target` lacks. Topics are matched by name.
fn merge(target: &mut Value, defaults: Value) {
    match (&mut target.kind, defaults.kind) {
        (Kind::Table(target), Kind::Table(defaults)) => {
            for (key, value) in defaults {
                match target.get_mut(&key) {
                    Some(existing) => merge(existing, value),
                    None => {
                        target.insert(key, value);
                    }
                }
            }
        }
        (Kind::Array(target), Kind::Array(defaults)) => {
            let name = |topic: &Value| topic.at(&["name"]).map(|name| name.kind.clone());
            for topic in defaults.into_iter().filter(|topic| name(topic).is_some()) {
                match target.iter_mut().find(|it| name(it) == name(&topic)) {
                    Some(existing) => merge(existing, topic),
                    None => target.push(topic),
                }
            }
        }
        _ => {}
    }
}

/// Returns the text of a scenario with the included settings in it, so that it runs without those
/// files. Only simulated settings are copied, and no passwords.
pub(super) fn self_contained(file: &str, source: String) -> Result<String, Error> {
    let text = Text::parse_scenario(file, &source, &[]).ok();
    let Some(mut text) = text.filter(|text| text.root.at(&["include"]).is_some()) else {
        return Ok(source);
    };
    resolve(&mut text)?;
    let toml::Value::Table(table) = printable(text.root) else { panic!("the root is a table") };
    Ok(format!("# {}\n{table}", text.claim))
}

fn printable(value: Value) -> toml::Value {
    match value.kind {
        Kind::Text(text) => text.into(),
        Kind::Integer(digits) => digits.parse::<i64>().map_or_else(|_| digits.into(), Into::into),
        Kind::Boolean(value) => value.into(),
        Kind::Array(items) => items.into_iter().map(printable).collect::<Vec<_>>().into(),
        Kind::Table(table) => {
            toml::Value::Table(table.into_iter().map(|(key, it)| (key, printable(it))).collect())
        }
        Kind::Other(name) => name.into(),
    }
}
