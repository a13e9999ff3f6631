//! Tells what a file of a repository contributes.

use std::collections::BTreeMap;

use seedlog_text::{contains_any, is_listed, letters};

use crate::cache::Cache;
use crate::delivery::is_kafka_delivery;
use crate::detect::{self, Detected};
use crate::found::Found;
use crate::manifest::Manifest;
use crate::model::{ConfigFile, Content, ContentKind, Error, Format, MAX_BYTES, Options, Scope};
use crate::source::Source;
use crate::text::base_name;
use crate::{assemble, flat, framework, infra, nested, spring, text};

const EXTENSIONS: &str = "properties props yml yaml json conf config cfg ini toml hocon txt";
/// The parts of the paths of files that tools other than the application read.
const TOOLS: [&str; 13] = [
    "clusterConfigs.json",
    ".github/",
    ".gitlab-ci",
    ".circleci/",
    "-lock.json",
    "-lock.yaml",
    ".lock.",
    "package.json",
    "gradle",
    "log4j",
    "configuration-metadata",
    ".schema.json",
    "launchSettings.json",
];

/// Returns what a file contributes, which is nothing if it has nothing to do with Kafka. It fails
/// only if the file seems to have delivery settings that cannot be read.
pub fn survey(name: &str, bytes: &[u8]) -> Result<Vec<Content>, Error> {
    let contents = survey_cached(name, bytes, &mut Cache::default())?;
    match unread_variables(name, bytes).notes.first().filter(|_| contents.is_empty()) {
        Some(note) => Err(Error::at(&note.origin, &note.text, "")),
        None => Ok(contents),
    }
}

fn is_of_tool(name: &str) -> bool {
    TOOLS.iter().any(|part| if part.ends_with('/') { name } else { base_name(name) }.contains(part))
}

/// Like [`survey`], for a file that is read afterwards. If it contributes nothing, the caller
/// has to look for [`unread_variables`].
pub fn survey_cached(name: &str, bytes: &[u8], cache: &mut Cache) -> Result<Vec<Content>, Error> {
    let base = base_name(name).to_ascii_lowercase();
    let extension = base.rsplit('.').next().unwrap_or("");
    if base.starts_with("dockerfile")
        || is_of_tool(name)
        || !is_listed(EXTENSIONS, extension) && detect::kind_by_name(name).is_none()
    {
        return Ok(Vec::new());
    }
    let contents = match cache.parse(name, bytes) {
        Ok(Detected::Described(found)) => {
            let has_brokers = found.settings.keys().any(|(scope, _)| *scope == Scope::Broker);
            let kinds = [
                has_brokers.then_some(ContentKind::Cluster),
                (!found.topics.is_empty()).then_some(ContentKind::Topics),
            ];
            Ok(kinds.into_iter().flatten().map(whole).collect())
        }
        Err(error) if extension == "txt" && is_undecodable_description(bytes) => Err(error),
        _ if extension == "txt" => Ok(Vec::new()),
        Ok(Detected::Manifest(manifest)) => of_manifest(&manifest),
        Ok(Detected::Source(source)) => Ok(Vec::from_iter(of_source(&source))),
        Err(error) => {
            let decoded = text::decode(bytes);
            let is_undecodable = decoded.is_err() && bytes.len() <= MAX_BYTES;
            let text = decoded.unwrap_or_else(|_| text::searchable(bytes));
            // The characters that make it undecodable can also hide its keys.
            let mentions_kafka = |text| contains_any(&letters(text), "kafka bootstrapservers");
            let may_hide_settings =
                is_undecodable && (mentions_kafka(&base) || mentions_kafka(&text));
            // The error appears when the application of a broken companion is read.
            let is_companion = framework::is_application(name) || base.starts_with("appsettings");
            if detect::has_delivery_settings(&text)
                || may_hide_settings
                || is_companion && letters(&text).contains("kafka")
            {
                Err(error)
            } else {
                Ok(is_companion.then(|| whole(ContentKind::Companion)).into_iter().collect())
            }
        }
    };
    contents.map_err(|error| error.in_file(name))
}

/// Returns whether a file seems to be the output of `--describe`, but cannot be decoded.
fn is_undecodable_description(bytes: &[u8]) -> bool {
    text::decode(bytes).is_err()
        && contains_any(&text::searchable(bytes), "PartitionCount synonyms={")
}

