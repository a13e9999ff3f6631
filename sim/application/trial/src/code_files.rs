//! Finds the directories with an application's code, and hashes the content of files.

use std::collections::BTreeSet;
use std::fs::File;
use std::hash::{Hash as _, Hasher as _};
use std::io::{self, Read as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use ignore::WalkBuilder;
use rustc_hash::FxHasher;

use crate::spec::Test;

pub fn add_content(hasher: &mut FxHasher, path: &Path) -> io::Result<()> {
    let mut file = File::open(path)?;
    let mut block = Vec::new();
    while file.by_ref().take(1 << 20).read_to_end(&mut block)? > 0 {
        hasher.write(&block);
        block.clear();
    }
    Ok(())
}

/// Returns the working directory, and those of the files that the commands name.
pub fn code_directories(test: &Test) -> BTreeSet<PathBuf> {
    let commands = test.processes.iter().flat_map(|process| &process.command);
    let words = commands.flat_map(|word| word.split([' ', '=', ':', '\'', '"']));
    let paths = words.flat_map(|word| test.application_directory.join(word).canonicalize());
    let files = paths.filter(|path| path.is_file());
    // A program is in a directory such as `/usr/bin`, with others that play no part.
    let is_program = |path: &Path| path.metadata().is_ok_and(|file| file.mode() & 0o100 != 0);
    let roots = files.map(|file| match file.parent() {
        Some(directory) if !is_program(&file) || !directory.ends_with("bin") => directory.into(),
        Some(_) | None => file,
    });
    roots.chain(test.application_directory.canonicalize()).collect()
}

/// Returns a hash of the application's own JavaScript and TypeScript, and of the list of its
/// packages. Returns `None` if its directories have too many files to search them in every test.
pub fn node_sources(test: &Test) -> Option<u64> {
    const MAX_ENTRIES: usize = 20_000;
    const EXTENSIONS: [&str; 6] = ["cjs", "cts", "js", "mjs", "mts", "ts"];
    const LOCK_FILES: [&str; 3] = ["package-lock.json", "pnpm-lock.yaml", "yarn.lock"];
    let mut hasher = FxHasher::default();
    for root in code_directories(test) {
        let mut walk = WalkBuilder::new(root);
        walk.standard_filters(false).hidden(true).sort_by_file_name(Ord::cmp);
        walk.filter_entry(|entry| entry.file_name() != "node_modules");
        for (count, entry) in walk.build().flatten().enumerate() {
            let path = entry.path();
            let is_source = path.extension().is_some_and(|it| EXTENSIONS.iter().any(|x| it == *x));
            let is_lock_file = LOCK_FILES.iter().any(|name| entry.file_name() == *name);
            if count == MAX_ENTRIES {
                return None;
            } else if (is_source || is_lock_file) && path.is_file() {
                (path, add_content(&mut hasher, path).is_ok()).hash(&mut hasher);
            }
        }
    }
    Some(hasher.finish())
}
