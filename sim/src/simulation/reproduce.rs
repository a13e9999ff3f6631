//! Reads a test's environment variables, and builds the command that reproduces its run.

use std::fmt::Write as _;
use std::path::Path;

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
pub(super) fn again(seed: u64) -> String {
    let program = std::env::current_exe().ok();
    let thread = std::thread::current();
    let test = thread.name().filter(|name| *name != "main");
    command(seed, env_var("CARGO_PKG_NAME").as_deref(), program.as_deref(), test)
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
