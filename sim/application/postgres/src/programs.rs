//! Finds the installed PostgreSQL programs.

use std::os::unix::process::CommandExt as _;
use std::path::{self, Path, PathBuf};
use std::process::{Command, Stdio};
use std::{env, fs};

use nix::unistd::{User, geteuid};

use crate::VARIABLE;
use crate::client::Error;
use crate::error::ServerError;

/// The directories of the common packages, without the version at the end.
const PREFIXES: [&str; 7] = [
    "/usr/lib/postgresql/",
    "/usr/pgsql-",
    "/usr/local/pgsql",
    "/opt/homebrew/opt/postgresql",
    "/usr/local/opt/postgresql",
    "/home/linuxbrew/.linuxbrew/opt/postgresql",
    "/Applications/Postgres.app/Contents/Versions/",
];

#[derive(Clone)]
pub struct Programs {
    directory: PathBuf,
    /// The user that runs the server if this process is root, which PostgreSQL refuses.
    pub user: Option<User>,
}

impl Programs {
    pub fn find() -> Result<Programs, ServerError> {
        let directory = match env::var_os(VARIABLE).and_then(|path| path::absolute(path).ok()) {
            Some(directory) if is_complete(&directory) => directory,
            Some(directory) => {
                return Err(ServerError::IncompleteInstallation { directory });
            }
            None => on_path()
                .or_else(from_pg_config)
                .or_else(from_package)
                .ok_or(ServerError::NotInstalled)?,
        };
        let user = geteuid().is_root().then(|| {
            let user = ["postgres", "nobody"].iter().find_map(|name| User::from_name(name).ok()?);
            user.ok_or(ServerError::Root)
        });
        Ok(Programs { directory, user: user.transpose()? })
    }

    /// Prepares a program that neither the caller's settings nor Ctrl-C affect.
    pub fn client(&self, name: &str) -> Command {
        let mut command = Command::new(self.directory.join(name));
        for (name, _) in env::vars_os() {
            if name.as_encoded_bytes().starts_with(b"PG") {
                command.env_remove(name);
            }
        }
        command.env("LC_ALL", "C").env("TZ", "UTC").process_group(0);
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        command
    }

    /// Prepares a program that works on a data directory.
    pub fn server(&self, name: &str, data: &Path) -> Command {
        let mut command = self.client(name);
        self.switch_user(&mut command).current_dir("/").arg("-D").arg(data);
        command
    }

    fn switch_user<'a>(&self, command: &'a mut Command) -> &'a mut Command {
        match &self.user {
            Some(user) => command.uid(user.uid.as_raw()).gid(user.gid.as_raw()),
            None => command,
        }
    }

    /// Describes a failure to start the server.
    pub fn failure(&self, source: impl Into<Error>) -> ServerError {
        let user = self.user.as_ref().map(|user| user.name.clone());
        ServerError::Start { directory: self.directory.clone(), user, source: source.into() }
    }
}

fn is_complete(directory: &Path) -> bool {
    ["initdb", "pg_ctl", "postgres", "psql"].iter().all(|name| directory.join(name).is_file())
}

fn on_path() -> Option<PathBuf> {
    env::split_paths(&env::var_os("PATH")?)
        .flat_map(|directory| ["initdb", "postgres", "psql"].map(|name| directory.join(name)))
        .filter_map(|program| Some(program.canonicalize().ok()?.parent()?.to_owned()))
        .find(|directory| is_complete(directory))
}

fn from_pg_config() -> Option<PathBuf> {
    let output = Command::new("pg_config").arg("--bindir").output().ok()?;
    let directory = PathBuf::from(str::from_utf8(&output.stdout).ok()?.trim());
    (directory.is_absolute() && is_complete(&directory)).then_some(directory)
}

/// Returns the newest version under [`PREFIXES`].
fn from_package() -> Option<PathBuf> {
    let directories = PREFIXES.iter().filter_map(|prefix| {
        let entries = fs::read_dir(prefix.rsplit_once('/')?.0).ok()?.flatten();
        let paths = entries.map(|entry| entry.path().join("bin"));
        Some(paths.filter(move |path| path.to_string_lossy().starts_with(prefix)))
    });
    directories.flatten().filter(|path| is_complete(path)).max_by_key(|path| {
        path.to_str()?.split(|c: char| !c.is_ascii_digit()).find_map(|n| n.parse::<u32>().ok())
    })
}
