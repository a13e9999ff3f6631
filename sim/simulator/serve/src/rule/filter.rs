//! Matches the messages of external clients.

use std::sync::Arc;

use bytes::Bytes;
use seedlog::ids::{TopicName, TopicRef};
use seedlog::message::coordinator::CoordinatorKind;
use seedlog::message::{Api, Request, Response};
use seedlog::metadata::Image;
use seedlog::record::{self, BatchHeader, RecordView, Records};
use seedlog_recording::CODECS;
use seedlog_run::run::refused;

/// Selects messages. A field that is `None` matches everything.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Filter {
    /// Empty means any API.
    pub apis: Vec<Api>,
    /// Whether it also matches the requests that open a connection, such as ApiVersions.
    pub includes_handshakes: bool,
    pub is_response: bool,
    pub client: Option<String>,
    pub topic: Option<String>,
    pub partition: Option<i32>,
    pub group: Option<String>,
    pub transactional_id: Option<String>,
    pub key: Option<String>,
    pub value: Option<String>,
    pub contains: Option<String>,
}

/// The partitions, groups and transactional IDs that a request names.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Subject {
    /// The index is `None` if the request names a whole topic.
    pub partitions: Vec<(TopicName, Option<i32>)>,
    pub groups: Vec<Arc<str>>,
    pub transactional_ids: Vec<Arc<str>>,
}

/// Returns the name of a topic, or an empty name if its ID is unknown.
fn name_of(topic: &TopicRef, image: &Image) -> TopicName {
    match topic {
        TopicRef::Name(name) => name.clone(),
        TopicRef::Id(id) => image.topics.get(id).map(|it| it.name.clone()).unwrap_or_default(),
    }
}

impl Subject {
    pub fn of(request: &Request, image: &Image) -> Subject {
        let partitions = partitions(request).into_iter();
        Subject {
            partitions: partitions.map(|(topic, index)| (name_of(&topic, image), index)).collect(),
            groups: Subject::groups(request),
            transactional_ids: Subject::transactional_ids(request),
        }
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "other requests are not a member's")]
    pub fn groups(request: &Request) -> Vec<Arc<str>> {
        let group = match request {
            Request::JoinGroup(it) => &it.group,
            Request::SyncGroup(it) => &it.group,
            Request::Heartbeat(it) => &it.group,
            Request::LeaveGroup(it) => &it.group,
            Request::ConsumerGroupHeartbeat(it) => &it.group,
            Request::OffsetCommit(it) => &it.committer.group,
            Request::TxnOffsetCommit(it) => &it.committer.group,
            Request::AddOffsetsToTxn(it) => &it.group,
            Request::OffsetFetch(it) => {
                return it.groups.iter().map(|it| it.group.clone()).collect();
            }
            Request::FindCoordinator(it) if it.kind == Some(CoordinatorKind::Group) => {
                return it.keys.clone();
            }
            _ => return Vec::new(),
        };
        vec![Arc::clone(group)]
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "other requests are not a producer's")]
    pub fn transactional_ids(request: &Request) -> Vec<Arc<str>> {
        match request {
            Request::Produce(it) => it.transactional_id.iter().cloned().collect(),
            Request::InitProducerId(it) => it.transactional_id.iter().cloned().collect(),
            Request::AddPartitionsToTxn(it) => {
                it.transactions.iter().map(|it| it.transactional_id.clone()).collect()
            }
            Request::AddOffsetsToTxn(it) => vec![it.transactional_id.clone()],
            Request::TxnOffsetCommit(it) => vec![it.transactional_id.clone()],
            Request::EndTxn(it) => vec![it.transactional_id.clone()],
            Request::FindCoordinator(it) if it.kind == Some(CoordinatorKind::Transaction) => {
                it.keys.clone()
            }
            _ => Vec::new(),
        }
    }

    /// Returns whether the subject includes a partition.
    pub fn has(&self, topic: &TopicRef, partition: i32, image: &Image) -> bool {
        self.partitions.contains(&(name_of(topic, image), Some(partition)))
    }

    /// Describes the subject: `orders-0, group "g"`.
    pub fn describe(&self) -> String {
        let partitions = self.partitions.iter().take(3).map(|(topic, index)| match index {
            Some(index) => format!("{topic}-{index}"),
            None => topic.to_string(),
        });
        let groups = self.groups.iter().map(|group| format!("group {group:?}"));
        let ids = self.transactional_ids.iter().map(|id| format!("transactional ID {id:?}"));
        partitions.chain(groups).chain(ids).collect::<Vec<_>>().join(", ")
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "rules cannot filter other requests by topic")]
fn partitions(request: &Request) -> Vec<(TopicRef, Option<i32>)> {
    macro_rules! each {
        ($request:ident) => {
            $request.partitions.iter().map(|it| (it.topic.clone(), Some(it.partition))).collect()
        };
    }
    match request {
        Request::Produce(it) => each!(it),
        Request::Fetch(it) => each!(it),
        Request::ListOffsets(it) => each!(it),
        Request::OffsetForLeaderEpoch(it) => each!(it),
        Request::OffsetCommit(it) => each!(it),
        Request::TxnOffsetCommit(it) => each!(it),
        Request::OffsetFetch(it) => {
            let all = it.groups.iter().flat_map(|group| group.partitions.iter().flatten());
            all.map(|(topic, index)| (topic.clone(), Some(*index))).collect()
        }
        Request::AddPartitionsToTxn(it) => {
            let all = it.transactions.iter().flat_map(|added| &added.partitions);
            all.map(|(topic, index)| (TopicRef::Name(topic.clone()), Some(*index))).collect()
        }
        Request::Metadata(it) => it.topics.iter().flatten().map(|it| (it.clone(), None)).collect(),
        Request::CreateTopics(it) => {
            it.topics.iter().map(|it| (TopicRef::Name(it.name.clone()), None)).collect()
        }
        Request::DeleteTopics(it) => it.topics.iter().map(|it| (it.clone(), None)).collect(),
        _ => Vec::new(),
    }
}

