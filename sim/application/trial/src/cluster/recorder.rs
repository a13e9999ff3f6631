//! Turns the requests and responses of the application into a history.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, Hash as _, Hasher as _};

use bytes::Bytes;
use rustc_hash::{FxBuildHasher, FxHasher};
use seedlog::collections::CollectTree as _;
use seedlog::error::ErrorCode;
use seedlog::ids::{CorrelationId, LeaderEpoch, ProducerId, TopicName};
use seedlog::message::commit::{CommittedPartition, Committer};
use seedlog::message::fetch::{FetchRequest, FetchResponse, Isolation};
use seedlog::message::metadata::TopicInfo;
use seedlog::message::offsets::OffsetSpec;
use seedlog::message::produce::{ProduceRequest, ProducedPartition};
use seedlog::message::{Api, Request, Response};
use seedlog::metadata::Image;
use seedlog::record::{self, RecordView};
use seedlog::time::{Instant, Timestamp};
use seedlog_run::run::refused;
use seedlog_serve::server::RegistryServer;
use seedlog_serve::{ClientSoftware, Observed, Stage, Subject, for_each_record};

use super::Firing;
use super::producer::{CLIENT, InputProducer, TRANSACTIONAL_ID};
use super::topics::record_topics;
use crate::history::lineage::{Item, Unattributed};
use crate::history::{
    Batch, Client, Commit, Destination, EventKind, Fetch, Fields, History, Name, Observation,
    Partition, Reader, Reply, RequestKind, Sequence, Start, TransactionEnd,
};
use crate::inputs::{Decoder, Inputs};
use crate::instance::Instance;
use crate::process::parent::present;

/// A served cluster does not give out this ID.
const INPUT_PRODUCER: ProducerId = ProducerId(1 << 40);

/// What identifies a batch in a request and in a log.
pub struct Fingerprint {
    pub sequence: Option<Sequence>,
    pub content: u64,
    pub id: u64,
}

impl Fingerprint {
    pub fn of(partition: &Partition, batch: &[Bytes]) -> Fingerprint {
        let mut hasher = FxHasher::default();
        let mut sequence = None;
        for_each_record(batch, |header, record| {
            (record.key, record.value).hash(&mut hasher);
            if header.has_producer() {
                let producer = header.producer_id.0;
                let epoch = header.producer_epoch.0;
                sequence = Some(Sequence { producer, epoch, first: header.base_sequence });
            }
        });
        let content = hasher.finish();
        Fingerprint {
            sequence,
            content,
            id: FxBuildHasher.hash_one((partition, sequence, content)),
        }
    }
}

/// The connection and the correlation ID of a request.
type RequestId = (u32, CorrelationId);

pub struct Recorder<'a> {
    inputs: &'a Inputs,
    registry: RegistryServer,
    /// It knows which records are inputs.
    pub producer: InputProducer,
    /// Whether all ListOffsets requests of an instance for a partition were for its end.
    lookups: BTreeMap<(Instance, Partition), bool>,
    /// The offsets in the open transaction of each transactional ID.
    staged: BTreeMap<Name, Vec<Commit>>,
    /// The commits that have no response. Those of an instance that has stopped never get one.
    pending_commits: BTreeMap<RequestId, Vec<Commit>>,
    /// The index of the first batch of each Produce request that awaits its response.
    produced: BTreeMap<RequestId, usize>,
    /// The index of each end of a transaction that awaits its response.
    ended: BTreeMap<RequestId, usize>,
    last_commits: LastCommits,
    /// The highest first offset of a batch that a broker has acknowledged to the application.
    pub acknowledged: BTreeMap<Partition, i64>,
}

fn partitions_of(request: &Request, image: &Image) -> Vec<Partition> {
    let partitions = Subject::of(request, image).partitions.into_iter();
    partitions.map(|(topic, index)| Partition { topic, index: index.unwrap_or(0) }).collect()
}

