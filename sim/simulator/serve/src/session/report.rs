//! The report of a served cluster, as text and as JSON.

use std::fmt::Write as _;

use seedlog_cluster::scenario::claims::ClaimKind;
use seedlog_run::delivery::{counted, thousands};
use seedlog_run::print::{self, list_row, row, unwrapped_row};
use seedlog_run::run::{Report, Repro, Verdict};
use serde_json::{Value, json};

use super::Session;
use crate::rule::Rule;

/// The maximum number of clients and of rules in the text.
const MAX_LISTED: usize = 20;

/// The verdict on a cluster and its clients so far.
#[derive(Clone, Debug)]
pub struct SessionReport {
    pub report: Report,
    pub text: String,
    /// The JSON object, which includes the text.
    pub json: Value,
}

impl SessionReport {
    /// Formats the record totals of a served cluster, such as `5 fetched` and `0 lost`.
    #[must_use]
    pub fn totals(report: &Report) -> [String; 5] {
        [
            format!("{} acknowledged", thousands(report.acked)),
            format!("{} fetched", thousands(report.consumed)),
            print::total(report, ClaimKind::Lost),
            print::total(report, ClaimKind::Duplicated),
            print::total(report, ClaimKind::Skipped),
        ]
    }
}

fn describe(rule: &Rule) -> String {
    let Rule { name, text, .. } = rule;
    if let Some(reason) = rule.miss_reason() {
        return reason;
    }
    let Some((at, event)) = &rule.first else {
        return format!("{name} ({text}) was removed before it fired");
    };
    let at = print::seconds(i64::try_from(at.as_nanos() / 1_000_000).unwrap_or(i64::MAX));
    let times = counted(rule.triggered, "time");
    match (&rule.filter, &rule.failure) {
        (_, Some(error)) if rule.fired == 0 => format!("{name} ({text}) failed: {error}"),
        (None, _) => format!("{name} ({text}) began at {at}"),
        (Some(_), _) => format!("{name} ({text}) fired {times}, first at {at}: {event}"),
    }
}

impl Session {
    /// Judges the cluster and its clients as of now. `repro` is the command that replays the
    /// session, if it is recorded.
    pub fn report(&mut self, repro: &str) -> SessionReport {
        if self.panic.is_none() {
            self.reconcile();
        }
        let findings = self.traffic.findings(&self.run, |client| self.connections_of(client) > 0);
        let clients = || self.clients.known.values();
        let mut judged = Vec::new();
        if clients().any(|client| client.acked > 0) {
            judged.extend([ClaimKind::Lost, ClaimKind::Duplicated]);
        }
        if clients().any(|client| client.fetched > 0) {
            judged.push(ClaimKind::Skipped);
        }
        let mut report = match &self.panic {
            Some(report) => Report::clone(report),
            None => self.run.report_with((findings.statements, findings.notes), &judged),
        };
        report.repro = Repro::Other(repro.into());
        let missed = self.rules.iter().find_map(Rule::miss_reason);
        if let (Verdict::Held, Some(reason)) = (report.verdict, missed) {
            report.verdict = Verdict::Undecided;
            report.why = reason;
        }
        let text = self.report_text(&report, repro);
        let mut json = report.json();
        json["totals"] = json!({
            "acknowledged": report.acked,
            "fetched": report.consumed,
            "lost": report.total(ClaimKind::Lost),
            "duplicated": report.total(ClaimKind::Duplicated),
            "skipped": report.total(ClaimKind::Skipped),
            "commits_past_fetch": findings.commits_past_fetch,
            "open_transactions": findings.open_transactions,
        });
        json["clients"] = self.clients_json();
        json["rules"] = self.rules_json();
        json["text"] = text.clone().into();
        SessionReport { report, text, json }
    }

    fn report_text(&self, report: &Report, repro: &str) -> String {
        let Report { scenario, claim, events, .. } = report;
        let verdict = report.verdict.name();
        let time = print::seconds(report.simulated_ms);
        let mut text =
            format!("{scenario}: {claim}\n{verdict} after {}, {time}\n", counted(*events, "event"));
        for finding in report.main_findings() {
            text += &row("violated", &print::property(finding));
            if !finding.is_of_claims() {
                text += &unwrapped_row("observed", &finding.detail);
            }
        }
        if !report.why.is_empty() {
            text += &unwrapped_row("reason", &report.why);
        }
        text += &list_row("records", SessionReport::totals(report));
        text += &print::delivery_report(report);
        let active = self.clients.known.values().filter(|client| client.acked + client.fetched > 0);
        for client in active.take(MAX_LISTED) {
            let name = self.run.world.name(client.process);
            let id = &client.id;
            let acked = thousands(client.acked);
            let fetched = thousands(client.fetched);
            text += &row(
                "client",
                &format!("{id:?} ({name}): {acked} acknowledged, {fetched} fetched"),
            );
        }
        text.extend(self.rules.iter().take(MAX_LISTED).map(|rule| row("rule", &describe(rule))));
        if self.rules.is_empty() || !report.faults.is_empty() {
            text += &print::faults(&report.faults);
        }
        text += &seedlog_run::run::known_issues::of_run(report);
        if report.findings.is_empty() {
            let checks: u64 = print::check_counts(report).iter().map(|(_, count)| count).sum();
            text += &row(
                "checked",
                &format!("{} of the cluster's invariants", counted(checks, "evaluation")),
            );
        }
        if !repro.is_empty() {
            let _ = write!(text, "\nTo replay:\n{repro}\n");
        }
        text
    }
}