/// Calls `visit` with each data record in some batches. Skips what is malformed.
pub fn for_each_record(chunks: &[Bytes], mut visit: impl FnMut(&BatchHeader, RecordView<'_>)) {
    for (header, batch) in chunks.iter().flat_map(record::batches).flatten() {
        if let (false, Ok(bytes)) =
            (header.is_control(), record::open(&header, &batch, Some(CODECS)))
        {
            Records::opened(&header, &bytes).flatten().for_each(|record| visit(&header, record));
        }
    }
}

impl Filter {
    pub fn all_requests(client: Option<String>) -> Filter {
        Filter { client, includes_handshakes: true, ..Filter::default() }
    }

    /// Returns the subject of a matching message, with only the partitions that match. `response`
    /// is `None` for a request. A response with an error never matches, and neither does a Fetch
    /// response without records.
    pub fn select(
        &self,
        client: &str,
        request: &Request,
        response: Option<&Response>,
        image: &Image,
    ) -> Option<Subject> {
        let is =
            |expected: &Option<String>, found: &str| expected.as_ref().is_none_or(|it| it == found);
        if self.is_response != response.is_some()
            || !(self.apis.is_empty() || self.apis.contains(&request.api()))
            || !self.has_client(client)
            || response.is_some_and(|response| refused(response).is_some())
        {
            return None;
        }
        let mut subject = Subject::of(request, image);
        subject.partitions.retain(|(topic, index)| {
            is(&self.topic, topic) && self.partition.is_none_or(|expected| Some(expected) == *index)
        });
        let with_records = self.partitions_with_records(request, response);
        if let Some(found) = &with_records {
            let found: Vec<_> = found.iter().map(|it| (name_of(it.0, image), Some(it.1))).collect();
            subject.partitions.retain(|partition| found.contains(partition));
        }
        let names = |expected: &Option<String>, all: &[Arc<str>]| {
            expected.is_none() || all.iter().any(|found| is(expected, found))
        };
        let needs_partition =
            self.topic.is_some() || self.partition.is_some() || with_records.is_some();
        let matches = !(needs_partition && subject.partitions.is_empty())
            && names(&self.group, &subject.groups)
            && names(&self.transactional_id, &subject.transactional_ids);
        matches.then_some(subject)
    }

    pub fn has_client(&self, client: &str) -> bool {
        self.client.as_deref().is_none_or(|expected| match expected.strip_suffix('*') {
            Some(prefix) => client.starts_with(prefix),
            None => client == expected,
        })
    }

    /// Returns whether the filter looks into records.
    pub fn has_content(&self) -> bool {
        self.key.is_some() || self.value.is_some() || self.contains.is_some()
    }

    /// Returns the partitions of a message that have a matching record, or `None` if records do not
    /// matter.
    fn partitions_with_records<'a>(
        &self,
        request: &'a Request,
        response: Option<&'a Response>,
    ) -> Option<Vec<(&'a TopicRef, i32)>> {
        let all: Vec<_> = if let Some(Response::Fetch(fetch)) = response {
            fetch.partitions.iter().map(|it| (&it.topic, it.partition, &it.records)).collect()
        } else if let (true, Request::Produce(produce)) = (self.has_content(), request) {
            produce.partitions.iter().map(|it| (&it.topic, it.partition, &it.records)).collect()
        } else {
            return self.has_content().then(Vec::new);
        };
        let matching = all.into_iter().filter(|(.., records)| {
            let mut found = false;
            for_each_record(records.chunks(), |_, record| found = found || self.matches(&record));
            found
        });
        Some(matching.map(|(topic, partition, _)| (topic, partition)).collect())
    }

    fn matches(&self, record: &RecordView<'_>) -> bool {
        let equals = |expected: &Option<String>, found: Option<&[u8]>| {
            expected.as_ref().is_none_or(|expected| found == Some(expected.as_bytes()))
        };
        let contains = |expected: &String| {
            let mut fields = [record.key, record.value, Some(record.headers)].into_iter().flatten();
            fields
                .any(|field| field.windows(expected.len()).any(|part| part == expected.as_bytes()))
        };
        equals(&self.key, record.key)
            && equals(&self.value, record.value)
            && self.contains.as_ref().is_none_or(contains)
    }
}
