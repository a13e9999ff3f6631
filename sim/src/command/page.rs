//! The HTML pages of `sim serve` and `sim test`.

use seedlog_runner::Outcome;
use seedlog_serve::SessionReport;

use crate::analysis::explain::{Row, RunData, page_of_application, page_of_run, violations};
use crate::run::Run;

/// Returns the page of a served run.
pub fn page_of_served(run: Run, result: &SessionReport, command: &str) -> String {
    let SessionReport { report, json: result, .. } = result;
    let data = RunData::of_ended(run, report, None, report.findings.first());
    let mut summary = violations(report, true);
    if !report.why.is_empty() {
        summary.push(("reason", report.why.clone()));
    }
    summary.push(("records", SessionReport::totals(report).join(", ")));
    summary.extend(clients(result));
    summary.extend(report.notes.iter().map(|note| (note.kind, note.text.clone())));
    let (scenario, claim) = (&report.scenario, &report.claim);
    page_of_run(scenario, claim, report.verdict, command, &summary, data, std::convert::identity)
}

/// Returns the page of `sim test`, which includes a page with the cluster of one trial.
pub fn page_of_test(name: &str, outcome: &mut Outcome) -> String {
    let cluster = outcome.session.take().map(|session| {
        let summary = Vec::from_iter(clients(&session.state()));
        let mut run = RunData::new(session.run, outcome.verdict, None, Some(&[]), None);
        run.extend_timeline(outcome.steps.iter().map(|it| (it.at, &*it.process, &*it.message)));
        let hide = |data| outcome.without_secrets(data);
        page_of_run(name, "", outcome.verdict, "sim test ... --html FILE", &summary, run, hide)
    });
    page_of_application(&outcome.page_data(name, cluster.as_deref()))
}

/// Returns a row that names the process of each client in the state or the report of a session.
fn clients(json: &serde_json::Value) -> Option<Row> {
    let all = json["clients"].as_array()?.iter();
    let all: Vec<String> =
        all.map(|it| format!("{} is {}", it["process"].as_str().unwrap_or(""), it["id"])).collect();
    (!all.is_empty()).then(|| ("clients", all.join(", ")))
}
