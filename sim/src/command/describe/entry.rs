//! The identifiers of all kinds in one form.

use clap::ValueEnum;
use seedlog_judge::diagnosis::{self, Definition};
use seedlog_judge::undecided;
use seedlog_run::cause::Cause;
use serde::Serialize;

use super::excerpts::{BY_CAUSE, Excerpt};
use super::{faults, glossary, roles};
use crate::check::{Check, Property};
use crate::command::simulator::held::INCONCLUSIVE_RUN;
use seedlog_check::rules::RULES;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    /// Why `sim test` is undecided
    Undecided,
    /// Why records were lost, duplicated, reordered or delayed
    Cause,
    /// What `sim test` does to an application
    Fault,
    /// What the simulator checks in every run
    Invariant,
    /// The findings of `sim check`
    CheckRule,
    /// How `sim test` gives a role to a topic, a table or a field
    RoleRule,
    /// The terms of the glossary
    Term,
}

impl Kind {
    pub const fn noun(self) -> &'static str {
        match self {
            Kind::Undecided => "reason for an undecided test",
            Kind::Cause => "cause",
            Kind::Fault => "fault",
            Kind::Invariant => "invariant of the simulator",
            Kind::CheckRule => "finding of sim check",
            Kind::RoleRule => "heuristic that gives a role",
            Kind::Term => "term",
        }
    }

    pub const fn heading(self) -> &'static str {
        match self {
            Kind::Undecided => "Reasons for an undecided test (--kind undecided)",
            Kind::Cause => "Causes (--kind cause)",
            Kind::Fault => "Faults (--kind fault)",
            Kind::Invariant => "Invariants of the simulator (--kind invariant)",
            Kind::CheckRule => "Findings of sim check (--kind check-rule)",
            Kind::RoleRule => "Heuristics that give roles (--kind role-rule)",
            Kind::Term => "Terms (--kind term)",
        }
    }

    pub const fn page(self) -> &'static str {
        match self {
            Kind::Undecided => "docs/reference/sim-test-undecided.md",
            Kind::Cause => "docs/reference/sim-test-causes.md",
            Kind::Fault => "docs/reference/sim-test-faults.md",
            Kind::Invariant => "docs/reference/output.md",
            Kind::CheckRule => "docs/reference/sim-check-rules.md",
            Kind::RoleRule => "docs/reference/sim-test-rules.md",
            Kind::Term => "docs/reference/glossary.md",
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

impl Section {
    /// Returns the page of the manual that lists its entries.
    pub fn page(&self) -> &'static str {
        if self.title == CLUSTER_CAUSES { Kind::Invariant.page() } else { self.kind.page() }
    }
}

/// The texts are Markdown, with links that start in `docs/reference/`. All but the summary may
/// be empty.
#[derive(Default)]
pub struct Entry {
    pub id: &'static str,
    /// One sentence.
    pub summary: String,
    pub details: String,
    pub advice: String,
    pub excerpts: &'static [Excerpt],
}

/// The identifier that a user asks for. Its case does not matter, and a hyphen equals a space.
pub struct Query(String);

impl Query {
    /// An invariant is also found by its code, its counter and its variant of [`Check`].
    pub fn new(name: &str) -> Query {
        let is_variant = name.starts_with(char::is_uppercase);
        let check = Check::ALL.iter().find(|check| is_variant && check.name() == name);
        let check = check.copied().or_else(|| Check::of_counter(name));
        let invariant = check.map(Property::Check).or_else(|| Property::find(name));
        let id = invariant.map_or(name, |invariant| invariant.id());
        Query(id.replace(' ', "-"))
    }

    pub fn matches(&self, id: &str) -> bool {
        self.0.eq_ignore_ascii_case(&id.replace(' ', "-"))
    }
}

pub fn sections() -> Vec<Section> {
    let mut all = Vec::from_iter(undecided::SECTIONS.iter().map(reasons));
    all.push(simulated_runs());
    all.extend(causes());
    all.extend(faults::sections());
    all.extend(invariants());
    all.push(check_rules());
    all.extend(roles::sections());
    all.extend(glossary::sections());
    all
}

