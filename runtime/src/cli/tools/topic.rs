//! `seedlog topic`

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use clap::{Args, Subcommand, value_parser};
use seedlog::ids::{NodeId, TopicRef};
use seedlog::message::admin::{
    AlterConfig, AlterConfigsRequest, ConfigChange, ConfigEntry, ConfigResource, ConfigSource,
    CreatableTopic, CreatePartitionsRequest, CreatePartitionsTopic, CreateTopicsRequest,
    DeleteTopicsRequest, DescribeConfigsRequest,
};
use seedlog::message::metadata::{MetadataRequest, TopicInfo};
use serde_json::{Value, json};

use super::errors::AdminError;
use super::table::{NONE, Table, or_none, printable};
use super::{Admin, Report, Server, request};
use crate::cli::error::Error;
use crate::error::SettingError;

#[derive(Args)]
pub struct TopicArgs {
    #[command(flatten)]
    server: Server,
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Create topics.
    Create {
        /// Topics to create.
        #[arg(required = true, value_name = "TOPIC")]
        names: Vec<String>,
        /// Number of partitions (default: the brokers' num.partitions).
        #[arg(long, value_parser = value_parser!(i32).range(1..))]
        partitions: Option<i32>,
        /// Number of replicas per partition (default: the brokers' default.replication.factor).
        #[arg(long, value_parser = value_parser!(i16).range(1..))]
        replication_factor: Option<i16>,
        /// Set a topic setting, such as `retention.ms=60000` (repeatable).
        #[arg(long = "set", value_name = "NAME=VALUE", value_parser = setting)]
        settings: Vec<(Arc<str>, Arc<str>)>,
    },
    /// List all topics.
    List,
    /// Show the leader, replicas and ISR of each partition, and non-default settings.
    Describe {
        /// Topics to describe (default: all topics).
        #[arg(value_name = "TOPIC")]
        names: Vec<String>,
    },
    /// Change topic settings or add partitions.
    #[command(group = clap::ArgGroup::new("change").required(true).multiple(true))]
    Alter {
        /// Topics to change.
        #[arg(required = true, value_name = "TOPIC")]
        names: Vec<String>,
        /// New total number of partitions. It must be higher than the current number.
        #[arg(long, group = "change", value_parser = value_parser!(i32).range(1..))]
        partitions: Option<i32>,
        /// Set a topic setting, such as `retention.ms=60000` (repeatable).
        #[arg(long = "set", group = "change", value_name = "NAME=VALUE", value_parser = setting)]
        settings: Vec<(Arc<str>, Arc<str>)>,
        /// Reset a topic setting to its default (repeatable).
        #[arg(long = "delete", group = "change", value_name = "NAME")]
        deleted: Vec<String>,
    },
    /// Delete topics and all their records.
    Delete {
        /// Topics to delete.
        #[arg(required = true, value_name = "TOPIC")]
        names: Vec<String>,
    },
}

fn setting(text: &str) -> Result<(Arc<str>, Arc<str>), SettingError> {
    let (name, value) = text.split_once('=').ok_or(SettingError::NotAPair)?;
    Ok((name.trim().into(), value.into()))
}

