//! Accounts for a table that does not keep tokens, such as one with balances.

use std::collections::{BTreeMap, BTreeSet};

use seedlog::collections::CollectTree as _;

use super::{Survey, Write};
use crate::baseline::Baseline;
use crate::call::{Access, Call, Protocol};
use crate::claim::Kind;
use crate::content::number;
use crate::history::{Destination, Field, History, Name, Table};
use crate::inventory::{Gap, Method, Status};
use crate::model::Role;
use crate::rules::fields::{is_reference, is_version};
use crate::scope::Subject;
use crate::tokens::token;
use crate::verdict::{Problem, missing};

/// A number with more digits is a time.
const MAX_TOTAL_DIGITS: usize = 9;

/// How the changes of a table are assigned to inputs.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Counting {
    /// Each belongs to the nearest write with a token in its transaction.
    Statements,
    /// A transaction has one for all inputs of its batch.
    Transactions,
    /// No statement names the table, so any write may change it through a trigger or a routine.
    AllWrites,
    /// Each has its own transaction, and belongs to its instance's previous call with a token.
    AfterToken,
    /// The same with the next call.
    BeforeToken,
}

impl Counting {
    const fn is_by_order(self) -> bool {
        matches!(self, Counting::AfterToken | Counting::BeforeToken)
    }
}

/// The changes for each input.
type Changes<'a> = Vec<Vec<&'a Call>>;

fn row_count(history: &History, name: &str) -> usize {
    history.table(name).map_or(0, |table| table.rows.len())
}

/// Returns the numbers that some statements assign, other than the token and times.
fn assigned_numbers<'a>(calls: &[&'a Call], input: usize) -> Vec<&'a str> {
    let assignments = calls.iter().filter(|call| call.overwrites);
    let values = assignments.flat_map(|call| call.sent.values()).filter_map(Field::text);
    let is_total = |text: &&str| {
        let digits = text.split('.').next().unwrap_or(text).len();
        number(text).is_some() && digits <= MAX_TOTAL_DIGITS && *text != token(input)
    };
    values.filter(is_total).collect()
}

/// Groups the calls among which a change belongs to the last one with a token.
fn related_calls(history: &History, counting: Counting) -> Vec<Vec<&Call>> {
    if !counting.is_by_order() {
        let mut transactions: BTreeMap<u64, Vec<&Call>> = BTreeMap::new();
        for call in history.calls_since_first_input() {
            let is_statement = call.operation.protocol == Protocol::Store;
            if is_statement && call.committed.is_some() && !call.is_read() {
                transactions.entry(call.transaction).or_default().push(call);
            }
        }
        return transactions.into_values().collect();
    }
    let mut instances: BTreeMap<&str, Vec<&Call>> = BTreeMap::new();
    for call in history.calls_since_first_input() {
        instances.entry(&call.by).or_default().push(call);
    }
    if counting == Counting::BeforeToken {
        instances.values_mut().for_each(|calls| calls.reverse());
    }
    instances.into_values().collect()
}

/// Returns the numbers outside arrays in the rows that several inputs share.
fn shared_numbers(table: &Table) -> BTreeSet<(&String, &Field)> {
    let rows = table.rows.iter().filter(|row| row.inputs.len() > 1);
    let mut fields: BTreeSet<_> = rows.flat_map(|row| row.fields.iter()).collect_tree();
    fields.retain(|(path, field)| {
        !path.contains('[')
            && !is_reference(path)
            && !is_version(path)
            && field.text().is_some_and(|text| !text.starts_with('"') && number(text).is_some())
    });
    fields
}

/// Returns the changes of a table that have a token and depend on the old value.
fn additions_by_input<'a>(history: &'a History, table: &str) -> Changes<'a> {
    let mut additions = vec![Vec::new(); history.inputs().len()];
    for call in history.calls_since_first_input() {
        let is_addition = call.has_effect() && call.may_change_values() && !call.overwrites;
        if is_addition && call.operation.is_on_table(table) {
            for input in &call.inputs {
                additions[*input].push(call);
            }
        }
    }
    additions
}

/// Returns the inputs that have added to a total more often than without faults. An addition
/// belongs to an input only if it is in a transaction with its token. Weaker evidence leaves a test
/// undecided.
pub fn repeated_additions(baseline: &Baseline, history: &History, settled: usize) -> Vec<Problem> {
    let scope = &baseline.scope;
    let mut tables = Vec::from_iter(baseline.model.tables_with(Role::State));
    tables.retain(|name| {
        let table = Destination::Table((*name).clone());
        scope.intent.doubts_normal_runs
            && scope.forbids_duplicates_in(&table)
            && baseline.inventory.entries.get(&Subject::Output(table))
                == Some(&Status::Judged(Method::Statements))
    });
    if tables.is_empty() {
        return Vec::new();
    }
    let survey = Survey::run(baseline, history, settled, true);
    tables.into_iter().filter_map(|name| survey.repeated_additions_in(name)).flatten().collect()
}

