//! Runs a JavaScript file with initial data in the MongoDB shell.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{fs, io};

use seedlog_clock::Clock;
use seedlog_supervisor::{Directory, ServerProcess, Startup, find_program};

use super::catalog::DEFAULT_DATABASE;
use super::file::FORMAT;
use super::server::{PROGRAM_VARIABLE, SOCKET};
use crate::error::{StoreError, StoreErrorKind};
use crate::store::{Settings, url_encoded};

const LOG: &str = "mongosh.log";
/// Without these, the shell contacts its vendor.
const SHELL_SETTINGS: &str =
    r#"{"enableTelemetry":false,"updateURL":"","snippetIndexSourceURLs":""}"#;
/// The number of lines of the shell's output that an error has.
const MAX_LINES: usize = 10;

pub struct Script {
    shell: PathBuf,
    path: PathBuf,
    text: String,
    is_interrupted: fn() -> bool,
}

impl Script {
    pub fn new(path: &Path, text: &str, settings: &Settings) -> Result<Script, StoreError> {
        let connection = text.lines().position(opens_connection);
        if let Some(index) = connection.filter(|_| !settings.allows_remote) {
            let message = format!("{}:{}: connects to another server", path.display(), index + 1);
            return Err(StoreError::new(StoreErrorKind::InitialData, message)
                .with_hint("use db.getSiblingDB(NAME) instead, or pass --allow-remote"));
        }
        let shell = find_program(PROGRAM_VARIABLE, &["mongosh"])
            .or_else(|| find_program("SEEDLOG_MONGOSH_BIN", &["mongosh"]))
            .ok_or_else(|| {
                let message = format!("{}: a script needs mongosh", path.display());
                StoreError::new(StoreErrorKind::NotInstalled, message)
                    .with_hint(format!("add it to PATH, or use a .json file and {FORMAT}"))
            })?;
        let text = Vec::from_iter(text.lines().map(as_javascript)).join("\n");
        Ok(Script { shell, path: path.into(), text, is_interrupted: settings.is_interrupted })
    }

    pub fn run(&self, directory: &Directory) -> Result<(), StoreError> {
        let message = format!("{}: mongosh failed", self.path.display());
        let failure = StoreError::new(StoreErrorKind::InitialData, message);
        match self.run_shell(directory) {
            Ok(Startup::Exited(status)) if status.success() => Ok(()),
            Ok(_) => {
                let log = directory.read_file(LOG);
                let lines = Vec::from_iter(log.lines());
                Err(failure.with_source(lines[lines.len().saturating_sub(MAX_LINES)..].join(" ")))
            }
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {
                Err(StoreError::interrupted())
            }
            Err(error) => Err(failure.with_source(error)),
        }
    }

    fn run_shell(&self, directory: &Directory) -> io::Result<Startup> {
        let settings = directory.path.join(".mongodb/mongosh");
        fs::create_dir_all(&settings)?;
        fs::write(settings.join("config"), SHELL_SETTINGS)?;
        let copy = directory.path.join("script.js");
        fs::write(&copy, &self.text)?;
        let socket = url_encoded(&directory.data.join(SOCKET).to_string_lossy());
        let uri = format!("mongodb://{socket}/{DEFAULT_DATABASE}?directConnection=true");
        let log = directory.create_file(LOG)?;
        let mut command = Command::new(&self.shell);
        command.args([&uri, "--quiet", "--norc", "--file"]).arg(copy).env("HOME", &directory.path);
        if let Some(parent) = self.path.parent().filter(|parent| parent.is_dir()) {
            command.current_dir(parent);
        }
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        directory.supervise(&mut command);
        let mut process = ServerProcess::new(command.spawn()?.into(), &Clock::real());
        process.wait_until(|| false, self.is_interrupted)
    }
}

/// Finds `connect(...)` and `Mongo(...)`, whose default is the user's own server.
fn opens_connection(line: &str) -> bool {
    let mut words = line.split_inclusive(|character: char| !character.is_alphanumeric());
    !line.trim_start().starts_with("//") && words.any(|word| matches!(word, "connect(" | "Mongo("))
}

/// Converts `use NAME`, which the shell accepts only at its prompt.
fn as_javascript(line: &str) -> String {
    let name = line.trim().trim_end_matches(';').strip_prefix("use ");
    match name.filter(|name| !name.contains([' ', '('])) {
        Some(name) => format!("db = db.getSiblingDB({name:?});"),
        None => line.into(),
    }
}
