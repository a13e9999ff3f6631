//! The types that all conformance checks share: the step to check, and the context that records
//! violations.

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, Hash};
use std::sync::Arc;

use rustc_hash::FxBuildHasher;
use seedlog::event::Event;
use seedlog::machine::{Effect, Input};
use seedlog::message::{Request, Response};
use seedlog::time::{Duration, Instant, Now};
use seedlog_cluster::scenario::Scenario;
use seedlog_invariants::{Check, Checkers};

/// One step of one process. Checks see the state of the process after the step.
pub struct Step<'a> {
    pub scenario: &'a Scenario,
    /// The time on the process's own clocks.
    pub now: Now,
    pub input: &'a Input,
    pub effects: &'a [Effect],
    /// Whether to check the whole state, and not only the effects of the step.
    pub is_audit: bool,
    /// The requests that the process began to serve in this step.
    pub begun: Vec<Arc<Request>>,
    pub responses: Vec<SentResponse<'a>>,
    /// If the input is a response, the request that it belongs to.
    pub request: Option<Arc<Request>>,
    /// The longest duration among the calls that complete in this step, excluding polls.
    pub longest_call: Duration,
    /// The number of logs on disk. Set only in an audit.
    pub logs_on_disk: usize,
}

/// A response sent in a step, with its request.
pub struct SentResponse<'a> {
    pub request: Arc<Request>,
    pub response: &'a Response,
    /// The time since the process began to serve the request, or `None` if it began in this step.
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
        Step {
            scenario,
            now,
            input,
            effects,
            is_audit,
            begun: Vec::new(),
            responses: Vec::new(),
            request: None,
            logs_on_disk: 0,
            longest_call: Duration::ZERO,
        }
    }

    pub fn notes(&self) -> impl Iterator<Item = &'a Event> {
        self.effects
            .iter()
            .filter_map(|it| if let Effect::Note(event) = it { Some(event) } else { None })
    }

    /// Returns whether the step applies metadata, so that a broker may open logs or change roles.
    pub fn applies_metadata(&self) -> bool {
        self.notes()
            .any(|note| matches!(note, Event::MetadataApplied { .. } | Event::Registered { .. }))
    }

    pub fn sent(&self) -> impl Iterator<Item = &'a Request> {
        self.effects.iter().filter_map(|it| {
            if let Effect::Send { request, .. } = it { Some(&**request) } else { None }
        })
    }

    /// Returns the response received in this step, with its request.
    pub fn received(&self) -> Option<(&Request, &'a Response)> {
        let Input::Response { response, .. } = self.input else { return None };
        Some((self.request.as_ref()?, response))
    }

    /// Returns whether `request` is the step's input, compared by identity.
    pub fn is_input(&self, request: &Arc<Request>) -> bool {
        matches!(self.input, Input::Request { request: it, .. } if Arc::ptr_eq(it, request))
    }

    /// Returns the response to a request that began in this step, or `None` if it is delayed.
    pub fn response_to(&self, request: &Arc<Request>) -> Option<&'a Response> {
        let mut immediate = self.responses.iter().filter(|sent| sent.waited.is_none());
        immediate.find(|sent| Arc::ptr_eq(&sent.request, request)).map(|sent| sent.response)
    }
}

pub struct CheckContext<'a> {
    pub name: &'a str,
    pub checkers: &'a mut Checkers,
    pub obligations: &'a mut PendingObligations,
}

impl CheckContext<'_> {
    pub fn expect(&mut self, check: Check, holds: bool, text: impl FnOnce() -> String) {
        self.record(check, (!holds).then(text));
    }

    /// Is not generic, so that the many rules share its code.
    fn record(&mut self, check: Check, violation: Option<String>) {
        let holds = violation.is_none();
        let text = || format!("{} {}", self.name, violation.unwrap_or_default());
        self.checkers.expect(check, holds, text);
    }

    /// Records, in an audit, that obligation `key` is pending. Returns `false` once it has been
    /// pending in consecutive audits for longer than `limit` plus a tolerance.
    pub fn may_be_pending(&mut self, key: impl Hash, limit: Duration) -> bool {
        let obligations = &mut *self.obligations;
        let key = FxBuildHasher.hash_one(key);
        let pending = obligations
            .before
            .get(&key)
            .map_or(Duration::ZERO, |pending| *pending + obligations.passed);
        obligations.now.insert(key, pending);
        pending <= limit + 2 * MAX_COUNTED_INTERVAL
    }
}

/// The result of a probe or a model-based test. The error describes the difference from the model.
pub type CheckResult = Result<(), String>;

pub fn expect(holds: bool, message: &str) -> CheckResult {
    if holds { Ok(()) } else { Err(message.into()) }
}

/// The minimum time between two audits.
const MIN_AUDIT_INTERVAL: Duration = Duration::from_millis(200);
/// The most that one audit interval counts toward a limit, because the process may have been
/// paused.
const MAX_COUNTED_INTERVAL: Duration = Duration::from_millis(500);

/// How long each obligation of a process has been pending, as of the previous and the current
/// audit.
#[derive(Clone, Default)]
pub struct PendingObligations {
    before: BTreeMap<u64, Duration>,
    now: BTreeMap<u64, Duration>,
    audited: Instant,
    passed: Duration,
}

impl PendingObligations {
    /// Starts an audit if one is due, and returns whether it did.
    pub fn is_audit(&mut self, now: Instant) -> bool {
        let passed = now.since(self.audited);
        if passed >= MIN_AUDIT_INTERVAL {
            self.before = std::mem::take(&mut self.now);
            self.audited = now;
            self.passed = passed.min(MAX_COUNTED_INTERVAL);
        }
        passed >= MIN_AUDIT_INTERVAL
    }
}

/// The shortest and the longest backoff after a failure, where no setting determines it.
pub const ANY_BACKOFF: (Duration, Duration) = (Duration::from_millis(1), Duration::from_secs(5));

/// Returns whether two sequences have the same items, in any order.
pub fn is_permutation<T: Ord>(
    one: impl IntoIterator<Item = T>,
    other: impl IntoIterator<Item = T>,
) -> bool {
    let mut both = [Vec::from_iter(one), Vec::from_iter(other)];
    both.iter_mut().for_each(|items| items.sort_unstable());
    both[0] == both[1]
}
