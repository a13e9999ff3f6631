//! The temporary directory of a private server, whose shared memory has to be removed too.

use std::io;
use std::os::unix::net::UnixStream;
use std::path::Path;

use seedlog_supervisor::{Cleanup, Directory};

use crate::programs::Programs;
use crate::url::{DEFAULT_PORT, socket};

/// After SIGQUIT, PostgreSQL ends its sessions, and removes its shared memory and its PID file.
const STOP: &str = r#"round=0
while kill -QUIT 0; [ -e "$1/data/postmaster.pid" ] && [ $((round += 1)) -lt 300 ]; do
    sleep 0.02
done"#;
/// A server that was killed leaves a System V segment, whose key and ID are in line 7 of its PID
/// file. After a reboot, another segment may have that ID.
const REMOVE_SEGMENTS: &str = r#"for file in "$1"/*/postmaster.pid; do
    sed -n 7p "$file" | {
        read -r key id && ipcs -m | grep -q "^$(printf 0x%08x "$key" | sed s/xffffffff/x/) $id " &&
            ipcrm -m "$id"
    }
done"#;

pub fn create(programs: &Programs) -> io::Result<Directory> {
    let stop_abandoned = |data: &Path| {
        // If nothing listens, the PID in the directory may belong to another process by now.
        if UnixStream::connect(socket(data, DEFAULT_PORT)).is_ok() {
            let arguments = ["stop", "--mode=immediate", "--timeout=6"];
            let _ = programs.server("pg_ctl", data).args(arguments).status();
        }
    };
    let mut cleanup = Cleanup::default();
    cleanup.before_kill = STOP;
    cleanup.before_removal = REMOVE_SEGMENTS;
    cleanup.stop_abandoned = Some(&stop_abandoned);
    Directory::create_for("postgres", programs.user.as_ref(), cleanup)
}
