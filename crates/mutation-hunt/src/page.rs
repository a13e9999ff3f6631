//! `reports/mutation.md`.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use seedlog_mutation_switch::{Mistake, ROOMS};
use serde::Deserialize;

use crate::row::{Fate, Method, Row, Table};

/// What a reader says of a survivor, and why.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Reading {
    /// No input makes it do something else.
    Same(String),
    /// It does something else, which the protocol allows as well.
    Harmless(String),
    /// It is a bug, and was missed.
    Missed(String),
}

/// By the name of the mistake.
pub type Readings = BTreeMap<String, Reading>;

pub fn page(table: &Table, readings: &Readings) -> String {
    let Method { mistakes, rooms, seed, events } = table.method;
    let rows: Vec<&Row> = table.rows.iter().collect();
    let count = rows.len();
    let mut text = format!(
        "# Mistakes that the scenarios find\n\n\
         {count} of {mistakes} mistakes, drawn with seed {seed}, as many from each room. Each was \
         put into the core alone, and had {events} events of the standing scenarios. Written by \
         `cargo mutation`: [the method](../docs/mutation.md), and [all rows](mutation.jsonl).\n\n"
    );
    text += &shares(&rows, readings);
    let of_room =
        |room| (room, rows.iter().copied().filter(|it| it.mistake.room() == room).collect());
    let by_room: [(&str, Vec<&Row>); ROOMS.len()] = ROOMS.map(of_room);
    text += &weighted(&by_room, &rooms, readings);
    text += &fates("room", by_room, readings);
    let mut kinds: BTreeMap<&str, Vec<&Row>> = BTreeMap::new();
    rows.iter().for_each(|row| kinds.entry(row.mistake.kind.words()).or_default().push(row));
    text += &fates("kind", kinds, readings);
    text += "\nRules have the codes of [Reading a run](../docs/reading-a-run.md#codes). `panic` \
             is an assertion of the core or of the simulated world, or a step that never ends.\n";
    Fate::SURVIVED.iter().fold(text, |text, fate| text + &survivors(fate, &rows, readings))
}

fn shares(rows: &[&Row], readings: &Readings) -> String {
    let found = rows.iter().filter_map(|row| row.found()).count();
    let survivors = rows.iter().filter(|row| row.found().is_none());
    let read = survivors.filter(|it| readings.contains_key(&it.mistake.name)).count();
    let mut text = String::from("| of | found | share | 95 % interval |\n|---|---:|---:|---:|\n");
    for (what, all) in [
        ("all", rows.len()),
        ("those that change behaviour: all but the *same*", changing(rows, readings)),
        ("those that are bugs: all but the *same* and the *harmless*", bugs(rows, readings)),
    ] {
        let ((low, high), share) = (interval(found, all), percent(found, all));
        let _ = writeln!(text, "| {what} | {found} of {all} | {share} % | {low} to {high} % |");
    }
    let left = rows.len() - found;
    text + &format!(
        "\n{read} of {left} survivors were read. *Same*, *harmless* and *missed* are \
         model-labelled. One that was not read counts as missed.\n"
    )
}

/// What a sample would give that is drawn from all mistakes alike.
fn weighted(by_room: &[(&str, Vec<&Row>)], sizes: &[usize], readings: &Readings) -> String {
    let (mut found, mut all) = (0, 0);
    for ((_, rows), size) in by_room.iter().zip(sizes) {
        let weight = 1_000 * size / rows.len().max(1);
        found += weight * rows.iter().filter_map(|row| row.found()).count();
        all += weight * changing(rows, readings);
    }
    let share = percent(found, all);
    format!(
        "\nIf each room weighs as much as it has mistakes, {share} % of those that change \
         behaviour are found.\n"
    )
}

/// How many change behaviour.
fn changing(rows: &[&Row], readings: &Readings) -> usize {
    let is_same = |row: &Row| matches!(readings.get(&row.mistake.name), Some(Reading::Same(_)));
    rows.iter().filter(|row| row.found().is_some() || !is_same(row)).count()
}