/// Returns a note for each variable that may affect delivery, in a file that is not read. The
/// Dockerfile of a broker has the role [`Scope::Broker`].
pub fn unread_variables(name: &str, bytes: &[u8]) -> ConfigFile {
    let mut found = Found::new(name, Format::Environment);
    let base = base_name(name).to_ascii_lowercase();
    let is_data = is_listed("yml yaml json", base.rsplit('.').next().unwrap_or(""));
    if !(base.starts_with("dockerfile") || is_data && !is_of_tool(name)) {
        return found.finish();
    }
    let text = text::decode(bytes).unwrap_or_else(|_| text::searchable(bytes));
    if base.starts_with("dockerfile") && contains_any(&text, "KAFKA_PROCESS_ROLES KAFKA_CFG_") {
        found.roles.insert(Scope::Broker);
    }
    let is_empty = |next: &str| next.trim().trim_end_matches(',') == r#""value": """#;
    let lines = text::lines(&text).zip(text.lines().skip(1).chain([""]));
    let lines = lines.filter(|((_, line), next)| line.contains("KAFKA_") && !is_empty(next));
    let lines = lines.map(|(line, _)| line);
    for (number, line) in lines.filter(|(_, line)| !line.trim().starts_with('#')) {
        let words = line.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        for key in words.filter(|word| word.contains("KAFKA_") && is_kafka_delivery(word)) {
            let predicate = "may affect delivery, but this file's variables are not read; pass \
                the variable with --var, and leave the file out with --exclude";
            found.unread(&found.at(number), key, predicate);
        }
    }
    found.finish()
}

fn whole(kind: ContentKind) -> Content {
    Content { kind, part: None }
}

fn of_manifest(manifest: &Manifest) -> Result<Vec<Content>, Error> {
    let infra::Surveyed { mut contents, deployed } = infra::survey(manifest)?;
    let mut uses_kafka = BTreeMap::new();
    for set in &deployed.variables {
        let clients = assemble::read_set(set, &Options::default(), &|_| Ok(None));
        *uses_kafka.entry(&set.part).or_default() |= !clients.is_ok_and(|all| all.is_empty());
    }
    for Content { kind, part } in &mut contents {
        if let ContentKind::Variables { has_kafka, .. } = kind {
            *has_kafka = uses_kafka.get(&*part) == Some(&true);
        }
    }
    for embedded in &deployed.embedded {
        if let Some(source) = detect::embedded(embedded)? {
            contents.extend(of_source(&source));
        }
    }
    contents.dedup();
    Ok(contents)
}

fn of_source(source: &Source) -> Option<Content> {
    let is_kafka = |key: &str| {
        let plain = letters(key);
        let is_tooling = contains_any(&plain, "logg serilog quarkuslog devservices testresources");
        is_kafka_delivery(key)
            || !is_tooling && contains_any(&plain, "kafka mpmessaging bootstrapservers")
    };
    let any = |test: &dyn Fn(&str) -> bool| source.keys().any(test);
    let has_clients = |format| {
        let sources = std::slice::from_ref(source);
        let options = Options::default();
        let read =
            assemble::application(format, sources, &Default::default(), &options, &|_| Ok(None));
        let Ok(all) = read else { return true };
        all.iter()
            .any(|found| !found.is_empty() || any(&|key| key.starts_with('%') && is_kafka(key)))
    };
    let is_application = framework::is_application(&source.name);
    let kind = match framework::of_source(source).or_else(|| framework::guess(source)) {
        Some(Format::Connect) => ContentKind::Framework(Format::Connect),
        Some(Format::Spring) if any(&spring::recognizes) => ContentKind::Framework(Format::Spring),
        Some(format) if any(&is_kafka) && has_clients(format) => ContentKind::Framework(format),
        Some(format) if is_application || format == Format::DotNet => ContentKind::Companion,
        None if flat::is_readable(source) && flat::recognizes(source) => ContentKind::Plain,
        None if is_application && !any(&is_kafka_delivery) => ContentKind::Companion,
        None if is_application => ContentKind::Plain,
        Some(_) | None if nested::recognizes(source) => ContentKind::Plain,
        Some(_) | None => return None,
    };
    Some(whole(kind))
}
