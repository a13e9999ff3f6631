//! Searches an input that has outputs, for one topic or route.

use std::collections::VecDeque;

use seedlog_runner::Flow;

use crate::input::{Candidate, Encoding};
use crate::log::Log;
use crate::recorded::ORIGIN;
use crate::text::{distinct, regex};

/// The number of inputs in a run.
pub const COUNT: usize = 20;
/// The origins of the candidates that are not guessed.
pub const OPTION: &str = "--value";
pub const TYPED: &str = "your record";
/// The runs without a hint that have tried the likely inputs.
const LIKELY_RUNS: usize = 2;
/// A run has two inputs of each type.
const MAX_TYPES: usize = COUNT / 2;
const MAX_RETRIES_OF_TYPE: usize = 2;

#[derive(Clone, Debug)]
pub struct Proposal {
    pub candidate: Candidate,
    pub value: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Outputs {
    None,
    WithoutTokens,
    ForSome,
    ForAll,
}

/// A proposal that was sent alone, with its result.
pub struct Attempt {
    pub proposal: Proposal,
    pub outputs: Outputs,
    pub error: Option<String>,
    pub last_line: Option<String>,
    pub flow: Flow,
    pub lacks_row: bool,
}

pub struct Feed {
    /// A value of `input` or of `input-http`.
    pub origin: String,
    /// What the next run sends, in turn. It is empty after the search has failed.
    pub current: Vec<Proposal>,
    pub best: Option<Attempt>,
    /// The runs that gave no hint of a valid input.
    pub failures: usize,
    pub is_settled: bool,
    /// The encodings of its first candidates.
    pub guessed_encodings: Vec<Encoding>,
    candidates: Vec<Candidate>,
    waiting: VecDeque<Proposal>,
    /// Whether the current proposals are records of different types, which are all kept.
    pub is_mixed: bool,
    /// Whether an output has led to the current proposal.
    has_hint: bool,
}

fn proposals(candidate: &Candidate) -> Vec<Proposal> {
    let values = candidate.values().into_iter();
    values.map(|value| Proposal { candidate: candidate.clone(), value }).collect()
}

impl Proposal {
    fn has_type_of(&self, other: &Proposal) -> bool {
        self.candidate.event_type == other.candidate.event_type
    }

    pub fn is_same(&self, other: &Proposal) -> bool {
        self.value == other.value && self.candidate.encoding == other.candidate.encoding
    }
}

impl Feed {
    pub fn new(origin: &str, candidates: &[Candidate]) -> Feed {
        // An unusual form of a likely candidate ranks with the usual form of a less likely one.
        let mut by_rank = std::collections::BTreeMap::new();
        for (rank, candidate) in candidates.iter().enumerate() {
            for (form, proposal) in proposals(candidate).into_iter().enumerate() {
                by_rank.insert([(rank + 1) * (form + 1), rank], proposal);
            }
        }
        let mut waiting: VecDeque<Proposal> = VecDeque::new();
        for proposal in by_rank.into_values() {
            if !waiting.iter().any(|known| known.is_same(&proposal)) {
                waiting.push_back(proposal);
            }
        }
        Feed {
            origin: origin.into(),
            current: waiting.pop_front().into_iter().collect(),
            best: None,
            failures: 0,
            is_settled: false,
            guessed_encodings: distinct(candidates.iter().map(|first| first.encoding.clone())),
            candidates: candidates.to_vec(),
            waiting,
            is_mixed: false,
            has_hint: false,
        }
    }

    /// Starts the search again with other candidates.
    pub fn replace_candidates(&mut self, candidates: &[Candidate]) {
        let guessed_encodings = std::mem::take(&mut self.guessed_encodings);
        *self = Feed { guessed_encodings, ..Feed::new(&self.origin, candidates) };
    }

    pub fn restart(&mut self) {
        self.replace_candidates(&self.candidates.clone());
    }

    /// Returns whether an input was sent, or the user's record could not be.
    pub fn was_tried(&self) -> bool {
        self.best.is_some() || self.is_typed()
    }

