//! What the application did in a trial, and where each token is.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::BuildHasher as _;
use std::sync::Arc;

use bytes::Bytes;
use rustc_hash::FxBuildHasher;
use seedlog::error::ErrorCode;
use seedlog::ids::{CorrelationId, Offset, PartitionId, TopicName};
use seedlog::message::commit::{CommittedPartition, Committer};
use seedlog::message::produce::Acks;
use seedlog::message::{Api, Request, Response};
use seedlog::metadata::Image;
use seedlog::time::Instant;
use seedlog_sim_check::{Checkers, TransactionOutcome};
use seedlog_sim_live::{Observed, Stage, Subject, for_each_record};
use seedlog_sim_run::run::refused;

use crate::inputs::Inputs;

/// The name of an instance, such as `billing#2`, or of a group.
pub type Name = Arc<str>;
pub type Partition = (TopicName, i32);
/// For each input and topic, the hashes of the committed records that have its token.
pub type Found = BTreeMap<(usize, TopicName), Vec<u64>>;
/// Stands for the sink of `--check` in the place of a topic. No topic can have this name.
pub const SINK: &str = "the sink";

/// Returns the name of an instance's process.
pub fn process_of(instance: &str) -> &str {
    instance.split('#').next().unwrap_or(instance)
}

/// The history of one input.
#[derive(Clone, Debug, Default)]
pub struct Trace {
    /// The committed records that have its token, starting with the input itself.
    pub places: Vec<(Partition, i64)>,
    pub fetches: Vec<(Instant, Name)>,
    pub sends: Vec<Send>,
}

/// An attempt to write a record.
#[derive(Clone, Debug)]
pub struct Send {
    pub at: Instant,
    pub by: Name,
    pub to: Partition,
    pub acks: Acks,
    pub is_idempotent: bool,
    pub is_transactional: bool,
    /// Whether a broker answered without an error.
    pub is_written: bool,
    /// The response that the application received.
    pub result: Option<(Instant, ErrorCode)>,
}

/// An offset that a coordinator accepted. `at` is when the application sent it.
#[derive(Clone, Debug)]
pub struct Commit {
    pub at: Instant,
    pub by: Name,
    pub of: Partition,
    pub offset: i64,
    pub is_transactional: bool,
}

/// The index of a partition in its request, of an input, and of one of the input's sends.
type Awaited = (usize, usize, usize);

/// How far a partition has been read.
#[derive(Clone, Copy, Debug, Default)]
pub struct Cursor {
    next: Offset,
    /// The offset after the last committed record that has a token.
    pub end: i64,
    /// Whether a committed record has no token.
    pub has_others: bool,
}

#[derive(Clone, Debug, Default)]
pub struct History {
    pub sequence: Option<Arc<Inputs>>,
    pub traces: Vec<Trace>,
    pub found: Found,
    pub commits: Vec<Commit>,
    /// The groups with which each process commits offsets of each topic.
    pub groups: BTreeMap<(String, TopicName), BTreeSet<Name>>,
    /// The first fetch of each instance from each partition, and its latest position.
    pub fetches: BTreeMap<(Name, Partition), ((Instant, i64), i64)>,
    /// When each process last sent each kind of request.
    pub requests: BTreeMap<(String, Api, Option<TopicName>), Instant>,
    /// When the first request arrived.
    pub connected: Option<Instant>,
    /// The instances that have fetched or have joined a group.
    pub started: BTreeSet<Name>,
    pub cursors: BTreeMap<Partition, Cursor>,
    /// Whether a record with a token is not replicated yet, or is in an open transaction.
    pub is_pending: bool,
    /// When the application last made progress.
    pub active: Instant,
    /// The offsets in the open transaction of each transactional ID.
    staged: BTreeMap<Name, Vec<Commit>>,
    /// The sends in each Produce request that awaits its response.
    awaited: BTreeMap<(u32, CorrelationId), Vec<Awaited>>,
}

impl History {
    pub fn new(inputs: usize) -> History {
        History { traces: vec![Trace::default(); inputs], ..History::default() }
    }

