//! Compares the consumer groups of the instances of one process.

use std::collections::BTreeSet;

use seedlog::time::Instant;

use super::invariant::{Failure, destination_of};
use super::loss::Loss;
use super::race::Race;
use super::{Cause, Evidence, Explanation, MAX_EXAMINED, join};
use crate::history::{Commit, Destination, Fetch, History, Logged, Name};
use crate::instance::Instance;
use crate::verdict::{Problem, excess};

fn committed_groups<'a>(history: &'a History, by: &Instance, topic: &str) -> BTreeSet<&'a Name> {
    let own = history.commits.iter().filter(|commit| commit.by == *by);
    own.filter(|commit| *commit.of.topic == *topic).map(|commit| &commit.group).collect()
}

/// Returns the groups of an instance, without those that commit only other topics.
fn possible_groups<'a>(history: &'a History, by: &Instance, topic: &str) -> BTreeSet<&'a Name> {
    let joined = history.clients.get(by).into_iter().flat_map(|client| client.members.keys());
    let possible = joined.filter(|group| {
        let mut commits = history.commits.iter().filter(|commit| commit.group == **group);
        commits.clone().next().is_none() || commits.any(|commit| *commit.of.topic == *topic)
    });
    possible.chain(committed_groups(history, by, topic)).collect()
}

/// Names the groups in which two instances of one process read a topic, if they share none.
pub(super) fn different_groups(
    history: &History,
    instances: [&Instance; 2],
    topic: &str,
) -> Option<String> {
    let [first, second] = instances;
    if first == second || first.process() != second.process() {
        return None;
    }
    let mut groups = instances.map(|by| committed_groups(history, by, topic));
    if groups.iter().any(BTreeSet::is_empty) {
        groups = instances.map(|by| possible_groups(history, by, topic));
    }
    // An instance with fewer groups may have stopped before it used the one that both share.
    let are_known = !groups[0].is_empty() && groups[0].len() == groups[1].len();
    (are_known && groups[0].is_disjoint(&groups[1])).then(|| {
        let [one, other] = groups.map(|own| join(own.iter().map(|group| format!("{group:?}"))));
        format!("{second} read {topic} in group {other}, and {first} in group {one}")
    })
}

/// Describes two deliveries of an input, if a shared group would have prevented the second.
fn avoidable_delivery(
    history: &History,
    input: usize,
    first: &Fetch,
    second: &Fetch,
) -> Option<String> {
    let Fetch { by, topic, .. } = first;
    let has_stopped = history.events_of(by, Instant::ZERO).any(|event| {
        let is_pause = event.fault().is_some_and(|fault| fault.action.is_pause());
        event.at <= second.at && (event.is_stop() || (is_pause && first.at <= event.at))
    });
    let is_sibling = *by != second.by && by.process() == second.by.process();
    if is_sibling && !has_stopped && !history.is_member(by.process()) {
        return Some(format!("{} and {by} both read {topic} without joining a group", second.by));
    }
    let records = history.inputs[input].records.iter();
    let mut commits = records
        .filter(|record| record.partition.topic == *topic)
        .flat_map(|record| history.commits_past(record));
    let is_committed = commits.any(|commit| commit.by == *by);
    different_groups(history, [by, &second.by], topic).filter(|_| is_committed || !has_stopped)
}

/// Explains an input that two of some instances got in different groups. If no instances are
/// given, any two count.
fn read_twice(history: &History, input: usize, among: &BTreeSet<&Instance>) -> Option<Explanation> {
    let mut fetches = Vec::from_iter(&history.inputs[input].fetches);
    fetches.retain(|fetch| among.is_empty() || among.contains(&fetch.by));
    fetches.iter().enumerate().find_map(|(index, second)| {
        let mut earlier = fetches[..index].iter().filter(|first| first.topic == second.topic);
        let text = earlier.find_map(|first| avoidable_delivery(history, input, first, second))?;
        let found = Explanation::new(Cause::UnstableGroupId, &second.by);
        Some(Explanation { input: Some(input), ..found.with_fact(second.at, text) })
    })
}

