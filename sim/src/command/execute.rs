//! `sim run`, and the file handling that all commands share.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Write as _;
use std::path::Path;
use std::sync::Arc;

use seedlog::config::known;
pub use seedlog_sim_run::execute::*;

use super::cli::{RunArgs, Which};
use super::print;
use super::progress::Simulated;
use crate::run::Run;
use crate::scenario::Scenario;
use crate::scenario::starter::read_scenario;
use crate::scenario::text::read_file;

/// Reads a scenario.
///
/// # Errors
/// The line to show to the user.
pub fn load(which: &Which) -> Result<(Arc<Scenario>, u64), String> {
    load_file(&which.scenario, &which.set, which.seed)
}

/// Reads a scenario, with overrides.
///
/// # Errors
/// The line to show to the user.
pub fn load_file(
    path: &Path,
    set: &[String],
    seed: Option<u64>,
) -> Result<(Arc<Scenario>, u64), String> {
    let mut scenarios = load_all(std::slice::from_ref(&path), set)?;
    let scenario = scenarios.pop().expect("one for each path");
    let seed = seed.unwrap_or(scenario.seed);
    Ok((scenario, seed))
}

/// Reads scenarios, with overrides. Prints the settings that have no effect, each once.
///
/// # Errors
/// The line to show to the user.
pub fn load_all(paths: &[impl AsRef<Path>], set: &[String]) -> Result<Vec<Arc<Scenario>>, String> {
    let load = |path: &dyn AsRef<Path>| Scenario::load(path.as_ref(), set).map(Arc::new);
    let scenarios = paths.iter().map(|path| load(path)).collect::<Result<Vec<_>, _>>();
    let scenarios = scenarios.map_err(|error| error.to_string())?;
    let names: BTreeSet<&str> = scenarios.iter().flat_map(|it| without_effect(it)).collect();
    for name in names {
        eprintln!("sim: {name} is taken, and has no effect here");
    }
    Ok(scenarios)
}

/// Kafka's settings that the scenario gives and that have no effect here.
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
/// The line to show to the user.
pub fn read(path: &Path, cure: &str) -> Result<String, String> {
    read_file(path, cure).map_err(|error| error.to_string())
}

/// Creates the file for a result. Called before the run, so that a wrong path fails at once.
///
/// # Errors
/// The line to show to the user.
pub fn create(path: &Path) -> Result<File, String> {
    File::create(path).map_err(|error| unwritable(path, &error))
}

/// Fails at once if a result could not be written there later. What is there stays until then.
///
/// # Errors
/// The line to show to the user.
pub fn may_write(path: &Path) -> Result<(), String> {
    let tried = match path.symlink_metadata() {
        Ok(_) => File::options().append(true).open(path).map(drop),
        Err(_) => File::create_new(path).and_then(|_| std::fs::remove_file(path)),
    };
    tried.map_err(|error| unwritable(path, &error))
}

/// # Errors
/// The line to show to the user.
pub fn write(path: &Path, text: &str) -> Result<(), String> {
    std::fs::write(path, text).map_err(|error| unwritable(path, &error))
}

fn unwritable(path: &Path, error: &std::io::Error) -> String {
    format!("{}: cannot be written: {error}; name a file in a folder of yours", path.display())
}

/// `sim run`.
///
/// # Errors
/// The line to show to the user.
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
            report.expect("nobody ends it before")
        }
    };
    if args.json {
        print::out(&format!("{}\n", report.json()));
    } else {
        let again = Run::new(&scenario, seed, true);
        print::out(&match args.trace {
            true => print::in_full(&report, &events_before(again, &report)),
            false => print::report(&report, &around(again, &report)),
        });
    }
    Ok(report.verdict.exit_code())
}
