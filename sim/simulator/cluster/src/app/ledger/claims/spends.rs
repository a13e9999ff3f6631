//! Invariant L3: no request moves its money twice, and no funding pays for more than its amount.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;

use seedlog::client::app::ledger::EXTERNAL;
use seedlog::client::app::ledger::format::Action;
use seedlog::event::Event;
use seedlog::time::Instant;
use seedlog_invariants::{Invariant, Visible};

use crate::app::ledger::posted::{LedgerReader, Posted, claim};

/// Each request is applied at most once, no matter how often it is sent.
#[derive(Clone)]
pub struct NoDoubleSpend {
    reader: LedgerReader,
    /// The first change of each account by each request, separately for debits and credits.
    done: BTreeMap<(Arc<str>, Arc<str>, bool), Posted>,
    judged: u64,
}

impl NoDoubleSpend {
    pub fn new(reader: LedgerReader) -> Self {
        NoDoubleSpend { reader, done: BTreeMap::new(), judged: 0 }
    }

    fn on_posting(&mut self, posted: &Posted) -> Result<(), String> {
        // The external account is exempt.
        if &*posted.account == EXTERNAL {
            return Ok(());
        }
        self.judged += 1;
        let Posted { request, account, delta, .. } = posted;
        match self.done.entry((Arc::clone(request), Arc::clone(account), *delta > 0)) {
            Entry::Vacant(entry) => {
                entry.insert(posted.clone());
                Ok(())
            }
            Entry::Occupied(first) => Err(format!(
                "request {request} ({}) was accepted twice: {account} was changed by {:+} {}, and \
                 by {delta:+} {}",
                posted.describe_request(),
                first.get().delta,
                first.get().origin,
                posted.origin
            )),
        }
    }
}

impl Invariant for NoDoubleSpend {
    claim!(NoDoubleSpend, NoDoubleSpend);
}

/// The spends that draw on a funding do not exceed its amount.
#[derive(Clone)]
pub struct FundingLimit {
    reader: LedgerReader,
    /// Keyed by account and by the request id of the funding.
    fundings: BTreeMap<(Arc<str>, Arc<str>), Funding>,
    judged: u64,
}

#[derive(Clone, Default)]
struct Funding {
    /// The deposit, or `None` if it has not been applied yet.
    deposit: Option<Posted>,
    spent: i64,
    draws: Vec<Posted>,
}

impl FundingLimit {
    pub fn new(reader: LedgerReader) -> Self {
        FundingLimit { reader, fundings: BTreeMap::new(), judged: 0 }
    }

    fn on_posting(&mut self, posted: &Posted) -> Result<(), String> {
        let Posted { request, account, delta, .. } = posted;
        if matches!(posted.action, Some(Action::Fund { .. })) && &**account != EXTERNAL {
            let key = (Arc::clone(account), Arc::clone(request));
            self.fundings.entry(key).or_default().deposit = Some(posted.clone());
        }
        let Some(id) = posted.funding.as_ref().filter(|_| *delta < 0) else { return Ok(()) };
        self.judged += 1;
        let funding = self.fundings.entry((Arc::clone(account), Arc::clone(id))).or_default();
        funding.spent -= delta;
        funding.draws.push(posted.clone());
        let Some(deposit) = &funding.deposit else {
            return Err(format!("{posted} draws on funding {id}, which {account} never had"));
        };
        if funding.spent <= deposit.delta {
            return Ok(());
        }
        let draws: Vec<String> = funding.draws.iter().map(ToString::to_string).collect();
        Err(format!(
            "funding {id} is overspent: it deposited {} into {account} ({}), but {} spent {} of it",
            deposit.delta,
            deposit.origin,
            draws.join(" and "),
            funding.spent
        ))
    }
}

impl Invariant for FundingLimit {
    claim!(FundingLimit, NoDoubleSpend);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::app::ledger::testing::{Harness, fund, reader, spend, transfer};

    #[test]
    fn l3_a_request_applied_by_two_processes() {
        let mut harness = Harness::new(NoDoubleSpend::new(reader()));
        harness.submits("s", spend("a", 40, None));
        assert_eq!(harness.puts("x1", "s", ("a", -40, 60)), Ok(()));
        assert_eq!(harness.puts("x1", "s", (EXTERNAL, 40, 40)), Ok(()));
        let expected = "request s (spends 40 from a) was accepted twice: a was changed by -40 by \
                        x1 at 2.000s, and by -40 by x2 at 4.000s";
        assert_eq!(harness.puts("x2", "s", ("a", -40, 20)), Err(expected.into()));
    }

    #[test]
    fn the_halves_of_a_transfer_are_not_duplicates() {
        let mut harness = Harness::new(NoDoubleSpend::new(reader()));
        harness.submits("t", transfer("a", "b", 40));
        for (account, delta) in [("a", -40), ("transit", 40), ("transit", -40), ("b", 40)] {
            assert_eq!(harness.posts("t", account, delta), Ok(()));
        }
        assert_eq!(harness.invariant.judged(), Some(4));
        assert!(harness.posts("t", "b", 40).is_err());
    }

    fn funded() -> Harness<FundingLimit> {
        let mut harness = Harness::new(FundingLimit::new(reader()));
        harness.submits("f", fund("a", 100));
        harness.submits("g", fund("a", 100));
        harness.submits("s", spend("a", 60, Some("f")));
        harness.submits("t", spend("a", 60, Some("f")));
        harness.submits("u", spend("a", 60, Some("g")));
        harness.submits("v", spend("b", 60, Some("f")));
        for (id, balance) in [("f", 100), ("g", 200)] {
            let changes = [(EXTERNAL, -100, -balance), ("a", 100, balance)];
            assert_eq!(harness.applies("x1", id, &changes), Ok(()));
        }
        harness
    }

    #[test]
    fn spends_of_different_fundings_do_not_add_up() {
        let mut harness = funded();
        assert_eq!(harness.applies("x1", "s", &[("a", -60, 140)]), Ok(()));
        assert_eq!(harness.applies("x1", "u", &[("a", -60, 80)]), Ok(()));
        assert_eq!(harness.invariant.judged(), Some(2));
    }

    #[test]
    fn l3_an_overspent_funding() {
        let mut harness = funded();
        assert_eq!(harness.applies("x1", "s", &[("a", -60, 140)]), Ok(()));
        let expected = "funding f is overspent: it deposited 100 into a (by x1 at 7.000s), but \
                        request s (spends 60 from a, out of funding f; by x1 at 9.000s) and \
                        request t (spends 60 from a, out of funding f; by x2 at 10.000s) spent \
                        120 of it";
        assert_eq!(harness.applies("x2", "t", &[("a", -60, 80)]), Err(expected.into()));
    }

    #[test]
    fn l3_a_funding_of_another_account() {
        let expected = "request v (spends 60 from b, out of funding f; by x1 at 9.000s) draws on \
                        funding f, which b never had";
        assert_eq!(funded().applies("x1", "v", &[("b", -60, 0)]), Err(expected.into()));
    }
}
