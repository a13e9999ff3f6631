//! Checks before a node starts that `--record` and `--data` would change only files of seedlog.

use std::fs::File;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use seedlog_recording::end_of;

use crate::disk::Files;
use crate::error::SettingError;

/// Rejects an existing file that is the settings file, or is neither empty nor a node's recording.
pub fn check_recording(path: &Path, config: Option<&Path>) -> Result<(), SettingError> {
    let Some(found) = path.metadata().ok().filter(|found| found.is_file()) else { return Ok(()) };
    let config = config.and_then(|config| config.metadata().ok());
    if config.is_some_and(|config| (config.dev(), config.ino()) == (found.dev(), found.ino())) {
        return Err(SettingError::RecordingIsInput { path: path.into() });
    }
    if found.len() > 0 && matches!(File::open(path).and_then(end_of), Ok(None)) {
        return Err(SettingError::NotARecording { path: path.into() });
    }
    Ok(())
}

/// Rejects a directory in which a node would replace or delete a file of the user.
pub fn check_data(directory: &Path) -> Result<(), SettingError> {
    Files::foreign_file(directory).map_or(Ok(()), |path| Err(SettingError::ForeignFile { path }))
}
