//! Formats the report of `sim run` and `sim replay`, so that a run that held reads as a pass.

use super::print::{self, row};
use crate::check::Check;
use crate::delivery::{Note, Statement};
use crate::run::{Report, Verdict, shell_word};
use crate::scenario::Scenario;
use crate::scenario::claims::{Claim, ClaimKind};

/// The number of lines in a report up to its verdict.
const HEADING_LINES: usize = 2;

/// What `sim describe` explains for an undecided run.
pub const INCONCLUSIVE_RUN: &str = "inconclusive-run";

/// Formats the default report of a run.
///
/// If the run held, its failed sends and delays come last. Records that were lost, duplicated or
/// reordered stay near the verdict, even if the claims allow them.
pub fn report(report: &Report, scenario: &Scenario, timeline: &[String]) -> String {
    if report.verdict == Verdict::Undecided {
        return print::report(report, timeline) + &next_steps(report, scenario);
    } else if report.verdict != Verdict::Held || report.checks.is_empty() {
        return print::report(report, timeline);
    }
    let mut result = report.clone();
    let mut allowed = report.clone();
    (allowed.statements, result.statements) =
        report.statements.iter().cloned().partition(is_disruption);
    (allowed.notes, result.notes) = report.notes.iter().cloned().partition(is_about_replicas);
    for statement in
        result.statements.iter_mut().filter(|statement| !statement.mitigation.is_empty())
    {
        statement.mitigation.insert_str(0, "optional, because the scenario allows this: ");
    }
    let text = print::report(&result, timeline);
    let mut lines = text.split_inclusive('\n');
    let heading: String = lines.by_ref().take(HEADING_LINES).collect();
    heading + &passed(&scenario.claims) + &lines.collect::<String>() + &disruptions(allowed)
}

/// Formats the report of `--verbose`.
pub fn verbose_report(report: &Report, scenario: &Scenario, timeline: &[String]) -> String {
    print::in_full(report, timeline) + &next_steps(report, scenario)
}

/// Suggests commands if a run is undecided.
pub fn next_steps(report: &Report, scenario: &Scenario) -> String {
    if report.verdict != Verdict::Undecided {
        return String::new();
    }
    let mut arguments = shell_word(&scenario.file);
    arguments.extend(scenario.overrides.iter().map(|text| format!(" --set {}", shell_word(text))));
    let mut text = format!(
        "\nTo look for a violation with other seeds:\nsim sweep {arguments} --seeds 0..20\n"
    );
    let missed = scenario.require.iter().find(|bound| report.count(&bound.name) < bound.at_least);
    if let Some(bound) = missed.filter(|bound| report.count(&bound.name) == 0) {
        let name = Check::of_counter(&bound.name).map_or(&*bound.name, |check| check.id());
        text += &format!(
            "\nIf your settings rule out {name}, no seed can hold until you remove it from \
             `require`.\nTo ignore that list, and check only what still applies:\n\
             sim run {arguments} --seed {} --set 'require=[]'\n",
            report.seed
        );
    }
    text + "\n" + &row("help", &format!("sim describe {INCONCLUSIVE_RUN}"))
}

/// Returns whether a statement is about an error or a delay, and not about a harmed record.
fn is_disruption(statement: &Statement) -> bool {
    matches!(statement.kind, ClaimKind::Failed | ClaimKind::Blocked)
}

fn is_about_replicas(note: &Note) -> bool {
    note.kind == "min-isr"
}

/// Formats the row that says what the verdict covers.
fn passed(claims: &[Claim]) -> String {
    let claims = Vec::from_iter(claims.iter().map(Claim::to_string)).join(", ");
    if claims.is_empty() {
        row("passed", "no invariant was violated; the scenario has no [claims] that limit a loss")
    } else {
        row("passed", &format!("no invariant was violated, and every claim held: {claims}"))
    }
}

/// Formats a delivery report that has only errors and delays, without its mitigations.
fn disruptions(mut allowed: Report) -> String {
    let has_mitigation =
        allowed.statements.iter().any(|statement| !statement.mitigation.is_empty());
    allowed.statements.iter_mut().for_each(|statement| statement.mitigation.clear());
    let rows = print::delivery_report(&allowed);
    if rows.is_empty() {
        return rows;
    }
    let mut text = format!("\nErrors and delays that the scenario allows:\n{rows}");
    text += "\nThe run passed.";
    if allowed.total(ClaimKind::Failed) > 0 {
        text += " A failed send does not count as lost, because its producer got an error.";
    }
    if has_mitigation {
        text += "\nTo see optional ways to reduce these errors and delays, add --verbose.";
    }
    text + "\n"
}
