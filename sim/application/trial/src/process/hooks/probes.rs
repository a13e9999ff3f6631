//! Loads the probes that record an application's lines, and reads their logs.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::process::Command;

use seedlog::time::Instant;
use seedlog_judge::lines::Lines;
use seedlog_lines::{JAVA_AGENT, NODE_PROBES, PROBE_DIRECTORY, PROBE_FILES, Probes, log};
use seedlog_scheduler::LINES_VARIABLE;

use super::write;
use crate::process::environment::java_path;
use crate::process::{Parameters, ProcessError};

const PYTHON_PACKAGES: &str = "python-packages";
const JVM_PACKAGES: &str = "jvm-packages";
/// G1's refinement thread spins on the lock of the heap while another thread holds it. The agent
/// makes that likelier, and under the scheduler, the owner cannot run meanwhile.
const NO_REFINEMENT_THREAD: &str = "-XX:G1ConcRefinementThreads=0";

/// Reads a log. One that was mapped into memory continues with zeros.
fn read_log(path: &Path) -> io::Result<String> {
    let mut bytes = Vec::new();
    BufReader::new(File::open(path)?).read_until(0, &mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

impl Parameters {
    fn log_directory(&self, process: usize) -> PathBuf {
        self.temporary.with_file_name(PROBE_DIRECTORY).join(process.to_string())
    }

    /// Exports the probes of all runtimes, because a command does not show which it will start.
    /// Python finds its own through `sitecustomize.py`.
    pub(super) fn export_probes(
        &self,
        command: &mut Command,
        hooks: &Path,
        probes: &Probes,
    ) -> Result<(), ProcessError> {
        let path = self.log_directory(self.hooks.process);
        command.env(LINES_VARIABLE, &path).env("SEEDLOG_PROJECT", &probes.project);
        fs::create_dir_all(&path).map_err(|source| ProcessError::Directory { path, source })?;
        PROBE_FILES.iter().try_for_each(|(name, bytes)| write(hooks, name, bytes))?;
        write(hooks, PYTHON_PACKAGES, probes.python_packages.join("\n").as_bytes())?;
        let option = format!("--require {:?}", hooks.join(NODE_PROBES));
        self.prepend(command, "NODE_OPTIONS", &option, ' ');
        // With an agent, a JVM refuses to write its class data archive.
        let writes_archive = self.cached_start.as_ref().is_some_and(|start| start.is_filling);
        if !probes.jvm_packages.is_empty() && !writes_archive {
            write(hooks, JVM_PACKAGES, (probes.jvm_packages.join("\n") + "\n").as_bytes())?;
            let [agent, packages] = [JAVA_AGENT, JVM_PACKAGES].map(|it| java_path(&hooks.join(it)));
            let options = format!("{NO_REFINEMENT_THREAD} -javaagent:{agent}={packages}");
            self.prepend(command, "JAVA_TOOL_OPTIONS", &options, ' ');
        }
        Ok(())
    }

    /// Returns the lines that the process with some index has run, unless its probes never started.
    pub fn read_lines(&self, process: usize, time_of: &dyn Fn(u64) -> Instant) -> Option<Lines> {
        let entries = self.log_directory(process).read_dir().ok()?.flatten();
        let files = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_file()));
        let mut lines = None;
        for text in files.flat_map(|entry| read_log(&entry.path())) {
            log::read(lines.get_or_insert_default(), &text, time_of);
        }
        let mut lines: Lines = lines?;
        // A copy of the working directories stands for `/`.
        if let Some(copy) = self.working_copy.as_ref().and_then(|copy| copy.to_str()) {
            let original = |(path, file): (String, _)| {
                (path.strip_prefix(copy).unwrap_or(&path).to_owned(), file)
            };
            lines.files = BTreeMap::from_iter(lines.files.into_iter().map(original));
        }
        Some(lines)
    }
}