    pub fn observe(&mut self, seen: &Observed, stage: &Stage, image: &Image) {
        match (stage, &*seen.request) {
            (Stage::Sent, _) => self.sent(seen, image),
            (Stage::Answered(response), Request::OffsetCommit(it))
                if refused(response).is_none() =>
            {
                self.committed(seen, (&it.committer, &it.partitions), image);
            }
            (Stage::Answered(response), Request::TxnOffsetCommit(it))
                if refused(response).is_none() =>
            {
                self.committed(seen, (&it.committer, &it.partitions), image);
            }
            (Stage::Answered(response), Request::Produce(_)) => {
                self.update_sends(seen, response, |send, error| send.is_written = error.is_ok());
            }
            (Stage::Answered(response), Request::EndTxn(end)) if refused(response).is_none() => {
                let staged = self.staged.remove(&end.transactional_id).filter(|_| end.commit);
                staged.into_iter().flatten().for_each(|commit| self.add_commit(commit, seen.at));
            }
            (Stage::Answered(_), Request::InitProducerId(init)) => {
                init.transactional_id.iter().for_each(|id| drop(self.staged.remove(id)));
            }
            (Stage::Delivered(response), _) => self.delivered(seen, response),
            (Stage::Answered(_) | Stage::Fired(..), _) => {}
        }
    }

    fn sent(&mut self, Observed { at, id, client, request, .. }: &Observed, image: &Image) {
        let (api, subject) = (request.api(), Subject::of(request, image));
        self.connected.get_or_insert(*at);
        let mut topics: Vec<_> = subject.partitions.iter().map(|it| Some(it.0.clone())).collect();
        if !matches!(api, Api::Produce | Api::Fetch) {
            topics = vec![None];
        }
        self.requests
            .extend(topics.into_iter().map(|it| ((process_of(client).into(), api, it), *at)));
        let starts = matches!(api, Api::Fetch | Api::SyncGroup | Api::ConsumerGroupHeartbeat);
        if (starts && self.started.insert(Arc::clone(client)))
            || matches!(api, Api::JoinGroup | Api::SyncGroup)
        {
            self.active = *at;
        }
        let partitions = subject.partitions.into_iter().map(|(topic, it)| (topic, it.unwrap_or(0)));
        if let Request::Fetch(fetch) = &**request {
            for (partition, asked) in partitions.zip(&fetch.partitions) {
                let (key, offset) = ((Arc::clone(client), partition), asked.fetch_offset.0);
                self.fetches.entry(key).or_insert(((*at, offset), offset)).1 = offset;
            }
        } else if let Request::Produce(produce) = &**request {
            for (index, (to, part)) in partitions.zip(&produce.partitions).enumerate() {
                for_each_record(part.records.chunks(), |header, record| {
                    for input in tokens_of(self.sequence.as_deref(), &record, self.traces.len()) {
                        let sends = &mut self.traces[input].sends;
                        self.awaited.entry(*id).or_default().push((index, input, sends.len()));
                        sends.push(Send {
                            at: *at,
                            by: Arc::clone(client),
                            to: to.clone(),
                            acks: produce.acks,
                            is_idempotent: header.has_producer(),
                            is_transactional: header.is_transactional(),
                            is_written: false,
                            result: None,
                        });
                        self.active = *at;
                    }
                });
            }
        }
    }

    fn update_sends(
        &mut self,
        seen: &Observed,
        response: &Response,
        update: impl Fn(&mut Send, ErrorCode),
    ) {
        let Response::Produce(response) = response else { return };
        for (index, input, send) in self.awaited.get(&seen.id).into_iter().flatten() {
            if let Some(result) = response.partitions.get(*index) {
                update(&mut self.traces[*input].sends[*send], result.error);
            }
        }
    }

    fn delivered(&mut self, seen: &Observed, response: &Response) {
        self.update_sends(seen, response, |send, error| send.result = Some((seen.at, error)));
        if self.awaited.remove(&seen.id).is_some() {
            self.active = seen.at;
        }
        let (Request::Fetch(request), Response::Fetch(response)) = (&*seen.request, response)
        else {
            return;
        };
        for (asked, result) in request.partitions.iter().zip(&response.partitions) {
            for_each_record(result.records.chunks(), |_, record| {
                let inputs = tokens_of(self.sequence.as_deref(), &record, self.traces.len());
                for input in inputs.into_iter().filter(|_| record.offset >= asked.fetch_offset) {
                    self.traces[input].fetches.push((seen.at, Arc::clone(&seen.client)));
                    self.active = seen.at;
                }
            });
        }
    }

