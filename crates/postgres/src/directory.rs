//! The temporary directory of a private server, and the watchdog that removes both.

use std::fs::{self, DirBuilder, File, Permissions};
use std::os::fd::AsFd as _;
use std::os::unix::fs::{
    DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _, chown,
};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::{env, io};

use nix::unistd::geteuid;

use crate::programs::Programs;
use crate::random;
use crate::url::{DEFAULT_PORT, socket};

/// Stops its process group when its input ends, which also happens when this process is killed.
/// After SIGQUIT, PostgreSQL ends its sessions, and removes its shared memory and its PID file.
const WATCHDOG: &str = r#"trap '' INT TERM HUP QUIT
PATH=$PATH:/usr/bin:/bin
read -r line
round=0
while kill -QUIT 0; [ -e "$1/data/postmaster.pid" ] && [ $((round += 1)) -lt 300 ]; do
    sleep 0.02
done
eval "$2"
kill -9 0"#;
/// Removes the directory `$1`. A server that was killed leaves a System V segment, whose key and ID
/// are in line 7 of its PID file. After a reboot, another segment may have that ID.
const REMOVE: &str = r#"for file in "$1"/*/postmaster.pid; do
    sed -n 7p "$file" | {
        read -r key id && ipcs -m | grep -q "^$(printf 0x%08x "$key" | sed s/xffffffff/x/) $id " &&
            ipcrm -m "$id"
    }
done
rm -rf "$1" || { sleep 1; rm -rf "$1"; }"#;
const PREFIX: &str = "seedlog-postgres-";
const DATA: &str = "data";
/// The longest parent with which the socket's path fits in the 103 bytes that macOS allows.
const MAX_PARENT: usize = 49;

pub struct Directory {
    pub path: PathBuf,
    /// Holds the databases and the socket. Only the server's user can enter it.
    pub data: PathBuf,
    watchdog: Child,
    /// Locked while the run is alive.
    handle: File,
}

impl Directory {
    pub fn create(programs: &Programs) -> Result<Directory, String> {
        let name = format!("{PREFIX}{}", random::id()?);
        let mut reason = "no directory is accessible".to_owned();
        for parent in [env::temp_dir(), "/tmp".into(), "/var/tmp".into()] {
            // PostgreSQL and psql read the path as a list.
            let fits = |text: &str| text.len() <= MAX_PARENT && !text.contains([',', '"']);
            let fits = parent.is_absolute() && parent.to_str().is_some_and(fits);
            if fits && programs.can_enter(&parent) {
                remove_abandoned(&parent, programs);
                match Directory::create_at(parent.join(&name), programs) {
                    Ok(directory) => return Ok(directory),
                    Err(error) => reason = format!("{}: {error}", parent.display()),
                }
            }
        }
        Err(format!(
            "cannot create a directory for PostgreSQL: {reason}; set TMPDIR to a short, writable \
            path that all users can enter"
        ))
    }

    fn create_at(path: PathBuf, programs: &Programs) -> io::Result<Directory> {
        DirBuilder::new().mode(0o700).create(&path)?;
        let handle = File::open(&path)?;
        let mut command = Command::new("/bin/sh");
        command.args(["-c", WATCHDOG, "sh"]).arg(&path).arg(REMOVE).process_group(0);
        command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        let watchdog = command.spawn()?;
        let directory = Directory { data: path.join(DATA), path, watchdog, handle };
        directory.handle.lock()?;
        DirBuilder::new().mode(0o700).create(&directory.data)?;
        if let Some(user) = &programs.user {
            chown(&directory.data, Some(user.uid.as_raw()), Some(user.gid.as_raw()))?;
            directory.handle.set_permissions(Permissions::from_mode(0o711))?;
        }
        Ok(directory)
    }

    /// Makes the watchdog stop the process of a command.
    pub fn supervise(&self, command: &mut Command) {
        command.process_group(self.watchdog.id().cast_signed());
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
    }
}

/// Creates an empty file that other users cannot read.
pub fn create_private_file(path: &Path) -> io::Result<File> {
    File::options().write(true).create(true).truncate(true).mode(0o600).open(path)
}

/// Cleans up after the runs of this user that were killed together with their watchdogs.
fn remove_abandoned(parent: &Path, programs: &Programs) {
    let is_id = |id: &str| id.len() == 16 && id.bytes().all(|byte| byte.is_ascii_hexdigit());
    for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
        let data = entry.path().join(DATA);
        // A run takes the lock before it creates `data`.
        if entry.file_name().to_string_lossy().strip_prefix(PREFIX).is_some_and(is_id)
            && entry.metadata().is_ok_and(|it| it.is_dir() && it.uid() == geteuid().as_raw())
            && data.exists()
            && File::open(entry.path()).is_ok_and(|handle| handle.try_lock().is_ok())
        {
            // If nothing listens, the PID in the directory may belong to another process by now.
            if UnixStream::connect(socket(&data, DEFAULT_PORT)).is_ok() {
                let arguments = ["stop", "--mode=immediate", "--timeout=6"];
                let _ = programs.server("pg_ctl", &data).args(arguments).status();
            }
            let _ = Command::new("/bin/sh").args(["-c", REMOVE, "sh"]).arg(entry.path()).output();
        }
    }
}
