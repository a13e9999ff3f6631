//! Writes the copy of the workspace that contains the mutants.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use seedlog_mutation_switch::{CATALOG, Mutant};

use crate::scope;
use crate::sites::Catalog;

/// The Cargo profiles added to the copy.
pub const OPTIMIZED: &str = "optimised";
pub const PLAIN: &str = "plain";

/// The directories needed to build the workspace.
const FOLDERS: [&str; 5] = ["src", "sim", "runtime", "crates", "scenarios"];

/// Writes the copy without the `rejected` mutants, and returns the mutants that it contains.
pub fn write(root: &Path, tree: &Path, rejected: &BTreeSet<String>) -> Result<Vec<Mutant>, String> {
    let mut catalog = Catalog::without(rejected.clone());
    let mut names = vec!["Cargo.toml".to_owned(), "Cargo.lock".to_owned()];
    let mut old = Vec::new();
    for folder in FOLDERS {
        list(root, folder, &mut names);
        list(tree, folder, &mut old);
    }
    for name in old.iter().filter(|name| !names.contains(name)) {
        fs::remove_file(tree.join(name)).map_err(|error| format!("{name}: {error}"))?;
    }
    for name in &names {
        let bytes = fs::read(root.join(name)).map_err(|error| format!("{name}: {error}"))?;
        let text = || String::from_utf8_lossy(&bytes);
        let new = match name.strip_prefix("src/") {
            Some(file) if scope::has_file(file) => {
                let new = catalog.rewrite(file, &text());
                Some(new.map_err(|error| format!("{name}:{}: {error}", error.span().start().line))?)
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

fn manifest(text: &str) -> String {
    let with_switch = "\n[dependencies]\nseedlog-mutation-switch.workspace = true";
    // Drop the workspace's profiles: their package overrides would be inherited.
    let text = text.split("\n[profile.").next().unwrap_or(text);
    let mut text = text.replace("\n[dependencies]", with_switch);
    for (profile, level) in [(OPTIMIZED, 2), (PLAIN, 0)] {
        text += &format!(
            "\n[profile.{profile}]\ninherits = \"release\"\nopt-level = {level}\nlto = false\n\
             overflow-checks = true\nincremental = true\ncodegen-units = 256\n"
        );
    }
    text
}

/// Appends the files under a directory to `files`, in sorted order.
fn list(root: &Path, name: &str, files: &mut Vec<String>) {
    let path = root.join(name);
    if path.is_file() {
        return files.push(name.to_owned());
    }
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    let entries: BTreeSet<String> = entries.flat_map(|it| it.file_name().into_string()).collect();
    for entry in entries.iter().filter(|entry| *entry != "target") {
        list(root, &format!("{name}/{entry}"), files);
    }
}

/// Writes a file only if its content has changed, so that Cargo does not rebuild it needlessly.
pub fn update(path: &Path, bytes: &[u8]) -> Result<(), String> {
    if fs::read(path).is_ok_and(|old| old == bytes) {
        return Ok(());
    }
    let folder = fs::create_dir_all(path.parent().expect("the path has a parent directory"));
    folder.and_then(|()| fs::write(path, bytes)).map_err(|it| format!("{}: {it}", path.display()))
}
