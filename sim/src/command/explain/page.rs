//! Writes the HTML page: a self-contained file with the run's data and the scripts that render it.

use seedlog_sim_live::SessionReport;
use seedlog_sim_test::Outcome;
use serde::Serialize;

use super::branches::BRANCHES;
use super::run_data::RunData;
use super::{Explained, Fault, Row};
use crate::command::print;
use crate::run::{Report, Run, SuppressedFaults};

const HTML: &str = include_str!("../../page/page.html");
const STYLE: &str = include_str!("../../page/page.css");
const SCRIPT: [&str; 7] = [
    include_str!("../../page/page-base.js"),
    include_str!("../../page/page-run.js"),
    include_str!("../../page/page-top.js"),
    include_str!("../../page/page-curve.js"),
    include_str!("../../page/page-diagram.js"),
    include_str!("../../page/page-state.js"),
    include_str!("../../page/page.js"),
];

/// The maximum size of the run's data, and of the data of all runs with one fault omitted. It keeps
/// the page below 5 MB.
const BYTES: usize = 2_400_000;
/// The maximum number of lines of an application's output.
const LOG_LINES: usize = 200;

#[derive(Serialize)]
struct Page<'a> {
    scenario: &'a str,
    heading: &'a str,
    claim: &'a str,
    command: &'a str,
    rule: Option<&'a str>,
    summary: &'a [Row],
    mitigation: &'a [Row],
    faults: Vec<Switch<'a>>,
    branches: Option<Branches>,
    runs: Vec<RunData>,
}

#[derive(Serialize)]
struct Switch<'a> {
    run: usize,
    what: String,
    without: &'a str,
}

#[derive(Serialize)]
struct Branches {
    of: u64,
    points: Vec<Point>,
    turn: Option<usize>,
}

#[derive(Serialize)]
struct Point {
    /// The row of the event in the diagram.
    event: usize,
    ms: i64,
    held: u64,
}

/// Returns the complete HTML file. `command` is the command that regenerates it.
pub fn page(explained: &Explained, command: &str) -> String {
    let Explained { run, report, heading, summary, story, faults, curve, rule, mitigation } =
        explained;
    let finding = report.findings.first();
    let mut own = RunData::of(run.clone(), Some(story), finding);
    own.fit(BYTES);
    let branches = curve.as_ref().map(|curve| {
        let points = curve.points.iter();
        let points =
            points.map(|(at, held)| Point { event: own.row(*at), ms: at.ms(), held: *held });
        Branches { of: BRANCHES, points: points.collect(), turn: curve.turn() }
    });
    let others = faults.iter().map(|fault| {
        let mut other =
            RunData::of(run.clone().spared(SuppressedFaults::One(fault.number)), None, finding);
        other.fit(BYTES / faults.len());
        other
    });
    let switches = faults.iter().zip(1..).map(|(Fault { line, without, .. }, run)| {
        let what = format!("{}, at {}", line.sentence(), print::seconds(line.at.ms()));
        Switch { run, what, without }
    });
    fill_template(&json(&Page {
        scenario: &report.scenario,
        heading,
        // Omit a claim that only repeats the rule.
        claim: if *rule == Some(&report.claim) { "" } else { &report.claim },
        command,
        rule: *rule,
        summary,
        mitigation,
        faults: switches.collect(),
        branches,
        runs: std::iter::once(own).chain(others).collect(),
    }))
}

