//! Invariant L2: no account falls below its limit.

use std::collections::BTreeMap;
use std::sync::Arc;

use seedlog::client::app::ledger::{EXTERNAL, TRANSIT};
use seedlog::event::Event;
use seedlog::time::Instant;
use seedlog_invariants::{Invariant, Visible};

use crate::app::ledger::posted::{LedgerReader, Posted, claim};

/// The minimum number of recent changes per account that are kept for violation messages.
const MIN_HISTORY: usize = 64;

/// Sums the changes of each account, independently of the balance in the store.
#[derive(Clone)]
pub struct NoOverdraft {
    reader: LedgerReader,
    limit: i64,
    accounts: BTreeMap<Arc<str>, LedgerAccount>,
    judged: u64,
}

#[derive(Clone, Default)]
struct LedgerAccount {
    balance: i64,
    /// The latest changes.
    posted: Vec<Posted>,
}

impl LedgerAccount {
    /// Describes the balance that the overdrawing request read, and the changes that it missed.
    fn explain(&self, last: &Posted) -> String {
        let read = last.read().filter(|_| last.overwrites);
        let seen = self.posted.iter().rposition(|posted| posted.left == read);
        let (seen, unseen) = match (read, seen) {
            (Some(_), Some(seen)) => (self.posted.get(seen), &self.posted[seen + 1..]),
            (Some(_), None) => (None, &self.posted[..]),
            (None, _) => (self.posted.last(), &[][..]),
        };
        let previous = read.unwrap_or(self.balance - last.delta);
        let left = seen.map_or_else(String::new, |seen| format!(", written by {seen}"));
        let changes: Vec<String> = unseen.iter().map(ToString::to_string).collect();
        let missed = if changes.is_empty() { "" } else { ", and missed " };
        format!("it acted on a balance of {previous}{left}{missed}{}", changes.join(" and "))
    }
}

impl NoOverdraft {
    pub fn new(reader: LedgerReader, limit: i64) -> Self {
        NoOverdraft { reader, limit, accounts: BTreeMap::new(), judged: 0 }
    }

    fn on_posting(&mut self, posted: &Posted) -> Result<(), String> {
        if matches!(&*posted.account, EXTERNAL | TRANSIT) {
            return Ok(());
        }
        self.judged += 1;
        let account = self.accounts.entry(Arc::clone(&posted.account)).or_default();
        account.balance += posted.delta;
        let balance = account.balance;
        let lowest = -self.limit;
        let holds = balance >= lowest || posted.delta > 0;
        let explanation = if holds { String::new() } else { account.explain(posted) };
        if account.posted.len() >= 2 * MIN_HISTORY {
            account.posted.drain(..MIN_HISTORY);
        }
        account.posted.push(posted.clone());
        if holds {
            return Ok(());
        }
        Err(format!(
            "{} is overdrawn: {posted} brings it to {balance} (limit {lowest}); {explanation}",
            posted.account
        ))
    }
}

impl Invariant for NoOverdraft {
    claim!(NoOverdraft, NoOverdraft);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::app::ledger::testing::{Harness, fund, reader, spend};

    fn harness() -> Harness<NoOverdraft> {
        let mut harness = Harness::new(NoOverdraft::new(reader(), 0));
        harness.submits("f", fund("a", 100));
        harness.submits("s", spend("a", 80, None));
        harness.submits("t", spend("a", 80, None));
        harness
    }

    #[test]
    fn l2_two_spends_that_have_read_the_same_balance() {
        let mut harness = harness();
        assert_eq!(harness.puts("x1", "f", ("a", 100, 100)), Ok(()));
        assert_eq!(harness.puts("x1", "s", ("a", -80, 20)), Ok(()));
        let explanation = "a is overdrawn: request t (spends 80 from a; by x2 at 6.000s) brings \
                           it to -60 (limit 0); it acted on a balance of 100, written by request \
                           f (deposits 100 into a; by x1 at 4.000s), and missed request s \
                           (spends 80 from a; by x1 at 5.000s)";
        assert_eq!(harness.puts("x2", "t", ("a", 0, 20)), Err(explanation.into()));
        assert_eq!(harness.invariant.judged(), Some(3));
    }

    #[test]
    fn l2_posting_overdraws_an_account() {
        let mut harness = harness();
        assert_eq!(harness.posts("f", "a", 100), Ok(()));
        assert_eq!(harness.posts("f", EXTERNAL, -100), Ok(()));
        assert_eq!(harness.posts("s", "a", -80), Ok(()));
        let explanation = "a is overdrawn: request t (spends 80 from a; at postings-0 offset 6, \
                           visible since 7.000s) brings it to -60 (limit 0); it acted on a \
                           balance of 20, written by request s (spends 80 from a; at postings-0 \
                           offset 5, visible since 6.000s)";
        assert_eq!(harness.posts("t", "a", -80), Err(explanation.into()));
    }

    #[test]
    fn rewriting_the_same_balance_is_not_a_second_spend() {
        let mut harness = harness();
        assert_eq!(harness.puts("x1", "f", ("a", 100, 100)), Ok(()));
        for delta in [-80, 0] {
            assert_eq!(harness.puts("x1", "s", ("a", delta, 20)), Ok(()));
        }
        assert_eq!(harness.invariant.judged(), Some(2));
    }
}
