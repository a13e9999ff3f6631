//! The report for a directory: how its files were grouped, and one line for each application.

use std::cmp::Reverse;

use serde_json::{Value, json};

use super::analysis::{Analysis, Risk};
use super::formats;
use super::results::SEVERITY;
use super::scan::SKIPPED;
use super::summary::{Summary, severity, worst};
use crate::command::cli::CheckArgs;
use crate::command::output::{Block, Case, Cell, CommandReport, Labeled, Suite};
use crate::delivery::counted;
use crate::run::Verdict;
use crate::scenario::deployment::{Application, Repository, Variant};

/// The most files that a row names.
const MAX_FILES: usize = 6;

/// The results of the variants of an application, in their order.
pub struct Checked<'a> {
    pub application: &'a Application,
    pub results: Vec<Result<Summary<'a>, String>>,
}

/// The most serious finding of an application.
struct Worst<'a> {
    variant: &'a Variant,
    analysis: &'a Analysis,
    risk: &'a Risk,
}

fn listed(files: &[String]) -> String {
    match files.split_at_checked(MAX_FILES) {
        Some((shown, rest @ [_, ..])) => format!("{} and {} more", shown.join(", "), rest.len()),
        Some(_) | None => files.join(", "),
    }
}

fn describe(Variant { profile, variables, servers, .. }: &Variant) -> String {
    let profile = profile.as_ref().map(|name| format!("with profile {name} ")).unwrap_or_default();
    let servers = if servers.is_empty() { "an assumed cluster".into() } else { listed(servers) };
    let variables = variables.as_ref().map(|name| format!("with {name} ")).unwrap_or_default();
    format!("{profile}{variables}on {servers}")
}

fn rank(risk: &Risk) -> usize {
    SEVERITY.iter().position(|kind| *kind == risk.statement.harm).unwrap_or(SEVERITY.len())
}

impl Checked<'_> {
    fn verdict(&self, args: &CheckArgs) -> Option<Verdict> {
        let unread = (!args.claim.is_empty()).then_some(Verdict::Undecided);
        worst(self.results.iter().filter_map(|it| it.as_ref().map_or(unread, Summary::verdict)))
    }

    fn findings(&self) -> Vec<Worst<'_>> {
        let mut all = Vec::new();
        for (variant, result) in self.application.variants.iter().zip(&self.results) {
            for analysis in result.iter().flat_map(|summary| &summary.analyses) {
                all.extend(analysis.risks.iter().map(|risk| Worst { variant, analysis, risk }));
            }
        }
        all.sort_by_key(|Worst { analysis, risk, .. }| {
            (analysis.claims.iter().all(|claim| claim.harm != risk.statement.harm), rank(risk))
        });
        all
    }

    /// Returns what keeps a claim from holding, other than a violation.
    fn undecided_rows(&self) -> Vec<Labeled> {
        let mut all = Vec::new();
        for result in &self.results {
            let rows = result
                .as_ref()
                .map_or_else(|reason| vec![("not read", reason.clone())], Summary::undecided_rows);
            for row in rows {
                if !all.contains(&row) {
                    all.push(row);
                }
            }
        }
        all
    }

    fn rows(&self) -> Vec<Labeled> {
        let Application { name, kind, files, variants, .. } = self.application;
        let mut rows = vec![("application", format!("{name} ({kind})"))];
        if files.iter().any(|file| file != name) {
            rows.push(("files", listed(files)));
        }
        let read = variants.iter().filter(|variant| variant.deployment.is_ok());
        rows.extend(read.map(|variant| ("checked", describe(variant))));
        rows.extend(self.undecided_rows());
        if let Some(Worst { variant, analysis, risk }) = self.findings().first() {
            rows.push((risk.statement.harm.key(), risk.statement.why.clone()));
            let mut location = Vec::from_iter(analysis.deployment.part());
            if variants.len() > 1 {
                location.push(describe(variant));
            }
            if !location.is_empty() {
                rows.push(("seen", location.join(", ")));
            }
            let changes = risk.fix.iter().flat_map(|remedy| &remedy.changes);
            rows.extend(changes.map(|change| ("fix", change.to_string())));
            let effects = risk.fix.iter().flat_map(|remedy| &remedy.side_effects);
            rows.extend(effects.map(|effect| ("side effect", effect.clone())));
        }
        rows
    }

    fn line(&self, args: &CheckArgs) -> Vec<Cell> {
        let mut kinds: Vec<&str> = Vec::new();
        for kind in self.findings().iter().map(|it| it.risk.statement.harm.key()) {
            if !kinds.contains(&kind) {
                kinds.push(kind);
            }
        }
        let is_read = self.results.iter().any(Result::is_ok);
        let problem = |text: &str| Cell { text: text.into(), is_problem: true };
        let result = match self.verdict(args) {
            Some(verdict @ Verdict::Held) => Cell::plain(verdict.name()),
            Some(verdict) => problem(verdict.name()),
            None if !is_read => problem("not read"),
            None if self.undecided_rows().is_empty() => Cell::plain("checked"),
            None => problem("incomplete"),
        };
        let findings = match kinds[..] {
            [] if is_read => Cell::plain("-"),
            [] => problem("?"),
            _ => problem(&kinds.join(", ")),
        };
        vec![Cell::plain(self.application.name.replace(char::is_control, " ")), result, findings]
    }
}

