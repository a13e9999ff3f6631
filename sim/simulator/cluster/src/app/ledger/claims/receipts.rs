//! Invariant A2 for a ledger: every request gets a receipt that reports correctly whether the
//! request was applied.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use seedlog::client::app::ledger::format::{Action, LedgerRequest, Receipt};
use seedlog::client::app::ledger::{EXTERNAL, TRANSIT};
use seedlog::event::Event;
use seedlog::ids::Offset;
use seedlog::time::Instant;
use seedlog_invariants::{Invariant, Values, Visible};

use crate::app::ledger::posted::{LedgerReader, Posted};

/// The guarantees of a ledger's receipts.
#[derive(Clone)]
pub struct ReceiptGuarantees {
    /// The ledger's consumer group. Its committed offsets show which requests have been processed.
    pub group: Arc<str>,
    /// How far an account may be overdrawn.
    pub limit: i64,
    /// Whether a request can have at most one accepting receipt.
    pub once: bool,
}

/// Checks that every request gets a receipt, and that the receipt accepts the request if and only
/// if it was applied. A valid request may be rejected only if its account or funding had too little
/// money at some time after the request was sent.
#[derive(Clone)]
pub struct Receipts {
    reader: LedgerReader,
    requests: Values<LedgerRequest>,
    receipts: Values<Receipt>,
    guarantees: ReceiptGuarantees,
    by_id: BTreeMap<Arc<str>, RequestState>,
    balances: BTreeMap<Arc<str>, i64>,
    /// The remaining amount of each funding, by account and request id.
    left: BTreeMap<(Arc<str>, Arc<str>), i64>,
    /// For each account, the unapplied requests that it could have paid at all times since they
    /// were sent.
    payable: BTreeMap<Arc<str>, BTreeSet<Arc<str>>>,
    /// Requests with new receipts. They are checked at the next consistent cut (see
    /// [`Invariant::cut`]), when their postings are visible.
    unchecked: BTreeSet<Arc<str>>,
    /// The committed offset of each request partition.
    committed: BTreeMap<i32, Offset>,
    judged: u64,
}

/// A request and its observed outcome.
#[derive(Clone)]
struct RequestState {
    action: Action,
    /// The partition and offset of its latest copy.
    at: (i32, Offset),
    is_payable: bool,
    is_done: bool,
    accepted: u64,
    rejected: u64,
}

/// Returns the account and the funding that a request withdraws from, and the amount. Returns
/// `None` for a deposit.
fn withdrawal(action: &Action) -> Option<(&str, Option<&str>, i64)> {
    match action {
        Action::Spend { account, amount, funding } => Some((account, funding.as_deref(), *amount)),
        Action::Transfer { from, amount, .. } => Some((from, None, *amount)),
        Action::Fund { .. } | Action::Credit { .. } => None,
    }
}

/// Returns whether a request is valid. The ledger rejects invalid ones.
fn is_valid(action: &Action) -> bool {
    match action {
        Action::Fund { amount, .. }
        | Action::Spend { amount, .. }
        | Action::Credit { amount, .. } => *amount > 0,
        Action::Transfer { from, to, amount } => *amount > 0 && from != to,
    }
}

impl Receipts {
    pub fn new(
        reader: LedgerReader,
        requests: Values<LedgerRequest>,
        receipts: Values<Receipt>,
        guarantees: ReceiptGuarantees,
    ) -> Self {
        Receipts {
            reader,
            requests,
            receipts,
            guarantees,
            by_id: BTreeMap::new(),
            balances: BTreeMap::new(),
            left: BTreeMap::new(),
            payable: BTreeMap::new(),
            unchecked: BTreeSet::new(),
            committed: BTreeMap::new(),
            judged: 0,
        }
    }

    /// Returns whether the request can be paid now.
    fn can_pay(&self, action: &Action) -> bool {
        let Some((account, funding, amount)) = withdrawal(action) else { return is_valid(action) };
        let balance = self.balances.get(account).copied().unwrap_or(0);
        let left = funding.map(|id| {
            let key = (Arc::from(account), Arc::from(id));
            self.left.get(&key).copied().unwrap_or(0)
        });
        let is_covered = balance - amount >= -self.guarantees.limit;
        is_valid(action) && is_covered && left.is_none_or(|left| left >= amount)
    }

