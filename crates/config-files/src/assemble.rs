//! Groups files and variables into applications, and reads each.

use std::collections::{BTreeMap, BTreeSet};

use seedlog_text::letters;

use crate::cache::Cache;
use crate::client_names::owner;
use crate::delivery::is_kafka_delivery;
use crate::detect::{self, Detected};
use crate::found::Found;
use crate::location::{Location, Pair, Syntax};
use crate::manifest::{Manifest, VariableSet};
use crate::model::{ConfigFile, Error, Format, Input, Loader, Options, Origin, SUPPORTED};
use crate::placeholder::Resolver;
use crate::source::{Application, Source};
use crate::{build_file, flat, framework};

/// The most environments with which one application is read.
const MAX_ENVIRONMENTS: usize = 200;

/// The files that are read together.
struct Group {
    format: Format,
    sources: Vec<Source>,
    part: Option<String>,
}

/// Reads files, and detects the format of each from its content and its name.
pub fn read(
    inputs: &[Input],
    options: &Options,
    load: Loader<'_>,
) -> Result<Vec<ConfigFile>, Error> {
    read_cached(inputs, options, load, &mut Cache::default())
}

/// Like [`read`], for files that are read in several combinations.
pub fn read_cached(
    inputs: &[Input],
    options: &Options,
    load: Loader<'_>,
    cache: &mut Cache,
) -> Result<Vec<ConfigFile>, Error> {
    let mut all = Vec::new();
    let mut manifests = Vec::new();
    let mut sources = Vec::new();
    let mut names = BTreeSet::new();
    for Input { name, bytes, parts } in inputs {
        // Two inputs may have the same name and different content.
        let parsed =
            if names.insert(name) { cache.parse(name, bytes) } else { detect::file(name, bytes) };
        match parsed.map_err(|error| error.in_file(name))? {
            Detected::Described(found) => all.push(*found),
            Detected::Manifest(manifest) => {
                manifests.push(Manifest { parts: parts.clone(), ..manifest })
            }
            Detected::Source(source) => sources.push(source),
        }
    }
    let first = inputs.first().map_or("", |it| &it.name);
    let deployed = cache.deployed(&manifests, options, load).map_err(|it| it.in_file(first))?;
    all.extend(deployed.found);
    for embedded in &deployed.embedded {
        sources.extend(detect::embedded(embedded)?);
    }
    let sets = deployed.variables;
    let groups = groups(sources, &sets, options);
    let mut used = BTreeSet::new();
    for group in &groups {
        let chosen = group.relevant(&sets);
        let environments = environments(&chosen.iter().map(|at| &sets[*at]).collect::<Vec<_>>())?;
        for set in &environments {
            let label = set.label().filter(|_| environments.len() > 1);
            let found = application(group.format, &group.sources, set, options, load)?;
            for part in found {
                all.push(part.within(group.part.as_deref()).within(label.as_deref()));
            }
        }
        if group.format != Format::Properties {
            used.extend(chosen);
        }
    }
    for (_, set) in sets.iter().enumerate().filter(|(at, _)| !used.contains(at)) {
        let label = set.label().filter(|_| sets.len() > 1);
        all.extend(read_set(set, options, load)?.into_iter().map(|it| it.within(label.as_deref())));
    }
    if all.iter().all(Found::is_empty) {
        return Err(nothing_read(&all).in_file(first));
    }
    let mut files: Vec<ConfigFile> =
        all.into_iter().filter(|it| !it.is_empty()).map(Found::finish).collect();
    for file in files.iter_mut().filter(|it| it.names.is_empty()) {
        file.names.push(first.to_owned());
    }
    // The caller lets a later plain file override an earlier one.
    files.sort_by_cached_key(|file| inputs.iter().position(|it| it.name == file.names[0]));
    Ok(files)
}

fn nothing_read(all: &[Found]) -> Error {
    let mut message = "the file has no Kafka settings that can be read".to_owned();
    for note in all.iter().flat_map(|it| &it.notes).take(3) {
        message.push_str(&format!("; {}: {}", note.origin, note.text));
    }
    match all.iter().flat_map(|it| &it.other_profiles).next() {
        Some(profile) => {
            Error::new(None, message, format!("select a profile, as in --profile {profile}"))
        }
        None => Error::new(None, message, SUPPORTED),
    }
}

