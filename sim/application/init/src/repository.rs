//! The files around an application, ordered by their distance from it.

use std::path::{Component, Path, PathBuf};

use seedlog_text::{contains_any, is_listed};

use crate::libraries::Libraries;
use crate::text::regex;

pub const CODE: &str = "java kt scala cs go py js mjs cjs ts rs rb php";
pub const BUILD_FILES: &str = "pom.xml build.gradle build.gradle.kts go.mod package.json \
                               pyproject.toml requirements.txt Pipfile Cargo.toml Gemfile";

pub struct File {
    /// The path from the current directory.
    pub path: PathBuf,
    /// The content. That of source code has no comments.
    pub text: String,
    /// The number of directories from the application up to one that contains the file.
    pub distance: usize,
    is_test: bool,
}

/// Removes the comments that start a line or follow a space. `mark` is their first character.
fn without_comments(text: &str, mark: char) -> String {
    let mut code = String::new();
    let mut copied = 0;
    for (at, _) in text.match_indices(mark) {
        if at < copied || text[..at].ends_with(|last: char| !last.is_ascii_whitespace()) {
            continue;
        }
        let rest = &text[at..];
        let length = if mark == '#' || rest.starts_with("//") {
            rest.find('\n').or(Some(rest.len()))
        } else {
            rest.strip_prefix("/*").and_then(|inside| Some(inside.find("*/")? + "/**/".len()))
        };
        if let Some(length) = length {
            code.push_str(&text[copied..at]);
            copied = at + length;
        }
    }
    code + &text[copied..]
}

impl File {
    pub fn new(path: PathBuf, text: &str, distance: usize) -> File {
        let text = text.replace("\r\n", "\n");
        let test = regex!(r"(^|/)(_*tests?_*/|test_)|[._](test|spec)\.");
        let is_test = test.is_match(&path.to_string_lossy());
        let mut file = File { path, text, distance, is_test };
        if file.has_extension("py rb") {
            file.text = without_comments(&file.text, '#');
        } else if file.has_extension(CODE) {
            file.text = without_comments(&file.text, '/');
        }
        file
    }

    pub fn name(&self) -> &str {
        self.path.file_name().and_then(|name| name.to_str()).unwrap_or("")
    }

    pub fn stem(&self) -> &str {
        self.name().rsplit_once('.').map_or(self.name(), |parts| parts.0)
    }

    pub fn location(&self) -> String {
        self.path.display().to_string()
    }

    pub fn directory(&self) -> &Path {
        self.path.parent().unwrap_or(&self.path)
    }

    pub fn has_extension(&self, list: &str) -> bool {
        self.name().rsplit_once('.').is_some_and(|parts| is_listed(list, parts.1))
    }

    pub const fn is_test(&self) -> bool {
        self.is_test
    }
}

#[derive(Default)]
pub struct Repository {
    /// The nearest file is first.
    pub files: Vec<File>,
    /// The `.env` files that Git ignores. In `files`, they have references instead of values.
    pub ignored: Vec<File>,
    /// The absolute path of the current directory.
    pub current: PathBuf,
    /// The directory of the application's sources, from the current one.
    pub home: PathBuf,
    /// The names of that directory, and of the programs in the command.
    pub names: Vec<String>,
    pub libraries: Libraries,
    pub is_interrupted: Option<fn() -> bool>,
}

impl Repository {
    /// Returns whether a search should go on. After an interruption, its result is not used.
    pub fn is_searchable(&self) -> bool {
        !self.is_interrupted.is_some_and(|is_interrupted| is_interrupted())
    }

    pub fn all_files(&self) -> impl Iterator<Item = &File> {
        self.files.iter().take_while(|_| self.is_searchable())
    }

    pub fn with_extension(&self, list: &str) -> impl Iterator<Item = &File> {
        self.all_files().filter(|file| file.has_extension(list))
    }

    /// Returns the application's own files, without its tests.
    pub fn own_files(&self) -> impl Iterator<Item = &File> {
        self.all_files().filter(|file| file.distance == 0 && !file.is_test())
    }

    pub fn own_code(&self) -> impl Iterator<Item = &File> {
        self.own_files().filter(|file| file.has_extension(CODE))
    }

    /// Returns the application's code that has one of these words. A regular expression takes far
    /// longer to reject a file.
    pub fn code_with(&self, list: &str) -> impl Iterator<Item = &File> {
        self.own_code().filter(|file| contains_any(&file.text, list))
    }

    /// Returns whether the application's code or build file has one of these texts.
    pub fn uses(&self, texts: &[&str]) -> bool {
        let build_files = self.own_files().filter(|file| is_listed(BUILD_FILES, file.name()));
        build_files
            .chain(self.own_code())
            .any(|file| texts.iter().any(|text| file.text.contains(text)))
    }

    /// Reads the application's build files, and the POMs of its parent directories.
    pub fn declared_libraries(&self) -> Libraries {
        let home = normalize(&self.current.join(&self.home));
        let parents = self.files.iter().filter(|file| {
            let directory = normalize(&self.current.join(file.directory()));
            file.name() == "pom.xml" && file.distance > 0 && home.starts_with(directory)
        });
        let own = self.own_files().filter(|file| is_listed(BUILD_FILES, file.name()));
        let texts = Vec::from_iter(own.chain(parents).map(|file| file.text.as_str()));
        Libraries::declared(&texts.join("\n"))
    }

    /// Returns the files at or below a path that another file names.
    pub fn referenced(&self, from: &File, path: &str) -> impl Iterator<Item = &File> + use<'_> {
        let path = self.resolve(from, path);
        self.files.iter().filter(move |file| file.path.starts_with(&path))
    }

    /// Returns the path from the current directory for one that a file names.
    pub fn resolve(&self, from: &File, path: &str) -> PathBuf {
        relative(&normalize(&self.current.join(from.directory()).join(path)), &self.current)
    }
}

/// Removes `.` and `..` from an absolute path.
pub fn normalize(path: &Path) -> PathBuf {
    let mut normal = PathBuf::new();
    for component in path.components() {
        if component == Component::ParentDir {
            normal.pop();
        } else {
            normal.push(component);
        }
    }
    normal
}

/// Counts the directories from `base` up to one that contains the path.
pub fn distance(path: &Path, base: &Path) -> usize {
    base.ancestors().position(|ancestor| path.starts_with(ancestor)).unwrap_or(0)
}

pub fn relative(path: &Path, base: &Path) -> PathBuf {
    let levels = distance(path, base);
    let rest = path.components().skip(base.components().count() - levels);
    std::iter::repeat_n(Component::ParentDir, levels).chain(rest).collect()
}