    fn on_request(&mut self, request: LedgerRequest, at: (i32, Offset)) {
        // The second half of a transfer is an internal request, and gets no receipt.
        if matches!(request.action, Action::Credit { .. }) {
            return;
        }
        let id: Arc<str> = request.id.into();
        if let Some(known) = self.by_id.get_mut(&id) {
            known.at = at;
            return;
        }
        let is_payable = self.can_pay(&request.action);
        if is_payable && let Some((account, ..)) = withdrawal(&request.action) {
            self.payable.entry(account.into()).or_default().insert(Arc::clone(&id));
        }
        let is_done = false;
        let accepted = 0;
        let rejected = 0;
        let action = request.action;
        self.by_id.insert(id, RequestState { action, at, is_payable, is_done, accepted, rejected });
    }

    fn on_posting(&mut self, posted: &Posted) {
        let Posted { request, account, delta, .. } = posted;
        if matches!(&**account, EXTERNAL | TRANSIT) {
            return;
        }
        *self.balances.entry(Arc::clone(account)).or_insert(0) += delta;
        if matches!(posted.action, Some(Action::Fund { .. })) {
            *self.left.entry((Arc::clone(account), Arc::clone(request))).or_insert(0) += delta;
        }
        if let Some(funding) = posted.funding.as_ref().filter(|_| *delta < 0) {
            *self.left.entry((Arc::clone(account), Arc::clone(funding))).or_insert(0) += delta;
        }
        if let Some(seen) = self.by_id.get_mut(request) {
            seen.is_done = true;
        }
        let Some(mut payable) = self.payable.remove(account) else { return };
        payable.remove(request);
        payable.retain(|id| {
            let still_payable = self.can_pay(&self.by_id[id].action);
            if !still_payable && let Some(seen) = self.by_id.get_mut(id) {
                seen.is_payable = false;
            }
            still_payable
        });
        self.payable.insert(Arc::clone(account), payable);
    }

    fn on_receipt(&mut self, receipt: Receipt, visible: &Visible<'_>) -> Result<(), String> {
        let id: Arc<str> = receipt.request.into();
        self.unchecked.insert(Arc::clone(&id));
        let Some(seen) = self.by_id.get_mut(&id) else { return Ok(()) };
        if !receipt.accepted {
            seen.rejected += 1;
            return Ok(());
        }
        seen.accepted += 1;
        if !self.guarantees.once || seen.accepted == 1 {
            return Ok(());
        }
        let Visible { topic, partition, record, .. } = visible;
        let offset = record.offset;
        Err(format!(
            "request {id} has a second accepting receipt, at {topic}-{partition} offset {offset}"
        ))
    }

    fn judge(&mut self, id: &str) -> Result<(), String> {
        self.judged += 1;
        let Some(seen) = self.by_id.get(id) else {
            return Err(format!("there is a receipt for request {id}, which was never sent"));
        };
        let RequestState { ref action, is_payable, is_done, accepted, rejected, .. } = *seen;
        if accepted > 0 && !is_done {
            return Err(format!("request {id} has an accepting receipt, but was not applied"));
        }
        if rejected == 0 || !is_payable {
            return Ok(());
        }
        let (account, change) = match (action, withdrawal(action)) {
            (_, Some((account, funding, amount))) => {
                let of = funding.map_or_else(String::new, |id| format!(", out of funding {id}"));
                (account, format!("withdraws {amount} from {account}{of}"))
            }
            (Action::Fund { account, amount }, None) => {
                (&**account, format!("deposits {amount} into {account}"))
            }
            (_, None) => return Ok(()),
        };
        let has = self.balances.get(account).copied().unwrap_or(0);
        Err(format!(
            "request {id} was rejected, but was payable the whole time since it was sent: it \
             {change}, and the balance is now {has}"
        ))
    }
}

impl Invariant for Receipts {
    common_methods!(Receipts, ExactlyOnce);

    fn visible(&mut self, visible: &Visible<'_>) -> Result<(), String> {
        if let Some(posted) = self.reader.visible(visible) {
            self.on_posting(&posted);
        }
        if let Some(Ok(request)) = self.requests.read(visible) {
            self.on_request(request, (visible.partition, visible.record.offset));
        }
        match self.receipts.expect(visible)? {
            Some(receipt) => self.on_receipt(receipt, visible),
            None => Ok(()),
        }
    }

    fn noted(&mut self, event: &Event, at: Instant) -> Result<(), String> {
        self.reader.noted(event, at).iter().for_each(|posted| self.on_posting(posted));
        if let Event::OffsetCommitted(note) = event
            && note.group == self.guarantees.group
            && note.topic == self.requests.topic
        {
            let committed = self.committed.entry(note.partition).or_insert(Offset::ZERO);
            *committed = (*committed).max(note.offset);
        }
        Ok(())
    }

