//! What servers write to their logs, cut from them and find in them, in words.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use seedlog::ids::{LogId, Offset, PartitionId};
use seedlog::machine::{Effect, Input, LogName};
use seedlog::metadata::record::{MetadataRecord, PartitionChange};
use seedlog::record::{BatchHeader, Control, verify};
use seedlog_sim_check::RecordId;
use seedlog_sim_cluster::cluster::{Cluster, Process};
use seedlog_sim_cluster::scenario::script::Role;
use seedlog_sim_world::{ProcessId, World};

use super::told::{About, Shape, Told, Weight, list, node, nodes, offsets, records};

pub const TRUNCATES: &str = "truncates its log";

/// A partition's log; none: the metadata log.
type Log = Option<PartitionId>;

/// What was written so far.
#[derive(Clone, Debug, Default)]
pub struct Logs {
    ends: BTreeMap<(ProcessId, Log), Offset>,
    /// Batches by offset, leader epoch and checksum: whoever writes one first is its leader.
    written: BTreeSet<(Log, Offset, i32, u32)>,
}

/// A process that does something with its disk.
#[derive(Clone, Copy)]
pub struct Server<'a> {
    pub world: &'a World<Process>,
    pub cluster: &'a Cluster,
    pub process: ProcessId,
}

impl Server<'_> {
    /// None also for a broker's copy of the metadata log, which decides nothing.
    fn log(&self, log: LogId) -> Option<Log> {
        let (_, name) = self.world.disk(self.process).logs().find(|(id, _)| *id == log)?;
        match &**name {
            LogName::Partition { id, .. } => Some(Some(*id)),
            LogName::Metadata => {
                (self.cluster.who(self.process).role == Role::Controller).then_some(None)
            }
        }
    }

    /// The end of a replica's log, and its high watermark.
    pub fn marks(&self, id: PartitionId) -> Option<(Offset, Offset)> {
        let replica = self.world.node(self.process)?.broker()?.replica(id)?;
        Some((replica.log().end_offset(), replica.high_watermark()))
    }
}

fn name(log: Log) -> String {
    log.map_or_else(|| "metadata".into(), |id| id.to_string())
}

fn about(log: Log, of: fn(String) -> About) -> About {
    log.map_or(About::Quorum, |id| of(id.to_string()))
}

impl Logs {
    pub fn effect(&mut self, server: Server<'_>, effect: &Effect) -> Vec<Told> {
        if let Effect::Append { log, batch, .. } = effect
            && let (Some(log), Ok(header)) = (server.log(*log), BatchHeader::parse(batch))
        {
            return self.appended(server, log, &header, batch);
        }
        let Effect::Truncate { log, to } = effect else { return Vec::new() };
        let Some(log) = server.log(*log) else { return Vec::new() };
        let end = self.ends.insert((server.process, log), *to).filter(|end| end > to);
        let cut = end.map(|end| {
            let gone = offsets(*to, Offset(end.0 - 1));
            let what = format!("{TRUNCATES}: drops {} {gone}", name(log));
            about(log, About::Replicas).says(Weight::Trouble, what)
        });
        cut.into_iter().collect()
    }

    fn appended(
        &mut self,
        server: Server<'_>,
        log: Log,
        header: &BatchHeader,
        batch: &Bytes,
    ) -> Vec<Told> {
        let (first, last, epoch) = (header.base_offset, header.last_offset(), header.leader_epoch);
        self.ends.insert((server.process, log), Offset(last.0 + 1));
        let (name, about) = (name(log), about(log, About::Records));
        if !self.written.insert((log, first, epoch.0, header.crc)) {
            let told = about.says(Weight::Usual, format!("copies {name} up to offset {last}"));
            return vec![told.shaped(Shape::Sequel("copied by", format!(" up to {last}")))];
        }
        let place = format!("{name} {}", offsets(first, last));
        let (what, decided) = match log {
            Some(_) => (format!("writes {} at {place}", content(header, batch)), Vec::new()),
            None => {
                let decided = MetadataRecord::read_batch(batch).unwrap_or_default();
                (format!("writes {place} in epoch {epoch}"), decided)
            }
        };
        let decided = decided.iter().filter_map(|(_, record)| decision(record, server.cluster));
        decided.chain([about.says(Weight::Usual, what).shaped(Shape::Write)]).collect()
    }

