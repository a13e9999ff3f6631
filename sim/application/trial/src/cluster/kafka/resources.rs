//! The topics, groups and transactional IDs of one trial on a real cluster.
//!
//! The application can reach only these, and only these are deleted. A topic belongs to the trial
//! once the trial's own CreateTopics request has succeeded, and a group if it did not exist when it
//! was first named. Transactional IDs cannot be deleted, so they get a unique prefix.

use std::collections::{BTreeMap, BTreeSet};
use std::time::SystemTime;

use seedlog::error::ErrorCode;
use seedlog::ids::{TopicId, TopicName, TopicRef};
use seedlog::message::admin::{
    CreatableTopic, CreatePartitionsRequest, CreatePartitionsTopic, CreateTopicsRequest,
    DeleteTopicsRequest,
};
use seedlog::message::commit::{FetchedOffset, OffsetFetchGroup, OffsetFetchRequest};
use seedlog::message::coordinator::CoordinatorKind;
use seedlog::message::group::{DeleteGroupsRequest, ListGroupsRequest};
use seedlog::message::{Request, Response};
use seedlog_cluster::scenario::Scenario;
use seedlog_serve::requests::{init_producer, leave};

use super::Target;
use super::client::{Client, TIMEOUT, body, error_in, succeeded};
use super::error::KafkaError;
use crate::history::Name;
use crate::process::lock;

#[derive(Default)]
pub struct Group {
    /// The instance of each member ID.
    pub members: BTreeMap<Name, Name>,
    /// The last request with which a member joined.
    pub join: Option<Request>,
}

pub struct Resources<'a> {
    pub target: &'a Target,
    pub client: Client,
    /// The ID is unknown while only an old version of CreateTopics has reported the topic.
    pub topics: BTreeMap<TopicName, Option<TopicId>>,
    /// The topics whose CreateTopics request has no response yet.
    pub unconfirmed: BTreeSet<TopicName>,
    pub groups: BTreeMap<Name, Group>,
    /// The instance that last used each transactional ID, without the prefix.
    pub transactions: BTreeMap<Name, Name>,
    pub transactional_prefix: String,
    /// The number of partitions of a topic that is created on first use.
    pub default_partitions: u32,
}