    /// Checks the requests that received a receipt since the last cut.
    fn cut(&mut self) -> Result<(), String> {
        let unchecked = std::mem::take(&mut self.unchecked);
        unchecked.iter().try_for_each(|id| self.judge(id))
    }

    fn ended(&mut self) -> Result<(), String> {
        self.cut()?;
        for (id, seen) in &self.by_id {
            let (partition, offset) = seen.at;
            if self.committed.get(&partition).is_none_or(|committed| *committed <= offset) {
                continue;
            }
            self.judged += 1;
            let RequestState { is_done, accepted, rejected, .. } = *seen;
            if is_done && accepted == 0 {
                return Err(format!("request {id} was applied, but has no accepting receipt"));
            }
            if accepted + rejected == 0 {
                return Err(format!(
                    "request {id} at {}-{partition} offset {offset} has no receipt, although \
                     group {:?} has committed past it",
                    self.requests.topic, self.guarantees.group
                ));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use seedlog::client::app::format::Format;

    use super::*;
    use crate::app::ledger::testing::{Harness, fund, reader, requests, spend};

    fn harness() -> Harness<Receipts> {
        let receipts = Values::new("receipts", Format::json());
        let guarantees = ReceiptGuarantees { group: "ledger".into(), limit: 0, once: true };
        let mut harness = Harness::new(Receipts::new(reader(), requests(), receipts, guarantees));
        harness.submits("f", fund("a", 100));
        harness.submits("s", spend("a", 60, None));
        harness
    }

    fn receipt(harness: &mut Harness<Receipts>, id: &str, accepted: bool) -> Result<(), String> {
        let receipt = Receipt { request: id.into(), accepted };
        harness.visible("receipts", Format::json().encode(&receipt))?;
        harness.invariant.cut()
    }

    #[test]
    fn correct_receipts_pass() {
        let mut harness = harness();
        assert_eq!(receipt(&mut harness, "s", false), Ok(()), "before the funding");
        assert_eq!(harness.posts("f", "a", 100), Ok(()));
        assert_eq!(receipt(&mut harness, "f", true), Ok(()));
        harness.commits("ledger", 2);
        assert_eq!(harness.invariant.ended(), Ok(()));
        assert_eq!(harness.invariant.judged(), Some(4));
    }

    #[test]
    fn a2_a_receipt_that_contradicts_the_postings() {
        let mut harness = harness();
        let expected = "request f has an accepting receipt, but was not applied";
        assert_eq!(receipt(&mut harness.clone(), "f", true), Err(expected.into()));
        assert_eq!(harness.posts("f", "a", 100), Ok(()));
        let expected = "request f was rejected, but was payable the whole time since it was \
                        sent: it deposits 100 into a, and the balance is now 100";
        assert_eq!(receipt(&mut harness, "f", false), Err(expected.into()));
    }

    #[test]
    fn a2_a_receipt_without_a_request() {
        let expected = "there is a receipt for request x, which was never sent";
        assert_eq!(receipt(&mut harness(), "x", true), Err(expected.into()));
    }

    #[test]
    fn a2_a_rejection_of_a_payable_request() {
        let mut harness = harness();
        assert_eq!(harness.posts("f", "a", 100), Ok(()));
        harness.submits("t", spend("a", 60, None));
        let expected = "request t was rejected, but was payable the whole time since it was \
                        sent: it withdraws 60 from a, and the balance is now 100";
        assert_eq!(receipt(&mut harness.clone(), "t", false), Err(expected.into()));
        // Another request took the money before this one was decided.
        assert_eq!(harness.posts("s", "a", -60), Ok(()));
        assert_eq!(receipt(&mut harness, "t", false), Ok(()));
    }

    #[test]
    fn a2_a_missing_or_duplicate_receipt() {
        let mut harness = harness();
        assert_eq!(harness.posts("f", "a", 100), Ok(()));
        assert_eq!(receipt(&mut harness, "f", true), Ok(()));
        let expected = "request f has a second accepting receipt, at receipts-0 offset 4";
        assert_eq!(receipt(&mut harness.clone(), "f", true), Err(expected.into()));
        harness.commits("ledger", 1);
        assert_eq!(
            harness.invariant.clone().ended(),
            Ok(()),
            "the group has not reached the other request"
        );
        harness.commits("ledger", 2);
        let expected = "request s at requests-0 offset 1 has no receipt, although group \
                        \"ledger\" has committed past it";
        assert_eq!(harness.invariant.ended(), Err(expected.into()));
    }
}
