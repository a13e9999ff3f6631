//! Edits that simplify a script. Each function returns drafts to test, and no edit undoes another.

use seedlog::time::Duration;

use super::draft::{Draft, Step, verb};
use super::observations::Observations;
use super::reliable::wait_for;
use super::search::halves;
use crate::run::mentions;

/// Keys whose value is a count that can be lowered.
const COUNTS: [&str; 8] = [
    "brokers",
    "controllers",
    "producers",
    "consumers",
    "members",
    "instances",
    "partitions",
    "records",
];
/// The keys and actions that stop producers from sending continuously. They are never removed.
const QUIET: [&str; 3] = ["automatic", "records", "workload off"];
/// The maximum number of conditions tried in place of a wait.
const CONDITIONS: usize = 4;

/// Removes `size` consecutive actions.
pub fn fewer_actions(draft: &Draft, size: usize) -> Vec<Draft> {
    let without = |from: usize| {
        draft.with(|draft| {
            let mut indexes = 0..;
            let mut is_kept = |act: &String| {
                let index = indexes.next().unwrap_or_default();
                !(from..from + size).contains(&index) || QUIET.contains(&act.as_str())
            };
            draft.steps.iter_mut().for_each(|step| step.acts.retain(&mut is_kept));
        })
    };
    (0..draft.acts().count()).step_by(size).map(without).collect()
}

/// Removes one step or two consecutive steps, including their waits. Keeps the last step, which
/// keeps the faults active.
pub fn fewer_steps(draft: &Draft) -> Vec<Draft> {
    let count = draft.steps.len().saturating_sub(1);
    let spans = (0..count).flat_map(|at| [at..count.min(at + 2), at..at + 1]);
    let drafts = spans.map(|span| {
        draft.with(|draft| {
            for step in &mut draft.steps[span] {
                step.acts.retain(|act| QUIET.contains(&act.as_str()));
                let acts = step.acts.clone();
                let bind = step.bind.clone();
                *step = Step { acts, bind, ..Step::default() };
            }
        })
    });
    drafts.collect()
}

pub fn fewer_tables(draft: &Draft) -> Vec<Draft> {
    let without = |at: usize| {
        draft.with(|draft| {
            draft.tables[at].keys.retain(|(key, _)| QUIET.contains(&key.as_str()));
            if draft.tables[at].keys.is_empty() || draft.tables[at].name != "workload" {
                draft.tables.remove(at);
            }
        })
    };
    (1..draft.tables.len()).map(without).collect()
}

/// Resets a key to its default, or lowers a count.
pub fn fewer_keys(draft: &Draft) -> Vec<Draft> {
    let mut drafts = Vec::new();
    for (at, table) in draft.tables.iter().enumerate() {
        for (key, value) in &table.keys {
            let count = value.parse().ok().filter(|_| COUNTS.contains(&key.as_str()));
            // The default of a count can be higher than its current value.
            let is_least =
                count.is_some_and(|count| count == 0 || (table.name == "cluster" && count < 3));
            if !QUIET.contains(&key.as_str()) && !is_least {
                drafts.push(draft.with(|draft| draft.tables[at].remove(&[key])));
            }
            let mut less: Vec<usize> = count.into_iter().flat_map(halves).skip(1).collect();
            less.retain(|less| table.name != "cluster" || *less > 3);
            let set = |less: &usize| draft.with(|it| it.tables[at].set(key, &less.to_string()));
            drafts.extend(less.iter().rev().map(set));
        }
    }
    drafts
}

/// Replaces a higher-numbered client with one of the first two, so that fewer clients are needed.
pub fn first_clients(draft: &Draft) -> Vec<Draft> {
    let pairs = ['p', 'k', 'x'].into_iter().flat_map(|role| {
        (2..=8).flat_map(move |old| {
            (1..old.min(3)).map(move |new| [old, new].map(|n| format!("{role}{n}")))
        })
    });
    pairs.map(|[old, new]| draft.with(|draft| draft.rename(&old, &new))).collect()
}

/// Directs all sends to the affected partition, and removes the topic's other partitions.
pub fn one_partition(draft: &Draft, seen: &Observations) -> Vec<Draft> {
    let Some(part) = seen.parts.first() else { return Vec::new() };
    let aimed = draft.with(|draft| {
        for act in draft.steps.iter_mut().flat_map(|step| &mut step.acts) {
            if let ["send", producer, _, count] = act.split(' ').collect::<Vec<&str>>()[..]
                && seen.sends.first().is_some_and(|send| mentions(send, &part.to_string()))
            {
                *act = format!("send {producer} {part} {count}");
            }
        }
    });
    let row = usize::try_from(part.partition).ok().and_then(|at| seen.placed.get(at));
    let single = |draft: &Draft, row: Option<&Vec<i32>>| {
        draft.with(|draft| {
            draft.rename(&part.to_string(), &format!("{}-0", part.topic));
            for topic in draft.topic(&part.topic).filter(|_| seen.placed.len() > 1) {
                topic.remove(&["partitions", "assignments"]);
                if let Some(row) = row {
                    topic.set("assignments", &format!("[{row:?}]"));
                }
            }
        })
    };
    vec![single(&aimed, None), single(&aimed, row), single(draft, None), aimed]
}

