//! Replaces server names in a script with roles such as `leader(orders-0)`, because the leader
//! differs from seed to seed.

use std::collections::BTreeSet;

use super::draft::{Draft, rename, verb};
use super::observations::{Observations, ServerRole};
use crate::run::mentions;
use crate::scenario::script::NodeExpr;

/// Returns drafts in which all servers are named by role. The roles are bound at the start or at
/// first use, and prefer either replicas or coordinators.
pub fn all(draft: &Draft, seen: &Observations) -> Vec<Draft> {
    let variants = [(false, false), (true, true), (true, false)].map(|(is_late, coordinates)| {
        draft.with(|draft| {
            for (at, state) in seen.steps.iter().enumerate() {
                let mut roles: Vec<&ServerRole> = state.roles.iter().collect();
                roles.sort_by_key(|it| matches!(it.part, NodeExpr::Coordinator(..)) != coordinates);
                for role in roles.into_iter().filter(|it| !it.word.starts_with('$')) {
                    if !is_late || first_use(draft, &role.word) == Some(at) {
                        bind_role(draft, at, role);
                    }
                }
            }
        })
    });
    variants.into()
}

/// Like [`all`], but also pins the replica assignment, so that a broker that is still named
/// directly cannot become a replica by chance.
pub fn placed(draft: &Draft, seen: &Observations) -> Vec<Draft> {
    let Some(part) = seen.parts.first() else { return Vec::new() };
    let placed = draft.with(|draft| {
        draft
            .topic(&part.topic)
            .for_each(|it| it.set("assignments", &format!("{:?}", seen.placed)));
    });
    all(&placed, seen).into_iter().chain([placed]).collect()
}

/// Returns drafts in which one server is named by a role that it has when an action targets it.
pub fn each(draft: &Draft, seen: &Observations) -> Vec<Draft> {
    let steps = draft.steps.iter().zip(&seen.steps).enumerate();
    let choices = steps.flat_map(|(at, (step, state))| {
        let is_new = move |role: &&ServerRole| {
            let is_struck = |act: &String| verb(act) != "start" && mentions(act, &role.word);
            let part = role.part.to_string();
            step.acts.iter().any(is_struck) && !step.bind.iter().any(|bind| bind.ends_with(&part))
        };
        let roles = state.roles.iter().filter(is_new);
        roles.map(move |role| draft.with(|draft| bind_role(draft, at, role)))
    });
    choices.collect()
}

/// Returns drafts in which a fault targets a server with a different role. The original target may
/// have mattered because of a role that scripts cannot express.
pub fn others(draft: &Draft, seen: &Observations) -> Vec<Draft> {
    let is_server = |word: &&str| {
        word.starts_with('$') || word.strip_prefix('b').is_some_and(|it| it.parse::<u32>().is_ok())
    };
    let words: BTreeSet<&str> =
        draft.acts().flat_map(|act| act.split(' ')).filter(is_server).collect();
    let uses = words.into_iter().filter_map(|word| Some((word, first_use(draft, word)?)));
    let choices = uses.flat_map(|(word, at)| {
        seen.roles.iter().map(move |(name, part)| {
            let role = ServerRole { word: word.into(), name, part: part.clone() };
            draft.with(|draft| bind_role(draft, at, &role))
        })
    });
    choices.collect()
}

fn first_use(draft: &Draft, word: &str) -> Option<usize> {
    draft.steps.iter().position(|step| step.acts.iter().any(|act| mentions(act, word)))
}

/// Names a server by its role from step `at` on.
fn bind_role(draft: &mut Draft, at: usize, ServerRole { word, name, part }: &ServerRole) {
    let binds = || draft.steps.iter().flat_map(|step| &step.bind);
    let names = std::iter::once((*name).to_owned()).chain((2..).map(|n| format!("{name}{n}")));
    let name = names.into_iter().find(|name| binds().all(|bind| verb(bind) != name));
    let name = name.expect("the sequence of names is infinite");
    let before = draft.steps.clone();
    // A step binds its names after its conditions are met, so the conditions cannot use them.
    let mut when = std::mem::take(&mut draft.steps[at].when);
    when.iter_mut().for_each(|line| rename(line, word, &part.to_string()));
    let later = draft.steps[at..].iter_mut().flat_map(|step| step.lines_mut());
    later.for_each(|line| rename(line, word, &format!("${name}")));
    draft.steps[at].when = when;
    if draft.steps != before {
        draft.steps[at].bind.push(format!("{name} = {part}"));
    }
}
