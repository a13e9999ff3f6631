//! Formats reports as text. The same report always gives the same bytes.

use std::fmt::Write as _;
use std::io::Write as _;

use seedlog::collections::CompactSort as _;
use seedlog_cluster::scenario::claims::ClaimKind;
use seedlog_invariants::{Check, Family, Property};
use seedlog_world::Fault;

use crate::cause::Cause;
use crate::delivery::{self, Note, Percentiles, Statement, counted, thousands};
pub use crate::rows::{list_row, row, unwrapped_row};
use crate::run::{Finding, Report, Verdict, known_issues};

/// Exit code for an invalid command line or scenario.
pub const USAGE: u8 = 2;

/// How many events before a violation the suggested `sim trace` command starts.
const TRACE_CONTEXT: u64 = 100;
/// Maximum number of violations in a verbose report.
const VIOLATIONS: usize = 5;

/// Writes to stdout. A closed pipe is ignored. Any other error, such as a full disk, exits the
/// process with [`USAGE`], because the result would be lost.
pub fn out(text: &str) {
    let mut stdout = std::io::stdout().lock();
    let written = stdout.write_all(text.as_bytes()).and_then(|()| stdout.flush());
    if let Err(error) = written
        && error.kind() != std::io::ErrorKind::BrokenPipe
    {
        eprintln!("sim: cannot write the output: {error}; free disk space or choose another file");
        std::process::exit(i32::from(USAGE));
    }
}

/// Formats the default report: the verdict, the delivery report, the faults and the checked
/// properties. For a violated run it shows the first violation and `timeline`, the events that led
/// to it.
#[must_use]
pub fn report(report: &Report, timeline: &[String]) -> String {
    let finding = report.findings.first();
    let mut text = heading(report);
    match finding {
        Some(finding) if !finding.is_of_claims() => {
            text += &unwrapped_row("observed", &finding.detail);
            text += &cause(report);
        }
        Some(_) => text += &records(report),
        None => text += &(records(report) + &latencies(report)),
    }
    text += &verification(report);
    text += &faults(&report.faults);
    text += &fault_budget(report);
    text += &known_issues::of_run(report);
    if finding.is_none() {
        text += &checked(&check_counts(report));
    }
    text + &failure_timeline(timeline) + &commands(report)
}

/// Formats the verbose report, which adds the digest, counters, drawn values, coverage points, the
/// count of each check by its code, and further violations.
#[must_use]
pub fn in_full(report: &Report, timeline: &[String]) -> String {
    let Report { ok, fail, info, leaders, controllers, .. } = report;
    let checks = check_counts(report);
    let mut text = heading(report) + &cause(report) + &records(report);
    text += &(verification(report) + &latencies(report));
    text += &all_faults(&report.faults);
    text += &fault_budget(report);
    text += &known_issues::of_run(report);
    text += &checked(&checks);
    text += &row("digest", &report.digest);
    text += &row("operations", &format!("{ok} ok, {fail} failed, {info} unknown"));
    let elected = [counted(*leaders, "partition leader"), counted(*controllers, "quorum leader")];
    text += &list_row("elections", elected);
    text += &list_row("drawn", report.drawn.iter().map(|(key, value)| format!("{key}={value}")));
    // These are the names that `require` accepts.
    let faults = report.faults.iter().map(|(name, count)| format!("fault.{name} {count}"));
    text += &list_row("counters", pairs(&report.counters).chain(faults));
    text += &list_row("coverage", pairs(&report.sometimes));
    text += &checks_by_code(&checks);
    for finding in report.findings.iter().take(VIOLATIONS) {
        let event = match finding.is_of_claims() {
            // Claims are evaluated at the end of the run, not at an event.
            true => String::new(),
            false => format!("event {} ", finding.event),
        };
        let property = property(finding);
        let at = seconds(finding.at_ms);
        let _ = writeln!(text, "\n{property}\n  {event}at {at}: {}", finding.detail);
    }
    if report.findings.len() > VIOLATIONS {
        let _ = writeln!(text, "\n... and {} more", report.findings.len() - VIOLATIONS);
    }
    text + &failure_timeline(timeline) + &commands(report)
}

