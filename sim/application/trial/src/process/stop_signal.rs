//! Sends the stop signal to a container, and finds the process that would keep it.

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::Group;
use super::descendants::Process;

const SHELLS: [&str; 6] = ["sh", "ash", "bash", "dash", "ksh", "zsh"];
const INIT_PROGRAMS: [&str; 5] = ["tini", "tini-static", "dumb-init", "docker-init", "catatonit"];

/// A shell that waits for the application.
pub struct Shell {
    pub program: String,
    children: Vec<Pid>,
}

impl Shell {
    /// Returns whether any child still ran.
    pub fn signal_children(&self, signal: Signal) -> bool {
        self.children.iter().filter(|child| kill(**child, signal).is_ok()).count() > 0
    }
}

impl Group<'_> {
    /// Sends a signal to PID 1, which the kernel protects from one without a handler. Behind an
    /// init program, it would not be PID 1. Returns whether it still ran.
    pub fn signal_init(&self, signal: Signal, has_init: bool) -> bool {
        self.first_process().is_some_and(|process| {
            let is_fatal = has_init && !process.survives(signal);
            kill(process.id, if is_fatal { Signal::SIGKILL } else { signal }).is_ok()
        })
    }

    /// Returns the program of PID 1, if there are other processes.
    pub fn parent_program(&self) -> Option<String> {
        self.first_process().filter(|_| self.processes().len() > 1)?.program()
    }

    /// Returns the innermost such shell that has only shells and init programs above it.
    pub fn shell_without_handler(&self, signal: Signal) -> Option<Shell> {
        let processes = self.processes();
        let mut found = None;
        let mut next = self.first_process();
        while let Some(process) = next.take() {
            let program = process.program()?;
            let children = processes.iter().filter(|child| child.parent == process.id);
            let children = Vec::from_iter(children.map(|child| child.id));
            let is_shell = SHELLS.contains(&program.as_str());
            if let [only] = children[..]
                && (is_shell || INIT_PROGRAMS.contains(&program.as_str()))
            {
                next = Process::read(only);
            }
            if is_shell && !children.is_empty() && !process.survives(signal) {
                found = Some(Shell { program, children });
            }
        }
        found
    }
}
