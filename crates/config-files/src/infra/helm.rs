//! Reads the values of Bitnami's Kafka chart.
//!
//! The defaults and the precedence are those of `values.yaml` and `templates/` in bitnami/charts,
//! `bitnami/kafka` 23.0.5, 31.3.1 and 32.4.4. Version 24 introduced `controller` and `broker`.

use seedlog_text::{contains_any, is_listed};

use super::command;
use super::files::{Files, base_name, directory};
use super::kubernetes::{env_addition, env_item, file};
use super::pool::{self, Pool};
use super::reader::{
    Properties, Reader, TopicFields, addition, children, field, location_of, property_addition,
};
use crate::delivery::{is_kafka_delivery, may_affect_delivery};
use crate::found::Found;
use crate::location::{Addition, Location, Pair, Spelling};
use crate::manifest::Manifest;
use crate::model::{Error, Format, Note, Options, Origin, Scope};
use crate::yaml::{self, Node};

const CHART: &str = "the Bitnami chart";

/// A value that sets a broker setting up to version 23.
struct OldValue {
    key: &'static str,
    name: &'static str,
    default: Option<&'static str>,
}

const fn old(key: &'static str, name: &'static str, default: Option<&'static str>) -> OldValue {
    OldValue { key, name, default }
}

const OLD_VALUES: [OldValue; 14] = [
    old("defaultReplicationFactor", "default.replication.factor", Some("1")),
    old("offsetsTopicReplicationFactor", "offsets.topic.replication.factor", Some("1")),
    old(
        "transactionStateLogReplicationFactor",
        "transaction.state.log.replication.factor",
        Some("1"),
    ),
    old("transactionStateLogMinIsr", "transaction.state.log.min.isr", Some("1")),
    old("logFlushIntervalMessages", "log.flush.interval.messages", Some("10000")),
    old("logFlushIntervalMs", "log.flush.interval.ms", Some("1000")),
    old("logRetentionBytes", "log.retention.bytes", Some("1073741824")),
    old("logRetentionHours", "log.retention.hours", None),
    old("logRetentionCheckIntervalMs", "log.retention.check.interval.ms", None),
    old("logSegmentBytes", "log.segment.bytes", None),
    old("maxMessageBytes", "message.max.bytes", Some("1000012")),
    old("numPartitions", "num.partitions", None),
    old("autoCreateTopicsEnable", "auto.create.topics.enable", None),
    old("deleteTopicEnable", "delete.topic.enable", None),
];
/// The values with settings that follow `config`, in their order.
const LAYERS: &str = "extraConfig extraConfigYaml overrideConfiguration";
/// The values that take settings or topics from elsewhere.
const EXTERNAL: &str = "existingConfigmap existingSecretConfig extraEnvVarsCM";
/// The other values that are read or harmless.
const KNOWN: &str = "config extraEnvVars replicaCount provisioning zookeeper metrics autoscaling \
    externalAccess livenessProbe readinessProbe startupProbe persistentVolumeClaimRetentionPolicy";

/// A mapping of the chart's values.
#[derive(Clone)]
struct Values<'a> {
    node: &'a Node,
    path: String,
}

impl<'a> Values<'a> {
    fn path(&self, key: &str) -> String {
        format!("{}.{key}", self.path).trim_start_matches('.').to_owned()
    }

    /// Returns a value that is not empty.
    fn get(&self, key: &str) -> Option<Self> {
        let node = self.node.get(&[key])?;
        let is_set =
            !node.children.is_empty() || node.text.as_ref().is_some_and(|it| !it.is_empty());
        is_set.then(|| Self { node, path: self.path(key) })
    }

    fn field(&self, key: &str) -> Option<Pair> {
        field(self.node, &self.path, key)
    }

    /// Returns the first of the space-separated, dotted paths that exists.
    fn any(&self, paths: &str) -> Option<&'a Node> {
        paths.split(' ').find_map(|path| self.node.get(&path.split('.').collect::<Vec<_>>()))
    }
}

