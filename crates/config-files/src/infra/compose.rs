//! Reads the services of Compose files.

use std::collections::BTreeMap;

use seedlog_text::{contains_any, is_listed};

use super::container::Container;
use super::dotenv::Interpolator;
use super::files::{Files, base_name, directory, sibling_path};
use super::reader::{Properties, addition, children, field, printable};
use crate::found::Found;
use crate::location::{Addition, KeyPath, Location, Pair, Syntax};
use crate::manifest::Manifest;
use crate::model::{Error, Format, Scope};
use crate::yaml::{self, Node};

const MAX_DEPTH: usize = 16;

fn services(document: &Node) -> &[Node] {
    // Version 1 has the services at the top.
    &document.get(&["services"]).unwrap_or(document).children
}

fn has_any(service: &Node, keys: &str) -> bool {
    service.children.iter().any(|it| is_listed(keys, &it.key))
}

pub fn recognizes(name: &str, document: &Node) -> bool {
    let has_services = document.get(&["services"]).is_some_and(|it| !it.is_list);
    (has_services || name.rsplit('/').take(2).any(|part| part.contains("compose")))
        && !has_any(document, "spring quarkus micronaut")
        && services(document)
            .iter()
            .any(|it| has_any(it, "image build environment env_file extends"))
}

/// Returns whether a file changes the services of another.
fn overrides(overlay: &Manifest, base: &Manifest) -> bool {
    let is_overlay = |it: &Manifest| {
        let mut services = it.documents.iter().flat_map(services);
        it.file.contains(".override.") || services.any(|it| !has_any(it, "image build extends"))
    };
    directory(&overlay.file) == directory(&base.file) && is_overlay(overlay) && !is_overlay(base)
}

/// Returns the containers of each project.
pub fn read<'a>(files: &'a Files<'a>) -> Result<Vec<Vec<Container>>, Error> {
    let is_compose = |it: &&Manifest| it.documents.iter().any(|node| recognizes(&it.file, node));
    let manifests: Vec<&Manifest> = files.manifests.iter().filter(is_compose).collect();
    let mut projects = Vec::new();
    for base in manifests.iter().filter(|it| !manifests.iter().any(|base| overrides(it, base))) {
        let overlays = manifests.iter().filter(|it| overrides(it, base));
        let mut overlays: Vec<String> = overlays.map(|it| it.file.to_string()).collect();
        if overlays.is_empty() {
            let (stem, extension) = base.file.rsplit_once('.').unwrap_or((&base.file, "yml"));
            overlays.push(format!("{stem}.override.{extension}"));
        }
        for overlay in overlays {
            projects.push(project(base, &overlay, files)?);
        }
    }
    Ok(projects)
}

fn parse(file: &str, files: &Files<'_>, found: &mut Found) -> Result<Option<Vec<Node>>, Error> {
    let Some(text) = files.text(file)? else { return Ok(None) };
    let mut file_notes = Found::new(file, Format::Environment);
    let documents = yaml::parse(&text, &mut file_notes).map_err(|it| it.in_file(file))?;
    for (number, line) in crate::text::lines(&text) {
        if contains_any(line, "!reset !override") && !contains_any(line, "ports: depends_on:") {
            let reason = "has a merge tag; use `docker compose config`";
            file_notes.unread(&file_notes.at(number), "", reason);
        }
    }
    found.names.push(file.to_owned());
    found.notes.append(&mut file_notes.notes);
    Ok(Some(documents))
}