impl<'a> Recorder<'a> {
    pub fn new(inputs: &'a Inputs, registry: RegistryServer) -> Recorder<'a> {
        Recorder {
            inputs,
            registry,
            producer: InputProducer::new(INPUT_PRODUCER, TRANSACTIONAL_ID.into(), inputs),
            staged: BTreeMap::new(),
            produced: BTreeMap::new(),
            ended: BTreeMap::new(),
            last_commits: LastCommits::default(),
            acknowledged: BTreeMap::new(),
            lookups: BTreeMap::new(),
            pending_commits: BTreeMap::new(),
        }
    }

    /// Returns the inputs of a history whose tokens are in a record.
    pub fn inputs_in(
        &self,
        history: &History,
        topic: &str,
        record: &RecordView<'_>,
    ) -> BTreeSet<usize> {
        let decoder = Decoder { inputs: self.inputs, registry: &|it| self.registry.decode(it) };
        let mut inputs = decoder.tokens(topic, record);
        inputs.retain(|input| *input < history.inputs().len());
        inputs
    }

    pub fn key_and_value(&self, topic: &str, record: &RecordView<'_>) -> [Option<Vec<u8>>; 2] {
        let decoder =
            Decoder { inputs: self.inputs, registry: &|bytes| self.registry.decode(bytes) };
        decoder.key_and_value(topic, record)
    }

    pub fn fields(&self, topic: &str, record: &RecordView<'_>, now: Timestamp) -> Fields {
        let decoder = Decoder { inputs: self.inputs, registry: &|it| self.registry.decode(it) };
        decoder.fields(topic, record, now)
    }

    /// Keeps a record without a token, which may have the ID of an input.
    fn add_unattributed(
        &self,
        history: &mut History,
        topic: &TopicName,
        record: &RecordView<'_>,
        at: Instant,
        item: Item,
    ) {
        let destination = Destination::Topic(topic.clone());
        let fields = match (history.lineage().may_follow(&destination), &item) {
            (true, _) => self.fields(topic, record, present()).into(),
            // The inventory needs to know of it.
            (false, Item::Sent(_)) => Fields::new().into(),
            (false, _) => return,
        };
        history.observe(Observation::Unattributed(Unattributed { at, destination, fields, item }));
    }

    /// Records a stage of a request, unless it is the firing of a rule.
    pub fn observe(
        &mut self,
        history: &mut History,
        seen: Observed,
        stage: Stage,
        image: &Image,
    ) -> Option<Firing> {
        match stage {
            _ if &*seen.client == CLIENT => {}
            Stage::Sent => self.sent(history, &seen, image),
            Stage::Responded(response) => self.handled(history, &seen, &response, image),
            Stage::Delivered(response) => self.delivered(history, &seen, &response, image),
            Stage::Fired(rule, broker) => {
                let Observed { client, sent, at, .. } = seen;
                let instance = Instance::from_label(&client);
                return Some(Firing { rule, instance, broker: broker.0 + 1, sent, at });
            }
        }
        None
    }

    fn sent(&mut self, history: &mut History, seen: &Observed, image: &Image) {
        let Observed { at, request, .. } = seen;
        let instance = &Instance::from_label(&seen.client);
        let api = request.api();
        let process = instance.process();
        let partitions = partitions_of(request, image);
        record_topics(history, request, &partitions);
        let mut topics = vec![None];
        if matches!(api, Api::Produce | Api::Fetch) {
            topics = partitions.iter().map(|it| Some(it.topic.clone())).collect();
        }
        for topic in topics {
            history
                .observed
                .requests
                .insert(RequestKind { process: process.into(), api, topic }, *at);
        }
        let client = history.observed.clients.entry(instance.clone());
        let client = client.or_insert_with(|| Client { connected: *at, ..Client::default() });
        client.last_requests.insert(api, *at);
        add_member(client, request, *at);
        let starts = matches!(api, Api::Fetch | Api::SyncGroup | Api::ConsumerGroupHeartbeat);
        if (starts && !client.has_started) || api == Api::SyncGroup {
            client.has_started = true;
            history.observed.joined = *at;
        }
        if let Request::Fetch(fetch) = &**request {
            self.add_positions(client, seen, fetch, partitions);
            if fetch.partitions.iter().any(|it| it.current_leader_epoch != LeaderEpoch::NONE) {
                let signature = history.observed.signatures.entry(process.into()).or_default();
                signature.sends_leader_epochs = true;
            }
        } else if let Request::ListOffsets(list) = &**request {
            for (partition, lookup) in partitions.into_iter().zip(&list.partitions) {
                *self.lookups.entry((instance.clone(), partition)).or_insert(true) &=
                    lookup.spec == OffsetSpec::Latest;
            }
        } else if let Request::InitProducerId(init) = &**request
            && let Some(id) = &init.transactional_id
        {
            client.transaction_timeouts.insert(id.clone(), init.transaction_timeout);
        } else if let Request::JoinGroup(join) = &**request {
            client.session_timeout = Some(join.session_timeout);
            client.max_poll_interval = Some(join.rebalance_timeout);
            let names = &mut history.observed.signatures.entry(process.into()).or_default().names;
            names.extend(join.protocols.iter().map(|(name, _)| name.to_string()));
            history.add_event(*at, instance, EventKind::Joined);
            history.observed.joined = *at;
        } else if let Request::ConsumerGroupHeartbeat(heartbeat) = &**request {
            client.max_poll_interval = heartbeat.rebalance_timeout.or(client.max_poll_interval);
            if heartbeat.member_epoch == 0 {
                history.add_event(*at, instance, EventKind::Joined);
            } else if heartbeat.member_epoch < 0 {
                history.add_event(*at, instance, EventKind::Left);
            }
        } else if let Request::LeaveGroup(_) = &**request {
            history.add_event(*at, instance, EventKind::Left);
        } else if let Request::OffsetCommit(it) = &**request {
            let commits = commits(seen, &it.committer, &it.partitions, image);
            client.sent_offsets.extend(commits.iter().map(|it| (it.of.clone(), it.offset)));
            self.pending_commits.insert(seen.id, commits);
        } else if let Request::TxnOffsetCommit(it) = &**request {
            let commits = commits(seen, &it.committer, &it.partitions, image);
            client.sent_offsets.extend(commits.into_iter().map(|it| (it.of, it.offset)));
        } else if let Request::Produce(produce) = &**request {
            self.produced.insert(seen.id, history.batches.len());
            self.add_batches(history, seen, produce, partitions);
        }
    }

    fn add_positions(
        &mut self,
        client: &mut Client,
        seen: &Observed,
        fetch: &FetchRequest,
        partitions: Vec<Partition>,
    ) {
        let instance = Instance::from_label(&seen.client);
        for (partition, requested) in partitions.into_iter().zip(&fetch.partitions) {
            if self.inputs.has_topic(&partition.topic) {
                client.fetch_max_bytes = fetch.max_bytes;
                client.partition_max_bytes = requested.max_bytes;
                client.reads_committed = fetch.isolation == Isolation::ReadCommitted;
            }
            let offset = requested.fetch_offset.0;
            let is_at_end =
                self.lookups.remove(&(instance.clone(), partition.clone())) == Some(true);
            client.starts.entry(partition.clone()).or_insert(Start {
                at: seen.at,
                offset,
                is_at_end,
            });
            client.last_fetches.insert(partition.clone(), seen.at);
            client.positions.insert(partition, offset);
        }
    }

    /// Records the commits that took effect after their instance had stopped.
    pub fn confirm_commits(&mut self, history: &mut History, now: Instant) {
        let pending = || self.pending_commits.values().flatten();
        for commit in pending() {
            let offsets = history.offsets.get(&reader_of(commit));
            let is_same = |other: &Commit| {
                (&other.of, &other.group, other.offset)
                    == (&commit.of, &commit.group, commit.offset)
            };
            if offsets.and_then(|it| it.get(&commit.of.index)) == Some(&commit.offset)
                && history.events_of(&commit.by, Instant::ZERO).any(|event| event.is_stop())
                && !history.commits.iter().rev().any(is_same)
                && !pending().any(|other| other.at > commit.at && is_same(other))
            {
                self.last_commits.add(history, commit.clone(), now);
            }
        }
    }

    fn add_batches(
        &self,
        history: &mut History,
        seen: &Observed,
        request: &ProduceRequest,
        partitions: Vec<Partition>,
    ) {
        for (to, part) in partitions.into_iter().zip(&request.partitions) {
            let mut inputs = BTreeSet::new();
            for_each_record(part.records.chunks(), |_, record| {
                let found = self.inputs_in(history, &to.topic, &record);
                if found.is_empty() {
                    let item = Item::Sent(history.batches.len());
                    self.add_unattributed(history, &to.topic, &record, seen.at, item);
                }
                inputs.extend(found);
            });
            if !inputs.is_empty() {
                history.observed.active = seen.at;
            }
            let Fingerprint { sequence, content, id } = Fingerprint::of(&to, part.records.chunks());
            history.observed.batches.push(Batch {
                at: seen.at,
                by: Instance::from_label(&seen.client),
                to,
                acks: request.acks,
                sequence,
                transactional_id: request.transactional_id.clone(),
                id,
                content,
                has_tokens: false,
                result: None,
                offset: None,
                response: None,
            });
            let batch = history.batches.len() - 1;
            history.observe(Observation::Sent { batch, inputs: Vec::from_iter(inputs) });
        }
    }

    /// Returns the batches of a Produce request, each with its part of the response.
    fn results<'h>(
        &self,
        history: &'h mut History,
        seen: &Observed,
        response: &'h Response,
    ) -> Vec<(&'h mut Batch, &'h ProducedPartition)> {
        let (Some(first), Response::Produce(response)) = (self.produced.get(&seen.id), response)
        else {
            return Vec::new();
        };
        history.observed.batches[*first..].iter_mut().zip(&response.partitions).collect()
    }

