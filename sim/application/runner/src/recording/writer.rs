//! Begins a recording, and adds what follows its trials.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use super::search::SearchRecord;
use super::{Ending, Entry, MAGIC, Problem, RecordingError, ResultFiles, VERSION};
use crate::recorder::Recorder;
use crate::report::Outcome;
use crate::results::Results;
use crate::secrets::Secrets;
use crate::spec::Test;

fn write(recorder: &Recorder, entry: &Entry, secrets: &Secrets) {
    recorder.write_line(ron::to_string(entry), secrets);
}

/// Adds the results of a search to the recording, if there is one.
pub fn record_search(test: &Test, results: &Results, is_replay: bool, time: Duration) {
    if let Some(recorder) = &test.recorder {
        let search = SearchRecord::new(test, results, is_replay, time);
        write(recorder, &Entry::Search(search.into()), &test.secrets);
    }
}

/// Saves the trials of the next search. [`finish_recording`] completes the file.
///
/// # Errors
/// Fails if no file can be created there.
pub fn start_recording(test: &mut Test, path: &Path) -> Result<(), RecordingError> {
    test.recorder = None;
    let recorder = Recorder::create(path, &format!("{MAGIC}{VERSION}"))
        .map_err(|error| Problem::Write(error).at(path))?;
    test.recorder = Some(Arc::new(recorder));
    Ok(())
}

/// Completes the recording, if there is one. The outcome should have its files by now.
///
/// # Errors
/// Fails if any part of the file could not be written.
pub fn finish_recording(test: &mut Test, outcome: &Outcome) -> Result<(), RecordingError> {
    let Some(recorder) = test.recorder.take() else { return Ok(()) };
    let files = [outcome].into_iter().chain(&outcome.further).map(|result| {
        Some(ResultFiles { replay: result.replay_path.clone()?, log: result.log_path.clone() })
    });
    let kafka = outcome
        .rows
        .search
        .iter()
        .find(|(label, _)| *label == "kafka")
        .map(|(_, cluster)| cluster.clone());
    write(&recorder, &Entry::End(Ending { files: files.collect(), kafka }), &test.secrets);
    recorder.finish().map_err(|error| Problem::Write(error).at(&recorder.path))
}
