//! Tells markers, locks, caches and rate limits from results that have a time to live.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use seedlog::collections::CollectTree as _;

use super::{Choice, Role, Roles};
use crate::call::{Access, Call};
use crate::history::{Destination, History, Name, Row, Table, Trace};
use crate::rules::Rule;

/// A result that is kept for an hour is an output. A time to live is not measured exactly.
const MIN_RESULT_EXPIRY: Duration = Duration::from_secs(59 * 60);
/// Rate limits often count for a whole hour, so a total must be kept for longer.
const MIN_TOTAL_EXPIRY: Duration = Duration::from_secs(61 * 60);
/// The value of a marker is at most a UUID with a prefix.
const MAX_MARKER_LENGTH: usize = 50;

/// Returns the values of a row other than its key and its times.
fn payload<'a>(table: &Table, row: &'a Row) -> Vec<&'a str> {
    let fields = row.fields.iter().filter(|(path, field)| {
        // Spring Data adds the name of the class to each document and hash.
        !table.key.contains(*path) && !field.is_null() && !path.ends_with("._class")
    });
    fields.filter_map(|(_, field)| field.text()).collect()
}

/// Returns whether any row has more than one short value.
fn has_records(table: &Table) -> bool {
    table.rows.iter().any(|row| match payload(table, row)[..] {
        [] => false,
        [value] => value.len() > MAX_MARKER_LENGTH,
        _ => true,
    })
}

/// Returns whether the rows say more than that they exist. The values of markers are all equal or
/// all different, whereas a result comes back when its input is repeated.
fn has_results(table: &Table) -> bool {
    let values: BTreeSet<Vec<&str>> =
        table.rows.iter().map(|row| payload(table, row)).collect_tree();
    has_records(table) || (2..table.rows.len()).contains(&values.len())
}

/// Returns whether a table has only flags and counts that expire, such as numbers of attempts.
pub fn has_only_expiring_flags(table: &Table) -> bool {
    !table.rows.is_empty()
        && table.rows.iter().all(|row| row.expiry.is_some())
        && !has_records(table)
}

/// Returns whether a write appends, or adds an amount. A rate limit only ever adds 1.
fn accumulates(call: &Call) -> bool {
    let adds_one = call.operation.access == Access::Update
        && (call.sent.len() <= 1 || call.sent.values().any(|field| field.text() == Some("1")));
    !call.overwrites && !adds_one && call.operation.access != Access::Delete
}

/// How a run without faults has used a table.
struct TableUsage<'a> {
    name: &'a Name,
    role: Role,
    table: Option<&'a Table>,
    calls: Vec<&'a Call>,
}

