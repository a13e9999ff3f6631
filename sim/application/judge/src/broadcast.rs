//! Finds an input that one group of an accepted broadcast has dropped.
//!
//! The judge counts the outputs of an input whichever instance wrote them, so the output of another
//! group would hide that.

use std::collections::{BTreeMap, BTreeSet};

use crate::baseline::Baseline;
use crate::diagnosis::writers;
use crate::history::{Destination, History, Name, Partition};
use crate::instance::Instance;
use crate::tokens::token;
use crate::undecided::{ReasonId, UndecidedReason};

/// The instances of one process that commit in one group.
#[derive(Default)]
struct Group<'a> {
    instances: BTreeSet<&'a Instance>,
    offsets: BTreeMap<&'a Partition, i64>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct GroupName<'a> {
    process: &'a str,
    group: &'a Name,
}

pub struct DroppedInput {
    pub input: usize,
    pub reason: UndecidedReason,
}

impl Group<'_> {
    /// Returns the instance that has received an input, if the group has committed that.
    fn committer<'h>(&self, history: &'h History, input: usize) -> Option<&'h Instance> {
        let trace = &history.inputs()[input];
        let record = trace.records.first()?;
        self.offsets.get(&record.partition).filter(|offset| **offset > record.offset)?;
        trace.fetches.iter().map(|fetch| &fetch.by).rfind(|by| self.instances.contains(by))
    }
}

fn groups(history: &History) -> BTreeMap<GroupName<'_>, Group<'_>> {
    let mut groups: BTreeMap<GroupName<'_>, Group<'_>> = BTreeMap::new();
    for commit in &history.commits {
        let name = GroupName { process: commit.by.process(), group: &commit.group };
        let group = groups.entry(name).or_default();
        group.instances.insert(&commit.by);
        let offset = group.offsets.entry(&commit.of).or_default();
        *offset = commit.offset.max(*offset);
    }
    groups
}

fn dropped_output(history: &History, output: &Destination, settled: usize) -> Option<DroppedInput> {
    let all = Vec::from_iter((0..settled).map(|input| writers(history, input, |to| to == output)));
    groups(history).iter().find_map(|(name, group)| {
        let has_written = |input: usize| !all[input].is_disjoint(&group.instances);
        let has_sibling = |input: usize| {
            let mut others = all[input].difference(&group.instances);
            others.any(|other| other.process() == name.process)
        };
        // An instance that has stopped for good needs nothing more.
        let last = (0..settled).rfind(|input| has_written(*input) && has_sibling(*input))?;
        let mut lacking = (0..last).filter(|input| !has_written(*input) && has_sibling(*input));
        lacking.find_map(|input| {
            let instance = group.committer(history, input)?;
            let reason = ReasonId::BroadcastIncomplete.with(format!(
                "{instance} committed input {} in group {:?} without writing to {output}, which \
                 another instance did; in a broadcast, that is a loss; to get its cause, test with \
                 --instances 1",
                token(input),
                name.group
            ));
            Some(DroppedInput { input, reason })
        })
    })
}

/// Looks at the first `settled` inputs.
pub fn dropped_input(
    baseline: &Baseline,
    history: &History,
    settled: usize,
) -> Option<DroppedInput> {
    let mut outputs = baseline.judged.iter().filter(|_| baseline.scope.accepts_broadcast);
    outputs.find_map(|output| dropped_output(history, output, settled))
}