    fn committed(
        &mut self,
        seen: &Observed,
        (by, all): (&Committer, &[CommittedPartition]),
        image: &Image,
    ) {
        for ((topic, _), commit) in
            Subject::of(&seen.request, image).partitions.into_iter().zip(all)
        {
            let groups = self.groups.entry((process_of(&seen.client).into(), topic.clone()));
            groups.or_default().insert(Arc::clone(&by.group));
            let (of, offset) = ((topic, commit.partition), commit.offset.0);
            let id = Subject::transactional_ids(&seen.request).pop();
            let (by, is_transactional) = (Arc::clone(&seen.client), id.is_some());
            let commit = Commit { at: seen.sent, by, of, offset, is_transactional };
            match id {
                Some(id) => self.staged.entry(id).or_default().push(commit),
                None => self.add_commit(commit, seen.at),
            }
        }
    }

    /// Keeps a commit unless it repeats the last one.
    fn add_commit(&mut self, commit: Commit, now: Instant) {
        let last = self.commits.iter().rfind(|it| it.of == commit.of && it.by == commit.by);
        if last.map_or(0, |it| it.offset) != commit.offset {
            self.commits.push(commit);
            self.active = now;
        }
    }

    /// Reads the new records of all topics, as a `read_committed` consumer would.
    pub fn read_logs(&mut self, checkers: &Checkers, now: Instant) {
        self.is_pending = false;
        let image = checkers.image();
        for (id, _) in image.partitions() {
            let topic = image.topics.get(&id.topic).map(|topic| &topic.name);
            if let Some(topic) = topic.filter(|name| !name.starts_with("__")) {
                self.read_log(checkers, (id, (topic.clone(), id.partition)), now);
            }
        }
    }

    fn read_log(
        &mut self,
        checkers: &Checkers,
        (id, partition): (PartitionId, Partition),
        now: Instant,
    ) {
        let (count, cursor) =
            (self.traces.len(), self.cursors.entry(partition.clone()).or_default());
        let Some((_, batches)) = checkers.leader_log(id, cursor.next) else {
            self.is_pending = true;
            return;
        };
        let mut is_blocked = false;
        for batch in batches {
            let bytes: &[Bytes] = std::slice::from_ref(batch.bytes);
            is_blocked |= batch.last >= checkers.committed_end(id)
                || batch.outcome == TransactionOutcome::Undecided;
            if is_blocked {
                if !self.is_pending {
                    for_each_record(bytes, |_, it| {
                        self.is_pending |=
                            !tokens_of(self.sequence.as_deref(), &it, count).is_empty()
                    });
                }
                continue;
            }
            cursor.next = batch.last.next();
            if batch.outcome == TransactionOutcome::Aborted {
                continue;
            }
            for_each_record(bytes, |_, record| {
                let hash = FxBuildHasher.hash_one((record.key, record.value));
                let inputs = tokens_of(self.sequence.as_deref(), &record, count);
                cursor.has_others |= inputs.is_empty();
                for input in inputs {
                    self.traces[input].places.push((partition.clone(), record.offset.0));
                    self.found.entry((input, partition.0.clone())).or_default().push(hash);
                    (cursor.end, self.active) = (record.offset.0 + 1, now);
                }
            });
        }
    }

    /// Returns whether a committed record of a topic has a token.
    pub fn has_tokens(&self, topic: &TopicName) -> bool {
        self.found.keys().any(|(_, it)| it == topic)
    }

    /// Returns whether a process is a member of a group.
    pub fn joins(&self, process: &str) -> bool {
        let has = |api| self.requests.contains_key(&(process.into(), api, None));
        has(Api::JoinGroup) || has(Api::ConsumerGroupHeartbeat)
    }

    /// Returns the first commit that passed a record with the token of an input, in the last topic
    /// in which one did.
    pub fn commit_past(&self, input: usize) -> Option<&Commit> {
        self.traces[input].places.iter().rev().find_map(|(partition, offset)| {
            self.commits.iter().find(|it| it.of == *partition && it.offset > *offset)
        })
    }
}

fn tokens_of(
    inputs: Option<&Inputs>,
    record: &seedlog::record::RecordView<'_>,
    count: usize,
) -> Vec<usize> {
    let found = inputs.map(|inputs| inputs.tokens_of(record)).unwrap_or_default();
    found.into_iter().filter(|number| *number < count).collect()
}