impl<'a> Resources<'a> {
    pub fn new(target: &'a Target, scenario: &Scenario) -> Resources<'a> {
        let time = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_micros();
        Resources {
            target,
            client: Client::new(target.brokers.clone(), target.is_interrupted),
            topics: BTreeMap::new(),
            unconfirmed: BTreeSet::new(),
            groups: BTreeMap::new(),
            transactions: BTreeMap::new(),
            transactional_prefix: format!("seedlog-{time:x}-{}-", std::process::id()),
            default_partitions: scenario.broker.num_partitions.unsigned_abs(),
        }
    }

    /// Updates the list that the user gets if the test ends early.
    pub fn publish(&self) {
        let topics = self.topics.keys().map(|name| format!("topic {name:?}"));
        let unconfirmed = self.unconfirmed.iter().map(|name| format!("possibly topic {name:?}"));
        let groups = self.groups.keys().map(|name| format!("group {name:?}"));
        let mut status = lock(&self.target.status);
        status.created = topics.chain(unconfirmed).chain(groups).collect();
        status.has_created |= !status.created.is_empty();
    }

    pub fn has_topic(&self, name: &str) -> bool {
        self.topics.contains_key(name) || self.unconfirmed.contains(name)
    }

    pub fn is_foreign_topic(&mut self, name: &TopicName) -> Result<bool, KafkaError> {
        Ok(!self.has_topic(name) && self.client.topic(self.client.any_node(), name)?.is_some())
    }

    pub fn check_topic(&mut self, name: &TopicName) -> Result<(), KafkaError> {
        if self.is_foreign_topic(name)? {
            Err(KafkaError::AlreadyExists { kind: "topic", name: name.clone() })
        } else {
            Ok(())
        }
    }

    /// Creates a topic with the settings and the spread of leaders that a served cluster has, and
    /// waits until every broker knows it.
    pub fn create_topic(
        &mut self,
        name: &TopicName,
        partitions: u32,
        replicas: u32,
        settings: &[(Name, Name)],
    ) -> Result<(), KafkaError> {
        let nodes = self.client.nodes();
        let replicas = nodes.len().min(replicas.try_into().unwrap_or(1));
        let mut assignments = Vec::new();
        for (index, first) in (0..partitions.cast_signed()).zip(2 * self.topics.len()..) {
            let rotated = nodes.iter().cycle().skip(first % nodes.len());
            assignments.push((index, rotated.take(replicas).copied().collect()));
        }
        let min_isr = if replicas >= 3 { "2" } else { "1" };
        // Inputs may have timestamps in the past.
        let defaults = [("retention.ms", "-1"), ("min.insync.replicas", min_isr)];
        let mut configs = BTreeMap::from(defaults.map(|(key, value)| (key.into(), value.into())));
        configs.extend(settings.iter().cloned());
        let topics = vec![CreatableTopic {
            name: name.clone(),
            num_partitions: -1,
            replication_factor: -1,
            assignments,
            configs: configs.into_iter().map(|(key, value)| (key, Some(value))).collect(),
        }];
        let request = CreateTopicsRequest { timeout: TIMEOUT, validate_only: false, topics };
        self.unconfirmed.insert(name.clone());
        let response = self.client.call_controller(&Request::CreateTopics(request))?;
        self.on_created(&response);
        if error_in(&response) == Some(ErrorCode::TopicAlreadyExists) {
            return Err(KafkaError::AlreadyExists { kind: "topic", name: name.clone() });
        }
        succeeded(response, &format!("create topic {name:?}"))?;
        self.await_topic(name, true)
    }

    /// Raises the number of partitions of one of the trial's topics.
    pub fn add_partitions(&mut self, name: &str, count: u32) -> Result<(), KafkaError> {
        if !self.topics.contains_key(name) {
            return Err(KafkaError::TopicDeleted { name: name.into() });
        }
        let topic = CreatePartitionsTopic {
            name: name.into(),
            count: count.cast_signed(),
            assignments: None,
        };
        let request =
            CreatePartitionsRequest { timeout: TIMEOUT, validate_only: false, topics: vec![topic] };
        let response = self.client.call_controller(&Request::CreatePartitions(request))?;
        succeeded(response, &format!("add a partition to topic {name:?}")).map(drop)
    }

    /// Deletes one of the trial's groups with its offsets, as their expiry does.
    pub fn expire_offsets(&mut self, group: &Name) -> Result<(), KafkaError> {
        self.claim_group(group)?;
        self.delete_group(group)?;
        self.groups.insert(group.clone(), Group::default());
        Ok(())
    }

    /// Notes the topics that a CreateTopics request has created.
    pub fn on_created(&mut self, response: &Response) {
        let Response::CreateTopics(response) = response else { return };
        for topic in response.topics.iter().filter(|it| it.error != ErrorCode::RequestTimedOut) {
            self.unconfirmed.remove(&topic.name);
            if topic.error.is_ok() {
                let id = Some(topic.id).filter(|id| *id != TopicId::ZERO);
                self.topics.insert(topic.name.clone(), id);
            }
        }
        self.publish();
    }

    pub fn await_topic(&mut self, name: &TopicName, exists: bool) -> Result<(), KafkaError> {
        let backoff = self.client.backoff();
        for node in self.client.nodes() {
            while self.client.topic(node, name)?.is_some() != exists {
                backoff.wait(|| KafkaError::StaleMetadata { node, name: name.clone() })?;
            }
        }
        Ok(())
    }

    /// Takes a group for the trial. Fails if it already exists.
    pub fn claim_group(&mut self, name: &Name) -> Result<(), KafkaError> {
        if self.groups.contains_key(name) {
            return Ok(());
        }
        // This waits for the coordinator to load. Only the list has groups of every type.
        self.classic_members(name)?;
        let request = ListGroupsRequest { states: Vec::new(), types: Vec::new() };
        let response = self.call_group(name, &Request::ListGroups(request))?;
        let listed = body!(ListGroups, succeeded(response, "list the groups")?).groups;
        if listed.iter().any(|it| it.group == *name) {
            return Err(KafkaError::AlreadyExists { kind: "group", name: name.clone() });
        }
        self.groups.insert(name.clone(), Group::default());
        self.publish();
        Ok(())
    }

    pub fn call_group(&mut self, group: &Name, request: &Request) -> Result<Response, KafkaError> {
        self.client.call_coordinator(CoordinatorKind::Group, group, request)
    }

    pub fn committed_offsets(&mut self, group: &Name) -> Result<Vec<FetchedOffset>, KafkaError> {
        let groups =
            vec![OffsetFetchGroup { group: group.clone(), member: None, partitions: None }];
        let request = Request::OffsetFetch(OffsetFetchRequest { groups, require_stable: false });
        let response = self.call_group(group, &request)?;
        let response = succeeded(response, &format!("read the offsets of group {group:?}"))?;
        Ok(body!(OffsetFetch, response).groups.into_iter().flat_map(|it| it.partitions).collect())
    }

    /// Returns a transactional ID as the brokers see it.
    pub fn prefixed(&self, id: &str) -> Name {
        format!("{}{id}", self.transactional_prefix).into()
    }

    /// Aborts the transaction of a transactional ID, and fences its producer.
    pub fn fence(&mut self, id: &str) -> Result<(), KafkaError> {
        let id = self.prefixed(id);
        let request = init_producer(Some(id.clone()));
        let response = self.client.call_coordinator(CoordinatorKind::Transaction, &id, &request)?;
        succeeded(response, &format!("abort the transaction of {id:?}")).map(drop)
    }

    /// Removes the members of one instance from a group, or those of all instances. Returns whether
    /// there was one.
    pub fn remove_members(
        &mut self,
        group: &Name,
        instance: Option<&str>,
    ) -> Result<bool, KafkaError> {
        let mut members = self.groups.get(group).map(|it| it.members.clone()).unwrap_or_default();
        members.retain(|_, owner| instance.is_none_or(|it| **owner == *it));
        let mut is_removed = false;
        for member in members.keys() {
            is_removed |= error_in(&self.call_group(group, &leave(group, member, None))?).is_none();
        }
        Ok(is_removed)
    }

    /// Deletes as much as it can, and publishes what is left.
    pub fn delete_all(&mut self) {
        let mut errors = Vec::new();
        for id in std::mem::take(&mut self.transactions).keys() {
            if let Ok(Some(_)) = self.open_transaction(id) {
                errors.extend(self.fence(id).err());
            }
        }
        for group in Vec::from_iter(self.groups.keys().cloned()) {
            errors.extend(self.delete_group(&group).err());
        }
        for topic in Vec::from_iter(self.topics.keys().cloned()) {
            errors.extend(self.delete_topic(&topic).err());
        }
        // The request may never have been forwarded.
        let Resources { unconfirmed, client, .. } = self;
        unconfirmed.retain(|name| !matches!(client.topic(client.any_node(), name), Ok(None)));
        self.publish();
        let mut status = lock(&self.target.status);
        status.waiting = None;
        status.cleanup_error = errors.pop();
    }

    fn delete_group(&mut self, name: &Name) -> Result<(), KafkaError> {
        self.remove_members(name, None)?;
        let request = Request::DeleteGroups(DeleteGroupsRequest { groups: vec![name.clone()] });
        let backoff = self.client.backoff();
        loop {
            for offset in self.committed_offsets(name)? {
                if let TopicRef::Name(topic) = &offset.topic
                    && !self.has_topic(topic)
                {
                    return Err(KafkaError::ForeignOffsets {
                        name: name.clone(),
                        topic: topic.clone(),
                    });
                }
            }
            match error_in(&self.call_group(name, &request)?) {
                None | Some(ErrorCode::GroupIdNotFound | ErrorCode::InvalidGroupId) => break,
                Some(ErrorCode::NonEmptyGroup) => {
                    backoff.wait(|| KafkaError::GroupNotEmpty { name: name.clone() })?;
                }
                Some(error) => {
                    return Err(KafkaError::DeleteGroup { name: name.clone(), code: error });
                }
            }
        }
        self.groups.remove(name);
        Ok(())
    }

    /// Deletes a topic by its ID, so that a newer topic with the same name is kept.
    fn delete_topic(&mut self, name: &TopicName) -> Result<(), KafkaError> {
        let topics = vec![self.topics[name].map_or(TopicRef::Name(name.clone()), TopicRef::Id)];
        let request = Request::DeleteTopics(DeleteTopicsRequest { timeout: TIMEOUT, topics });
        let error = error_in(&self.client.call_controller(&request)?);
        let not_found = [ErrorCode::UnknownTopicId, ErrorCode::UnknownTopicOrPartition];
        if let Some(error) = error.filter(|error| !not_found.contains(error)) {
            return Err(KafkaError::DeleteTopic { name: name.clone(), code: error });
        }
        self.topics.remove(name);
        if error.is_none() { self.await_topic(name, false) } else { Ok(()) }
    }
}