    /// Records what a broker did, which the application may never learn.
    fn handled(
        &mut self,
        history: &mut History,
        seen: &Observed,
        response: &Response,
        image: &Image,
    ) {
        for (batch, result) in self.results(history, seen, response) {
            batch.result = Some(result.error);
            batch.offset = Some(result.base_offset.0).filter(|offset| *offset >= 0);
            if batch.offset > self.acknowledged.get(&batch.to).copied() {
                self.acknowledged.insert(batch.to.clone(), result.base_offset.0);
            }
        }
        let pending = self.pending_commits.remove(&seen.id);
        if refused(response).is_some() {
            return;
        }
        if let Some(commits) = pending {
            add_readers(history, &commits);
            for commit in commits {
                self.last_commits.add(history, commit, seen.at);
            }
        } else if let Request::TxnOffsetCommit(it) = &*seen.request {
            let commits = commits(seen, &it.committer, &it.partitions, image);
            add_readers(history, &commits);
            self.staged.entry(it.transactional_id.clone()).or_default().extend(commits);
        } else if let Request::EndTxn(end) = &*seen.request {
            let staged = self.staged.remove(&end.transactional_id).filter(|_| end.commit);
            for commit in staged.into_iter().flatten() {
                self.last_commits.add(history, commit, seen.at);
            }
            self.ended.insert(seen.id, history.transaction_ends.len());
            add_end(history, seen, &end.transactional_id, end.commit);
        } else if let Request::InitProducerId(init) = &*seen.request
            && let Some(id) = &init.transactional_id
        {
            self.staged.remove(id);
            add_end(history, seen, id, false);
        }
    }

