//! Detects the syntax of a file, and parses it.

use seedlog_text::letters;

use crate::delivery::{is_kafka_delivery, may_affect_delivery};
use crate::found::Found;
use crate::location::Syntax;
use crate::manifest::{Embedded, Manifest, ManifestKind};
use crate::model::{Error, Format, SUPPORTED};
use crate::properties::{check_length, is_comment};
use crate::secret::is_key;
use crate::source::Source;
use crate::text::base_name;
use crate::{client_names, describe, flat, framework, infra, json, nested, text, yaml};

/// The tables that only a scenario has.
const SCENARIO_TABLES: [&str; 6] =
    ["[[", "[workload]", "[claims]", "[cluster]", "[phases]", "[atlas]"];

#[derive(Clone)]
pub enum Detected {
    Described(Box<Found>),
    Manifest(Manifest),
    Source(Source),
}

/// Returns the kind of a manifest whose name shows it.
pub fn kind_by_name(name: &str) -> Option<ManifestKind> {
    let name = base_name(name).to_ascii_lowercase();
    if name.ends_with(".tf") || name.ends_with(".tfvars") {
        return Some(ManifestKind::Terraform);
    }
    (name.ends_with(".env") || name.starts_with(".env.") || name.starts_with(".env-"))
        .then_some(ManifestKind::DotEnv)
}

pub fn file(name: &str, bytes: &[u8]) -> Result<Detected, Error> {
    if name.ends_with(".properties") {
        check_length(bytes)?;
    }
    let text = text::decode(bytes)?;
    let lines = content_lines(&text);
    let mut found = Found::new(name, Format::Describe);
    let is_variable = |line: &&str| {
        let key = line.trim_start_matches("export ").split_once('=').unwrap_or_default().0;
        is_key(key) && key.contains('_') && !key.contains(|c: char| c == '.' || c.is_lowercase())
    };
    let has_variables =
        !name.ends_with(".properties") && !lines.is_empty() && lines.iter().all(is_variable);
    let mut documents = Vec::new();
    let kind = match kind_by_name(name) {
        Some(kind) => kind,
        None if has_variables => ManifestKind::DotEnv,
        None if !json::recognizes(&text) && lines.iter().any(|line| describe::recognizes(line)) => {
            describe::read(&text, &mut found)?;
            return Ok(Detected::Described(Box::new(found)));
        }
        None => {
            let syntax = syntax(name, &text)?;
            if syntax == Syntax::Properties {
                return Source::from_bytes(name, bytes, syntax).map(Detected::Source);
            }
            documents = yaml::parse(&text, &mut found)?;
            let is_resource = documents.iter().any(|it| it.get(&["apiVersion"]).is_some());
            let is_application =
                framework::is_application(name) || base_name(name).starts_with("appsettings");
            if is_application && !is_resource || !infra::recognizes(name, &documents) {
                return Source::from_nodes(&documents, syntax, found).map(Detected::Source);
            }
            ManifestKind::Yaml
        }
    };
    let Found { file, notes, .. } = found;
    let documents = documents.into();
    Ok(Detected::Manifest(Manifest { file, kind, text, documents, notes, parts: None }))
}

/// Parses a file in a ConfigMap. Returns `None` if it has nothing to do with Kafka.
pub fn embedded(embedded: &Embedded) -> Result<Option<Source>, Error> {
    let Embedded { name, file, first_line, text } = embedded;
    // Cruise Control has a copy of some broker settings.
    if name == "clusterConfigs.json" {
        return Ok(None);
    }
    let padded: String = (1..*first_line).map(|_| "\n").chain([text.as_str()]).collect();
    match syntax(name, text).and_then(|syntax| Source::parse(file, &padded, syntax)) {
        Ok(source) => {
            let source = Source { name: name.clone(), ..source };
            let is_relevant = framework::of_source(&source).is_some()
                || flat::recognizes(&source) && flat::is_readable(&source)
                || nested::recognizes(&source)
                || framework::is_application(name);
            Ok(is_relevant.then_some(source))
        }
        Err(error) if has_delivery_settings(text) => Err(error.in_file(file)),
        Err(_) => Ok(None),
    }
}

/// Returns whether text in any syntax seems to set something about Kafka's delivery.
pub fn has_delivery_settings(text: &str) -> bool {
    let lines = content_lines(text);
    let is_scenario = lines.iter().any(|line| SCENARIO_TABLES[1..].contains(line));
    let is_kafka = lines.iter().any(|line| letters(line).contains("kafka"));
    let assignments = lines
        .iter()
        .flat_map(|line| line.split(['{', ',']))
        .filter_map(|it| it.split_once(['=', ':']));
    let mut keys = assignments
        .map(|(key, _)| key.trim_matches([' ', '\t', '"', '\'', '-']))
        .filter(|key| is_key(key));
    !is_scenario
        && keys.any(|key| {
            is_kafka_delivery(key)
                || is_kafka
                    && key != "retries"
                    && may_affect_delivery(key)
                    && client_names::from_any_spelling(key).is_some()
        })
}

fn content_lines(text: &str) -> Vec<&str> {
    text.lines().filter(|line| !is_comment(line.trim())).collect()
}

fn syntax(name: &str, text: &str) -> Result<Syntax, Error> {
    let name = name.to_ascii_lowercase();
    let lines = content_lines(text);
    let is_table = |line: &&str| SCENARIO_TABLES.iter().any(|table| line.starts_with(table));
    if json::recognizes(text) || name.ends_with(".json") {
        return Ok(Syntax::Json);
    }
    if lines.is_empty() && !framework::is_application(&name) {
        return Err(Error::new(None, "the file has no settings", SUPPORTED));
    }
    if name.ends_with(".toml") || lines.iter().any(is_table) {
        let message = "the file is a scenario or another TOML file, whose settings are not read";
        let fix = format!("run a scenario with `sim run`, or {SUPPORTED}");
        return Err(Error::new(None, message, fix));
    }
    Ok(if is_yaml(&name, &lines) { Syntax::Yaml } else { Syntax::Properties })
}

fn is_yaml(name: &str, lines: &[&str]) -> bool {
    let count = |separator: char| {
        let has_separator = |line: &str| {
            line.trim().split_once(separator).is_some_and(|(key, _)| is_key(key.trim_end()))
        };
        let at_margin = |line: &&&str| separator == ':' || !line.starts_with([' ', '\t']);
        lines.iter().filter(at_margin).filter(|line| has_separator(line)).count()
    };
    let opens_mapping = |line: &&str| {
        let (key, rest) = line.split_once(':').unwrap_or(("", ""));
        let rest = rest.trim();
        is_key(key.trim().trim_matches('"')) && (is_comment(rest) || rest.starts_with(['&', '{']))
    };
    let is_nested = |pair: &[&str]| {
        opens_mapping(&pair[0]) && (pair[1].starts_with([' ', '\t', '-']) || pair[0].contains('{'))
    };
    let has_extension = name.ends_with(".yml") || name.ends_with(".yaml");
    has_extension && count('=') == 0
        || count(':') > count('=') && (has_extension || lines.windows(2).any(is_nested))
}