fn heading(report: &Report) -> String {
    let mut text = format!(
        "{}: {}\nseed {}: {}{} after {}, {} simulated\n",
        report.scenario,
        report.claim,
        report.seed,
        report.verdict.name(),
        if report.verdict == Verdict::Panicked { " (panic)" } else { "" },
        counted(report.events, "event"),
        seconds(report.simulated_ms)
    );
    text.extend(report.main_findings().map(|finding| row(finding.label(), &property(finding))));
    if !report.why.is_empty() {
        text += &unwrapped_row("reason", &report.why);
    }
    text
}

/// Formats the cause of a violated invariant. For claims, the delivery report has the causes.
fn cause(report: &Report) -> String {
    let is_invariant = report.findings.first().is_some_and(|it| !it.is_of_claims());
    let Some((_, reason)) = &report.diagnosis else { return String::new() };
    // A known issue has its own row.
    if !is_invariant
        || report.verdict != Verdict::Violated
        || reason.cause == Cause::KnownIssue.id()
    {
        return String::new();
    }
    let fix = Some(reason.mitigation()).filter(|fix| !fix.is_empty());
    row("cause", &reason.why) + &fix.map(|it| row("mitigation", &it)).unwrap_or_default()
}

/// Names the command that tests the suggested mitigations of a violated run.
fn verification(report: &Report) -> String {
    let has_fixes = report.statements.iter().any(|it| !it.fixes.is_empty());
    let is_claim = report.findings.first().is_some_and(Finding::is_of_claims);
    let is_shown = !report.fixes().is_empty() || (is_claim && has_fixes);
    let run = report.repro.run_arguments().filter(|_| is_shown);
    let text = run.map(|run| format!("for a verified fix, run: sim explain {run}"));
    text.map(|text| unwrapped_row("untested", &text)).unwrap_or_default()
}

/// Describes the violated property in words, followed by the name of its invariant.
#[must_use]
pub fn property(finding: &Finding) -> String {
    labeled(&finding.claim(), finding.property)
}

/// Adds the name of an invariant to what it states. A claim of the scenario is its own name.
#[must_use]
pub fn labeled(claim: &str, property: Property) -> String {
    if property == Property::Claims {
        return claim.into();
    }
    format!("{claim} ({})", check_label(property))
}

/// Names a property in text output, such as `invariant isr-complete`.
#[must_use]
pub fn check_label(property: Property) -> String {
    let id = property.id();
    let family = property.family();
    if family == Family::User {
        // Users' tests match this text.
        "U1 user".into()
    } else if family == Family::Panic {
        id.into()
    } else if family == Family::Conformance {
        format!("reference model, invariant {id}")
    } else {
        format!("invariant {id}")
    }
}

/// Suggests commands for a run that did not hold. The last one reproduces the run.
fn commands(report: &Report) -> String {
    if report.verdict == Verdict::Held {
        return String::new();
    }
    let next = report.repro.run_arguments().zip(report.findings.first());
    let next = next.map(|(run, finding)| {
        let from = match finding.is_of_claims() {
            true => String::new(),
            false => format!(" --from {}", finding.event.saturating_sub(TRACE_CONTEXT)),
        };
        // The script must not replace the scenario.
        let script = if run.contains("repro.toml") { "shrunk.toml" } else { "repro.toml" };
        format!(
            "To investigate:\nsim explain {run} --html why.html\n\
             sim shrink {run} --script {script}\nsim trace {run}{from}\n\n"
        )
    });
    format!("\n{}To reproduce:\n{}\n", next.unwrap_or_default(), report.repro)
}

/// Reports whether the fault budget was disabled or blocked any faults.
fn fault_budget(report: &Report) -> String {
    let mut text = String::new();
    if report.held_back > 0 {
        let blocked = counted(report.held_back, "permanent fault");
        let hint = "set fault-budget.on = false to allow such faults";
        text += &row("budget", &format!("the fault budget blocked {blocked}; {hint}"));
    }
    if !report.has_fault_budget {
        text += &row("budget", "off: faults are not limited, and only safety is checked");
    }
    text
}

