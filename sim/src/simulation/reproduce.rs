//! The environment of a test: its variables, its output files, and the command that reruns it.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};

/// Reads an environment variable.
#[expect(
    clippy::disallowed_methods,
    reason = "the environment selects runs but does not affect them"
)]
pub(super) fn env_var(name: &str) -> Option<String> {
    std::env::var(name).ok()
}

/// Returns the command that reruns only the calling test, with only this seed.
#[expect(clippy::disallowed_methods, reason = "the path of the test does not affect any run")]
pub(super) fn rerun_command(seed: u64) -> String {
    let program = std::env::current_exe().ok();
    command(seed, env_var("CARGO_PKG_NAME").as_deref(), program.as_deref(), test_name().as_deref())
}

#[expect(clippy::disallowed_methods, reason = "the name of the test does not affect any run")]
fn test_name() -> Option<String> {
    std::thread::current().name().filter(|name| *name != "main").map(str::to_owned)
}

/// Returns `seedlog/TEST.EXTENSION` in Cargo's target directory, or else in the temporary one.
#[expect(clippy::disallowed_methods, reason = "the path of the test does not affect any run")]
pub(super) fn output_path(scenario: &str, extension: &str) -> PathBuf {
    let program = std::env::current_exe().unwrap_or_default();
    let target = program.ancestors().find(|folder| folder.join("CACHEDIR.TAG").is_file());
    let name = test_name().unwrap_or_else(|| scenario.to_owned()).replace("::", "-");
    let name = name.replace(|it: char| !it.is_alphanumeric() && it != '-', "_");
    let folder = target.map_or_else(std::env::temp_dir, Path::to_owned);
    folder.join(format!("seedlog/{name}.{extension}"))
}

pub(super) fn command(
    seed: u64,
    package: Option<&str>,
    program: Option<&Path>,
    test: Option<&str>,
) -> String {
    let mut text = format!("SEED={seed} cargo test");
    if let Some(package) = package {
        let _ = write!(text, " -p {package}");
    }
    let is_example = |program: &&Path| {
        program.parent().and_then(Path::file_name).is_some_and(|folder| folder == "examples")
    };
    let stem = program.filter(is_example).and_then(Path::file_stem).and_then(|stem| stem.to_str());
    // Cargo appends a hash to the executable's name.
    if let Some((example, _)) = stem.and_then(|stem| stem.rsplit_once('-')) {
        let _ = write!(text, " --example {example}");
    }
    if let Some(test) = test {
        let _ = write!(text, " {test} -- --exact");
    }
    text
}
