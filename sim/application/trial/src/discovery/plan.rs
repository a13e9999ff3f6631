//! Decides which topics the next start of the application needs.

use std::collections::BTreeSet;

use seedlog::collections::CompactSort as _;

use super::choice::{Evidence, Given, has_topic};
use super::first_run::{FirstRun, TopicKind};
use crate::rules::{Rule, names};

/// Topics that the application asks for exist only at its next start.
pub const MAX_STARTS: usize = 3;

/// The topics of one start.
#[derive(Clone, Debug, Default)]
pub struct Plan {
    /// Those that get inputs if the application reads them, in this order.
    pub inputs: Vec<String>,
    /// The others that exist.
    pub declared: BTreeSet<String>,
    /// Those that the application may need in the list of all topics, without naming them.
    pub(super) checked: BTreeSet<String>,
}

impl Plan {
    pub fn first(given: &Given) -> Plan {
        Plan { inputs: given.inputs.clone().unwrap_or_default(), ..Plan::default() }
    }

    pub(super) fn has_topic(&self, name: &str) -> bool {
        has_topic(&self.inputs, name) || self.declared.contains(name)
    }

    /// Returns the next plan, if a run has lacked topics or inputs. `guess` returns likely names.
    pub fn next(
        &self,
        given: &Given,
        run: &FirstRun,
        guess: impl FnOnce() -> Vec<String>,
    ) -> Option<Plan> {
        let mut next = self.clone();
        let mut is_needed = false;
        let is_working = run.has_outputs() && run.exit.is_none();
        for (name, topic) in &run.topics {
            if topic.kind != TopicKind::Internal
                && !topic.requests.is_created
                && (topic.is_missing || run.reads(name))
            {
                next.declared.insert(name.clone());
                is_needed |= topic.is_missing && !(is_working && names::is_for_retries(name));
            }
        }
        // An application that exits at one missing topic may need further ones.
        let may_need_more =
            (is_needed && run.exit.is_some()) || (run.flows.is_empty() && run.may_use_pattern());
        let is_first = self.declared.is_empty();
        if may_need_more && is_first {
            let mut guesses = guess();
            guesses.retain(|name| !run.topics.contains_key(name) && !self.has_topic(name));
            is_needed |= !guesses.is_empty();
            if run.lists_all_topics && run.groups.is_empty() {
                next.checked.extend(
                    guesses.iter().filter(|name| Rule::RejectionName.matches(name)).cloned(),
                );
            }
            next.declared.extend(guesses);
        }
        if given.inputs.is_none() {
            next.inputs = possible_inputs(Evidence { given, run });
            let mut waiting = next.inputs.iter().filter(|name| run.flow(name).is_none());
            let has_exited_in_turn = run.exit.is_some() && !run.flows.is_empty();
            is_needed |= waiting.any(|name| {
                let is_retry = run.is_own_retry(name);
                if self.inputs.contains(name) {
                    has_exited_in_turn && !is_retry
                } else {
                    run.reads(name) || !is_retry
                }
            });
        }
        is_needed.then_some(next)
    }

    /// Returns this plan in the opposite order, because inputs of one topic may block the others.
    pub fn reversed(&self, run: &FirstRun) -> Plan {
        let mut plan = self.clone();
        if self.inputs.len() > 1 && self.inputs.iter().all(|value| !value.contains(':')) {
            plan.declared.extend(plan.inputs.extract_if(.., |name| !run.reads(name)));
            plan.inputs.reverse();
        }
        plan
    }
}

/// Some clients only ask for the metadata of a topic until it exists.
fn possible_inputs(evidence: Evidence<'_>) -> Vec<String> {
    let run = evidence.run;
    let possible = run.topics.iter().filter(|(name, topic)| {
        let is_unused = run.flows.is_empty() && !topic.is_written && !topic.requests.is_created;
        (run.reads(name) || topic.is_missing || is_unused)
            && !run.is_downstream(name)
            && evidence.known_role(name, topic).is_none()
    });
    let mut inputs: Vec<String> = possible.map(|(name, _)| name.clone()).collect();
    inputs.compact_sort_by_key(|name| {
        let topic = &run.topics[name];
        let has_failed = run.flow(name).is_some_and(|flow| !flow.has_outputs());
        [
            run.is_own_retry(name),
            has_failed,
            !topic.has_group(),
            topic.requests.is_compacted,
            Rule::RejectionName.matches(name),
        ]
    });
    inputs
}
