//! Groups the brokers and topics of a repository, and gives them sound clients.

use std::collections::BTreeSet;
use std::path::Path;

use seedlog::collections::CollectTree as _;
use seedlog_config_files::{ConfigFile, ContentKind, Entry, Format, Origin, Scope, Topic, Value};

use super::survey::{Found, Group, file_name, normalized};
use super::tables::{is_reachable, typed};
use super::{Deployment, File};
use crate::scenario::client::Client;
use crate::scenario::text::Error;

/// Returns the items whose paths share the most directories with a path.
fn nearest(path: &Path, groups: &[Group<'_>]) -> impl Iterator<Item = usize> + use<> {
    let proximity = |group: &Group| {
        let shared = path.iter().zip(&group.path).take_while(|(one, other)| one == other).count();
        (shared, group.path.parent().is_some_and(|parent| path.starts_with(parent)))
    };
    let all: Vec<_> = groups.iter().map(proximity).collect();
    let best = all.iter().max().copied();
    (0..groups.len()).filter(move |index| Some(all[*index]) == best)
}

/// Returns whether a file has only node pools of Strimzi.
fn has_only_nodes(File { content, .. }: &File) -> bool {
    content.format == Format::Strimzi
        && content.entries.iter().all(|entry| matches!(entry.origin, Origin::Default(_)))
}

/// Returns the clusters. Strimzi's node pools belong to the only cluster next to them.
pub fn clusters(all: &[Found]) -> Vec<Group<'_>> {
    let found = all.iter().filter(|found| found.kind == ContentKind::Cluster);
    let (additions, mut groups): (Vec<Group>, Vec<Group>) =
        found.map(Group::of).partition(|group| group.members[0].files.iter().all(has_only_nodes));
    // A `.env` file that a broker's container loads is not another cluster.
    let mut loaded = BTreeSet::new();
    for group in &groups {
        let files = &group.members[0].files;
        let names = files.iter().flat_map(|it| &it.content.names).map(|it| normalized(it.as_ref()));
        loaded.extend(
            names.filter(|it| *it != normalized(&group.path) && file_name(it).contains(".env")),
        );
    }
    groups.retain(|group| !loaded.contains(&normalized(&group.path)));
    let count = groups.len();
    for addition in additions {
        let is_beside = |it: &&mut Group| {
            it.path != addition.path && it.path.parent() == addition.path.parent()
        };
        match &mut groups[..count].iter_mut().filter(is_beside).collect::<Vec<_>>()[..] {
            [only] => only.members.extend(addition.members),
            _ => groups.push(addition),
        }
    }
    groups
}

/// Returns each cluster with the topics that are nearest to it. It is repeated if several files
/// define one topic. Without a cluster, each file of topics is separate.
pub fn with_topics<'a>(clusters: &[Group<'a>], topic_files: &[&'a Found]) -> Vec<Group<'a>> {
    struct Layer<'a> {
        group: Group<'a>,
        topics: BTreeSet<Scope>,
    }
    if clusters.is_empty() {
        return topic_files.iter().copied().map(Group::of).collect();
    }
    let layer = |index: usize| Layer { group: clusters[index].clone(), topics: BTreeSet::new() };
    let mut layers: Vec<Vec<Layer>> = (0..clusters.len()).map(|it| vec![layer(it)]).collect();
    for found @ Found { input, files, .. } in topic_files {
        let topics: BTreeSet<Scope> =
            files.iter().flat_map(|file| file.scopes.clone()).collect_tree();
        for index in nearest(input.name.as_ref(), clusters) {
            let layers = &mut layers[index];
            let free = layers.iter().position(|layer| layer.topics.is_disjoint(&topics));
            let at = free.unwrap_or(layers.len());
            if free.is_none() {
                layers.push(layer(index));
            }
            layers[at].topics.extend(topics.iter().cloned());
            layers[at].group.members.push(found);
        }
    }
    layers.into_iter().flatten().map(|layer| layer.group).collect()
}

/// What the applications of a repository need from a cluster.
#[derive(Default)]
pub struct Usage {
    /// The topics that they name, and whose durability depends on the brokers' defaults.
    topics: Vec<Topic>,
    has_consumers: bool,
    has_transactions: bool,
}

impl Usage {
    pub fn add(&mut self, application: &Deployment) {
        self.has_consumers |= application.has_consumer();
        self.has_transactions |= application.given(&Scope::Producer, "transactional.id").is_some()
            || application.value(&Scope::Streams, "processing.guarantee")
                == Some("exactly_once_v2");
        for topic in application.files.iter().flat_map(|file| &file.content.topics) {
            let in_sync =
                application.given(&Scope::Topic(topic.name.clone()), "min.insync.replicas");
            let inherits = topic.replicas.is_none_or(|count| count >= 3 && in_sync.is_none());
            if inherits && self.topics.iter().all(|known| known.name != topic.name) {
                self.topics.push(topic.clone());
            }
        }
    }

    /// Adds the topics in use to some servers, and the clients that their weak settings affect.
    pub fn apply(&self, files: Vec<File>) -> Result<Deployment, Error> {
        let mut servers = Deployment::in_repository(files)?;
        let mut content = ConfigFile::new("", Format::Properties);
        if servers.configures(&Scope::Broker) {
            let others = self.topics.iter().filter(|topic| !servers.names_topic(&topic.name));
            content.topics.extend(others.cloned());
        }
        let has_transactions = self.has_transactions && has_weak_transaction_log(&servers);
        if has_transactions {
            content.entries.push(assumed(Scope::Producer, "transactional.id", "assumed"));
        }
        if has_transactions || self.has_consumers && has_short_retention(&servers) {
            content.entries.extend([
                assumed(Scope::Consumer, "auto.offset.reset", "earliest"),
                assumed(Scope::Consumer, "enable.auto.commit", "false"),
                assumed(Scope::Consumer, "isolation.level", "read_committed"),
            ]);
        }
        let scopes = content.entries.iter().map(|entry| entry.scope.clone()).collect_tree();
        servers.add_file(File::new(content, scopes, Client::Java))?;
        Ok(servers)
    }
}

fn assumed(scope: Scope, name: &str, value: &str) -> Entry {
    let origin = Origin::Default("the assumed clients");
    Entry { scope, name: name.into(), value: Value::Text(value.into()), origin }
}

fn has_weak_transaction_log(servers: &Deployment) -> bool {
    let value = |name| servers.value(&Scope::Broker, name);
    matches!(value("transaction.state.log.replication.factor"), Some("1" | "2"))
        || value("transaction.state.log.min.isr") == Some("1")
}

fn has_short_retention(servers: &Deployment) -> bool {
    servers.settings.iter().any(|((_, name), given)| {
        let name = name.trim_start_matches("log.");
        matches!(name, "retention.ms" | "retention.bytes" | "retention.minutes")
            && is_reachable(name, &typed(&given.value))
    })
}
