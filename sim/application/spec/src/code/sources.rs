//! Tells which of the files that a log mentions belong to the user's project.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, OnceLock};

use seedlog::collections::CollectTree as _;
use seedlog_image::Image;
use seedlog_judge::trial::Note;
use serde::{Deserialize, Serialize};

use super::program::Cache;
use super::{Place, frames};
use crate::secrets::{Secrets, SourceCode};

const MAX_ENTRIES: usize = 50_000;
const MAX_FILE_BYTES: u64 = 4 << 20;
/// An excerpt has this many lines before its place, and after it.
const CONTEXT_LINES: u32 = 3;
const MAX_LINE_BYTES: usize = 160;
/// A longer line is cut before its secrets are hidden.
const MAX_EXAMINED_BYTES: usize = 4_096;
const DEPENDENCY_DIRECTORIES: [&str; 6] =
    ["node_modules", "site-packages", "dist-packages", "vendor", "venv", "target"];

fn may_have_own_files(directory: &str) -> bool {
    // Go keeps a module in a directory with its version.
    !directory.starts_with('.')
        && !directory.contains("@v")
        && !DEPENDENCY_DIRECTORIES.contains(&directory)
}

/// Returns whether a character can change how a terminal or a page shows other text.
fn is_invisible(character: char) -> bool {
    character.is_control() || matches!(character, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

pub(super) fn displayed(line: String, secrets: &Secrets) -> String {
    let line = secrets.redact(line).shortened(MAX_LINE_BYTES);
    line.trim_end().replace('\t', "    ").replace(is_invisible, "?")
}

/// The lines of source around a place.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Excerpt {
    pub place: Place,
    pub first_line: u32,
    pub lines: Vec<String>,
    /// The indexes of the lines of the statement at the place.
    pub statement: Range<usize>,
}

impl Excerpt {
    /// Returns the line of the place, and those that its open parentheses continue in.
    pub fn statement(&self) -> &[String] {
        self.lines.get(self.statement.clone()).unwrap_or_default()
    }
}

fn statement_length(lines: &[String]) -> usize {
    let mut open = 0;
    let last = lines.iter().position(|line| {
        open += line.matches('(').count();
        open = open.saturating_sub(line.matches(')').count());
        open == 0
    });
    last.map_or(lines.len(), |last| last + 1)
}

/// The repository of an application, or else its working directory.
pub struct Sources {
    pub(super) root: PathBuf,
    /// The path from the root to the application's working directory.
    pub(super) application: PathBuf,
    /// The paths from the root. They are listed at their first use.
    files: OnceLock<Vec<PathBuf>>,
    pub(super) cache: Mutex<Cache>,
}

/// Returns the root of the Git repository that has an absolute path.
pub fn repository_of(path: &Path) -> Option<&Path> {
    path.ancestors().find(|parent| parent.join(".git").exists())
}

impl Sources {
    pub fn new(directory: &Path) -> Sources {
        let directory = directory.canonicalize().unwrap_or_else(|_| directory.into());
        let root = repository_of(&directory).unwrap_or(&directory);
        let application = directory.strip_prefix(root).unwrap_or(&directory).into();
        Sources { root: root.into(), application, files: OnceLock::new(), cache: Mutex::default() }
    }

    pub(super) fn files(&self) -> &[PathBuf] {
        self.files.get_or_init(|| self.list())
    }

    /// Returns the text of a file, unless a link leads out of the project.
    pub(super) fn read(&self, file: &Path) -> Option<String> {
        let path = self.root.join(file).canonicalize().ok()?;
        let size = fs::metadata(&path).ok().filter(fs::Metadata::is_file)?.len();
        if !path.starts_with(&self.root) || size > MAX_FILE_BYTES {
            return None;
        }
        let bytes = fs::read(path).ok()?;
        Some(seedlog_text::decode_lossy(&bytes).replace("\r\n", "\n").replace('\r', "\n"))
    }

    /// Returns the lines of a file from the first, because a string may start long before another.
    pub(super) fn lines_without_secrets(
        &self,
        file: &Path,
        last: u32,
        secrets: &Secrets,
    ) -> Option<Vec<String>> {
        let text = self.read(file)?;
        let lines = (1..=last).zip(text.lines());
        let lines = lines
            .flat_map(|(_, line)| [&line[..line.floor_char_boundary(MAX_EXAMINED_BYTES)], "\n"]);
        let SourceCode(source) = secrets.redact(SourceCode(lines.collect())).into_inner();
        Some(source.lines().map(String::from).collect())
    }

    /// Returns the lines around a place, without their secrets and control characters.
    pub fn excerpt(&self, place: &Place, secrets: &Secrets) -> Option<Excerpt> {
        let first_line = place.line.saturating_sub(CONTEXT_LINES).max(1);
        let last_line = place.line.saturating_add(CONTEXT_LINES);
        let lines = self.lines_without_secrets(Path::new(&place.file), last_line, secrets)?;
        let lines = Vec::from_iter(lines.into_iter().skip(usize::try_from(first_line - 1).ok()?));
        let start = usize::try_from(place.line.checked_sub(first_line)?).ok()?;
        let rest = lines.get(start..).filter(|rest| !rest.is_empty())?;
        let statement = start..start + statement_length(rest);
        let lines = lines.into_iter().map(|line| displayed(line, secrets));
        Some(Excerpt { place: place.clone(), first_line, lines: lines.collect(), statement })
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

    pub(super) fn resolve(&self, mentioned: &Path) -> Option<PathBuf> {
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

    pub(super) fn only_file(&self, end: &Path) -> Option<PathBuf> {
        let files = self.files();
        let mut matching = Vec::from_iter(files.iter().filter(|file| file.ends_with(end)));
        if matching.len() > 1 {
            // Another service of the repository may have a file with the same name.
            matching.retain(|file| file.starts_with(&self.application));
        }
        if let [only] = matching[..] { Some(only.clone()) } else { None }
    }

    /// Returns the only file of the project with the name and the content of one in an image.
    pub(super) fn original_of(&self, copy: &Path) -> Option<PathBuf> {
        let files = self.files();
        let content = fs::read(copy).ok()?;
        let mut matching = files.iter().filter(|file| {
            file.file_name() == copy.file_name()
                && fs::read(self.root.join(file)).is_ok_and(|own| own == content)
        });
        matching.next().filter(|_| matching.next().is_none()).cloned()
    }

    /// Returns the project's file for each path in a log that has one. The commands may have run
    /// in a `copy`, which stands for `/`.
    pub fn mentioned_in(
        &self,
        log: &[Note],
        images: &[&Image],
        copy: Option<&Path>,
    ) -> BTreeMap<String, String> {
        let frames = log.iter().flat_map(|note| frames::in_text(&note.message));
        let paths = BTreeSet::from_iter(frames.map(|frame| frame.path)).into_iter();
        let files = paths.filter_map(|path| {
            let in_copy = copy.and_then(|copy| Path::new(&path).strip_prefix(copy).ok());
            let original = in_copy.map(|rest| Path::new("/").join(rest));
            let mentioned = original.as_deref().unwrap_or(Path::new(&path));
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
