//! Accounts for the tables and the statements of a history.

use std::collections::BTreeSet;

use seedlog::collections::CollectTree as _;
use seedlog_catalog::stores::S3;

use super::{Survey, Write};
use crate::call::{Access, Call, Operation, TableName};
use crate::claim::Kind;
use crate::content::Change;
use crate::fields::field_name;
use crate::history::{Destination, Name, Row, Table};
use crate::inventory::{Exemption, Gap, Method, Status};
use crate::model::{Role, has_only_expiring_flags, is_for_dead_letters};
use crate::rules::Rule;
use crate::rules::fields::{is_offset, is_offset_table, is_partition, may_be_in_offset_table};
use crate::scope::Subject;
use crate::verdict::{deviations, may_reuse_row, missing, reported_failure};

/// Returns whether a table has the offsets of a consumer, and nothing else.
fn has_only_offsets(name: &str, table: &Table) -> bool {
    let Some(row) = table.rows.first() else { return false };
    let others = row.fields.keys().filter(|path| !may_be_in_offset_table(path)).count();
    let has_offset = row.fields.keys().any(|path| is_offset(path));
    let has_partition = row.fields.keys().any(|path| is_partition(path));
    let values =
        row.fields.keys().filter(|path| !table.key.contains(*path)).map(|path| field_name(path));
    let is_named = is_offset_table(name);
    // The more the table's name says, the less its columns must show.
    let has_only_position = has_offset && has_partition && others == 0;
    let has_mostly_position = (has_offset || has_partition) && others <= 1;
    let is_key_value_store = row.inputs.is_empty() && values.eq(["value"]);
    has_only_position || (is_named && (has_mostly_position || is_key_value_store))
}

fn rows_without_input(table: Option<&Table>) -> Vec<&Row> {
    table.iter().flat_map(|table| &table.rows).filter(|row| row.inputs.is_empty()).collect()
}

