//! Finds the tables and routes that are outputs of a run without faults.

use std::collections::{BTreeMap, BTreeSet};

use seedlog::collections::CollectTree as _;

use super::{Choice, transient};
use crate::call::{Access, Protocol, TableName};
use crate::history::{Destination, History, Name, Tables};
use crate::rules::Rule;

/// What the inputs do to a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum Role {
    /// It keeps their tokens.
    #[strum(serialize = "output")]
    Sink,
    /// Their rows are deleted again, as in an outbox.
    Emptied,
    /// It has no tokens, or only those of the latest inputs.
    State,
    /// Its rows expire, and are markers, locks, rate limits, or copies of other data.
    Transient,
    /// Its rows are locks that never expire.
    Lock,
    /// Only the test writes its rows.
    Prepared,
}

pub type Roles = BTreeMap<Name, Choice<Role>>;

fn is_only_prepared(history: &History, name: &Name, prepared: &String) -> bool {
    TableName::parse(name).is_among(std::slice::from_ref(prepared))
        && !history.calls_since_first_input().any(|call| {
            let is_routine = call.operation.protocol == Protocol::Store
                && call.operation.access == Access::Write;
            call.has_effect() && (is_routine || call.operation.is_on_table(name))
        })
}

fn role_of(history: &History, name: &Name) -> Choice<Role> {
    let table = Destination::Table(name.clone());
    let mut calls = history.calls_since_first_input();
    let has_deletes = calls.any(|call| {
        call.operation.access == Access::Delete && call.has_effect() && table.is_written_by(call)
    });
    let mut kept = 0;
    let mut vanished = 0;
    // Only the first pass has had the time to be replaced.
    let first_pass = history.passes.first().copied().unwrap_or(history.inputs().len());
    for (input, trace) in history.inputs().iter().enumerate().take(first_pass) {
        let mut calls = history.calls_of(input);
        // A later step may put its own token into the row of its entity.
        let entity = &history.inputs()[history.entity_of(input)];
        if entity.iter().any(|trace| !trace.arrivals(&table).is_empty()) {
            kept += 1;
        } else if trace.has_deleted_row(&table)
            || (has_deletes && calls.any(|call| call.operation.is_on_table(name)))
        {
            vanished += 1;
        }
    }
    // The second pass may be too short to overwrite most rows.
    let is_overwritten = vanished > 0 && !has_deletes;
    // A state that is saved with DELETE and INSERT always has rows.
    let has_rows = |tables: &Tables| tables.get(name).is_some_and(|table| !table.rows.is_empty());
    let is_replaced = has_rows(history.tables()) && has_rows(history.tables_after_first_pass());
    if history
        .steps
        .prepared_tables
        .iter()
        .any(|prepared| is_only_prepared(history, name, prepared))
    {
        Choice::new(Role::Prepared, Rule::PreparedRows)
    } else if kept > vanished && !is_overwritten {
        Choice::new(Role::Sink, Rule::KeepsTokens)
    } else if history.table(name).is_none() || (vanished > 0 && has_deletes && !is_replaced) {
        Choice::new(Role::Emptied, Rule::DeletedRows)
    } else if Rule::FrameworkTable.matches(name) {
        Choice::new(Role::State, Rule::FrameworkTable)
    } else {
        Choice::new(Role::State, Rule::SharedRows)
    }
}

/// Returns the role of each table that changed while inputs arrived.
pub fn of(history: &History) -> Roles {
    let mut names = BTreeSet::new();
    for destination in history.inputs().iter().flat_map(|trace| trace.rows.keys()) {
        names.extend(destination.table());
    }
    let earlier = history.tables_after_first_pass();
    let changed = history.tables().iter().filter(|(name, table)| earlier.get(*name) != Some(table));
    names.extend(changed.map(|(name, _)| name).filter(|_| !history.passes.is_empty()));
    if let Some(at_start) = &history.database.tables_at_start {
        let tables = history.tables().iter();
        let changed = tables.filter(|(name, table)| at_start.get(*name) != Some(table));
        names.extend(changed.map(|(name, _)| name));
    }
    let writes = history.calls_since_first_input().filter(|call| call.has_effect());
    for operation in writes.map(|call| &call.operation).collect_tree::<BTreeSet<_>>() {
        names.extend(history.tables().keys().filter(|name| operation.is_on_table(name)));
        let is_delete = (operation.protocol, operation.access) == (Protocol::Store, Access::Delete);
        if is_delete && !names.iter().any(|name| operation.is_on_table(name)) {
            names.insert(&operation.object);
        }
    }
    let roles = names.into_iter().map(|name| (name.clone(), role_of(history, name)));
    transient::refine(history, &roles.collect_tree())
}

/// Returns the tables that keep tokens, and the routes that get any.
pub fn sinks(history: &History) -> BTreeSet<Destination> {
    let tables = of(history).into_iter().filter(|(_, choice)| choice.role == Role::Sink);
    let all = history.inputs().iter().flat_map(|trace| trace.rows.keys());
    let routes = all.filter(|destination| matches!(destination, Destination::Route(_)));
    routes.cloned().chain(tables.map(|(name, _)| Destination::Table(name))).collect_tree()
}
