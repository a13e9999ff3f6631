//! The cause `unstable-group-id`.

use std::collections::BTreeSet;

use seedlog::collections::CollectTree as _;
use seedlog::time::Instant;

use super::{Definition, Hooks, non_idempotent_write, reprocessing};
use crate::diagnosis::check::Refetch;
use crate::diagnosis::groups::different_groups;
use crate::diagnosis::invariant::{Failure, destination_of};
use crate::diagnosis::loss::LateStart;
use crate::diagnosis::race::Race;
use crate::diagnosis::{Cause, Evidence, Explanation, MAX_EXAMINED};
use crate::history::{Commit, Destination, Fetch, History, Logged};
use crate::instance::Instance;
use crate::verdict::{Problem, excess};

pub const DEFINITION: Definition = Definition {
    text: "the instances do not share a consumer group: its ID differs between instances or \
        starts, or each instance assigns itself all partitions",
    fix: "give all instances the same fixed group.id (in Spring Cloud Stream, the `group` of the \
        binding), and subscribe to the topic; if every instance is meant to get every record, \
        accept that broadcast with [[test.accept]]",
    seen: "Two instances of one process read a topic in different groups, or without joining one. \
        Both processed the same input, or the later one began after an input that the earlier one \
        had not committed.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn of_duplicate(evidence: &Evidence<'_>, duplicate: &Problem) -> Option<Explanation> {
    let Evidence { baseline, history, .. } = *evidence;
    let Problem { input, .. } = *duplicate;
    let trace = &history.inputs()[input];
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
    let repeated = (0..history.inputs().len()).filter(|input| history.is_redelivered(*input));
    repeated
        .take(MAX_EXAMINED)
        .find_map(|input| read_twice(history, input, &writers(history, input, |_| true)))
}

/// Explains a check with only an exit code. After a fault, it may also have failed for a loss.
pub fn of_check(evidence: &Evidence<'_>, refetch: &Refetch<'_>) -> Option<Explanation> {
    let repetition = reprocessing::of_check(evidence, refetch)
        .or_else(|| non_idempotent_write::of_check(evidence, refetch));
    let is_due_to_repetition = repetition.is_some() || evidence.faults(None).next().is_none();
    of_any_input(evidence.history).filter(|_| is_due_to_repetition)
}

