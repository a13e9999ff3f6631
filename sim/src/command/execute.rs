//! `sim run`, and the file handling that all commands share.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Write as _;
use std::path::Path;
use std::sync::Arc;

use seedlog::config::known;
pub use seedlog_sim_run::execute::*;

use super::cli::{RunArgs, RunSelector};
use super::print;
use super::progress::Simulated;
use crate::run::Run;
use crate::scenario::Scenario;
use crate::scenario::starter::read_scenario;
use crate::scenario::text::read_file;

/// Loads the scenario of a run, and returns it with the seed.
///
/// # Errors
/// Returns a one-line message for the user.
pub fn load(which: &RunSelector) -> Result<(Arc<Scenario>, u64), String> {
    load_file(&which.scenario, &which.set, which.seed)
}

/// Loads a scenario with overrides, and returns it with the seed.
///
/// # Errors
/// Returns a one-line message for the user.
pub fn load_file(
    path: &Path,
    set: &[String],
    seed: Option<u64>,
) -> Result<(Arc<Scenario>, u64), String> {
    let mut scenarios = load_all(std::slice::from_ref(&path), set)?;
    let scenario = scenarios.pop().expect("there is one scenario per path");
    let seed = seed.unwrap_or(scenario.seed);
    Ok((scenario, seed))
}

/// Loads scenarios with overrides. Warns once about each setting that has no effect.
///
/// # Errors
/// Returns a one-line message for the user.
pub fn load_all(paths: &[impl AsRef<Path>], set: &[String]) -> Result<Vec<Arc<Scenario>>, String> {
    let load = |path: &dyn AsRef<Path>| Scenario::load(path.as_ref(), set).map(Arc::new);
    let scenarios = paths.iter().map(|path| load(path)).collect::<Result<Vec<_>, _>>();
    let scenarios = scenarios.map_err(|error| error.to_string())?;
    let names: BTreeSet<&str> = scenarios.iter().flat_map(|it| without_effect(it)).collect();
    for name in names {
        eprintln!("sim: {name} is accepted but has no effect in seedlog");
    }
    Ok(scenarios)
}

/// Returns the Kafka settings of the scenario that seedlog accepts but ignores.
fn without_effect(scenario: &Scenario) -> BTreeSet<&str> {
    let servers = [&scenario.broker.others, &scenario.controller.others];
    let servers = servers.into_iter().flat_map(|others| others.keys().copied());
    let topics = scenario.topics.iter().flat_map(|topic| &topic.config);
    let topics = topics.map(|(name, _)| &**name).filter(|name| !known::topic_applies(name));
    servers.filter(|name| !known::broker_applies(name)).chain(topics).collect()
}

/// Reads a text file.
///
/// # Errors
/// Returns a one-line message for the user.
pub fn read(path: &Path, hint: &str) -> Result<String, String> {
    read_file(path, hint).map_err(|error| error.to_string())
}

/// Creates an output file. Call it before the run, so that an invalid path fails early.
///
/// # Errors
/// Returns a one-line message for the user.
pub fn create(path: &Path) -> Result<File, String> {
    File::create(path).map_err(|error| unwritable(path, &error))
}

/// Checks that an output file can be written later, without changing an existing file.
///
/// # Errors
/// Returns a one-line message for the user.
pub fn may_write(path: &Path) -> Result<(), String> {
    let tried = match path.symlink_metadata() {
        Ok(_) => File::options().append(true).open(path).map(drop),
        Err(_) => File::create_new(path).and_then(|_| std::fs::remove_file(path)),
    };
    tried.map_err(|error| unwritable(path, &error))
}

/// # Errors
/// Returns a one-line message for the user.
pub fn write(path: &Path, text: &str) -> Result<(), String> {
    std::fs::write(path, text).map_err(|error| unwritable(path, &error))
}

fn unwritable(path: &Path, error: &std::io::Error) -> String {
    format!("{}: cannot be written: {error}; choose a file in a writable directory", path.display())
}

/// Runs `sim run`.
///
/// # Errors
/// Returns a one-line message for the user.
pub fn command(args: &RunArgs) -> Result<u8, String> {
    let (scenario, seed) = load(&args.which)?;
    let report = match &args.record {
        Some(path) => {
            let text = read_scenario(&args.which.scenario).map_err(|error| error.to_string())?;
            let mut file = create(path)?;
            let (report, recording) = record(&scenario, text, seed);
            let written = file.write_all(recording.print().as_bytes());
            written.map_err(|error| format!("{}: {error}", path.display()))?;
            report
        }
        None => {
            let run = Run::new(&scenario, seed, !args.no_checks);
            let progress = Simulated::of(&run);
            let report = finish_while(run, |run| {
                progress.update(run);
                true
            });
            progress.end();
            report.expect("the run is never canceled")
        }
    };
    if args.json {
        print::out(&format!("{}\n", report.json()));
    } else {
        let again = Run::new(&scenario, seed, true);
        print::out(&match (args.trace, args.verbose) {
            (true, _) => print::in_full(&report, &events_before(again, &report)),
            (false, true) => print::in_full(&report, &around(again, &report)),
            (false, false) => print::report(&report, &around(again, &report)),
        });
    }
    Ok(report.verdict.exit_code())
}