/// Describes the injected faults, given their names and counts. Omits messages that arrived on a
/// closed connection, which are only a consequence of other faults.
#[must_use]
pub fn faults(counts: &[(String, u64)]) -> String {
    let injected = counts.iter().filter(|(name, _)| name != Fault::OldConnection.name());
    all_faults(&injected.cloned().collect::<Vec<_>>())
}

/// Describes the injected faults and their consequences, given their names and counts.
#[must_use]
pub fn all_faults(counts: &[(String, u64)]) -> String {
    if counts.is_empty() {
        return row("faults", "none");
    }
    let described = counts.iter().map(|(name, count)| {
        let fault = Fault::ALL.iter().find(|fault| fault.name() == name);
        counted(*count, fault.map_or(name.as_str(), |fault| fault_noun(*fault)))
    });
    list_row("faults", described)
}

/// Returns the singular noun for one occurrence of a fault.
const fn fault_noun(fault: Fault) -> &'static str {
    match fault {
        Fault::Loss => "lost message",
        Fault::Break => "broken connection",
        Fault::Duplicate => "duplicated message",
        Fault::Reorder => "reordered message",
        Fault::Delay => "delayed message",
        Fault::Lag => "slow-link delay",
        Fault::Corrupt => "corrupted message",
        Fault::Clog => "stalled message",
        Fault::Block => "blocked message",
        Fault::Reset => "connection reset",
        Fault::OldConnection => "closed-connection message",
        Fault::Hold => "held message",
        Fault::Crash => "crash",
        Fault::PowerLoss => "power loss",
        Fault::Halt => "disk-failure shutdown",
        Fault::Pause => "process pause",
        Fault::Wipe => "wiped disk",
        Fault::Reconfigure => "reconfigured restart",
        Fault::LostWrites => "unflushed-data loss",
        Fault::UnackedWrite => "surviving unflushed write",
        Fault::TornWrite => "torn write",
        Fault::TornFile => "torn file",
        Fault::DiskError => "disk I/O error",
        Fault::DiskFull => "disk-full error",
        Fault::DiskStall => "stalled disk operation",
        Fault::DiskSlow => "slow disk operation",
        Fault::BitRot => "on-disk bit flip",
        Fault::CutLog => "cut log",
        Fault::LostLog => "lost log",
        Fault::ClockSkew => "skewed clock",
        Fault::ClockDrift => "drifting clock",
        Fault::ClockJump => "clock jump",
        Fault::ClockFreeze => "frozen clock",
        Fault::Shutdown => "controlled shutdown",
        Fault::Reassign => "partition reassignment",
        Fault::Elect => "requested leader election",
        Fault::Churn => "recreated topic",
        Fault::Grow => "partition count increase",
        Fault::Configure => "topic config change",
        Fault::Trim => "DeleteRecords request",
        Fault::Tool => "admin tool request",
    }
}

/// Returns how often each check ran. The list is empty if the checkers were disabled.
#[must_use]
pub fn check_counts(report: &Report) -> Vec<(Check, u64)> {
    report.checks.iter().map(|(check, count)| (*check, count.checked)).collect()
}

/// Lists the checked properties by group, given how often each check ran. Groups that had nothing
/// to check are named in one last row, except those that a scenario must opt in to.
#[must_use]
pub fn checked(counts: &[(Check, u64)]) -> String {
    if counts.is_empty() {
        return row("checked", "nothing");
    }
    let count_of = |check: Check| {
        counts.iter().find(|(counted, _)| *counted == check).map_or(0, |(_, count)| *count)
    };
    // Some transaction checks also run without transactions, and then hold trivially.
    let transactional = [Check::MarkerAttribution, Check::AtomicVisibility];
    let has_transactions = transactional.into_iter().any(|check| count_of(check) > 0);
    let mut groups: Vec<(&str, u64)> = Vec::new();
    for check in Check::ALL {
        let applies = has_transactions || !transactional.map(Check::group).contains(&check.group());
        let count = if applies { count_of(*check) } else { 0 };
        match groups.iter_mut().find(|(group, _)| *group == check.group()) {
            Some((_, total)) => *total += count,
            None => groups.push((check.group(), count)),
        }
    }
    let (used, unused): (Vec<_>, Vec<_>) = groups.into_iter().partition(|(_, count)| *count > 0);
    let mut text = String::new();
    for (group, count) in used {
        let label = if text.is_empty() { "checked" } else { "" };
        text += &row(label, &format!("{group}: {}", counted(count, "check")));
    }
    let opt_in = [Check::Conservation, Check::UserInvariant, Check::NoFlood].map(Check::group);
    let untested = unused.into_iter().filter(|(group, _)| !opt_in.contains(group));
    text + &list_row("not tested", untested.map(|(group, _)| group.to_owned()))
}

