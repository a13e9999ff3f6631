//! Tells what a file of a repository contributes.

use crate::delivery::is_kafka_delivery;
use crate::detect::{self, Detected};
use crate::manifest::Manifest;
use crate::model::{Content, ContentKind, Error, Format, MAX_BYTES, Options, Scope};
use crate::source::Source;
use crate::text::{base_name, contains_any, is_listed, letters};
use crate::{assemble, flat, framework, infra, spring, text};

const EXTENSIONS: &str = "properties props yml yaml json conf config cfg ini toml hocon txt";
/// The parts of the paths of files that tools other than the application read.
const TOOLS: [&str; 12] = [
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
    let base = base_name(name).to_ascii_lowercase();
    let extension = base.rsplit('.').next().unwrap_or("");
    let is_tool = |part: &&str| {
        if part.ends_with('/') { name.contains(part) } else { base_name(name).contains(part) }
    };
    if base.starts_with("dockerfile") {
        return expect_no_variables(name, bytes).map(|()| Vec::new());
    }
    if TOOLS.iter().any(is_tool)
        || !is_listed(EXTENSIONS, extension) && detect::kind_by_name(name).is_none()
    {
        return Ok(Vec::new());
    }
    let contents = match detect::file(name, bytes, None) {
        Ok(Detected::Described(found)) => {
            let has_brokers = found.settings.keys().any(|(scope, _)| *scope == Scope::Broker);
            let kinds = [
                has_brokers.then_some(ContentKind::Cluster),
                (!found.topics.is_empty()).then_some(ContentKind::Topics),
            ];
            Ok(kinds.into_iter().flatten().map(whole).collect())
        }
        _ if extension == "txt" => Ok(Vec::new()),
        Ok(Detected::Manifest(manifest)) => of_manifest(manifest),
        Ok(Detected::Source(source)) => of_source(&source),
        Err(error) => {
            let start = &bytes[..bytes.len().min(MAX_BYTES)];
            let text =
                text::decode(start).unwrap_or_else(|_| String::from_utf8_lossy(start).into());
            // The error appears when the application of a broken companion is read.
            let is_companion = framework::is_application(name) || base.starts_with("appsettings");
            if detect::has_delivery_settings(&text)
                || is_companion && letters(&text).contains("kafka")
            {
                Err(error)
            } else {
                Ok(is_companion.then(|| whole(ContentKind::Companion)).into_iter().collect())
            }
        }
    };
    let contents = contents.map_err(|error| error.in_file(name))?;
    if contents.is_empty() && is_listed("yml yaml json", extension) {
        expect_no_variables(name, bytes)?;
    }
    Ok(contents)
}

/// Fails if a file that is not read names a variable that may affect delivery.
fn expect_no_variables(name: &str, bytes: &[u8]) -> Result<(), Error> {
    let text = text::decode(bytes).unwrap_or_default();
    // A ConfigMap is read with the containers that refer to it.
    if !text.contains("KAFKA") || text.contains("kind: ConfigMap") {
        return Ok(());
    }
    for (number, line) in (1..).zip(text.lines()).filter(|(_, it)| !it.trim().starts_with('#')) {
        let mut words = line.split(|it: char| !it.is_ascii_alphanumeric() && it != '_');
        if let Some(key) = words.find(|it| it.contains("KAFKA_") && is_kafka_delivery(it)) {
            let message =
                format!("{key} may affect delivery, but this file's variables are not read");
            let fix = "pass the variable with --var, and list the file in .ignore";
            return Err(Error::new(Some(number), message, fix).in_file(name));
        }
    }
    Ok(())
}

fn whole(kind: ContentKind) -> Content {
    Content { kind, part: None }
}

fn of_manifest(manifest: Manifest) -> Result<Vec<Content>, Error> {
    let mut contents = infra::survey(&manifest)?;
    let (options, load) = (Options::default(), |_: &str| Ok(None));
    // An error appears when the file is read with the files that it refers to.
    let deployed = infra::read(&[manifest], &options, &load).unwrap_or_default();
    for Content { kind, part } in &mut contents {
        if let ContentKind::Variables { has_kafka, .. } = kind {
            let mut sets = deployed.variables.iter().filter(|set| set.part == *part).peekable();
            if sets.peek().is_some() {
                *has_kafka = sets.any(|set| {
                    !assemble::read_set(set, &options, &load).is_ok_and(|it| it.is_empty())
                });
            }
        }
    }
    for embedded in &deployed.embedded {
        if let Some(source) = detect::embedded(embedded)? {
            contents.extend(of_source(&source)?);
        }
    }
    contents.dedup();
    Ok(contents)
}

fn of_source(source: &Source) -> Result<Vec<Content>, Error> {
    let is_kafka = |key: &str| {
        let plain = letters(key);
        let is_tooling = contains_any(&plain, "logg serilog quarkuslog devservices testresources");
        is_kafka_delivery(key)
            || !is_tooling && contains_any(&plain, "kafka mpmessaging bootstrapservers")
    };
    let any = |test: &dyn Fn(&str) -> bool| source.keys().any(test);
    let has_clients = |format| {
        let (sources, options) = (std::slice::from_ref(source), Options::default());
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
        Some(_) | None => return flat::unknown_format(source).map_or(Ok(Vec::new()), Err),
    };
    Ok(vec![whole(kind)])
}
