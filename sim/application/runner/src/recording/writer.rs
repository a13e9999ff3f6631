//! Writes each trial to a recording as soon as it ends.

use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::redact::Replacements;
use super::search::SearchRecord;
use super::{Ending, Entry, MAGIC, Problem, RecordingError, ResultFiles, VERSION};
use crate::history::ObservationLog;
use crate::process::lock;
use crate::report::Outcome;
use crate::results::Results;
use crate::secrets::Secrets;
use crate::spec::Test;
use crate::trial::Finished;

const COMPRESSION_LEVEL: i32 = 7;

struct State {
    /// An error does not stop the test, and is reported at its end.
    file: io::Result<zstd::Encoder<'static, File>>,
    replacements: Replacements,
}

/// It writes a draft, so that a test that fails to start leaves an earlier recording intact.
pub struct Recorder {
    path: PathBuf,
    draft: PathBuf,
    state: Mutex<State>,
}

impl Recorder {
    fn create(path: &Path) -> io::Result<Recorder> {
        if path.metadata().is_ok_and(|metadata| !metadata.is_file()) {
            return Err(io::Error::other("it is not a regular file"));
        }
        // Renaming the draft to a symbolic link would replace the link.
        let path = &path.canonicalize().unwrap_or_else(|_| path.into());
        let draft = path.with_added_extension(format!("{}.part", std::process::id()));
        let mut file = File::create_new(&draft)?;
        writeln!(file, "{MAGIC}{VERSION}")?;
        let mut file = zstd::Encoder::new(file, COMPRESSION_LEVEL)?;
        file.include_checksum(true)?;
        let state = Mutex::new(State { file: Ok(file), replacements: Replacements::default() });
        Ok(Recorder { path: path.into(), draft, state })
    }

    fn write(&self, entry: &Entry, secrets: &Secrets) {
        self.write_line(ron::to_string(entry), secrets);
    }

    fn write_line(&self, text: Result<String, ron::Error>, secrets: &Secrets) {
        let text = text.map_err(io::Error::other);
        let State { file, replacements } = &mut *lock(&self.state);
        if let Ok(open) = file
            && let Err(error) =
                text.and_then(|text| writeln!(open, "{}", replacements.redact(&text, secrets)))
        {
            *file = Err(error);
        }
    }

    pub fn add_trial(&self, trial: Finished<ObservationLog>, secrets: &Secrets) {
        lock(&self.state).replacements.add_fields_of(&trial.history, secrets);
        self.write_line(seedlog_trial_text::to_line(&trial), secrets);
    }

    pub fn add_search(&self, test: &Test, results: &Results, is_replay: bool, time: Duration) {
        self.write(
            &Entry::Search(SearchRecord::new(test, results, is_replay, time).into()),
            &test.secrets,
        );
    }

    fn finish(&self) -> io::Result<()> {
        let closed = Err(io::ErrorKind::BrokenPipe.into());
        std::mem::replace(&mut lock(&self.state).file, closed)?.finish()?;
        std::fs::rename(&self.draft, &self.path)
    }
}

impl Drop for Recorder {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.draft);
    }
}

impl Test {
    /// Saves the trials of the next search. [`Test::finish_recording`] completes the file.
    ///
    /// # Errors
    /// Fails if no file can be created there.
    pub fn start_recording(&mut self, path: &Path) -> Result<(), RecordingError> {
        self.recorder = None;
        let recorder = Recorder::create(path).map_err(|error| Problem::Write(error).at(path))?;
        self.recorder = Some(Arc::new(recorder));
        Ok(())
    }

    /// Completes the recording, if there is one. The outcome should have its files by now.
    ///
    /// # Errors
    /// Fails if any part of the file could not be written.
    pub fn finish_recording(&mut self, outcome: &Outcome) -> Result<(), RecordingError> {
        let Some(recorder) = self.recorder.take() else { return Ok(()) };
        let files = [outcome].into_iter().chain(&outcome.further).map(|result| {
            Some(ResultFiles { replay: result.replay_path.clone()?, log: result.log_path.clone() })
        });
        let kafka = outcome
            .rows
            .search
            .iter()
            .find(|(label, _)| *label == "kafka")
            .map(|(_, cluster)| cluster.clone());
        recorder.write(&Entry::End(Ending { files: files.collect(), kafka }), &self.secrets);
        recorder.finish().map_err(|error| Problem::Write(error).at(&recorder.path))
    }
}
