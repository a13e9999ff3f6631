//! Compares the rows of tables with those of the runs without faults, after the same inputs.
//!
//! Generated keys differ after a rollback, so rows are compared as a set of their other columns.

use std::collections::{BTreeMap, BTreeSet};

use seedlog::collections::{CollectTree as _, CompactSort as _};

use super::{Change, Content, Stability, has_time, number, text};
use crate::call::TableName;
use crate::fields::{field_name, without_indexes};
use crate::history::{Destination, Field, History, Name, Row, Table};
use crate::model::{Role, Roles};
use crate::rules::Rule;
use crate::rules::fields::{is_period, is_reference};
use crate::tokens::token;

/// What is normal for a table.
#[derive(Clone, Debug, Default)]
pub struct TableShape {
    /// Whether a row with a token belongs to that input.
    pub is_sink: bool,
    /// Whether any row belongs to no input.
    pub has_totals: bool,
    /// The paths that are not compared, without array indexes.
    pub unstable: BTreeSet<String>,
    /// Those of them that are compared only for whether they are NULL.
    stable_nulls: BTreeSet<String>,
    /// Those that look like totals.
    pub racing: BTreeSet<String>,
    /// The paths whose values depend on the first pass, in which the faults fire.
    pub fault_sensitive: BTreeSet<String>,
    /// Whether it has one row for each period of the clock, so that a long fault splits its totals.
    pub has_clock_windows: bool,
}

/// A value in a column, with the input of its row.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Cell<'a> {
    input: Option<usize>,
    field: &'a Field,
}

impl Cell<'_> {
    /// Returns whether it has a time or a token, which an input overwrites instead of adding to it.
    fn is_replaced(&self, tokens: &BTreeSet<String>) -> bool {
        let text = text(self.field);
        (has_time(&text) && number(&text).is_none()) || has_token(&text, tokens)
    }

    fn is_amount(&self, tokens: &BTreeSet<String>) -> bool {
        number(&text(self.field)).is_some() && !self.is_replaced(tokens)
    }
}

/// Returns the inputs of the cells that are NULL.
fn nulls(cells: &[Cell<'_>]) -> Vec<Option<usize>> {
    cells.iter().filter(|cell| cell.field.is_null()).map(|cell| cell.input).collect()
}

fn has_token(text: &str, tokens: &BTreeSet<String>) -> bool {
    let Some(length) = tokens.first().map(String::len) else { return false };
    (0..text.len()).filter_map(|at| text.get(at..at + length)).any(|part| tokens.contains(part))
}

impl TableShape {
    fn input_of(&self, row: &Row) -> Option<usize> {
        if self.is_sink { row.inputs.last().copied() } else { None }
    }

    fn columns<'a>(&self, table: Option<&'a Table>) -> BTreeMap<String, Vec<Cell<'a>>> {
        let mut columns: BTreeMap<String, Vec<Cell<'_>>> = BTreeMap::new();
        for row in table.iter().flat_map(|table| &table.rows) {
            for (path, field) in row.fields.iter() {
                let cell = Cell { input: self.input_of(row), field };
                columns.entry(without_indexes(path)).or_default().push(cell);
            }
        }
        columns.values_mut().for_each(|cells| cells.compact_sort());
        columns
    }

    fn new(runs: [&History; 2], name: &str, is_sink: bool) -> Option<TableShape> {
        let table = runs[1].table(name)?;
        let mut shape = TableShape::default();
        shape.is_sink = is_sink;
        shape.has_totals = table.rows.iter().any(|row| shape.input_of(row).is_none());
        let other = shape.columns(runs[0].table(name));
        let halfway =
            shape.columns(runs[1].tables_after_first_pass().get(name).map(|table| &**table));
        let tokens: BTreeSet<String> =
            table.rows.iter().flat_map(|row| &row.inputs).map(|input| token(*input)).collect_tree();
        for (path, cells) in shape.columns(Some(table)) {
            if other.get(&path).is_some_and(|others| nulls(others) == nulls(&cells)) {
                shape.stable_nulls.insert(path.clone());
            }
            if table.generated.contains(&path)
                || cells.iter().any(|cell| *cell.field == Field::Clock)
            {
                shape.unstable.insert(path);
            } else if other.get(&path) != Some(&cells) {
                // A total that differs between two runs without faults may have a race.
                let is_id = table.key.contains(&path) || is_reference(&path);
                if !is_sink && !is_id && cells.iter().all(|cell| cell.is_amount(&tokens)) {
                    shape.racing.insert(path.clone());
                }
                shape.unstable.insert(path);
            } else if is_sink
                || (halfway.get(&path) != Some(&cells)
                    && !cells.iter().any(|cell| cell.is_replaced(&tokens)))
            {
                shape.fault_sensitive.insert(path);
            }
        }
        let mut keys = table.key.difference(&table.generated);
        shape.has_clock_windows = runs[1].clock.is_simulated()
            && !is_sink
            && keys.any(|path| shape.unstable.contains(path) && is_period(path));
        if shape.has_clock_windows {
            shape.fault_sensitive.clear();
        }
        Some(shape)
    }

    /// Learns the tables that the inputs change.
    pub fn all(runs: [&History; 2], roles: &Roles) -> BTreeMap<Name, TableShape> {
        let kept = roles.iter().filter(|(_, choice)| match choice.role {
            _ if !runs[1].is_fixed => false,
            Role::Sink => true,
            Role::State => choice.rule != Rule::FrameworkTable,
            Role::Emptied | Role::Transient | Role::Lock | Role::Prepared => false,
        });
        let shape = |name, role| TableShape::new(runs, name, role == Role::Sink);
        kept.filter_map(|(name, choice)| Some((name.clone(), shape(name, choice.role)?)))
            .collect_tree()
    }
}

