//! Makes the many starts of an application cheaper, with the means of its runtime.
//!
//! A Spring Boot jar is unpacked, and one start without inputs fills a class data archive or a
//! compile cache. Each trial gets a copy, so it cannot change what another finds. Some caches are
//! `kept` for later tests of the same code.

mod boot_jar;
mod command;
mod kept;

use std::collections::BTreeMap;
use std::hash::{Hash as _, Hasher as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::{fs, io};

use rustc_hash::FxHasher;
use seedlog_lines::PROBE_DIRECTORY;
use seedlog_scheduler::controller;
use tracing::info;

use self::command::{Application, JarArgument};
use self::kept::{KeptCache, digest_of};
use crate::code_files::node_sources;
use crate::spec::Test;

/// The name of the copy in the directory of a trial.
const COPY: &str = "start-cache";
const ARCHIVE: &str = "classes.jsa";
const EXIT_SCRIPT: &str = "exit.cjs";

/// What one process uses.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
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
    /// Where later tests find it.
    kept: Option<KeptCache>,
    /// Whether the files were written at the path that is the same in every test.
    has_fixed_path: AtomicBool,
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

/// Copies a directory with hard links, and returns the number of new files. A JVM requires that its
/// jars keep their times.
fn link_tree(from: &Path, to: &Path) -> io::Result<usize> {
    fs::create_dir_all(to)?;
    let mut added = 0;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            added += link_tree(&entry.path(), &target)?;
        } else if !target.exists() {
            fs::hard_link(entry.path(), target)?;
            added += 1;
        }
    }
    Ok(added)
}

/// Returns seedlog and the runtimes on the `PATH`. Each reads only the caches of its own version.
fn programs() -> impl Iterator<Item = PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let runtimes = ["java", "node"].map(|name| {
        std::env::split_paths(&path).find_map(|directory| directory.join(name).canonicalize().ok())
    });
    runtimes.into_iter().flatten().chain(std::env::current_exe())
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
        let has_fixed_path = AtomicBool::new(false);
        let cache = StartCache { directory, entries, is_filling, kept: None, has_fixed_path };
        (!cache.entries.is_empty()).then_some(cache)
    }

    /// Returns a hash of what the files are made from, unless stale ones could change a result.
    ///
    /// A JVM compares only the size and the time of a jar, and Python those of a source. So the key
    /// needs their content, which is known only for an unpacked jar. Node.js compares the content
    /// itself, so a change that the key misses only makes its starts slower.
    fn key(&self, test: &Test) -> Option<u64> {
        let mut hasher = FxHasher::default();
        for (index, entry) in &self.entries {
            if entry.has_python_cache || (entry.has_archive && entry.jar.is_none()) {
                return None;
            } else if entry.has_node_cache {
                node_sources(test)?.hash(&mut hasher);
            }
            let process = &test.processes[*index];
            let image = test.deployments.get(&process.name).map(|it| &it.image.root);
            (index, entry, &process.command, &process.env, image).hash(&mut hasher);
        }
        for program in programs() {
            (program.metadata().ok()?.modified().ok()?, program).hash(&mut hasher);
        }
        (&test.spec.env, test.records_lines(), digest_of(&self.directory).ok()?).hash(&mut hasher);
        Some(hasher.finish())
    }

    /// Takes the files that an earlier test of the same code has kept, if they are intact.
    /// Otherwise they are kept once this cache is filled.
    pub fn reuse_kept_files(&mut self, test: &Test) {
        let place = seedlog_image::user_cache_directory().zip(self.key(test));
        let Some((caches, key)) = place else { return };
        let kept = KeptCache::new(caches.join("starts"), key);
        let copy = self.directory.with_added_extension("kept");
        match kept.load(&copy) {
            Ok(()) => {
                let _ = fs::remove_dir_all(std::mem::replace(&mut self.directory, copy));
                self.end_filling();
            }
            Err(error) => {
                info!(%error, "no start cache is reused");
                self.kept = Some(kept);
            }
        }
    }

    /// Makes later trials use the files. A JVM that is too old, or was killed, has left no archive.
    pub fn end_filling(&mut self) {
        self.is_filling = false;
        let mut is_complete = true;
        for (process, entry) in self.entries.iter_mut().filter(|(_, entry)| entry.has_archive) {
            entry.has_archive = self.directory.join(process.to_string()).join(ARCHIVE).is_file();
            is_complete &= entry.has_archive;
        }
        // The runtimes record paths in their files.
        let suits_later_tests = is_complete && *self.has_fixed_path.get_mut();
        if let Some(kept) = self.kept.take().filter(|_| suits_later_tests)
            && let Err(error) = kept.store(&self.directory)
        {
            info!(%error, "the start cache is not kept");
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
        link_tree(&self.directory, &root.join(COPY)).map(drop)
    }

    /// Takes the files that a trial has added to its copy.
    pub fn fill_from(&self, root: &Path) -> io::Result<()> {
        let added = link_tree(&root.join(COPY), &self.directory)?;
        self.has_fixed_path.store(added > 0, Ordering::Relaxed);
        Ok(())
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
