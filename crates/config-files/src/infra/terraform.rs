//! Reads the topics and the Amazon MSK clusters of Terraform modules.

use std::collections::{BTreeMap, BTreeSet};

use hcl_edit::Span;
use hcl_edit::structure::{Block, Body};
use seedlog_text::contains_any;

use super::files::{Files, base_name, directory};
use super::hcl::{Context, Data, Field, HclFile, Module};
use super::reader::{Properties, Reader, TopicFields, addition, printable, property_addition};
use crate::found::Found;
use crate::location::{Addition, KeyPath, Location, Pair};
use crate::manifest::ManifestKind;
use crate::model::{Brokers, Error, Format, Origin, Scope};

const MSK: &str = "Amazon MSK";
const CONFLUENT: &str = "Confluent Cloud";
/// The files that are read for their variables and locals even if they are not among the inputs.
const COMPANIONS: [&str; 4] = ["variables.tf", "vars.tf", "locals.tf", "terraform.tfvars"];

/// A `resource` or `module` block.
#[derive(Clone, Copy)]
struct Resource<'a> {
    context: Context<'a>,
    block: &'a Block,
    kind: &'a str,
    name: &'a str,
}

impl Resource<'_> {
    fn address(&self) -> String {
        format!("{}.{}", printable(self.kind), printable(self.name))
    }

    fn location(&self) -> Location {
        self.context.file.location(self.block.ident.span())
    }

    fn field(&self, key: &str) -> Result<Option<Field>, Error> {
        self.context.field(&self.block.body, key)
    }

    fn pair(&self, key: &str) -> Result<Option<Pair>, Error> {
        let path = Some(KeyPath { under: self.address(), key: key.to_owned() });
        let pair = self.field(key)?.map(|it| it.pair(key));
        Ok(pair.map(|it| Pair { location: Location { path, ..it.location }, ..it }))
    }

    fn inner(&self, name: &'static str) -> Option<&Body> {
        self.block.body.get_blocks(name).next().map(|it| &it.body)
    }
}

/// Returns whether a file may give values to the Kafka resources of other files.
pub fn has_values(file: &str, text: &str) -> bool {
    file.ends_with(".tfvars") && contains_any(text, "replication_factor insync broker_nodes topics")
}

pub fn read<'a>(files: &'a Files<'a>) -> Result<Vec<Found>, Error> {
    let inputs = || files.manifests.iter().filter(|it| it.kind == ManifestKind::Terraform);
    let has_kafka = |text: &str| contains_any(text, "kafka msk topic");
    let modules = inputs().filter(|it| it.file.ends_with(".tf") && has_kafka(&it.text));
    let directories: BTreeSet<&str> = modules.map(|it| directory(&it.file)).collect();
    let mut all = Vec::new();
    for module_dir in &directories {
        let is_free = |it: &str| it.ends_with(".tfvars") && !directories.contains(directory(it));
        let names = inputs().map(|it| it.file.to_string());
        let mut names: BTreeSet<_> =
            names.filter(|it| directory(it) == *module_dir || is_free(it)).collect();
        names.extend(COMPANIONS.map(|it| format!("{module_dir}{it}")));
        let mut parsed = Vec::new();
        for name in names {
            parsed.extend(files.text(&name)?.map(|it| HclFile::parse(&name, it)).transpose()?);
        }
        parsed.sort_by_key(|it| it.name.ends_with(".auto.tfvars"));
        // Each file that needs `-var-file` is a separate deployment.
        let (automatic, chosen): (Vec<&HclFile>, Vec<_>) = parsed.iter().partition(|it| {
            it.name.ends_with(".tf")
                || directory(&it.name) == *module_dir
                    && contains_any(base_name(&it.name), "terraform.tfvars .auto.tfvars")
        });
        if chosen.is_empty() {
            all.extend(module(&automatic, files)?);
        }
        for file in chosen {
            all.extend(module(&[&automatic[..], &[file]].concat(), files)?);
        }
    }
    Ok(all)
}

