//! Finds the locks and the markers among the calls of a run without faults.

use std::collections::BTreeSet;
use std::time::Duration;

use seedlog::collections::CollectTree as _;

use crate::call::{Access, Call};
use crate::history::History;

/// The tables in which the application claims a row, and deletes it when its work is done.
pub struct Locks<'a> {
    tables: BTreeSet<&'a str>,
}

impl<'a> Locks<'a> {
    pub fn of(normal: &'a History) -> Locks<'a> {
        let mut claimed = BTreeSet::new();
        let mut tables = BTreeSet::new();
        for call in normal.calls_since_first_input().filter(|call| call.has_effect()) {
            let table = &*call.operation.object;
            if call.operation.access == Access::Delete {
                tables.extend(claimed.get(table).copied());
            } else if call.is_conditional || (call.is_nested && call.expiry.is_some()) {
                claimed.insert(table);
            }
        }
        // An outbox is emptied too.
        tables.retain(|table| !normal.is_polled(table));
        Locks { tables }
    }

    pub fn is_used_by(&self, call: &Call) -> bool {
        self.tables.contains(&*call.operation.object)
    }
}

/// A time to live of rows that can decide what the application does.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub struct Expiry<'a> {
    pub table: &'a str,
    pub time: Duration,
    pub process: &'a str,
    /// Whether the rows are written on a condition, so that they may keep other instances out.
    pub is_claim: bool,
}

/// Returns the times to live in the tables that the application reads, or writes on a condition.
pub fn deciding_expiries(normal: &History) -> BTreeSet<Expiry<'_>> {
    let read = tables_with(normal, Call::is_read);
    let claimed = tables_with(normal, |call| call.is_conditional || call.is_nested);
    let expiries = normal.calls_since_first_input().filter_map(|call| {
        let table = &*call.operation.object;
        let is_claim = claimed.contains(table);
        Some(Expiry { table, time: call.expiry?, process: call.by.process(), is_claim })
    });
    expiries.filter(|expiry| expiry.is_claim || read.contains(expiry.table)).collect_tree()
}

fn tables_with(normal: &History, is_matching: fn(&Call) -> bool) -> BTreeSet<&str> {
    let calls = normal.calls_since_first_input().filter(|call| is_matching(call));
    calls.map(|call| &*call.operation.object).collect_tree()
}
