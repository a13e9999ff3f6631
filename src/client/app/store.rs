//! The external store. It handles one [`StoreRequest`] at a time, so each is atomic.
//!
//! It keeps all data in memory and never crashes in the middle of a request, because the
//! applications are under test and the store is not.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::defect::{Defect, Defects};
use crate::event::{ApplicationNote, AppliedChange, AppliedNote, Event};
use crate::machine::{Effect, Effects, Input, Machine};
use crate::message::store::{Apply, Change, Fence, StoreRequest, StoreResponse};
use crate::message::{Request, Response};
use crate::time::{Duration, Instant, Now};

/// The parameters for starting a store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreSetup {
    /// How long the store remembers the ids of applied requests.
    pub processed_ttl: Duration,
    pub defects: Defects,
}

impl Default for StoreSetup {
    /// Keeps ids for one day, which is far longer than any client retries a request.
    fn default() -> Self {
        StoreSetup { processed_ttl: Duration::from_secs(86_400), defects: Defects::NONE }
    }
}

/// The id retention with `Defect::DedupeKeyExpiry`. It is deliberately too short.
const DEFECTIVE_TTL: Duration = Duration::from_secs(2);

/// A store process.
#[derive(Clone, Debug)]
pub struct Store {
    setup: Arc<StoreSetup>,
    numbers: BTreeMap<Arc<str>, i64>,
    /// For each request id: when it was processed, and whether it was applied.
    processed: BTreeMap<Arc<str>, (Instant, bool)>,
    /// The latest token issued for each scope.
    fences: BTreeMap<Arc<str>, i64>,
}

impl Store {
    #[must_use]
    pub fn start(setup: &Arc<StoreSetup>) -> Self {
        Store {
            setup: Arc::clone(setup),
            numbers: BTreeMap::new(),
            processed: BTreeMap::new(),
            fences: BTreeMap::new(),
        }
    }

    fn serve(&mut self, now: Instant, request: &StoreRequest, out: &mut Effects) -> StoreResponse {
        match request {
            StoreRequest::Get { key } => StoreResponse::Value(self.numbers.get(key).copied()),
            StoreRequest::Put { request, by, key, value, fence } => {
                if !self.admits(fence.as_ref()) {
                    return StoreResponse::Fenced;
                }
                let delta = value.wrapping_sub(self.number(key));
                let change = Change { key: Arc::clone(key), delta, floor: None };
                self.change(request, by, true, &[change], out);
                StoreResponse::Done
            }
            StoreRequest::Apply(apply) => self.apply(now, apply, out),
            StoreRequest::Tokens { scopes } => {
                let newest = |scope: &Arc<str>| self.fences.get(scope).copied().unwrap_or(0);
                StoreResponse::Tokens(scopes.iter().map(newest).collect())
            }
            StoreRequest::Claim { fences } => {
                StoreResponse::Claimed(fences.iter().map(|fence| self.claim(fence)).collect())
            }
        }
    }

    fn apply(&mut self, now: Instant, apply: &Apply, out: &mut Effects) -> StoreResponse {
        if !self.admits(apply.fence.as_ref()) {
            return StoreResponse::Fenced;
        }
        match apply.once.as_ref().and_then(|id| self.decided(now, id)) {
            Some(true) => return StoreResponse::Duplicate,
            // A rejected request must stay rejected, even if the balance is now sufficient.
            Some(false) => return StoreResponse::Refused,
            None => {}
        }
        let is_invalid = |(index, change): (usize, &Change)| {
            let before = self.number(&change.key);
            let mut same = apply.changes[..=index].iter().filter(|other| other.key == change.key);
            let fits = same.try_fold(before, |sum, other| sum.checked_add(other.delta)).is_some();
            let after = i128::from(before) + i128::from(change.delta);
            !fits || change.floor.is_some_and(|floor| after < floor.into())
        };
        let is_refused = apply.changes.iter().enumerate().any(is_invalid);
        if let Some(id) = &apply.once {
            self.processed.insert(Arc::clone(id), (now, !is_refused));
        }
        if is_refused {
            return StoreResponse::Refused;
        }
        StoreResponse::Applied(self.change(&apply.request, &apply.by, false, &apply.changes, out))
    }

    /// Returns whether the request with this id was applied (`true`) or rejected (`false`). Returns
    /// `None` if the id is unknown or has expired.
    fn decided(&self, now: Instant, id: &Arc<str>) -> Option<bool> {
        // An id must be kept for longer than its request can be retried, including all delivery
        // timeouts. KIP-854 applies the same rule to producer ids. The defect ignores this.
        let ttl = if self.setup.defects.has(Defect::DedupeKeyExpiry) {
            DEFECTIVE_TTL
        } else {
            self.setup.processed_ttl
        };
        let (at, is_applied) = self.processed.get(id)?;
        (now.since(*at) < ttl).then_some(*is_applied)
    }

    /// Issues the token if it is the next one in its scope. Returns whether it did.
    fn claim(&mut self, Fence { scope, token }: &Fence) -> bool {
        let newest = self.fences.get(scope).copied().unwrap_or(0);
        let is_next = *token == newest + 1;
        if is_next {
            self.fences.insert(Arc::clone(scope), *token);
        }
        is_next
    }

    /// Returns whether a request may write. If it has a token, that must be the latest one.
    fn admits(&self, fence: Option<&Fence>) -> bool {
        fence.is_none_or(|Fence { scope, token }| self.fences.get(scope) == Some(token))
    }

    fn number(&self, key: &Arc<str>) -> i64 {
        self.numbers.get(key).copied().unwrap_or(0)
    }

