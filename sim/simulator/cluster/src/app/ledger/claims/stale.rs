//! Detects ledger histories that are not serializable: stale reads (Adya's G2, a cycle with an
//! anti-dependency) and lost updates.
//!
//! A request reads each balance before it changes it, so the value that it read is the resulting
//! balance minus its own change. If that value was not the latest, another request had replaced it,
//! and each of the two would have to precede the other.
//!
//! A stale read usually causes a simpler violation: created or lost money (L1), or an overdraft
//! (L2). Those are reported immediately, and this one only at the end of the run.
//!
//! The external account is exempt, because no request depends on its balance.

use std::collections::BTreeMap;
use std::sync::Arc;

use seedlog::client::app::ledger::{EXTERNAL, TRANSIT};
use seedlog::event::Event;
use seedlog::time::Instant;
use seedlog_invariants::{Cycle, Dependency, Graph, Invariant, Visible};

use crate::app::ledger::posted::{LedgerReader, Posted};

/// How many past balances per account are kept, to find the one that a request read.
const MAX_VERSIONS: usize = 64;
/// The number of operations after which the dependency graph is reset.
const WINDOW: usize = 1 << 12;
const KINDS: [Dependency; 3] =
    [Dependency::WriteWrite, Dependency::WriteRead, Dependency::ReadWrite];

/// J12: checks store updates and postings for dependency cycles.
#[derive(Clone, Debug)]
pub struct LedgerCycles {
    reader: LedgerReader,
    accounts: BTreeMap<Arc<str>, Vec<Version>>,
    graph: Graph,
    operations: BTreeMap<String, usize>,
    /// The first cycle that was found.
    found: Option<String>,
    judged: u64,
}

/// A balance and the operation that wrote it. The initial balance has no writer.
#[derive(Clone, Debug)]
struct Version {
    value: i64,
    writer: Option<(usize, Posted)>,
}

impl LedgerCycles {
    #[must_use]
    pub fn new(reader: LedgerReader) -> Self {
        LedgerCycles {
            reader,
            accounts: BTreeMap::new(),
            graph: Graph::default(),
            operations: BTreeMap::new(),
            found: None,
            judged: 0,
        }
    }

    fn operation(&mut self, posted: &Posted) -> usize {
        // With postings, each half of a transfer is a transaction of its own.
        let name = if posted.overwrites {
            format!("request {}", posted.request)
        } else {
            format!("request {} on {}", posted.request, posted.account)
        };
        if self.graph.len() >= WINDOW && !self.operations.contains_key(&name) {
            self.graph = Graph::default();
            self.operations.clear();
            for version in self.accounts.values_mut().flatten() {
                version.writer = None;
            }
        }
        if let Some(known) = self.operations.get(&name) {
            return *known;
        }
        let number = self.graph.operation(name.clone());
        self.operations.insert(name, number);
        number
    }

    /// Adds a balance change to the dependency graph.
    fn on_posting(&mut self, posted: &Posted) {
        let (Some(left), Some(read)) = (posted.left, posted.read()) else { return };
        let account = &posted.account;
        if matches!(&**account, EXTERNAL | TRANSIT) {
            return;
        }
        self.judged += 1;
        let operation = self.operation(posted);
        let first = Version { value: 0, writer: None };
        let versions = self.accounts.entry(Arc::clone(account)).or_insert_with(|| vec![first]);
        let at = versions.iter().rposition(|version| version.value == read);
        let other = |version: &Version| {
            let writer = version.writer.as_ref().map(|(writer, _)| *writer);
            writer.filter(|writer| *writer != operation)
        };
        let graph = &mut self.graph;
        if let Some(writer) = at.and_then(|at| other(&versions[at])) {
            let reason = format!("the former wrote {read} to {account}, which the latter read");
            graph.edge(writer, operation, Dependency::WriteRead, reason);
        }
        let replaced = at.and_then(|at| versions.get(at + 1)).cloned();
        if let Some(writer) = replaced.as_ref().and_then(other) {
            let reason =
                format!("the former read {read} from {account} before the latter changed it");
            graph.edge(operation, writer, Dependency::ReadWrite, reason);
        }
        if let Some((last, writer)) = versions.last().and_then(|last| Some((last, other(last)?))) {
            let reason = format!(
                "the former wrote {} to {account}, and the latter wrote {left}",
                last.value
            );
            graph.edge(writer, operation, Dependency::WriteWrite, reason);
        }
        let seen = at.and_then(|at| versions[at].writer.clone());
        versions.push(Version { value: left, writer: Some((operation, posted.clone())) });
        if versions.len() > 2 * MAX_VERSIONS {
            versions.drain(..MAX_VERSIONS);
        }
        // Only a stale read closes a cycle.
        let Some(Version { value, writer: Some((_, unseen)) }) = replaced else { return };
        let cycles = self.graph.cycles(&KINDS);
        let is_stale = |(_, kind, _): &(String, Dependency, String)| *kind == Dependency::ReadWrite;
        if let Some(cycle) = cycles.iter().find(|cycle| cycle.steps.iter().any(is_stale)) {
            let seen = seen.map(|(_, seen)| seen);
            self.found
                .get_or_insert_with(|| describe(posted, seen.as_ref(), &unseen, value, cycle));
        }
    }
}

