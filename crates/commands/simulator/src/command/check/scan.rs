//! Lists the files of a repository that may have Kafka configuration.

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use ignore::gitignore::{Gitignore, GitignoreBuilder};
use ignore::{DirEntry, WalkBuilder};

use super::error::CheckError;
use super::progress::Progress;
use super::render::KUSTOMIZATIONS;
use crate::scenario::deployment::is_source_file;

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
pub const SKIPPED: &str = "ignored files, build output, dependencies, tests, the profile test \
                           and links to directories";

#[derive(Default)]
pub struct Scan {
    pub candidates: Vec<PathBuf>,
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
    let mut scan = Scan::default();
    for root in roots {
        let mut walk = WalkBuilder::new(root);
        // The result must be the same on every machine, and in an archive without `.git`.
        let is_in_git = std::path::absolute(root)
            .is_ok_and(|it| it.ancestors().any(|it| it.join(".git").exists()));
        walk.hidden(false).git_global(false).require_git(is_in_git).parents(is_in_git);
        let exclusions = exclusions.clone();
        let root = root.clone();
        walk.filter_entry(move |entry| {
            !is_skipped(entry) && !is_excluded(&exclusions, &root, entry)
        });
        for entry in walk.build() {
            let entry = entry.map_err(CheckError::Walk)?;
            let path = entry.path();
            let is_file = entry.file_type().is_some_and(|kind| !kind.is_dir());
            if !is_file {
                progress.stage(format!("listing files: {}", scan.files));
            }
            scan.files += u64::from(is_file);
            if is_file && (is_candidate(path) || (entry.depth() == 0 && !path.is_dir())) {
                scan.candidates.push(path.strip_prefix(".").unwrap_or(path).into());
            }
        }
    }
    scan.candidates.sort();
    scan.candidates.dedup();
    Ok(scan)
}
