//! Finds records that a group's offsets have passed although they were never sent to its clients.
//!
//! A Fetch request names no group, so fetches are attributed by client ID. If several consumers
//! share a client ID, each counts as having received what any of them received.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use seedlog::collections::CollectTree as _;
use seedlog::ids::{Offset, PartitionId, TopicName};
use seedlog::message::commit::OffsetFetchResponse;
use seedlog::message::fetch::{FetchRequest, FetchResponse};
use seedlog::record;
use seedlog::time::Instant;
use seedlog_cluster::scenario::claims::ClaimKind;
use seedlog_invariants::TransactionOutcome;
use seedlog_run::cause::Cause;
use seedlog_run::delivery::{Note, Reason, Statement, counted};
use seedlog_run::run::Run;

use super::ranges::Ranges;
use super::{Group, checkers, locate, log_end};
use crate::rule::for_each_record;

type Groups = BTreeMap<Arc<str>, Group>;

/// The reads of external clients.
#[derive(Debug, Default)]
pub struct Consumed(BTreeMap<PartitionId, Partition>);

#[derive(Debug, Default)]
struct Partition {
    topic: TopicName,
    clients: BTreeMap<Arc<str>, Fetched>,
    groups: BTreeMap<Arc<str>, Progress>,
}

/// What one client ID has received of a partition.
#[derive(Debug, Default)]
struct Fetched {
    offsets: Ranges,
    /// The highest position that it has reached.
    reached: Offset,
}

/// The progress of a group in a partition.
#[derive(Debug, Default)]
struct Progress {
    /// The offset below which records are accounted for. `None` until the group has a position.
    position: Option<Offset>,
    /// Whether the group was told that it has no offset, so that its next fetch shows where it
    /// starts.
    is_resetting: bool,
    skipped: Ranges,
    /// When and why the first record was skipped.
    cause: Option<(Instant, Skip)>,
    past_fetch: Option<CommitsPastFetch>,
}

/// The commits past what was fetched, with the offsets of the first.
#[derive(Clone, Copy, Debug)]
struct CommitsPastFetch {
    count: u64,
    offset: Offset,
    reached: Offset,
}

#[derive(Clone, Copy, Debug)]
enum Skip {
    Commit(Offset),
    Reset(Offset),
    Deleted,
}

/// Returns the offsets in a range that have a record for consumers, or had one before deletion.
fn readable(run: &Run, id: PartitionId, range: Range<i64>) -> Ranges {
    let mut found = Ranges::default();
    let deleted = checkers(run).deleted(id).0;
    // Deleted offsets may have been transaction markers or aborted records.
    if run.watch.coordinators.committed + run.watch.coordinators.aborted == 0 {
        found.insert(range.start..range.end.min(deleted));
    }
    let range = range.start.max(deleted)..range.end;
    let Some((_, batches)) = checkers(run).leader_log(id, Offset(range.start)) else {
        return found;
    };
    let batches = batches.take_while(|batch| batch.base.0 < range.end);
    for batch in batches.filter(|batch| batch.outcome == TransactionOutcome::Visible) {
        for_each_record(std::slice::from_ref(batch.bytes), |_, record| {
            if range.contains(&record.offset.0) {
                found.insert(record.offset.0..record.offset.0 + 1);
            }
        });
    }
    found
}

/// Returns what the clients of a group have fetched. If none of them has, returns what the clients
/// that have joined no group have, because an application may fetch and commit with separate ones.
fn readers<'a>(
    clients: &'a BTreeMap<Arc<str>, Fetched>,
    groups: &Groups,
    name: &str,
) -> Vec<&'a Fetched> {
    let select = |matches: &dyn Fn(&Arc<str>) -> bool| -> Vec<&Fetched> {
        clients.iter().filter(|(client, _)| matches(client)).map(|(_, it)| it).collect()
    };
    let members = select(&|client| groups.get(name).is_some_and(|it| it.clients.contains(client)));
    if !members.is_empty() {
        return members;
    }
    let joined = || groups.values().filter(|group| group.join.is_some());
    select(&|client| !joined().any(|group| group.clients.contains(client)))
}

