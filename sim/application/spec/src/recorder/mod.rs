//! Writes each trial to a recording as soon as it ends.

mod redact;

use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use seedlog_clock::lock;
use seedlog_judge::trial::Finished;

use self::redact::Replacements;
use crate::history::ObservationLog;
use crate::secrets::Secrets;

const COMPRESSION_LEVEL: i32 = 7;

struct State {
    /// An error does not stop the test, and is reported at its end.
    file: io::Result<zstd::Encoder<'static, File>>,
    replacements: Replacements,
}

/// It writes a draft, so that a test that fails to start leaves an earlier recording intact.
pub struct Recorder {
    pub path: PathBuf,
    draft: PathBuf,
    state: Mutex<State>,
}

impl Recorder {
    /// `header` is the first line, which is not compressed.
    pub fn create(path: &Path, header: &str) -> io::Result<Recorder> {
        if path.metadata().is_ok_and(|metadata| !metadata.is_file()) {
            return Err(io::Error::other("it is not a regular file"));
        }
        // Renaming the draft to a symbolic link would replace the link.
        let path = &path.canonicalize().unwrap_or_else(|_| path.into());
        let draft = path.with_added_extension(format!("{}.part", std::process::id()));
        let mut file = File::create_new(&draft)?;
        writeln!(file, "{header}")?;
        let mut file = zstd::Encoder::new(file, COMPRESSION_LEVEL)?;
        file.include_checksum(true)?;
        let state = Mutex::new(State { file: Ok(file), replacements: Replacements::default() });
        Ok(Recorder { path: path.into(), draft, state })
    }

    pub fn write_line(&self, text: Result<String, ron::Error>, secrets: &Secrets) {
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

    pub fn finish(&self) -> io::Result<()> {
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
