//! The terms of the glossary. `glossary.md` is a link to that page, so that the crate contains it.

use super::entry::{Entry, Kind, Section};

pub fn sections() -> Vec<Section> {
    let chapters = include_str!("glossary.md").split("\n## ").skip(1);
    chapters.map(section).collect()
}

fn section(chapter: &'static str) -> Section {
    let mut lines = chapter.lines();
    let title = lines.next().unwrap_or_default();
    let rows = lines.skip_while(|line| !line.starts_with("|---"));
    Section { kind: Kind::Term, title, introduction: "", entries: rows.filter_map(entry).collect() }
}

fn entry(row: &'static str) -> Option<Entry> {
    let (id, meaning) = row.strip_prefix("| ")?.strip_suffix(" |")?.split_once(" | ")?;
    let (summary, details) = meaning.split_once(". ").unwrap_or((meaning, ""));
    Some(Entry {
        id,
        summary: format!("{}.", summary.trim_end_matches('.')),
        details: details.into(),
        ..Entry::default()
    })
}
