//! Reads Strimzi's `Kafka`, `KafkaNodePool` and `KafkaTopic` resources.

use std::collections::BTreeMap;

use seedlog_text::{contains_any, is_listed};

use super::files::{Files, directory};
use super::kubernetes::{self, file, kind, name};
use super::pool::{self, Pool};
use super::reader::{Reader, TopicFields, addition, children, field, location_of};
use crate::found::Found;
use crate::model::{Edit, Error, Format, Scope};
use crate::yaml::Node;

const CLIENTS: &str = "KafkaConnect KafkaConnector KafkaMirrorMaker KafkaMirrorMaker2 KafkaBridge";
/// The resources of other operators that describe a cluster or a topic.
const FOREIGN: &str = "Kafka KafkaCluster KafkaTopic";

pub fn read(files: &Files<'_>) -> Result<Vec<Found>, Error> {
    let mut all = Vec::new();
    let mut kafkas = Vec::new();
    let mut others = Vec::new();
    for resource in kubernetes::resources(files) {
        let api = resource.text_at(&["apiVersion"]).unwrap_or("strimzi");
        let mut unread = |format, reason| {
            let mut found =
                Reader::new(file(resource), format, name(resource), files.options).found;
            found.unread(&resource.location.origin, kind(resource), reason);
            all.push(found);
        };
        match (kind(resource), contains_any(api, "strimzi {{")) {
            ("Kafka", true) => kafkas.push(resource),
            ("KafkaNodePool" | "KafkaTopic", true) => others.push(resource),
            (kind, _) if is_listed(CLIENTS, kind) => {
                unread(Format::Connect, "is not read; check its config as a properties file");
            }
            (kind, _) if is_listed(FOREIGN, kind) || kind == "Topic" && api.contains("kafka") => {
                unread(Format::Environment, "is not read: its operator is not Strimzi");
            }
            _ => {}
        }
    }
    let mut clusters: Vec<Vec<&Node>> = kafkas.iter().map(|it| vec![*it]).collect();
    let mut orphans: BTreeMap<&str, Vec<&Node>> = BTreeMap::new();
    for resource in others {
        files.consume(file(resource), 64 * kafkas.len())?;
        let nearest = kafkas.iter().filter_map(|it| match_rank(it, resource)).max();
        for cluster in &mut clusters {
            if nearest.is_some() && match_rank(cluster[0], resource) == nearest {
                cluster.push(resource);
            }
        }
        if nearest.is_none() {
            orphans.entry(label(resource).unwrap_or_default()).or_default().push(resource);
        }
    }
    for resources in clusters.iter().chain(orphans.values()) {
        all.push(cluster(resources, files)?);
    }
    Ok(all)
}

fn label(resource: &Node) -> Option<&str> {
    resource.text_at(&["metadata", "labels", "strimzi.io/cluster"])
}

/// Ranks the clusters that a resource may belong to, since several may have the same name.
fn match_rank(kafka: &Node, resource: &Node) -> Option<u8> {
    let path = ["metadata", "namespace"];
    let matches = label(resource).is_none_or(|it| it == name(kafka))
        && kafka.text_at(&path).zip(resource.text_at(&path)).is_none_or(|(a, b)| a == b);
    let a = file(kafka);
    let b = file(resource);
    matches.then(|| u8::from(a == b) + u8::from(directory(a) == directory(b)))
}

