//! Makes a process print the stacks of its threads, with the means of its runtime.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::Read as _;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use seedlog::collections::CollectTree as _;
use seedlog_judge::trial::Runtime;

use super::Group;
use super::descendants::{Process, is_in_signal_sets};

/// The type and the name of the ELF note with Go's build ID, which is near the start of a program.
const GO_NOTE: &[u8] = b"\x04\0\0\0Go\0\0";
const HEADER_BYTES: u64 = 64 << 10;
/// The `hooks` handle it.
const HOOK_SIGNAL: Signal = Signal::SIGVTALRM;

fn runtime_of(process: Pid) -> Option<Runtime> {
    let link = format!("/proc/{process}/exe");
    let program = fs::read_link(&link).ok()?;
    match program.file_name()?.to_str()? {
        "java" => return Some(Runtime::Jvm),
        "node" | "nodejs" => return Some(Runtime::Node),
        name if name.starts_with("python") => return Some(Runtime::Python),
        _ => {}
    }
    let mut header = Vec::new();
    File::open(link).ok()?.take(HEADER_BYTES).read_to_end(&mut header).ok()?;
    header.windows(GO_NOTE.len()).any(|bytes| bytes == GO_NOTE).then_some(Runtime::Go)
}

/// Returns the ID of a thread in its own PID namespace, if it belongs to a process.
fn inner_id(process: Pid, thread: Pid) -> Option<u32> {
    let status = fs::read_to_string(format!("/proc/{process}/task/{thread}/status")).ok()?;
    let ids = status.lines().find_map(|line| line.strip_prefix("NSpid:"))?;
    ids.split_whitespace().next_back()?.parse().ok()
}

impl Group<'_> {
    pub fn runtimes(&self) -> BTreeSet<Runtime> {
        self.processes().iter().filter_map(|process| runtime_of(process.id)).collect_tree()
    }

    /// Go and a Python without the hook end with this. Python marks the thread `current`, which
    /// takes the signal. Returns the ID by which its process knows that thread.
    pub fn dump_threads(&self, current: Option<Pid>) -> Option<u32> {
        let mut found = None;
        for Process { id, .. } in self.processes() {
            let own_id = current.and_then(|thread| inner_id(id, thread));
            found = found.or(own_id);
            let has_hook = is_in_signal_sets(id, HOOK_SIGNAL, &["SigCgt"]);
            let thread = current.filter(|_| own_id.is_some()).unwrap_or(id);
            let _ = match runtime_of(id) {
                Some(Runtime::Jvm) => kill(id, Signal::SIGQUIT),
                Some(Runtime::Python | Runtime::Node) if has_hook => kill(thread, HOOK_SIGNAL),
                Some(Runtime::Python | Runtime::Go) => kill(thread, Signal::SIGABRT),
                Some(Runtime::Node) | None => Ok(()),
            };
        }
        found
    }
}