impl Progress {
    /// Moves the position, and notes the records in between that no reader has received.
    fn move_to(
        &mut self,
        run: &Run,
        id: PartitionId,
        readers: &[&Fetched],
        to: Offset,
        cause: Skip,
    ) {
        let from = self.position.replace(to).unwrap_or(to);
        self.skipped.remove(to.0..i64::MAX);
        let mut missed = Ranges::default();
        missed.insert(from.0..to.0);
        readers.iter().flat_map(|it| it.offsets.iter()).for_each(|range| missed.remove(range));
        let missed: Vec<Ranges> = missed.iter().map(|range| readable(run, id, range)).collect();
        for range in missed.iter().flat_map(Ranges::iter) {
            if self.skipped.count() == 0 {
                let is_deleted = range.start < checkers(run).deleted(id).0;
                self.cause =
                    Some((run.world.now(), if is_deleted { Skip::Deleted } else { cause }));
            }
            self.skipped.insert(range);
        }
    }
}

impl Consumed {
    fn partition(&mut self, id: PartitionId, topic: TopicName) -> &mut Partition {
        if !self.0.contains_key(&id) {
            // The groups of a deleted topic must read its successor from the beginning.
            let old = self
                .0
                .iter()
                .filter(|(old, it)| old.partition == id.partition && it.topic == topic);
            let start = || Progress { position: Some(Offset::ZERO), ..Progress::default() };
            let groups = old
                .flat_map(|(_, it)| it.groups.keys())
                .map(|it| (it.clone(), start()))
                .collect_tree();
            self.0.insert(id, Partition { topic, groups, ..Partition::default() });
        }
        self.0.entry(id).or_default()
    }

    /// Observes the committed offsets that a client received.
    pub fn offsets_fetched(&mut self, run: &Run, response: &OffsetFetchResponse) {
        for group in response.groups.iter().filter(|group| group.error.is_ok()) {
            for fetched in group.partitions.iter().filter(|fetched| fetched.error.is_ok()) {
                let Some((id, topic)) = locate(run, &fetched.topic, fetched.partition) else {
                    continue;
                };
                let progress =
                    self.partition(id, topic).groups.entry(group.group.clone()).or_default();
                progress.is_resetting = fetched.offset < Offset::ZERO;
                if !progress.is_resetting {
                    progress.position.get_or_insert(fetched.offset);
                }
            }
        }
    }

    /// Observes a Fetch response that a client received. Returns the number of its records.
    pub fn fetched(
        &mut self,
        run: &Run,
        groups: &Groups,
        client: &Arc<str>,
        request: &FetchRequest,
        response: &FetchResponse,
    ) -> u64 {
        let mut total = 0;
        for (fetch, result) in request.partitions.iter().zip(&response.partitions) {
            if !result.error.is_ok() {
                continue;
            }
            let Some((id, topic)) = locate(run, &fetch.topic, fetch.partition) else { continue };
            let from = fetch.fetch_offset;
            let mut to = fetch.fetch_offset;
            for (header, _) in result.records.chunks().iter().flat_map(record::batches).flatten() {
                to = to.max(header.last_offset().next());
                let count = i64::from(header.record_count).min(to - from);
                total += if header.is_control() { 0 } else { u64::try_from(count).unwrap_or(0) };
            }
            let Partition { clients, groups: progress, .. } = self.partition(id, topic);
            let fetched = clients.entry(Arc::clone(client)).or_default();
            fetched.offsets.insert(from.0..to.0);
            fetched.reached = fetched.reached.max(to);
            for (name, progress) in progress {
                let Some(group) = groups.get(name).filter(|it| it.clients.contains(client)) else {
                    continue;
                };
                // After its members have left, this is another consumer with the same client ID.
                let is_empty =
                    || run.watch.coordinators.group(name).is_none_or(|it| it.members.is_empty());
                let may_change = progress.is_resetting || progress.skipped.count() > 0;
                if !may_change || (group.join.is_some() && is_empty()) {
                    continue;
                }
                if std::mem::take(&mut progress.is_resetting) {
                    let readers = readers(clients, groups, name);
                    progress.move_to(run, id, &readers, from, Skip::Reset(from));
                }
                progress.skipped.remove(from.0..to.0);
            }
        }
        total
    }