fn project<'a>(
    base: &'a Manifest,
    overlay: &str,
    files: &'a Files<'a>,
) -> Result<Vec<Container>, Error> {
    let mut common = Found::new(&base.file, Format::Environment);
    let mut values = Interpolator::new(files, &base.file);
    let dotenv = sibling_path(&base.file, ".env");
    if let Some(text) = files.text(&dotenv)? {
        values.read(&dotenv, &text, &mut common)?;
        common.names.push(dotenv);
    }
    let overlay = parse(overlay, files, &mut common)?.unwrap_or_default();
    let mut containers = BTreeMap::new();
    for document in base.documents.iter().chain(&overlay) {
        if let Some(node) = document.get(&["include"]) {
            let reason = "is not read; check the output of `docker compose config`";
            common.unread(&node.location.origin, "include", reason);
        }
        for service in services(document) {
            let container = containers.entry(&service.key).or_insert_with(|| {
                let Node { location, key, .. } = service;
                let file = location.file().unwrap_or_default();
                Container::new(file, Some(key), location.line(), variable_addition(service))
            });
            apply(service, document, &values, container, 0)?;
        }
    }
    let mut containers: Vec<Container> = containers.into_values().collect();
    containers.sort_by(|a, b| a.origin.cmp(&b.origin));
    for container in &mut containers {
        // `environment` replaces every `env_file`, whose variables have no path.
        container.variables.sort_by_key(|it| it.location.path.is_some());
        files.consume(&base.file, 128 * common.notes.len())?;
        container.found.names.extend_from_slice(&common.names);
        container.found.notes.extend_from_slice(&common.notes);
    }
    Ok(containers)
}

fn path(service: &Node, key: &str) -> String {
    format!("services.{}.{key}", printable(&service.key))
}

fn variable_addition(service: &Node) -> Addition {
    let addition = addition(Scope::Broker, &service.location, &path(service, "environment"));
    if service.get(&["environment"]).is_some_and(|it| it.is_list) {
        return Addition { key: "- {name}={value}".into(), syntax: Syntax::Variable, ..addition };
    }
    Addition { is_string: true, ..addition }
}

/// Returns the items of a list, or else the value itself.
fn items<'a>(service: &'a Node, key: &str) -> &'a [Node] {
    service.get(&[key]).map_or(&[], |it| match it.is_list {
        true => &it.children,
        false => std::slice::from_ref(it),
    })
}

/// Applies one definition of a service, after the one that it extends.
fn apply(
    service: &Node,
    document: &Node,
    values: &Interpolator<'_>,
    container: &mut Container,
    depth: usize,
) -> Result<(), Error> {
    let file = service.location.file().unwrap_or_default();
    if let Some(node) = service.get(&["extends"]) {
        if depth == MAX_DEPTH {
            let message = "the service extends itself, or too many others";
            return Err(Error::at(&node.location.origin, message, "remove the cycle"));
        }
        let load = |it| parse(&sibling_path(file, it), values.files, &mut container.found);
        let other = node.text_at(&["file"]).map(load).transpose()?;
        let document = other.as_ref().map_or(Some(document), |it| it.as_ref()?.first());
        let name = node.text_at(&["service"]).or(node.text.as_deref());
        let base = document.and_then(|it| services(it).iter().find(|it| Some(&*it.key) == name));
        match base.zip(document) {
            Some((base, document)) => apply(base, document, values, container, depth + 1)?,
            None => container.found.unread(&node.location.origin, "extends", "was not found"),
        }
    }
    if let Some(image) = service.text_at(&["image"]) {
        container.image = Some(values.expand(image)?);
    }
    if let Some(build) = service.get(&["build"]) {
        let context = build.text_at(&["context"]).or(build.text.as_deref());
        container.build_directory = Some(context.unwrap_or(".").to_owned());
    }
    let replicas = service.get(&["deploy"]).and_then(|it| field(it, "", "replicas"));
    if let Some(pair) = replicas.or(field(service, "", "scale")) {
        container.replicas = Some(Pair { value: values.expand(&pair.value)?, ..pair });
    }
    if let profiles @ [_, ..] = items(service, "profiles") {
        let active = values.expand("${COMPOSE_PROFILES}")?;
        container.is_optional = !profiles.iter().filter_map(|it| it.text.as_ref()).any(|name| {
            values.files.options.profiles.contains(name) || active.split(',').any(|it| it == name)
        });
    }
    if let Some(node) = service.get(&["command"]).or(service.get(&["entrypoint"])) {
        let words = items(service, "entrypoint").iter().chain(items(service, "command"));
        let words: Vec<&str> = words.filter_map(|it| it.text.as_deref()).collect();
        let key = path(service, &node.key);
        let value = values.expand(&words.join(" "))?;
        container.script = Some(Pair { key, value, location: node.location.clone() });
    }
    let properties = container.service.get_or_insert_default();
    properties.publishes_ports |= service.get(&["ports"]).is_some();
    properties.restarts |= service.get(&["restart"]).or(service.get(&["deploy"])).is_some();
    properties.has_data_volume |= children(service, &["volumes"]).iter().any(may_hold_data);
    environment(service, values, container)?;
    volumes(service, values, container)
}