impl<'a> TableUsage<'a> {
    fn new(history: &'a History, name: &'a Name, role: Role) -> TableUsage<'a> {
        let calls = history.calls_since_first_input();
        let calls = calls.filter(|call| call.operation.is_on_table(name)).collect();
        TableUsage { name, role, table: history.table(name), calls }
    }

    fn writes(&self) -> impl Iterator<Item = &&'a Call> {
        self.calls.iter().filter(|call| call.has_effect() && call.may_change_values())
    }

    /// Returns the longest time to live, unless a row is kept forever.
    fn expiry(&self) -> Option<Duration> {
        let rows = self.table.iter().flat_map(|table| &table.rows);
        let of_rows: Vec<Duration> = rows.map(|row| row.expiry).collect::<Option<_>>()?;
        of_rows.into_iter().max().or(self.calls.iter().filter_map(|call| call.expiry).max())
    }

    /// Returns whether no row is written twice, as in a cache that is filled after a miss.
    fn is_written_once(&self) -> bool {
        let rows = self.table.map_or(0, |table| table.rows.len());
        let mut writes = self.writes();
        writes.by_ref().take(rows).all(|call| call.overwrites) && writes.next().is_none()
    }

    /// Returns whether its rows only say that an input was seen. The application must look for
    /// them, which is not recorded without a token.
    fn is_marker(&self) -> bool {
        let is_checked = if self.role == Role::Sink {
            self.calls
                .iter()
                .any(|call| call.is_conditional || (call.is_read() && call.rows == Some(0)))
        } else {
            self.is_written_once()
        };
        is_checked && !self.table.is_some_and(has_results)
    }

    /// The members of a set share one time to live, and may as well be an index of results.
    fn is_expiring_marker(&self) -> bool {
        self.table.is_some_and(|table| table.key.len() <= 1)
            && self.expiry().is_some()
            && self.is_marker()
    }

    fn may_be_cache(&self) -> bool {
        if self.writes().any(|call| accumulates(call)) {
            return false;
        }
        self.expiry().is_some_and(|expiry| {
            if self.writes().any(|call| call.has_tokens()) {
                return expiry < MIN_RESULT_EXPIRY;
            }
            expiry < MIN_TOTAL_EXPIRY
                || (self.is_written_once() && self.calls.iter().any(|call| call.is_read()))
        })
    }

    fn shares_transaction_with(&self, other: &TableUsage<'_>) -> bool {
        let transactions: BTreeSet<u64> = self.writes().map(|call| call.transaction).collect_tree();
        other.writes().any(|call| transactions.contains(&call.transaction))
    }

    /// Returns a more exact role for a table whose rows are deleted again.
    fn role_if_emptied(&self, history: &History) -> Option<Choice<Role>> {
        if history.is_polled(self.name) {
            None
        } else if self.expiry().is_some() {
            Some(Choice::new(Role::Transient, Rule::ExpiringLock))
        } else {
            self.writes()
                .any(|call| call.is_conditional)
                .then_some(Choice::new(Role::Lock, Rule::LockRows))
        }
    }
}

/// Returns whether an input has an output outside the stores, or in one of some tables.
fn has_output(trace: &Trace, results: &BTreeMap<&Name, &TableUsage<'_>>) -> bool {
    let keeps_tokens = |name| results.get(name).is_some_and(|usage| usage.role == Role::Sink);
    let mut found = trace.rows.iter().filter(|(_, rows)| !rows.seen.is_empty());
    trace.outputs().next().is_some()
        || found.any(|(destination, _)| destination.table().is_none_or(keeps_tokens))
}

/// Returns whether the inputs of a possible cache have another result.
fn is_secondary(
    cache: &TableUsage<'_>,
    history: &History,
    results: &BTreeMap<&Name, &TableUsage<'_>>,
) -> bool {
    if cache.role != Role::Sink {
        return !results.is_empty()
            || !history.updates().is_empty()
            || history.inputs().iter().any(|trace| has_output(trace, results));
    }
    let table = Destination::Table(cache.name.clone());
    let first_pass =
        history.inputs().iter().take(history.passes.first().copied().unwrap_or(usize::MAX));
    first_pass
        .filter(|trace| trace.rows.contains_key(&table))
        .all(|trace| has_output(trace, results))
}

/// Gives the roles `Transient` and `Lock` to the tables that are no outputs.
pub fn refine(history: &History, roles: &Roles) -> Roles {
    let all = Vec::from_iter(
        roles.iter().map(|(name, choice)| TableUsage::new(history, name, choice.role)),
    );
    let results = all
        .iter()
        .filter(|usage| usage.role != Role::Emptied && !usage.may_be_cache() && !usage.is_marker())
        .map(|usage| (usage.name, usage))
        .collect_tree();
    // Unless totals are compared, only the marker in their transaction shows a missing input.
    let needs_tokens =
        !history.is_fixed && !history.inputs().iter().any(|trace| has_output(trace, &results));
    let mut refined = Roles::new();
    for usage in &all {
        let choice = if usage.role == Role::Emptied {
            usage.role_if_emptied(history)
        } else if usage.is_expiring_marker() {
            let is_needed =
                needs_tokens && results.values().any(|total| usage.shares_transaction_with(total));
            (!is_needed).then_some(Choice::new(Role::Transient, Rule::ExpiringMarker))
        } else if usage.may_be_cache() && is_secondary(usage, history, &results) {
            Some(Choice::new(Role::Transient, Rule::ExpiringCache))
        } else {
            None
        };
        refined.insert(usage.name.clone(), choice.unwrap_or(roles[usage.name]));
    }
    refined
}