/// Runs `seedlog topic`.
pub async fn topic(args: TopicArgs) -> Result<(), Error> {
    let TopicArgs { server, command } = args;
    let mut admin = server.connect()?;
    let result = match command {
        Command::Create { names, partitions, replication_factor, settings } => {
            let configs: Vec<_> =
                settings.into_iter().map(|(name, value)| (name, Some(value))).collect();
            let topic = |name: String| CreatableTopic {
                name: name.into(),
                num_partitions: partitions.unwrap_or(-1),
                replication_factor: replication_factor.unwrap_or(-1),
                assignments: Vec::new(),
                configs: configs.clone(),
            };
            let topics = names.into_iter().map(topic).collect();
            let timeout = admin.timeout;
            let request = CreateTopicsRequest { timeout, validate_only: false, topics };
            let response = request!(admin, CreateTopics(request));
            let mut report = Report::new("topics");
            for topic in response.topics {
                let partitions = topic.num_partitions;
                let replicas = topic.replication_factor;
                let done =
                    format!("created, partitions: {partitions}, replication factor: {replicas}");
                report.add(&topic.name, topic.error, topic.message.as_deref(), &done);
            }
            report.end(&server)
        }
        Command::List => list(&mut admin, &server).await,
        Command::Describe { names } => describe(&mut admin, &server, names).await,
        Command::Alter { names, partitions, settings, deleted } => {
            let set = settings.into_iter().map(|(name, value)| (name, ConfigChange::Set(value)));
            let deleted = deleted.into_iter().map(|name| (name.into(), ConfigChange::Delete));
            let changes = set.chain(deleted).map(|(name, change)| AlterConfig { name, change });
            alter(&mut admin, &server, &names, partitions, changes.collect()).await
        }
        Command::Delete { names } => {
            let topics = names.iter().map(|name| TopicRef::Name(name.as_str().into())).collect();
            let request = DeleteTopicsRequest { timeout: admin.timeout, topics };
            let response = request!(admin, DeleteTopics(request));
            let mut report = Report::new("topics");
            for topic in response.topics {
                let name = topic.name.unwrap_or_default();
                report.add(&name, topic.error, None, "deleted");
            }
            report.end(&server)
        }
    };
    Ok(result?)
}

/// Fetches the metadata of the given topics, or of all topics, sorted by name.
pub async fn fetch_topics(
    admin: &mut Admin,
    names: Option<Vec<String>>,
) -> Result<Vec<TopicInfo>, AdminError> {
    let by_name = |name: String| TopicRef::Name(name.into());
    let topics = names.map(|names| names.into_iter().map(by_name).collect());
    let request = MetadataRequest { topics, allow_auto_topic_creation: false };
    let mut topics = request!(admin, Metadata(request)).topics;
    topics.sort_by(|one, other| one.name.cmp(&other.name));
    for topic in &mut topics {
        topic.partitions.sort_by_key(|partition| partition.partition);
    }
    Ok(topics)
}

fn replicas(topic: &TopicInfo) -> usize {
    topic.partitions.iter().map(|partition| partition.replicas.len()).max().unwrap_or(0)
}

/// Formats the topic ID as Kafka's tools do.
fn id(topic: &TopicInfo) -> String {
    BASE64.encode(topic.id.to_bytes())
}

async fn list(admin: &mut Admin, server: &Server) -> Result<(), AdminError> {
    let topics = fetch_topics(admin, None).await?;
    let mut table = Table::new(["TOPIC", "PARTITIONS", "REPLICAS"]);
    let mut documents = Vec::new();
    for topic in &topics {
        let name = topic.name.clone().unwrap_or_default();
        let partitions = topic.partitions.len();
        let replicas = replicas(topic);
        table.add([name.to_string(), partitions.to_string(), replicas.to_string()]);
        documents.push(json!({
            "name": &*name,
            "id": id(topic),
            "partitions": partitions,
            "replication_factor": replicas,
        }));
    }
    server.show(&json!({ "topics": documents }), table.text());
    Ok(())
}

async fn describe(
    admin: &mut Admin,
    server: &Server,
    names: Vec<String>,
) -> Result<(), AdminError> {
    let topics = fetch_topics(admin, Some(names).filter(|names| !names.is_empty())).await?;
    let exists = |topic: &&TopicInfo| topic.error.is_ok() && topic.name.is_some();
    let names = topics.iter().filter(exists).filter_map(|topic| topic.name.clone());
    let resources: Vec<_> = names.map(|name| (ConfigResource::Topic(name), None)).collect();
    let configs = match resources.len() {
        0 => Vec::new(),
        _ => request!(admin, DescribeConfigs(DescribeConfigsRequest { resources })).resources,
    };
    let mut report = Report::new("topics");
    for topic in &topics {
        let name = topic.name.clone().unwrap_or_default();
        if !topic.error.is_ok() {
            report.add(&name, topic.error, None, "");
            continue;
        }
        let resource = ConfigResource::Topic(name);
        let entries = configs.iter().find(|found| found.resource == resource);
        let entries = entries.map_or(&[][..], |found| &found.configs);
        let entries = entries.iter().filter(|entry| entry.source != ConfigSource::Default);
        let (text, document) = described(topic, &entries.collect::<Vec<_>>());
        report.text += &text;
        report.documents.push(document);
    }
    report.end(server)
}

