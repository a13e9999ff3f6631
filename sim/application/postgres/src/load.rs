//! Loads a SQL file into a private server with `psql`.

use std::fs::File;
use std::io::{self, Write as _};
use std::path::Path;
use std::process::{Child, ExitStatus};
use std::thread;
use std::time::Duration;

use seedlog_supervisor::Directory;

use crate::error::ServerError;
use crate::programs::Programs;
use crate::url::DEFAULT_PORT;

const POLL_INTERVAL: Duration = Duration::from_millis(5);
const INPUT: &str = "psql.in";
const OUTPUT: &str = "psql.out";
const ERRORS: &str = "psql.err";

/// Runs `sql`, which is the content of `file`, and returns the database in which it ends.
pub fn load(
    programs: &Programs,
    directory: &Directory,
    sql: &[u8],
    file: &Path,
    is_interrupted: fn() -> bool,
) -> Result<String, ServerError> {
    let status = spawn(programs, directory, sql, file)
        .and_then(|psql| wait(psql, is_interrupted))
        .map_err(|error| ServerError::Psql { file: file.into(), source: error })?;
    match directory.read_file(OUTPUT).lines().next_back() {
        Some(database) if status.success() => Ok(database.to_owned()),
        _ => Err(explain(&directory.read_file(ERRORS), file)),
    }
}

fn spawn(programs: &Programs, directory: &Directory, sql: &[u8], file: &Path) -> io::Result<Child> {
    directory.create_file(INPUT)?.write_all(sql)?;
    let mut command = programs.client("psql");
    command.args(["-X", "--quiet", "--no-password", "--username=postgres", "--dbname=postgres"]);
    command.arg("--host").arg(&directory.data).arg(format!("--port={DEFAULT_PORT}"));
    command.args(["--set=ON_ERROR_STOP=1", "--output=/dev/null", "--file=-"]);
    command.args(["-c", "COMMIT", "-c", r"\echo", "-c", r"\echo :DBNAME"]);
    if let Some(parent) = file.parent().filter(|parent| parent.is_dir()) {
        command.current_dir(parent);
    }
    command.env("PGCLIENTENCODING", "UTF8").stdin(File::open(directory.path.join(INPUT))?);
    command.stdout(directory.create_file(OUTPUT)?).stderr(directory.create_file(ERRORS)?).spawn()
}

fn wait(mut psql: Child, is_interrupted: fn() -> bool) -> io::Result<ExitStatus> {
    loop {
        if let Some(status) = psql.try_wait()? {
            return Ok(status);
        }
        if is_interrupted() {
            psql.kill()?;
        }
        thread::sleep(POLL_INTERVAL);
    }
}

/// Rewrites the last error of `psql` as `file:line: message; fix`.
pub fn explain(errors: &str, file: &Path) -> ServerError {
    let error = errors.lines().rev().find_map(|line| {
        let line = line.strip_prefix("psql:")?;
        [": ERROR:  ", ": FATAL:  ", ": error: "].iter().find_map(|level| line.split_once(level))
    });
    let last = errors.lines().next_back().unwrap_or("psql failed without a message");
    let (location, message) = error.unwrap_or(("<stdin>", last));
    // An error of `\connect` has two levels.
    let location = location.split(": error: ").next().unwrap_or(location);
    let location = match location.strip_prefix("<stdin>") {
        Some(line) => format!("{}{line}", file.display()),
        None => file.with_file_name(location).display().to_string(),
    };
    let fix = match message
        .strip_suffix(" does not exist")
        .and_then(|object| object.split_once(' '))
    {
        Some(("role", role)) => &format!(
            "; add `CREATE ROLE {role};` at the top, or dump with `pg_dump --no-owner --no-acl`"
        ),
        Some(("tablespace", _)) => "; dump with `pg_dump --no-tablespaces`",
        Some(("database", name)) => &format!("; add `CREATE DATABASE {name};` at the top"),
        _ if message.contains("extension control file")
            || message.starts_with("extension ") && message.ends_with(" is not available") =>
        {
            "; install the extension, or pass the URL of a server that has it"
        }
        _ if message.starts_with("unrecognized configuration parameter")
            || message.starts_with(r"invalid command \restrict") =>
        {
            "; remove the line, or set SEEDLOG_POSTGRES_BIN to a newer PostgreSQL"
        }
        _ if message.starts_with("invalid locale name") || message.starts_with("invalid LC_") => {
            "; remove the locale from the line, or dump one database with `pg_dump` without -C"
        }
        _ => "",
    };
    ServerError::Statement { location, message: message.into(), hint: fix.into() }
}
