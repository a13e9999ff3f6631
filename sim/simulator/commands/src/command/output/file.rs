//! Checks and writes the files that a command creates.
//!
//! An output replaces only an empty file or an earlier output of its kind, and never an input.

use std::fs::File;
use std::io::{self, Read as _, Write};
use std::path::{Path, PathBuf};

use same_file::Handle;

use super::kind::FileKind;

/// How much of an existing file is read to recognize it.
const MAX_READ_BYTES: u64 = 64 << 20;

#[derive(Debug, thiserror::Error)]
pub enum FileError {
    #[error("{}: is an input file; pass another path to {}", path.display(), kind.option())]
    IsInput { path: PathBuf, kind: FileKind },
    #[error(
        "{}: exists, and is not {}; pass another path to {}, or move that file away",
        path.display(),
        kind.description(),
        kind.option()
    )]
    OtherKind { path: PathBuf, kind: FileKind },
    #[error(
        "{}: both {} and {} would write it; pass another path to one of them",
        path.display(),
        first.option(),
        second.option()
    )]
    TwoOutputs { path: PathBuf, first: FileKind, second: FileKind },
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

/// A file that a command writes.
#[derive(Clone, Debug)]
pub struct OutputFile {
    kind: FileKind,
    path: PathBuf,
}

impl FileKind {
    pub fn at(self, path: impl Into<PathBuf>) -> OutputFile {
        OutputFile { kind: self, path: path.into() }
    }

    /// Returns the file of an option, if the user has given it.
    pub fn at_option(self, path: Option<impl Into<PathBuf>>) -> Option<OutputFile> {
        path.map(|path| self.at(path))
    }

    /// Returns the existing files in a directory whose names the command may choose later.
    pub fn in_directory(
        self,
        directory: &Path,
        may_choose: impl Fn(&str) -> bool,
    ) -> Vec<OutputFile> {
        let entries = Path::new(".").join(directory).read_dir().into_iter().flatten().flatten();
        let names = entries.filter_map(|entry| entry.file_name().into_string().ok());
        let mut names = Vec::from_iter(names.filter(|name| may_choose(name)));
        names.sort_unstable();
        names.iter().map(|name| self.at(directory.join(name))).collect()
    }
}

/// Checks all files of a command without changing them. Call it before the work begins.
pub fn check_files(
    files: impl IntoIterator<Item = OutputFile>,
    inputs: &[impl AsRef<Path>],
) -> Result<(), FileError> {
    let mut checked: Vec<OutputFile> = Vec::new();
    // Opening and closing a named pipe would end the input of its reader.
    for file in files.into_iter().filter(|file| !is_device_or_pipe(&file.path)) {
        let OutputFile { kind, path } = file.clone();
        if inputs.iter().any(|input| reads(input.as_ref(), &path)) {
            return Err(FileError::IsInput { path, kind });
        } else if file.stream().is_some() {
            continue;
        }
        let is_rival = |other: &&OutputFile| other.kind != kind && is_same_file(&other.path, &path);
        if let Some(other) = checked.iter().find(is_rival) {
            return Err(FileError::TwoOutputs { path, first: other.kind, second: kind });
        }
        file.check_content()?;
        try_open(&path).map_err(|error| FileError::unwritable(&path, error))?;
        checked.push(file);
    }
    Ok(())
}

impl OutputFile {
    /// Writes the file, unless another kind of file has taken its path since [`check_files`].
    pub fn write(&self, text: &str) -> Result<(), FileError> {
        let text = text.to_owned() + &self.kind.footer(text);
        let written = if let Some(mut stream) = self.stream() {
            stream.write_all(text.as_bytes()).and_then(|()| stream.flush())
        } else {
            self.check_content()?;
            std::fs::write(&self.path, text)
        };
        written.map_err(|error| FileError::unwritable(&self.path, error))
    }

    /// Returns stdout or stderr if it is redirected to this file. Opening `/dev/stdout` again would
    /// truncate the log of a job.
    fn stream(&self) -> Option<Box<dyn Write>> {
        // Other crates open these files by their paths.
        if matches!(self.kind, FileKind::TestRecording | FileKind::ServeRecording) {
            return None;
        }
        let file = handle(&self.path)?;
        if Handle::stdout().is_ok_and(|stdout| stdout == file) {
            Some(Box::new(io::stdout()))
        } else if Handle::stderr().is_ok_and(|stderr| stderr == file) {
            Some(Box::new(io::stderr()))
        } else {
            None
        }
    }

    fn check_content(&self) -> Result<(), FileError> {
        let OutputFile { kind, path } = self;
        let is_recognized = || read_text(path).is_ok_and(|text| kind.recognizes(&text));
        if path.is_file() && !is_empty(path) && !is_recognized() {
            return Err(FileError::OtherKind { path: path.clone(), kind: *kind });
        }
        Ok(())
    }
}

fn is_device_or_pipe(path: &Path) -> bool {
    path.metadata().is_ok_and(|metadata| !metadata.is_file() && !metadata.is_dir())
}

fn is_empty(path: &Path) -> bool {
    path.metadata().is_ok_and(|metadata| metadata.len() == 0)
}

fn read_text(path: &Path) -> io::Result<String> {
    let mut bytes = Vec::new();
    File::open(path)?.take(MAX_READ_BYTES).read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// Returns the identity of a regular file, which all links to it share.
fn handle(path: &Path) -> Option<Handle> {
    path.is_file().then(|| Handle::from_path(path))?.ok()
}

/// Returns whether two paths lead to one file, or will after it is created.
fn is_same_file(one: &Path, other: &Path) -> bool {
    let place = |path: &Path| {
        let path = std::path::absolute(path).ok()?;
        Some(path.parent()?.canonicalize().ok()?.join(path.file_name()?))
    };
    handle(one).is_some_and(|one| Some(one) == handle(other))
        || place(one).is_some_and(|one| Some(one) == place(other))
}

/// Returns whether a command reads an existing file if it is given this input.
fn reads(input: &Path, path: &Path) -> bool {
    let Some(file) = handle(path) else { return false };
    if input == Path::new("-") {
        return Handle::stdin().is_ok_and(|stdin| stdin == file);
    }
    let is_file = |input: &Path| handle(input).as_ref() == Some(&file);
    // Settings never look like an output, so the content protects those that are not empty.
    is_file(input) || (is_empty(path) && included(input).iter().any(|other| is_file(other)))
}

/// Returns the files that a scenario includes.
fn included(scenario: &Path) -> Vec<PathBuf> {
    let text = scenario.is_file().then(|| read_text(scenario).ok()).flatten().unwrap_or_default();
    let names = match text.parse::<toml::Table>().ok().and_then(|mut all| all.remove("include")) {
        Some(toml::Value::Array(names)) => names,
        other => Vec::from_iter(other),
    };
    names.iter().filter_map(toml::Value::as_str).map(|name| scenario.with_file_name(name)).collect()
}

fn try_open(path: &Path) -> io::Result<()> {
    match path.symlink_metadata() {
        Ok(_) => File::options().append(true).open(path).map(drop),
        Err(_) => File::create_new(path).and_then(|_| std::fs::remove_file(path)),
    }
}