/// Formats a topic as text and as JSON.
fn described(topic: &TopicInfo, configs: &[&ConfigEntry]) -> (String, Value) {
    let ids = |nodes: &[NodeId]| nodes.iter().map(|node| node.0).collect::<Vec<i32>>();
    let joined = |nodes: &[NodeId]| {
        let ids: Vec<String> = nodes.iter().map(ToString::to_string).collect();
        if ids.is_empty() { NONE.to_owned() } else { ids.join(",") }
    };
    let value = |entry: &ConfigEntry| (!entry.detail.is_null).then(|| entry.value.to_string());
    let mut table = Table::new(["PARTITION", "LEADER", "REPLICAS", "IN SYNC", "OFFLINE"]);
    let mut partitions = Vec::new();
    for partition in &topic.partitions {
        let leader = (partition.leader != NodeId::NONE).then_some(partition.leader.0);
        table.add([
            partition.partition.to_string(),
            or_none(leader),
            joined(&partition.replicas),
            joined(&partition.isr),
            joined(&partition.offline),
        ]);
        partitions.push(json!({
            "partition": partition.partition,
            "leader": leader,
            "leader_epoch": partition.leader_epoch.0,
            "replicas": ids(&partition.replicas),
            "isr": ids(&partition.isr),
            "offline": ids(&partition.offline),
        }));
    }
    let name = topic.name.clone().unwrap_or_default();
    let mut text = format!("topic {}, id {}\n", printable(&name), id(topic));
    for entry in configs {
        let value = value(entry).unwrap_or_else(|| "(not shown)".to_owned());
        text += &format!("set {}={}\n", printable(&entry.name), printable(&value));
    }
    let configs: serde_json::Map<String, Value> =
        configs.iter().map(|entry| (entry.name.to_string(), json!(value(entry)))).collect();
    let document = json!({
        "name": &*name,
        "id": id(topic),
        "replication_factor": replicas(topic),
        "partitions": partitions,
        "configs": configs,
    });
    (text + &table.text() + "\n", document)
}

async fn alter(
    admin: &mut Admin,
    server: &Server,
    names: &[String],
    partitions: Option<i32>,
    changes: Vec<AlterConfig>,
) -> Result<(), AdminError> {
    let mut report = Report::new("topics");
    let mut failed: Vec<String> = Vec::new();
    if !changes.is_empty() {
        let one = |name: &String| (ConfigResource::Topic(name.as_str().into()), changes.clone());
        let resources = names.iter().map(one).collect();
        let request = AlterConfigsRequest { validate_only: false, resources };
        for (resource, error, message) in
            request!(admin, IncrementalAlterConfigs(request)).resources
        {
            let ConfigResource::Topic(name) = resource else { continue };
            if !error.is_ok() {
                failed.push(name.to_string());
            }
            report.add(&name, error, message.as_deref(), "settings changed");
        }
    }
    // Do not add partitions to a topic whose settings change failed.
    let names = names.iter().filter(|name| !failed.contains(name));
    if let Some(count) = partitions {
        let more = |name: &String| CreatePartitionsTopic {
            name: name.as_str().into(),
            count,
            assignments: None,
        };
        let timeout = admin.timeout;
        let topics = names.map(more).collect();
        let request = CreatePartitionsRequest { timeout, validate_only: false, topics };
        for (name, error, message) in request!(admin, CreatePartitions(request)).topics {
            let done = format!("partitions: {count}");
            report.add(&name, error, message.as_deref(), &done);
        }
    }
    report.end(server)
}
