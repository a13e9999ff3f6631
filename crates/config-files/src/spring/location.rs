//! The names of Spring's files, and the locations that `spring.config.import` lists.
//! Source: Spring Boot 3.5.0, `StandardConfigDataLocationResolver`.

use crate::location::Syntax;

/// From the lowest precedence to the highest.
const EXTENSIONS: [&str; 3] = [".yaml", ".yml", ".properties"];

/// The path of a file, in parts that can be concatenated.
#[derive(Clone, Copy)]
pub struct FileName<'a> {
    pub directory: &'a str,
    pub stem: &'a str,
    pub extension: &'a str,
}

impl<'a> FileName<'a> {
    pub fn of(path: &'a str) -> Self {
        let (directory, name) = path.split_at(path.rfind('/').map_or(0, |at| at + 1));
        let extension = EXTENSIONS.into_iter().find(|it| name.ends_with(it)).unwrap_or("");
        Self { directory, stem: &name[..name.len() - extension.len()], extension }
    }

    /// Returns the profile, if this is a profile's variant of the file named `base`.
    pub fn profile(self, base: &str) -> Option<&'a str> {
        self.stem.strip_prefix(base)?.strip_prefix('-')
    }

    /// Returns whether Spring finds this file when it searches for the name `base`.
    pub fn is_named(self, base: &str) -> bool {
        !self.extension.is_empty() && (self.stem == base || self.profile(base).is_some())
    }

    /// Returns the class path root or the working directory from which Spring finds this file.
    pub fn root(self) -> &'a str {
        let parent = |directory: &'a str| Self::of(directory.trim_end_matches('/'));
        let base = parent(self.directory);
        let config = [base, parent(base.directory)].into_iter().find(|it| it.stem == "config");
        config.map_or(self.directory, |it| it.directory)
    }
}

/// A file that may exist, and may have a variant for each profile.
#[derive(Clone)]
pub struct Candidate {
    start: String,
    extension: String,
    pub syntax: Syntax,
}

impl Candidate {
    /// Parses a path, which may end with a hint such as `[.yaml]`.
    pub fn file(text: &str) -> Self {
        let is_yaml = ["yml", "yaml"].iter().any(|it| text.trim_end_matches(']').ends_with(it));
        let path = text.rsplit_once("[.").map_or(text, |it| it.0);
        let FileName { directory, stem, extension } = FileName::of(path);
        let syntax = if is_yaml { Syntax::Yaml } else { Syntax::Properties };
        Self { start: format!("{directory}{stem}"), extension: extension.to_owned(), syntax }
    }

    pub fn in_directory(directory: &str, name: &str) -> [Self; 3] {
        EXTENSIONS.map(|extension| Self::file(&format!("{directory}{name}{extension}")))
    }

    pub fn path(&self, profile: Option<&str>) -> String {
        let suffix = profile.map(|it| format!("-{it}")).unwrap_or_default();
        normalize(&format!("{}{suffix}{}", self.start, self.extension))
    }
}

/// Removes `.` and `..` from a path, so that a file has one name.
pub fn normalize(path: &str) -> String {
    let mut parts = Vec::new();
    for (index, part) in path.split(['/', std::path::MAIN_SEPARATOR]).enumerate() {
        if part == ".." && parts.last().is_some_and(|it| !["..", ""].contains(it)) {
            parts.pop();
        } else if part != "." && (index == 0 || !part.is_empty()) {
            parts.push(part);
        }
    }
    parts.join("/")
}

/// Returns the path of a location, or `None` for a server, a wildcard or a tree of files. `root` is
/// the root of the class path, and `directory` has the importing file.
pub fn resolve(location: &str, root: &str, directory: &str) -> Option<String> {
    let working = root.strip_suffix("src/main/resources/").unwrap_or(root);
    let (base, path) = match location.split_once(':') {
        _ if location.contains('*') => return None,
        Some(("classpath", path)) => (root, path.trim_start_matches('/')),
        Some(("file", path)) => (working, path),
        Some(_) => return None,
        None => (directory, location),
    };
    Some(if path.starts_with('/') { path.to_owned() } else { format!("{base}./{path}") })
}
