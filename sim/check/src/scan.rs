//! Lists the files of a repository that may have Kafka configuration.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::Command;

use ignore::gitignore::{Gitignore, GitignoreBuilder};
use ignore::{DirEntry, WalkBuilder};

use super::error::CheckError;
use super::progress::Progress;
use super::render::KUSTOMIZATIONS;
use seedlog_cluster::scenario::deployment::is_source_file;

const EXTENSIONS: [&str; 15] = [
    "props",
    "hocon",
    "properties",
    "yml",
    "yaml",
    "json",
    "env",
    "tf",
    "tfvars",
    "conf",
    "config",
    "cfg",
    "ini",
    "toml",
    "txt",
];
/// Directories that hold only dependencies or the state of tools.
const DEPENDENCIES: [&str; 9] = [
    ".git",
    ".gradle",
    ".idea",
    ".terraform",
    ".venv",
    "node_modules",
    "site-packages",
    "vendor",
    "venv",
];
/// Directories that hold build output if they are next to the file of a build tool.
const OUTPUTS: [&str; 6] = ["target", "build", "out", "dist", "bin", "obj"];
const BUILD_FILES: [&str; 9] = [
    "pom.xml",
    ".gradle",
    ".gradle.kts",
    ".sbt",
    "proj",
    "package.json",
    "Cargo.toml",
    "pyproject.toml",
    "src",
];

/// What the report says about the files that are not read.
pub const SKIPPED: &str = "ignored files, build output, dependencies, tests and the profile test";

#[derive(Default)]
pub struct Scan {
    pub candidates: Vec<PathBuf>,
    /// The files that have no known format.
    pub others: Vec<PathBuf>,
    /// The number of all files that were seen.
    pub files: u64,
}

fn is_skipped(entry: &DirEntry) -> bool {
    let name = entry.file_name().to_string_lossy();
    let path = entry.path();
    let is_built = || {
        let mut siblings = path.join("..").read_dir().into_iter().flatten().flatten();
        name == "target"
            || path.join("resources/main").is_dir()
            || siblings.any(|it| {
                BUILD_FILES.iter().any(|end| it.file_name().to_string_lossy().ends_with(end))
            })
    };
    let has_script = || {
        let mut files = path.read_dir().into_iter().flatten().flatten().map(|file| file.path());
        files.any(|file| file.is_file() && is_script(&file))
    };
    entry.file_type().is_some_and(|it| it.is_dir())
        && ((DEPENDENCIES.contains(&&*name) && !path.join("src/main").is_dir())
            || path.ends_with("src/test")
            || path.ends_with("src/it/resources")
            || path.ends_with("src/it/java")
            || (OUTPUTS.contains(&&*name) && is_built() && !(name == "bin" && has_script())))
}

fn is_candidate(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
    let has_extension = name.rsplit_once('.').is_some_and(|(_, it)| EXTENSIONS.contains(&it));
    (has_extension
        || name.starts_with(".env")
        || name.starts_with("dockerfile")
        || KUSTOMIZATIONS.iter().any(|known| path.ends_with(known))
        || is_source_file(path)
        || !name.contains('.') && path.is_file() && is_script(path))
        && path.is_file()
}

fn is_script(path: &Path) -> bool {
    let mut start = [0; 2];
    File::open(path).and_then(|mut file| file.read_exact(&mut start)).is_ok() && start == *b"#!"
}

fn exclusions(patterns: &[String]) -> Result<Gitignore, ignore::Error> {
    let mut builder = GitignoreBuilder::new(".");
    for pattern in patterns {
        let anchored = pattern.strip_prefix("./").map(|rest| format!("/{rest}"));
        builder.add_line(None, anchored.as_ref().unwrap_or(pattern))?;
    }
    builder.build()
}

/// Matches the path as the report prints it, and the path below the directory that is searched.
fn is_excluded(exclusions: &Gitignore, root: &Path, entry: &DirEntry) -> bool {
    let path = entry.path();
    let is_directory = entry.file_type().is_some_and(|kind| kind.is_dir());
    let paths = [Path::new("/"), root].map(|start| path.strip_prefix(start).unwrap_or(path));
    paths.iter().any(|path| exclusions.matched(path, is_directory).is_ignore())
}

