//! Edits that make a script fail with more seeds. Each function returns drafts to test.

use seedlog::rng::Rng;
use seedlog::time::Duration;

use super::draft::{Draft, Step, begun_hold, quoted, verb, widen_hold};
use super::observations::{NewCondition, Observations, StepState};
use super::roles;
use super::simpler::{fewer_steps, round};
use crate::scenario::script::NodeExpr;

/// The maximum number of newly true conditions tried for each step.
const CONDITIONS: usize = 5;
/// A script with more steps than this is not made longer.
const FEW_STEPS: usize = 16;
/// The actions that are client operations.
const OPERATIONS: [&str; 5] = ["send", "feed", "begin", "commit", "abort"];
/// The actions that end a fault.
const REPAIRS: [&str; 6] = ["start", "resume", "heal", "release", "drop", "workload"];
const UNREPLICATED: &str = "hold late Fetch response brokers -> brokers";

/// Returns whether an action is neither a client operation nor the end of a fault.
pub fn is_fault(act: &str) -> bool {
    !OPERATIONS.contains(&verb(act)) && !REPAIRS.contains(&verb(act))
}

/// Makes a step wait for a condition, with a timeout: without the bug it may never become true.
pub fn wait_for(step: &mut Step, condition: &NewCondition, state: &StepState) {
    if !step.when.contains(&condition.text) {
        step.when.push(condition.text.clone());
    }
    step.within = step.within.max(Some(round(state.waited * 2 + Duration::from_secs(3), 1)));
    step.or = Some("go on".into());
}

/// Makes every step wait for the conditions that had just become true when it ran, in addition to
/// its fixed wait or instead of it.
pub fn all_by_state(draft: &Draft, seen: &Observations) -> Vec<Draft> {
    let drafts = [(1, false), (1, true), (usize::MAX, true)].map(|(max, keeps_time)| {
        draft.with(|draft| {
            for (step, state) in draft.steps.iter_mut().zip(&seen.steps) {
                if !state.conditions.is_empty() && step.when.is_empty() && !step.only_waits() {
                    for condition in state.conditions.iter().take(max) {
                        wait_for(step, condition, state);
                    }
                    step.after = if keeps_time { step.after } else { Duration::ZERO };
                }
            }
        })
    });
    drafts.into()
}

/// Triggers one step on a condition, either immediately or after the originally observed delay.
pub fn each_by_state(draft: &Draft, seen: &Observations) -> Vec<Draft> {
    let mut drafts = Vec::new();
    for (at, state) in seen.steps.iter().enumerate() {
        for condition in state.conditions.iter().take(CONDITIONS) {
            let by_state = |after| {
                draft.with(|draft| {
                    wait_for(&mut draft.steps[at], condition, state);
                    draft.steps[at].after = after;
                })
            };
            drafts.push(by_state(Duration::ZERO));
            // The condition may become true again after the fixed wait.
            if condition.is_intermittent {
                drafts.push(by_state(draft.steps[at].after));
            }
            drafts.push(draft.with(|draft| {
                let mut first = Step::default();
                wait_for(&mut first, condition, state);
                draft.steps[at].after = condition.age;
                draft.steps.insert(at, first);
            }));
        }
    }
    drafts
}

/// Moves one step earlier or later, or swaps its actions with those of the previous step.
pub fn other_times(draft: &Draft) -> Vec<Draft> {
    let mut drafts = Vec::new();
    for (at, Step { after, .. }) in draft.steps.iter().enumerate() {
        let more = [10, 1_000, 12_000].map(Duration::from_millis).into_iter();
        let more = more.filter(|more| *more > *after / 10).map(|more| *after + more);
        let times = [Duration::ZERO, *after / 2, *after * 4 / 5, *after * 3 / 2].into_iter();
        drafts.extend(times.chain(more).map(|time| draft.with(|it| it.steps[at].after = time)));
        if at > 0 {
            drafts.push(draft.with(|draft| {
                let (before, rest) = draft.steps.split_at_mut(at);
                std::mem::swap(&mut before[at - 1].acts, &mut rest[0].acts);
            }));
        }
    }
    drafts
}

