//! Classifies files by their names.

use std::path::Path;

use seedlog_text::{contains_any, is_listed};

use crate::text::last_name;

/// The languages that share their libraries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Ecosystem {
    Go,
    Python,
    Node,
    Jvm,
    DotNet,
    Rust,
    Ruby,
    Php,
    /// Languages of which only the build files are read.
    Other,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Source(Ecosystem),
    /// It declares the dependencies of a module.
    Build(Ecosystem),
    /// It has versions, also of indirect dependencies.
    Lock(Ecosystem),
    /// It may give values to variables.
    Data,
    /// It may create topics. Shell scripts are [`Kind::Data`], because they also set variables.
    Script,
}

const DATA: &str = "yml yaml json properties env toml conf ini cfg";

pub fn base_name(name: &str) -> &str {
    name.rsplit('/').next().unwrap_or(name)
}

pub fn directory(name: &str) -> &str {
    name.rsplit_once('/').map_or("", |(directory, _)| directory)
}

/// Returns a directory and those above it.
pub fn ancestors(start: &str) -> impl Iterator<Item = &str> {
    std::iter::successors(Some(start), |path| (!path.is_empty()).then(|| directory(path)))
}

pub fn kind(name: &str) -> Option<Kind> {
    use Ecosystem::*;
    let base = base_name(name);
    Some(match base {
        "go.mod" => Kind::Build(Go),
        "pyproject.toml" | "Pipfile" | "setup.py" | "setup.cfg" => Kind::Build(Python),
        "poetry.lock" | "uv.lock" | "pdm.lock" | "Pipfile.lock" => Kind::Lock(Python),
        "package.json" => Kind::Build(Node),
        "package-lock.json" | "yarn.lock" | "pnpm-lock.yaml" => Kind::Lock(Node),
        "pom.xml" | "build.gradle" | "build.gradle.kts" | "build.sbt" => Kind::Build(Jvm),
        "gradle.properties"
        | "libs.versions.toml"
        | "gradle.lockfile"
        | "Dependencies.scala"
        | "settings.gradle"
        | "settings.gradle.kts" => Kind::Lock(Jvm),
        "Directory.Packages.props" => Kind::Lock(DotNet),
        "Cargo.toml" => Kind::Build(Rust),
        "Cargo.lock" => Kind::Lock(Rust),
        "Gemfile" => Kind::Build(Ruby),
        "Gemfile.lock" => Kind::Lock(Ruby),
        "composer.json" => Kind::Build(Php),
        "mix.exs" | "rebar.config" | "project.clj" | "deps.edn" | "CMakeLists.txt"
        | "Package.swift" => Kind::Build(Other),
        _ if contains_any(base, ".min.js .d.ts .pb.go _pb2.py") => return None,
        _ => match last_name(base) {
            "go" => Kind::Source(Go),
            "py" => Kind::Source(Python),
            "js" | "mjs" | "cjs" | "ts" | "mts" | "cts" => Kind::Source(Node),
            "java" | "kt" | "scala" | "groovy" => Kind::Source(Jvm),
            "cs" => Kind::Source(DotNet),
            "rs" => Kind::Source(Rust),
            "rb" => Kind::Source(Ruby),
            "php" => Kind::Source(Php),
            "csproj" | "fsproj" | "vbproj" => Kind::Build(DotNet),
            "gemspec" => Kind::Build(Ruby),
            "txt" if name.contains("requirements") => Kind::Build(Python),
            "sh" => Kind::Data,
            extension if is_listed(DATA, extension) => Kind::Data,
            _ if base.starts_with(".env") || base.starts_with("Dockerfile") => Kind::Data,
            "bash" | "ps1" | "bat" | "cmd" | "mk" => Kind::Script,
            _ if !base.contains('.') => Kind::Script,
            _ => return None,
        },
    })
}

/// Returns the directory of the module that a build or lock file describes.
pub fn described_module(name: &str) -> &str {
    let parent = directory(name);
    let is_nested = matches!(base_name(name), "libs.versions.toml" | "Dependencies.scala")
        || base_name(parent) == "requirements";
    if is_nested { directory(parent) } else { parent }
}

/// Returns whether a path inside a repository is that of a test.
pub fn is_test(name: &str) -> bool {
    const DIRECTORIES: &str = "test tests Test Tests __tests__ __mocks__ spec e2e testdata \
        testutil testutils testFixtures integrationTest benches .github";
    const ENDINGS: &str = "-test/ -tests/ _test/ _tests/ Tests/ .Test/ .Testing/ src/it/";
    // The names of Java packages say nothing.
    if let Some((module, _)) = name.split_once("src/main/") {
        return module
            .split('/')
            .any(|part| is_listed(DIRECTORIES, part) || part.ends_with("-tests"));
    }
    let base = base_name(name);
    directory(name).split('/').any(|part| is_listed(DIRECTORIES, part))
        || contains_any(name, ENDINGS)
        || contains_any(base, "_test. -test. .test. .spec. -spec. _spec. Test. Tests. -dev.txt")
        || base.starts_with("test_")
        || is_listed("conftest.py tests.py tests.rs .env.test", base)
}

/// Returns whether a scan reads a file.
pub fn is_input(path: &Path) -> bool {
    kind(&path.to_string_lossy()).is_some()
}

/// Returns the ecosystem of a file with source code.
#[must_use]
pub fn source_ecosystem(name: &str) -> Option<Ecosystem> {
    if let Kind::Source(ecosystem) = kind(name)? { Some(ecosystem) } else { None }
}

/// Returns whether a file is source code, a script, a build file or a lock file.
pub fn is_source_file(path: &Path) -> bool {
    let name = path.to_string_lossy();
    // Most files without an extension are not scripts.
    let is_named =
        base_name(&name).contains('.') || is_listed("Makefile justfile", base_name(&name));
    is_named && kind(&name).is_some_and(|kind| kind != Kind::Data) || name.ends_with(".sh")
}