    /// What a server that starts misses on its disk.
    pub fn started(&mut self, server: Server<'_>) -> Vec<Told> {
        let disk = server.world.disk(server.process);
        let own = self.ends.iter_mut().filter(|((process, _), _)| *process == server.process);
        let missed = own.filter_map(|((_, log), end)| {
            let id = disk.logs().map(|(id, _)| id).find(|id| server.log(*id) == Some(*log));
            let batches = || id.into_iter().flat_map(|id| disk.batches(id));
            let sound = batches().map_while(|(_, batch)| verify(batch).ok());
            let left = sound.last().map_or(Offset::ZERO, |last| Offset(last.last_offset().0 + 1));
            let damaged = batches().find(|(_, batch)| verify(batch).is_err());
            let what = match damaged {
                Some((at, _)) => format!("has a damaged batch at {} offset {at}", name(*log)),
                None if left < *end => {
                    let gone = offsets(left, Offset(std::mem::replace(end, left).0 - 1));
                    format!("no longer has {} {gone}", name(*log))
                }
                None => return None,
            };
            Some(about(*log, About::Replicas).says(Weight::Trouble, what))
        });
        missed.collect()
    }
}

/// What a disk answers.
pub fn answered(server: Server<'_>, input: &Input) -> Option<Told> {
    if let Input::Lost { log } = input {
        let log = server.log(*log)?;
        let what = format!("hears from its disk that a write to {} has failed", name(log));
        return Some(about(log, About::Replicas).says(Weight::Trouble, what));
    }
    // Only the quorum promises anything of what is flushed.
    let Input::Flushed { log, upto } = input else { return None };
    let last = upto.offset.0 - 1;
    let told = About::Quorum.says(Weight::Aside, format!("has flushed metadata offset {last}"));
    let told = told.shaped(Shape::Sequel("flushed by", format!(" up to {last}")));
    server.log(*log)?.is_none().then_some(told)
}

/// What a batch holds, with the numbers by which brokers tell its producer's batches apart.
pub fn content(header: &BatchHeader, batch: &Bytes) -> String {
    let (id, epoch, sequence) = (header.producer_id, header.producer_epoch, header.base_sequence);
    let producer = format!("producer id {id}, epoch {epoch}");
    match Control::read(batch) {
        Some(Control::Commit { .. }) => format!("a commit marker ({producer})"),
        Some(Control::Abort { .. }) => format!("an abort marker ({producer})"),
        Some(Control::LeaderChange { .. } | Control::Other(_)) | None => {
            let ids: Vec<RecordId> = RecordId::in_batch(batch).map(|(id, _)| id).collect();
            let records = records(&ids, usize::try_from(header.record_count).unwrap_or(0));
            match header.has_producer() {
                true => format!("{records} ({producer}, sequence {sequence})"),
                false => records,
            }
        }
    }
}

/// What the active controller decides.
fn decision(record: &MetadataRecord, cluster: &Cluster) -> Option<Told> {
    Some(if let MetadataRecord::RegisterBroker { node: broker, epoch, .. } = record {
        let what = format!("registers {} with broker epoch {epoch}", node(*broker, cluster));
        About::Brokers.says(Weight::Usual, what)
    } else if let MetadataRecord::BrokerChange { node: broker, fenced, .. } = record {
        let broker = node(*broker, cluster);
        match fenced {
            true => About::Brokers.says(Weight::Usual, format!("fences {broker}")),
            false => About::Brokers.says(Weight::Aside, format!("counts {broker} as alive")),
        }
    } else if let MetadataRecord::PartitionChange { id, change } = record {
        let PartitionChange { replicas, isr, elr, leader, .. } = change;
        let sets = [("ISR", isr), ("ELR", elr), ("replicas", replicas)].into_iter();
        let sets =
            sets.filter_map(|(set, all)| Some(format!("{set} {}", nodes(all.as_ref()?, cluster))));
        let leader = leader.map(|leader| format!("leader {}", node(leader, cluster)));
        let news = Some(list(leader.into_iter().chain(sets), "")).filter(|it| !it.is_empty())?;
        About::Replicas(id.to_string()).says(Weight::Change, format!("sets for {id}: {news}"))
    } else if let MetadataRecord::ProducerIds { node: broker, next, .. } = record {
        let what = format!("gives {} a block of producer ids below {next}", node(*broker, cluster));
        About::Quorum.says(Weight::Change, what)
    } else {
        return None;
    })
}
