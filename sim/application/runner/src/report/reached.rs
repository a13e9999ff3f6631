//! Says what a test has reached in the application's code, and what it has not.

use seedlog_judge::lines::Unrecorded;
use seedlog_lines::{Item, Reach};
use seedlog_run::delivery::counted;
use serde::Serialize;

use super::{Row, number};
use crate::clock::ClockKind;
use crate::results::{Reached, Untested};
use crate::secrets::HIDDEN;

/// The most places that a row lists. The page and the JSON have all.
pub const MAX_PLACES: usize = 3;
const MAX_TYPES: usize = 12;

pub fn listed(items: impl IntoIterator<Item = String>, most: usize) -> String {
    let mut items = Vec::from_iter(items);
    let more = items.split_off(items.len().min(most)).len();
    items.extend((more > 0).then(|| format!("and {more} more")));
    items.join(", ")
}

fn branch_name(Item { place, function, .. }: &Item) -> String {
    function.as_ref().map_or(place.to_string(), |name| format!("{place} in {name}"))
}

fn function_name(Item { place, function, .. }: &Item) -> String {
    format!("{} ({place})", function.as_deref().unwrap_or_default())
}

/// Returns a line for the functions and one for the error branches that have run, or have not.
fn places(reach: &Reach, has_run: bool) -> Vec<String> {
    let describe = |noun: &str, all: &[Item], name: fn(&Item) -> String| {
        let chosen = Vec::from_iter(all.iter().filter(|item| item.has_run == has_run));
        let total = if all.len() == 1 { format!("1 {noun}") } else { plural(all.len(), noun) };
        let names = listed(chosen.iter().copied().map(name), MAX_PLACES);
        (!chosen.is_empty()).then(|| format!("{} of {total}: {names}", chosen.len()))
    };
    let functions = describe("function", &reach.functions, function_name);
    let branches = describe("error branch", &reach.error_branches, branch_name);
    if has_run { [functions, branches] } else { [branches, functions] }
        .into_iter()
        .flatten()
        .collect()
}

fn plural(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if noun.ends_with("ch") { "es" } else { "s" })
}

fn describe_unrecorded(reason: &Unrecorded) -> String {
    match reason {
        Unrecorded::OldJava { version } => {
            format!("the lines of a JVM need Java 24 or newer, and the application has {version}")
        }
        Unrecorded::Unreadable { file } => format!("{file} could not be parsed"),
        Unrecorded::Outdated { file } => {
            format!("{file} differs from the code that ran, so build the application again")
        }
    }
}

fn why_unknown(reached: &Reached, clock: ClockKind) -> &'static str {
    if !reached.has_probes {
        "a plain start records no lines"
    } else if reached.has_lines {
        "no line of your source first ran for an input, so a library may handle them"
    } else if clock.is_simulated() {
        "lines are recorded for Python, Node.js, the JVM and Go, with their source in the \
         repository"
    } else {
        "with the real clock, lines are recorded for Python, Node.js and the JVM, with their \
         source in the repository"
    }
}

/// Returns the first rows of a pass.
pub fn code_rows(reached: &Reached, clock: ClockKind) -> Vec<Row> {
    let reach = &reached.reach;
    let ran: usize = reach.files.iter().map(|file| file.ran.len()).sum();
    let missed: usize = reach.files.iter().map(|file| file.missed.len()).sum();
    let reasons = listed(reach.unrecorded.iter().map(describe_unrecorded), MAX_PLACES);
    if ran == 0 {
        let reason = if reasons.is_empty() { why_unknown(reached, clock) } else { &reasons };
        return vec![("reached", format!("unknown; {reason}"))];
    }
    let total = counted(number(ran + missed), "line");
    let mut lines = vec![format!("{ran} of {total} of the code that handles inputs")];
    lines.extend(places(reach, true));
    lines.extend((!reasons.is_empty()).then(|| format!("some lines are not counted: {reasons}")));
    let unreached = places(reach, false).join("\n");
    let mut rows = vec![("reached", lines.join("\n"))];
    rows.extend((!unreached.is_empty()).then_some(("not run", unreached)));
    rows
}

/// Returns the rows about the types of events.
pub fn type_rows(Reached { event_types, untested, .. }: &Reached) -> Vec<Row> {
    let mut rows = Vec::new();
    if !event_types.is_empty() {
        let names = listed(event_types.iter().cloned(), MAX_TYPES);
        rows.push(("types", format!("the inputs also had {names}")));
    }
    for types in untested.chunk_by(|one, next| one.field == next.field) {
        let Untested { field, place, .. } = &types[0];
        let mut values = Vec::from_iter(types.iter().map(|untested| untested.value.clone()));
        if values.extract_if(.., |value| value == HIDDEN).count() > 0 {
            values.push("a value that may be a secret".into());
        }
        let values = listed(values, MAX_TYPES);
        let text = format!(
            "the code at {place} also handles inputs whose {field} is {values}; add a valid one of \
             each with --event-type or --input-file"
        );
        rows.push(("untested", text));
    }
    rows
}

#[derive(Serialize)]
pub struct ReachedJson<'a> {
    #[serde(flatten)]
    reach: ReachJson<'a>,
    event_types: &'a [String],
    untested_event_types: &'a [Untested],
}

#[derive(Serialize)]
struct ReachJson<'a> {
    files: &'a [seedlog_lines::ReachedFile],
    functions: &'a [Item],
    error_branches: &'a [Item],
    unrecorded: Vec<String>,
}

pub fn json(Reached { reach, event_types, untested, .. }: &Reached) -> ReachedJson<'_> {
    let Reach { files, functions, error_branches, unrecorded } = reach;
    let unrecorded = unrecorded.iter().map(describe_unrecorded).collect();
    let reach = ReachJson { files, functions, error_branches, unrecorded };
    ReachedJson { reach, event_types, untested_event_types: untested }
}