    /// Observes an offset that a coordinator has accepted.
    pub fn committed(
        &mut self,
        run: &Run,
        groups: &Groups,
        group: &Arc<str>,
        id: PartitionId,
        topic: TopicName,
        offset: Offset,
    ) {
        let Some(end) = log_end(run, id).filter(|_| offset >= Offset::ZERO) else { return };
        let partition = self.partition(id, topic);
        let readers = readers(&partition.clients, groups, group);
        let progress = partition.groups.entry(Arc::clone(group)).or_default();
        let reached = readers.iter().map(|reader| reader.reached).max();
        progress.position = progress.position.or(reached.map(|reached| reached.min(offset)));
        // A commit without any fetch sets the initial position, as a reset tool does.
        if let Some(reached) = reached.map(|it| it.max(progress.position.unwrap_or(it)))
            && offset > reached
            && (offset > end || readable(run, id, reached.0..offset.0).count() > 0)
        {
            let first = CommitsPastFetch { count: 0, offset, reached };
            progress.past_fetch.get_or_insert(first).count += 1;
        }
        progress.is_resetting = false;
        progress.move_to(run, id, &readers, offset.min(end), Skip::Commit(offset));
    }

    /// Returns the partitions that a group has used.
    pub fn partitions_of<'a>(
        &'a self,
        group: &'a str,
    ) -> impl Iterator<Item = (&'a TopicName, i32)> {
        let used = self.0.iter().filter(move |(_, partition)| partition.groups.contains_key(group));
        used.map(|(id, partition)| (&partition.topic, id.partition))
    }

    /// Returns the topic, partition index, group and progress of everything that a group reads.
    fn progress(&self) -> impl Iterator<Item = (&TopicName, i32, &Arc<str>, &Progress)> {
        self.0.iter().flat_map(|(id, partition)| {
            partition.groups.iter().map(|(group, it)| (&partition.topic, id.partition, group, it))
        })
    }

    pub fn statements(&self) -> Vec<Statement> {
        let statements = self.progress().filter_map(|(topic, index, group, progress)| {
            let first = progress.skipped.iter().next()?.start;
            let (at, cause) = progress.cause?;
            let count = progress.skipped.count();
            let records = counted(count, "record");
            let summary = format!(
                "group {group:?} passed {records} of {topic}-{index} that it never fetched, the \
                 first at offset {first}"
            );
            let reason = match cause {
                Skip::Commit(offset) => {
                    let text = format!("it committed offset {offset}");
                    Reason::new(Cause::CommitPastFetch, text)
                        .advise(Cause::CommitPastFetch.general_fix())
                }
                Skip::Reset(offset) => {
                    let text =
                        format!("it had no committed offset, and started at offset {offset}");
                    Reason::new(Cause::OffsetReset, text).advise(Cause::OffsetReset.general_fix())
                }
                Skip::Deleted => Reason::from(Cause::Deleted),
            };
            let topic = Some(topic.to_string());
            let group = Some(group.to_string());
            let statement = reason.statement(ClaimKind::Skipped, count, summary);
            Some(Statement { topic, group, at: Some(at), ..statement })
        });
        statements.collect()
    }

    /// Describes the commits past what was fetched, and returns their number.
    pub fn notes(&self) -> (Vec<Note>, u64) {
        let mut notes = Vec::new();
        let mut total = 0;
        for (topic, index, group, progress) in self.progress() {
            let Some(CommitsPastFetch { count, offset, reached }) = progress.past_fetch else {
                continue;
            };
            let text = format!(
                "group {group:?} committed offset {offset} of {topic}-{index} when it had fetched \
                 only the records below offset {reached} ({} of this kind)",
                counted(count, "commit")
            );
            notes.push(Note { kind: "commit", text });
            total += count;
        }
        (notes, total)
    }
}
