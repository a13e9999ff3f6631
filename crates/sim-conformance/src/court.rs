//! What every rule of conduct works with: the step, and the place for its verdict.

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, Hash};
use std::sync::Arc;

use rustc_hash::FxBuildHasher;
use seedlog::event::Event;
use seedlog::machine::{Effect, Input};
use seedlog::message::{Request, Response};
use seedlog::time::{Duration, Instant, Now};
use seedlog_sim_check::{Check, Checkers};
use seedlog_sim_cluster::scenario::Scenario;

/// One step of one process. Rules see the process as it is after it.
pub struct Step<'a> {
    pub scenario: &'a Scenario,
    /// By the process's own clocks.
    pub now: Now,
    pub input: &'a Input,
    pub effects: &'a [Effect],
    /// Whether to look at the whole state, and not only at what the step has done.
    pub is_audit: bool,
    /// The requests whose turn has come in it.
    pub begun: Vec<Arc<Request>>,
    pub answers: Vec<Answer<'a>>,
    /// If the input is a response: to which request of this process.
    pub asked: Option<Arc<Request>>,
    /// The longest time that a call has taken which ends in it, polls aside.
    pub longest_call: Duration,
    /// At an audit.
    pub logs_on_disk: usize,
}

/// An answer that a step gives.
pub struct Answer<'a> {
    pub request: Arc<Request>,
    pub response: &'a Response,
    /// Since the request's turn came; none if that was in this step.
    pub waited: Option<Duration>,
}

impl<'a> Step<'a> {
    pub fn new(
        scenario: &'a Scenario,
        now: Now,
        input: &'a Input,
        effects: &'a [Effect],
        is_audit: bool,
    ) -> Self {
        let (begun, answers, longest_call) = (Vec::new(), Vec::new(), Duration::ZERO);
        Step {
            scenario,
            now,
            input,
            effects,
            is_audit,
            begun,
            answers,
            asked: None,
            logs_on_disk: 0,
            longest_call,
        }
    }

    pub fn notes(&self) -> impl Iterator<Item = &'a Event> {
        self.effects
            .iter()
            .filter_map(|it| if let Effect::Note(event) = it { Some(event) } else { None })
    }

    /// Whether a broker may open logs or change roles in it.
    pub fn applies_metadata(&self) -> bool {
        self.notes()
            .any(|note| matches!(note, Event::MetadataApplied { .. } | Event::Registered { .. }))
    }

    pub fn sent(&self) -> impl Iterator<Item = &'a Request> {
        self.effects.iter().filter_map(|it| {
            if let Effect::Send { request, .. } = it { Some(&**request) } else { None }
        })
    }

    /// A request of this process, and the response that it gets in this step.
    pub fn heard(&self) -> Option<(&Request, &'a Response)> {
        let Input::Response { response, .. } = self.input else { return None };
        Some((self.asked.as_ref()?, response))
    }

    /// Whether that very request is its input.
    pub fn brings(&self, request: &Arc<Request>) -> bool {
        matches!(self.input, Input::Request { request: it, .. } if Arc::ptr_eq(it, request))
    }

    /// The answer to a request whose turn has come in this step, unless it waits.
    pub fn answer_to(&self, request: &Arc<Request>) -> Option<&'a Response> {
        let mut at_once = self.answers.iter().filter(|answer| answer.waited.is_none());
        at_once.find(|answer| Arc::ptr_eq(&answer.request, request)).map(|answer| answer.response)
    }
}

pub struct Court<'a> {
    pub name: &'a str,
    pub checkers: &'a mut Checkers,
    pub debts: &'a mut Debts,
}

impl Court<'_> {
    pub fn expect(&mut self, check: Check, holds: bool, words: impl FnOnce() -> String) {
        self.checkers.expect(check, holds, || format!("{} {}", self.name, words()));
    }

    /// At an audit: the process owes something. False once it has owed the same at all audits for
    /// longer than it may.
    pub fn may_owe(&mut self, what: impl Hash, limit: Duration) -> bool {
        let (debts, key) = (&mut *self.debts, FxBuildHasher.hash_one(what));
        let owed = debts.before.get(&key).map_or(Duration::ZERO, |owed| *owed + debts.passed);
        debts.now.insert(key, owed);
        owed <= limit + 2 * LONGEST
    }
}

/// Between two audits at least.
const SHORTEST: Duration = Duration::from_millis(200);
/// What the time between two audits counts for at most: the process may have been paused.
const LONGEST: Duration = Duration::from_millis(500);

/// For how long a process has owed what, at the last audit and at this one.
#[derive(Clone, Default)]
pub struct Debts {
    before: BTreeMap<u64, Duration>,
    now: BTreeMap<u64, Duration>,
    audited: Instant,
    passed: Duration,
}

impl Debts {
    /// Begins an audit, if it is time for one.
    pub fn is_audit(&mut self, now: Instant) -> bool {
        let passed = now.since(self.audited);
        if passed >= SHORTEST {
            self.before = std::mem::take(&mut self.now);
            (self.audited, self.passed) = (now, passed.min(LONGEST));
        }
        passed >= SHORTEST
    }
}
