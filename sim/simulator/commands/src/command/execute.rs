//! `sim run`, and the file handling that all commands share.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

pub use seedlog_run::execute::*;

use super::cli::{RunArgs, RunSelector};
use super::error::{CommandError, RecordingError};
use super::output::{CommandReport, FileKind, Output, check_files};
use super::progress::finish_with_bar;
use super::{held, print};
use crate::run::{Recording, Run};
use crate::scenario::Scenario;
use crate::scenario::starter::read_scenario;
use crate::scenario::text::read_file;

/// Loads the scenario of a run, and returns it with the seed.
pub fn load_selected(selector: &RunSelector) -> Result<(Arc<Scenario>, u64), CommandError> {
    load_file(&selector.scenario, &selector.set, selector.seed)
}

/// Loads a scenario with overrides, and returns it with the seed.
pub fn load_file(
    path: &Path,
    set: &[String],
    seed: Option<u64>,
) -> Result<(Arc<Scenario>, u64), CommandError> {
    let mut scenarios = load_all(std::slice::from_ref(&path), set)?;
    let scenario = scenarios.pop().expect("there is one scenario per path");
    let seed = seed.unwrap_or(scenario.seed);
    Ok((scenario, seed))
}

/// Loads scenarios with overrides. Prints each setting that is not applied as given, once.
pub fn load_all(
    paths: &[impl AsRef<Path>],
    set: &[String],
) -> Result<Vec<Arc<Scenario>>, CommandError> {
    let load = |path: &Path| {
        let scenario = Scenario::load(path, set).map(Arc::new);
        scenario.map_err(|error| other_kind(path).map_or(error.into(), CommandError::Recording))
    };
    let scenarios = paths.iter().map(|path| load(path.as_ref())).collect::<Result<Vec<_>, _>>()?;
    let mut printed = BTreeSet::new();
    for warning in scenarios.iter().flat_map(|it| &it.notes.warnings) {
        if printed.insert((&warning.key, &warning.what)) {
            eprintln!("sim: warning: {warning}");
        }
    }
    let irrelevant = scenarios.iter().flat_map(|it| it.notes.irrelevant.iter().map(String::as_str));
    let irrelevant: Vec<&str> = irrelevant.collect::<BTreeSet<_>>().into_iter().collect();
    if !irrelevant.is_empty() {
        eprintln!("sim: accepted, with no effect on delivery: {}", irrelevant.join(", "));
    }
    Ok(scenarios)
}

/// Returns the error for a file that belongs to another command.
fn other_kind(path: &Path) -> Option<RecordingError> {
    let text = path.is_file().then(|| read_file(path, ""))?.ok()?;
    let file = path.display().to_string();
    if Recording::is_one(&text) {
        return Some(RecordingError::NotAScenario { file });
    }
    RecordingError::of_test_file(&file, &text)
}

/// Runs `sim run`.
pub fn command(args: &RunArgs) -> Result<u8, CommandError> {
    let (scenario, seed) = load_selected(&args.selector)?;
    let report = match &args.record {
        Some(path) => {
            let text = read_scenario(&args.selector.scenario)?;
            let file = FileKind::RunRecording.at(path);
            check_files([file.clone()], &[&args.selector.scenario])?;
            let (report, recording) = record(&scenario, text, seed);
            file.write(&recording.print())?;
            report
        }
        None => finish_with_bar(Run::new(&scenario, seed, !args.no_checks)),
    };
    let again = || Run::new(&scenario, seed, true);
    let text = if args.json {
        // The text of a violation needs a second run.
        String::new()
    } else if args.trace {
        print::in_full(&report, &events_before(again(), &report))
    } else if args.verbose {
        held::verbose_report(&report, &scenario, &around(again(), &report))
    } else {
        held::report(&report, &scenario, &around(again(), &report))
    };
    let output = Output { json: args.json, ..Output::default() };
    Ok(output.write(CommandReport::new(report.verdict, text, report.json()))?)
}
