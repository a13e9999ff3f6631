//! Makes a process print the stacks of its threads, with the means of its runtime.

use std::fs::{self, File};
use std::io::Read as _;
use std::process::Command;

use nix::sys::resource::{Resource, getrlimit, setrlimit};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::Group;

/// The type and the name of the ELF note with Go's build ID, which is near the start of a program.
const GO_NOTE: &[u8] = b"\x04\0\0\0Go\0\0";
const HEADER_BYTES: u64 = 64 << 10;

/// Returns the signal at which a process prints its stacks. Only a JVM continues after it.
fn signal_for(process: Pid) -> Option<Signal> {
    let link = format!("/proc/{process}/exe");
    let program = fs::read_link(&link).ok()?;
    let name = program.file_name()?.to_str()?;
    if name == "java" {
        return Some(Signal::SIGQUIT);
    } else if name.starts_with("python") {
        return Some(Signal::SIGABRT);
    }
    let mut header = Vec::new();
    File::open(link).ok()?.take(HEADER_BYTES).read_to_end(&mut header).ok()?;
    header.windows(GO_NOTE.len()).any(|bytes| bytes == GO_NOTE).then_some(Signal::SIGABRT)
}

/// Lets a command print its stacks at SIGABRT, and keeps that signal from leaving a core file.
pub fn prepare(command: &mut Command) {
    command.env("PYTHONFAULTHANDLER", "1");
    if let Ok((_, hard)) = getrlimit(Resource::RLIMIT_CORE) {
        let _ = setrlimit(Resource::RLIMIT_CORE, 0, hard);
    }
}

impl Group<'_> {
    pub fn can_dump_threads(&self) -> bool {
        self.processes().iter().any(|process| signal_for(process.id).is_some())
    }

    pub fn dump_threads(&self) {
        for process in self.processes() {
            let _ = kill(process.id, signal_for(process.id));
        }
    }
}