/// Returns the chart's values in a document.
fn locate<'a>(name: &str, document: &'a Node) -> Option<Values<'a>> {
    let root = Values { node: document, path: String::new() };
    if root.any("spec.chart.spec.chart").is_some_and(|it| it.text.as_deref() == Some("kafka")) {
        return root.get("spec")?.get("values");
    }
    if root.any("spring quarkus micronaut kind").is_some() || base_name(name).starts_with("applic")
    {
        return None;
    }
    let is_chart = |it: &Values<'_>| {
        let has = |paths| it.any(paths).is_some();
        let image = it.node.text_at(&["image", "repository"]);
        let has_nodes = has("broker.replicaCount controller.replicaCount");
        let has_settings = |node: &Node| {
            let mut texts = node.children.iter().map(|it| &it.key).chain(&node.text);
            (is_listed(LAYERS, &node.key) || node.key == "config" && has_nodes)
                && texts.any(|it| contains_any(it, "replication.factor insync unclean.leader"))
        };
        let pools = children(it.node, &["controller"]).iter().chain(children(it.node, &["broker"]));
        let is_nested = !it.path.is_empty();
        image.map_or_else(
            || {
                has("offsetsTopicReplicationFactor kraft.enabled provisioning.topics")
                    || has("controller.controllerOnly listeners.client.protocol")
                    || has("defaultReplicationFactor")
                        && (has("replicaCount") || name.contains("values"))
                    || has("controller.replicaCount") && has("broker.replicaCount")
                    || it.node.children.iter().chain(pools).any(has_settings)
                    || is_nested && has("replicaCount persistence.enabled")
                    || (is_nested || name.contains("kafka"))
                        && (has(
                            "controller.replicaCount controller.persistence broker.replicaCount",
                        ) || has("replicaCount") && has("zookeeper persistence"))
            },
            |image| base_name(image) == "kafka" && !image.contains("apache/"),
        )
    };
    root.get("kafka").into_iter().chain([root]).find(is_chart)
}

pub fn recognizes(name: &str, document: &Node) -> bool {
    locate(name, document).is_some()
}

pub fn read(files: &Files<'_>) -> Result<Vec<Found>, Error> {
    let is_values = |it: &&Manifest| it.documents.iter().any(|node| recognizes(&it.file, node));
    let manifests: Vec<&Manifest> = files.manifests.iter().filter(is_values).collect();
    let is_base = |it: &Manifest| is_listed("values.yaml values.yml", base_name(&it.file));
    let overrides = |overlay: &Manifest, base: &Manifest| {
        is_base(base) && !is_base(overlay) && directory(&overlay.file) == directory(&base.file)
    };
    let mut all = Vec::new();
    for manifest in manifests.iter().filter(|base| !manifests.iter().any(|it| overrides(it, base)))
    {
        let base = manifests.iter().find(|it| overrides(manifest, it));
        for mut document in manifest.documents.iter().cloned() {
            let mut reader = Reader::new(&manifest.file, Format::Helm, "kafka", files.options);
            for base in base.iter().flat_map(|manifest| manifest.documents.iter()) {
                inherit(&mut document, base, files)?;
                reader.found.names.push(file(base).to_owned());
            }
            let Some(values) = locate(&manifest.file, &document) else { continue };
            if values.node.text_at(&["enabled"]) != Some("false") {
                chart(&values, files.options, &mut reader)?;
            }
            report_others(&document, &values, &mut reader.found)?;
            for manifest in base.into_iter().chain([manifest]) {
                files.consume(&manifest.file, manifest.text.len())?;
                let notes = manifest.notes.iter().filter(|it| is_chart_note(it, manifest));
                reader.found.notes.extend(notes.cloned());
            }
            all.push(reader.found);
        }
    }
    Ok(all)
}

/// Returns whether a note of the parser is in the chart's values, and not under `metrics`.
fn is_chart_note(note: &Note, manifest: &Manifest) -> bool {
    fn enclosing<'a>(node: &'a Node, note: &Note) -> Option<&'a Node> {
        node.children[..node.children.partition_point(|it| it.location.origin <= note.origin)]
            .last()
    }
    let [document] = &manifest.documents[..] else { return true };
    match enclosing(document, note) {
        Some(it) if it.key == "kafka" => enclosing(it, note).is_none_or(|it| it.key != "metrics"),
        Some(it) => it.key != "metrics" && document.get(&["kafka"]).is_none(),
        None => true,
    }
}

fn inherit(node: &mut Node, base: &Node, files: &Files<'_>) -> Result<(), Error> {
    if node.is_list || base.is_list || node.text.is_some() {
        return Ok(());
    }
    for inherited in &base.children {
        files.consume(file(base), node.children.len())?;
        match node.children.iter_mut().rfind(|it| it.key == inherited.key) {
            Some(existing) => inherit(existing, inherited, files)?,
            None => node.children.push(inherited.clone()),
        }
    }
    Ok(())
}

