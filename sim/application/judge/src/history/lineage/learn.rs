//! Finds the links in two runs without faults.
//!
//! Values can be equal by chance. A link counts only if it gives each input the same number of
//! writes in both runs, and again when that input is repeated with a new token and new IDs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use seedlog::collections::CollectTree as _;
use seedlog::time::Instant;

use super::{IdField, Item, Links, Side, id, is_statement, linked_path};
use crate::call::Protocol;
use crate::history::{Destination, Fields, History};
use crate::rules::Rule;

/// A value in a write that belongs to no input yet.
struct Reference {
    id: String,
    at: Instant,
}

/// The values of each field of each destination.
type References = BTreeMap<Destination, BTreeMap<String, Vec<Reference>>>;

fn references(run: &History) -> References {
    let mut all = References::new();
    let mut add = |destination: &Destination, fields: &Fields, at: Instant| {
        let paths = all.entry(destination.clone()).or_default();
        for (path, field) in fields {
            let values = paths.entry(linked_path(destination, path)).or_default();
            values.extend(id::normalized(field).map(|id| Reference { id, at }));
        }
    };
    for write in &run.lineage.unattributed {
        let has_succeeded = match write.item {
            Item::Record(_) => true,
            Item::Call(index) => run.calls[index].committed.is_some(),
            Item::Sent(_) | Item::Fetched(_) => false,
        };
        if has_succeeded {
            add(&write.destination, &write.fields, write.at);
        }
    }
    for (name, table) in &run.tables {
        for row in table.rows.iter().filter(|row| row.inputs.is_empty()) {
            add(&Destination::Table(name.clone()), &row.fields, Instant::FAR);
        }
    }
    all
}

/// Returns whether no value of a field belongs to two inputs.
fn is_unique(run: &History, origin: &IdField) -> bool {
    run.lineage.ids.get(origin).is_some_and(|ids| ids.values().all(|bindings| bindings.len() == 1))
}

/// Returns whether a unique field is an ID, and not a running total or a time.
fn is_id(run: &History, origin: &IdField) -> bool {
    let table = origin.destination.table().and_then(|name| run.table(name));
    table.is_some_and(|table| {
        table.key.contains(&origin.path) || table.generated.contains(&origin.path)
    }) || Rule::IdField.matches(&origin.path)
        || run.lineage.ids[origin].keys().all(|id| id::is_random(id))
}

fn is_from_api(origin: &IdField) -> bool {
    origin.side == Side::Response && !is_statement(&origin.destination)
}

/// Returns whether a route is below that of an origin, as `/payments/*/capture` is below
/// `/payments`.
fn is_subresource(destination: &Destination, origin: &IdField) -> bool {
    let Destination::Route(route) = destination else {
        return false;
    };
    let Destination::Route(parent) = &origin.destination else {
        return false;
    };
    let rest = route.object.strip_prefix(&*parent.object);
    route.protocol == Protocol::Http
        && route.dependency == parent.dependency
        && rest.is_some_and(|rest| rest.starts_with("/*"))
}

/// Returns whether a field tells the user's inputs apart, and each reference is to its latest
/// value. That value may then come back when its input is repeated.
fn refers_to_latest(run: &History, origin: &IdField, values: &[Reference], count: usize) -> bool {
    let Some(ids) = run.lineage.ids.get(origin) else { return false };
    let is_distinct = ids.values().all(|bindings| {
        bindings.iter().all(|binding| binding.input % count == bindings[0].input % count)
    });
    let by_time: BTreeMap<Instant, usize> =
        ids.values().flatten().map(|binding| (binding.at, binding.input)).collect_tree();
    is_distinct
        && values.iter().all(|Reference { id, at }| {
            let latest = by_time.range(..=at).next_back().map(|(_, input)| *input);
            latest == run.lineage.owner([origin], id, *at)
        })
}

/// One field without tokens, in both runs.
struct Candidate<'a> {
    runs: &'a [History; 2],
    values: [&'a [Reference]; 2],
    count: usize,
}

impl Candidate<'_> {
    /// Returns how many values of each input the field has in a run.
    fn counts(&self, run: usize, origin: &IdField) -> Vec<usize> {
        let mut counts = vec![0; self.runs[run].inputs.len()];
        for Reference { id, at } in self.values[run] {
            if let Some(input) = self.runs[run].lineage.owner([origin], id, *at) {
                counts[input] += 1;
            }
        }
        counts
    }

    fn repeats(&self, origin: &IdField) -> bool {
        let reference = self.counts(1, origin);
        let is_same = |counts: &[usize]| {
            counts.iter().enumerate().all(|(input, found)| *found == reference[input % self.count])
        };
        reference.iter().skip(self.count).any(|found| *found > 0)
            && is_same(&reference)
            && is_same(&self.counts(0, origin))
    }

    /// Returns whether nearly all values are IDs of different inputs, although some inputs have
    /// none. An application that loses writes even without faults shows that.
    fn is_subset(&self, origin: &IdField) -> bool {
        (0..2).all(|run| {
            let counts = self.counts(run, origin);
            let inputs = counts.iter().filter(|found| **found > 0).count();
            let has_later_input = counts.iter().skip(self.count).any(|found| *found > 0);
            inputs == self.values[run].len() && 4 * inputs >= 3 * counts.len() && has_later_input
        })
    }

    fn continues_call(&self, origin: &IdField) -> bool {
        (0..2).all(|run| refers_to_latest(&self.runs[run], origin, self.values[run], self.count))
            && self.repeats(origin)
    }
}

