//! `sim explain`, and the HTML pages of `sim serve` and `sim test`.

use seedlog_sim_live::SessionReport;
use seedlog_sim_test::Outcome;

use super::cli::{ExplainArgs, Seeds};
use super::describe;
use super::error::{CommandError, RecordingError};
use super::output::{CommandReport, Output};
use super::progress::{INTERRUPTED, catch_ctrl_c, is_interrupted};
use super::shrink::{self, word};
use crate::analysis::explain::{
    LINES, Options, Row, RunData, explain, page, page_of_application, page_of_run, violations,
};
use crate::analysis::shrink::Effort;
use crate::run::{Run, shell_word};
use crate::scenario::starter::read_scenario;

/// The default number of seeds on which a fix is tested.
const SEEDS: u64 = 40;

/// Explains why a run fails, or what happened in a run that holds.
pub fn command(args: &ExplainArgs) -> Result<u8, CommandError> {
    let path = &args.selector.scenario;
    if let Some(id) = path.to_str().filter(|name| describe::is_known(name))
        && !path.is_file()
        && read_scenario(path).is_err()
    {
        return Err(CommandError::ExplainOfIdentifier { id: id.into() });
    }
    if seedlog_sim_live::recording::is_recording(&args.selector.scenario) {
        let file = args.selector.scenario.display().to_string();
        return Err(RecordingError::ExplainOfServed { file }.into());
    }
    let whole = shrink::load_or_record(&args.selector)?;
    let output = Output { html: args.html.as_deref(), ..Output::default() };
    output.check(&[&args.selector.scenario])?;
    catch_ctrl_c();
    let explained = explain(
        &whole,
        &Options {
            effort: Effort::new(args.jobs, args.budget),
            shrinks: !args.no_shrink,
            has_page: args.html.is_some(),
            fixes: Some((args.seeds.map_or(0..SEEDS, |it| it.first..it.end), args.budget)),
            lines: LINES,
            budget_option: "--budget",
        },
    )?;
    let command = |path| format!("{} --html {}", command_of(args), word(path));
    let page = output.html.map(|path| page(&explained, &command(path)));
    let report =
        CommandReport::new(explained.report.verdict, explained.print(), serde_json::Value::Null);
    let exit_code = output.write(CommandReport { page, ..report })?;
    Ok(if is_interrupted() { INTERRUPTED } else { exit_code })
}

/// Returns the command that reproduces this explanation.
fn command_of(args: &ExplainArgs) -> String {
    let mut line = format!("sim explain {}", word(&args.selector.scenario));
    line.extend(args.selector.seed.map(|seed| format!(" --seed {seed}")));
    line.extend(args.selector.set.iter().map(|set| format!(" --set {}", shell_word(set))));
    line.extend(args.seeds.map(|Seeds { first, end }| format!(" --seeds {first}..{end}")));
    line + if args.no_shrink { " --no-shrink" } else { "" }
}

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
    page_of_run(&report.scenario, &report.claim, report.verdict, command, &summary, data)
}

/// Returns the page of `sim test`, which includes a page with the cluster of one trial.
pub fn page_of_test(name: &str, outcome: &mut Outcome) -> String {
    let cluster = outcome.session.take().map(|session| {
        let summary = Vec::from_iter(clients(&session.state()));
        let mut run = RunData::new(session.run, outcome.verdict, None, Some(&[]), None);
        run.extend_timeline(outcome.steps.iter().map(|it| (it.at, &*it.process, &*it.message)));
        page_of_run(name, "", outcome.verdict, "sim test ... --html FILE", &summary, run)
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
