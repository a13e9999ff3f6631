//! Topic administration for applications.

use std::sync::Arc;

use seedlog::error::ErrorCode;
use seedlog::ids::{Endpoint, LeaderEpoch, Offset, TopicName, TopicRef};
use seedlog::message::admin::{CreatableTopic, CreateTopicsRequest};
use seedlog::message::fetch::Isolation;
use seedlog::message::metadata::MetadataRequest;
use seedlog::message::offsets::{ListOffsetsPartition, ListOffsetsRequest, OffsetSpec};
use seedlog::message::{Request, Response};
use seedlog::op::{Op, Outcome};
use seedlog::time::Duration;

use super::Client;
use crate::config::Config;
use crate::error::SettingError;
use crate::security::Connector;

/// The timeout of each request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);

/// The error for a response of the wrong type or shape.
const BAD_RESPONSE: ErrorCode = ErrorCode::UnknownServerError;

/// A topic and its number of partitions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Topic {
    pub name: TopicName,
    pub partitions: usize,
}

/// Creates and looks up the topics of a cluster.
#[derive(Clone)]
pub struct Topics {
    bootstrap: Arc<[Endpoint]>,
    connector: Connector,
    timeout: Duration,
    /// Whether connection errors are logged immediately as warnings. False for background requests.
    is_awaited: bool,
}

impl Topics {
    /// Creates a handle that opens a new connection for each request.
    ///
    /// # Errors
    /// Returns an error if the settings are invalid.
    pub fn of(config: &Config) -> Result<Self, SettingError> {
        let resolved = config.resolve()?;
        Ok(Topics::new(&resolved.bootstrap, resolved.connector, REQUEST_TIMEOUT))
    }

    pub(crate) fn new(
        bootstrap: &Arc<[Endpoint]>,
        connector: Connector,
        timeout: Duration,
    ) -> Self {
        Topics { bootstrap: Arc::clone(bootstrap), connector, timeout, is_awaited: true }
    }

    /// Disables immediate warnings about connection errors. Use this for periodic requests, because
    /// the application's other clients already report the same errors.
    pub(crate) fn in_background(self) -> Self {
        Topics { is_awaited: false, ..self }
    }

    /// Creates a topic. `None` selects the broker's default number of partitions or replicas.
    ///
    /// # Errors
    /// Returns the Kafka error, such as `TopicAlreadyExists`.
    pub async fn create(
        &self,
        name: &str,
        partitions: Option<i32>,
        replicas: Option<i16>,
    ) -> Result<(), ErrorCode> {
        self.make(CreatableTopic {
            name: name.into(),
            num_partitions: partitions.unwrap_or(-1),
            replication_factor: replicas.unwrap_or(-1),
            assignments: Vec::new(),
            configs: Vec::new(),
        })
        .await
    }

    /// Creates a compacted topic.
    pub(crate) async fn create_compacted(
        &self,
        name: &TopicName,
        partitions: usize,
    ) -> Result<(), ErrorCode> {
        self.make(CreatableTopic {
            name: name.clone(),
            num_partitions: i32::try_from(partitions).expect("a partition count should fit in i32"),
            replication_factor: -1,
            assignments: Vec::new(),
            configs: vec![("cleanup.policy".into(), Some("compact".into()))],
        })
        .await
    }

    async fn make(&self, topic: CreatableTopic) -> Result<(), ErrorCode> {
        let timeout = self.timeout;
        let topics = vec![topic];
        let request = CreateTopicsRequest { timeout, validate_only: false, topics };
        let response = self.send(Request::CreateTopics(request)).await?;
        let Response::CreateTopics(response) = &*response else { return Err(BAD_RESPONSE) };
        let error = response.topics.first().map_or(BAD_RESPONSE, |topic| topic.error);
        if error.is_ok() { Ok(()) } else { Err(error) }
    }

    /// Lists all topics except internal ones, sorted by name.
    ///
    /// # Errors
    /// Returns an error if no broker responds.
    pub async fn all(&self) -> Result<Vec<Topic>, ErrorCode> {
        let metadata = self.metadata(None).await?.into_iter();
        let mut topics: Vec<Topic> = metadata.flatten().collect();
        topics.retain(|topic| !topic.name.starts_with("__"));
        topics.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(topics)
    }

    /// Looks up one topic.
    ///
    /// # Errors
    /// Returns `UnknownTopicOrPartition` if the topic does not exist, or an error if no broker
    /// responds.
    pub async fn find(&self, name: &str) -> Result<Topic, ErrorCode> {
        let found = self.metadata(Some(vec![TopicRef::Name(name.into())])).await?;
        found.into_iter().next().ok_or(ErrorCode::UnknownTopicOrPartition)?
    }

    /// Fetches the end offset of each partition.
    pub(crate) async fn ends(&self, topic: &Topic) -> Result<Vec<(i32, Offset)>, ErrorCode> {
        let partition = |partition| ListOffsetsPartition {
            topic: TopicRef::Name(topic.name.clone()),
            partition,
            current_leader_epoch: LeaderEpoch::NONE,
            spec: OffsetSpec::Latest,
        };
        let partitions = (0..).take(topic.partitions).map(partition).collect();
        let request = ListOffsetsRequest { isolation: Isolation::ReadUncommitted, partitions };
        let response = self.send(Request::ListOffsets(request)).await?;
        let Response::ListOffsets(response) = &*response else { return Err(BAD_RESPONSE) };
        let ends = response.partitions.iter().map(|end| {
            if end.error.is_ok() { Ok((end.partition, end.offset)) } else { Err(end.error) }
        });
        ends.collect()
    }

    /// Fetches the metadata of the given topics, or of all topics.
    async fn metadata(
        &self,
        topics: Option<Vec<TopicRef>>,
    ) -> Result<Vec<Result<Topic, ErrorCode>>, ErrorCode> {
        let request = MetadataRequest { topics, allow_auto_topic_creation: false };
        let response = self.send(Request::Metadata(request)).await?;
        let Response::Metadata(response) = &*response else { return Err(BAD_RESPONSE) };
        let metadata = response.topics.iter().map(|topic| match &topic.name {
            Some(name) if topic.error.is_ok() => {
                Ok(Topic { name: name.clone(), partitions: topic.partitions.len() })
            }
            Some(_) | None => Err(topic.error),
        });
        Ok(metadata.collect())
    }

    /// Sends a request with a new admin client.
    async fn send(&self, request: Request) -> Result<Arc<Response>, ErrorCode> {
        let connector = self.connector.clone();
        let mut client = Client::admin(&self.bootstrap, connector, self.timeout, self.is_awaited);
        match client.call(Op::Admin(request)).await {
            Outcome::Answered(response) => Ok(response),
            Outcome::Failed(error) | Outcome::Unknown(error) => Err(error),
            Outcome::Done
            | Outcome::Sent { .. }
            | Outcome::Polled(_)
            | Outcome::Rebalanced(_)
            | Outcome::Committed(_) => panic!("unexpected outcome of an admin call"),
        }
    }
}