/// Lists how often each check ran, and the checks that never ran, by code.
#[must_use]
pub fn checks_by_code(counts: &[(Check, u64)]) -> String {
    let (used, unused): (Vec<_>, Vec<_>) = counts
        .iter()
        .map(|(check, count)| (check.code().to_owned(), *count))
        .partition(|(_, count)| *count > 0);
    list_row("checks", pairs(&used)) + &list_row("not run", unused.into_iter().map(|it| it.0))
}

/// Formats a total of the delivery report, such as `3 lost`.
#[must_use]
pub fn total(report: &Report, kind: ClaimKind) -> String {
    format!("{} {}", thousands(report.total(kind)), kind.key())
}

/// Formats the record totals, followed by the delivery report.
fn records(report: &Report) -> String {
    const TOTALS: [ClaimKind; 5] = [
        ClaimKind::Lost,
        ClaimKind::Duplicated,
        ClaimKind::Reordered,
        ClaimKind::Skipped,
        ClaimKind::Reprocessed,
    ];
    let mut totals = Vec::new();
    // These two count the workload's producers and consumers, not applications or feeds.
    if report.acked > 0 || report.consumed > 0 {
        totals.push(format!("{} acknowledged", thousands(report.acked)));
        totals.push(format!("{} by consumers", counted(report.consumed, "read")));
    }
    // There is no delivery report without checkers, or if a violation stopped the run.
    if !report.checks.is_empty() && report.findings.iter().all(Finding::is_of_claims) {
        totals.extend(TOTALS.map(|kind| total(report, kind)));
    }
    list_row("records", totals) + &delivery_report(report)
}

/// Formats the delivery report: the records that were lost, duplicated or delayed, with the cause
/// and the mitigation.
#[must_use]
pub fn delivery_report(report: &Report) -> String {
    let (waits, mut shown): (Vec<&Statement>, Vec<&Statement>) =
        report.statements.iter().partition(|statement| statement.kind == ClaimKind::Blocked);
    // Many clients often wait at the same time. Only the longest wait of a producer and the longest
    // wait of a group are printed.
    let (readers, writers): (Vec<&Statement>, Vec<&Statement>) =
        waits.iter().partition(|statement| statement.group.is_some());
    let longest = [writers, readers].map(|it| it.into_iter().max_by_key(|wait| wait.count));
    let longest: Vec<&Statement> = longest.into_iter().flatten().collect();
    let others = waits.len() - longest.len();
    shown.extend(longest);
    // Statements that violate a claim come first.
    shown.compact_sort_by_key(|statement| {
        !report.findings.iter().any(|it| it.violates(statement.kind))
    });
    let mut text = String::new();
    for (index, statement) in shown.iter().enumerate() {
        text += &row(statement.kind.key(), &format!("{}: {}", statement.what, statement.why));
        // A mitigation that consecutive statements share is printed once, after the last of them.
        let is_repeated =
            shown.get(index + 1).is_some_and(|next| next.mitigation == statement.mitigation);
        if !statement.mitigation.is_empty() && !is_repeated {
            text += &row("mitigation", &statement.mitigation);
        }
    }
    if others > 0 {
        let others = counted(u64::try_from(others).unwrap_or(u64::MAX), "shorter wait");
        text += &row("blocked", &format!("{others} not shown; --json lists all waits"));
    }
    text.extend(report.notes.iter().map(|note| match Note::CAVEATS.contains(&note.kind) {
        true => unwrapped_row(note.kind, &note.text),
        false => row(note.kind, &note.text),
    }));
    text
}