/// Formats the violation message for a lost update.
fn describe(
    posted: &Posted,
    seen: Option<&Posted>,
    unseen: &Posted,
    value: i64,
    cycle: &Cycle,
) -> String {
    let Posted { account, .. } = posted;
    let read = posted.read().unwrap_or_default();
    let left = posted.left.unwrap_or_default();
    let of =
        seen.map_or_else(|| "the initial balance".to_owned(), |seen| format!("written by {seen}"));
    format!(
        "{posted} overwrote an update of {account}: it read {read}, {of}, and wrote {left}; \
         {unseen} had set it to {value} in between, and that update is lost; {cycle}"
    )
}

impl Invariant for LedgerCycles {
    common_methods!(LedgerCycles, StaleRead);

    fn visible(&mut self, visible: &Visible<'_>) -> Result<(), String> {
        if let Some(posted) = self.reader.visible(visible) {
            self.on_posting(&posted);
        }
        Ok(())
    }

    fn noted(&mut self, event: &Event, at: Instant) -> Result<(), String> {
        self.reader.noted(event, at).iter().for_each(|posted| self.on_posting(posted));
        Ok(())
    }

    fn ended(&mut self) -> Result<(), String> {
        self.found.take().map_or(Ok(()), Err)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::app::ledger::testing::{Harness, reader, transfer};

    fn harness() -> Harness<LedgerCycles> {
        let mut harness = Harness::new(LedgerCycles::new(reader()));
        harness.submits("x", transfer("a", "b", 5));
        harness.submits("y", transfer("a", "c", 3));
        harness.submits("z", transfer("b", "a", 3));
        harness
    }

    #[test]
    fn sequential_requests_are_serializable() {
        let mut harness = harness();
        for (id, change) in [("x", ("a", -5, -5)), ("x", ("b", 5, 5)), ("z", ("b", -3, 2))] {
            assert_eq!(harness.puts("x1", id, change), Ok(()));
        }
        assert_eq!(harness.puts("x2", "z", ("a", 3, -2)), Ok(()));
        assert_eq!(harness.invariant.judged(), Some(4));
    }

    #[test]
    fn the_external_account_is_exempt() {
        let mut harness = harness();
        for (id, change) in [("x", (EXTERNAL, -5, -5)), ("y", (EXTERNAL, 2, -3))] {
            assert_eq!(harness.puts("x1", id, change), Ok(()));
        }
        assert_eq!(harness.invariant.judged(), Some(0));
    }

    #[test]
    fn j12_a_lost_update() {
        let mut harness = harness();
        assert_eq!(harness.puts("x1", "x", ("a", -5, -5)), Ok(()));
        let expected = "request y (moves 3 from a to c; by x2 at 5.000s) overwrote an update of \
                        a: it read 0, the initial balance, and wrote -3; request x (moves 5 from \
                        a to b; by x1 at 4.000s) had set it to -5 in between, and that update is \
                        lost; request x comes before request y (the former wrote -5 to a, and \
                        the latter wrote -3); request y comes before request x (the former read \
                        0 from a before the latter changed it): no serial order explains this";
        assert_eq!(
            harness.puts("x2", "y", ("a", 2, -3)),
            Ok(()),
            "the cycle is reported only at the end"
        );
        assert_eq!(harness.invariant.ended(), Err(expected.into()));
    }
}
