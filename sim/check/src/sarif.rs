//! Writes findings as SARIF 2.1.0, which code review tools show next to the source.

use std::collections::BTreeMap;
use std::path::{MAIN_SEPARATOR, Path};

use serde_json::{Value, json};

use super::findings::{Finding, Level, Occurrence, option};
use super::outcome::Outcome;
use super::report::headline;
use super::{causes, rules};
use seedlog_cluster::scenario::deployment::Place;
use seedlog_run::run::Verdict;

const SCHEMA: &str =
    "https://docs.oasis-open.org/sarif/sarif/v2.1.0/errata01/os/schemas/sarif-schema-2.1.0.json";

/// Returns a log with one result for each place of each finding.
pub fn log(outcome: &Outcome<'_>, findings: &[Finding]) -> Value {
    let mut rules = BTreeMap::new();
    let mut results = Vec::new();
    for finding in findings {
        rules.entry(finding.rule).or_insert_with(|| rule(finding));
        let occurrences = finding.occurrences.iter();
        results.extend(occurrences.map(|occurrence| result(outcome, finding, occurrence)));
    }
    let driver = json!({
        "name": "seedlog sim check",
        "version": env!("CARGO_PKG_VERSION"),
        "rules": Vec::from_iter(rules.into_values()),
    });
    let run = json!({
        "tool": { "driver": driver },
        "results": results,
        "properties": {
            "verdict": outcome.verdict().map(Verdict::name),
            "assumed": Vec::from_iter(outcome.assumptions.used().map(ToString::to_string)),
        },
    });
    json!({ "$schema": SCHEMA, "version": "2.1.0", "runs": [run] })
}

fn rule(finding: &Finding) -> Value {
    let summary = causes::text(finding.rule);
    let rule = rules::find(finding.rule);
    let help = "`sim check -v` shows the settings, the assumptions and the runs.";
    json!({
        "id": finding.rule,
        "shortDescription": { "text": summary },
        "fullDescription": { "text": rule.map_or(summary, |rule| rule.explanation) },
        "help": { "text": rule.map_or(help, |rule| rule.fix) },
    })
}

fn result(outcome: &Outcome<'_>, finding: &Finding, occurrence: &Occurrence) -> Value {
    let level = match finding.level {
        Level::Error => "error",
        Level::Undecided | Level::Warning => "warning",
        Level::Note => "note",
    };
    let mut rows = finding.explanation.clone();
    rows.extend(occurrence.changes.iter().map(|change| ("fix", change.to_string())));
    rows.extend(occurrence.evidence());
    rows.extend(occurrence.assumption().map(|value| ("assume", option("--assume", &value))));
    rows.extend(finding.advice.iter().cloned());
    let mut text = headline(finding, occurrence);
    text.extend(rows.iter().map(|(label, text)| format!("\n{label}: {text}")));
    let place = occurrence.place.clone().map(|place| outcome.source_of(&place).unwrap_or(place));
    json!({
        "ruleId": finding.rule,
        "level": level,
        "message": { "text": text },
        "locations": Vec::from_iter(place.as_ref().map(location)),
        "properties": { "level": finding.level.name() },
    })
}

fn location(place: &Place) -> Value {
    json!({
        "physicalLocation": {
            "artifactLocation": { "uri": uri(place.file.as_ref()) },
            // GitHub needs a line, also for a setting that the file lacks.
            "region": { "startLine": place.line.unwrap_or(1).max(1) },
        },
    })
}

/// Returns a reference that is relative to the working directory, if the file is in it.
fn uri(path: &Path) -> String {
    let directory = std::path::absolute(".").unwrap_or_default();
    let path = path.strip_prefix(directory).or_else(|_| path.strip_prefix(".")).unwrap_or(path);
    let mut uri = String::from(if path.is_absolute() { "file://" } else { "" });
    for byte in path.to_string_lossy().replace(MAIN_SEPARATOR, "/").bytes() {
        match byte.is_ascii_alphanumeric() || b"/-._~".contains(&byte) {
            true => uri.push(byte.into()),
            false => uri += &format!("%{byte:02X}"),
        }
    }
    uri
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_becomes_an_escaped_reference() {
        assert_eq!(uri("./a b/é#:.yml".as_ref()), "a%20b/%C3%A9%23%3A.yml");
        assert_eq!(uri("/elsewhere/a.yml".as_ref()), "file:///elsewhere/a.yml");
        assert_eq!(uri(&std::path::absolute("a.yml").unwrap()), "a.yml");
    }
}