/// Adds the links to the IDs that are bound so far. Returns whether any is new.
fn add_links(runs: &[History; 2], count: usize, links: &mut Links) -> bool {
    let origins = runs[1].lineage.ids.keys();
    let unique: Vec<&IdField> =
        origins.clone().filter(|origin| runs.iter().all(|run| is_unique(run, origin))).collect();
    let [first, second] = runs.each_ref().map(references);
    let mut has_new_link = false;
    for (destination, paths) in &second {
        let fields = links.fields.entry(destination.clone()).or_default();
        for (path, values) in paths {
            let Some(others) = first.get(destination).and_then(|paths| paths.get(path)) else {
                continue;
            };
            let candidate = Candidate { runs, values: [others, values], count };
            let mut found: Vec<&IdField> = unique.clone();
            found.retain(|origin| {
                candidate.repeats(origin)
                    || (origin.destination != *destination && candidate.is_subset(origin))
            });
            let mut primary: Vec<&IdField> =
                found.iter().copied().filter(|origin| is_id(&runs[1], origin)).collect();
            // An output must have the ID that was stored, and not one that was only tried. A
            // statement may be about a row that was rolled back or deleted.
            let is_stored = primary.iter().any(|origin| origin.destination.table().is_some());
            primary.retain(|origin| {
                !is_stored || origin.destination.table().is_some() || is_from_api(origin)
            });
            let allows_statements = is_statement(destination) || !is_stored;
            found.retain(|origin| {
                primary.contains(origin) || (allows_statements && is_statement(&origin.destination))
            });
            if primary.is_empty() {
                let parents = origins.clone().filter(|origin| is_subresource(destination, origin));
                found = parents.filter(|origin| candidate.continues_call(origin)).collect();
            }
            links.primary.extend(primary.into_iter().cloned());
            for origin in found {
                links.origins.insert(origin.clone());
                has_new_link |= fields.entry(path.clone()).or_default().insert(origin.clone());
            }
        }
    }
    has_new_link
}

/// Returns the generated keys of rows with tokens. Even if no write repeats them without faults, a
/// dead letter may.
fn generated_keys(run: &History) -> Vec<IdField> {
    let mut keys = Vec::new();
    for (name, table) in &run.tables {
        for path in table.key.intersection(&table.generated) {
            let destination = Destination::Table(name.clone());
            keys.push(IdField { destination, side: Side::Written, path: path.clone() });
        }
    }
    keys.retain(|origin| is_unique(run, origin));
    keys
}

/// Learns the links of two runs whose first pass has `count` inputs, and applies them to both.
pub fn learn(runs: &mut [History; 2], count: usize) {
    let mut links = Links::default();
    let known: BTreeSet<Destination> = runs.iter().flat_map(written_destinations).collect_tree();
    links.fields.extend(known.into_iter().map(|destination| (destination, BTreeMap::new())));
    while add_links(runs, count, &mut links) {
        for run in runs.iter_mut() {
            run.lineage.links = Arc::new(links.clone());
            run.lineage.looked_up = 0;
            run.lineage.attribute_rows(&mut run.tables_after_first_pass, Instant::ZERO);
            run.set_tables(run.tables.clone(), Instant::ZERO);
        }
    }
    links.primary.extend(generated_keys(&runs[1]));
    links.origins.extend(links.primary.clone());
    let [_, run] = runs;
    run.lineage.links = Arc::new(links);
    for (index, call) in run.calls.clone().into_iter().enumerate() {
        if !run.lineage.inputs_returned_by(&call).is_empty() {
            run.record_call(index, call, Instant::ZERO);
        }
    }
}

/// Returns the destinations that have shown which of their fields are IDs.
fn written_destinations(run: &History) -> Vec<Destination> {
    let topics = run.logs.iter().filter(|(_, log)| log.end > 0);
    let topics = topics.map(|(partition, _)| Destination::Topic(partition.topic.clone()));
    let routes = run.calls.iter().map(|call| Destination::Route(call.operation.clone()));
    topics.chain(routes).chain(run.tables.keys().cloned().map(Destination::Table)).collect()
}