    fn delivered(
        &mut self,
        history: &mut History,
        seen: &Observed,
        response: &Response,
        image: &Image,
    ) {
        let mut errors: Vec<ErrorCode> = refused(response).into_iter().collect();
        let mut has_tokens = false;
        for (batch, &ProducedPartition { error, .. }) in self.results(history, seen, response) {
            batch.response = Some(Reply { at: seen.at, error });
            has_tokens |= batch.has_tokens;
            errors.push(error);
        }
        self.produced.remove(&seen.id);
        self.pending_commits.remove(&seen.id);
        if has_tokens {
            history.observed.active = seen.at;
        }
        if let Some(index) = self.ended.remove(&seen.id) {
            history.observed.transaction_ends[index].is_acknowledged = errors.is_empty();
        }
        if let (Request::Fetch(request), Response::Fetch(response)) = (&*seen.request, response) {
            errors.extend(response.partitions.iter().map(|it| it.error));
            self.fetched(history, seen, request, response, image);
        }
        if let Response::ListOffsets(offsets) = response {
            errors.extend(offsets.partitions.iter().map(|partition| partition.error));
        }
        if let Response::Metadata(metadata) = response {
            errors.extend(metadata.topics.iter().map(topic_error));
            let topics = metadata.topics.iter();
            let absent = topics.filter(|topic| topic.error == ErrorCode::UnknownTopicOrPartition);
            history.observed.absent_topics.extend(absent.filter_map(|topic| topic.name.clone()));
        }
        for error in errors.into_iter().filter(|it| !it.is_ok()).collect_tree::<BTreeSet<_>>() {
            history.add_event(
                seen.at,
                &Instance::from_label(&seen.client),
                EventKind::Error(seen.request.api(), error),
            );
        }
    }

