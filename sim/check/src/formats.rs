//! The test cases and the JSON of `sim check`.

use serde_json::{Value, json};

use super::analysis::Analysis;
use super::details::table;
use super::findings::{Finding, Occurrence};
use super::render::Rendered;
use super::results::{Risk, Row};
use super::verdict::Summary;
use seedlog_cluster::scenario::claims::ClaimKind;
use seedlog_cluster::scenario::deployment::{Assumptions, Change, Source};
use seedlog_commands::command::output::{Case, Suite};
use seedlog_run::run::Verdict;

pub fn suites(summary: &Summary<'_>) -> Vec<Suite> {
    summary.analyses.iter().map(|analysis| suite(summary, analysis)).collect()
}

/// Returns a test case for each claim and failure. Without claims, there is one for each failure,
/// which has the results as its output and passes.
fn suite(summary: &Summary<'_>, analysis: &Analysis) -> Suite {
    let judged = summary.claim_results(analysis).into_iter().map(|result| Case {
        name: format!("{}: {}", result.failure, result.claim),
        verdict: result.verdict(),
        message: result.reason(),
        detail: String::new(),
    });
    let mut cases: Vec<Case> = judged.collect();
    if cases.is_empty()
        && let [header, rows @ ..] = &table(analysis)[..]
    {
        for cells in rows {
            let results = header.iter().zip(cells).skip(1);
            let results = results.map(|(name, cell)| format!("{}: {}", name.text, cell.text));
            let name = cells[0].text.clone();
            let detail = results.collect::<Vec<_>>().join("; ");
            cases.push(Case { name, verdict: Verdict::Held, message: String::new(), detail });
        }
    }
    let part = analysis.deployment.part().map(|part| format!(" ({part})"));
    Suite { name: analysis.topics[0].clone() + &part.unwrap_or_default(), cases }
}

/// Lists what the user assumed in every case, because a CI system shows each case alone.
pub fn add_assumptions(suites: &mut [Suite], assumptions: &Assumptions) {
    for case in suites.iter_mut().flat_map(|suite| &mut suite.cases) {
        for assumption in assumptions.used() {
            let separator = if case.detail.is_empty() { "" } else { "\n" };
            case.detail += &format!("{separator}assumed: {assumption}");
        }
    }
}

pub fn json(summary: &Summary<'_>) -> Value {
    let files = summary.deployment.files().into_iter();
    let unread = summary.unread().into_iter().map(|unread| {
        let is_ignored = summary.is_ignored(unread);
        json!({"key": unread.key, "warning": unread.warning.to_string(), "ignored": is_ignored})
    });
    json!({
        "verdict": summary.verdict().map(Verdict::name),
        "files": Vec::from_iter(files.map(|(name, kind)| json!({"name": name, "kind": kind}))),
        "warnings": Vec::from_iter(summary.warnings().iter().map(ToString::to_string)),
        "unread": Vec::from_iter(unread),
        "no_effect": summary.irrelevant(),
        "topics": Vec::from_iter(summary.analyses.iter().map(|analysis| topic(summary, analysis))),
    })
}

fn topic(summary: &Summary<'_>, analysis: &Analysis) -> Value {
    let rows = analysis.rows.iter().filter(|row| !row.reports.is_empty());
    let claims = summary.claim_results(analysis).into_iter().map(|result| {
        json!({
            "claim": result.claim.to_string(),
            "failure": result.failure,
            "verdict": result.verdict().name(),
            "why": result.reason(),
        })
    });
    json!({
        "part": analysis.deployment.part(),
        "sources": Vec::from_iter(analysis.sources.iter().map(source)),
        "names": analysis.topics,
        "settings": analysis.settings,
        "assumptions": summary.assumptions(analysis),
        "failures": Vec::from_iter(rows.map(|row| failure(analysis, row))),
        "findings": Vec::from_iter(analysis.risks.iter().map(|risk| problem(analysis, risk))),
        "claims": Vec::from_iter(claims),
    })
}

fn source(Source { section, name, value, origin, .. }: &Source) -> Value {
    json!({"section": section, "name": name, "value": value, "origin": origin})
}

fn change(Change { file, line, text, under }: &Change) -> Value {
    json!({"file": file, "line": line, "under": under, "text": text})
}

fn failure(analysis: &Analysis, row: &Row) -> Value {
    let mut object = json!({
        "name": row.failure.name,
        "longest_stall_ms": row.longest_stall_ms(),
        "incomplete": row.incomplete_reason().map(|run| analysis.names.fill_in(&run.reason)),
    });
    for kind in ClaimKind::ALL.iter().filter(|kind| **kind != ClaimKind::Blocked) {
        object[kind.key()] = row.worst(*kind).into();
    }
    object
}

fn problem(analysis: &Analysis, risk: &Risk) -> Value {
    let runs = risk.seen.iter();
    let seen =
        runs.map(|run| json!({"failure": analysis.rows[run.row].failure.name, "seed": run.seed}));
    let fix = risk.fix.as_ref().map(|remedy| {
        json!({
            "changes": Vec::from_iter(remedy.changes.iter().map(change)),
            "set": remedy.verified.fix.set,
            "cost": remedy.verified.fix.cost,
            "side_effects": remedy.side_effects,
            "verified_with": "model",
            "seeds": remedy.verified.seeds,
            "failed_without": remedy.verified.without,
        })
    });
    json!({
        "kind": risk.statement.kind.key(),
        "cause": risk.statement.cause,
        "what": risk.statement.what,
        "why": risk.statement.why,
        "seen": Vec::from_iter(seen),
        "fix": fix,
    })
}

pub fn finding(finding: &Finding) -> Value {
    json!({
        "level": finding.level.name(),
        "rule": finding.rule,
        "message": finding.message,
        "kinds": Vec::from_iter(finding.kinds.iter().map(|kind| kind.key())),
        "places": Vec::from_iter(finding.occurrences.iter().map(occurrence)),
    })
}

pub fn rendered(Rendered { name, command, source }: &Rendered) -> Value {
    json!({"name": name.to_string_lossy(), "command": command, "source": source.to_string_lossy()})
}

fn occurrence(occurrence: &Occurrence) -> Value {
    let Occurrence { place, setting, changes, version, question } = occurrence;
    json!({
        "file": place.as_ref().map(|place| &place.file),
        "line": place.as_ref().and_then(|place| place.line),
        "setting": setting,
        "version": version.as_ref().map(ToString::to_string),
        "risk": question.as_ref().map(|question| &question.risk),
        "assume": occurrence.assumption(),
        "changes": Vec::from_iter(changes.iter().map(change)),
    })
}
