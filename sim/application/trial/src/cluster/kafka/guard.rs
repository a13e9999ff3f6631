//! Keeps the application's requests within the resources of its trial.

use seedlog::ids::{TopicName, TopicRef, topic_name_fault};
use seedlog::message::admin::ConfigResource;
use seedlog::message::metadata::MetadataRequest;
use seedlog::message::{Api, Request, Response};
use seedlog::metadata::Image;
use seedlog_serve::server::{Backend, Injected};
use seedlog_serve::{ClientEffect, Subject};

use super::error::KafkaError;
use super::resources::Resources;
use crate::history::Name;

/// The requests that change nothing, and read no records.
const READ_ONLY: [Api; 15] = [
    Api::DescribeCluster,
    Api::DescribeConfigs,
    Api::DescribeGroups,
    Api::ConsumerGroupDescribe,
    Api::DescribeProducers,
    Api::DescribeTransactions,
    Api::DescribeTopicPartitions,
    Api::DescribeLogDirs,
    Api::DescribeQuorum,
    Api::DescribeAcls,
    Api::DescribeClientQuotas,
    Api::ListGroups,
    Api::ListTransactions,
    Api::ListConfigResources,
    Api::ListPartitionReassignments,
];
/// The requests that affect only what their [`Subject`] names.
const WITH_SUBJECT: [Api; 19] = [
    Api::Produce,
    Api::Fetch,
    Api::ListOffsets,
    Api::OffsetForLeaderEpoch,
    Api::FindCoordinator,
    Api::JoinGroup,
    Api::SyncGroup,
    Api::Heartbeat,
    Api::LeaveGroup,
    Api::ConsumerGroupHeartbeat,
    Api::OffsetCommit,
    Api::OffsetFetch,
    Api::InitProducerId,
    Api::AddPartitionsToTxn,
    Api::AddOffsetsToTxn,
    Api::TxnOffsetCommit,
    Api::EndTxn,
    Api::CreateTopics,
    Api::DeleteTopics,
];
const INTERNAL_TOPICS: [&str; 3] =
    ["__consumer_offsets", "__transaction_state", "__share_group_state"];
const REPLICAS: u32 = 3;

/// Returns what a request can affect, or `None` if that may be the whole cluster.
#[expect(clippy::wildcard_enum_match_arm, reason = "any other request is refused")]
fn affected(request: &Request, image: &Image) -> Option<Subject> {
    let mut subject = Subject::of(request, image);
    let mut add_topic = |name: &TopicName| subject.partitions.push((name.clone(), None));
    match request {
        _ if WITH_SUBJECT.contains(&request.api()) || READ_ONLY.contains(&request.api()) => {}
        Request::DeleteGroups(it) => subject.groups.clone_from(&it.groups),
        Request::OffsetDelete(it) => subject.groups.push(it.group.clone()),
        Request::CreatePartitions(it) => it.topics.iter().for_each(|topic| add_topic(&topic.name)),
        Request::DeleteRecords(delete) => {
            for partition in &delete.partitions {
                let TopicRef::Name(name) = &partition.topic else { return None };
                add_topic(name);
            }
        }
        Request::IncrementalAlterConfigs(alter) => {
            for (resource, _) in &alter.resources {
                let ConfigResource::Topic(name) = resource else { return None };
                add_topic(name);
            }
        }
        _ => return None,
    }
    // A topic ID that did not come through the proxy has no name.
    subject.partitions.iter().all(|(name, _)| !name.is_empty()).then_some(subject)
}