impl Survey<'_> {
    fn forbids_repetition(&self, table: &str) -> bool {
        self.scope.forbids_duplicates_in(&Destination::Table(table.into()))
    }

    fn repeated_additions_in(&self, name: &Name) -> Option<Vec<Problem>> {
        let Survey { baseline, history, .. } = *self;
        let normal = self.changes_by_input(&baseline.history, name, Counting::Statements)?;
        let found = self.changes_by_input(history, name, Counting::Statements)?;
        let is_addition =
            |call: &&Call| !call.overwrites && call.operation.access == Access::Update;
        let repeated = (0..self.settled).filter(|input| {
            let usual = normal[input % baseline.count()].len();
            usual > 0
                && found[*input].iter().copied().filter(is_addition).count() > usual
                && history.is_disturbed(*input)
                && history.copies_of(*input).len() == 1
                && !self.has_other_outcome(*input)
        });
        let problems = repeated.map(|input| Problem {
            kind: Kind::Duplicated,
            input,
            destination: Destination::Table(name.clone()),
            at: found[input].iter().map(|call| call.at).max().unwrap_or(history.active),
        });
        self.is_countable(name, &normal, Counting::Statements).then(|| problems.collect())
    }

    /// Returns `None` if a change belongs to no input.
    fn changes_by_input<'a>(
        &self,
        history: &'a History,
        table: &str,
        counting: Counting,
    ) -> Option<Changes<'a>> {
        let mut changes = vec![Vec::new(); history.inputs().len()];
        let normal = &self.baseline.history;
        let halfway = normal.tables_after_first_pass().get(table);
        let has_fixed_rows =
            halfway.is_some_and(|earlier| earlier.rows.len() == row_count(normal, table));
        let mut assignments = BTreeSet::new();
        for calls in &related_calls(history, counting) {
            let mut batch: BTreeSet<&usize> =
                calls.iter().flat_map(|call| &call.inputs).collect_tree();
            let mut owner =
                calls.iter().find(|call| !call.inputs.is_empty() && !counting.is_by_order());
            for call in calls {
                owner = if call.inputs.is_empty() { owner } else { Some(call) };
                let is_direct = call.operation.is_on_table(table);
                if !call.has_effect()
                    || !call.may_change_values()
                    || !(is_direct || counting == Counting::AllWrites)
                {
                    continue;
                }
                // To write the same values to the same row again changes nothing.
                let is_idempotent = is_direct && call.overwrites && has_fixed_rows;
                let inputs = match owner {
                    Some(owner)
                        if is_idempotent && !assignments.insert((&owner.inputs, &call.sent)) =>
                    {
                        continue;
                    }
                    Some(_) if counting == Counting::Transactions => std::mem::take(&mut batch),
                    Some(owner) => owner.inputs.iter().collect_tree(),
                    None if !is_direct && self.is_at_start(Write::of(call)) => continue,
                    None if self.may_be_for_bad_record(Write::of(call)) => continue,
                    // Its instance has stopped before the token, so it can only be a duplicate.
                    None if counting == Counting::BeforeToken
                        && self.is_trial
                        && !self.forbids_repetition(table) =>
                    {
                        continue;
                    }
                    None => return None,
                };
                inputs.into_iter().for_each(|input| changes[*input].push(*call));
            }
        }
        Some(changes)
    }

    /// Returns whether rows are inserted when first needed, and judged rows cannot exist without
    /// them.
    fn is_lookup_table(&self, name: &Name) -> bool {
        let normal = &self.baseline.history;
        let mut children = normal.database.referring_tables.get(&**name).into_iter().flatten();
        let has_judged_child = children
            .any(|child| self.baseline.judged.contains(&Destination::Table((**child).into())));
        // The second pass repeats the inputs, so it finds every row that it needs.
        let is_filled_once =
            normal.tables_after_first_pass().get(name) == normal.tables().get(name);
        let is_upsert = |call: &Call| call.operation.access == Access::Insert && call.overwrites;
        let may_have_duplicates = self.scope.claims(Kind::Duplicated)
            && row_count(self.history, name) > row_count(normal, name);
        has_judged_child
            && is_filled_once
            && !may_have_duplicates
            && self.changes(name).all(is_upsert)
    }

    /// Returns whether the first input that needs a row inserts it, as with a customer's row.
    fn has_shared_rows(&self, name: &Name) -> bool {
        let is_set = self.changes(name).all(|call| call.is_conditional);
        let normal = [Counting::Statements, Counting::AfterToken, Counting::BeforeToken]
            .into_iter()
            .filter(|counting| is_set || !counting.is_by_order())
            .find_map(|counting| self.changes_by_input(&self.baseline.history, name, counting));
        normal.is_some_and(|changes| {
            let (first, later) = changes.split_at(self.baseline.count());
            !first.iter().all(Vec::is_empty) && later.iter().all(Vec::is_empty)
        }) && self.changes(name).all(|call| call.operation.access == Access::Insert)
    }

    /// Returns whether the number of changes shows that no input is missing from a table. It does
    /// not if the application computes a total itself, from a value that may be out of date.
    fn is_countable(&self, name: &Name, normal: &Changes<'_>, counting: Counting) -> bool {
        let count = self.baseline.count();
        let mut calls = self.baseline.history.calls().iter();
        let is_safe = counting == Counting::AllWrites
            || calls.any(|call| call.locks_rows && call.operation.is_on_table(name));
        let repeats = (count..normal.len()).all(|input| {
            let base = input % count;
            normal[input].len() == normal[base].len()
                && (is_safe
                    || assigned_numbers(&normal[input], input)
                        == assigned_numbers(&normal[base], base))
        });
        // Concurrent workers interleave their calls, and then some inputs get those of others.
        let counts: BTreeSet<usize> =
            normal.iter().map(Vec::len).filter(|count| *count > 0).collect_tree();
        let is_sequential = counts.len() == 1;
        // A value that is read and then replaced may be a total in a binary format.
        let mut reads = self.baseline.history.calls().iter().filter(|call| call.is_read());
        let may_be_stale = !is_safe
            && normal.iter().flatten().any(|call| call.overwrites)
            && reads.any(|call| call.operation.is_on_table(name));
        repeats
            && (!counting.is_by_order() || (is_sequential && !may_be_stale))
            && !normal.iter().all(Vec::is_empty)
    }

    /// Returns whether an input has too few or too many changes for the claims.
    fn differs(&self, name: &str, normal: &Changes<'_>, found: &Changes<'_>) -> bool {
        (0..self.settled).any(|input| {
            if self.history.is_aborted(input) {
                return !found[input].is_empty();
            }
            if self.has_other_outcome(input) {
                return false;
            }
            let copies = self.history.copies_of(input);
            let expected: usize =
                copies.clone().map(|copy| normal[copy % self.baseline.count()].len()).sum();
            let actual: usize = copies.map(|copy| found[copy].len()).sum();
            let is_repeated = actual > expected && self.forbids_repetition(name);
            let is_missing = actual < expected
                && self.history.inputs()[input].failure().is_none()
                && missing(self.baseline, self.history, input).is_empty();
            is_repeated || is_missing
        })
    }

    /// Accounts for the totals in rows that also keep tokens, as a document with an array of orders
    /// and their sum does. The array can be right although the sum is not.
    pub(super) fn gap_in_shared_totals(&self, name: &Name) -> Option<Gap> {
        let normal = &self.baseline.history;
        let halfway = shared_numbers(normal.tables_after_first_pass().get(name)?);
        let has_totals = (shared_numbers(normal.table(name)?).difference(&halfway))
            .any(|(path, _)| !self.baseline.content.is_ignored(path));
        let additions = Vec::from_iter(self.changes(name).filter(|call| !call.overwrites));
        if !has_totals || additions.is_empty() {
            return None;
        }
        let Status::Unknown(gap) = self.totals(name) else { return None };
        if gap == Gap::Statements {
            return Some(gap);
        }
        if additions.iter().any(|call| !call.has_tokens()) {
            return Some(Gap::SomeWithoutInput);
        }
        self.additions_differ(name).then_some(Gap::Statements)
    }

    /// Compares only the additions, because the statement that creates a shared row is not the
    /// same for all inputs.
    fn additions_differ(&self, name: &Name) -> bool {
        let normal = additions_by_input(&self.baseline.history, name);
        let found = additions_by_input(self.history, name);
        if self.is_countable(name, &normal, Counting::Statements) {
            return self.differs(name, &normal, &found);
        }
        let most = normal.iter().map(Vec::len).max().unwrap_or(0).max(1);
        self.forbids_repetition(name)
            && found.iter().take(self.settled).any(|calls| calls.len() > most)
    }

    pub(super) fn totals(&self, name: &Name) -> Status {
        let history = &self.baseline.history;
        let differs = if let Some(method) = self.method_for_totals(name) {
            return Status::Judged(method);
        } else if self.is_lookup_table(name) {
            return Status::Judged(Method::ForeignKey);
        } else if self.has_shared_rows(name) {
            self.settled == self.history.inputs().len().max(self.baseline.count())
                && row_count(self.history, name) != row_count(history, name)
        } else {
            let table = Destination::Table(name.clone());
            let countings: &[Counting] =
                match history.calls_since_first_input().any(|call| table.is_written_by(call)) {
                    true => &[
                        Counting::Statements,
                        Counting::Transactions,
                        Counting::AfterToken,
                        Counting::BeforeToken,
                    ],
                    false => &[Counting::AllWrites],
                };
            let differs = countings.iter().find_map(|&counting| {
                let normal = self.changes_by_input(history, name, counting)?;
                self.is_countable(name, &normal, counting).then(|| {
                    let found = self.changes_by_input(self.history, name, counting);
                    found.is_none_or(|found| self.differs(name, &normal, &found))
                })
            });
            let Some(differs) = differs else { return Status::Unknown(Gap::NoInput) };
            differs
        };
        if differs { Status::Unknown(Gap::Statements) } else { Status::Judged(Method::Statements) }
    }
}
