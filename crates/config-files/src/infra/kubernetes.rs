//! Reads the containers and ConfigMaps of Kubernetes manifests.

use std::collections::{BTreeMap, BTreeSet};

use seedlog_text::{contains_any, is_listed};

use super::container::{Container, Mount};
use super::files::Files;
use super::reader::{Properties, addition, children, field, location_of, printable};
use crate::delivery::is_kafka_delivery;
use crate::location::{Addition, KeyPath, Location, Pair};
use crate::manifest::{Embedded, Manifest};
use crate::model::{ConfigMaps, Error, Origin, Scope};
use crate::secret::is_secret_name;
use crate::yaml::Node;

const POD_PATHS: [&[&str]; 3] = [
    &["spec", "template", "spec"],
    &["spec", "jobTemplate", "spec", "template", "spec"],
    &["spec"],
];
/// The kinds of resources that have another reader, or that run nothing.
const WITHOUT_CLIENTS: &str = "ConfigMap Secret Service CustomResourceDefinition Kafka \
    KafkaNodePool KafkaTopic BuildConfig";
/// The types of volumes that are deleted with their pod.
const TEMPORARY: &str = "name emptyDir ephemeral configMap secret projected downwardAPI";

pub fn is_resource(document: &Node) -> bool {
    document.text_at(&["kind"]).is_some()
        && ["apiVersion", "spec", "items"].iter().any(|key| document.get(&[key]).is_some())
}

pub fn resources<'a>(files: &Files<'a>) -> Vec<&'a Node> {
    let documents = files
        .manifests
        .iter()
        .flat_map(|manifest| manifest.documents.iter())
        .filter(|it| is_resource(it));
    let unwrap = |it: &'a Node| {
        let list = it.get(&["items"]).or(it.get(&["objects"]));
        list.map_or(std::slice::from_ref(it), |list| &list.children)
    };
    documents.flat_map(unwrap).collect()
}

pub fn kind(resource: &Node) -> &str {
    resource.text_at(&["kind"]).unwrap_or_default()
}

pub fn name(resource: &Node) -> &str {
    resource.text_at(&["metadata", "name"]).unwrap_or_default()
}

pub fn file(node: &Node) -> &str {
    node.location.file().unwrap_or_default()
}

/// Returns how to add an item to a list of variables.
pub fn env_addition(location: &Location, under: &str) -> Addition {
    let key = "- { name: {name}, value: {value} }".to_owned();
    Addition { key, is_string: true, ..addition(Scope::Broker, location, under) }
}

/// Returns an item of a list of variables. A value from elsewhere is unknown.
pub fn env_item(item: &Node, under: &str) -> Option<Pair> {
    let key = item.text_at(&["name"])?.to_owned();
    let value = item.text_at(&["value"]).map_or_else(|| format!("${{{key}}}"), str::to_owned);
    let location = location_of(item, &format!("{under}[{}]", printable(&key)), "value");
    Some(Pair { key, value, location: Location { is_string: true, ..location } })
}

fn is_file(entry: &Node) -> bool {
    let extension = entry.key.rsplit_once('.').map_or("", |(_, it)| it);
    is_listed("properties yml yaml json conf toml sh", extension)
        || entry.text.as_ref().is_some_and(|it| it.trim().contains('\n'))
}

/// Returns the variables of a ConfigMap, or only their names for a Secret.
fn data(map: &Node) -> impl Iterator<Item = Pair> {
    let entries = children(map, &["data"]).iter().chain(children(map, &["stringData"]));
    entries.filter(|it| !is_file(it)).filter_map(move |entry| {
        let mut pair = entry.pair(&entry.key)?;
        pair.location.is_string = true;
        pair.location.path = Some(KeyPath { under: "data".to_owned(), key: entry.key.clone() });
        if kind(map) == "Secret" {
            pair.value = format!("${{{}}}", pair.key);
            pair.location = Location::of(pair.location.origin);
        }
        Some(pair)
    })
}