    /// Returns whether only unlikely guesses remain.
    pub fn is_guessing(&self) -> bool {
        self.best.is_some()
            && self.failures >= LIKELY_RUNS
            && !(self.has_hint || self.works() || self.is_typed())
    }

    pub fn is_typed(&self) -> bool {
        self.candidates.iter().any(|candidate| candidate.origin == TYPED)
    }

    /// Returns the best input, unless it is a guess that has had no output.
    pub fn kept(&self) -> Option<&Proposal> {
        self.likeliest().filter(|proposal| {
            let origin = proposal.candidate.origin.as_str();
            // Unless the application reads this topic, a recorded record may be one of its outputs.
            let is_recorded_input = origin == ORIGIN && self.best.is_some();
            self.outputs() > Outputs::None || [OPTION, TYPED].contains(&origin) || is_recorded_input
        })
    }

    /// Returns the types that the user's tests have sent, and that the test file lacks.
    pub fn omitted_types(&self) -> Vec<&str> {
        let mut types = distinct(self.candidates.iter().filter_map(|it| it.event_type.as_deref()));
        types.retain(|name| {
            self.current.iter().all(|kept| kept.candidate.event_type.as_deref() != Some(name))
        });
        types
    }

    pub fn likeliest(&self) -> Option<&Proposal> {
        self.best.as_ref().map(|best| &best.proposal).or(self.current.first())
    }

    pub fn is_http(&self) -> bool {
        self.origin.contains(' ')
    }

    /// Returns the topic without its partitions, or the route without its query.
    pub fn name(&self) -> &str {
        self.origin.split(if self.is_http() { '?' } else { ':' }).next().unwrap_or("")
    }

    pub fn outputs(&self) -> Outputs {
        self.best.as_ref().map_or(Outputs::None, |best| best.outputs)
    }

    pub fn works(&self) -> bool {
        self.outputs() >= Outputs::ForSome
    }

    /// Makes a proposal the current one, if it is among those that wait.
    pub fn prefer(&mut self, proposal: &Proposal) {
        if let Some(waiting) = self.waiting.iter_mut().find(|known| known.is_same(proposal)) {
            std::mem::swap(waiting, &mut self.current[0]);
        }
    }

    /// Ends the search with the best input so far.
    pub fn settle(&mut self) {
        self.is_settled = true;
        self.is_mixed = false;
        let best = self.best.iter().filter(|_| self.works());
        self.current = best.map(|best| best.proposal.clone()).collect();
    }

    /// Goes on to the next proposals. An application that survives bad inputs gets several at once.
    pub fn advance(&mut self, survives: bool) {
        self.failures += 1;
        self.has_hint = false;
        let Some(next) = self.waiting.pop_front() else { return self.settle() };
        let encoding = next.candidate.encoding.clone();
        self.current = vec![next];
        self.waiting.retain(|proposal| {
            let fits = survives
                && self.current.len() < COUNT / 2
                && proposal.candidate.encoding == encoding;
            self.current.extend(fits.then(|| proposal.clone()));
            !fits
        });
    }

    /// Returns the recorded inputs that can be in one file with the best one. A topic has one
    /// schema, and a line of samples cannot have bytes in its key or its headers.
    fn mixable(&self) -> Vec<Proposal> {
        let Some(best) = self.likeliest().map(|best| &best.candidate) else { return Vec::new() };
        let can_be_mixed = |candidate: &Candidate| {
            let Encoding { key, headers, schema, .. } = &candidate.encoding;
            let has_bytes = key.iter().chain(headers).any(|template| template.contains("{hex:"));
            candidate.event_type.is_some() && *schema == best.encoding.schema && !has_bytes
        };
        let others = self.candidates.iter().filter(|it| can_be_mixed(best) && can_be_mixed(it));
        others.flat_map(proposals).collect()
    }