fn latencies(report: &Report) -> String {
    let mut text = String::new();
    for (name, Percentiles { p50, p99, worst }) in &report.latencies {
        let [p50, p99, max] = [p50, p99, worst].map(|ms| delivery::seconds(*ms));
        let label = if text.is_empty() { "latency" } else { "" };
        text += &row(label, &format!("{name}: p50 {p50}, p99 {p99}, max {max}"));
    }
    text
}

/// Formats the last lines of the timeline that led to the first violation.
fn failure_timeline(timeline: &[String]) -> String {
    if timeline.is_empty() {
        return String::new();
    }
    let lines = timeline.iter().rev().take(60).rev();
    let lines: String = lines.map(|line| format!("  {line}\n")).collect();
    format!("\nFailure timeline:\n{lines}")
}

/// Formats milliseconds as `12.345s`.
#[must_use]
pub fn seconds(ms: i64) -> String {
    format!("{}.{:03}s", ms / 1_000, ms % 1_000)
}

fn pairs(list: &[(String, u64)]) -> impl Iterator<Item = String> {
    list.iter().map(|(name, count)| format!("{name} {count}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rows::WIDTH;

    #[test]
    fn a_long_list_wraps_between_items() {
        let items: Vec<String> = (10..50).map(|number| format!("R{number} 1")).collect();
        let text = list_row("checks", items.clone());
        assert!(text.lines().count() > 1 && text.lines().all(|line| line.len() <= WIDTH), "{text}");
        assert!(text.lines().skip(1).all(|line| line.starts_with("            R")), "{text}");
        let words: Vec<&str> = text["checks".len()..].split(',').map(str::trim).collect();
        assert_eq!(words, items);
        assert_eq!(list_row("checks", ["one".to_owned()]), "checks      one\n");
        assert_eq!(list_row("checks", []), "");
    }

    #[test]
    fn checks_are_summed_by_group() {
        let counts = [
            (Check::ProducerOrder, 3_000),
            (Check::NonmonotonicSend, 562),
            (Check::LogMatching, 1),
            (Check::SingleOwner, 0),
        ];
        let text = checked(&counts);
        let (used, unused) = text.split_once("not tested").expect("some groups were not checked");
        let expected = "checked     replica consistency: 1 check\n            \
                        ordering per partition: 3,562 checks\n";
        assert_eq!(used, expected);
        assert!(unused.contains("consumer group ownership"), "{unused}");
        assert!(!unused.contains("ledger") && !unused.contains("conformance"), "{unused}");
    }

    #[test]
    fn transaction_groups_are_not_tested_without_a_transaction() {
        let text = |markers| {
            checked(&[
                (Check::LogMatching, 1),
                (Check::MarkerAttribution, markers),
                (Check::NoHangingTransaction, 1),
                (Check::LastStableBound, 9),
            ])
        };
        let untested = "not tested  no loss of acknowledged records";
        let none = text(0);
        let some = text(2);
        assert!(
            none.find(untested).is_some_and(|at| Some(at) < none.find("transaction")),
            "{none}"
        );
        assert!(some.contains("atomic visibility of transactions: 9 checks"), "{some}");
        assert!(some.contains("transaction completion and fencing: 3 checks"), "{some}");
    }

    #[test]
    fn faults_are_described_in_words() {
        let counts = [(Fault::Crash, 2), (Fault::PowerLoss, 1), (Fault::Loss, 1_234_567)];
        let text = faults(&counts.map(|(fault, count)| (fault.name().to_owned(), count)));
        assert_eq!(text, "faults      2 crashes, 1 power loss, 1,234,567 lost messages\n");
        assert_eq!(faults(&[]), "faults      none\n");
        let consequence = [(Fault::OldConnection.name().to_owned(), 1)];
        assert_eq!(faults(&consequence), "faults      none\n");
        assert_eq!(all_faults(&consequence), "faults      1 closed-connection message\n");
    }
}