/// Replaces continuous producers with a few scripted sends, or limits their record count.
pub fn quiet(draft: &Draft, seen: &Observations) -> Vec<Draft> {
    let is_on = draft.acts().any(|act| act == "workload on");
    let is_quiet = draft.get("workload", "automatic") == Some("false")
        || draft.steps.first().is_some_and(|step| step.acts.iter().any(|it| it == "workload off"));
    if (is_quiet && !is_on) || draft.get("workload", "producers") == Some("0") {
        return Vec::new();
    }
    let sends = || seen.sends.iter().cloned();
    let scripted = draft.with(|draft| {
        draft.set("workload", "automatic", "false");
        for step in &mut draft.steps {
            step.acts.retain(|act| verb(act) != "workload");
            step.acts.extend(sends());
        }
        draft.steps.insert(0, Step { acts: sends().collect(), ..Step::default() });
    });
    let limits = ["4", "16", "64", "256"].into_iter();
    let limits = limits.filter(|_| draft.get("workload", "records").is_none());
    let limited = limits.map(|limit| draft.with(|draft| draft.set("workload", "records", limit)));
    std::iter::once(scripted).chain(limited).collect()
}

/// Returns the steps that wait for a fixed time. Skips a final wait, which costs nothing because
/// the violation occurs before it ends.
fn waits(draft: &Draft) -> impl Iterator<Item = (usize, Duration)> {
    let steps = draft.steps.iter().enumerate();
    let steps = steps.filter(|(at, step)| at + 1 < draft.steps.len() || !step.only_waits());
    steps.map(|(at, step)| (at, step.after)).filter(|(_, after)| !after.is_zero())
}

/// Shortens one wait of at least `min`.
pub fn shorter_waits(draft: &Draft, min: Duration) -> Vec<Draft> {
    let long = waits(draft).filter(|(_, after)| *after >= min);
    let shorter = long.flat_map(|(at, after)| {
        let times = [round(after / 10, 1), round(after / 3, 1)];
        let times = times.into_iter().filter(move |_| after > Duration::from_secs(1));
        let times = std::iter::once(Duration::ZERO).chain(times);
        times.map(move |time| draft.with(|draft| draft.steps[at].after = time))
    });
    shorter.collect()
}

/// Shortens the time between the last action and healing, unless the violation occurs before
/// healing.
pub fn shorter_end(draft: &Draft, is_broken_before: bool) -> Vec<Draft> {
    let Some((last, others)) = draft.steps.split_last() else { return Vec::new() };
    let times = [1, 10].map(Duration::from_secs).into_iter();
    let times = times.filter(|time| *time < last.after && !is_broken_before);
    times.map(|time| draft.with(|draft| draft.steps[others.len()].after = time)).collect()
}

/// Replaces a step's fixed wait with a condition on the cluster state.
pub fn states_for_waits(draft: &Draft, seen: &Observations) -> Vec<Draft> {
    let states = waits(draft).filter_map(|(at, _)| Some((at, seen.steps.get(at)?)));
    let drafts = states.flat_map(|(at, state)| {
        state.conditions.iter().take(CONDITIONS).map(move |condition| {
            draft.with(|draft| {
                wait_for(&mut draft.steps[at], condition, state);
                draft.steps[at].after = Duration::ZERO;
            })
        })
    });
    drafts.collect()
}

/// Removes conditions, expectations, or the timeout of a condition.
pub fn fewer_conditions(draft: &Draft) -> Vec<Draft> {
    let mut drafts = Vec::new();
    for (at, step) in draft.steps.iter().enumerate() {
        let with = |change: &dyn Fn(&mut Step)| draft.with(|draft| change(&mut draft.steps[at]));
        for size in halves(step.when.len()) {
            let some = step.when.chunks(size);
            drafts.extend(some.map(|some| with(&|step| step.when.retain(|it| !some.contains(it)))));
        }
        drafts.push(with(&|step| step.expect.clear()));
        drafts.push(with(&|step| {
            step.within = None;
            step.or = None;
        }));
    }
    drafts
}

/// Rounds the waits to readable values.
pub fn round_waits(draft: &Draft) -> Vec<Draft> {
    let count = draft.steps.len();
    let spans = std::iter::once(0..count).chain((0..count).map(|at| at..at + 1));
    let drafts = spans.flat_map(|span| {
        [1, 2, 4].map(|digits| {
            draft.with(|draft| {
                draft.steps[span.clone()]
                    .iter_mut()
                    .for_each(|it| it.after = round(it.after, digits));
            })
        })
    });
    drafts.collect()
}

/// Rounds up to whole milliseconds with `digits` significant digits.
pub fn round(time: Duration, digits: u32) -> Duration {
    let ms = u64::try_from(time.as_micros().div_ceil(1_000)).unwrap_or(u64::MAX);
    let unit = 10_u64.pow((ms.max(1).ilog10() + 1).saturating_sub(digits));
    Duration::from_millis(ms.div_ceil(unit) * unit)
}