/// The compared fields of a row.
type Projection<'a> = BTreeMap<&'a str, &'a Field>;

/// Sorts the values of each array. Inputs from different partitions may be added in any order.
fn sort_arrays(projection: &mut Projection<'_>) {
    let mut arrays: BTreeMap<String, Vec<&mut &Field>> = BTreeMap::new();
    for (path, field) in projection {
        arrays.entry(without_indexes(path)).or_default().push(field);
    }
    for items in arrays.into_values() {
        let mut sorted: Vec<&Field> = items.iter().map(|item| **item).collect();
        sorted.compact_sort();
        items.into_iter().zip(sorted).for_each(|(item, field)| *item = field);
    }
}

impl Content {
    pub fn compares_table(&self, name: &str) -> bool {
        let shape = self.tables.get(name);
        shape.is_some_and(|shape| shape.fault_sensitive.iter().any(|path| !self.is_ignored(path)))
    }

    /// Returns the numbers that differ between two runs without faults, such as `sum in table t`.
    pub fn racing_totals(&self) -> Vec<String> {
        let mut all = Vec::new();
        for (name, shape) in &self.tables {
            let paths = shape.racing.iter().filter(|path| !self.is_ignored(path));
            all.extend(
                paths.map(|path| format!("{} in {}", field_name(path), TableName::parse(name))),
            );
        }
        all
    }

    fn project<'a>(&self, shape: &TableShape, row: &'a Row) -> Projection<'a> {
        let fields = row.fields.iter().filter(|(path, field)| {
            let column = without_indexes(path);
            // A field that only one document has is NULL in all others.
            let is_compared = if field.is_null() {
                shape.stable_nulls.contains(&column)
            } else {
                !shape.unstable.contains(&column)
            };
            is_compared && !self.is_ignored(path)
        });
        let mut projection = fields.map(|(path, field)| (path.as_str(), field)).collect_tree();
        if row.inputs.len() > 1 {
            sort_arrays(&mut projection);
        }
        projection
    }

    /// Returns the rows that have no equal among some others. Without `repeats`, each of the others
    /// matches only once.
    fn unmatched<'a>(
        &self,
        shape: &TableShape,
        [rows, others]: [&[&'a Row]; 2],
        repeats: bool,
    ) -> Vec<&'a Row> {
        let mut left: BTreeMap<Projection<'_>, usize> = BTreeMap::new();
        others.iter().for_each(|row| *left.entry(self.project(shape, row)).or_default() += 1);
        let is_unmatched = |row: &&'a Row| {
            let count = left.get_mut(&self.project(shape, row)).filter(|count| **count > 0);
            count.map(|count| *count -= usize::from(!repeats)).is_none()
        };
        rows.iter().copied().filter(is_unmatched).collect()
    }

    pub fn of_tables(&self, base: &History, history: &History) -> Vec<Change> {
        let mut changes = Vec::new();
        for (name, shape) in self.tables.iter().filter(|(_, shape)| !shape.has_clock_windows) {
            let mut groups: BTreeMap<Option<usize>, [Vec<&Row>; 2]> = BTreeMap::new();
            for (side, run) in [base, history].into_iter().enumerate() {
                for row in run.table(name).iter().flat_map(|table| &table.rows) {
                    groups.entry(shape.input_of(row)).or_default()[side].push(row);
                }
            }
            let key = |row: &Row| key_of(&base.tables()[name], row);
            for (input, [expected, found]) in groups {
                // Too few or too many rows of an input are a loss or a duplicate.
                let mut pairs: Vec<[Option<&Row>; 2]> = Vec::new();
                let mut missing: BTreeMap<String, Vec<&Row>> = BTreeMap::new();
                for row in self.unmatched(shape, [&expected, &found], false).into_iter().rev() {
                    missing.entry(key(row)).or_default().push(row);
                }
                for row in self.unmatched(shape, [&found, &expected], input.is_some()) {
                    let other = missing.get_mut(&key(row)).and_then(Vec::pop);
                    let any =
                        input.and_then(|_| missing.values().flatten().chain(&expected).next());
                    pairs.push([other.or(any.copied()), Some(row)]);
                }
                if input.is_none() {
                    pairs.extend(missing.values().flatten().map(|row| [Some(*row), None]));
                }
                for rows in pairs.into_iter().filter(|rows| input.is_none() || rows[0].is_some()) {
                    let [expected, found] =
                        rows.map(|row| row.map(|row| self.project(shape, row)).unwrap_or_default());
                    let mut paths = expected.keys().chain(found.keys()).copied();
                    let path = paths.find(|path| expected.get(path) != found.get(path));
                    changes.extend(path.map(|path| Change {
                        destination: Destination::Table(name.clone()),
                        input,
                        key: rows[0].or(rows[1]).map(key).unwrap_or_default(),
                        path: path.into(),
                        expected: rows[0].and_then(|row| row.fields.get(path)).map(text),
                        found: rows[1].and_then(|row| row.fields.get(path)).map(text),
                        stability: Stability::Stateful,
                        at: history.active,
                    }));
                }
            }
        }
        changes
    }
}

/// Returns the primary key of a row, such as `id 3`.
fn key_of(table: &Table, row: &Row) -> String {
    let parts = row.fields.iter().filter(|(path, _)| table.key.contains(*path));
    let parts = parts.map(|(path, field)| format!("{} {}", field_name(path), text(field)));
    parts.collect::<Vec<String>>().join(", ")
}
