//! Topics, for programs of one's own.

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
use crate::security::Connector;

/// For an answer to any question.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);

/// No broker answers like that.
const GARBAGE: ErrorCode = ErrorCode::UnknownServerError;

/// A topic of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Topic {
    pub name: TopicName,
    pub partitions: usize,
}

/// The topics of a cluster.
#[derive(Clone)]
pub struct Topics {
    bootstrap: Arc<[Endpoint]>,
    connector: Connector,
    patience: Duration,
    /// Whether somebody waits for the answers.
    is_awaited: bool,
}

impl Topics {
    /// Connects for each question.
    ///
    /// # Errors
    /// What is wrong with the settings.
    pub fn of(config: &Config) -> Result<Self, String> {
        let resolved = config.resolve()?;
        Ok(Topics::new(&resolved.bootstrap, resolved.connector, REQUEST_TIMEOUT))
    }

    pub(crate) fn new(
        bootstrap: &Arc<[Endpoint]>,
        connector: Connector,
        patience: Duration,
    ) -> Self {
        Topics { bootstrap: Arc::clone(bootstrap), connector, patience, is_awaited: true }
    }

    /// For questions that are asked again and again: others say what is wrong with the brokers.
    pub(crate) fn in_background(self) -> Self {
        Topics { is_awaited: false, ..self }
    }

    /// Makes a topic, with as many partitions and replicas as the brokers give one that says
    /// nothing of them, unless it says so.
    ///
    /// # Errors
    /// Why there is no new topic: `TopicAlreadyExists`, for example.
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

    /// Makes a topic that keeps the newest record of each key.
    pub(crate) async fn create_compacted(
        &self,
        name: &TopicName,
        partitions: usize,
    ) -> Result<(), ErrorCode> {
        self.make(CreatableTopic {
            name: name.clone(),
            num_partitions: i32::try_from(partitions).expect("as many as another topic has"),
            replication_factor: -1,
            assignments: Vec::new(),
            configs: vec![("cleanup.policy".into(), Some("compact".into()))],
        })
        .await
    }

    async fn make(&self, topic: CreatableTopic) -> Result<(), ErrorCode> {
        let (timeout, validate_only, topics) = (self.patience, false, vec![topic]);
        let request = CreateTopicsRequest { timeout, validate_only, topics };
        let answer = self.ask(Request::CreateTopics(request)).await?;
        let Response::CreateTopics(answer) = &*answer else { return Err(GARBAGE) };
        let error = answer.topics.first().map_or(GARBAGE, |topic| topic.error);
        if error.is_ok() { Ok(()) } else { Err(error) }
    }

    /// All topics but Kafka's own, by name.
    ///
    /// # Errors
    /// No broker says so.
    pub async fn all(&self) -> Result<Vec<Topic>, ErrorCode> {
        let known = self.known(None).await?.into_iter();
        let mut topics: Vec<Topic> = known.flatten().collect();
        topics.retain(|topic| !topic.name.starts_with("__"));
        topics.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(topics)
    }

    /// One topic.
    ///
    /// # Errors
    /// It is not there (`UnknownTopicOrPartition`), or no broker answers.
    pub async fn find(&self, name: &str) -> Result<Topic, ErrorCode> {
        let found = self.known(Some(vec![TopicRef::Name(name.into())])).await?;
        found.into_iter().next().ok_or(ErrorCode::UnknownTopicOrPartition)?
    }

    /// Where the next record of each partition goes.
    pub(crate) async fn ends(&self, topic: &Topic) -> Result<Vec<(i32, Offset)>, ErrorCode> {
        let partition = |partition| ListOffsetsPartition {
            topic: TopicRef::Name(topic.name.clone()),
            partition,
            current_leader_epoch: LeaderEpoch::NONE,
            spec: OffsetSpec::Latest,
        };
        let partitions = (0..).take(topic.partitions).map(partition).collect();
        let request = ListOffsetsRequest { isolation: Isolation::ReadUncommitted, partitions };
        let answer = self.ask(Request::ListOffsets(request)).await?;
        let Response::ListOffsets(answer) = &*answer else { return Err(GARBAGE) };
        let ends = answer.partitions.iter().map(|end| {
            if end.error.is_ok() { Ok((end.partition, end.offset)) } else { Err(end.error) }
        });
        ends.collect()
    }

    /// What a broker says of these topics, or of all.
    async fn known(
        &self,
        topics: Option<Vec<TopicRef>>,
    ) -> Result<Vec<Result<Topic, ErrorCode>>, ErrorCode> {
        let request = MetadataRequest { topics, allow_auto_topic_creation: false };
        let answer = self.ask(Request::Metadata(request)).await?;
        let Response::Metadata(answer) = &*answer else { return Err(GARBAGE) };
        let known = answer.topics.iter().map(|topic| match &topic.name {
            Some(name) if topic.error.is_ok() => {
                Ok(Topic { name: name.clone(), partitions: topic.partitions.len() })
            }
            Some(_) | None => Err(topic.error),
        });
        Ok(known.collect())
    }

    /// Asks any broker, by a client of its own.
    async fn ask(&self, request: Request) -> Result<Arc<Response>, ErrorCode> {
        let connector = self.connector.clone();
        let mut client = Client::admin(&self.bootstrap, connector, self.patience, self.is_awaited);
        match client.call(Op::Admin(request)).await {
            Outcome::Answered(response) => Ok(response),
            Outcome::Failed(error) | Outcome::Unknown(error) => Err(error),
            Outcome::Done
            | Outcome::Sent { .. }
            | Outcome::Polled(_)
            | Outcome::Rebalanced(_)
            | Outcome::Committed(_) => panic!("an admin client answers or fails"),
        }
    }
}