struct Maps<'a> {
    files: &'a Files<'a>,
    /// The ConfigMaps and Secrets.
    by_name: BTreeMap<&'a str, Vec<&'a Node>>,
    /// The maps and embedded files that belong to a container.
    used: BTreeSet<Origin>,
}

pub fn read<'a>(
    files: &'a Files<'a>,
    embedded: &mut Vec<Embedded>,
) -> Result<Vec<Container>, Error> {
    let resources = resources(files);
    let mut maps = Maps { files, by_name: BTreeMap::new(), used: BTreeSet::new() };
    for map in resources.iter().filter(|it| is_listed("ConfigMap Secret", kind(it))) {
        maps.by_name.entry(name(map)).or_default().push(map);
    }
    let mut containers = Vec::new();
    for resource in &resources {
        let count = containers.len();
        for path in POD_PATHS {
            maps.workload(resource, path, &mut containers)?;
        }
        if containers.len() == count && !is_listed(WITHOUT_CLIENTS, kind(resource)) {
            maps.custom(resource, printable(name(resource)), &mut containers)?;
        }
    }
    for map in resources.iter().filter(|it| kind(it) == "ConfigMap") {
        let addition =
            Addition { is_string: true, ..addition(Scope::Broker, &map.location, "data") };
        let mut container =
            Container::new(file(map), Some(name(map)), map.location.line(), addition);
        for entry in children(map, &["data"]).iter().filter(|it| is_file(it)) {
            let Some(text) = entry.text.clone() else { continue };
            if text.contains("kafka-topics") {
                let key = format!("data.{}", printable(&entry.key));
                let script = Some(Pair { key, value: text, location: entry.location.clone() });
                containers.push(Container { script, ..container.clone() });
            } else if !maps.used.contains(&entry.location.origin) && !entry.key.ends_with(".sh") {
                let name = entry.key.clone();
                let file = file(map).into();
                embedded.push(Embedded { name, file, first_line: entry.text_line, text });
            }
        }
        container.variables.extend(data(map).filter(|_| !maps.used.contains(&map.location.origin)));
        if !container.variables.is_empty() {
            containers.push(container);
        }
    }
    apply_parameters(files, &mut containers);
    Ok(containers)
}

/// Gives variables the defaults of the parameters of their OpenShift template.
fn apply_parameters(files: &Files<'_>, containers: &mut [Container]) {
    let documents = files.manifests.iter().flat_map(|manifest| manifest.documents.iter());
    for template in documents.filter(|document| kind(document) == "Template") {
        let items = children(template, &["parameters"]).iter();
        let defaults: BTreeMap<String, Pair> = items
            .filter_map(|item| env_item(item, "parameters"))
            .filter(|pair| {
                !is_secret_name(&pair.key) && !files.options.variables.contains_key(&pair.key)
            })
            .map(|pair| (pair.key.clone(), pair))
            .collect();
        for variable in containers.iter_mut().flat_map(|container| &mut container.variables) {
            if let Some(reference) = variable.value.strip_prefix("${")
                && let Some(default) = defaults.get(reference.trim_matches(['{', '}']))
                && variable.location.file() == default.location.file()
            {
                variable.value.clone_from(&default.value);
                variable.location.clone_from(&default.location);
            }
        }
    }
}

pub fn config_maps(manifest: &Manifest) -> ConfigMaps {
    let mut maps = ConfigMaps::default();
    let mut pending: Vec<&Node> = manifest.documents.iter().collect();
    while let Some(node) = pending.pop() {
        if matches!(kind(node), "ConfigMap" | "Secret") {
            maps.defined.insert(format!("{} {}", kind(node), name(node)));
        } else if node.key.starts_with("configMap") || node.key == "secretRef" {
            let kind = if node.key == "secretRef" { "Secret" } else { "ConfigMap" };
            maps.missing.extend(node.text_at(&["name"]).map(|name| format!("{kind} {name}")));
        }
        pending.extend(&node.children);
    }
    maps.missing.retain(|name| !maps.defined.contains(name));
    maps
}