/// Reduces randomness in the network, the disks, and the initial leaders.
pub fn less_randomness(draft: &Draft, seen: &Observations) -> Vec<Draft> {
    let mut drafts: Vec<Draft> = ["lost", "torn", "kept"]
        .map(|outcome| draft.with(|draft| draft.rename("some", outcome)))
        .into();
    drafts.extend(["1ms", "5ms", "20ms"].map(|delay| {
        draft.with(|draft| {
            draft.set("network", "delay", &quoted(delay));
            draft.set("disk", "flush", "\"2ms\"");
            draft.set("disk", "save", "\"2ms\"");
        })
    }));
    drafts.push(draft.with(|draft| draft.set("disk", "flush", "\"50ms\"")));
    drafts.push(draft.with(|draft| draft.set("disk", "save", "\"500ms\"")));
    drafts.push(draft.with(|draft| draft.set("producer", "linger.ms", "0")));
    // The end of a run heals a random subset of processes, so heal all of them explicitly.
    drafts.push(draft.with(heal));
    if draft.get("network", "duplicate").is_some() {
        drafts.push(draft.with(|draft| draft.set("network", "duplicate", "\"1/1\"")));
    }
    drafts.push(draft.with(|draft| {
        draft.steps.iter_mut().flat_map(|step| &mut step.acts).for_each(widen_hold);
    }));
    drafts.push(draft.with(|draft| {
        let acts = seen.parts.iter().map(|part| format!("elect {part}")).collect();
        let first = [Step { acts, ..Step::default() }, Step::waiting(Duration::from_millis(100))];
        let at = usize::from(draft.acts().next().is_some_and(|act| act == "workload off"));
        draft.steps.splice(at..at, first);
    }));
    drafts
}

/// Makes a server slow or unresponsive from some step on, so that it always loses a race that it
/// lost by chance.
pub fn slower(draft: &Draft, seen: &Observations) -> Vec<Draft> {
    let mut acts = vec![
        "hold late AlterPartition response controllers -> brokers".to_owned(),
        UNREPLICATED.to_owned(),
        "hold late WriteTxnMarkers request brokers -> brokers".to_owned(),
        "lag brokers <-> brokers by 200ms".to_owned(),
        "lag brokers <-> controllers by 200ms".to_owned(),
    ];
    for (_, server) in &seen.roles {
        acts.push(format!("lag {server} <-> all by 200ms"));
        if let NodeExpr::Follower(..) = server {
            acts.push(format!("hold late Fetch response brokers -> {server}"));
        }
    }
    acts.retain(|act| draft.acts().all(|known| known != act));
    let steps = draft.steps.iter().enumerate().filter(|(_, step)| !step.acts.is_empty());
    let positions = steps.map(|(at, _)| at).rev().take(FEW_STEPS / 4);
    let drafts = positions.flat_map(|at| {
        acts.iter().map(move |act| draft.with(|draft| draft.steps[at].acts.insert(0, act.clone())))
    });
    drafts.collect()
}

/// Applies random pairs of edits, which may help only in combination.
pub fn pairs(draft: &Draft, seen: &Observations, round: u64) -> Vec<Draft> {
    const PAIRS: usize = 48;
    let mut rng = Rng::from_number(round);
    let mut change = |draft: &Draft| {
        let mut drafts = match rng.index(9) {
            0 | 1 => other_times(draft),
            2 | 3 => slower(draft, seen),
            4 => less_randomness(draft, seen),
            5 => constant_traffic(draft),
            7 => more_records(draft, seen),
            6 => repeat_steps(draft),
            _ => fewer_steps(draft),
        };
        (!drafts.is_empty()).then(|| drafts.swap_remove(rng.index(drafts.len())))
    };
    (0..PAIRS).filter_map(|_| change(draft).and_then(|once| change(&once))).collect()
}