/// Reports the values that may affect delivery and that the chart does not have.
fn report_others(document: &Node, values: &Values<'_>, found: &mut Found) -> Result<(), Error> {
    for pair in yaml::flatten(std::slice::from_ref(document))?.into_iter().flatten() {
        let name = if pair.key.ends_with("].name") { &pair.value } else { &pair.key };
        let is_unread = if let Some(key) = pair.key.strip_prefix(&values.path("")) {
            let key = key.trim_start_matches("controller.").trim_start_matches("broker.");
            let top = key.split(['.', '[']).next().unwrap_or(key);
            let is_known = is_listed(KNOWN, top)
                || is_listed(LAYERS, top)
                || OLD_VALUES.iter().any(|it| pair.key == values.path(it.key));
            let is_indirect = is_listed("secretConfig args command extraDeploy", top);
            let mut words = command::words(&pair.value).filter_map(|it| it.split('=').next());
            !is_known && (may_affect_delivery(key) || key == "replicas")
                || is_listed(EXTERNAL, top) && !pair.value.is_empty()
                || is_indirect && words.any(may_affect_delivery)
        } else {
            is_kafka_delivery(name) && !name.ends_with("replicaCount")
                || command::words(&pair.value)
                    .filter_map(|it| it.split_once(['=', ':']))
                    .any(|(key, _)| is_kafka_delivery(key))
        };
        if is_unread {
            found.unread(&pair.location.origin, name, "is not read from Helm values");
        }
    }
    Ok(())
}

fn chart(values: &Values<'_>, options: &Options, reader: &mut Reader<'_>) -> Result<(), Error> {
    let old_keys =
        OLD_VALUES.iter().map(|it| it.key).chain(["replicaCount", "persistence.enabled"]);
    let old_nodes: Vec<&Node> = old_keys.filter_map(|it| values.any(it)).collect();
    let is_new = values.any("controller broker listeners.client").or(values.any(LAYERS)).is_some();
    let is_old = !is_new && !old_nodes.is_empty();
    for node in old_nodes.iter().filter(|_| is_new) {
        let key = if node.key == "enabled" { "persistence.enabled" } else { &node.key };
        let reason =
            "is a value of the chart up to version 23, but others need version 24 or later";
        reader.found.unread(&node.location.origin, key, reason);
    }
    let version = match is_old {
        true => "23 or earlier",
        false if has_extra_config(values) => "24 to 31",
        false => "32",
    };
    let assumption = format!("the values are for Bitnami's Kafka chart, version {version}");
    reader.found.assumptions.push(assumption);
    let pool = |role| nodes(values, role, options);
    let pools = match is_old {
        true => vec![pool(None)?],
        false => vec![pool(Some("controller"))?, pool(Some("broker"))?],
    };
    let has_racks = values.get("brokerRackAssignment").is_some()
        || values.node.text_at(&["brokerRackAwareness", "enabled"]) == Some("true");
    if is_old && values.get("config").is_none() {
        reader.found.additions.extend(OLD_VALUES.iter().map(|it| Addition {
            name: Some(it.name.to_owned()),
            key: it.key.to_owned(),
            is_string: true,
            ..addition(Scope::Broker, &values.node.location, &values.path)
        }));
    }
    pool::combine(&pools, has_racks, &mut reader.found);
    values.get("provisioning").map_or(Ok(()), |it| provisioning(&it, reader))
}

/// Returns whether the values are for a version before 32, which replaced `extraConfig`.
fn has_extra_config(values: &Values<'_>) -> bool {
    let levels = [Some(values.clone()), values.get("controller"), values.get("broker")];
    let has = |keys| levels.iter().flatten().any(|it| it.any(keys).is_some());
    !has("overrideConfiguration")
        && (has("extraConfig extraConfigYaml kraft zookeeper")
            || values.node.text_at(&["image", "tag"]).is_some_and(|it| it.starts_with("3.")))
}

/// Reads one StatefulSet. Up to version 23, there is only one, which has no `role`.
fn nodes(values: &Values<'_>, role: Option<&str>, options: &Options) -> Result<Pool, Error> {
    let mut reader = Reader::new(file(values.node), Format::Helm, "", options);
    let role_values = role.map_or(Some(values.clone()), |it| values.get(it));
    let levels: Vec<&Values<'_>> = role.map(|_| values).into_iter().chain(&role_values).collect();
    settings(&levels, role.is_none(), &mut reader)?;
    let field = |key| role_values.as_ref()?.field(key);
    let is_controller = role == Some("controller");
    let replicas = field("replicaCount")
        .unwrap_or_else(|| default(role.map_or("1", |_| if is_controller { "3" } else { "0" })));
    let is_off = is_controller && values.node.text_at(&["kraft", "enabled"]) == Some("false");
    let persistence = role_values.as_ref().and_then(|it| it.get("persistence")?.field("enabled"));
    let mut is = |pair: &Pair, value| reader.text(pair).is_some_and(|it| it == value);
    Ok(Pool {
        is_broker: !field("controllerOnly").is_some_and(|it| is(&it, "true")),
        ephemeral: persistence.filter(|it| is(it, "false")).and_then(|it| it.location.edit("true")),
        count: if is_off { Some(0) } else { reader.count(Some(&replicas))? },
        origin: replicas.location.origin,
        found: reader.found,
    })
}

