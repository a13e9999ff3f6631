//! Writes the HTML page: a self-contained file with the run's data and the scripts that render it.

use serde::Serialize;
use serde_json::Value;

use super::branches::BRANCHES;
use super::run_data::RunData;
use super::{Explained, Fault, Row};
use crate::analysis::print;
use crate::run::{SuppressedFaults, Verdict};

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
    #[serde(rename = "what")]
    text: String,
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
    let Explained {
        run, report, heading, summary, timeline, faults, curve, rule, mitigation, ..
    } = explained;
    let finding = report.findings.first();
    let mut data = RunData::of(run.clone(), Some(timeline), finding);
    data.fit(BYTES);
    let branches = curve.as_ref().map(|curve| {
        let points = curve.points.iter();
        let points =
            points.map(|(at, held)| Point { event: data.row(*at), ms: at.ms(), held: *held });
        Branches { of: BRANCHES, points: points.collect(), turn: curve.turning_point() }
    });
    let others = faults.iter().map(|fault| {
        let mut other =
            RunData::of(run.clone().spared(SuppressedFaults::One(fault.number)), None, finding);
        other.fit(BYTES / faults.len());
        other
    });
    let switches = faults.iter().zip(1..).map(|(Fault { line, without, .. }, run)| {
        let text = format!("{}, at {}", line.sentence(), print::seconds(line.at.ms()));
        Switch { run, text, without }
    });
    render(&Page {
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
        runs: std::iter::once(data).chain(others).collect(),
    })
}

/// Returns the page of a run that cannot be repeated with other faults.
pub fn page_of_run(
    scenario: &str,
    claim: &str,
    verdict: Verdict,
    command: &str,
    summary: &[Row],
    mut run: RunData,
    hide_secrets: impl FnOnce(Value) -> Value,
) -> String {
    run.fit(BYTES);
    render(&hide_secrets(serde_json::json!(Page {
        scenario,
        heading: &format!("{scenario}: {}", verdict.name()),
        claim,
        command,
        rule: None,
        summary,
        mitigation: &[],
        faults: Vec::new(),
        branches: None,
        runs: vec![run],
    })))
}

/// Renders the page of `sim test`.
pub fn page_of_application(data: &impl Serialize) -> String {
    let style = include_str!("../../page/test.css");
    let script = include_str!("../../page/test.js");
    fill_template(include_str!("../../page/test.html"), style, script, data)
}

/// Serializes data for a `<script>` element. Escapes `<`, so that no string can close the element.
pub fn json(data: &impl Serialize) -> String {
    serde_json::to_string(data).expect("the data is serializable").replace('<', "\\u003c")
}

fn render(page: &impl Serialize) -> String {
    fill_template(HTML, STYLE, &SCRIPT.join("\n"), page)
}

fn fill_template(html: &str, style: &str, script: &str, data: &impl Serialize) -> String {
    let html = html.replacen("/*STYLE*/", style, 1).replacen("/*SCRIPT*/", script, 1);
    // The data comes last, because it may contain text that looks like a placeholder.
    html.replacen("/*DATA*/", &json(data), 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn user_text_cannot_close_an_element_or_act_as_a_placeholder() {
        let page = render(&"</script>/*STYLE*/");
        assert!(page.contains("\\u003c/script>/*STYLE*/"));
        assert_eq!(page.matches("</script>").count(), HTML.matches("</script>").count());
    }
}
