//! Finds the cause of a violation that is not a claim.

use seedlog::defect::Defect;
use seedlog::time::{Instant, millis};
use seedlog_cluster::scenario::Scenario;
use seedlog_cluster::scenario::claims::ClaimKind;
use seedlog_invariants::{Check, Property, rule};
use seedlog_world::Fault;

use super::{Finding, Report};
use crate::cause::Cause;
use crate::delivery::{Reason, Statement};

/// Returns whether a finding says that clients did not finish their work.
pub(super) fn is_liveness(finding: &Finding) -> bool {
    matches!(
        finding.property,
        Property::Progress | Property::Check(Check::Unseen | Check::NoHangingTransaction)
    )
}

/// Explains a finding. `group_stall` is why the scenario's group cannot make progress, if known.
pub(super) fn of_invariant(
    scenario: &Scenario,
    report: &Report,
    finding: &Finding,
    group_stall: Option<&Reason>,
) -> Reason {
    let defects: Vec<&Defect> =
        Defect::ALL.iter().filter(|it| scenario.defects.has(**it)).collect();
    if let [defect] = defects[..] {
        let id = defect.id();
        let rule = rule(*defect);
        let text = format!("the scenario turns on the bug {id}, which breaks this rule: {rule}");
        return Reason::new(Cause::Defect, text);
    }
    if !defects.is_empty() {
        let ids: Vec<&str> = defects.iter().map(|defect| defect.id()).collect();
        return Reason::new(
            Cause::Defect,
            format!("the scenario turns on the bugs {}", ids.join(", ")),
        );
    }
    if let Some((issue, _)) = report.known_issues.first().filter(|_| !scenario.violates.is_empty())
    {
        return Reason::new(
            Cause::KnownIssue,
            format!("Apache Kafka has this issue: {}", issue.steps()),
        );
    }
    if finding.is_deviation() {
        let text = "a process deviates from the reference model, but no guarantee is broken so \
                    far; use --set conformance=false to see whether one follows";
        return Reason::new(Cause::SeedlogBug, text);
    }
    if finding.property == Property::Script {
        let text = "the cluster was not in the state that the script asserts";
        return Reason::new(Cause::Assertion, text);
    }
    if is_liveness(finding) {
        return group_stall.cloned().unwrap_or_else(|| no_progress(scenario, report));
    }
    if finding.is_of_applications() || finding.property == Property::Check(Check::StaleRead) {
        let kinds = [ClaimKind::Reprocessed, ClaimKind::Skipped, ClaimKind::Aborted];
        let statements =
            report.statements.iter().filter(|statement| kinds.contains(&statement.kind));
        return match statements.max_by_key(|statement| statement.count) {
            Some(statement) => after(statement, "the likely trigger is that"),
            None => Reason::new(
                Cause::Application,
                "no guarantee of Kafka was violated, so the error is likely in the application",
            ),
        };
    }
    if report.count(&format!("fault.{}", Fault::Duplicate.name())) > 0 {
        let text = "the network delivered messages twice (network.duplicate, which TCP never \
                   does), and some guarantees rely on the order of a connection";
        return Reason::new(Cause::NetworkDuplicate, text);
    }
    let text = format!(
        "no setting or fault of the scenario allows Kafka to break its guarantee of {}, so this \
         is a bug in seedlog or in the check, not in your configuration",
        finding.property.group()
    );
    Reason::new(Cause::SeedlogBug, text)
}

/// Explains unfinished work by a wait that lasted until the end of the run.
fn no_progress(scenario: &Scenario, report: &Report) -> Reason {
    let lasts = |wait: &&Statement| {
        let end = wait.at.map(|from| millis(from.since(Instant::ZERO)).unsigned_abs() + wait.count);
        wait.kind == ClaimKind::Blocked
            && end.is_some_and(|end| end + 1 >= report.simulated_ms.unsigned_abs())
    };
    match report.statements.iter().filter(lasts).max_by_key(|wait| wait.count) {
        Some(statement) => after(statement, "clients did not finish in time:"),
        None if scenario.phases.liveness < scenario.recovery_time() => Reason::new(
            Cause::ShortLiveness,
            "phases.liveness is shorter than the timeouts that recovery may have to wait for",
        ),
        None => Reason::from(Cause::Unfinished),
    }
}

/// Returns the cause of a statement, as a sentence that begins with `start`.
fn after(statement: &Statement, start: &str) -> Reason {
    Reason::from(statement).reworded(|text| format!("{start} {}: {text}", statement.what))
}
