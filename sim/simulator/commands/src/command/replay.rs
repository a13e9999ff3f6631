//! `sim replay`: replays a recorded run.

use std::path::{Path, PathBuf};

use seedlog_recording::{Origin, is_recording};
pub use seedlog_run::replay::{Replayed, replay};

use super::cli::ReplayArgs;
use super::error::{CommandError, RecordingError};
use super::{execute, held, node, print};
use crate::check::Property;
use crate::run::{Recording, Repro, Run};
use crate::scenario::text::read_file;

/// Replays a run, and reports where it diverges from the recording.
pub fn command(args: &ReplayArgs) -> Result<u8, CommandError> {
    let file = args.recording.display().to_string();
    if let Some(first) = first_recording(&args.recording) {
        let first = first.display().to_string();
        return Err(RecordingError::Directory { directory: file, first }.into());
    }
    let text = if is_recording(&args.recording) {
        None
    } else {
        Some(read_file(&args.recording, "pass a file that was written with --record")?)
    };
    text.iter().try_for_each(|text| reject_other_file(&file, text))?;
    if args.html.is_some() {
        return Err(RecordingError::NotServed { file }.into());
    }
    let Some(text) = text else { return Ok(node::command(args)?) };
    if args.trace || args.state_changes {
        return Err(RecordingError::TraceOfSimulation { file }.into());
    }
    let recording = Recording::parse(&file, &text)?;
    let make = || Run::replaying(recording.clone(), args.delays);
    let mut replayed = replay(make()?, &recording);
    replayed.report.repro = Repro::Other(match args.delays {
        Some(seed) => format!("sim replay {file} --delays {seed}"),
        None => format!("sim replay {file}"),
    });
    let report = &replayed.report;
    let is_enough = !args.exact && args.delays.is_none() && replayed.has_applied(&recording);
    let code = if is_enough { report.verdict.exit_code() } else { replayed.exit_code() };
    let mut note = note(&replayed, &recording, args.delays.is_some());
    if code != replayed.exit_code() {
        note += "\nnote: the verdict counts, because the recorded decisions could be applied; pass \
                 --exact to require identical events";
    } else if code != report.verdict.exit_code() && !args.exact && args.delays.is_none() {
        note += "\nnote: the replay is undecided, because too few of the recorded decisions could \
                 be applied; record the run again";
    }
    if args.json {
        let mut json = report.json();
        if let serde_json::Value::Object(object) = &mut json {
            object.insert("recorded".into(), recording.verdict.clone().into());
            object.insert("parted".into(), replayed.parted.map(|(_, after)| after).into());
            object.insert("decisions".into(), recording.len().into());
            object.insert("carried_out".into(), replayed.carried_out.into());
        }
        print::out(&format!("{json}\n"));
        if replayed.parted.is_some() {
            eprintln!("sim: {note}");
        }
    } else {
        let run = make()?;
        let scenario = run.scenario.clone();
        let timeline = execute::around(run, report);
        let text = if args.verbose {
            held::verbose_report(report, &scenario, &timeline)
        } else {
            held::report(report, &scenario, &timeline)
        };
        print::out(&format!("{text}{note}\n"));
    }
    Ok(code)
}

/// Fails with the right command for a scenario, a test file or a replay file of `sim test`.
///
/// Those of `sim test` start programs, which `sim replay` never does.
fn reject_other_file(file: &str, text: &str) -> Result<(), RecordingError> {
    if Recording::is_one(text) {
        return Ok(());
    }
    if let Some(error) = RecordingError::of_test_file(file, text) {
        return Err(error);
    }
    let file = file.to_owned();
    match text.parse::<toml::Table>() {
        Ok(table) if table.contains_key("digest") => Ok(()),
        Ok(_) => Err(RecordingError::Scenario { file }),
        Err(_) => Err(RecordingError::NotARecording { file }),
    }
}

/// Returns the first recording in a directory, such as that of `seedlog up --record`.
fn first_recording(directory: &Path) -> Option<PathBuf> {
    let paths = directory.read_dir().ok()?.flatten().map(|entry| entry.path());
    paths.filter(|path| path.is_file() && (is_recording(path) || Origin::of(path).is_some())).min()
}

/// Returns the line that states whether the replay matched the recording.
fn note(replayed: &Replayed, recording: &Recording, other_delays: bool) -> String {
    let outcome = |verdict: &str, broken: &[String]| match broken {
        [] => verdict.to_string(),
        codes => {
            let names =
                Vec::from_iter(codes.iter().map(|code| {
                    Property::from_code(code).map_or(code.as_str(), |known| known.id())
                }));
            format!("{verdict} ({})", names.join(", "))
        }
    };
    let then = outcome(&recording.verdict, &recording.broken);
    let Some((before, after)) = replayed.parted else {
        return format!("as recorded: {then} after {} events", recording.events);
    };
    let report = &replayed.report;
    let now = outcome(report.verdict.name(), &report.broken());
    let reason = if other_delays {
        "the delays are different"
    } else {
        "the code or the meaning of the seed has changed since it was recorded"
    };
    format!(
        "the replay diverged from the recording between events {before} and {after}: {reason}; {} \
         of {} decisions were applied; recorded: {then}, now: {now}",
        replayed.carried_out,
        recording.len(),
    )
}
