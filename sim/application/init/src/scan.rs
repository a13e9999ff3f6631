//! Reads the repository of an application from the disk.

use std::path::{Path, PathBuf};
use std::process::Command;

use ignore::WalkBuilder;
use seedlog_text::{is_listed, letters};

use crate::libraries::Libraries;
use crate::repository::{BUILD_FILES, CODE, File, Repository, distance, normalize, relative};
use crate::secrets::with_references;
use crate::text::{distinct, regex, shared_words};

const MAX_ENTRIES: usize = 30_000;
const MAX_FILE_BYTES: u64 = 500_000;
const MAX_TOTAL_BYTES: usize = 6_000_000;
const DATA: &str = "yml yaml properties json jsonl ndjson sql avsc avro proto md http rest sh ini";
const SKIPPED: &str = ".git .gradle .idea .mvn .next .venv .vscode venv __pycache__ site-packages \
                       node_modules vendor target dist package-lock.json pnpm-lock.yaml";

fn name_of(path: &Path) -> &str {
    path.file_name().and_then(|name| name.to_str()).unwrap_or("")
}

fn is_useful(path: &Path) -> bool {
    let name = name_of(path);
    let extension = name.rsplit_once('.').map_or("", |parts| parts.1);
    (is_listed(CODE, extension)
        || is_listed(DATA, extension)
        || is_listed(BUILD_FILES, name)
        || name.split(['.', '-', '_']).any(|part| part == "env"))
        && path.metadata().is_ok_and(|metadata| metadata.len() <= MAX_FILE_BYTES)
}

/// Lists the files in a directory. It does not follow links, which may lead out of it.
fn list(directory: &Path) -> Vec<PathBuf> {
    let mut walk = WalkBuilder::new(directory);
    walk.hidden(false).git_global(false).require_git(false).sort_by_file_name(Ord::cmp);
    walk.filter_entry(|entry| !is_listed(SKIPPED, name_of(entry.path())));
    let entries = walk.build().take(MAX_ENTRIES).flatten();
    let files = entries.filter(|entry| entry.file_type().is_some_and(|kind| kind.is_file()));
    files.map(ignore::DirEntry::into_path).filter(|path| is_useful(path)).collect()
}

/// Git also knows the user's global patterns, which [`list`] does not apply.
fn is_ignored_by_git(path: &Path) -> bool {
    let mut git = Command::new("git");
    git.current_dir(path.parent().unwrap_or(path))
        .args(["-c", "core.fsmonitor=", "check-ignore", "--quiet"])
        .arg(path);
    git.output().is_ok_and(|output| output.status.success())
}

/// Returns the name of a program without its version and extension.
fn program_name(path: &Path) -> String {
    regex!(r"(-\d.*|\.\w+)$").replace(name_of(path), "").into()
}

/// Returns the directory with the sources of the programs in a command.
fn home<'a>(current: &'a Path, programs: &'a [PathBuf], paths: &'a [PathBuf]) -> &'a Path {
    let build_files = paths.iter().filter(|path| is_listed(BUILD_FILES, name_of(path)));
    let modules: Vec<&Path> = build_files.filter_map(|path| path.parent()).collect();
    let mut parents = programs.iter().rev().flat_map(|program| program.ancestors());
    let enclosing = parents.find(|parent| modules.contains(parent) && !current.starts_with(parent));
    let names: Vec<String> = programs.iter().map(|path| letters(&program_name(path))).collect();
    let named = modules.iter().copied().find(|module| names.contains(&letters(name_of(module))));
    enclosing.or(named).unwrap_or(current)
}

pub fn read(current: &Path, command: &[String], is_interrupted: fn() -> bool) -> Repository {
    let root = current.ancestors().find(|parent| parent.join(".git").exists()).unwrap_or(current);
    let mut paths = list(current);
    if root != current {
        paths.extend(list(root).into_iter().filter(|path| !path.starts_with(current)));
    }
    let words = command.iter().flat_map(|argument| argument.split_whitespace());
    let programs = words.map(|word| normalize(&current.join(word))).filter(|path| path.exists());
    let programs: Vec<PathBuf> = programs.collect();
    let home = home(current, &programs, &paths).to_owned();
    let mut private = distinct([root, current, &home].map(|directory| directory.join(".env")));
    private.retain(|path| path.is_file() && (!paths.contains(path) || is_ignored_by_git(path)));
    paths.retain(|path| !private.contains(path));
    paths.extend_from_slice(&private);
    let mut names: Vec<String> = programs.iter().map(|path| program_name(path)).collect();
    let program_names = names.join(" ");
    names.push(name_of(&home).into());
    paths.sort_by_cached_key(|path| {
        let location = relative(path, current).display().to_string();
        let is_unrelated = shared_words(&program_names, &location) == 0;
        [distance(path, &home), (!programs.contains(path)).into(), is_unrelated.into()]
    });
    let mut files = Vec::new();
    let mut ignored = Vec::new();
    let mut total_bytes = 0;
    for path in paths.into_iter().take_while(|_| !is_interrupted()) {
        let distance = distance(&path, &home);
        // Of other applications, only a few files are of use.
        let limit = if distance == 0 { MAX_TOTAL_BYTES } else { MAX_TOTAL_BYTES / 3 };
        let is_needed = path.extension().is_some_and(|extension| extension == "sql")
            || name_of(&path).contains("compose");
        if (total_bytes < limit || is_needed)
            && let Ok(text) = std::fs::read(&path).map(|bytes| seedlog_text::decode_lossy(&bytes))
            // Avro data has the same extension as some schemas.
            && !text.contains('\0')
        {
            total_bytes += text.len();
            let mut file = File::new(relative(&path, current), &text, distance);
            if private.contains(&path) {
                let public = File::new(file.path.clone(), &with_references(&file.text), distance);
                ignored.push(std::mem::replace(&mut file, public));
            }
            files.push(file);
        }
    }
    let mut repository = Repository {
        files,
        ignored,
        current: current.into(),
        home: relative(&home, current),
        names: distinct(names),
        libraries: Libraries::default(),
        is_interrupted: Some(is_interrupted),
    };
    repository.libraries =
        Libraries::built(current, command).unwrap_or_else(|| repository.declared_libraries());
    repository
}
