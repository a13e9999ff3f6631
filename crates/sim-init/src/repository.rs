//! The files around an application, ordered by their distance from it.

use std::path::{Component, Path, PathBuf};

use crate::text::{is_listed, regex};

pub const CODE: &str = "java kt scala cs go py js mjs cjs ts rs rb php";
pub const BUILD_FILES: &str = "pom.xml build.gradle build.gradle.kts go.mod package.json \
                               pyproject.toml requirements.txt Cargo.toml Gemfile";

pub struct File {
    /// The path from the current directory.
    pub path: PathBuf,
    /// The content. That of source code has no comments.
    pub text: String,
    /// The number of directories from the application up to one that contains the file.
    pub distance: usize,
}

impl File {
    pub fn new(path: PathBuf, text: &str, distance: usize) -> File {
        let text = text.trim_start_matches('\u{feff}').replace("\r\n", "\n");
        let mut file = File { path, text, distance };
        if file.has_extension("py rb") {
            file.text = regex!(r"(?m)(^|\s)#.*").replace_all(&file.text, "$1").into();
        } else if file.has_extension(CODE) {
            let comment = regex!(r"(^|\s)/(?:/.*|\*(?s:.*?)\*/)");
            file.text = comment.replace_all(&file.text, "$1").into();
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

    pub fn is_test(&self) -> bool {
        regex!(r"(^|/)(_*tests?_*/|test_)|[._](test|spec)\.").is_match(&self.location())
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
}

impl Repository {
    pub fn with_extension(&self, list: &str) -> impl Iterator<Item = &File> {
        self.files.iter().filter(|file| file.has_extension(list))
    }

    /// Returns the application's own files, without its tests.
    pub fn own_files(&self) -> impl Iterator<Item = &File> {
        self.files.iter().filter(|file| file.distance == 0 && !file.is_test())
    }

    pub fn own_code(&self) -> impl Iterator<Item = &File> {
        self.own_files().filter(|file| file.has_extension(CODE))
    }

    /// Returns whether the application's code or build file has one of these texts.
    pub fn uses(&self, texts: &[&str]) -> bool {
        let build_files = self.own_files().filter(|file| is_listed(BUILD_FILES, file.name()));
        build_files
            .chain(self.own_code())
            .any(|file| texts.iter().any(|text| file.text.contains(text)))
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
