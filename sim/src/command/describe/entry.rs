//! The identifiers of all kinds in one form.

use clap::ValueEnum;
use seedlog_sim_judge::undecided;
use serde::Serialize;

use super::{causes, faults, roles};
use crate::command::check::rules::RULES;
use crate::command::held::INCONCLUSIVE_RUN;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    /// Why `sim test` is undecided
    Undecided,
    /// Why records were lost, duplicated, reordered or delayed
    Cause,
    /// What `sim test` does to an application
    Fault,
    /// The findings of `sim check`
    CheckRule,
    /// How `sim test` gives a role to a topic, a table or a field
    RoleRule,
}

impl Kind {
    pub const fn noun(self) -> &'static str {
        match self {
            Kind::Undecided => "reason for an undecided test",
            Kind::Cause => "cause",
            Kind::Fault => "fault",
            Kind::CheckRule => "rule of sim check",
            Kind::RoleRule => "rule that gives a role",
        }
    }

    pub const fn heading(self) -> &'static str {
        match self {
            Kind::Undecided => "Reasons for an undecided test (--kind undecided)",
            Kind::Cause => "Causes (--kind cause)",
            Kind::Fault => "Faults (--kind fault)",
            Kind::CheckRule => "Rules of sim check (--kind check-rule)",
            Kind::RoleRule => "Rules that give roles (--kind role-rule)",
        }
    }

    pub const fn page(self) -> &'static str {
        match self {
            Kind::Undecided => "docs/reference/sim-test-undecided.md",
            Kind::Cause => "docs/reference/sim-test-causes.md",
            Kind::Fault => "docs/reference/sim-test-faults.md",
            Kind::CheckRule => "docs/reference/sim-check-rules.md",
            Kind::RoleRule => "docs/reference/sim-test-rules.md",
        }
    }
}

/// The entries about one subject.
pub struct Section {
    pub kind: Kind,
    pub title: &'static str,
    /// What applies to all of them. It may be empty.
    pub introduction: &'static str,
    pub entries: Vec<Entry>,
}

/// The texts are Markdown, with links that start in `docs/reference/`. The last two may be empty.
pub struct Entry {
    pub id: &'static str,
    /// One sentence.
    pub summary: String,
    pub details: String,
    pub advice: String,
}

pub fn sections() -> Vec<Section> {
    let mut all = Vec::from_iter(undecided::SECTIONS.iter().map(reasons));
    all.push(simulated_runs());
    all.extend(causes::sections());
    all.extend(faults::sections());
    all.push(check_rules());
    all.extend(roles::sections());
    all
}

fn reasons(section: &undecided::Section) -> Section {
    let entries = section.reasons.iter().map(|reason| Entry {
        id: reason.name(),
        summary: reason.summary().into(),
        details: String::new(),
        advice: reason.advice().into(),
    });
    Section {
        kind: Kind::Undecided,
        title: section.title,
        introduction: section.introduction,
        entries: entries.collect(),
    }
}

fn simulated_runs() -> Section {
    let entry = Entry {
        id: INCONCLUSIVE_RUN,
        summary: "A simulated run violated nothing, but did not test what its scenario asks for."
            .into(),
        details: "A required count was not reached, a fault never took effect, a step could not \
            run, a client did no work, or a claim could not be judged. The `reason` row says which."
            .into(),
        advice: "Try another seed, a longer run or more frequent faults. In a sweep, a few such \
            seeds are normal, and `--undecided 5` allows 5% of them."
            .into(),
    };
    Section {
        kind: Kind::Undecided,
        title: "Simulated runs",
        introduction: "",
        entries: vec![entry],
    }
}

fn check_rules() -> Section {
    let entries = RULES.iter().map(|rule| Entry {
        id: rule.id,
        summary: sentence(rule.summary),
        details: rule.explanation.into(),
        advice: rule.fix.into(),
    });
    Section {
        kind: Kind::CheckRule,
        title: "Findings",
        introduction: "",
        entries: entries.collect(),
    }
}

/// Turns a clause of a report into a sentence. The name of a setting keeps its case.
pub fn sentence(clause: &str) -> String {
    let mut text = clause.to_owned();
    let is_setting = clause.split(' ').next().is_some_and(|word| word.contains(['.', '=']));
    if let Some(first) = text.get_mut(..1).filter(|_| !is_setting) {
        first.make_ascii_uppercase();
    }
    if !text.is_empty() && !text.ends_with('.') {
        text.push('.');
    }
    text
}

/// Replaces each link with its text and its path in the repository.
pub fn plain(markdown: &str) -> String {
    let mut text = markdown.to_owned();
    while let Some(middle) = text.find("](")
        && let Some(start) = opening_bracket(&text[..middle])
        && let Some(length) = text[middle..].find(')')
    {
        let target = &text[middle + 2..middle + length];
        let path = match target.strip_prefix("../") {
            Some(path) => format!("docs/{path}"),
            None => format!("docs/reference/{target}"),
        };
        let link = format!("{} ({path})", &text[start + 1..middle]);
        text.replace_range(start..=middle + length, &link);
    }
    text
}

/// Returns the position of the last `[` that is not closed.
fn opening_bracket(text: &str) -> Option<usize> {
    let mut depth = 0;
    text.bytes().rposition(|byte| {
        depth += i32::from(byte == b']') - i32::from(byte == b'[');
        depth < 0
    })
}