/// Returns the instances whose writes for an input have reached some destinations.
fn writers(
    history: &History,
    input: usize,
    is_relevant: impl Fn(&Destination) -> bool,
) -> BTreeSet<&Instance> {
    let batches = history.batches_of(input).filter(|batch| {
        history.logged(batch) == Logged::Readable
            && is_relevant(&Destination::Topic(batch.to.topic.clone()))
    });
    let calls = history
        .calls_of(input)
        .filter(|call| call.has_effect() && is_relevant(&destination_of(call)));
    batches.map(|batch| &batch.by).chain(calls.map(|call| &call.by)).collect()
}

pub fn of_duplicate(evidence: &Evidence<'_>, duplicate: &Problem) -> Option<Explanation> {
    let Evidence { baseline, history, .. } = *evidence;
    let Problem { input, .. } = *duplicate;
    let trace = &history.inputs[input];
    let excess = excess(baseline, history, input);
    let writers = writers(history, input, |output| excess.contains(output));
    let found = read_twice(history, input, &writers)?;
    let mut readers = BTreeSet::from_iter(trace.fetches.iter().map(|fetch| &fetch.by));
    readers.retain(|by| {
        by.process() == found.instance.process() && (writers.is_empty() || writers.contains(by))
    });
    // An accepted broadcast must not hide an instance that has written its own output twice.
    let is_once_each = excess.iter().all(|output| {
        let usual = baseline.expected(input).get(output).map_or(1, |outputs| outputs.count.max(1));
        trace.arrivals(output).len() <= usual * readers.len()
    });
    (is_once_each && !history.is_aborted(input)).then_some(found)
}

/// Explains a result that has counted some input too often.
pub fn of_any_input(history: &History) -> Option<Explanation> {
    let repeated = (0..history.inputs.len()).filter(|input| history.is_redelivered(*input));
    repeated
        .take(MAX_EXAMINED)
        .find_map(|input| read_twice(history, input, &writers(history, input, |_| true)))
}

/// Explains a race between two handlers for the same input.
pub fn of_race(history: &History, race: &Race<'_>) -> Option<Explanation> {
    let [one, other] = [[race.read, race.write], [race.other; 2]].map(|handler| {
        let calls = history
            .calls
            .iter()
            .filter(|call| handler.iter().any(|own| own.transaction == call.transaction));
        BTreeSet::from_iter(calls.flat_map(|call| &call.inputs))
    });
    let instances = BTreeSet::from([&race.write.by, &race.other.by]);
    let same = one.intersection(&other).find_map(|input| read_twice(history, **input, &instances));
    // Without the race, the result would still have each input twice.
    same.or_else(|| of_any_input(history).filter(|_| instances.len() > 1))
}

/// Explains rows to which two instances have contributed the same input.
pub fn of_invariant(history: &History, failure: &Failure<'_>) -> Option<Explanation> {
    failure.entity.inputs.iter().find_map(|&input| {
        let writers = writers(history, input, |output| failure.invariant.guards(output));
        read_twice(history, input, &writers).filter(|_| !writers.is_empty())
    })
}

/// Explains a start past an input by an earlier reader whose offsets are in another group.
pub(super) fn after_other_group(
    history: &History,
    loss: &Loss<'_>,
    at: Instant,
) -> Option<Explanation> {
    let Commit { by, of, .. } = loss.commit;
    let mut earlier = history
        .clients
        .iter()
        .filter(|(_, client)| client.starts.get(of).is_some_and(|start| start.at < at));
    let text = earlier.find_map(|(other, _)| different_groups(history, [other, by], &of.topic))?;
    Some(Explanation::new(Cause::UnstableGroupId, by).with_fact(at, text))
}
