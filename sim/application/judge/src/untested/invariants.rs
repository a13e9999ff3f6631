//! Compares what the query of an invariant requires with what its probes have returned.

use std::collections::BTreeSet;

use seedlog::collections::CollectTree as _;
use seedlog::config::is_misspelled;

use crate::history::{Conversion, Evaluations, History, Sample, TextForm, ValueType};
use crate::invariant::{Comparison, Invariant, Operand, Requirement, Values};
use crate::scope::Scope;
use crate::undecided::{ReasonId, UndecidedReason};

const MAX_LISTED_FIELDS: usize = 12;
/// Shorter names resemble too many others.
const MIN_MISSPELLED_LENGTH: usize = 4;

fn is_similar(wanted: &str, present: &str) -> bool {
    let [wanted, present] =
        [wanted, present].map(|path| path.to_lowercase().replace(['_', '-'], ""));
    let lacks_parent = present.ends_with(&format!(".{wanted}"));
    let mut names = wanted.split('.').zip(present.split('.')).filter(|(one, other)| one != other);
    let are_names_alike = names.all(|(one, other)| {
        one.len() >= MIN_MISSPELLED_LENGTH && one.chars().next() == other.chars().next()
    });
    let has_same_depth = wanted.split('.').count() == present.split('.').count();
    lacks_parent || (has_same_depth && are_names_alike && is_misspelled(&wanted, &[&present]))
}

/// Returns the field that was probably meant by a path which no document had.
fn intended_field<'a>(path: &str, sample: &'a Sample) -> Option<&'a String> {
    let similar = sample.fields.iter().find(|field| is_similar(path, field));
    // A field that is there with the value `null` is spelled correctly.
    similar.filter(|_| !sample.has_value() && !sample.fields.contains(path))
}

fn types_of(operand: &Operand, evaluations: &Evaluations) -> BTreeSet<ValueType> {
    match operand.values {
        Values::Literal(literal) => [literal].into(),
        Values::Probe(probe) => {
            evaluations.samples.get(&probe).map(|sample| sample.types.clone()).unwrap_or_default()
        }
    }
}

/// Returns whether the first value is text that the database does not compare as a number,
/// although the second is a number or looks like one.
fn is_mismatch(comparison: &Comparison, one: ValueType, other: ValueType) -> bool {
    let Some(form) = one.text else { return false };
    match [Some(form), other.text] {
        [_, None] => match [one.conversion, other.conversion] {
            [Conversion::ToNumber, _] | [_, Conversion::ToNumber] => false,
            [Conversion::ToText, _] => comparison.is_ordering,
            [Conversion::Never, _] => true,
        },
        [Some(TextForm::Other), _] | [_, Some(TextForm::Other)] => false,
        // Any order will do for `a.id < b.id`, which only lists each pair once.
        [Some(TextForm::Digits(length)), Some(TextForm::Digits(other_length))] => {
            comparison.is_ordering && length != other_length && !comparison.is_same_column
        }
        _ => comparison.is_ordering,
    }
}

/// Describes a comparison whose result does not depend on the numbers in it.
fn wrong_comparison(comparison: &Comparison, evaluations: &Evaluations) -> Option<String> {
    let [left, right] = &comparison.operands;
    [[left, right], [right, left]].into_iter().find_map(|[text, other]| {
        let types = types_of(text, evaluations);
        let others = types_of(other, evaluations);
        let wrong = Vec::from_iter(types.iter().filter(|one| {
            let mut mismatches = others.iter().map(|other| is_mismatch(comparison, **one, *other));
            !others.is_empty() && mismatches.all(|is_wrong| is_wrong)
        }));
        let has_number_as_text = wrong.iter().any(|one| one.text != Some(TextForm::Other));
        // With mixed types, another condition may select the rows that have numbers.
        let is_all_text = types.iter().all(|one| one.text.is_some());
        let is_wrong = if has_number_as_text {
            is_all_text || comparison.applies_to_all_rows
        } else {
            !wrong.is_empty() && wrong.len() == types.len()
        };
        let is_other_text = others.iter().all(|other| other.text.is_some());
        let fix = match text.values {
            _ if is_other_text => "cast both sides to a number",
            Values::Literal(_) => "remove the quotation marks",
            Values::Probe(_) if has_number_as_text => {
                "cast the field, as in cast(value ->> 'amount' as numeric)"
            }
            Values::Probe(_) => "compare it with text, or read the field that has the number",
        };
        let kind = if is_other_text { "alphabetically with" } else { "with the number" };
        is_wrong
            .then(|| format!("compares the text `{}` {kind} `{}`; {fix}", text.text, other.text))
    })
}