impl Resources<'_> {
    /// Creates the topics that a served cluster would. If the broker did, they would have no owner.
    fn create_on_first_use(&mut self, request: &MetadataRequest) -> Result<(), KafkaError> {
        for topic in request.topics.iter().flatten() {
            if let TopicRef::Name(name) = topic
                && request.allow_auto_topic_creation
                && topic_name_fault(name).is_none()
                && !INTERNAL_TOPICS.contains(&&**name)
                && !self.has_topic(name)
                && !self.is_foreign_topic(name)?
            {
                self.create_topic(name, self.default_partitions, REPLICAS, &[])?;
            }
        }
        Ok(())
    }

    fn add_member(&mut self, group: &str, member: &Name, instance: &Name) {
        if let Some(group) = self.groups.get_mut(group).filter(|_| !member.is_empty()) {
            group.members.insert(member.clone(), instance.clone());
        }
    }

    /// Takes what a request names for the trial. Fails if any of it belongs to someone else.
    fn claim(&mut self, client: &Name, request: &Request, image: &Image) -> Result<(), KafkaError> {
        if let Request::Metadata(metadata) = request {
            return self.create_on_first_use(metadata);
        }
        let subject = affected(request, image).ok_or_else(|| KafkaError::UnsafeRequest {
            client: client.clone(),
            api: request.api().name(),
        })?;
        for (topic, _) in &subject.partitions {
            self.check_topic(topic)?;
        }
        let is_join = request.api() == Api::JoinGroup
            || matches!(request, Request::ConsumerGroupHeartbeat(it) if it.member_epoch == 0);
        for name in &subject.groups {
            self.claim_group(name)?;
            if is_join && let Some(group) = self.groups.get_mut(name) {
                group.join = Some(request.clone());
            }
        }
        for id in subject.transactional_ids.into_iter().filter(|id| !id.is_empty()) {
            if !self.transactions.contains_key(&id) {
                // This waits for the coordinator, which a new cluster creates on first use.
                self.open_transaction(&id)?;
            }
            self.transactions.insert(id, client.clone());
        }
        if matches!(request, Request::CreateTopics(create) if !create.validate_only) {
            self.unconfirmed.extend(subject.partitions.into_iter().map(|(name, _)| name));
        }
        Ok(())
    }
}

impl Backend for Resources<'_> {
    fn admit(&mut self, client: &Name, request: &Request, image: &Image) -> Result<(), String> {
        self.claim(client, request, image).map_err(|error| error.to_string())
    }

    fn on_response(&mut self, client: &Name, request: &Request, response: &Response) {
        match (request, response) {
            (Request::CreateTopics(create), _) if !create.validate_only => {
                self.on_created(response);
            }
            (_, Response::DeleteTopics(deleted)) => {
                let removed = deleted.topics.iter().filter(|topic| topic.error.is_ok());
                for name in removed.filter_map(|topic| topic.name.as_ref()) {
                    self.topics.remove(name);
                    // Until every broker knows of the deletion, the name would be refused.
                    let _ = self.await_topic(name, false);
                }
            }
            (Request::JoinGroup(join), Response::JoinGroup(joined)) => {
                self.add_member(&join.group, &joined.member, client);
            }
            (Request::ConsumerGroupHeartbeat(sent), Response::ConsumerGroupHeartbeat(received)) => {
                let member = received.member.as_ref().unwrap_or(&sent.member);
                self.add_member(&sent.group, member, client);
            }
            _ => {}
        }
    }

    fn inject(
        &mut self,
        fault: ClientEffect,
        client: &str,
        request: &Request,
    ) -> Result<Injected, String> {
        let group = Subject::groups(request).pop();
        let injected = match (fault, group, Subject::transactional_ids(request).pop()) {
            (ClientEffect::FenceProducer, _, Some(id)) => self.fence(&id).map(|()| Injected::Done),
            (ClientEffect::ExpireMember, Some(group), id) => {
                // As in a served cluster, a commit in a transaction expires every member.
                self.remove_members(&group, id.is_none().then_some(client))
                    .map(|is_removed| if is_removed { Injected::Done } else { Injected::NoEffect })
            }
            (ClientEffect::Rebalance, Some(group), _) => self.rebalance(&group, request.api()),
            _ => Ok(Injected::NoEffect),
        };
        injected.map_err(|error| error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use seedlog::ids::TopicId;
    use seedlog::message::admin::{AlterConfigsRequest, DeleteTopicsRequest};

    use super::*;

    #[test]
    fn a_request_is_refused_unless_all_that_it_changes_has_a_name() {
        let topics = |request| affected(&request, &Image::default()).map(|it| it.describe());
        let alter = |resource| {
            let resources = vec![(resource, Vec::new())];
            Request::IncrementalAlterConfigs(AlterConfigsRequest {
                validate_only: false,
                resources,
            })
        };
        let delete = |topic| {
            Request::DeleteTopics(DeleteTopicsRequest {
                timeout: Duration::ZERO,
                topics: vec![topic],
            })
        };
        assert_eq!(topics(alter(ConfigResource::Topic("orders".into()))), Some("orders".into()));
        assert_eq!(topics(alter(ConfigResource::Broker(None))), None);
        assert_eq!(topics(delete(TopicRef::Name("orders".into()))), Some("orders".into()));
        assert_eq!(topics(delete(TopicRef::Id(TopicId::ZERO))), None);
    }
}
