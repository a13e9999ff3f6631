//! Removes the faults that one run does not need, which a script keeps for other seeds.

use super::draft::{Draft, begun_hold, ended_hold, quoted};
use super::failure::Failure;
use crate::analysis::execute;
use crate::analysis::progress::is_interrupted;
use crate::run::{Recording, Run};
use crate::scenario::script::ActionClass;

/// The maximum number of runs. A search that was stopped early can leave many faults.
const RUNS: usize = 24;

/// Returns the run without the faults that its failure does not depend on.
pub fn without_needless_faults(mut small: Recording, failure: &Failure) -> Recording {
    let fails = |other: &Recording| {
        Run::replaying(other.clone(), None).is_ok_and(|run| failure.is_in(&execute::finish(run)))
    };
    let mut next = 0;
    let mut has_changed = false;
    for _ in (0..RUNS).take_while(|_| !is_interrupted()) {
        let mut others = without_one_fault(&small);
        // Removing a fault can make one that was tested before unnecessary.
        if next >= others.len() && std::mem::take(&mut has_changed) {
            next = 0;
        }
        if next >= others.len() {
            break;
        }
        let other = others.swap_remove(next);
        if fails(&other) {
            small = other;
            has_changed = has_changed || next > 0;
        } else {
            next += 1;
        }
    }
    small
}

/// Returns the run without each of its last faults in turn, the last fault first.
fn without_one_fault(small: &Recording) -> Vec<Recording> {
    let draft = Draft::parse(&small.file, &small.text, &small.overrides);
    let (Ok(scenario), Ok(draft)) = (small.scenario(), draft) else { return Vec::new() };
    let decided = small.decisions.iter().enumerate().rev();
    let decided =
        decided.filter(|(_, (_, act))| act.doing() == ActionClass::Fault).map(|(at, _)| {
            let mut other = small.clone();
            other.decisions.remove(at);
            other
        });
    let steps = scenario.steps.iter().enumerate().rev();
    let positions = steps.flat_map(|(step, it)| {
        let acts = it.act.iter().enumerate().rev();
        acts.filter(|(_, act)| act.what.doing() == ActionClass::Fault)
            .map(move |(at, _)| (step, at))
    });
    let scripted = positions.map(|(step, at)| {
        let mut steps = draft.steps.clone();
        let removed = steps[step].acts.remove(at);
        // A script cannot end a hold that it never begins.
        if let Some(name) = begun_hold(&removed) {
            for step in &mut steps {
                step.acts.retain(|act| ended_hold(act) != Some(name));
            }
        }
        let changed = steps.iter().enumerate().filter(|(at, step)| draft.steps[*at] != **step);
        let mut other = small.clone();
        other.overrides.extend(changed.map(|(at, step)| {
            let acts: Vec<String> = step.acts.iter().map(|act| quoted(act)).collect();
            format!("step.{at}.do=[{}]", acts.join(", "))
        }));
        other
    });
    decided.chain(scripted).take(RUNS).collect()
}
