//! Builds the runner from the rewritten workspace, dropping mutants that do not compile.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use seedlog_mutation_switch::{Kind, Mutant};
use serde_json::Value;

use crate::error::RewriteError;
use crate::tree;

/// Builds the runner and returns the path of its executable.
pub fn runner(root: &Path, profile: &str) -> Result<PathBuf, RewriteError> {
    let tree = root.join("target/mutation");
    let rejected_file = tree.join("refused.txt");
    let before = std::fs::read_to_string(&rejected_file).unwrap_or_default();
    let mut rejected: BTreeSet<String> = before.lines().map(String::from).collect();
    loop {
        let mutants = tree::write(root, &tree, &rejected)?;
        eprintln!("mutation: building the simulator with {} mutants", mutants.len());
        let messages = cargo(&tree, profile)?;
        if let Some(program) = messages.iter().find_map(|line| line["executable"].as_str()) {
            return Ok(program.into());
        }
        let errors = messages
            .iter()
            .map(|line| &line["message"])
            .filter(|message| message["level"] == "error");
        let failing: Vec<&Mutant> =
            errors.clone().flat_map(|error| failing(error, &mutants)).collect();
        if failing.is_empty() || failing.iter().any(|mutant| mutant.kind == Kind::Harmless) {
            let errors: String = errors.filter_map(|error| error["rendered"].as_str()).collect();
            return Err(RewriteError::Build { errors });
        }
        eprintln!("mutation: dropping the mutants on lines that do not compile");
        rejected.extend(failing.into_iter().map(|mutant| mutant.name.clone()));
        let names: Vec<&str> = rejected.iter().map(String::as_str).collect();
        tree::update(&rejected_file, names.join("\n").as_bytes())?;
    }
}

/// Runs `cargo build` and returns its JSON messages.
fn cargo(tree: &Path, profile: &str) -> Result<Vec<Value>, RewriteError> {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["build", "--package", "seedlog-mutation-hunt", "--profile", profile]);
    cargo.args(["--message-format", "json", "--target-dir", "target"]);
    let output = cargo.current_dir(tree).stderr(Stdio::inherit()).output();
    let output = output.map_err(|error| RewriteError::Cargo { source: error })?;
    Ok(output.stdout.split(|byte| *byte == b'\n').flat_map(serde_json::from_slice).collect())
}

/// Returns the mutants on the lines that a compiler error points to, or else those of its notes.
fn failing<'a>(error: &Value, mutants: &'a [Mutant]) -> Vec<&'a Mutant> {
    let spans = error["spans"].as_array().map_or(&[][..], Vec::as_slice);
    let is_blamed = |mutant: &&Mutant| {
        spans.iter().any(|span| {
            let file = Path::new(span["file_name"].as_str().unwrap_or_default());
            let lines = span["line_start"].as_u64()..=span["line_end"].as_u64();
            lines.contains(&u64::try_from(mutant.line).ok()) && file.ends_with(&mutant.file)
        })
    };
    let direct: Vec<&Mutant> = mutants.iter().filter(is_blamed).collect();
    if !direct.is_empty() {
        return direct;
    }
    let notes = error["children"].as_array().into_iter().flatten();
    notes.flat_map(|note| failing(note, mutants)).collect()
}
