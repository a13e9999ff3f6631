//! Tells which of the files that a log mentions belong to the user's project.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use seedlog::collections::CollectTree as _;
use seedlog_image::Image;
use seedlog_sim_judge::trial::Note;

use super::frames;

const MAX_ENTRIES: usize = 50_000;
const DEPENDENCY_DIRECTORIES: [&str; 6] =
    ["node_modules", "site-packages", "dist-packages", "vendor", "venv", "target"];

fn may_have_own_files(directory: &str) -> bool {
    // Go keeps a module in a directory with its version.
    !directory.starts_with('.')
        && !directory.contains("@v")
        && !DEPENDENCY_DIRECTORIES.contains(&directory)
}

/// The repository of an application, or else its working directory.
pub struct Sources {
    root: PathBuf,
    /// The paths from the root. They are listed when a log first has only the end of one.
    files: OnceLock<Vec<PathBuf>>,
}

impl Sources {
    pub fn new(directory: &Path) -> Sources {
        let directory = directory.canonicalize().unwrap_or_else(|_| directory.into());
        let root = directory.ancestors().find(|parent| parent.join(".git").exists());
        Sources { root: root.unwrap_or(&directory).into(), files: OnceLock::new() }
    }

    fn list(&self) -> Vec<PathBuf> {
        let mut files = Vec::new();
        let mut directories = VecDeque::from([PathBuf::new()]);
        while let Some(directory) = directories.pop_front()
            && files.len() + directories.len() < MAX_ENTRIES
        {
            for entry in self.root.join(&directory).read_dir().into_iter().flatten().flatten() {
                let name = entry.file_name();
                if !entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                    files.push(directory.join(name));
                } else if may_have_own_files(&name.to_string_lossy()) {
                    directories.push_back(directory.join(name));
                }
            }
        }
        files
    }

    fn resolve(&self, mentioned: &Path) -> Option<PathBuf> {
        if mentioned.is_absolute() {
            let path = mentioned.canonicalize().ok()?.strip_prefix(&self.root).ok()?.to_owned();
            let is_own =
                path.parent()?.iter().all(|name| may_have_own_files(&name.to_string_lossy()));
            return is_own.then_some(path);
        }
        let end = mentioned.strip_prefix(".").unwrap_or(mentioned);
        // A frame in a JSON log may have only a class, which may also be written in Kotlin.
        let class = end.to_str().and_then(|path| path.strip_suffix(".java"));
        let kotlin = class.map(|class| format!("{}.kt", class.trim_end_matches("Kt")));
        self.only_file(end).or_else(|| self.only_file(Path::new(&kotlin?)))
    }

    fn only_file(&self, end: &Path) -> Option<PathBuf> {
        let files = self.files.get_or_init(|| self.list());
        let mut matching = files.iter().filter(|file| file.ends_with(end));
        matching.next().filter(|_| matching.next().is_none()).cloned()
    }

    /// Returns the only file of the project with the name and the content of one in an image.
    fn original_of(&self, copy: &Path) -> Option<PathBuf> {
        let files = self.files.get_or_init(|| self.list());
        let content = fs::read(copy).ok()?;
        let mut matching = files.iter().filter(|file| {
            file.file_name() == copy.file_name()
                && fs::read(self.root.join(file)).is_ok_and(|own| own == content)
        });
        matching.next().filter(|_| matching.next().is_none()).cloned()
    }

    /// Returns the project's file for each path in a log that has one.
    pub fn mentioned_in(&self, log: &[Note], images: &[&Image]) -> BTreeMap<String, String> {
        let frames = log.iter().flat_map(|note| frames::in_text(&note.message));
        let paths = BTreeSet::from_iter(frames.map(|frame| frame.path)).into_iter();
        let files = paths.filter_map(|path| {
            let mentioned = Path::new(&path);
            let searched = if mentioned.is_absolute() { images } else { &[] };
            let file = match searched.iter().find_map(|image| image.locate(mentioned)) {
                Some(copy) => self.original_of(&copy)?,
                None => self.resolve(mentioned)?,
            };
            Some((path, file.display().to_string()))
        });
        files.collect_tree()
    }
}
