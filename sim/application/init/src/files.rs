//! Saves drafts: the last one for the user, and the others for one run each.
#![expect(clippy::disallowed_methods, reason = "it uses the temporary directory of a real process")]

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use seedlog_runner::{FirstRunError, Spec, Test};

use crate::draft::Draft;
use crate::error::Error;
use crate::options::Options;
use crate::setup::Context;

/// A private directory for the files of one run, which may have the secrets of the command line.
pub struct Scratch(PathBuf);

impl Scratch {
    pub fn new() -> Result<Scratch, Error> {
        let stem = std::env::temp_dir().join(format!("seedlog-init-{}", std::process::id()));
        let path = PathBuf::from(unused_path(&stem.display().to_string(), "draft"));
        create_private_directory(&path)?;
        Ok(Scratch(path))
    }

    pub fn path_of(&self, name: &str) -> String {
        self.0.join(name).display().to_string()
    }

    /// Saves a draft here, and returns its test, or why that is invalid.
    pub fn load(
        &self,
        mut draft: Draft,
        context: Context<'_>,
    ) -> Result<Result<Test, FirstRunError>, Error> {
        draft.test.set("directory", context.repository.current.display().to_string());
        let path = self.0.join("draft.toml");
        save(&path, &draft.text(&str::to_owned), &draft)?;
        let test = Test::new(Some(&path), isolation_of(context.options));
        // Even SIGKILL then leaves no secret, and a directory only if the run needs other files.
        let _ = fs::remove_file(&path).and_then(|()| fs::remove_dir(&self.0));
        Ok(test.map_err(Into::into))
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

pub fn write_error(path: &Path, error: io::Error) -> Error {
    Error::Write { path: path.into(), error }
}

pub fn unused_path(stem: &str, name: &str) -> String {
    let numbered = (2..).map(|number| format!("{stem}-{number}-{name}"));
    let mut paths = std::iter::once(format!("{stem}-{name}")).chain(numbered);
    paths.find(|path| fs::symlink_metadata(path).is_err()).unwrap_or_default()
}

fn create_private_directory(path: &Path) -> Result<(), Error> {
    let mut builder = fs::DirBuilder::new();
    #[cfg(unix)]
    std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
    builder.create(path).map_err(|error| write_error(path, error))
}

fn create(path: &Path, text: &str) -> Result<(), Error> {
    let missing = path.parent().filter(|parent| *parent != Path::new("") && !parent.exists());
    missing.map_or(Ok(()), create_private_directory)?;
    let written = File::create_new(path).and_then(|mut file| file.write_all(text.as_bytes()));
    written.map_err(|error| write_error(path, error))
}

pub fn save(path: &Path, text: &str, draft: &Draft) -> Result<(), Error> {
    create(path, text)?;
    draft.files.iter().try_for_each(|(other, content)| create(other.as_ref(), content))
}

/// Returns the only option of a run that its test file cannot have.
pub fn isolation_of(options: &Options) -> Spec {
    Spec { no_isolation: options.no_isolation, ..Spec::default() }
}