fn reasons(section: &undecided::Section) -> Section {
    let entries = section.reasons.iter().map(|reason| Entry {
        id: reason.name(),
        summary: reason.summary().into(),
        advice: reason.advice().into(),
        ..Entry::default()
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
        ..Entry::default()
    };
    Section {
        kind: Kind::Undecided,
        title: "Simulated runs",
        introduction: "",
        entries: vec![entry],
    }
}

/// The title of the causes that `sim test` never names.
pub const CLUSTER_CAUSES: &str = "Simulated and served clusters";

const OF_CLUSTERS: &str = "The reports of `sim run`, `sim serve` and `sim check` have causes of \
    this group. Their fixes depend on your settings, so read the report, or run `sim explain` on \
    the scenario.";

fn causes() -> Vec<Section> {
    let mut all = Vec::from_iter(diagnosis::SECTIONS.iter().map(|group| Section {
        kind: Kind::Cause,
        title: group.title,
        introduction: group.introduction,
        entries: group.causes.iter().copied().map(cause_of_test).collect(),
    }));
    all.push(Section {
        kind: Kind::Cause,
        title: CLUSTER_CAUSES,
        introduction: OF_CLUSTERS,
        entries: Cause::ALL.iter().copied().map(cause_of_cluster).collect(),
    });
    all
}

fn cause_of_test(cause: diagnosis::Cause) -> Entry {
    let Definition { text, fix, seen, .. } = *cause.definition();
    let is_unknown = cause == diagnosis::Cause::Unknown;
    Entry {
        id: cause.id(),
        summary: sentence(if is_unknown { "the traffic matches no known pattern" } else { text }),
        details: format!("What the test saw: {seen}"),
        advice: sentence(fix),
        excerpts: BY_CAUSE.get(cause.id()).map_or(&[], Vec::as_slice),
    }
}

fn cause_of_cluster(cause: Cause) -> Entry {
    let summary = FULL_SUMMARIES.iter().find(|summary| summary.cause == cause);
    Entry {
        id: cause.id(),
        summary: summary.map_or_else(|| sentence(cause.text()), |summary| summary.text.into()),
        advice: sentence(cause.general_fix()),
        ..Entry::default()
    }
}

struct Summary {
    cause: Cause,
    text: &'static str,
}

/// The causes whose text makes sense only as a part of a report.
const FULL_SUMMARIES: &[Summary] = &[
    Summary {
        cause: Cause::Acks1,
        text: "With acks=1, the leader acknowledged records before any follower had them.",
    },
    Summary {
        cause: Cause::UncleanElection,
        text: "An unclean election chose a replica that lacked acknowledged records.",
    },
    Summary { cause: Cause::CopiesLost, text: "Every replica that had the records lost its copy." },
    Summary {
        cause: Cause::Deleted,
        text: "Records were deleted before the consumer reached them.",
    },
    Summary {
        cause: Cause::CommitPastFetch,
        text: "The consumer committed past records that it had not fetched.",
    },
    Summary {
        cause: Cause::OffsetReset,
        text: "The consumer had no committed offset, and began after the records.",
    },
];

fn invariants() -> Vec<Section> {
    let mut all: Vec<Section> = Vec::new();
    for invariant in Property::invariants() {
        let group = invariant.group();
        let code = invariant.code();
        let entry = Entry {
            id: invariant.id(),
            summary: sentence(invariant.claim()),
            details: format!("It belongs to the group \"{group}\". Its code in JSON is {code}."),
            advice: "If a run violates it, run `sim explain` with the same scenario and seed."
                .into(),
            ..Entry::default()
        };
        match all.iter_mut().find(|section| section.title == group) {
            Some(section) => section.entries.push(entry),
            None => all.push(Section {
                kind: Kind::Invariant,
                title: group,
                introduction: "",
                entries: vec![entry],
            }),
        }
    }
    all
}

fn check_rules() -> Section {
    let entries = RULES.iter().map(|rule| Entry {
        id: rule.id,
        summary: sentence(rule.summary),
        details: rule.explanation.into(),
        advice: rule.fix.into(),
        ..Entry::default()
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
