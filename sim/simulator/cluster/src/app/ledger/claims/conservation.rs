//! Invariant L1: money is neither created nor lost.

use std::collections::BTreeMap;
use std::sync::Arc;

use seedlog::client::app::ledger::EXTERNAL;
use seedlog::client::app::ledger::format::Action;
use seedlog::event::Event;
use seedlog::time::Instant;
use seedlog_invariants::{Invariant, Visible};

use crate::app::ledger::posted::{LedgerReader, Posted};

/// The maximum number of changes in a violation message.
const MAX_REPORTED: usize = 8;

/// At every consistent cut, the balances add up to the deposits minus the spends.
///
/// With postings, a cut is a point at which no transaction is partly visible. With a store, a cut
/// follows each atomic update. If balances are overwritten, updates are not atomic, and a cut is a
/// point at which no transfer is half done.
#[derive(Clone)]
pub struct Conservation {
    reader: LedgerReader,
    /// The sum of all accounts, including the external account.
    sum: i64,
    /// Transfers that have updated only one account so far, with that account.
    halves: BTreeMap<Arc<str>, Arc<str>>,
    /// The changes since the last cut.
    since: Vec<Posted>,
    judged: u64,
}

impl Conservation {
    pub fn new(reader: LedgerReader) -> Self {
        Conservation { reader, sum: 0, halves: BTreeMap::new(), since: Vec::new(), judged: 0 }
    }

    fn on_posting(&mut self, posted: &Posted) {
        if self.since.len() < MAX_REPORTED {
            self.since.push(posted.clone());
        }
        if !posted.overwrites {
            self.sum += posted.changed;
            return;
        }
        // Deposits and spends are counted on the customer's account, so overwriting the external
        // balance moves no money.
        if &*posted.account == EXTERNAL {
            return;
        }
        self.sum += posted.changed;
        match &posted.action {
            Some(Action::Fund { .. } | Action::Spend { .. }) => self.sum -= posted.delta,
            Some(Action::Transfer { .. }) => self.half(posted),
            Some(Action::Credit { .. }) | None => {}
        }
    }

    fn half(&mut self, posted: &Posted) {
        let Posted { request, account, .. } = posted;
        let other = self.halves.remove(request).filter(|other| other != account);
        if other.is_none() {
            self.halves.insert(Arc::clone(request), Arc::clone(account));
        }
    }

    /// Checks the sum at a cut.
    fn judge(&mut self) -> Result<(), String> {
        self.judged += 1;
        let since = std::mem::take(&mut self.since);
        if self.sum == 0 {
            return Ok(());
        }
        let verb = if self.sum > 0 { "created" } else { "lost" };
        let since: Vec<String> = since
            .iter()
            .map(|posted| format!("{posted} changed {} by {:+}", posted.account, posted.changed))
            .collect();
        Err(format!(
            "an amount of {} was {verb}: the balances add up to {:+}, not 0, after {}",
            self.sum.abs(),
            self.sum,
            if since.is_empty() { "no posting".to_owned() } else { since.join("; ") }
        ))
    }
}

impl Invariant for Conservation {
    common_methods!(Conservation, Conservation);

    fn visible(&mut self, visible: &Visible<'_>) -> Result<(), String> {
        if let Some(posted) = self.reader.visible(visible) {
            self.on_posting(&posted);
        }
        Ok(())
    }

    fn noted(&mut self, event: &Event, at: Instant) -> Result<(), String> {
        let posted = self.reader.noted(event, at);
        posted.iter().for_each(|posted| self.on_posting(posted));
        if posted.is_empty() || !self.halves.is_empty() {
            return Ok(());
        }
        self.judge()
    }

    fn cut(&mut self) -> Result<(), String> {
        // Changes by a store were checked when they were applied.
        if self.since.is_empty() || !self.halves.is_empty() {
            return Ok(());
        }
        self.judge()
    }

    fn ended(&mut self) -> Result<(), String> {
        self.judge()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::app::ledger::testing::{Harness, fund, reader, spend, transfer};

    fn harness() -> Harness<Conservation> {
        let mut harness = Harness::new(Conservation::new(reader()));
        harness.submits("f", fund("a", 100));
        harness.submits("s", spend("a", 60, None));
        harness.submits("t", transfer("a", "b", 10));
        harness
    }

    #[test]
    fn l1_money_that_is_missing_only_temporarily() {
        let mut harness = harness();
        for (account, delta) in [(EXTERNAL, -100), ("a", 100)] {
            assert_eq!(harness.posts("f", account, delta), Ok(()));
        }
        assert_eq!(harness.invariant.cut(), Ok(()));
        assert_eq!(harness.posts("s", "a", -60), Ok(()));
        let mut repaired = harness.invariant.clone();
        let expected = "an amount of 60 was lost: the balances add up to -60, not 0, after \
                        request s (spends 60 from a; at postings-0 offset 5, visible since \
                        6.000s) changed a by -60";
        assert_eq!(harness.invariant.cut(), Err(expected.into()));
        assert_eq!(harness.posts("s", EXTERNAL, 60), Ok(()));
        assert_eq!(harness.invariant.cut(), Ok(()));
        assert_eq!(harness.invariant.ended(), Ok(()), "a check only at the end would miss it");
        // Without a cut in between, the difference is not observable.
        repaired.sum += 60;
        assert_eq!(repaired.cut(), Ok(()));
    }

    #[test]
    fn l1_an_unbalanced_store_update() {
        let mut harness = harness();
        assert_eq!(harness.applies("x1", "f", &[(EXTERNAL, -100, -100), ("a", 100, 100)]), Ok(()));
        assert!(harness.applies("x1", "t", &[("a", -10, 90)]).is_err());
        assert_eq!(harness.applies("x1", "t", &[("b", 10, 10)]), Ok(()));
        assert_eq!(harness.invariant.judged(), Some(3));
    }

    #[test]
    fn l1_an_overwritten_balance() {
        let mut harness = harness();
        assert_eq!(harness.puts("x1", "f", ("a", 100, 100)), Ok(()));
        assert_eq!(harness.puts("x1", "f", (EXTERNAL, -100, -100)), Ok(()));
        assert_eq!(harness.puts("x1", "t", ("a", -10, 90)), Ok(()));
        assert_eq!(harness.puts("x1", "t", ("b", 10, 10)), Ok(()));
        // The request read 100, the balance before the transfer.
        assert!(harness.puts("x2", "s", ("a", -50, 40)).is_err());
    }
}
