//! Keeps filled start caches between tests, in the user's cache directory.
//!
//! A test works on its own copy, and compares that with a digest. So neither damage nor another
//! test can change what its trials read.

use std::fs::{self, DirBuilder, File};
use std::hash::{Hash as _, Hasher as _};
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use ignore::WalkBuilder;
use rustc_hash::FxHasher;

use crate::code_files::add_content;

/// The cache of a service with Spring and JPA has about 150 MB.
const MAX_KEPT: usize = 4;
const FILES: &str = "files";
const DIGEST: &str = "digest";

/// Returns the files below a directory in a fixed order, relative to it.
fn files_in(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in WalkBuilder::new(directory).standard_filters(false).build() {
        let entry = entry.map_err(io::Error::other)?;
        if entry.file_type().is_some_and(|kind| kind.is_file()) {
            files.extend(entry.path().strip_prefix(directory).map(Path::to_owned));
        }
    }
    files.sort_unstable();
    Ok(files)
}

/// Hashes the names and the contents of the files below a directory.
pub fn digest_of(directory: &Path) -> io::Result<u64> {
    let mut hasher = FxHasher::default();
    for file in files_in(directory)? {
        file.hash(&mut hasher);
        add_content(&mut hasher, &directory.join(file))?;
    }
    Ok(hasher.finish())
}

/// Copies files with their times, which a JVM compares with its archive. Returns a digest of the
/// copy that covers those times.
fn copy_files(from: &Path, to: &Path) -> io::Result<String> {
    let mut hasher = FxHasher::default();
    for file in files_in(from)? {
        let source = from.join(&file);
        let target = to.join(&file);
        fs::create_dir_all(target.parent().unwrap_or(to))?;
        fs::copy(&source, &target)?;
        File::open(&target)?.set_modified(source.metadata()?.modified()?)?;
        target.metadata()?.modified()?.hash(&mut hasher);
    }
    digest_of(to)?.hash(&mut hasher);
    Ok(format!("{:016x}\n", hasher.finish()))
}

/// The place of one cache, which may not exist yet.
pub struct KeptCache {
    parent: PathBuf,
    path: PathBuf,
}

impl KeptCache {
    pub fn new(parent: PathBuf, key: u64) -> KeptCache {
        KeptCache { path: parent.join(format!("{key:016x}")), parent }
    }

    /// Copies the files to a new directory.
    pub fn load(&self, directory: &Path) -> io::Result<()> {
        let expected = fs::read(self.path.join(DIGEST))?;
        if copy_files(&self.path.join(FILES), directory)?.as_bytes() != expected {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "it is damaged"));
        }
        File::open(&self.path)?.set_modified(SystemTime::now())
    }

    /// Replaces it with a copy of a directory, and removes the caches that were used longest ago.
    pub fn store(&self, directory: &Path) -> io::Result<()> {
        // The files have the application's code.
        DirBuilder::new().recursive(true).mode(0o700).create(&self.parent)?;
        let draft = self.path.with_added_extension(std::process::id().to_string());
        let result = copy_files(directory, &draft.join(FILES)).and_then(|digest| {
            fs::write(draft.join(DIGEST), digest)?;
            let _ = fs::remove_dir_all(&self.path);
            fs::rename(&draft, &self.path)
        });
        let _ = fs::remove_dir_all(&draft);
        let mut entries = Vec::new();
        for entry in fs::read_dir(&self.parent)?.flatten() {
            entries.push((entry.metadata()?.modified()?, entry.path()));
        }
        entries.sort_unstable();
        for (_, path) in entries.iter().rev().skip(MAX_KEPT) {
            fs::remove_dir_all(path)?;
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::process::Workspace;

    #[test]
    fn only_an_intact_cache_is_loaded() {
        let workspace = Workspace::new(|| false).unwrap();
        let path = |name: &str| workspace.directory.join(name);
        let time = SystemTime::UNIX_EPOCH + Duration::from_secs(1_000_000);
        fs::create_dir_all(path("filled/lib")).unwrap();
        fs::write(path("filled/lib/a.jar"), "classes").unwrap();
        File::open(path("filled/lib/a.jar")).unwrap().set_modified(time).unwrap();
        let cache = KeptCache::new(path("kept"), 1);
        assert!(cache.load(&path("missing")).is_err());

        let jar = cache.path.join("files/lib/a.jar");
        let change = || {
            fs::write(&jar, "Classes").unwrap();
            File::open(&jar).unwrap().set_modified(time)
        };
        let touch = || File::open(&jar).unwrap().set_modified(time + Duration::from_secs(1));
        let add = || fs::write(jar.with_file_name("b.jar"), "");
        let remove = || fs::remove_file(&jar);
        let damages: [&dyn Fn() -> io::Result<()>; 4] = [&change, &touch, &add, &remove];
        for (number, damage) in damages.into_iter().enumerate() {
            cache.store(&path("filled")).unwrap();
            let copy = path(&format!("intact-{number}"));
            cache.load(&copy).unwrap();
            assert_eq!(fs::read(copy.join("lib/a.jar")).unwrap(), b"classes");
            assert_eq!(copy.join("lib/a.jar").metadata().unwrap().modified().unwrap(), time);
            damage().unwrap();
            assert!(cache.load(&path(&format!("damaged-{number}"))).is_err(), "damage {number}");
        }
    }

    #[test]
    fn the_number_of_caches_is_limited() {
        let workspace = Workspace::new(|| false).unwrap();
        let filled = workspace.directory.join("filled");
        let kept = workspace.directory.join("kept");
        fs::create_dir(&filled).unwrap();
        fs::write(filled.join("a"), "a").unwrap();
        for key in 0..10 {
            KeptCache::new(kept.clone(), key).store(&filled).unwrap();
        }
        assert_eq!(fs::read_dir(&kept).unwrap().count(), MAX_KEPT);
        assert!(KeptCache::new(kept, 9).load(&workspace.directory.join("copy")).is_ok());
    }
}