fn groups(sources: Vec<Source>, sets: &[VariableSet], options: &Options) -> Vec<Group> {
    let is_java = |it: &Format| matches!(it, Format::Spring | Format::Quarkus | Format::Micronaut);
    let mut java: BTreeSet<Format> =
        sources.iter().filter_map(framework::of_source).filter(is_java).collect();
    if java.is_empty() {
        let given = given_variables(options);
        let of_variables = sets
            .iter()
            .map(|it| &it.pairs)
            .chain([&given])
            .filter_map(|it| framework::of_variables(it));
        java.extend(of_variables.chain(sources.iter().filter_map(framework::guess)).find(is_java));
    }
    let mut by_format: BTreeMap<Format, Vec<Source>> = BTreeMap::new();
    let mut groups = Vec::new();
    let is_plain_application =
        |it: &Source| framework::is_application(&it.name) && flat::is_readable(it);
    let plain_applications = sources.iter().filter(|it| is_plain_application(it)).count();
    let embedded = sources.iter().filter(|it| it.is_embedded()).count();
    for source in sources {
        let is_application = framework::is_application(&source.name);
        let is_companion =
            is_application || !flat::is_readable(&source) || framework::guess(&source).is_some();
        let formats = match framework::of_source(&source) {
            Some(format) => BTreeSet::from([format]),
            None if is_companion && !java.is_empty() => java.clone(),
            None if is_application && plain_applications > 0 && !flat::is_readable(&source) => {
                continue;
            }
            None => {
                // Without a framework, the precedence of an application's files is not known.
                let part = (is_application && plain_applications > 1).then(|| source.name.clone());
                let part = (source.is_embedded() && embedded > 1).then(|| source.label()).or(part);
                groups.push(Group { format: Format::Properties, sources: vec![source], part });
                continue;
            }
        };
        for format in formats {
            by_format.entry(format).or_default().push(source.clone());
        }
    }
    for (format, mut sources) in by_format {
        sources.sort_by(|a, b| (&a.name, &a.file).cmp(&(&b.name, &b.file)));
        // Files of the same name in several ConfigMaps belong to different deployments.
        let mut seen = BTreeSet::new();
        let names = sources.iter().filter(|it| it.is_embedded()).map(|it| it.name.clone());
        let repeated: BTreeSet<String> = names.filter(|it| !seen.insert(it.clone())).collect();
        let separate: Vec<Source> =
            sources.extract_if(.., |it| it.is_embedded() && repeated.contains(&it.name)).collect();
        groups.extend(separate.into_iter().map(|part| Group {
            format,
            part: Some(part.label()),
            sources: [&sources[..], &[part]].concat(),
        }));
        if repeated.is_empty() {
            groups.push(Group { format, sources, part: None });
        }
    }
    groups
}

impl Group {
    /// Returns the index of each set of variables that may change this application.
    fn relevant(&self, sets: &[VariableSet]) -> Vec<usize> {
        let pairs = || self.sources.iter().flat_map(Source::pairs);
        let mut names: BTreeSet<String> = pairs().flat_map(Pair::references).collect();
        let is_layered = !matches!(self.format, Format::Properties | Format::Connect);
        if is_layered {
            names.extend(pairs().map(|it| letters(&it.key)));
        }
        let is_setting = |Pair { key, value, .. }: &Pair| {
            is_kafka_delivery(key)
                || value.contains("-D")
                || self.format == Format::Spring && letters(key).starts_with("spring")
        };
        let is_relevant = |set: &VariableSet| match framework::of_variables(&set.pairs) {
            Some(format) if format == self.format => true,
            Some(_) if set.part.is_some() && self.format != Format::Properties => false,
            _ => {
                set.pairs.iter().any(|it| names.contains(&letters(&it.key)))
                    || is_layered
                        && (sets.len() == 1
                            || set.pairs.iter().any(is_setting)
                            || set.notes.iter().any(|it| it.unread.is_some()))
            }
        };
        (0..sets.len()).filter(|at| is_relevant(&sets[*at])).collect()
    }
}

