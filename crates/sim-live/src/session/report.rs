//! The report of a served cluster, as text and as JSON.

use std::fmt::Write as _;

use seedlog_sim_cluster::scenario::claims::ClaimKind;
use seedlog_sim_run::delivery::{counted, thousands};
use seedlog_sim_run::print::{self, list_row, row, unwrapped_row};
use seedlog_sim_run::run::{Report, Verdict};
use serde_json::{Value, json};

use super::Session;
use crate::rule::Rule;

/// The maximum number of clients and of rules in the text.
const LISTED: usize = 20;

/// The verdict on a cluster and its clients so far.
#[derive(Clone, Debug)]
pub struct SessionReport {
    pub report: Report,
    pub text: String,
    /// The JSON object, which includes the text.
    pub json: Value,
}

fn total(report: &Report, kind: ClaimKind) -> u64 {
    report.account.iter().filter(|it| it.harm == kind).map(|it| it.count).sum()
}

fn describe(rule: &Rule) -> String {
    let Rule { name, text, .. } = rule;
    match (&rule.first, rule.why_missed()) {
        (_, Some(why)) => why,
        (Some((at, event)), None) => {
            let at = print::seconds(i64::try_from(at.as_nanos() / 1_000_000).unwrap_or(i64::MAX));
            match (&rule.filter, &rule.failure) {
                (_, Some(why)) if rule.fired == 0 => format!("{name} ({text}) failed: {why}"),
                (None, _) => format!("{name} ({text}) began at {at}"),
                (Some(_), _) => {
                    format!(
                        "{name} ({text}) fired {}, first at {at}: {event}",
                        counted(rule.begun, "time")
                    )
                }
            }
        }
        (None, None) => format!("{name} ({text}) was removed before it fired"),
    }
}

impl Session {
    /// Judges the cluster and its clients as of now. `repro` is the command that replays the
    /// session, if it is recorded.
    pub fn report(&mut self, repro: &str) -> SessionReport {
        if self.panic.is_none() {
            self.tidy();
        }
        let findings = self.traffic.findings(&self.run, |client| self.connections_of(client) > 0);
        let clients = || self.clients.known.values();
        let mut judged = Vec::new();
        if clients().any(|client| client.acked > 0) {
            judged.extend([ClaimKind::Lost, ClaimKind::Doubled]);
        }
        judged.extend(clients().any(|client| client.fetched > 0).then_some(ClaimKind::Skipped));
        let mut report = match &self.panic {
            Some(report) => Report::clone(report),
            None => self.run.report_with((findings.statements, findings.notes), &judged),
        };
        report.repro = repro.into();
        if report.why.starts_with("the claim ") && !self.run.scenario.workload.automatic {
            report.why.truncate(report.why.find(": ").unwrap_or(report.why.len()));
            report.why += ": external clients are judged by lost and duplicated once they have \
                           written a record, and by skipped once they have fetched one";
        }
        if report.why.starts_with("the scenario requires") && !self.run.scenario.workload.automatic
        {
            report.why += "; to run its simulated clients, add --set workload.automatic=true";
        }
        let missed = self.rules.iter().find_map(Rule::why_missed);
        if let (Verdict::Held, Some(why)) = (report.verdict, missed) {
            (report.verdict, report.why) = (Verdict::Undecided, why);
        }
        let text = self.report_text(&report);
        let mut json = report.json();
        json["totals"] = json!({
            "acknowledged": report.acked,
            "fetched": report.consumed,
            "lost": total(&report, ClaimKind::Lost),
            "duplicated": total(&report, ClaimKind::Doubled),
            "skipped": total(&report, ClaimKind::Skipped),
            "commits_past_fetch": findings.commits_past_fetch,
            "open_transactions": findings.open_transactions,
        });
        (json["clients"], json["rules"]) = (self.clients_json(), self.rules_json());
        json["text"] = text.clone().into();
        SessionReport { report, text, json }
    }

    fn report_text(&self, report: &Report) -> String {
        let Report { scenario, claim, events, .. } = report;
        let (verdict, time) = (report.verdict.name(), print::seconds(report.simulated_ms));
        let mut text =
            format!("{scenario}: {claim}\n{verdict} after {}, {time}\n", counted(*events, "event"));
        let findings = report.findings.iter().enumerate();
        for (_, finding) in findings.filter(|(index, it)| *index == 0 || it.is_of_claims()) {
            text += &row("violated", &print::property(finding));
            text.extend(
                (!finding.is_of_claims()).then(|| unwrapped_row("observed", &finding.detail)),
            );
        }
        text.extend((!report.why.is_empty()).then(|| unwrapped_row("reason", &report.why)));
        let problems = [ClaimKind::Lost, ClaimKind::Doubled, ClaimKind::Skipped];
        let problems = problems.map(|kind| (total(report, kind), kind.key()));
        let totals = [(report.acked, "acknowledged"), (report.consumed, "fetched")].into_iter();
        let totals =
            totals.chain(problems).map(|(count, what)| format!("{} {what}", thousands(count)));
        text += &(list_row("records", totals) + &print::delivery_report(report));
        let active = self.clients.known.values().filter(|client| client.acked + client.fetched > 0);
        for client in active.take(LISTED) {
            let (name, id) = (self.run.world.name(client.process), &client.id);
            let (acked, fetched) = (thousands(client.acked), thousands(client.fetched));
            text += &row(
                "client",
                &format!("{id:?} ({name}): {acked} acknowledged, {fetched} fetched"),
            );
        }
        text.extend(self.rules.iter().take(LISTED).map(|rule| row("rule", &describe(rule))));
        if self.rules.is_empty() || !report.faults.is_empty() {
            text += &print::faults(&report.faults);
        }
        text += &seedlog_sim_run::run::known_issues::of_run(report);
        if report.findings.is_empty() {
            let checks: u64 = print::check_counts(report).iter().map(|(_, count)| count).sum();
            text += &row(
                "checked",
                &format!("{} of the cluster's invariants", counted(checks, "evaluation")),
            );
        }
        if !report.repro.is_empty() {
            let _ = write!(text, "\nTo replay:\n{}\n", report.repro);
        }
        text
    }
}