/// Returns the page of a served run.
pub fn page_of_served(run: Run, result: &SessionReport, command: &str) -> String {
    let SessionReport { report, text, json: result } = result;
    let mut own = RunData::of_ended(run, report, None, report.findings.first());
    own.fit(BYTES);
    let totals = text
        .lines()
        .find_map(|line| Some(("records", line.strip_prefix("records")?.trim().into())));
    let reason = (!report.why.is_empty()).then(|| ("reason", report.why.clone()));
    let notes = report.notes.iter().map(|note| (note.kind, note.text.clone()));
    fill_template(&json(&Page {
        scenario: &report.scenario,
        heading: &format!("{}: {}", report.scenario, report.verdict.name()),
        claim: &report.claim,
        command,
        rule: None,
        summary: &super::violations(report)
            .into_iter()
            .chain(reason)
            .chain(totals)
            .chain(clients(result))
            .chain(notes)
            .collect::<Vec<Row>>(),
        mitigation: &[],
        faults: Vec::new(),
        branches: None,
        runs: vec![own],
    }))
}

/// Returns the page of the trial that the outcome of `sim test` shows, if it has one.
pub fn page_of_test(name: &str, mut outcome: Outcome) -> Option<String> {
    let mut session = outcome.session.take()?;
    let report = Report {
        verdict: outcome.verdict,
        findings: Vec::new(),
        account: Vec::new(),
        ..session.report("").report
    };
    let clients = clients(&session.state());
    let mut own = RunData::of_ended(session.run, &report, Some(&[]), None);
    // Keep the lines of the application that are closest to the story.
    let around =
        outcome.story.first().map_or(0, |first| outcome.log.partition_point(|it| it.at < first.at));
    let first =
        around.saturating_sub(LOG_LINES / 2).min(outcome.log.len().saturating_sub(LOG_LINES));
    outcome.log = outcome.log.into_iter().skip(first).take(LOG_LINES).collect();
    own.extend_timeline(outcome.timeline().into_iter().map(|it| (it.at, &*it.who, &*it.what)));
    own.fit(BYTES);
    let verdict = (outcome.verdict.name(), outcome.summary.clone());
    let rerun =
        outcome.rows.iter().find(|(label, _)| *label == "rerun").map_or("sim test", |it| &it.1);
    Some(fill_template(&json(&Page {
        scenario: name,
        heading: &format!("{name}: {}", outcome.verdict.name()),
        claim: "",
        command: &format!("{rerun} --html FILE"),
        rule: None,
        summary: &[verdict]
            .into_iter()
            .chain(outcome.rows.iter().cloned())
            .chain(clients)
            .collect::<Vec<Row>>(),
        mitigation: &[],
        faults: Vec::new(),
        branches: None,
        runs: vec![own],
    })))
}

/// Returns a row that names the process of each client in the state or the report of a session.
fn clients(json: &serde_json::Value) -> Option<Row> {
    let all = json["clients"].as_array()?.iter();
    let all: Vec<String> =
        all.map(|it| format!("{} is {}", it["process"].as_str().unwrap_or(""), it["id"])).collect();
    (!all.is_empty()).then(|| ("clients", all.join(", ")))
}

/// Serializes data for a `<script>` element. Escapes `<`, so that no string can close the element.
pub fn json(data: &impl Serialize) -> String {
    serde_json::to_string(data).expect("the data is serializable").replace('<', "\\u003c")
}

/// Fills the template's placeholders in one pass, because user text may look like a placeholder.
fn fill_template(data: &str) -> String {
    let mut page = String::new();
    let mut rest = HTML;
    while let Some(at) = rest.find("/*") {
        let end = rest[at..].find("*/").map_or(rest.len(), |end| at + end + 2);
        page.push_str(&rest[..at]);
        match &rest[at..end] {
            "/*STYLE*/" => page.push_str(STYLE),
            "/*SCRIPT*/" => page.push_str(&SCRIPT.join("\n")),
            "/*DATA*/" => page.push_str(data),
            other => page.push_str(other),
        }
        rest = &rest[end..];
    }
    page.push_str(rest);
    page
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn user_text_cannot_close_an_element_or_act_as_a_placeholder() {
        let page = fill_template(&json(&"</script>/*STYLE*/"));
        assert!(page.contains("\\u003c/script>/*STYLE*/"));
        assert_eq!(page.matches("</script>").count(), HTML.matches("</script>").count());
    }
}
