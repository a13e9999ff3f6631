//! Invariant L1: the postings of a request match the request, and no money stays in transit.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use seedlog::client::app::ledger::format::Action;
use seedlog::client::app::ledger::{EXTERNAL, TRANSIT};
use seedlog::collections::CompactSort as _;
use seedlog_invariants::{Invariant, Visible};

use crate::app::ledger::posted::{LedgerReader, Posted};

/// An account and its change.
type Leg = (Arc<str>, i64);

/// A funding or a spend is posted in one atomic unit. A transfer has two: a debit to the transit
/// account, and then a credit from it.
///
/// Between transactions, each unit is complete or absent, and the second never appears without the
/// first. At the end of the run, all units are present.
#[derive(Clone)]
pub struct WholeUnits {
    reader: LedgerReader,
    /// The postings of requests that are only partly posted.
    open: BTreeMap<Arc<str>, Vec<Posted>>,
    /// Requests with postings since the last consistent cut.
    unchecked: BTreeSet<Arc<str>>,
    judged: u64,
}

/// Returns the expected postings of a request, grouped into units.
fn units(action: &Action) -> Vec<[Leg; 2]> {
    let leg = |account: &str, delta: i64| (Arc::from(account), delta);
    match action {
        Action::Fund { account, amount } => vec![[leg(EXTERNAL, -amount), leg(account, *amount)]],
        Action::Spend { account, amount, .. } => {
            vec![[leg(account, -amount), leg(EXTERNAL, *amount)]]
        }
        Action::Transfer { from, to, amount } => vec![
            [leg(from, -amount), leg(TRANSIT, *amount)],
            [leg(TRANSIT, -amount), leg(to, *amount)],
        ],
        Action::Credit { .. } => Vec::new(),
    }
}

/// Returns how many leading units the postings make up, or `None` if they match no such prefix.
fn count(units: &[[Leg; 2]], done: &[Posted]) -> Option<usize> {
    let mut done: Vec<Leg> =
        done.iter().map(|posted| (Arc::clone(&posted.account), posted.delta)).collect();
    done.compact_sort();
    (1..=units.len()).find(|count| {
        let mut expected = units[..*count].concat();
        expected.compact_sort();
        expected == done
    })
}

/// Formats postings for a violation message.
fn describe(done: &[Posted]) -> String {
    let each = done
        .iter()
        .map(|posted| format!("{:+} on {} {}", posted.delta, posted.account, posted.origin));
    each.collect::<Vec<String>>().join(", ")
}

impl WholeUnits {
    pub fn new(reader: LedgerReader) -> Self {
        WholeUnits { reader, open: BTreeMap::new(), unchecked: BTreeSet::new(), judged: 0 }
    }

    fn judge(&mut self, id: &str) -> Result<(), String> {
        let Some(done) = self.open.get(id) else { return Ok(()) };
        self.judged += 1;
        let Some(action) = done.iter().find_map(|posted| posted.action.as_ref()) else {
            return Err(format!(
                "request {id} was never sent, but has the postings {}",
                describe(done)
            ));
        };
        let units = units(action);
        match count(&units, done) {
            Some(whole) if whole == units.len() => {
                self.open.remove(id);
                Ok(())
            }
            Some(_) => Ok(()),
            None => Err(format!(
                "request {id} {}, but its postings are {}",
                done[0].describe_request(),
                describe(done)
            )),
        }
    }
}

impl Invariant for WholeUnits {
    common_methods!(WholeUnits, Conservation);

    fn visible(&mut self, visible: &Visible<'_>) -> Result<(), String> {
        if let Some(posted) = self.reader.visible(visible) {
            self.unchecked.insert(Arc::clone(&posted.request));
            self.open.entry(Arc::clone(&posted.request)).or_default().push(posted);
        }
        Ok(())
    }

    fn cut(&mut self) -> Result<(), String> {
        let unchecked = std::mem::take(&mut self.unchecked);
        unchecked.iter().try_for_each(|id| self.judge(id))
    }

    fn ended(&mut self) -> Result<(), String> {
        self.cut()?;
        match self.open.iter().next() {
            Some((id, done)) => Err(format!(
                "request {id} {}, but its second half is still missing at the end: its postings \
                 are {}",
                done[0].describe_request(),
                describe(done)
            )),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::app::ledger::testing::{Harness, fund, reader, spend, transfer};

    fn harness(legs: &[(&str, i64)]) -> Harness<WholeUnits> {
        let mut harness = Harness::new(WholeUnits::new(reader()));
        harness.submits("t", transfer("a", "b", 10));
        for (account, delta) in legs {
            assert_eq!(harness.posts("t", account, *delta), Ok(()));
        }
        harness
    }

    const DEBIT: [(&str, i64); 2] = [("a", -10), (TRANSIT, 10)];
    const CREDIT: [(&str, i64); 2] = [(TRANSIT, -10), ("b", 10)];

    #[test]
    fn a_transfer_in_two_transactions_is_whole() {
        let mut harness = harness(&DEBIT);
        assert_eq!(harness.invariant.cut(), Ok(()));
        for (account, delta) in CREDIT {
            assert_eq!(harness.posts("t", account, delta), Ok(()));
        }
        assert_eq!(harness.invariant.ended(), Ok(()));
        assert_eq!((harness.invariant.judged(), harness.invariant.open.len()), (Some(2), 0));
    }

    #[test]
    fn fundings_and_spends_are_one_unit() {
        let mut harness = Harness::new(WholeUnits::new(reader()));
        harness.submits("f", fund("a", 10));
        harness.submits("s", spend("a", 10, None));
        for (id, account, delta) in
            [("f", EXTERNAL, -10), ("f", "a", 10), ("s", "a", -10), ("s", EXTERNAL, 10)]
        {
            assert_eq!(harness.posts(id, account, delta), Ok(()));
        }
        assert_eq!(harness.invariant.ended(), Ok(()));
    }

    #[test]
    fn l1_a_transfer_that_never_arrives() {
        let expected = "request t moves 10 from a to b, but its second half is still missing at \
                        the end: its postings are -10 on a at postings-0 offset 1, visible since \
                        2.000s, +10 on transit at postings-0 offset 2, visible since 3.000s";
        assert_eq!(harness(&DEBIT).invariant.ended(), Err(expected.into()));
    }

    #[test]
    fn l1_a_credit_that_does_not_match_the_debit() {
        let invalid: &[&[(&str, i64)]] = &[
            // Too much, too little, the wrong account, no account, and twice.
            &[(TRANSIT, -11), ("b", 11)],
            &[(TRANSIT, -9), ("b", 9)],
            &[(TRANSIT, -10), ("c", 10)],
            &[(TRANSIT, -10)],
            &[(TRANSIT, -10), ("b", 10), (TRANSIT, -10), ("b", 10)],
        ];
        for given in invalid.iter().copied() {
            let mut harness = harness(&[&DEBIT[..], given].concat());
            let found = harness.invariant.cut().expect_err("the credit is wrong");
            assert!(
                found.starts_with("request t moves 10 from a to b, but its postings"),
                "{found}"
            );
        }
        assert!(harness(&CREDIT).invariant.cut().is_err());
        assert!(harness(&DEBIT[..1]).invariant.cut().is_err());
    }

    #[test]
    fn l1_postings_without_a_request() {
        let mut harness = Harness::new(WholeUnits::new(reader()));
        assert_eq!(harness.posts("x", "a", 5), Ok(()));
        let expected = "request x was never sent, but has the postings +5 on a at postings-0 \
                        offset 0, visible since 1.000s";
        assert_eq!(harness.invariant.cut(), Err(expected.into()));
    }
}