    fn fetched(
        &self,
        history: &mut History,
        seen: &Observed,
        request: &FetchRequest,
        response: &FetchResponse,
        image: &Image,
    ) {
        let partitions = partitions_of(&seen.request, image).into_iter().zip(&request.partitions);
        let by = Instance::from_label(&seen.client);
        for ((partition, requested), result) in partitions.zip(&response.partitions) {
            let fetch = Fetch { at: seen.at, by: by.clone(), topic: partition.topic.clone() };
            let from = requested.fetch_offset.0;
            if !result.records.chunks().is_empty()
                && let Some(client) = history.observed.clients.get_mut(&by)
            {
                let refetches = client.refetches.entry(partition.clone()).or_default();
                refetches.count = if refetches.offset == from { refetches.count + 1 } else { 0 };
                refetches.offset = from;
            }
            for (header, batch) in
                result.records.chunks().iter().flat_map(record::batches).flatten()
            {
                if from == 0
                    && history.preloaded.contains(&fetch.topic)
                    && let Some(client) = history.observed.clients.get_mut(&by)
                {
                    client.loaded.entry(fetch.topic.clone()).or_insert(seen.at);
                }
                if let Some(origins) = self.producer.origins(&partition, &header) {
                    let skipped = usize::try_from(from - header.base_offset.0).unwrap_or(0);
                    let inputs = origins.iter().skip(skipped).filter_map(|origin| origin.number);
                    add_fetch(history, &fetch, inputs);
                } else {
                    self.fetched_outputs(history, &fetch, batch, from);
                }
            }
        }
    }

    /// Records the delivery of a batch that the application has written, from an offset on.
    fn fetched_outputs(&self, history: &mut History, fetch: &Fetch, batch: Bytes, from: i64) {
        for_each_record(&[batch], |_, record| {
            if record.offset.0 < from {
                return;
            }
            let inputs = self.inputs_in(history, &fetch.topic, &record);
            if inputs.is_empty() && !history.preloaded.contains(&fetch.topic) {
                let item = Item::Fetched(fetch.clone());
                self.add_unattributed(history, &fetch.topic, &record, fetch.at, item);
            }
            add_fetch(history, fetch, inputs);
        });
    }
}

