//! Builds the report of `sim check`: its blocks, its test cases and its JSON.

use serde_json::{Value, json};

use super::analysis::{Analysis, Risk, Row};
use super::summary::{Summary, table};
use crate::command::output::{Block, Case, CommandReport, Suite};
use crate::run::Verdict;
use crate::scenario::claims::ClaimKind;

pub fn report(summary: &Summary<'_>) -> CommandReport {
    CommandReport {
        verdict: summary.verdict(),
        blocks: blocks(summary),
        suites: suites(summary),
        json: json(summary),
        page: None,
    }
}

fn blocks(summary: &Summary<'_>) -> Vec<Block> {
    let mut blocks = vec![Block::Rows(summary.inputs())];
    for analysis in &summary.analyses {
        blocks.push(Block::Rows(summary.heading(analysis)));
        blocks.push(Block::Table(table(analysis)));
        blocks.push(Block::Rows(summary.legend(analysis)));
        blocks.extend(analysis.risks.iter().map(|it| Block::Rows(summary.finding(analysis, it))));
        blocks.push(Block::Rows(summary.claims(analysis)));
    }
    blocks.push(Block::Rows(summary.closing()));
    blocks.retain(|block| !matches!(block, Block::Rows(rows) if rows.is_empty()));
    blocks
}

/// Returns a test case for each claim and failure. Without claims, there is one for each failure,
/// which has the results as its output and passes.
fn suites(summary: &Summary<'_>) -> Vec<Suite> {
    let suite = |analysis: &Analysis| {
        let judged = summary.claim_results(analysis).into_iter().map(|it| Case {
            name: format!("{}: {}", it.failure, it.claim),
            verdict: it.verdict,
            message: it.reason,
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
    };
    summary.analyses.iter().map(suite).collect()
}

fn json(summary: &Summary<'_>) -> Value {
    let files = summary.deployment.files().into_iter();
    let topic = |analysis: &Analysis| {
        let rows = analysis.rows.iter().filter(|row| !row.reports.is_empty());
        let claims = summary.claim_results(analysis).into_iter().map(|it| {
            let verdict = it.verdict.name();
            json!({"claim": it.claim, "failure": it.failure, "verdict": verdict, "why": it.reason})
        });
        let sources = analysis.deployment.sources(&analysis.topics[0]).into_iter().map(|it| {
            json!({"section": it.section, "name": it.name, "value": it.value, "origin": it.origin})
        });
        json!({
            "part": analysis.deployment.part(),
            "sources": sources.collect::<Vec<_>>(),
            "names": analysis.topics,
            "settings": analysis.settings,
            "assumptions": summary.assumptions(analysis),
            "failures": rows.map(failure).collect::<Vec<_>>(),
            "findings": analysis.risks.iter().map(|it| finding(analysis, it)).collect::<Vec<_>>(),
            "claims": claims.collect::<Vec<_>>(),
        })
    };
    let unread = summary.unread().into_iter().map(|it| {
        let is_ignored = summary.is_ignored(it);
        json!({"key": it.key, "warning": it.warning.to_string(), "ignored": is_ignored})
    });
    json!({
        "verdict": summary.verdict().map(Verdict::name),
        "files": files.map(|(name, kind)| json!({"name": name, "kind": kind})).collect::<Vec<_>>(),
        "warnings": summary.warnings(),
        "unread": unread.collect::<Vec<_>>(),
        "no_effect": summary.irrelevant(),
        "topics": summary.analyses.iter().map(topic).collect::<Vec<_>>(),
    })
}

fn failure(row: &Row) -> Value {
    let mut object = json!({
        "name": row.failure.name,
        "longest_stall_ms": row.longest_stall_ms(),
        "incomplete": row.incomplete_reason().map(|(_, reason)| reason),
    });
    for kind in ClaimKind::ALL.iter().filter(|kind| **kind != ClaimKind::Blocked) {
        object[kind.key()] = row.worst(*kind).into();
    }
    object
}

fn finding(analysis: &Analysis, risk: &Risk) -> Value {
    let name = |row: usize| analysis.rows[row].failure.name;
    let seen = |(row, seed): &(usize, u64)| json!({"failure": name(*row), "seed": seed});
    let fix = risk.fix.as_ref().map(|remedy| {
        let changes = remedy.changes.iter();
        let changes = changes.map(
            |it| json!({"file": it.file, "line": it.line, "under": it.under, "text": it.text}),
        );
        json!({
            "changes": changes.collect::<Vec<_>>(),
            "set": remedy.verified.fix.set,
            "cost": remedy.verified.fix.cost,
            "side_effects": remedy.side_effects,
            "seeds": remedy.verified.seeds,
            "failed_without": remedy.verified.without,
        })
    });
    json!({
        "kind": risk.statement.harm.key(),
        "cause": risk.statement.cause,
        "what": risk.statement.what,
        "why": risk.statement.why,
        "seen": risk.seen.iter().map(seen).collect::<Vec<_>>(),
        "fix": fix,
    })
}