/// Reads the resources of one cluster. Its `Kafka` resource, if any, is the first.
fn cluster(resources: &[&Node], files: &Files<'_>) -> Result<Found, Error> {
    let first = resources[0];
    let is_kafka = kind(first) == "Kafka";
    let part = if is_kafka { name(first) } else { label(first).unwrap_or("kafka") };
    let mut reader = Reader::new(file(first), Format::Strimzi, part, files.options);
    let mut pools = BTreeMap::new();
    for (index, resource) in resources.iter().enumerate() {
        reader.found.names.push(file(resource).to_owned());
        let spec = resource.get(&["spec"]).unwrap_or(resource);
        if kind(resource) == "KafkaTopic" {
            topic(resource, spec, &mut reader)?;
        } else if kind(resource) == "KafkaNodePool" {
            let key = Some(name(resource)).filter(|it| !it.is_empty()).ok_or(index);
            if pools.insert(key, nodes(spec, "spec", &mut reader)?).is_some() {
                reader.found.unread(&resource.location.origin, "KafkaNodePool", "is defined twice");
            }
        }
    }
    let mut pools: Vec<Pool> = pools.into_values().collect();
    let spec = first.get(&["spec", "kafka"]).unwrap_or(first);
    if is_kafka {
        reader.mapping(&Scope::Broker, spec.get(&["config"]), "spec.kafka.config");
        reader.found.additions.push(addition(Scope::Broker, &first.location, "spec.kafka.config"));
        // Node pools replace the replicas and the storage of `spec.kafka`.
        if pools.is_empty() {
            pools.push(nodes(spec, "spec.kafka", &mut reader)?);
            let annotation = first.text_at(&["metadata", "annotations", "strimzi.io/node-pools"]);
            if annotation == Some("enabled") || spec.get(&["replicas"]).is_none() {
                let reason =
                    "is missing, so the brokers and their storage are unknown; add its file";
                reader.found.unread(&first.location.origin, "KafkaNodePool", reason);
            }
        }
    }
    pool::combine(&pools, spec.get(&["rack"]).is_some(), &mut reader.found);
    Ok(reader.found)
}

fn nodes(spec: &Node, under: &str, reader: &mut Reader<'_>) -> Result<Pool, Error> {
    let roles = field(spec, under, "roles").and_then(|it| reader.text(&it));
    Ok(Pool {
        found: Found::new(file(spec), Format::Strimzi),
        count: reader.count(field(spec, under, "replicas").as_ref())?,
        origin: location_of(spec, under, "replicas").origin,
        is_broker: roles.as_ref().is_none_or(|it| it.contains("broker")),
        ephemeral: spec.get(&["storage"]).and_then(|it| ephemeral(it, under, reader)),
    })
}

fn ephemeral(storage: &Node, under: &str, reader: &mut Reader<'_>) -> Option<Edit> {
    let (volumes, under) = match children(storage, &["volumes"]) {
        [] => (std::slice::from_ref(storage), format!("{under}.storage")),
        volumes => (volumes, format!("{under}.storage.volumes")),
    };
    let mut types: Vec<_> = volumes.iter().filter_map(|it| field(it, &under, "type")).collect();
    if types.is_empty() {
        reader.found.unread(&storage.location.origin, "storage", "has no type");
    }
    types.retain(|it| reader.text(it).is_some_and(|it| it == "ephemeral"));
    let location = &types.first()?.location;
    if types.len() < volumes.len() {
        let reason = "is ephemeral on only some volumes, which is not simulated";
        reader.found.unread(&location.origin, "storage", reason);
        return None;
    }
    let mut edit = location.edit("persistent-claim")?;
    edit.text +=
        if types.len() > 1 { "  # with a size, in each volume" } else { "  # with a size" };
    Some(edit)
}

fn topic(resource: &Node, spec: &Node, reader: &mut Reader<'_>) -> Result<(), Error> {
    let resource_name = || field(resource.get(&["metadata"])?, "metadata", "name");
    let Some(name) = field(spec, "spec", "topicName").or_else(resource_name) else {
        let message = "the KafkaTopic has no name";
        return Err(Error::at(&resource.location.origin, message, "set metadata.name"));
    };
    let partitions = field(spec, "spec", "partitions");
    let replicas = field(spec, "spec", "replicas");
    if let Some(name) = reader.topic(&TopicFields { name, partitions, replicas })? {
        reader.found.replica_locations.insert(name.clone(), location_of(spec, "spec", "replicas"));
        let scope = Scope::Topic(name);
        reader.mapping(&scope, spec.get(&["config"]), "spec.config");
        reader.found.additions.push(addition(scope, &spec.location, "spec.config"));
    }
    Ok(())
}
