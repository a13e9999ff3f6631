//! Saves the scenarios for `--write`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::analysis::Analysis;
use super::failures::FAILURES;
use super::results::Risk;
use super::verdict::Summary;
use seedlog_cluster::scenario::claims::ClaimKind;
use seedlog_commands::command::output::{FileError, FileKind, Labeled};
use seedlog_commands::command::shrink::word;
use seedlog_run::delivery::Statement;

/// Returns whether `--write` names one file instead of a directory.
pub fn is_one_file(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "toml")
}

/// Returns whether a scenario may get this name in the directory. Only the analysis shows which
/// applications and topics precede the name of the failure.
pub fn may_choose(name: &str) -> bool {
    let name = format!("-{name}");
    FAILURES.iter().any(|failure| name.ends_with(&format!("-{}.toml", failure.slug())))
}

/// Saves the scenario of every failure, or only that of the most serious finding.
pub fn write(summary: &Summary<'_>) -> Result<(), FileError> {
    for analysis in &summary.analyses {
        for index in 0..analysis.rows.len() {
            if let Some(file) = path(summary, analysis, index) {
                FileKind::CheckScenario.at(file).write(&saved_text(analysis, index))?;
            }
        }
    }
    Ok(())
}

/// Returns the command that explains a problem, if its scenario is saved.
pub fn reproduction(summary: &Summary<'_>, analysis: &Analysis, risk: &Risk) -> Option<Labeled> {
    let run = risk.seen[0];
    let file = path(summary, analysis, run.row)?;
    Some(("reproduce", format!("sim explain {} --seed {}", word(&file), run.seed)))
}

/// Returns the file to which the scenario of a row is saved, if it is.
fn path(summary: &Summary<'_>, analysis: &Analysis, index: usize) -> Option<PathBuf> {
    let path = summary.args.write.as_ref()?;
    if is_one_file(path) {
        let found = summary.analyses.iter().find(|other| !other.risks.is_empty());
        let chosen = found.unwrap_or(&summary.analyses[0]);
        let row = chosen.risks.first().map_or(0, |risk| risk.seen[0].row);
        return (std::ptr::eq(chosen, analysis) && row == index).then(|| path.clone());
    }
    let name = &analysis.topics[0];
    let topic = match summary.analyses.len() > 1 {
        true if let Some(part) = analysis.deployment.part() => slug(&format!("{part} {name}")),
        true if analysis.settings.contains_key("app") => format!("streams-{name}-"),
        true => format!("{name}-"),
        false => String::new(),
    };
    let row = &analysis.rows[index];
    (!row.reports.is_empty())
        .then(|| path.join(format!("{}{topic}{}.toml", summary.prefix, row.failure.slug())))
}

/// Returns some text as the start of a file name.
pub fn slug(text: &str) -> String {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
    words.map(|word| format!("{word}-")).collect()
}

/// Returns the scenario of a row as a file. Without `--claim`, it claims the absence of the
/// problems that the row has, or else of loss, so that `sim explain` has something to explain.
fn saved_text(analysis: &Analysis, index: usize) -> String {
    let row = &analysis.rows[index];
    let risks: Vec<&Risk> =
        analysis.risks.iter().filter(|risk| risk.seed_in(index).is_some()).collect();
    let seed = risks.first().and_then(|risk| risk.seed_in(index)).unwrap_or(1);
    let (comment, rest) = row.text.split_once('\n').expect("a scenario starts with a comment");
    let mut text = format!("{comment}\nseed = {seed}\n{rest}");
    if analysis.claims.is_empty() {
        let mut bounds = BTreeMap::new();
        for Statement { kind, count, .. } in risks.iter().map(|risk| &risk.statement) {
            let stall = (*kind == ClaimKind::Blocked).then(|| format!("\"{}ms\"", count * 3 / 4));
            bounds.entry(kind.key()).or_insert_with(|| stall.unwrap_or_else(|| "0".into()));
        }
        if bounds.is_empty() {
            bounds.insert(ClaimKind::Lost.key(), "0".into());
        }
        text.push_str("\n[claims]\n");
        text.extend(bounds.iter().map(|(key, bound)| format!("{key} = {bound}\n")));
    }
    text
}
