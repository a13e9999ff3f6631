//! The details of a directory: how its files were grouped, and the result of each application.

use std::cmp::Reverse;

use serde_json::{Value, json};

use super::formats;
use super::outcome::{Checked, Outcome};
use super::results::{SEVERITY, rank};
use super::scan::SKIPPED;
use super::verdict::{severity, worst};
use seedlog_cluster::scenario::claims::ClaimKind;
use seedlog_cluster::scenario::deployment::{Application, Repository, Variant};
use seedlog_commands::command::output::{Block, Case, Cell, Suite};
use seedlog_run::delivery::counted;
use seedlog_run::run::Verdict;

/// The most files that a title names.
const MAX_FILES: usize = 6;

pub struct Overview<'a> {
    pub outcome: &'a Outcome<'a>,
    pub repository: &'a Repository,
    /// The number of files that the scan has seen.
    pub files: u64,
}

fn shown_name(application: &Application) -> &str {
    if application.name == "." { "the top directory" } else { &application.name }
}

fn describe(Variant { profile, variables, servers, .. }: &Variant) -> String {
    let profile = profile.as_ref().map(|name| format!("with profile {name} ")).unwrap_or_default();
    let variables = variables.as_ref().map(|name| format!("with {name} ")).unwrap_or_default();
    let servers = match servers.split_at_checked(MAX_FILES) {
        Some((shown, rest @ [_, ..])) => format!("{} and {} more", shown.join(", "), rest.len()),
        None if servers.is_empty() => "an assumed cluster".into(),
        Some(_) | None => servers.join(", "),
    };
    format!("{profile}{variables}on {servers}")
}

/// Returns the kinds of problem that an application has, most serious first.
fn problems(checked: &Checked<'_>) -> Vec<ClaimKind> {
    let analyses = checked.results.iter().flatten().flat_map(|summary| &summary.analyses);
    let risks = analyses.flat_map(|analysis| &analysis.risks);
    let kinds = Vec::from_iter(risks.map(|risk| risk.statement.kind));
    SEVERITY.into_iter().filter(|kind| kinds.contains(kind)).collect()
}

/// Returns a suite for something that was not simulated.
fn unread_suite(name: &str, verdict: Option<Verdict>, message: String) -> Suite {
    let verdict = verdict.unwrap_or(Verdict::Held);
    let case = Case { name: "read".into(), verdict, detail: message.clone(), message };
    Suite { name: name.into(), cases: vec![case] }
}

impl<'a> Overview<'a> {
    fn verdict(&self, checked: &Checked<'_>) -> Option<Verdict> {
        worst(checked.results.iter().filter_map(|result| self.outcome.verdict_of_variant(result)))
    }

    /// Returns the applications, with the worst first.
    fn sorted(&self) -> Vec<&'a Checked<'a>> {
        let mut all = Vec::from_iter(self.outcome.applications);
        all.sort_by_cached_key(|checked| {
            let rank = problems(checked).first().copied().map_or(usize::MAX, rank);
            (Reverse(self.verdict(checked).map(severity)), rank)
        });
        all
    }

    fn line(&self, checked: &Checked<'_>) -> Vec<Cell> {
        let is_read = checked.results.iter().all(Result::is_ok);
        let result = match self.verdict(checked) {
            Some(verdict) => {
                Cell { text: verdict.name().into(), is_problem: verdict != Verdict::Held }
            }
            None if is_read => Cell::plain("checked"),
            None => Cell { text: "not read".into(), is_problem: true },
        };
        let findings = match &Vec::from_iter(problems(checked).into_iter().map(ClaimKind::key))[..]
        {
            [] => Cell::plain(if is_read { "-" } else { "?" }),
            kinds => Cell { text: kinds.join(", "), is_problem: true },
        };
        let name = shown_name(checked.application).replace(char::is_control, " ");
        vec![Cell::plain(name), result, findings]
    }

    pub fn details(&self, is_open: bool) -> Vec<Block> {
        let all = self.sorted();
        let mut rows = vec![("scanned", counted(self.files, "file")), ("skipped", SKIPPED.into())];
        rows.extend(self.repository.clusters.iter().map(|files| ("cluster", files.clone())));
        rows.extend(self.repository.topic_files.iter().map(|file| ("topics", file.clone())));
        let mut table = vec![["application", "result", "findings"].map(Cell::plain).into()];
        table.extend(all.iter().map(|checked| self.line(checked)));
        let mut blocks = vec![Block::Rows(rows), Block::Table(table)];
        for Checked { application, results } in all {
            for (variant, result) in application.variants.iter().zip(results) {
                let Ok(summary) = result else { continue };
                let name = shown_name(application);
                let title = format!("{name} ({}) {}", application.kind, describe(variant));
                blocks.push(Block::Details { title, is_open, blocks: summary.details(true) });
            }
        }
        blocks
    }

    pub fn suites(&self) -> Vec<Suite> {
        let mut suites = Vec::new();
        for Checked { application, results } in self.sorted() {
            for (variant, result) in application.variants.iter().zip(results) {
                let title = format!("{} {}", application.name, describe(variant));
                match result {
                    Ok(summary) => {
                        for Suite { name, cases } in formats::suites(summary) {
                            suites.push(Suite { name: format!("{title}: {name}"), cases });
                        }
                    }
                    Err(file) => {
                        let verdict = self.outcome.verdict_of_variant(result);
                        let message = file.error.to_string();
                        suites.push(unread_suite(&application.name, verdict, message));
                    }
                }
            }
        }
        if !self.outcome.has_simulations() {
            let message = "nothing was simulated".into();
            suites.push(unread_suite("repository", self.outcome.verdict(), message));
        }
        suites
    }

    fn application_json(&self, checked: &Checked<'_>) -> Value {
        let Application { name, kind, files, variants, .. } = checked.application;
        let mut checks = Vec::new();
        for (variant, result) in variants.iter().zip(&checked.results) {
            let mut check = match result {
                Ok(summary) => formats::json(summary),
                Err(file) => json!({ "error": file.error.to_string() }),
            };
            check["profile"] = json!(variant.profile);
            check["servers"] = json!(variant.servers);
            check["variables"] = json!(variant.variables);
            checks.push(check);
        }
        let verdict = self.verdict(checked).map(Verdict::name);
        json!({ "name": name, "kind": kind, "files": files, "verdict": verdict, "checks": checks })
    }

    pub fn json(&self) -> Value {
        let applications = self.sorted().into_iter().map(|checked| self.application_json(checked));
        let development = self.outcome.development.iter();
        let development =
            development.map(|broker| json!({ "name": broker.name, "reason": broker.reason }));
        json!({
            "verdict": self.outcome.verdict().map(Verdict::name),
            "scanned": self.files,
            "applications": Vec::from_iter(applications),
            "clusters": self.repository.clusters,
            "topic_files": self.repository.topic_files,
            "development": Vec::from_iter(development),
        })
    }
}
