//! Writes the copy of the workspace that contains the mutants.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use seedlog_mutation_switch::{CATALOG, Mutant};

use crate::error::RewriteError;
use crate::scope;
use crate::sites::Catalog;

/// The Cargo profiles of the copy.
pub const OPTIMIZED: &str = "release";
pub const PLAIN: &str = "plain";

const HARMLESS_FILE: &str = "tests/mutation/harmless.toml";

/// The directories needed to build the workspace.
const FOLDERS: [&str; 6] = ["src", "sim", "runtime", "crates", "tools", "scenarios"];

/// Writes the copy without the `rejected` mutants, and returns the mutants that it contains.
pub fn write(
    root: &Path,
    tree: &Path,
    rejected: &BTreeSet<String>,
) -> Result<Vec<Mutant>, RewriteError> {
    let mut catalog = Catalog::without(rejected.clone());
    let mut changed = with_harmless_changes(root, &mut catalog)?;
    let mut names = vec!["Cargo.toml".to_owned(), "Cargo.lock".to_owned()];
    let mut old = Vec::new();
    for folder in FOLDERS {
        list(root, folder, &mut names);
        list(tree, folder, &mut old);
    }
    for name in old.iter().filter(|name| !names.contains(name)) {
        fs::remove_file(tree.join(name))
            .map_err(|error| RewriteError::Io { path: name.into(), source: error })?;
    }
    for name in &names {
        let bytes = fs::read(root.join(name))
            .map_err(|error| RewriteError::Io { path: name.into(), source: error })?;
        let text = || String::from_utf8_lossy(&bytes);
        let new = match name.strip_prefix("src/") {
            Some(file) if scope::has_file(file) => {
                let new =
                    catalog.rewrite(file, &changed.remove(file).unwrap_or_else(|| text().into()));
                Some(new.map_err(|error| RewriteError::Syntax {
                    file: name.to_string(),
                    line: error.span().start().line,
                    source: error,
                })?)
            }
            Some("lib.rs") => {
                Some(format!("#![allow(warnings, unused_qualifications)] {}", text()))
            }
            None if name == "Cargo.toml" => Some(manifest(&text())),
            Some(_) | None => None,
        };
        update(&tree.join(name), new.as_ref().map_or(&bytes, |new| new.as_bytes()))?;
    }
    let all = serde_json::to_vec(&catalog.mutants).expect("plain data serializes");
    update(&tree.join(CATALOG), &all)?;
    Ok(catalog.mutants)
}

/// Returns the files of the core that have harmless changes, with a switch for each.
fn with_harmless_changes(
    root: &Path,
    catalog: &mut Catalog,
) -> Result<BTreeMap<String, String>, RewriteError> {
    let read = |name: &str| {
        fs::read_to_string(root.join(name))
            .map_err(|error| RewriteError::Io { path: name.into(), source: error })
    };
    let all: BTreeMap<String, BTreeMap<String, String>> =
        toml::from_str(&read(HARMLESS_FILE)?).map_err(|error| {
            RewriteError::InvalidHarmlessList { list: HARMLESS_FILE, source: Box::new(error) }
        })?;
    let mut changed = BTreeMap::new();
    for (name, keys) in &all {
        let [file, old, new] =
            ["file", "old", "new"].map(|key| keys.get(key).map_or("", |value| value));
        let source = changed.remove(file).map_or_else(|| read(&format!("src/{file}")), Ok)?;
        let source = catalog.add_harmless(name, file, &source, [old, new]);
        let missing = || RewriteError::StaleHarmlessChange {
            list: HARMLESS_FILE,
            name: name.to_string(),
            file: file.to_string(),
        };
        changed.insert(file.to_owned(), source.ok_or_else(missing)?);
    }
    Ok(changed)
}

fn manifest(text: &str) -> String {
    let with_switch = "\n[dependencies]\nseedlog-mutation-switch.workspace = true";
    // With all mutants, the core is several times as large, and is worth compiling in parallel.
    let core = "\nseedlog = { opt-level = 2";
    let text = text.replace("\n[dependencies]", with_switch);
    text.replace(core, &format!("{core}, codegen-units = 4"))
        + &format!("\n[profile.{PLAIN}]\ninherits = \"dev\"\nopt-level = 0\ndebug = false\n")
}

/// Appends the files under a directory to `files`, in sorted order.
fn list(root: &Path, name: &str, files: &mut Vec<String>) {
    let path = root.join(name);
    if path.is_file() {
        return files.push(name.to_owned());
    }
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    let entries: BTreeSet<String> =
        entries.flat_map(|entry| entry.file_name().into_string()).collect();
    for entry in entries.iter().filter(|entry| *entry != "target") {
        list(root, &format!("{name}/{entry}"), files);
    }
}

/// Writes a file only if its content has changed, so that Cargo does not rebuild it needlessly.
pub fn update(path: &Path, bytes: &[u8]) -> Result<(), RewriteError> {
    if fs::read(path).is_ok_and(|old| old == bytes) {
        return Ok(());
    }
    let folder = fs::create_dir_all(path.parent().expect("the path has a parent directory"));
    folder
        .and_then(|()| fs::write(path, bytes))
        .map_err(|error| RewriteError::Io { path: path.to_path_buf(), source: error })
}