fn module<'a>(sources: &[&'a HclFile], files: &'a Files<'a>) -> Result<Vec<Found>, Error> {
    let module = Module::new(sources, files);
    let mut resources = Vec::new();
    for file in sources {
        let context = Context { module: &module, file, each: &Data::Null, depth: 0 };
        for block in file.body.blocks() {
            let (kind, name) = match (block.ident.as_str(), &block.labels[..]) {
                ("resource", [kind, name]) => (kind.as_str(), name.as_str()),
                ("module", [name]) => ("module", name.as_str()),
                _ => continue,
            };
            resources.push(Resource { context, block, kind, name });
        }
    }
    let reader = |it: &Resource<'_>, part: &str| {
        let mut reader = Reader::new(&it.context.file.name, Format::Terraform, part, files.options);
        reader.found.names.extend(sources.iter().map(|it| it.name.to_string()));
        reader
    };
    let has_cluster = resources.iter().any(|it| it.kind == "aws_msk_cluster");
    let mut all = Vec::new();
    let mut topics = BTreeMap::new();
    for it in &resources {
        let source = it.block.body.get_attribute("source").filter(|_| it.kind == "module");
        let source = source.and_then(|it| it.value.as_str()).unwrap_or_default();
        let is_cluster = it.kind == "aws_msk_cluster"
            || it.kind == "aws_msk_configuration" && !has_cluster
            || source == "terraform-aws-modules/msk-kafka-cluster/aws";
        let is_kafka = contains_any(it.kind, "kafka_topic msk_topic msk_serverless_cluster")
            || contains_any(source, "kafka msk")
            || !source.is_empty()
                && contains_any(
                    &it.block.body.to_string(),
                    "replication_factor insync broker_nodes",
                );
        if !is_cluster && !is_kafka || it.pair("count")?.is_some_and(|it| it.value == "0") {
            continue;
        }
        if is_cluster {
            let mut reader = reader(it, it.name);
            cluster(it, &resources, &mut reader)?;
            all.push(reader.found);
        } else {
            let file = &it.context.file.name;
            instances(it, topics.entry(file).or_insert_with(|| reader(it, "topics")))?;
        }
    }
    all.extend(topics.into_values().map(|it| it.found));
    Ok(all)
}

/// Reads each topic of a resource.
fn instances(resource: &Resource<'_>, reader: &mut Reader<'_>) -> Result<(), Error> {
    if !["kafka_topic", "confluent_kafka_topic"].contains(&resource.kind) {
        let reason = "is not read; check the output of `kafka-topics --describe`";
        reader.found.unread(&resource.location().origin, &resource.address(), reason);
        return Ok(());
    }
    let Some(Field { data, location }) = resource.field("for_each")? else {
        return topic(resource, reader);
    };
    let items: BTreeMap<String, Data> = match data {
        Data::Map(fields) => fields.into_iter().map(|(key, it)| (key, it.data)).collect(),
        Data::List(items) => items.into_iter().map(|it| (it.text(), it)).collect(),
        Data::Null | Data::Text(_) | Data::Heredoc(..) => BTreeMap::new(),
    };
    if items.is_empty() {
        let reason =
            "is empty or cannot be evaluated; check the output of `kafka-topics --describe`";
        reader.found.unread(&location.origin, "for_each", reason);
    }
    for (key, value) in items {
        let field =
            |name: &str, data| (name.to_owned(), Field { data, location: location.clone() });
        let each = Data::Map([field("key", Data::Text(key)), field("value", value)].into());
        let context = Context { each: &each, ..resource.context };
        topic(&Resource { context, ..*resource }, reader)?;
    }
    Ok(())
}

fn topic(resource: &Resource<'_>, reader: &mut Reader<'_>) -> Result<(), Error> {
    let is_confluent = resource.kind == "confluent_kafka_topic";
    let Some(name) = resource.pair(if is_confluent { "topic_name" } else { "name" })? else {
        reader.found.unread(&resource.location().origin, &resource.address(), "has no topic name");
        return Ok(());
    };
    // confluentinc/terraform-provider-confluent 2.83.0: `docs/resources/confluent_kafka_topic.md`,
    // and the responses of the service in `internal/testdata/kafka_topic`.
    let default = |value: &str| {
        let location = Location::of(Origin::Default(CONFLUENT));
        Some(Pair { key: String::new(), value: value.to_owned(), location })
    };
    let (partitions, replicas) = match is_confluent {
        true => (resource.pair("partitions_count")?.or(default("6")), default("3")),
        false => (resource.pair("partitions")?, resource.pair("replication_factor")?),
    };
    if let Some(name) = reader.topic(&TopicFields { name, partitions, replicas })? {
        let scope = Scope::Topic(name);
        mapping(resource, "config", &scope, reader)?;
        if is_confluent {
            reader.found.set_default(scope, "min.insync.replicas", "2", CONFLUENT);
        }
    }
    Ok(())
}

fn mapping(
    resource: &Resource<'_>,
    key: &'static str,
    scope: &Scope,
    reader: &mut Reader<'_>,
) -> Result<(), Error> {
    let under = format!("{}.{key}", resource.address());
    let addition = addition(scope.clone(), &resource.location(), &under);
    reader.found.additions.push(Addition { is_string: true, ..addition });
    match resource.field(key)? {
        Some(Field { data: Data::Map(fields), .. }) => {
            for (name, mut field) in fields {
                field.location.is_string = true;
                if !matches!(field.data, Data::Null) {
                    reader.set(scope, &name, &field.pair(&name));
                }
            }
        }
        None if resource.inner(key).is_none() => {}
        other => {
            let location = other.map_or_else(|| resource.location(), |it| it.location);
            reader.found.unread(&location.origin, &under, "cannot be evaluated");
        }
    }
    Ok(())
}