/// Records that the member in a request is active.
fn add_member(client: &mut Client, request: &Request, at: Instant) {
    let mut add = |group: &Name, member: &Name| {
        let members = client.members.entry(group.clone()).or_default();
        members.entry(member.clone()).or_insert(at..at).end = at;
    };
    if let Request::Heartbeat(heartbeat) = request {
        add(&heartbeat.group, &heartbeat.member);
    } else if let Request::ConsumerGroupHeartbeat(heartbeat) = request {
        add(&heartbeat.group, &heartbeat.member);
    }
}

fn add_fetch(history: &mut History, fetch: &Fetch, inputs: impl IntoIterator<Item = usize>) {
    let inputs = Vec::from_iter(inputs);
    if !inputs.is_empty() {
        history.observe(Observation::Fetched { fetch: fetch.clone(), inputs });
        history.observed.active = fetch.at;
    }
}

pub fn add_software(history: &mut History, instance: &str, software: &ClientSoftware) {
    if let Some((instance, _)) = history.observed.clients.get_key_value(instance) {
        let signature = history.observed.signatures.entry(instance.process().into()).or_default();
        signature.libraries.extend(software.libraries.clone());
        signature.names.extend(software.client_ids.iter().cloned());
    }
}

fn add_end(history: &mut History, seen: &Observed, id: &Name, is_commit: bool) {
    history.observed.transaction_ends.push(TransactionEnd {
        at: seen.sent,
        by: Instance::from_label(&seen.client),
        transactional_id: id.clone(),
        is_commit,
        is_acknowledged: false,
    });
}

fn reader_of(commit: &Commit) -> Reader {
    let topic = commit.of.topic.clone();
    let group = commit.group.clone();
    Reader { process: commit.by.process().into(), topic, group }
}

fn add_readers(history: &mut History, commits: &[Commit]) {
    for commit in commits {
        history.observed.offsets.entry(reader_of(commit)).or_default();
    }
}

fn commits(
    seen: &Observed,
    committer: &Committer,
    offsets: &[CommittedPartition],
    image: &Image,
) -> Vec<Commit> {
    let mut commits = Vec::new();
    for (of, committed) in partitions_of(&seen.request, image).into_iter().zip(offsets) {
        commits.push(Commit {
            at: seen.sent,
            by: Instance::from_label(&seen.client),
            group: committer.group.clone(),
            of,
            offset: committed.offset.0,
            transactional_id: Subject::transactional_ids(&seen.request).pop(),
            has_generation: committer.generation >= 0,
        });
    }
    commits
}

/// The last committed offset of a group in a partition, and that of each instance.
#[derive(Default)]
struct LastOffsets {
    of_group: i64,
    of_instances: BTreeMap<Instance, i64>,
}

#[derive(Default)]
struct LastCommits(BTreeMap<Name, BTreeMap<Partition, LastOffsets>>);

impl LastCommits {
    /// Keeps a commit unless it changes nothing. An instance may repeat its last one forever.
    fn add(&mut self, history: &mut History, commit: Commit, now: Instant) {
        let partitions = self.0.entry(commit.group.clone()).or_default();
        let last = partitions.entry(commit.of.clone()).or_default();
        let previous = last.of_instances.insert(commit.by.clone(), commit.offset);
        let is_new = previous.unwrap_or(0) != commit.offset;
        if is_new {
            history.observed.active = now;
        }
        if is_new || last.of_group != commit.offset {
            last.of_group = commit.offset;
            history.observed.commits.push(commit);
        }
    }
}

/// Returns the error of a topic, or the one that all its partitions have.
fn topic_error(topic: &TopicInfo) -> ErrorCode {
    let mut errors = topic.partitions.iter().map(|partition| partition.error);
    let shared = errors.next().filter(|first| errors.all(|error| error == *first));
    shared.unwrap_or(topic.error)
}