/// Returns the variable about delivery that a key or a value names.
fn delivery_variable(node: &Node) -> Option<&str> {
    let texts = node.text.iter().chain([&node.key]).filter(|text| text.contains("KAFKA_"));
    let mut words = texts.flat_map(|text| text.split(|c: char| !c.is_alphanumeric() && c != '_'));
    words.find(|word| word.contains("KAFKA_") && is_kafka_delivery(word))
}

impl<'a> Maps<'a> {
    /// Reads the variables in a resource of an unknown kind. `part` is the name of the resource.
    fn custom(
        &mut self,
        node: &Node,
        part: &str,
        containers: &mut Vec<Container>,
    ) -> Result<(), Error> {
        let has_list = children(node, &["env"]).iter().any(|item| item.get(&["name"]).is_some());
        let unread = delivery_variable(node);
        if has_list || unread.is_some() {
            let line = node.location.line();
            let addition = env_addition(&node.location, "env");
            let mut container =
                Container::new(file(node), Some(&format!("{part}.{line}")), line, addition);
            container.image = Some(node.text_at(&["image"]).unwrap_or_default().to_owned());
            self.environment(node, &mut container)?;
            if let Some(key) = unread {
                let location = Location::of(node.location.origin.clone());
                let value = format!("${{{key}}}");
                container.variables.push(Pair { key: key.to_owned(), value, location });
            }
            containers.push(container);
        }
        let mut others = node.children.iter().filter(|child| !has_list || child.key != "env");
        others.try_for_each(|child| self.custom(child, part, containers))
    }

    fn workload(
        &mut self,
        resource: &Node,
        path: &[&str],
        containers: &mut Vec<Container>,
    ) -> Result<(), Error> {
        let Some(pod) = resource.get(path) else { return Ok(()) };
        for list in ["containers", "initContainers"] {
            for (index, node) in children(pod, &[list]).iter().enumerate() {
                let container_name = printable(node.text_at(&["name"]).unwrap_or_default());
                let is_init = list != "containers";
                let part = match printable(name(resource)) {
                    "" => container_name.to_owned(),
                    name if index == 0 && !is_init => name.to_owned(),
                    name => format!("{name}.{container_name}"),
                };
                let under = format!("{}.{list}[{container_name}]", path.join("."));
                let addition = env_addition(&node.location, &format!("{under}.env"));
                let mut it =
                    Container::new(file(node), Some(&part), node.location.line(), addition);
                it.image = node.text_at(&["image"]).map(str::to_owned);
                it.replicas = resource.get(&["spec"]).and_then(|it| field(it, "spec", "replicas"));
                if let Some(last) = node.get(&["args"]).or(node.get(&["command"])) {
                    let words =
                        children(node, &["command"]).iter().chain(children(node, &["args"]));
                    let words: Vec<&str> = words.filter_map(|it| it.text.as_deref()).collect();
                    let key = format!("{under}.{}", last.key);
                    let location = last.location.clone();
                    it.script = Some(Pair { key, value: words.join(" "), location });
                }
                if !is_init {
                    self.environment(node, &mut it)?;
                }
                if it.is_broker() {
                    if is_init {
                        continue;
                    }
                    self.volumes(resource, pod, node, &mut it);
                }
                containers.push(it);
            }
        }
        Ok(())
    }