/// Makes clients send continuously, so that a fault cannot miss their traffic. They start at the
/// first operation, the last operation, or the first step.
pub fn constant_traffic(draft: &Draft) -> Vec<Draft> {
    let is_operation = |act: &String| OPERATIONS.contains(&verb(act));
    let steps = 0..draft.steps.len();
    let mut starts = steps.filter(|at| draft.steps[*at].acts.iter().any(is_operation));
    let starts = [starts.next(), starts.next_back(), Some(0)].into_iter().flatten();
    let drafts = starts.flat_map(|from| {
        [None, Some("2ms..6ms")].map(|every| {
            draft.with(|draft| {
                for step in &mut draft.steps[from..] {
                    step.acts.retain(|act| !is_operation(act) && act != "workload on");
                }
                draft.steps[from].acts.push("workload on".into());
                if let Some(every) = every {
                    draft.set("workload", "every", &quoted(every));
                }
            })
        })
    });
    drafts.collect()
}

/// Keeps only the last faults, and replaces the earlier ones with traffic or stalled replication.
/// Earlier faults often only set up a rare coincidence.
pub fn last_faults(draft: &Draft, seen: &Observations) -> Vec<Draft> {
    let faults =
        (0..seen.steps.len()).filter(|at| draft.steps[*at].acts.iter().any(|act| is_fault(act)));
    let ends = faults.rev().skip(1).take(3).flat_map(|last_gone| {
        let mut end = draft.clone();
        for step in &mut end.steps[..=last_gone] {
            step.acts.retain(|act| verb(act) == "workload");
            *step = Step { acts: step.acts.clone(), bind: step.bind.clone(), ..Step::default() };
        }
        roles::all(&end, seen).pop()
    });
    let drafts = ends.flat_map(|end| {
        let busy = constant_traffic(&end).swap_remove(0);
        let slower = [&end, &busy].map(|it| {
            let held = it.with(|it| it.steps[0].acts.push(UNREPLICATED.into()));
            [it.clone(), held]
        });
        slower.into_iter().flatten()
    });
    drafts.collect()
}

/// Inserts a step that sends more records.
pub fn more_records(draft: &Draft, seen: &Observations) -> Vec<Draft> {
    let sends = || seen.sends.iter().cloned();
    let steps = (0..draft.steps.len()).rev().take(FEW_STEPS);
    let once = steps.flat_map(|at| {
        [0, 20, 1_000].map(Duration::from_millis).map(|after| {
            let step = Step { acts: sends().collect(), ..Step::waiting(after) };
            draft.with(|draft| draft.steps.insert(at, step))
        })
    });
    once.collect()
}

/// Repeats the last steps, with or without healing in between, so that a mistimed fault gets a
/// second chance.
pub fn repeat_steps(draft: &Draft) -> Vec<Draft> {
    let count = draft.steps.len();
    let starts = (0..count.saturating_sub(1)).rev().filter(|_| count <= FEW_STEPS);
    let drafts = starts.flat_map(|from| {
        let once_more = draft.with(|draft| draft.steps.insert(from, draft.steps[from].clone()));
        let healed = draft.with(|draft| {
            let second = draft.steps[from..].to_vec();
            heal(draft);
            draft.steps.extend(second);
        });
        [once_more, healed]
    });
    drafts.collect()
}

/// Appends steps that end all faults and let the cluster recover.
fn heal(draft: &mut Draft) {
    let holds = draft.acts().filter_map(|act| begun_hold(act));
    let heals = ["heal everything", "disk servers ok", "resume all", "start all"].map(Into::into);
    let acts = holds.map(|name| format!("release {name}")).chain(heals).collect();
    draft.steps.extend([Step { acts, ..Step::default() }, Step::waiting(Duration::from_secs(10))]);
}