fn server_properties(configuration: &Resource<'_>, reader: &mut Reader<'_>) -> Result<(), Error> {
    let under = format!("{}.server_properties", configuration.address());
    reader.found.additions.push(property_addition(&configuration.location(), &under));
    match configuration.field("server_properties")? {
        Some(Field { data: Data::Heredoc(text, location), .. }) => {
            reader.properties(&Properties {
                text,
                first_line: Some(location.line()),
                location: *location,
            })?;
        }
        Some(Field { data, location }) if data.text().starts_with('$') => {
            reader.found.unread(&location.origin, &under, "cannot be evaluated");
        }
        Some(Field { data, location }) => {
            reader.properties(&Properties { text: data.text(), location, first_line: None })?;
        }
        None => {}
    }
    Ok(())
}

fn configuration(
    cluster: &Resource<'_>,
    all: &[Resource<'_>],
    reader: &mut Reader<'_>,
) -> Result<(), Error> {
    let Resource { block, kind, .. } = *cluster;
    let is_named = |it: &Block| it.labels.iter().any(|it| it.as_str() == "configuration_info");
    let is_indirect =
        block.body.has_attribute("configuration_arn") || block.body.blocks().any(is_named);
    let info = cluster.inner("configuration_info");
    let arn = info.and_then(|it| it.get_attribute("arn")).map(|it| it.value.to_string());
    let arn = arn.unwrap_or_default();
    let mut words = arn.trim_start_matches([' ', '"', '$', '{']).split(['.', '[']);
    let address = [words.next(), words.next()];
    if kind == "aws_msk_configuration" {
        server_properties(cluster, reader)?;
    } else if let Some(it) = all
        .iter()
        .find(|it| it.kind == "aws_msk_configuration" && address == [Some(it.kind), Some(it.name)])
    {
        server_properties(it, reader)?;
    } else if info.is_some() || is_indirect {
        let reason = "does not name an aws_msk_configuration of these files directly";
        reader.found.unread(&cluster.location().origin, "configuration_info", reason);
    } else if kind == "module" {
        mapping(cluster, "configuration_server_properties", &Scope::Broker, reader)?;
    } else {
        let under = "server_properties of a new aws_msk_configuration in configuration_info";
        reader.found.additions.push(property_addition(&cluster.location(), under));
    }
    Ok(())
}

fn cluster(it: &Resource<'_>, all: &[Resource<'_>], reader: &mut Reader<'_>) -> Result<(), Error> {
    configuration(it, all, reader)?;
    let size = it.pair("number_of_broker_nodes")?;
    let count = reader.count(size.as_ref())?;
    let origin = size.map_or_else(|| it.location(), |it| it.location).origin;
    let node_field = |key: &str| match it.inner("broker_node_group_info") {
        Some(body) => it.context.field(body, key),
        None => it.field(&format!("broker_node_{key}")),
    };
    // The number of brokers is a multiple of the number of zones, which is 2 or 3.
    let has_three_zones = match node_field("client_subnets")? {
        Some(Field { data: Data::List(subnets), .. }) if subnets.len() > 1 => {
            Some(subnets.len() > 2)
        }
        _ => count.filter(|it| it % 6 != 0).map(|it| it % 3 == 0),
    };
    // Amazon MSK Developer Guide, "The default Amazon MSK configuration".
    let found = &mut reader.found;
    let defaults = if has_three_zones == Some(false) { ["2", "1"] } else { ["3", "2"] };
    for (name, value) in ["default.replication.factor", "min.insync.replicas"].iter().zip(defaults)
    {
        let is_set = found.settings.contains_key(&(Scope::Broker, (*name).to_owned()));
        if has_three_zones.is_none() && !is_set {
            found.unread(&origin, name, "depends on the number of zones, which is unknown; set it");
        }
        found.set_default(Scope::Broker, name, value, MSK);
    }
    let unclean = "unclean.leader.election.enable";
    let is_standard = it.pair("storage_mode")?.is_none_or(|it| it.value != "TIERED")
        && node_field("instance_type")?.is_none_or(|it| !it.data.text().starts_with("express"));
    if is_standard {
        found.set_default(Scope::Broker, unclean, "true", MSK);
    } else if found.text(&Scope::Broker, unclean).is_none() {
        found.unread(&origin, unclean, "has no known default for this type of broker or storage");
    }
    found.brokers = Some(Brokers { count, has_racks: true, ephemeral: None });
    Ok(())
}
