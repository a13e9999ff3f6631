//! The temporary directory of a private server, and the watchdog that removes both.

use std::fs::{self, DirBuilder, File, Permissions};
use std::os::fd::AsFd as _;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, PermissionsExt as _, chown};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::{env, io};

use nix::unistd::{User, geteuid};
use seedlog_clock::Clock;

use crate::{ServerProcess, create_private_file, random_id};

/// Waits for the end of the input, which also comes when the writing process is killed.
const AWAIT_END: &str = "trap '' INT TERM HUP QUIT
PATH=$PATH:/usr/bin:/bin
read -r line";
const KILL_GROUP: &str = "kill -9 0";
const REMOVE: &str = r#"rm -rf "$1" || { sleep 1; rm -rf "$1"; }"#;
const DATA: &str = "data";
/// The longest parent with which a socket's path fits in the 103 bytes that macOS allows.
const MAX_PARENT: usize = 49;

/// What a server needs besides SIGKILL and the removal of its files. In the shell scripts, `$1` is
/// the directory.
#[derive(Clone, Copy, Default)]
#[non_exhaustive]
pub struct Cleanup<'a> {
    /// Runs in the process group of the servers.
    pub before_kill: &'a str,
    pub before_removal: &'a str,
    /// Gets the data directory of an earlier run that was killed together with its watchdog.
    pub stop_abandoned: Option<&'a dyn Fn(&Path)>,
}

pub struct Directory {
    pub path: PathBuf,
    /// A subdirectory that is empty at first. Only the server's user can enter it.
    pub data: PathBuf,
    /// Leads the process group of the servers, and kills it.
    watchdog: Child,
    /// Removes the directory when the watchdog has ended.
    remover: Child,
    /// Locked while the run is alive.
    handle: File,
}

impl Directory {
    /// Creates `seedlog-NAME-ID` for servers that run as this user.
    pub fn create(name: &str) -> io::Result<Directory> {
        Directory::create_for(name, None, Cleanup::default())
    }

    /// Creates a directory for servers that may run as another user.
    pub fn create_for(
        name: &str,
        user: Option<&User>,
        cleanup: Cleanup<'_>,
    ) -> io::Result<Directory> {
        let prefix = format!("seedlog-{name}-");
        let id = random_id()?;
        let mut reason = "no directory is accessible".to_owned();
        for parent in [env::temp_dir(), "/tmp".into(), "/var/tmp".into()] {
            if is_suitable(&parent) && user.is_none_or(|user| can_enter(user, &parent)) {
                remove_abandoned(&parent, &prefix, cleanup);
                match Directory::create_at(parent.join(format!("{prefix}{id}")), user, cleanup) {
                    Ok(directory) => return Ok(directory),
                    Err(error) => reason = format!("{}: {error}", parent.display()),
                }
            }
        }
        Err(io::Error::other(format!(
            "cannot create a directory for the server: {reason}; set TMPDIR to a short, writable \
            path that all users can enter"
        )))
    }

    fn create_at(
        path: PathBuf,
        user: Option<&User>,
        cleanup: Cleanup<'_>,
    ) -> io::Result<Directory> {
        DirBuilder::new().mode(0o700).create(&path)?;
        let handle = File::open(&path)?;
        let (reader, writer) = io::pipe()?;
        let _spawning = crate::lock_spawning();
        let remover = waiting_shell(&path, cleanup.before_removal, REMOVE).stdin(reader).spawn()?;
        let watchdog = waiting_shell(&path, cleanup.before_kill, KILL_GROUP)
            .stdin(Stdio::piped())
            .stdout(writer)
            .spawn()?;
        let directory = Directory { data: path.join(DATA), path, watchdog, remover, handle };
        directory.handle.lock()?;
        DirBuilder::new().mode(0o700).create(&directory.data)?;
        if let Some(user) = user {
            chown(&directory.data, Some(user.uid.as_raw()), Some(user.gid.as_raw()))?;
            directory.handle.set_permissions(Permissions::from_mode(0o711))?;
        }
        Ok(directory)
    }

    /// Makes the watchdog stop the process of a command. Ctrl-C does not reach that process.
    pub fn supervise(&self, command: &mut Command) {
        // A scheduled trial is in another session, and stops its servers by itself.
        if !seedlog_clock::is_scheduled() {
            command.process_group(self.watchdog.id().cast_signed());
        }
    }

    /// Starts a supervised server whose output goes to a new file.
    pub fn start(
        &self,
        command: &mut Command,
        log: &Path,
        clock: &Clock,
    ) -> io::Result<ServerProcess> {
        let log = create_private_file(log)?;
        self.supervise(command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log));
        let _spawning = crate::lock_spawning();
        Ok(ServerProcess::new(clock.spawn_server(command)?, clock))
    }

    /// Returns a descriptor that delays the watchdog for as long as a process has it open.
    pub fn delay_watchdog(&self) -> io::Result<Stdio> {
        let pipe = self.watchdog.stdin.as_ref().ok_or(io::ErrorKind::BrokenPipe)?;
        Ok(pipe.as_fd().try_clone_to_owned()?.into())
    }

    pub fn create_file(&self, name: &str) -> io::Result<File> {
        create_private_file(&self.path.join(name))
    }

    pub fn read_file(&self, name: &str) -> String {
        String::from_utf8_lossy(&fs::read(self.path.join(name)).unwrap_or_default()).into_owned()
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        // `wait` closes the watchdog's input.
        let _ = self.watchdog.wait();
        let _ = self.remover.wait();
    }
}

/// Prepares a shell that runs two scripts when its input ends.
fn waiting_shell(directory: &Path, first: &str, second: &str) -> Command {
    let mut command = Command::new("/bin/sh");
    command.args(["-c", &[AWAIT_END, first, second].join("\n"), "sh"]).arg(directory);
    command.process_group(0).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    command
}

fn is_suitable(parent: &Path) -> bool {
    // Servers read some paths as lists.
    let fits = |text: &str| text.len() <= MAX_PARENT && !text.contains([',', '"', ':']);
    parent.is_absolute() && parent.to_str().is_some_and(fits)
}

fn can_enter(user: &User, directory: &Path) -> bool {
    let mut command = Command::new("/bin/sh");
    command.uid(user.uid.as_raw()).gid(user.gid.as_raw());
    command.args(["-c", r#"cd "$0""#]).arg(directory);
    command.output().is_ok_and(|output| output.status.success())
}

/// Cleans up after the runs of this user that were killed together with their watchdogs.
fn remove_abandoned(parent: &Path, prefix: &str, cleanup: Cleanup<'_>) {
    let is_id = |id: &str| id.len() == 16 && id.bytes().all(|byte| byte.is_ascii_hexdigit());
    for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
        let data = entry.path().join(DATA);
        // A run takes the lock before it creates `data`.
        if entry.file_name().to_string_lossy().strip_prefix(prefix).is_some_and(is_id)
            && entry.metadata().is_ok_and(|file| file.is_dir() && file.uid() == geteuid().as_raw())
            && data.exists()
            && File::open(entry.path()).is_ok_and(|handle| handle.try_lock().is_ok())
        {
            if let Some(stop) = cleanup.stop_abandoned {
                stop(&data);
            }
            let _ = waiting_shell(&entry.path(), cleanup.before_removal, REMOVE).status();
        }
    }
}