/// Returns the variables of each container on top of those of each `.env` file.
fn environments(sets: &[&VariableSet]) -> Result<Vec<VariableSet>, Error> {
    let (containers, files): (Vec<&VariableSet>, Vec<_>) =
        sets.iter().partition(|it| it.part.is_some());
    if containers.len().max(1) * files.len().max(1) > MAX_ENVIRONMENTS {
        let message = "too many containers configure one application";
        let error = Error::new(None, message, "check fewer at a time");
        return Err(error.in_file(sets[0].names.first().map_or("", String::as_str)));
    }
    if sets.is_empty() {
        return Ok(vec![VariableSet::default()]);
    }
    if containers.is_empty() || files.is_empty() {
        return Ok(sets.iter().copied().cloned().collect());
    }
    let layered = |file: &VariableSet, container: &VariableSet| VariableSet {
        names: [&container.names[..], &file.names].concat(),
        pairs: [&file.pairs[..], &container.pairs].concat(),
        notes: [&file.notes[..], &container.notes].concat(),
        ..container.clone()
    };
    Ok(files.iter().flat_map(|file| containers.iter().map(|it| layered(file, it))).collect())
}

fn given_variables(options: &Options) -> Vec<Pair> {
    let pair = |(key, value): (&String, &String)| {
        let location = Location {
            syntax: Syntax::Variable,
            prefix: format!("{key}="),
            ..Location::of(Origin::Variable(key.clone()))
        };
        Pair { key: key.clone(), value: value.clone(), location }
    };
    options.variables.iter().map(pair).collect()
}

/// Reads variables that belong to no file. The result is empty unless they are about Kafka.
pub fn read_set(
    set: &VariableSet,
    options: &Options,
    load: Loader<'_>,
) -> Result<Vec<Found>, Error> {
    let format = framework::of_variables(&set.pairs);
    let is_kafka =
        |pair: &Pair| letters(&pair.key).contains("kafka") || is_kafka_delivery(&pair.key);
    if format.is_none() && !set.pairs.iter().any(is_kafka) {
        return Ok(Vec::new());
    }
    let mut all = application(format.unwrap_or(Format::Environment), &[], set, options, load)?;
    all.retain(|found| !found.is_empty());
    Ok(all)
}

/// Reads the files of one application with one environment.
pub fn application(
    format: Format,
    sources: &[Source],
    set: &VariableSet,
    options: &Options,
    load: Loader<'_>,
) -> Result<Vec<Found>, Error> {
    let mut variables = [set.pairs.clone(), given_variables(options)].concat();
    let mut seen = BTreeSet::new();
    variables.reverse();
    variables.retain(|pair| seen.insert(pair.key.clone()));
    variables.reverse();
    let values = variables.iter().map(|it| (it.key.clone(), it.value.clone())).collect();
    let options = &Options { profiles: options.profiles.clone(), variables: values };
    let addition = Some(&set.addition).filter(|it| !it.key.is_empty());
    let main = sources.first().map(|it| &*it.file).or(set.names.first().map(String::as_str));
    let mut all = framework::read(
        format,
        &Application { sources, variables: &variables, options, addition, load },
    )
    .map_err(|it| it.in_file(main.unwrap_or("")))?;
    for found in all.iter_mut().filter(|it| !it.is_empty()) {
        if format == Format::Environment {
            apply_arguments(set, options, found);
        }
        build_file::apply_client_version(main.unwrap_or(""), found, load);
        for Pair { key, value, location } in variables.iter().filter(|_| format == Format::Spring) {
            let options =
                value.split_whitespace().filter_map(|it| it.strip_prefix("-D")?.split_once('='));
            if options.map(|(name, _)| name).any(is_kafka_delivery) {
                found.unread(&location.origin, key, "has system properties, which are not read");
            }
        }
        // Of an application's files, the one without a profile sorts last.
        let embedded = sources
            .iter()
            .filter(|it| it.is_embedded() && (format != Format::Connect || sources.len() == 1));
        found.embedded.extend(embedded.map(|it| (it.file.to_string(), it.name.clone())));
        found.names.extend(set.names.iter().cloned());
        found.notes.extend(set.notes.iter().cloned());
    }
    Ok(all)
}

/// Applies options such as `--auto-offset-reset` to the client that has the setting.
fn apply_arguments(set: &VariableSet, options: &Options, found: &mut Found) {
    for argument in &set.arguments {
        if let Some(role) = owner(&argument.key).filter(|role| found.roles.contains(role)) {
            let (value, location) = Resolver::new(&[], options, false).resolve(argument, found);
            found.set(role, &argument.key, value, location);
        }
    }
}
