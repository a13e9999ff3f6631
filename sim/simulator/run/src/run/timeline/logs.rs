//! Describes appends, truncations and the state of logs after a restart.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use seedlog::ids::{LogId, Offset, PartitionId};
use seedlog::machine::{Effect, Input, LogName};
use seedlog::metadata::record::{MetadataRecord, PartitionChange};
use seedlog::record::{BatchHeader, Control, verify};
use seedlog_cluster::cluster::{Cluster, Process};
use seedlog_cluster::scenario::script::Role;
use seedlog_invariants::RecordId;
use seedlog_world::{ProcessId, World};

use super::description::{
    Description, Detail, Entity, Extent, Shape, Verb, Weight, list, node, nodes, offsets, records,
};

/// A partition's log, or `None` for the metadata log.
type Log = Option<PartitionId>;

/// The batches written so far.
#[derive(Clone, Debug, Default)]
pub struct Logs {
    ends: BTreeMap<(ProcessId, Log), Offset>,
    /// Batches by offset, leader epoch and checksum. The first process to write a batch is its
    /// leader.
    written: BTreeSet<(Log, Offset, i32, u32)>,
}

/// A server process, with access to its state and disk.
#[derive(Clone, Copy)]
pub struct Server<'a> {
    pub world: &'a World<Process>,
    pub cluster: &'a Cluster,
    pub process: ProcessId,
}

impl Server<'_> {
    /// Returns the log behind a handle. Returns `None` if it is unknown or a broker's copy of the
    /// metadata log, which does not affect the quorum.
    fn log(&self, log: LogId) -> Option<Log> {
        let (_, name) = self.world.disk(self.process).logs().find(|(id, _)| *id == log)?;
        match &**name {
            LogName::Partition { id, .. } => Some(Some(*id)),
            LogName::Metadata => {
                (self.cluster.who(self.process).role == Role::Controller).then_some(None)
            }
        }
    }

    /// Returns the log end offset and the high watermark of a replica.
    pub fn end_and_watermark(&self, id: PartitionId) -> Option<(Offset, Offset)> {
        let replica = self.world.node(self.process)?.broker()?.replica(id)?;
        Some((replica.log().end_offset(), replica.high_watermark()))
    }
}

fn name(log: Log) -> String {
    log.map_or_else(|| "metadata".into(), |id| id.to_string())
}

fn entity(log: Log, of: fn(String) -> Entity) -> Entity {
    log.map_or(Entity::Quorum, |id| of(id.to_string()))
}

impl Logs {
    pub fn effect(&mut self, server: Server<'_>, effect: &Effect) -> Vec<Description> {
        if let Effect::Append { log, batch, .. } = effect
            && let (Some(log), Ok(header)) = (server.log(*log), BatchHeader::parse(batch))
        {
            return self.appended(server, log, &header, batch);
        }
        let Effect::Truncate { log, to } = effect else { return Vec::new() };
        let Some(log) = server.log(*log) else { return Vec::new() };
        let end = self.ends.insert((server.process, log), *to).filter(|end| end > to);
        let cut = end.map(|end| {
            let removed = offsets(*to, Offset(end.0 - 1));
            let text = format!("truncates its log: drops {} {removed}", name(log));
            entity(log, Entity::Replicas)
                .describe(Weight::Anomaly, text)
                .with_detail(Some(Detail::Truncation))
        });
        cut.into_iter().collect()
    }

    fn appended(
        &mut self,
        server: Server<'_>,
        log: Log,
        header: &BatchHeader,
        batch: &Bytes,
    ) -> Vec<Description> {
        let first = header.base_offset;
        let last = header.last_offset();
        let epoch = header.leader_epoch;
        self.ends.insert((server.process, log), Offset(last.0 + 1));
        let name = name(log);
        let entity = entity(log, Entity::Records);
        if !self.written.insert((log, first, epoch.0, header.crc)) {
            let described =
                entity.describe(Weight::Routine, format!("copies {name} up to offset {last}"));
            return vec![described.follow_up(Verb::Copied, Extent::UpTo(last))];
        }
        let location = format!("{name} {}", offsets(first, last));
        let shape = Shape::Write(Some(Extent::Range(first, last)));
        let write = |text| entity.describe(Weight::Routine, text).shaped(shape);
        if log.is_some() {
            let (content, detail) = content(header, batch);
            return vec![write(format!("writes {content} at {location}")).with_detail(detail)];
        }
        let records = MetadataRecord::read_batch(batch).unwrap_or_default();
        let decisions = records.iter().filter_map(|(_, record)| decision(record, server.cluster));
        decisions.chain([write(format!("writes {location} in epoch {epoch}"))]).collect()
    }