impl Survey<'_> {
    pub(super) fn add_tables(&mut self) {
        let Survey { baseline, history, scope, .. } = *self;
        let names: BTreeSet<&Name> =
            history.tables().keys().chain(baseline.model.tables.keys()).collect_tree();
        for name in names {
            if let Some(status) = self.table(name) {
                self.add(Subject::Output(Destination::Table(name.clone())), status);
            }
        }
        for name in &scope.ignored.tables {
            self.add(Subject::Output(Destination::Table(name.as_str().into())), Status::Waived);
        }
    }

    /// Returns a status for a statement that writes, unless it names a table of the inventory.
    pub(super) fn statement(&self, operation: &Operation, calls: &[&Call]) -> Option<Status> {
        let Survey { baseline, history, scope, .. } = *self;
        if calls.iter().any(|call| call.is_foreign && call.has_effect()) {
            let is_waived = scope.ignored.has_table(&operation.object);
            return (!is_waived).then_some(Status::Unknown(Gap::Foreign));
        }
        let mut tables = history.tables().keys().chain(baseline.model.tables.keys());
        let is_listed = tables.any(|table| operation.is_on_table(table))
            || scope.ignored.has_table(&operation.object);
        let has_effect =
            calls.iter().any(|call| call.has_effect() && !self.is_at_start(Write::of(call)));
        if self.deletes_unread_rows(operation, calls) {
            let is_waived = scope.ignored.has_table(&operation.object);
            return (!is_waived).then_some(Status::Unknown(Gap::UnreadRows));
        }
        (has_effect && !is_listed && !self.is_trial).then_some(Status::Judged(Method::Tables))
    }

    /// Returns whether a statement has deleted rows that no read of its table had. Of a large
    /// table, only the new and the updated rows are read.
    fn deletes_unread_rows(&self, operation: &Operation, calls: &[&Call]) -> bool {
        let Survey { baseline, history, .. } = *self;
        if self.is_trial || operation.access != Access::Delete {
            return false;
        }
        let has_removed_rows = calls.iter().any(|call| {
            call.has_effect() && call.rows > Some(0) && !self.is_at_start(Write::of(call))
        });
        let adds_other_rows = self
            .changes(&operation.object)
            .any(|call| call.operation.access != Access::Delete && !call.has_tokens());
        let mut tables = baseline.model.tables.keys().filter(|table| operation.is_on_table(table));
        let may_be_seen = tables.any(|table| {
            let halfway = history.tables_after_first_pass().get(table).map(|it| &**it);
            baseline.role(table) != Some(Role::Sink) || !rows_without_input(halfway).is_empty()
        });
        let is_emptied = history.tables().keys().any(|table| {
            operation.is_on_table(table) && !baseline.model.tables.contains_key(table)
        });
        let deletes_without_input =
            has_removed_rows && calls.iter().all(|call| call.inputs.is_empty());
        let is_checked = self.method_for_totals(&operation.object) == Some(Method::Check);
        let is_explained = adds_other_rows || may_be_seen || is_emptied || is_checked;
        baseline.scope.intent.doubts_normal_runs && deletes_without_input && !is_explained
    }

    /// Returns the statements that changed a table after their instance had started.
    pub(super) fn changes<'b>(&'b self, table: &'b str) -> impl Iterator<Item = &'b Call> {
        self.history.calls().iter().filter(move |call| {
            call.has_effect()
                && call.may_change_values()
                && call.operation.is_on_table(table)
                && !self.is_at_start(Write::of(call))
        })
    }

    fn table(&self, name: &Name) -> Option<Status> {
        let role = self.baseline.role(name);
        let destination = Destination::Table(name.clone());
        let table = self.history.table(name);
        if self.baseline.judged.contains(&destination) {
            return Some(self.sink(name));
        } else if Rule::FrameworkTable.matches(name)
            || table.is_some_and(|table| has_only_offsets(name, table))
        {
            return Some(Status::Exempt(Exemption::Bookkeeping));
        }
        let has_inputs =
            table.iter().flat_map(|table| &table.rows).any(|row| !row.inputs.is_empty());
        let is_new = self.is_trial && self.normal_status(&destination).is_none();
        Some(match role {
            Some(Role::Transient) => Status::Exempt(Exemption::Transient),
            Some(Role::Emptied | Role::Lock) => self.emptied(name),
            Some(Role::Prepared) => Status::Exempt(Exemption::Prepared),
            Some(Role::State) if self.baseline.model.latest.contains_key(name) => {
                self.latest_rows(name)
            }
            // A request for each input does not show that its object still exists.
            Some(Role::State)
                if *TableName::parse(name).product == S3
                    && self.method_for_totals(name).is_none() =>
            {
                Status::Unknown(Gap::NoInput)
            }
            Some(Role::State | Role::Sink) => self.totals(name),
            None if is_new
                && !is_for_dead_letters(name)
                && table.is_some_and(has_only_expiring_flags) =>
            {
                Status::Exempt(Exemption::Transient)
            }
            None if has_inputs => self.diversion(&destination),
            None if self.changes(name).next().is_some()
                && !self.changes(name).any(|call| self.needs_input(Write::of(call))) =>
            {
                return None;
            }
            None if is_new => Status::Unknown(Gap::OnlyAfterFault),
            None if self.changes(name).next().is_some() => Status::Unknown(Gap::Late),
            None => Status::Exempt(Exemption::AtStart),
        })
    }

    /// A row can have a total beside the latest token, which that token does not cover.
    fn latest_rows(&self, name: &Name) -> Status {
        let is_read = self
            .baseline
            .history
            .calls_since_first_input()
            .any(|call| call.is_read() && call.operation.is_on_table(name));
        let status = self.totals(name);
        let only_replaces = self.changes(name).all(|call| call.overwrites && call.has_tokens());
        let has_no_total = status != Status::Unknown(Gap::NoInput) && !is_read && only_replaces;
        if has_no_total { Status::Judged(Method::LatestRows) } else { status }
    }

    /// Returns the method for rows that belong to no input, if an option provides one.
    pub(super) fn method_for_totals(&self, table: &str) -> Option<Method> {
        if self.scope.claims(Kind::Changed) {
            Some(Method::LastValues)
        } else {
            let store = TableName::parse(table).product.name;
            let is_read = self.baseline.history.database.read_by_command.contains(store);
            (is_read && self.scope.has_check()).then_some(Method::Check)
        }
    }

    /// Returns whether bad records can account for the rows of a table that have no input.
    fn has_rows_of_bad_records(&self, table: &str) -> bool {
        let mut others = self.changes(table).filter(|call| !call.has_tokens());
        !self.bad_record_periods.is_empty()
            && others.all(|call| {
                call.operation.access != Access::Insert
                    || self.may_be_for_bad_record(Write::of(call))
            })
    }

    fn has_reused_row(&self, table: &Destination) -> bool {
        let Survey { baseline, history, .. } = *self;
        baseline.equal_rows.contains(table)
            && (0..self.settled).any(|input| {
                may_reuse_row(baseline, history, input, table)
                    && missing(baseline, history, input).contains(table)
            })
    }

    fn sink(&self, name: &Name) -> Status {
        let destination = Destination::Table(name.clone());
        if self.is_trial && self.has_reused_row(&destination) {
            return Status::Unknown(Gap::EqualRows);
        } else if self.method_for_totals(name).is_some() {
            return self.counted(&destination);
        }
        let normal = &self.baseline.history;
        let others = rows_without_input(self.history.table(name));
        let has_others = if self.is_trial {
            self.settled == self.history.inputs().len()
                && others.len() > rows_without_input(normal.table(name)).len()
                && !self.has_rows_of_bad_records(name)
        } else {
            let halfway = normal.tables_after_first_pass().get(name);
            halfway.is_some_and(|table| rows_without_input(Some(table)) != others)
        };
        if let Some(change) = self.changed_column(&destination) {
            Status::Unknown(Gap::Column {
                name: field_name(&change.path).into(),
                found: change.found.unwrap_or_default(),
                expected: change.expected.unwrap_or_default(),
            })
        } else if let Some(gap) = self.gap_in_shared_totals(name) {
            Status::Unknown(gap)
        } else if has_others {
            let calls = self.changes(name).filter(|call| call.inputs.is_empty());
            self.with_extra_writes(&destination, &Vec::from_iter(calls.map(Write::of)))
        } else {
            self.counted(&destination)
        }
    }

    /// Returns a column whose value may show a loss or a duplicate, but does not prove one.
    fn changed_column(&self, table: &Destination) -> Option<Change> {
        let mut after_faults = Vec::new();
        // These depend on earlier inputs, as when the stock runs out.
        let mut without_faults = BTreeSet::new();
        for input in 0..self.settled {
            if self.history.inputs()[input].failure().is_some()
                || reported_failure(self.baseline, self.history, input).is_some()
                || self.history.steps.abandoned.contains(&self.history.entity_of(input).start)
            {
                continue;
            }
            let found = deviations(self.baseline, self.history, input, table);
            if found.iter().any(|deviation| deviation.is_loss) {
                continue;
            }
            for deviation in found {
                // An entity of steps does not depend on earlier ones.
                if !self.history.is_disturbed(input) && !self.history.steps.exist() {
                    without_faults.insert(deviation.change.path);
                } else if !deviation.has_grown || self.scope.claims(Kind::Duplicated) {
                    after_faults.push(deviation.change);
                }
            }
        }
        after_faults.into_iter().find(|change| !without_faults.contains(&change.path))
    }

    /// Returns the status of a table whose rows are deleted again. If no relay polls it, the
    /// deletion may be the last step of an input.
    fn emptied(&self, name: &Name) -> Status {
        let history = self.history;
        let table = Destination::Table(name.clone());
        let has_row = |input: usize| !history.inputs()[input].arrivals(&table).is_empty();
        // A timer may delete the rows of the latest inputs later.
        let last_deleted = (0..self.settled).rfind(|input| !has_row(*input)).unwrap_or(0);
        let has_leftover = (0..last_deleted).any(|input| {
            has_row(input) && history.entity_of(input).any(|step| history.is_disturbed(step))
        });
        if has_leftover && !history.is_polled(name) {
            Status::Unknown(Gap::Leftover)
        } else {
            Status::Judged(Method::LaterOutputs)
        }
    }
}