    /// Goes on with the best input and one record of each other type, if the tests had any.
    fn add_other_types(&mut self) {
        self.settle();
        self.waiting.clear();
        for proposal in self.mixable() {
            let same_type = |other: &&Proposal| other.has_type_of(&proposal);
            if !self.current.iter().any(|it| same_type(&it)) && self.current.len() < MAX_TYPES {
                self.current.push(proposal);
            } else if self.waiting.iter().filter(same_type).count() < MAX_RETRIES_OF_TYPE {
                self.waiting.push_back(proposal);
            }
        }
        self.is_mixed = self.current.len() > 1;
        self.is_settled = !self.is_mixed;
    }

    /// Replaces or removes the types without outputs, until all that remain work together.
    fn keep_delivered_types(&mut self, flow: &Flow) {
        let period = self.current.len();
        let is_delivered = |index| flow.delivered.iter().any(|position| position % period == index);
        let mut failed = Vec::from_iter((1..period).filter(|index| !is_delivered(*index)));
        // The first of them may have kept the application from reading the others.
        if flow.delivered.range(period..).next().is_none() {
            failed.truncate(1);
        }
        self.is_settled = failed.is_empty();
        for index in failed.into_iter().rev() {
            let next = self.waiting.iter().position(|it| it.has_type_of(&self.current[index]));
            match next.and_then(|next| self.waiting.remove(next)) {
                Some(next) => self.current[index] = next,
                None => drop(self.current.remove(index)),
            }
        }
        if self.current.len() == 1 || (self.is_settled && !is_delivered(0)) {
            self.settle();
        }
    }

    pub fn update(&mut self, flow: &Flow, log: &Log, survives: bool) {
        if self.is_mixed {
            return self.keep_delivered_types(flow);
        }
        let [sent] = &self.current.clone()[..] else { return self.choose(flow, survives) };
        // A route that leads to no record has nothing to do with Kafka.
        let is_unrelated = self.is_http() && flow.results.is_empty() && log.error().is_none();
        let outputs = match flow.delivered.len() {
            _ if !flow.has_outputs() || (self.is_http() && flow.results.is_empty()) => {
                Outputs::None
            }
            0 => Outputs::WithoutTokens,
            // A run with windows sends each input twice, and the last windows stay open.
            count if count < flow.sent.min(COUNT) => Outputs::ForSome,
            _ => Outputs::ForAll,
        };
        let is_better = outputs > self.outputs();
        if self.best.is_none() || is_better {
            let error = log.error().or_else(|| flow.refusals.first().cloned());
            let lacks_row = log.lacks_row();
            self.best = Some(Attempt {
                proposal: sent.clone(),
                outputs,
                error,
                last_line: log.0.lines().next_back().map(str::to_owned),
                flow: flow.clone(),
                lacks_row,
            });
        }
        // A run may end before a slow application has handled all inputs.
        let is_sufficient = outputs >= Outputs::ForSome && 2 * flow.delivered.len() >= COUNT;
        let is_closed =
            flow.refusals.iter().any(|response| regex!(r"\b(30\d|40[1345])\b").is_match(response));
        if is_sufficient {
            self.add_other_types();
        } else if is_closed || (is_unrelated && flow.has_outputs()) {
            self.settle();
        } else {
            self.advance(survives);
            if outputs == Outputs::WithoutTokens
                && is_better
                && sent.candidate.encoding.key.is_none()
            {
                let mut keyed = sent.clone();
                keyed.candidate.encoding.key = Some("{token}".into());
                self.waiting.push_front(keyed);
            }
        }
    }

    /// Keeps the proposal with the most outputs, which the next run confirms.
    fn choose(&mut self, flow: &Flow, survives: bool) {
        let period = self.current.len();
        let deliveries = |index: &usize| {
            flow.delivered
                .range(..2 * period)
                .filter(|position| *position % period == *index)
                .count()
        };
        let mut ranked: Vec<usize> = (0..period).filter(|index| deliveries(index) > 0).collect();
        ranked.sort_by_key(|index| std::cmp::Reverse(deliveries(index)));
        let Some(best) = ranked.first() else { return self.advance(survives) };
        for index in ranked[1..].iter().rev() {
            self.waiting.push_front(self.current[*index].clone());
        }
        self.current = vec![self.current[*best].clone()];
        self.has_hint = true;
    }
}
