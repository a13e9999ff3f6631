//! The message of a failed test, and the files that it names.

use std::fmt::Write as _;
use std::sync::Arc;

use seedlog_run::execute::record;
use seedlog_run::print::unwrapped_row as row;

use super::Simulation;
use super::reproduce::{env_var, output_path, rerun_command};
use crate::analysis::explain::{LINES, Options, explain, page};
use crate::analysis::shrink::{Effort, Failure, pinned};
use crate::app::duration;
use crate::run::Report;
use crate::scenario::Scenario;
use crate::scenario::starter::read_scenario;

/// The lines that follow the explanation.
const FOOTER_LINES: usize = 3;

#[derive(Debug, thiserror::Error)]
pub enum DescribeError {
    #[error("SHRINK: {reason}")]
    ShrinkTime { reason: String },
    #[error(transparent)]
    Scenario(#[from] crate::scenario::Error),
}

/// Shrinks a failed run, and writes its page and its scenario. Returns the text for the test.
pub fn describe(
    simulation: &Simulation,
    scenario: &Arc<Scenario>,
    report: &Report,
) -> Result<String, DescribeError> {
    let time = env_var("SHRINK").map(|time| duration(&time)).transpose();
    let time = time
        .map_err(|reason| DescribeError::ShrinkTime { reason })?
        .unwrap_or(simulation.shrink_time);
    let text = read_scenario(&simulation.file)?;
    let (_, whole) = record(scenario, text, report.seed);
    let mut effort = Effort::new(None, time);
    effort.threshold = 1;
    let shrinks = !time.is_zero();
    let lines = LINES - FOOTER_LINES;
    let options =
        Options { effort, shrinks, has_page: true, fixes: None, lines, budget_option: "SHRINK" };
    let explained = explain(&whole, &options)?;
    let failure = Failure::of(report).expect("a failed run has a finding");
    let scenario = explained.script.clone();
    let scenario = scenario.map_or_else(|| pinned(&whole, &failure, &options.effort), Ok)?;
    let mut text = explained.print();
    let rerun = rerun_command(report.seed);
    for (label, extension, content) in
        [("page", "html", page(&explained, &rerun)), ("scenario", "toml", scenario)]
    {
        let path = output_path(&report.scenario, extension);
        let written = path.parent().map_or(Ok(()), std::fs::create_dir_all);
        let mut line = path.display().to_string();
        if let Err(error) = written.and_then(|()| std::fs::write(&path, content)) {
            let _ = write!(line, " cannot be written: {error}");
        }
        text += &row(label, &line);
    }
    Ok(text + row("rerun", &rerun).trim_end())
}
