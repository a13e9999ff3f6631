//! Makes the many starts of an application cheaper, with the means of its runtime.
//!
//! A Spring Boot jar is unpacked, and one start without inputs fills a class data archive or a
//! compile cache. The files belong to one test, so they are never stale. Each trial gets a copy, so
//! it cannot change what another finds.

mod boot_jar;
mod command;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::{fs, io};

use seedlog_lines::PROBE_DIRECTORY;
use seedlog_scheduler::controller;
use tracing::info;

use self::command::{Application, JarArgument};
use crate::spec::Test;

/// The name of the copy in the directory of a trial.
const COPY: &str = "start-cache";
const ARCHIVE: &str = "classes.jsa";
const EXIT_SCRIPT: &str = "exit.cjs";

/// What one process uses.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Entry {
    /// The name of the unpacked jar.
    jar: Option<PathBuf>,
    has_archive: bool,
    has_python_cache: bool,
    has_node_cache: bool,
}

pub struct StartCache {
    directory: PathBuf,
    /// By the index of the process.
    entries: BTreeMap<usize, Entry>,
    /// Whether the next trial writes the files.
    pub is_filling: bool,
}

/// The cache of a process, as one of its instances sees it.
#[derive(Clone)]
pub struct CachedStart {
    pub directory: PathBuf,
    entry: Entry,
    pub is_filling: bool,
}

fn unpack(application: &Application<'_>, directory: &Path) -> Option<PathBuf> {
    let words = &application.words;
    let jar = application.locate(JarArgument::find(words)?.path(words))?;
    application.is_as_on_disk(&jar).then_some(())?;
    boot_jar::unpack(&jar, directory)
        .inspect_err(|error| info!(%error, "the jar stays packed"))
        .ok()?
}

/// Copies a directory with hard links. A JVM requires that its jars keep their times.
fn link_tree(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            link_tree(&entry.path(), &target)?;
        } else if !target.exists() {
            fs::hard_link(entry.path(), target)?;
        }
    }
    Ok(())
}

impl StartCache {
    /// Unpacks the jars. Returns `None` if no process would gain anything.
    pub fn new(test: &Test, workspace: &Path) -> Option<StartCache> {
        static CREATED: AtomicUsize = AtomicUsize::new(0);
        let number = CREATED.fetch_add(1, Ordering::Relaxed);
        let directory = workspace.join(format!("{COPY}-{number}"));
        let mut entries = BTreeMap::new();
        for process in 0..test.processes.len() {
            let application = Application::of(test, process);
            let own = directory.join(process.to_string());
            let entry = Entry {
                jar: unpack(&application, &own.join("app")),
                has_archive: application.can_archive_classes(),
                has_python_cache: application.loses_bytecode(),
                has_node_cache: application.has_node_cache(),
            };
            if entry != Entry::default() {
                fs::create_dir_all(&own).ok()?;
                // Node.js writes its cache only in a normal exit.
                let script = "process.on('SIGTERM', () => process.exit());\n";
                fs::write(own.join(EXIT_SCRIPT), script).ok()?;
                entries.insert(process, entry);
            }
        }
        let is_filling = entries
            .values()
            .any(|entry| entry.has_archive || entry.has_python_cache || entry.has_node_cache);
        (!entries.is_empty()).then_some(StartCache { directory, entries, is_filling })
    }

    /// Makes later trials use the files. A JVM that is too old, or was killed, has left no archive.
    pub fn end_filling(&mut self) {
        self.is_filling = false;
        for (process, entry) in &mut self.entries {
            entry.has_archive &= self.directory.join(process.to_string()).join(ARCHIVE).is_file();
        }
        info!(entries = ?self.entries, "the start cache is filled");
    }

    pub fn has_unpacked_jar(&self) -> bool {
        self.entries.values().any(|entry| entry.jar.is_some())
    }

    /// Returns whether a runtime writes its files when it exits.
    pub fn awaits_exit(&self, process: usize) -> bool {
        self.entries.get(&process).is_some_and(|entry| entry.has_archive || entry.has_node_cache)
    }

    /// Gives a trial a copy, which has the same path in every trial and in every test.
    pub fn copy_to(&self, root: &Path) -> io::Result<()> {
        link_tree(&self.directory, &root.join(COPY))
    }

    /// Takes the files that a trial has added to its copy.
    pub fn fill_from(&self, root: &Path) -> io::Result<()> {
        link_tree(&root.join(COPY), &self.directory)
    }

    /// Returns the cache of a process, at the path that the current trial has for it.
    pub fn for_process(&self, process: usize) -> Option<CachedStart> {
        let copy = controller().and_then(|it| it.fixed_path()).map(|root| root.join(COPY));
        Some(CachedStart {
            directory: copy.as_ref().unwrap_or(&self.directory).join(process.to_string()),
            entry: self.entries.get(&process)?.clone(),
            is_filling: self.is_filling,
        })
    }
}

impl CachedStart {
    /// Replaces the jar of a command with the unpacked one.
    pub fn replace_jar(&self, words: &mut [String]) {
        if let Some((name, argument)) = self.entry.jar.as_ref().zip(JarArgument::find(words)) {
            argument.replace(words, &self.directory.join("app").join(name));
        }
    }

    /// `quote` prepares a path for `JAVA_TOOL_OPTIONS`.
    pub fn java_options(&self, quote: fn(&Path) -> String) -> Option<String> {
        let archive = quote(&self.directory.join(ARCHIVE));
        self.entry.has_archive.then(|| {
            if !self.is_filling {
                return format!("-Xlog:cds*=off -XX:SharedArchiveFile={archive}");
            }
            // Before version 13, a JVM does not know the option that writes an archive.
            let options = "-XX:+IgnoreUnrecognizedVMOptions -Xlog:cds*=off";
            format!("{options} -XX:ArchiveClassesAtExit={archive}")
        })
    }

    /// `node_options` is the user's value of `NODE_OPTIONS`.
    pub fn variables(&self, node_options: &str) -> BTreeMap<&str, String> {
        let path = |name: &str| self.directory.join(name).display().to_string();
        let mut variables = BTreeMap::new();
        if self.entry.has_python_cache {
            variables.insert("PYTHONPYCACHEPREFIX", path("python"));
            variables.insert("PYTHONDONTWRITEBYTECODE", String::new());
        }
        if self.entry.has_node_cache {
            variables.insert("NODE_COMPILE_CACHE", path("node"));
            variables.insert("SEEDLOG_PROBE_CACHE", path(PROBE_DIRECTORY));
        }
        if self.entry.has_node_cache && self.is_filling {
            variables.insert(
                "NODE_OPTIONS",
                format!("--require {:?} {node_options}", path(EXIT_SCRIPT)),
            );
        }
        variables
    }
}
