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
    let program = std::env::current_exe().unwrap_or_default();
    let package = env_var("CARGO_MANIFEST_DIR").unwrap_or_default();
    let example = example_name(Path::new(&package), &program);
    command(seed, env_var("CARGO_PKG_NAME").as_deref(), example.as_deref(), test_name().as_deref())
}

/// Returns the example of a package from which a test program was built. `cargo test` would not
/// run its tests unless it is named.
pub(super) fn example_name(package: &Path, program: &Path) -> Option<String> {
    // Cargo appends a hash to the executable's name.
    let (target, _) = program.file_stem()?.to_str()?.rsplit_once('-')?;
    let sources = std::fs::read_dir(package.join("examples")).ok()?.flatten();
    let mut names =
        sources.filter_map(|source| Some(source.path().file_stem()?.to_str()?.to_owned()));
    names.find(|name| name.replace('-', "_") == target.replace('-', "_"))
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
    example: Option<&str>,
    test: Option<&str>,
) -> String {
    let mut text = format!("SEED={seed} cargo test");
    if let Some(package) = package {
        let _ = write!(text, " -p {package}");
    }
    if let Some(example) = example {
        let _ = write!(text, " --example {example}");
    }
    if let Some(test) = test {
        let _ = write!(text, " {test} -- --exact");
    }
    text
}
