//! Finds outputs that repeat each other without any fault, so that they do not become the norm.

use std::collections::BTreeSet;

use seedlog::collections::CollectTree as _;

use crate::history::{Destination, Field, Fields, History};
use crate::scope::Scope;

/// Fewer equal rows may be chance.
const MIN_EQUAL_ROWS: usize = 3;

/// Returns whether the user has not stated that identical outputs are intended in a destination.
pub fn is_doubted(scope: &Scope, destination: &Destination) -> bool {
    scope.intent.doubts_normal_runs && !destination.is_among(&scope.intent.identical_outputs)
}

/// Returns the fields of an output, without the columns that a sequence fills.
fn content<'a>(
    history: &History,
    destination: &Destination,
    fields: &'a Fields,
) -> Vec<(&'a String, &'a Field)> {
    let table = destination.table().and_then(|name| history.table(name));
    let is_generated = |path| table.is_some_and(|table| table.generated.contains(path));
    fields.iter().filter(|(path, _)| !is_generated(*path)).collect()
}

/// Returns how many outputs of an input in a destination equal an earlier one.
pub fn count(history: &History, input: usize, destination: &Destination) -> usize {
    let trace = &history.inputs()[input];
    // Several steps of an entity may each lead to the same output.
    if history.is_shared_by_steps(input, destination) {
        return 0;
    } else if let Some(topic) = destination.topic() {
        let all = trace.outputs_in(topic).map(|it| (&it.partition, it.content, &it.fields));
        let all = Vec::from_iter(all);
        // A record for each partition is a broadcast, unless the producer has chosen them at
        // random.
        let has_key = trace.outputs_in(topic).all(|record| record.key.is_some());
        let distinct =
            all.iter().map(|(to, content, fields)| (has_key.then_some(to), content, fields));
        return all.len() - distinct.collect_tree::<BTreeSet<_>>().len();
    }
    let all = trace.fields_in(destination);
    let distinct = all.iter().map(|fields| content(history, destination, fields));
    all.len() - distinct.collect_tree::<BTreeSet<_>>().len()
}

/// Returns whether many inputs each get a row in a table, and only the generated IDs differ.
pub fn has_equal_rows(history: &History, destination: &Destination) -> bool {
    let all = history.inputs().iter().flat_map(|trace| trace.fields_in(destination));
    let rows = Vec::from_iter(all.map(|fields| content(history, destination, fields)));
    let distinct: BTreeSet<_> = rows.iter().collect_tree();
    destination.table().is_some()
        && history.lineage().follows(destination)
        && distinct.len() * MIN_EQUAL_ROWS <= rows.len()
        && !rows.is_empty()
}