fn may_hold_data(volume: &Node) -> bool {
    let text = volume.text.as_deref().unwrap_or_default();
    let target = volume.text_at(&["target"]).or(text.split(':').nth(1)).unwrap_or(text);
    !target.starts_with("/etc/") && !base_name(target).contains('.')
}

fn environment(
    service: &Node,
    values: &Interpolator<'_>,
    container: &mut Container,
) -> Result<(), Error> {
    let Container { found, variables, .. } = container;
    for node in items(service, "env_file") {
        let Some(path) = node.text_at(&["path"]).or(node.text.as_deref()) else { continue };
        let file = sibling_path(node.location.file().unwrap_or_default(), &values.expand(path)?);
        if let Some(text) = values.files.text(&file)? {
            variables.extend(values.clone().read(&file, &text, found)?);
            found.names.push(file);
        } else if node.text_at(&["required"]) != Some("false") {
            found.unread(&node.location.origin, "env_file", "names a file that was not found");
        }
    }
    let Some(parent) = service.get(&["environment"]) else { return Ok(()) };
    if parent.text.is_some() {
        found.unread(&parent.location.origin, "environment", "is neither a mapping nor a list");
    }
    let Addition { under, key: template, syntax, is_string, .. } = variable_addition(service);
    for node in &parent.children {
        let mut location = Location { syntax, is_string, ..node.location.clone() };
        let mut key = node.key.as_str();
        let mut value = node.text.as_deref();
        if parent.is_list {
            let text = value.unwrap_or_default();
            (key, value) = text.split_once('=').map_or((text, None), |(a, b)| (a, Some(b)));
            // An item of a block list follows a dash, so the parser gives it no prefix.
            let is_block = location.prefix.is_empty() && location.line() != parent.location.line();
            location.prefix = if is_block { format!("- {key}=") } else { String::new() };
        }
        if !crate::secret::is_key(key) || !node.children.is_empty() {
            let key = node.children.first().filter(|_| parent.is_list).map_or(key, |it| &it.key);
            found.skip(&location.origin, key, "skipped: expected a variable and its value");
            continue;
        }
        location.path =
            Some(KeyPath { under: under.clone(), key: template.replace("{name}", key) });
        let value = values.expand(value.unwrap_or(&format!("${{{key}}}")))?;
        variables.push(Pair { key: key.to_owned(), value, location });
    }
    Ok(())
}

/// Reads a `server.properties` that is mounted into a broker.
fn volumes(
    service: &Node,
    values: &Interpolator<'_>,
    container: &mut Container,
) -> Result<(), Error> {
    if !container.is_broker() {
        return Ok(());
    }
    for node in children(service, &["volumes"]).iter().chain(children(service, &["configs"])) {
        let text = values.expand(node.text.as_deref().unwrap_or_default())?;
        let mut fields = text.split(':');
        let source = node.text_at(&["source"]).or(fields.next()).unwrap_or_default();
        let target = node.text_at(&["target"]).or(fields.next()).unwrap_or_default();
        let source = match base_name(target.trim_end_matches('/')) {
            "server.properties" | "kafka.properties" => source.to_owned(),
            "config" => format!("{}/server.properties", source.trim_end_matches('/')),
            _ => continue,
        };
        let file = sibling_path(node.location.file().unwrap_or_default(), &source);
        let Some(text) = values.files.text(&file)? else {
            let reason = "may be mounted here, but was not found";
            container.found.unread(&node.location.origin, "server.properties", reason);
            continue;
        };
        let location = Location::new(&file.as_str().into(), 1, Syntax::Properties, "");
        container.server_properties = Some(Properties { text, location, first_line: Some(1) });
        container.found.names.push(file);
    }
    Ok(())
}