/// Walks some directories. A file among them is a candidate in any case.
///
/// # Errors
/// Fails if a directory cannot be listed, because it may have configuration.
pub fn scan(
    roots: &[PathBuf],
    excluded: &[String],
    progress: &Progress,
) -> Result<Scan, CheckError> {
    let exclusions = exclusions(excluded).map_err(CheckError::Exclude)?;
    progress.stage("looking for Kafka configuration".into());
    let mut files = Vec::new();
    for root in roots {
        let mut walk = WalkBuilder::new(root);
        // The result must be the same on every machine, and in an archive without `.git`.
        let is_in_git = std::path::absolute(root)
            .is_ok_and(|it| it.ancestors().any(|it| it.join(".git").exists()));
        walk.hidden(false).git_global(false).require_git(is_in_git).parents(is_in_git);
        let mut walks = vec![walk];
        let tracked = if is_in_git { tracked_and_ignored(root) } else { BTreeSet::new() };
        if !tracked.is_empty() {
            walks.push(WalkBuilder::new(root).standard_filters(false).clone());
        }
        let inside = root.canonicalize().unwrap_or_default();
        for (index, walk) in walks.iter_mut().enumerate() {
            let (exclusions, root, inside) = (exclusions.clone(), root.clone(), inside.clone());
            let only = (index > 0).then(|| tracked.clone());
            walk.follow_links(true).filter_entry(move |entry| {
                only.as_ref().is_none_or(|paths| paths.contains(entry.path()))
                    && !is_skipped(entry)
                    && !is_excluded(&exclusions, &root, entry)
                    && !leads_back(entry, &inside)
            });
            add_files(walk, &mut files, progress)?;
        }
    }
    files.sort();
    files.dedup();
    let count = files.len().try_into().unwrap_or(u64::MAX);
    let (candidates, others) = files.into_iter().partition::<Vec<_>, _>(|path| {
        is_candidate(path)
            || roots.iter().any(|root| root.strip_prefix(".").unwrap_or(root) == path)
    });
    let others = others.into_iter().filter(|path| path.is_file()).collect();
    Ok(Scan { candidates, others, files: count })
}

fn add_files(
    walk: &WalkBuilder,
    files: &mut Vec<PathBuf>,
    progress: &Progress,
) -> Result<(), CheckError> {
    for entry in walk.build() {
        match entry {
            Ok(entry) if entry.file_type().is_some_and(|kind| kind.is_dir()) => {
                progress.stage(format!("listing files: {}", files.len()));
            }
            Ok(entry) => files.push(entry.path().strip_prefix(".").unwrap_or(entry.path()).into()),
            Err(error) if is_about_link(&error) => {}
            Err(error) => return Err(CheckError::Walk(error)),
        }
    }
    Ok(())
}

/// Returns whether a link has no target, or leads to a directory that contains it.
fn is_about_link(error: &ignore::Error) -> bool {
    if let ignore::Error::WithDepth { err, .. } = error {
        is_about_link(err)
    } else if let ignore::Error::WithPath { path, .. } = error {
        path.is_symlink() && !path.exists()
    } else {
        matches!(error, ignore::Error::Loop { .. })
    }
}

/// Returns whether a link leads to a directory that is searched anyway, or to one around that.
fn leads_back(entry: &DirEntry, root: &Path) -> bool {
    let is_linked_directory = entry.path_is_symlink() && entry.depth() > 0 && entry.path().is_dir();
    is_linked_directory
        && (entry.path().canonicalize())
            .is_ok_and(|target| target.starts_with(root) || root.starts_with(target))
}

/// Returns the files that Git tracks although `.gitignore` matches them, with their directories.
fn tracked_and_ignored(root: &Path) -> BTreeSet<PathBuf> {
    // The configuration of a repository could otherwise name a program to run.
    let arguments = ["-c", "core.fsmonitor=false", "ls-files", "-z", "-ci", "--exclude-standard"];
    let output = Command::new("git").args(arguments).current_dir(root).output();
    let names = output.map(|output| output.stdout).unwrap_or_default();
    let names = String::from_utf8_lossy(&names);
    let files = Vec::from_iter(names.split_terminator('\0').map(|name| root.join(name)));
    files.iter().flat_map(|file| file.ancestors()).map(PathBuf::from).collect()
}
