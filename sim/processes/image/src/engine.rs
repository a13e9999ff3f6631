//! Lets the user's Docker or Podman export an image.

use std::fs::{self, File};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;
use std::{env, io, thread};

use crate::digest::Digest;
use crate::error::Error;
use crate::progress::Progress;

const ENGINES: [&str; 2] = ["docker", "podman"];
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Returns the engines whose programs are in `PATH`.
pub fn installed_engines() -> Vec<&'static str> {
    let path = env::var_os("PATH").unwrap_or_default();
    let is_installed = |name: &&str| env::split_paths(&path).any(|bin| bin.join(name).is_file());
    ENGINES.into_iter().filter(is_installed).collect()
}

/// An image that an engine has.
pub struct Stored<'a> {
    engine: &'static str,
    name: &'a str,
    pub id: Digest,
}

/// Runs a command with its stdout in a file. Returns the last line of its stderr if it fails.
fn run(
    command: &mut Command,
    output: &Path,
    progress: Progress<'_>,
    activity: &str,
) -> io::Result<Option<String>> {
    let errors = output.with_extension("stderr");
    command.stdin(Stdio::null()).stdout(File::create(output)?).stderr(File::create(&errors)?);
    let mut child = command.spawn()?;
    let status = loop {
        if let Some(status) = child.try_wait()? {
            break status;
        } else if (progress.is_interrupted)() {
            child.kill()?;
        }
        (progress.show)(activity);
        thread::sleep(POLL_INTERVAL);
    };
    let text = String::from_utf8_lossy(&fs::read(errors)?).into_owned();
    let last = text.lines().rfind(|line| !line.trim().is_empty());
    let message = last.map_or(status.to_string(), |line| line.replace(char::is_control, " "));
    Ok((!status.success()).then_some(message))
}

impl<'a> Stored<'a> {
    /// Asks each engine for an image. It pulls nothing.
    pub fn find(
        name: &'a str,
        scratch: &Path,
        progress: Progress<'_>,
    ) -> Result<Stored<'a>, Error> {
        let mut failures = Vec::new();
        let output = scratch.join("id");
        for engine in installed_engines() {
            let mut command = Command::new(engine);
            command.args(["image", "inspect", "--format", "{{.Id}}", "--", name]);
            let activity = format!("looking for it in {engine}");
            let failure = run(&mut command, &output, progress, &activity);
            if let Some(message) = failure.unwrap_or_else(|error| Some(error.to_string())) {
                failures.push(format!("{engine} reports `{message}`"));
                continue;
            }
            let text = fs::read_to_string(&output).map_err(Error::Read)?;
            // Podman leaves out the algorithm.
            let id =
                Digest::from_hex(text.trim()).map_or_else(|| Digest::parse(text.trim()), Ok)?;
            return Ok(Stored { engine, name, id });
        }
        Err(if failures.is_empty() {
            Error::NoEngine
        } else {
            Error::NotFound(failures.join(", and "))
        })
    }

    pub fn export(&self, path: &Path, progress: Progress<'_>) -> Result<(), Error> {
        let engine = self.engine;
        // Without a tag, Docker would save every tag of the name.
        let has_tag = self.name.rsplit('/').next().is_some_and(|last| last.contains(':'));
        let mut command = Command::new(engine);
        command.args(["save", "--", if has_tag { self.name } else { self.id.hex() }]);
        let failure = run(&mut command, path, progress, &format!("exporting it from {engine}"));
        match failure.map_err(Error::writing(path))? {
            Some(message) => Err(Error::Export { engine, message }),
            None => Ok(()),
        }
    }
}