fn default(value: &str) -> Pair {
    let location = Location::of(Origin::Default(CHART));
    Pair { key: String::new(), value: value.to_owned(), location }
}

/// Reads the settings of the chart, and then those of a role.
fn settings(levels: &[&Values<'_>], is_old: bool, reader: &mut Reader<'_>) -> Result<(), Error> {
    let values = levels[0];
    let location = &values.node.location;
    let config = levels.iter().rev().find_map(|it| it.get("config"));
    let uses_variables = is_old && config.is_none();
    let is_before_32 = has_extra_config(values);
    let mut last = if is_old {
        let it = env_addition(location, &values.path("extraEnvVars"));
        let key = it.key.replace("{name}", "KAFKA_CFG_{name}");
        Addition { key, spelling: Spelling::Upper, ..it }
    } else if is_before_32 {
        property_addition(location, &values.path("extraConfig"))
    } else {
        addition(Scope::Broker, location, &values.path("overrideConfiguration"))
    };
    for old in OLD_VALUES.iter().filter(|_| uses_variables) {
        if let Some(mut pair) = values.field(old.key).or(old.default.map(default)) {
            // An underscore keeps Helm from converting a number to floating point.
            pair.value = pair.value.replace('_', "");
            pair.location.is_string = true;
            reader.set(&Scope::Broker, old.name, &pair);
        }
    }
    let layers = LAYERS.split(' ').flat_map(|key| levels.iter().filter_map(move |it| it.get(key)));
    for Values { node, path } in config.clone().into_iter().chain(layers) {
        if node.key.starts_with("extra") && (config.is_some() || !is_before_32) {
            let reason = "is not read: the chart does not combine it with the other configuration";
            reader.found.unread(&node.location.origin, &path, reason);
        } else if node.text.is_some() && node.key != "overrideConfiguration" {
            reader.properties(&Properties::of(node))?;
            last = property_addition(&node.location, &path);
        } else {
            reader.mapping(&Scope::Broker, Some(node), &path);
            last = addition(Scope::Broker, &node.location, &path);
        }
    }
    reader.found.additions.push(last);
    for list in levels.iter().filter_map(|it| it.get("extraEnvVars")) {
        if list.node.text.is_some() {
            reader.found.unread(&list.node.location.origin, &list.path, "is not a list");
        }
        for pair in list.node.children.iter().filter_map(|it| env_item(it, &list.path)) {
            if uses_variables && let Some(name) = pair.key.strip_prefix("KAFKA_CFG_") {
                reader.set(&Scope::Broker, &name.to_lowercase().replace('_', "."), &pair);
            } else if may_affect_delivery(&pair.key) {
                let reason = "may not be used by the image; move it to the chart's configuration";
                reader.found.unread_pair(&pair, reason);
            }
        }
    }
    Ok(())
}

fn provisioning(values: &Values<'_>, reader: &mut Reader<'_>) -> Result<(), Error> {
    if values.field("enabled").and_then(|it| reader.text(&it)).is_none_or(|it| it != "true") {
        if let Some(Values { node, path }) = values.get("topics") {
            let reason = "is not read, because provisioning.enabled is not true";
            reader.found.unread(&node.location.origin, &path, reason);
        }
        return Ok(());
    }
    if let Some(topics) = values.get("topics").filter(|it| !it.node.is_list) {
        reader.found.unread(&topics.node.location.origin, &topics.path, "is not a list");
    }
    for node in children(values.node, &["topics"]) {
        let name = field(node, "", "name")
            .unwrap_or(Pair { location: node.location.clone(), ..default("") });
        let count =
            |key, common| field(node, "", key).or(values.field(common)).or(Some(default("1")));
        let partitions = count("partitions", "numPartitions");
        let replicas = count("replicationFactor", "replicationFactor");
        let Some(name) = reader.topic(&TopicFields { name, partitions, replicas })? else {
            continue;
        };
        let under = values.path(&format!("topics[{name}]"));
        reader
            .found
            .replica_locations
            .insert(name.clone(), location_of(node, &under, "replicationFactor"));
        let scope = Scope::Topic(name);
        let under = under + ".config";
        reader.mapping(&scope, node.get(&["config"]), &under);
        reader.found.additions.push(addition(scope, &node.location, &under));
    }
    let scripts = ["preScript", "extraProvisioningCommands", "postScript"];
    for Values { node, path } in scripts.iter().filter_map(|it| values.get(it)) {
        let scripts = if node.is_list { &node.children[..] } else { std::slice::from_ref(node) };
        for script in scripts.iter().filter_map(|it| it.pair(&path)) {
            command::topics(&script, true, reader)?;
        }
    }
    Ok(())
}
