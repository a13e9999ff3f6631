//! Hashes the files of an application, so that results of different code are never combined.
//!
//! The test cannot tell which files a program will open, so it takes all in its directories.

use std::collections::BTreeSet;
use std::fs;
use std::hash::{Hash as _, Hasher as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use ignore::WalkBuilder;
use rustc_hash::FxHasher;

use crate::code_files::{add_content, code_directories};
use crate::process::is_internal_file;
use crate::spec::Test;

/// The variables that name further directories with code.
const SEARCH_PATHS: [&str; 4] = ["CLASSPATH", "NODE_PATH", "PYTHONPATH", "VIRTUAL_ENV"];
/// Tests and the shells that run them write such files.
const OUTPUT_EXTENSIONS: [&str; 5] = ["err", "log", "out", "rec", "trials"];
/// The reports and replay files of tests have one of these, and are not larger.
const OUTPUT_MARKS: [&str; 4] =
    ["\"trials_with\"", "[[test.fault]]", "name=\"sim test\"", "<title>sim test"];
const MAX_OUTPUT_BYTES: u64 = 16 << 20;

fn is_output(path: &Path, size: u64) -> bool {
    let extension = path.extension().and_then(|it| it.to_str()).unwrap_or_default();
    let has_mark = || {
        let text = fs::read_to_string(path).unwrap_or_default();
        OUTPUT_MARKS.iter().any(|mark| text.contains(mark))
    };
    let may_be_report = ["json", "toml", "xml", "html"].contains(&extension);
    // A shell creates the file for a report before the test begins.
    size == 0
        || OUTPUT_EXTENSIONS.contains(&extension)
        || (may_be_report && size <= MAX_OUTPUT_BYTES && has_mark())
}

/// Returns the files below some paths in a fixed order, without the outputs of tests.
fn files(roots: &BTreeSet<PathBuf>, respects_gitignore: bool) -> Vec<PathBuf> {
    let is_inside_other =
        |root: &PathBuf| roots.iter().any(|it| it != root && root.starts_with(it));
    let mut files = Vec::new();
    for root in roots.iter().filter(|root| !is_inside_other(root)) {
        let mut walk = WalkBuilder::new(root);
        walk.standard_filters(respects_gitignore).hidden(false).git_global(false);
        walk.sort_by_file_name(Ord::cmp).filter_entry(|entry| entry.file_name() != ".git");
        let paths = walk.build().flatten().map(ignore::DirEntry::into_path);
        files.extend(paths.filter(|path| {
            let file = path.metadata().ok().filter(fs::Metadata::is_file);
            file.is_some_and(|file| !is_internal_file(path) && !is_output(path, file.len()))
        }));
    }
    files
}

/// Returns a hash that changes with any file on this machine that the application may use. A
/// file that has changed since a test has `started` gives one that no later test gets.
pub fn installed_files(test: &Test, started: Option<SystemTime>) -> u64 {
    let mut roots = code_directories(test);
    for list in SEARCH_PATHS.into_iter().filter_map(std::env::var_os) {
        let paths = std::env::split_paths(&list);
        let paths = paths.map(|path| {
            path.parent().filter(|_| path.ends_with("*")).map_or(path.clone(), Into::into)
        });
        roots.extend(paths.flat_map(|path| path.canonicalize()));
    }
    roots.extend(std::env::current_exe());
    let mut hasher = FxHasher::default();
    for path in files(&roots, false) {
        let Ok(file) = path.metadata() else { continue };
        let is_new = started.is_some_and(|time| file.modified().is_ok_and(|it| it > time));
        (&path, file.len(), file.mtime(), file.mtime_nsec(), is_new).hash(&mut hasher);
    }
    // The directory of an image is named after its content.
    test.deployments.values().for_each(|it| it.image.root.hash(&mut hasher));
    hasher.finish()
}

/// Returns a hash of seedlog and of the application's source, which is the same in every
/// checkout. Build output is left out if Git ignores it, because two builds of one source
/// differ.
pub fn build(test: &Test) -> u64 {
    let mut hasher = FxHasher::default();
    for path in files(&code_directories(test), true).into_iter().chain(std::env::current_exe()) {
        add_content(&mut hasher, &path).is_ok().hash(&mut hasher);
    }
    hasher.finish()
}