/// Explains a race between two handlers for the same input.
pub fn of_race(history: &History, race: &Race<'_>) -> Option<Explanation> {
    let [one, other] = [[race.read, race.write], [race.other; 2]].map(|handler| {
        let calls = history
            .calls()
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
pub fn of_start(history: &History, start: &LateStart<'_>) -> Option<Explanation> {
    let Commit { by, of, .. } = start.commit;
    let mut earlier = history
        .clients
        .iter()
        .filter(|(_, client)| client.starts.get(of).is_some_and(|other| other.at < start.at));
    let text = earlier.find_map(|(other, _)| different_groups(history, [other, by], &of.topic))?;
    start.is_reset.then(|| Explanation::new(Cause::UnstableGroupId, by).with_fact(start.at, text))
}

/// Explains an input that two of some instances got in different groups. If no instances are
/// given, any two count.
fn read_twice(history: &History, input: usize, among: &BTreeSet<&Instance>) -> Option<Explanation> {
    let mut fetches = Vec::from_iter(&history.inputs()[input].fetches);
    fetches.retain(|fetch| among.is_empty() || among.contains(&fetch.by));
    fetches.iter().enumerate().find_map(|(index, second)| {
        let mut earlier = fetches[..index].iter().filter(|first| first.topic == second.topic);
        let text = earlier.find_map(|first| avoidable_delivery(history, input, first, second))?;
        let found = Explanation::new(Cause::UnstableGroupId, &second.by);
        Some(Explanation { input: Some(input), ..found.with_fact(second.at, text) })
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
    let records = history.inputs()[input].records.iter();
    let mut commits = records
        .filter(|record| record.partition.topic == *topic)
        .flat_map(|record| history.commits_past(record));
    let is_committed = commits.any(|commit| commit.by == *by);
    different_groups(history, [by, &second.by], topic).filter(|_| is_committed || !has_stopped)
}

/// Returns the instances whose writes for an input have reached some destinations.
pub fn writers(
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
    batches.map(|batch| &batch.by).chain(calls.map(|call| &call.by)).collect_tree()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use crate::diagnosis::Cause::{
        CommitBeforeAck, CommitNotUsed, Reprocessing, RetryWithoutIdempotence, Unknown,
        UnstableGroupId,
    };
    use crate::diagnosis::causes::tests::{Example, changed, duplicated, failed_check, lost};
    use crate::fault::Action::{Join, Kill};
    use crate::fixtures::Sent::{Unacknowledged, Written};
    use crate::fixtures::{Builder, adder, copier};
    use crate::history::Start;
    use crate::tests::calls::without_token;
    use crate::tests::diagnosis::{counter, early_committer};
    use crate::tests::races::{diagnose_accounts, same_row, wrong_accounts};
    use crate::tests::stores::payer;

    pub const EXAMPLES: &[Example] = &[
        duplicated(UnstableGroupId, copier, |app| in_new_group(app.handle(0..4)).handle(0..4)),
        duplicated(UnstableGroupId, copier, |app| {
            in_new_group(app.handle(0..4).fault(Kill)).handle(0..4)
        }),
        duplicated(UnstableGroupId, payer, |app| in_new_group(app.store(0..4)).store(0..4)),
        // Both instances assign themselves the partition.
        duplicated(UnstableGroupId, copier, |app| {
            app.history.observed.requests.clear();
            app.handle(0..4).by("app#2").handle(0..4)
        }),
        // A fixed group would have delivered these inputs again too.
        duplicated(Reprocessing, copier, |app| {
            in_new_group(app.commit(0).copy_all().fault(Kill)).handle(0..4)
        }),
        // One of the groups has a duplicate of its own.
        duplicated(RetryWithoutIdempotence, copier, |app| {
            in_new_group(app.handle(0..4))
                .fetch(0..4)
                .send(0..4, Unacknowledged)
                .send(0..4, Written)
                .commit(4)
        }),
        // Only a group for another topic differs.
        duplicated(CommitNotUsed, copier, |app| {
            in_new_group(app.handle(0..4).fault(Join)).commit_in("prices", 1).group = "billing";
            app.handle(0..4)
        }),
        lost(UnstableGroupId, copier, |app| restart_at_end(app, |app| app.handle(0..1))),
        // A fixed group would not have delivered the committed input again either.
        lost(CommitBeforeAck, early_committer, |app| {
            restart_at_end(app, |app| app.fetch(0..2).commit(2))
        }),
        changed(UnstableGroupId, counter, |app| {
            in_new_group(app.handle(0..4).count(0..4, 2)).handle(0..4).count(0..4, 6)
        }),
        failed_check(UnstableGroupId, adder, |app| {
            in_new_group(app.fetch(0..4).commit(4)).fetch(0..4)
        }),
        failed_check(Unknown, adder, |app| {
            in_new_group(app.fetch(0..4).commit(4).fault(Kill)).fetch(0..4)
        }),
        // The same input would be in both columns of the race.
        failed_check(UnstableGroupId, adder, |app| {
            app.fetch(0..4).commit(4).call("SELECT accounts", 0..1, without_token);
            in_new_group(app).fetch(0..4).call("UPDATE accounts", 0..1, without_token).commit(4);
            app.by("app#1").group = "billing";
            app.call("UPDATE accounts", 0..1, without_token)
        }),
        Example::Other(UnstableGroupId, || {
            let mut app = Builder::new();
            app.inputs(2).fetch(0..2).commit(2).call("SELECT accounts", 0..1, same_row);
            in_new_group(&mut app).fetch(0..2).commit(2).call("SELECT accounts", 0..1, same_row);
            app.call("UPDATE accounts", 0..1, same_row).by("app#1").call(
                "UPDATE accounts",
                0..1,
                same_row,
            );
            diagnose_accounts(&app, &wrong_accounts(&app))
        }),
    ];

    fn in_new_group(app: &mut Builder) -> &mut Builder {
        app.group = "anonymous";
        app.history.observed.stable_groups = Some(BTreeSet::new());
        app.start("app#2")
    }

    fn restart_at_end(app: &mut Builder, before: fn(&mut Builder) -> &mut Builder) -> &mut Builder {
        in_new_group(before(start_at(app, 0)).fault(Kill));
        start_at(app, 2).handle(2..4)
    }

    fn start_at(app: &mut Builder, offset: i64) -> &mut Builder {
        let partition = app.input_partition();
        let at = app.history.active;
        app.client().starts.insert(partition, Start { at, offset, is_at_end: true });
        app
    }
}
