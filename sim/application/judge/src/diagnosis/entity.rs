//! Collects the reads, the writes and the commits for several related inputs.

use std::collections::BTreeSet;

use seedlog::collections::CollectTree as _;
use seedlog::time::Instant;

use super::{Fact, FactKind, RequestType, calls, timeline};
use crate::call::Call;
use crate::history::{Batch, Destination, History, StepResult};
use crate::tokens::token;

const MAX_FACTS: usize = 40;

/// The inputs of one entity, or others that have touched the same row.
pub struct Entity<'a> {
    pub history: &'a History,
    pub inputs: BTreeSet<usize>,
    /// Their calls, and the calls without a token in the same transactions.
    pub calls: Vec<&'a Call>,
}

impl<'a> Entity<'a> {
    /// `others` are further calls that concern it.
    pub fn new(
        history: &'a History,
        inputs: impl IntoIterator<Item = usize>,
        others: &[&Call],
    ) -> Entity<'a> {
        let known = inputs.into_iter().filter(|input| *input < history.inputs().len());
        let inputs: BTreeSet<usize> =
            known.flat_map(|input| history.entity_of(input)).collect_tree();
        let own = inputs.iter().flat_map(|input| history.calls_of(*input));
        let transactions: BTreeSet<u64> =
            own.chain(others.iter().copied()).map(|call| call.transaction).collect_tree();
        let calls = history.calls().iter().filter(|call| {
            transactions.contains(&call.transaction)
                && (!call.has_tokens()
                    || call.inputs.iter().chain(&call.returned).any(|input| inputs.contains(input)))
        });
        Entity { history, calls: calls.collect(), inputs }
    }

    pub fn batches(&self) -> impl Iterator<Item = &'a Batch> {
        self.inputs.iter().flat_map(|input| self.history.batches_of(*input))
    }

    fn facts_of(&self, input: usize) -> Vec<Fact> {
        let history = self.history;
        let trace = &history.inputs()[input];
        let token = token(input);
        let mut facts = Vec::from_iter(timeline::submission(trace, input));
        for fetch in &trace.fetches {
            let record = trace.records.iter().find(|record| record.partition.topic == fetch.topic);
            let origin =
                record.map_or(fetch.topic.to_string(), |record| record.partition.to_string());
            let text = format!("{} fetched input {token} from {origin}", fetch.by);
            facts.push(Fact {
                location: Some(fetch.topic.clone()),
                ..Fact::new(fetch.at, FactKind::Fetch, &fetch.by, text)
            });
        }
        for commit in trace.records.iter().flat_map(|record| history.commits_past(record)) {
            let text = format!(
                "{} committed offset {} of {}, past input {token}",
                commit.by, commit.offset, commit.of
            );
            facts.push(Fact {
                location: Some(commit.of.topic.clone()),
                request: Some(RequestType::Commit),
                ..Fact::new(commit.at, FactKind::Commit, &commit.by, text)
            });
        }
        facts.extend(history.batches_of(input).map(|batch| timeline::send(history, input, batch)));
        facts
    }

    /// Returns what happened until some time, with the faults.
    pub fn timeline(&self, until: Instant) -> Vec<Fact> {
        let history = self.history;
        let mut facts = Vec::new();
        for event in history.steps.events.iter().filter(|event| self.inputs.contains(&event.entity))
        {
            let destination =
                Destination::Topic(history.inputs()[event.entity].partition.topic.clone());
            facts.push(Fact::about(
                event.at,
                &destination,
                event.text.clone(),
                event.result != StepResult::Done,
            ));
        }
        facts.extend(self.inputs.iter().flat_map(|input| self.facts_of(*input)));
        facts.extend(calls::of_entity(&self.calls));
        let since = history.round_start(facts.iter().map(|fact| fact.at).min().unwrap_or(until));
        facts.extend(timeline::events(history, None).into_iter().filter(|fact| fact.at >= since));
        timeline::move_sends_before_kills(history, &mut facts);
        let mut facts = timeline::in_order(&facts);
        facts.retain(|fact| fact.at <= until);
        facts.dedup_by(|later, earlier| {
            let is_repeated = later.text == earlier.text
                && (later.kind == FactKind::Fetch || later.is_problem || later.at == earlier.at);
            earlier.times += usize::from(is_repeated && later.at != earlier.at);
            is_repeated
        });
        timeline::shorten(&mut facts, MAX_FACTS);
        facts
    }
}
