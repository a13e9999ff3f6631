//! Finds the commits that have passed a record.

use std::collections::BTreeMap;
use std::ops::Range;

use super::{Commit, Committed, History, Partition, Record};

/// The commits that raised the offset of each partition, for lookups of many records.
#[derive(Default)]
pub struct CommitIndex<'a> {
    rising: BTreeMap<&'a Partition, Vec<&'a Commit>>,
}

impl<'a> CommitIndex<'a> {
    pub fn new(commits: impl IntoIterator<Item = &'a Commit>) -> CommitIndex<'a> {
        let mut index = CommitIndex::default();
        for commit in commits {
            index.add(commit);
        }
        index
    }

    pub fn add(&mut self, commit: &'a Commit) {
        let rising = self.rising.entry(&commit.of).or_default();
        if rising.last().is_none_or(|last| last.offset < commit.offset) {
            rising.push(commit);
        }
    }

    pub fn first_past_offset(&self, partition: &Partition, offset: i64) -> Option<&'a Commit> {
        let rising = self.rising.get(partition)?;
        rising.get(rising.partition_point(|commit| commit.offset <= offset)).copied()
    }

    pub fn first_past(&self, record: &Record) -> Option<&'a Commit> {
        self.first_past_offset(&record.partition, record.offset)
    }
}

impl History {
    /// Returns the committed offset of each reader of a partition. The groups of a process that are
    /// not stable replace each other, so they count as one.
    pub fn committed(&self, partition: &Partition) -> Vec<Committed<'_>> {
        let mut highest = BTreeMap::new();
        for (reader, offsets) in
            self.offsets.iter().filter(|(reader, _)| reader.topic == partition.topic)
        {
            let is_stable =
                self.stable_groups.as_ref().is_none_or(|groups| groups.contains(&reader.group));
            let key = (&*reader.process, is_stable.then_some(&reader.group));
            let offset = highest.entry(key).or_insert(0);
            *offset = offsets.get(&partition.index).copied().unwrap_or(0).max(*offset);
        }
        highest.into_iter().map(|((process, _), offset)| Committed { process, offset }).collect()
    }

    /// Returns whether a record has a reader, and every reader has committed past it.
    pub fn is_record_passed(&self, record: &Record) -> bool {
        let mut offsets = (self.offsets.iter())
            .filter(|(reader, _)| reader.topic == record.partition.topic)
            .map(|(_, offsets)| offsets.get(&record.partition.index).copied().unwrap_or(0));
        let Some(first) = offsets.next() else { return false };
        if offsets.next().is_none() {
            return first > record.offset;
        }
        self.committed(&record.partition).iter().all(|reader| reader.offset > record.offset)
    }

    /// Returns the first commit of each process and group that passed a record, in order.
    pub fn commits_past(&self, record: &Record) -> Vec<&Commit> {
        let mut firsts: Vec<&Commit> = Vec::new();
        for commit in self.commits.iter().filter(|commit| commit.passes(record)) {
            let is_same = |other: &&Commit| {
                other.group == commit.group && other.by.process() == commit.by.process()
            };
            if !firsts.iter().any(is_same) {
                firsts.push(commit);
            }
        }
        firsts
    }

    /// Returns the first commit that passed a record.
    pub fn commit_past(&self, record: &Record) -> Option<&Commit> {
        self.commits.iter().find(|commit| commit.passes(record))
    }

    /// Returns whether a process has committed past one of some inputs, in any topic.
    pub fn has_committed(&self, process: &str, inputs: Range<usize>) -> bool {
        self.inputs[inputs].iter().flat_map(|trace| &trace.records).any(|record| {
            let committed = self.committed(&record.partition);
            committed
                .iter()
                .any(|position| position.process == process && position.offset > record.offset)
        })
    }

    /// Returns the first commit that moved a group back to a record that it had passed.
    pub fn commit_back_to(&self, record: &Record, group: &str) -> Option<&Commit> {
        (self.commits.iter())
            .filter(|commit| commit.of == record.partition && *commit.group == *group)
            .skip_while(|commit| !commit.passes(record))
            .find(|commit| !commit.passes(record))
    }
}