/// Returns the mistakes in the query of the invariant with some index.
pub fn mistakes_in(
    index: usize,
    invariant: &Invariant,
    evaluations: &Evaluations,
) -> Vec<UndecidedReason> {
    let always_has_row = || {
        ReasonId::SometimesAlwaysHasRow.with(
            "returns a row even if nothing has happened, as count() without GROUP BY does; select \
             the rows themselves, or add HAVING count(*) > 0",
        )
    };
    let requirements = invariant.mentions.requirements.iter();
    let reasons = requirements.filter_map(|requirement| match requirement {
        Requirement::Rows { .. } => None,
        Requirement::OtherForm => Some(always_has_row()),
        Requirement::NoRowWithoutData { probe } => {
            let start = &evaluations.start;
            (start.seen.contains(&index) && start.empty_probes.contains(probe)).then(always_has_row)
        }
        Requirement::Field { probe, path, .. } => {
            let field = intended_field(path, evaluations.samples.get(probe)?)?;
            Some(ReasonId::UnknownFieldInQuery.with(format!(
                "reads the JSON field {path:?}, which no row had; did you mean {field:?}?"
            )))
        }
        Requirement::Comparable(comparison) => {
            Some(ReasonId::TextComparedWithNumber.with(wrong_comparison(comparison, evaluations)?))
        }
    });
    let mut all = Vec::new();
    for reason in reasons.map(|reason| about(invariant, &reason)) {
        if !all.contains(&reason) {
            all.push(reason);
        }
    }
    all
}

/// Returns a comparison that may make a query return rows which are not wrong.
pub fn misleading_comparison(invariant: &Invariant, evaluations: &Evaluations) -> Option<String> {
    invariant.mentions.requirements.iter().find_map(|requirement| {
        let Requirement::Comparable(comparison) = requirement else { return None };
        let mistake = wrong_comparison(comparison, evaluations)?;
        Some(format!("the data may be right, because the query {mistake}"))
    })
}

fn about(invariant: &Invariant, reason: &UndecidedReason) -> UndecidedReason {
    reason.prefixed(&format!("the query of {:?} ", invariant.name))
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lack {
    Rows,
    Field,
}

/// A table or a field that an invariant reads, and that has had no value.
#[derive(Clone, Debug)]
pub struct MissingData {
    pub invariant: usize,
    pub probe: usize,
    pub lack: Lack,
    /// `None` if that alone shows nothing, as for a field of a table without rows.
    pub reason: Option<UndecidedReason>,
}

impl MissingData {
    /// Describes it for a run without faults.
    pub fn warning(&self) -> Option<String> {
        let reason = self.reason.as_ref()?;
        Some(format!("unless a fault leads to that data, a search cannot hold: {reason}"))
    }
}

fn empty_tables(tables: &[String]) -> UndecidedReason {
    ReasonId::EmptyTableInQuery.with(format!(
        "needs a row in `{}`, which stayed empty; correct the query, or add steps that fill it; \
         if it must stay empty, select from it without a join or a further condition",
        tables.join("` or `")
    ))
}

fn absent_field(path: &str, sample: &Sample) -> UndecidedReason {
    let fields = sample.fields.iter().take(MAX_LISTED_FIELDS).map(|field| format!("{field:?}"));
    let list = Vec::from_iter(fields).join(", ");
    let others = if list.is_empty() { list } else { format!("; the fields include {list}") };
    ReasonId::UnknownFieldInQuery.with(format!(
        "reads the JSON field {path:?}, which had no value in any row{others}; correct the path, \
         or add steps that set it; to forbid the field, test it with IS NOT NULL"
    ))
}

pub fn missing_data(invariants: &[Invariant], evaluations: &Evaluations) -> Vec<MissingData> {
    let mut all: Vec<MissingData> = Vec::new();
    for (index, invariant) in invariants.iter().enumerate() {
        for requirement in &invariant.mentions.requirements {
            let mut data = match *requirement {
                Requirement::Rows { probe, ref tables } => {
                    let reason = evaluations.samples.get(&probe).map(|_| empty_tables(tables));
                    MissingData { invariant: index, probe, lack: Lack::Rows, reason }
                }
                Requirement::Field { probe, ref path, is_optional: false } => {
                    let reason = (evaluations.samples.get(&probe))
                        .filter(|sample| sample.has_rows && intended_field(path, sample).is_none())
                        .map(|sample| absent_field(path, sample));
                    MissingData { invariant: index, probe, lack: Lack::Field, reason }
                }
                Requirement::Field { .. }
                | Requirement::Comparable(_)
                | Requirement::OtherForm
                | Requirement::NoRowWithoutData { .. } => continue,
            };
            if !evaluations.has_value(data.probe)
                && all.iter().all(|other| other.probe != data.probe)
            {
                data.reason = data.reason.map(|reason| about(invariant, &reason));
                all.push(data);
            }
        }
    }
    all
}

/// Returns a reason for each query with a topic that is neither in a run nor among some others.
pub fn absent_topics<'a>(
    scope: &Scope,
    history: &'a History,
    others: impl Iterator<Item = &'a str>,
) -> Vec<UndecidedReason> {
    let logs = history.logs.keys().map(|partition| &*partition.topic);
    let known: BTreeSet<&str> = logs.chain(others).collect_tree();
    let invariants = scope
        .invariants
        .iter()
        .filter(|invariant| invariant.is_embedded && invariant.mentions.tables.contains("records"));
    let reasons = invariants.filter_map(|Invariant { name, mentions, .. }| {
        let topic = mentions.topics.iter().find(|topic| !known.contains(topic.as_str()))?;
        Some(ReasonId::UnknownTopicInQuery.with(format!(
            "the query of {name:?} reads the topic {topic:?}, which does not exist; use one of {}, \
             or declare it in a [[topics]] table",
            Vec::from_iter(known.iter().copied()).join(", ")
        )))
    });
    reasons.collect()
}