    /// Applies the changes, emits a note that names the requesting client, and returns the new
    /// values. `overwrites` means that the client set a value regardless of the old one.
    fn change(
        &mut self,
        request: &Arc<str>,
        by: &Arc<str>,
        overwrites: bool,
        changes: &[Change],
        out: &mut Effects,
    ) -> Vec<i64> {
        let mut noted = Vec::new();
        for Change { key, delta, .. } in changes {
            let number = self.numbers.entry(Arc::clone(key)).or_insert(0);
            // Only the difference that an overwrite makes can wrap.
            *number = number.wrapping_add(*delta);
            noted.push(AppliedChange { key: Arc::clone(key), delta: *delta, balance: *number });
        }
        let numbers = noted.iter().map(|change| change.balance).collect();
        let id = Arc::clone(request);
        let by = Arc::clone(by);
        let note = AppliedNote { id, by, overwrites, changes: noted.into() };
        out.note(Event::Application(Arc::new(ApplicationNote::Applied(note))));
        numbers
    }

    /// Checks internal invariants.
    ///
    /// # Panics
    /// Panics if an invariant is violated, which is a bug in this crate.
    pub fn check(&self) {
        assert!(self.fences.values().all(|token| *token >= 0), "tokens must not be negative");
    }
}

impl Machine for Store {
    fn step(&mut self, now: Now, input: Input, out: &mut Effects) {
        let Input::Request { from, correlation, request } = input else { return };
        // The store supports no other API.
        let Request::Store(request) = &*request else {
            return out.push(Effect::Close { conn: from });
        };
        let response = Arc::new(Response::Store(self.serve(now.mono, request, out)));
        out.push(Effect::Respond { to: from, correlation, response });
    }

    fn deadline(&self) -> Option<Instant> {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use StoreResponse::{Applied, Done, Duplicate, Fenced, Refused, Value};

    fn apply(id: &str, deltas: &[(&str, i64)], token: Option<i64>) -> StoreRequest {
        let change = |(key, delta): &(&str, i64)| Change {
            key: Arc::from(*key),
            delta: *delta,
            floor: Some(0),
        };
        StoreRequest::Apply(Apply {
            request: id.into(),
            by: "x1".into(),
            once: Some(id.into()),
            changes: deltas.iter().map(change).collect(),
            fence: token.map(|token| Fence { scope: "in-0".into(), token }),
        })
    }

    /// Returns the store's responses to these requests. Each request has a time in seconds.
    fn responses(defects: Defects, requests: &[(u64, StoreRequest)]) -> Vec<StoreResponse> {
        let mut store = Store::start(&Arc::new(StoreSetup { defects, ..StoreSetup::default() }));
        let serve = |(at, request): &(u64, StoreRequest)| {
            let now = Instant::ZERO + Duration::from_secs(*at);
            let response = store.serve(now, request, &mut Effects::new());
            store.check();
            response
        };
        requests.iter().map(serve).collect()
    }

    #[test]
    fn changes_are_made_together_or_not_at_all() {
        let requests = [
            (0, apply("fund", &[("a", 5)], None)),
            (0, apply("move", &[("a", -3), ("b", 3)], None)),
            (0, apply("too much", &[("b", 9), ("a", -9)], None)),
            (0, StoreRequest::Get { key: "b".into() }),
            (0, StoreRequest::Get { key: "c".into() }),
        ];
        let expected =
            [Applied([5].into()), Applied([2, 3].into()), Refused, Value(Some(3)), Value(None)];
        assert_eq!(responses(Defects::NONE, &requests), expected);
    }

    #[test]
    fn rejected_id_stays_rejected() {
        let spend = || apply("spend", &[("a", -5)], None);
        let requests = [(0, spend()), (1, apply("fund", &[("a", 9)], None)), (2, spend())];
        assert_eq!(responses(Defects::NONE, &requests), [Refused, Applied([9].into()), Refused]);
    }

    #[test]
    fn id_is_applied_once_unless_it_expires_too_early() {
        let requests = [(0, apply("x", &[("a", 5)], None)), (60, apply("x", &[("a", 5)], None))];
        assert_eq!(responses(Defects::NONE, &requests)[1], Duplicate);
        let expiring = responses(Defects::NONE.with(Defect::DedupeKeyExpiry), &requests);
        let forgets = cfg!(feature = "defects");
        assert_eq!(expiring[1] == Applied([10].into()), forgets);
    }

    #[test]
    fn only_the_latest_token_can_write_and_each_is_issued_once() {
        let fence = |token| Fence { scope: "in-0".into(), token };
        let claim = |token| StoreRequest::Claim { fences: [fence(token)].into() };
        let put = |token| StoreRequest::Put {
            request: "r".into(),
            by: "x1".into(),
            key: "a".into(),
            value: 7,
            fence: Some(fence(token)),
        };
        let given = |given| StoreResponse::Claimed([given].into());
        let tokens = StoreRequest::Tokens { scopes: ["in-0".into(), "in-1".into()].into() };
        let table = [
            (put(1), Fenced),
            (claim(2), given(false)),
            (put(0), Fenced),
            (claim(1), given(true)),
            (put(1), Done),
            (claim(1), given(false)),
            (claim(2), given(true)),
            (put(1), Fenced),
            (apply("x", &[("a", 1)], Some(1)), Fenced),
            (apply("x", &[("a", 1)], Some(2)), Applied([8].into())),
            (tokens, StoreResponse::Tokens([2, 0].into())),
        ];
        let requests = table.clone().map(|(request, _)| (0, request));
        let expected = table.map(|(_, response)| response);
        assert_eq!(responses(Defects::NONE, &requests), expected);
    }
}
