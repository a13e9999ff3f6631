//! Checks and writes the files that a command creates.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

#[derive(Debug, thiserror::Error)]
pub enum FileError {
    #[error("{}: is an input file; choose a different one", .0.display())]
    IsInput(PathBuf),
    #[error("{}: already exists; pass a different file name", .0.display())]
    Exists(PathBuf),
    #[error(
        "{}: cannot be written: {source}; choose a file in a writable directory",
        path.display()
    )]
    Unwritable { path: PathBuf, source: io::Error },
}

impl FileError {
    pub fn unwritable(path: &Path, source: io::Error) -> FileError {
        FileError::Unwritable { path: path.into(), source }
    }
}

/// Rejects an output file that cannot be written, or is one of the command's input files.
pub fn check_file(path: &Path, inputs: &[impl AsRef<Path>]) -> Result<(), FileError> {
    let mut inputs = inputs.iter().flat_map(|input| input.as_ref().canonicalize());
    if path.canonicalize().is_ok_and(|path| inputs.any(|input| input == path)) {
        return Err(FileError::IsInput(path.into()));
    }
    may_write(path)
}

/// Checks that a file can be written, without changing it.
pub fn may_write(path: &Path) -> Result<(), FileError> {
    let tried = match path.symlink_metadata() {
        // Opening and closing a named pipe would end the input of its reader.
        Ok(_) if path.exists() && !path.is_file() && !path.is_dir() => Ok(()),
        Ok(_) => File::options().append(true).open(path).map(drop),
        Err(_) => File::create_new(path).and_then(|_| std::fs::remove_file(path)),
    };
    tried.map_err(|error| FileError::unwritable(path, error))
}

pub fn write_file(path: &Path, text: &str) -> Result<(), FileError> {
    std::fs::write(path, text).map_err(|error| FileError::unwritable(path, error))
}