    /// Returns the map that a reference names, unless several could be meant.
    fn find(
        &self,
        map_kind: &str,
        reference: &Node,
        container: &mut Container,
    ) -> Option<&'a Node> {
        let mut maps = self.by_name.get(reference.text_at(&["name"])?)?.clone();
        maps.retain(|it| kind(it) == map_kind);
        if maps.len() > 1 {
            maps.retain(|it| file(it) == file(reference));
        }
        let [map] = maps[..] else { return None };
        container.found.names.push(file(map).to_owned());
        Some(map)
    }

    fn environment(&mut self, node: &Node, container: &mut Container) -> Result<(), Error> {
        let mut variables: BTreeMap<String, Pair> = BTreeMap::new();
        for source in children(node, &["envFrom"]) {
            let secret = source.get(&["secretRef"]);
            let Some(reference) = secret.or(source.get(&["configMapRef"])) else { continue };
            let kind = if secret.is_some() { "Secret" } else { "ConfigMap" };
            let origin = &reference.location.origin;
            if let Some(map) = self.find(kind, reference, container) {
                self.used.insert(map.location.origin.clone());
                for mut pair in data(map) {
                    pair.key.insert_str(0, source.text_at(&["prefix"]).unwrap_or_default());
                    self.files.consume(file(node), pair.key.len() + pair.value.len())?;
                    variables.insert(pair.key.clone(), pair);
                }
            } else if secret.is_some() {
                container.found.note(origin, "this Secret is assumed to have only credentials");
            } else {
                let reason = "names a ConfigMap that is missing or defined twice; add its one file";
                container.found.unread(origin, "envFrom", reason);
            }
        }
        for item in children(node, &["env"]) {
            let Some(mut pair) = env_item(item, &container.addition.under) else { continue };
            pair.value = self.expand(&pair, &variables)?;
            if let Some(reference) = item.get(&["valueFrom", "configMapKeyRef"])
                && let Some(map) = self.find("ConfigMap", reference, container)
                && let Some(key) = reference.text_at(&["key"]).filter(|it| !is_secret_name(it))
                && let Some(entry) = map.get(&["data"]).and_then(|it| field(it, "data", key))
            {
                self.files.consume(file(node), entry.value.len())?;
                self.used.insert(map.location.origin.clone());
                pair.value = entry.value;
                pair.location = Location { is_string: true, ..entry.location };
            }
            variables.insert(pair.key.clone(), pair);
        }
        if let Some(script) = &mut container.script {
            script.value = self.expand(script, &variables)?;
        }
        container.variables = variables.into_values().collect();
        Ok(())
    }

    /// Replaces each `$(NAME)` of a variable that is defined.
    fn expand(&self, pair: &Pair, variables: &BTreeMap<String, Pair>) -> Result<String, Error> {
        let mut parts = pair.value.split("$(");
        let mut text = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let (name, rest) = part.split_once(')').unwrap_or_default();
            match variables.get(name).filter(|_| !is_secret_name(name)) {
                Some(Pair { value, location, .. }) => {
                    self.files.consume(location.file().unwrap_or_default(), value.len())?;
                    text.extend([value, rest]);
                }
                None => text.extend(["$(", part]),
            }
        }
        Ok(text)
    }

    fn volumes(&mut self, resource: &Node, pod: &Node, node: &Node, container: &mut Container) {
        let volumes = children(pod, &["volumes"]);
        let claims = children(resource, &["spec", "volumeClaimTemplates"]);
        let mount = |mount: &Node| {
            let mount_name = mount.text_at(&["name"]);
            let volume = volumes.iter().filter(|it| it.text_at(&["name"]) == mount_name);
            let is_persistent = claims.iter().any(|it| Some(name(it)) == mount_name)
                || volume.flat_map(|it| &it.children).any(|it| !is_listed(TEMPORARY, &it.key));
            Some(Mount { path: mount.text_at(&["mountPath"])?.to_owned(), is_persistent })
        };
        container.mounts =
            Some(children(node, &["volumeMounts"]).iter().filter_map(mount).collect());
        // An init container may copy the file, so every volume of the pod counts.
        for reference in volumes.iter().filter_map(|it| it.get(&["configMap"])) {
            let map = self.find("ConfigMap", reference, container);
            let name = reference.text_at(&["name"]).unwrap_or_default();
            if let Some(entry) = map.and_then(|it| it.get(&["data", "server.properties"])) {
                self.used.insert(entry.location.origin.clone());
                container.server_properties = Some(Properties::of(entry));
            } else if map.is_none() && !contains_any(name, "jmx log4j jaas metrics cert") {
                let reason = "is missing, and may have server.properties; add its file";
                container.found.unread(&reference.location.origin, "configMap", reason);
            }
        }
        if kind(resource) == "DaemonSet" {
            container.found.unread(&container.origin, "DaemonSet", "has no number of brokers");
        }
    }
}