    /// Describes the batches that are missing or damaged on the disk of a starting server.
    pub fn started(&mut self, server: Server<'_>) -> Vec<Description> {
        let disk = server.world.disk(server.process);
        let ends = self.ends.iter_mut().filter(|((process, _), _)| *process == server.process);
        let missed = ends.filter_map(|((_, log), end)| {
            let id = disk.logs().map(|(id, _)| id).find(|id| server.log(*id) == Some(*log));
            let batches = || id.into_iter().flat_map(|id| disk.batches(id));
            let valid = batches().map_while(|(_, batch)| verify(batch).ok());
            let left = valid.last().map_or(Offset::ZERO, |last| Offset(last.last_offset().0 + 1));
            let damaged = batches().find(|(_, batch)| verify(batch).is_err());
            let text = match damaged {
                Some((at, _)) => format!("has a damaged batch at {} offset {at}", name(*log)),
                None if left < *end => {
                    let removed = offsets(left, Offset(std::mem::replace(end, left).0 - 1));
                    format!("no longer has {} {removed}", name(*log))
                }
                None => return None,
            };
            Some(entity(*log, Entity::Replicas).describe(Weight::Anomaly, text))
        });
        missed.collect()
    }
}

/// Describes a failed write or a completed flush.
pub fn disk_result(server: Server<'_>, input: &Input) -> Option<Description> {
    if let Input::Lost { log } = input {
        let log = server.log(*log)?;
        let text = format!("gets a disk error on a write to {}", name(log));
        return Some(entity(log, Entity::Replicas).describe(Weight::Anomaly, text));
    }
    // Only the metadata quorum depends on flushes for safety.
    let Input::Flushed { log, upto: end } = input else { return None };
    let last = end.offset.0 - 1;
    let described =
        Entity::Quorum.describe(Weight::Minor, format!("has flushed metadata offset {last}"));
    let described = described.follow_up(Verb::Flushed, Extent::UpTo(Offset(last)));
    server.log(*log)?.is_none().then_some(described)
}

/// Describes the content of a batch, with its producer ID, epoch and sequence number.
pub fn content(header: &BatchHeader, batch: &Bytes) -> (String, Option<Detail>) {
    let id = header.producer_id;
    let epoch = header.producer_epoch;
    let sequence = header.base_sequence;
    let producer = format!("producer id {id}, epoch {epoch}");
    let (records, numbers) = match Control::read(batch) {
        Some(Control::Commit { .. }) => ("a commit marker".into(), format!(" ({producer})")),
        Some(Control::Abort { .. }) => ("an abort marker".into(), format!(" ({producer})")),
        Some(Control::LeaderChange { .. } | Control::Other(_)) | None => {
            let ids: Vec<RecordId> = RecordId::in_batch(batch).map(|(id, _)| id).collect();
            let records = records(&ids, usize::try_from(header.record_count).unwrap_or(0));
            if !header.has_producer() {
                return (records, None);
            }
            (records, format!(" ({producer}, sequence {sequence})"))
        }
    };
    (format!("{records}{numbers}"), Some(Detail::Producer(numbers)))
}

/// Describes a metadata record that the active controller writes.
fn decision(record: &MetadataRecord, cluster: &Cluster) -> Option<Description> {
    Some(if let MetadataRecord::RegisterBroker { node: broker, epoch, .. } = record {
        let text = format!("registers {} with broker epoch {epoch}", node(*broker, cluster));
        Entity::Brokers.describe(Weight::Routine, text)
    } else if let MetadataRecord::BrokerChange { node: broker, fenced, .. } = record {
        let broker = node(*broker, cluster);
        match fenced {
            true => Entity::Brokers.describe(Weight::Routine, format!("fences {broker}")),
            false => Entity::Brokers.describe(Weight::Minor, format!("unfences {broker}")),
        }
    } else if let MetadataRecord::PartitionChange { id, change } = record {
        let PartitionChange { replicas, isr, elr, leader, .. } = change;
        let sets = [("ISR", isr), ("ELR", elr), ("replicas", replicas)].into_iter();
        let sets =
            sets.filter_map(|(set, all)| Some(format!("{set} {}", nodes(all.as_ref()?, cluster))));
        let leader = leader.map(|leader| format!("leader {}", node(leader, cluster)));
        let changes = Some(list(leader.into_iter().chain(sets), "")).filter(|it| !it.is_empty())?;
        Entity::Replicas(id.to_string())
            .describe(Weight::Change, format!("updates {id}: {changes}"))
    } else if let MetadataRecord::ProducerIds { node: broker, next, .. } = record {
        let text =
            format!("allocates {} a block of producer IDs below {next}", node(*broker, cluster));
        Entity::Quorum.describe(Weight::Change, text)
    } else {
        return None;
    })
}