/// Returns the report for a repository with this many files.
pub fn report(
    repository: &Repository,
    files: u64,
    mut all: Vec<Checked<'_>>,
    args: &CheckArgs,
) -> CommandReport {
    all.sort_by_cached_key(|checked| {
        let rank = checked.findings().first().map_or(usize::MAX, |worst| rank(worst.risk));
        (Reverse(checked.verdict(args).map(severity)), rank, checked.undecided_rows().is_empty())
    });
    let mut rows = vec![("scanned", counted(files, "file")), ("skipped", SKIPPED.into())];
    rows.extend(repository.clusters.iter().map(|files| ("cluster", files.clone())));
    if !repository.topic_files.is_empty() {
        rows.push(("topics", listed(&repository.topic_files)));
    }
    let (mut blocks, mut suites, mut applications) =
        (vec![Block::Rows(rows)], Vec::new(), Vec::new());
    let shows_details = all.len() == 1 || !args.application.is_empty();
    for checked in &all {
        let Application { name, kind, files, variants, .. } = checked.application;
        blocks.push(Block::Rows(checked.rows()));
        let mut checks: Vec<Value> = Vec::new();
        for (variant, result) in variants.iter().zip(&checked.results) {
            let title = format!("{name} {}", describe(variant));
            let mut check = match result.as_ref().map(formats::report) {
                Ok(report) => {
                    for Suite { name, cases } in report.suites {
                        suites.push(Suite { name: format!("{title}: {name}"), cases });
                    }
                    blocks.push(Block::Details {
                        title,
                        is_open: shows_details,
                        blocks: report.blocks,
                    });
                    report.json
                }
                Err(reason) => {
                    let verdict =
                        if args.claim.is_empty() { Verdict::Held } else { Verdict::Undecided };
                    let (message, detail) = (reason.clone(), reason.clone());
                    let cases = vec![Case { name: "read".into(), verdict, message, detail }];
                    suites.push(Suite { name: name.clone(), cases });
                    json!({ "error": reason })
                }
            };
            (check["profile"], check["servers"]) = (json!(variant.profile), json!(variant.servers));
            check["variables"] = json!(variant.variables);
            checks.push(check);
        }
        let verdict = checked.verdict(args).map(Verdict::name);
        applications.push(json!({
            "name": name, "kind": kind, "files": files, "verdict": verdict, "checks": checks,
        }));
    }
    let header = ["application", "result", "findings"].map(Cell::plain).into();
    blocks.push(Block::Table(
        [header].into_iter().chain(all.iter().map(|it| it.line(args))).collect(),
    ));
    if !shows_details {
        let next = "add --application NAME for the full report of one, or --html FILE for all";
        blocks.push(Block::Rows(vec![("next", next.into())]));
    }
    let verdict = worst(all.iter().filter_map(|checked| checked.verdict(args)));
    let json = json!({
        "verdict": verdict.map(Verdict::name), "scanned": files, "applications": applications,
        "clusters": repository.clusters, "topic_files": repository.topic_files,
    });
    CommandReport { verdict, blocks, suites, json, page: None }
}
