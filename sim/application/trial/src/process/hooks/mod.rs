//! Loads code into an instance, so that it can record its lines, print its stacks or accept a
//! debugger.

mod probes;

use std::fs;
use std::path::Path;
use std::process::Command;

use seedlog_judge::trial::Runtime;
use seedlog_lines::Probes;

use super::{Parameters, ProcessError, port};

const PYTHON_HOOK: &str = "sitecustomize.py";
const NODE_HOOK: &str = "preload.cjs";

/// The loopback ports on which the debug agents of an instance listen. A command may run programs
/// of several runtimes.
#[derive(Clone, Copy)]
pub struct AgentPorts {
    jvm: u16,
    node: u16,
    python: u16,
}

impl AgentPorts {
    pub fn choose() -> Result<AgentPorts, ProcessError> {
        Ok(AgentPorts { jvm: port::free()?, node: port::free()?, python: port::free()? })
    }

    pub const fn of(self, runtime: Runtime) -> Option<u16> {
        match runtime {
            Runtime::Jvm => Some(self.jvm),
            Runtime::Node => Some(self.node),
            Runtime::Python => Some(self.python),
            Runtime::Go => None,
        }
    }

    pub fn contains(self, port: u16) -> bool {
        [self.jvm, self.node, self.python].contains(&port)
    }
}

/// What an instance gets. Any variable can change a trial, so each is set only if it is needed.
#[derive(Clone, Default)]
pub struct Hooks {
    /// Whether Python prints its threads at SIGABRT.
    pub has_fault_handler: bool,
    /// Whether these runtimes print their threads and their asynchronous work at a signal.
    pub traces_python: bool,
    pub traces_node: bool,
    pub agents: Option<AgentPorts>,
    pub probes: Option<Probes>,
    /// The index of its process.
    pub process: usize,
}

fn write(directory: &Path, name: &str, text: &[u8]) -> Result<(), ProcessError> {
    let path = directory.join(name);
    if path.exists() {
        return Ok(());
    }
    let written = fs::create_dir_all(directory).and_then(|()| fs::write(&path, text));
    written.map_err(|source| ProcessError::Write { path, source })
}

impl Parameters {
    fn prepend(&self, command: &mut Command, name: &str, first: &str, separator: char) {
        match self.variable_of(command, name).filter(|value| !value.is_empty()) {
            Some(value) => command.env(name, format!("{first}{separator}{value}")),
            None => command.env(name, first),
        };
    }

    pub(super) fn export_hooks(&self, command: &mut Command) -> Result<(), ProcessError> {
        let Hooks { has_fault_handler, traces_python, traces_node, agents, ref probes, .. } =
            self.hooks;
        // A container sees the directory of the trial.
        let directory = &self.temporary.with_file_name("hooks");
        if has_fault_handler {
            command.env("PYTHONFAULTHANDLER", "1");
        }
        if traces_python {
            command.env("SEEDLOG_PYTHON_STACKS", "1");
        }
        probes.iter().try_for_each(|probes| self.export_probes(command, directory, probes))?;
        if traces_python || agents.is_some() || probes.is_some() {
            write(directory, PYTHON_HOOK, include_bytes!("sitecustomize.py"))?;
            self.prepend(command, "PYTHONPATH", &directory.display().to_string(), ':');
        }
        if traces_node || agents.is_some() {
            write(directory, NODE_HOOK, include_bytes!("preload.cjs"))?;
            let option = format!("--require {:?}", directory.join(NODE_HOOK));
            self.prepend(command, "NODE_OPTIONS", &option, ' ');
        }
        if let Some(AgentPorts { jvm, node, python }) = agents {
            let agent = "-agentlib:jdwp=transport=dt_socket,server=y,suspend=n,quiet=y";
            let option = format!("{agent},address=127.0.0.1:{jvm}");
            self.prepend(command, "JAVA_TOOL_OPTIONS", &option, ' ');
            command.env("SEEDLOG_NODE_PORT", node.to_string());
            command.env("SEEDLOG_PYTHON_PORT", python.to_string());
            command.env("PYDEVD_DISABLE_FILE_VALIDATION", "1");
        }
        Ok(())
    }
}