/// How many do what the protocol does not allow.
fn bugs(rows: &[&Row], readings: &Readings) -> usize {
    let is_bug =
        |row: &Row| matches!(readings.get(&row.mistake.name), None | Some(Reading::Missed(_)));
    rows.iter().filter(|row| row.found().is_some() || is_bug(row)).count()
}

fn fates<'a>(
    title: &str,
    groups: impl IntoIterator<Item = (&'a str, Vec<&'a Row>)>,
    readings: &Readings,
) -> String {
    let mut text = format!(
        "\n## By {title}\n\n| {title} | found | same behaviour | never reached \
         | reached and unseen | of those that change behaviour | of the bugs | events, median \
         | by rule |\n|---|---:|---:|---:|---:|---:|---:|---:|---|\n"
    );
    for (name, rows) in groups {
        let mut found: Vec<_> = rows.iter().filter_map(|row| row.found()).collect();
        found.sort();
        let median = found.get(found.len() / 2).map_or(0, |found| found.events);
        let mut rules: BTreeMap<&str, usize> = BTreeMap::new();
        found.iter().for_each(|found| *rules.entry(&found.rule).or_default() += 1);
        let mut rules: Vec<_> = rules.into_iter().collect();
        rules.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
        let rules: Vec<_> = rules.iter().map(|(rule, count)| format!("{rule} {count}")).collect();
        let [same, never, unseen] =
            Fate::SURVIVED.map(|fate| rows.iter().filter(|row| row.fate == fate).count());
        let (found, rules) = (found.len(), rules.join(", "));
        let [wide, narrow] = [changing, bugs].map(|of| percent(found, of(&rows, readings)));
        let _ = writeln!(
            text,
            "| {name} | {found} | {same} | {never} | {unseen} | {wide} % | {narrow} % | {median} \
             | {rules} |"
        );
    }
    text
}

fn survivors(fate: &Fate, rows: &[&Row], readings: &Readings) -> String {
    let head = "| name | place | mistake | read |\n|---|---|---|---|";
    let mut text = format!("\n## Survivors: {}\n\n{head}\n", fate.words());
    for row in rows.iter().filter(|row| row.fate == *fate) {
        let Mistake { name, file, line, kind, code, .. } = &row.mistake;
        let read = match readings.get(name) {
            Some(Reading::Same(why)) => format!("same: {why}"),
            Some(Reading::Harmless(why)) => format!("harmless: {why}"),
            Some(Reading::Missed(why)) => format!("**missed**: {why}"),
            None => "not yet".into(),
        };
        let code = format!("{code:.80}").replace('`', "'");
        let [code, read] = [code, read].map(|cell| cell.replace('|', "\\|"));
        let _ = writeln!(text, "| {name} | {file}:{line} | {}: `{code}` | {read} |", kind.words());
    }
    text
}

/// Rounded down.
fn percent(part: usize, all: usize) -> usize {
    (100 * part).checked_div(all).unwrap_or(0)
}

/// Wilson's interval for 95 %, in percent, rounded outwards.
fn interval(part: usize, all: usize) -> (u128, u128) {
    // 1.96 squared, and one, in ten thousandths.
    const Z2: u128 = 38_416;
    const ONE: u128 = 10_000;
    let [part, all] = [part, all.max(1)].map(|it| u128::try_from(it).expect("a count fits"));
    let spread = (Z2 * (4 * ONE * part * (all - part) / all + Z2)).isqrt();
    let (middle, whole) = (2 * ONE * part + Z2, 2 * (ONE * all + Z2));
    (100 * (middle - spread) / whole, (100 * (middle + spread)).div_ceil(whole))
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_interval_is_wilsons() {
        // 82.6 to 94.5; 0 to 27.8; 72.2 to 100.
        assert_eq!(super::interval(90, 100), (82, 95));
        assert_eq!(super::interval(0, 10), (0, 28));
        assert_eq!(super::interval(10, 10), (72, 100));
    }
}
