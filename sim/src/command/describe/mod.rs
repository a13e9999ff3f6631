//! `sim describe`: explains the identifiers in reports. The reference pages list them.

mod entry;
mod excerpts;
mod faults;
mod glossary;
#[cfg(test)]
mod pages;
mod roles;
#[cfg(test)]
mod tests;

use std::fmt::Write as _;

use clap::Args;
use seedlog::config::closest_name;
use serde_json::{Value, json};

use self::entry::{Entry, Kind, Query, Section, plain, sections};
use super::print;
use super::test_help::{WIDTH, wrap};

/// The most identifiers that an error suggests.
const MAX_SUGGESTIONS: usize = 8;

#[derive(Args, Debug)]
pub struct DescribeArgs {
    /// An identifier or a term, such as `commit-before-ack` or `held` [default: list all].
    #[arg(value_name = "ID")]
    id: Option<String>,
    /// Show only identifiers of this kind.
    #[arg(long)]
    kind: Option<Kind>,
    /// Print a JSON array.
    #[arg(long)]
    json: bool,
    /// Print the JSON Schema of seedlog.toml, for editors.
    #[arg(long, conflicts_with_all = ["id", "kind", "json"])]
    schema: bool,
}

#[derive(Debug, thiserror::Error)]
pub enum DescribeError {
    #[error("unknown identifier {id:?}; did you mean {}?", similar.join(" or "))]
    Misspelled { id: String, similar: Vec<&'static str> },
    #[error("unknown identifier {0:?}; `sim describe` lists them all")]
    Unknown(String),
    #[error("{0:?} is of another kind; leave out --kind")]
    OtherKind(String),
}

pub fn command(args: &DescribeArgs) -> Result<u8, DescribeError> {
    print::out(&text(args)?);
    Ok(0)
}

/// Returns whether `sim describe` knows an identifier.
pub fn is_known(id: &str) -> bool {
    let query = Query::new(id);
    ids(&sections()).any(|known| query.matches(known))
}

fn ids(sections: &[Section]) -> impl Iterator<Item = &'static str> {
    sections.iter().flat_map(|section| &section.entries).map(|entry| entry.id)
}

fn schema() -> String {
    format!("{:#}\n", seedlog_runner::test_file_schema())
}

fn text(args: &DescribeArgs) -> Result<String, DescribeError> {
    if args.schema {
        return Ok(schema());
    }
    let mut sections = sections();
    sections.retain(|section| args.kind.is_none_or(|kind| kind == section.kind));
    if let Some(id) = &args.id {
        let query = Query::new(id);
        if !ids(&sections).any(|known| query.matches(known)) {
            return Err(not_found(id, &sections));
        }
        for section in &mut sections {
            section.entries.retain(|entry| query.matches(entry.id));
        }
    }
    Ok(if args.json {
        format!("{:#}\n", Value::from(map_entries(&sections, to_json)))
    } else if args.id.is_some() {
        map_entries(&sections, explain).join("\n")
    } else {
        list(&sections)
    })
}

/// Returns the error for an identifier that is in none of `sections`.
fn not_found(id: &str, sections: &[Section]) -> DescribeError {
    if is_known(id) {
        return DescribeError::OtherKind(id.into());
    }
    let mut known = Vec::from_iter(ids(sections));
    known.sort_unstable();
    known.dedup();
    let mut similar = Vec::from_iter(known.iter().copied().filter(|known| known.contains(id)));
    if !(1..=MAX_SUGGESTIONS).contains(&similar.len()) {
        similar = Vec::from_iter(closest_name(id, &known));
    }
    if similar.is_empty() {
        return DescribeError::Unknown(id.into());
    }
    DescribeError::Misspelled { id: id.into(), similar }
}

fn map_entries<T>(sections: &[Section], map: fn(&Section, &Entry) -> T) -> Vec<T> {
    let all = sections
        .iter()
        .flat_map(|section| section.entries.iter().map(move |entry| map(section, entry)));
    all.collect()
}

fn to_json(section: &Section, entry: &Entry) -> Value {
    let optional = |text: &str| (!text.is_empty()).then(|| plain(text));
    json!({
        "id": entry.id,
        "kind": section.kind,
        "group": section.title,
        "note": optional(section.introduction),
        "summary": plain(&entry.summary),
        "details": optional(&entry.details),
        "advice": optional(&entry.advice),
        "examples": entry.excerpts,
        "page": section.page(),
    })
}

fn explain(section: &Section, entry: &Entry) -> String {
    let mut paragraphs = vec![
        format!("{} ({})", entry.id, section.kind.noun()),
        entry.summary.clone(),
        entry.details.clone(),
    ];
    if !entry.advice.is_empty() {
        paragraphs.push(format!("What to do: {}", entry.advice));
    }
    paragraphs.push(section.introduction.into());
    paragraphs.retain(|paragraph| !paragraph.is_empty());
    let mut text = wrap(&plain(&paragraphs.join("\n\n")), WIDTH);
    for excerpt in entry.excerpts {
        let _ = write!(text, "\n\n{excerpt}");
    }
    format!("{text}\n\nReference: {}, in the seedlog repository\n", section.page())
}

/// Lists each identifier on one line, so that `grep` finds it with its summary.
fn list(sections: &[Section]) -> String {
    let mut text = String::new();
    for of_kind in sections.chunk_by(|one, other| one.kind == other.kind) {
        let width = ids(of_kind).map(str::len).max().unwrap_or(0);
        let _ = writeln!(text, "{}", of_kind[0].kind.heading());
        for section in of_kind {
            let _ = writeln!(text, "\n  {}", section.title);
            for Entry { id, summary, .. } in &section.entries {
                let _ = writeln!(text, "    {id:<width$}  {}", plain(summary));
            }
        }
        text.push('\n');
    }
    text + "Run `sim describe ID` for the details, and for what to do.\n"
}
