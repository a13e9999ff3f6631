//! Builds the hunt from the copy, and takes out the mistakes that the compiler refuses.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use seedlog_mutation_switch::Mistake;
use serde_json::Value;

use crate::tree;

/// Gives the program.
pub fn hunt(root: &Path, profile: &str) -> Result<PathBuf, String> {
    let tree = root.join("target/mutation");
    let remembered = tree.join("refused.txt");
    let before = std::fs::read_to_string(&remembered).unwrap_or_default();
    let mut refused: BTreeSet<String> = before.lines().map(String::from).collect();
    loop {
        let mistakes = tree::write(root, &tree, &refused)?;
        eprintln!("mutation: building the simulator with {} mistakes in its core", mistakes.len());
        let said = cargo(&tree, profile)?;
        if let Some(program) = said.iter().find_map(|line| line["executable"].as_str()) {
            let names: Vec<String> = refused.into_iter().collect();
            tree::update(&remembered, names.join("\n").as_bytes())?;
            return Ok(program.into());
        }
        let errors = said.iter().map(|line| &line["message"]).filter(|it| it["level"] == "error");
        let blamed: Vec<&Mistake> = errors.clone().flat_map(|it| blamed(it, &mistakes)).collect();
        if blamed.is_empty() {
            let errors: String = errors.filter_map(|error| error["rendered"].as_str()).collect();
            return Err(format!("the copy does not build; does the workspace?\n{errors}"));
        }
        eprintln!("mutation: taking out the mistakes in lines that the compiler has refused");
        refused.extend(blamed.into_iter().map(|mistake| mistake.name.clone()));
    }
}

/// What cargo says while it builds.
fn cargo(tree: &Path, profile: &str) -> Result<Vec<Value>, String> {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["build", "--package", "seedlog-mutation-hunt", "--profile", profile]);
    cargo.args(["--message-format", "json", "--target-dir", "target"]);
    let output = cargo.current_dir(tree).stderr(Stdio::inherit()).output();
    let output = output.map_err(|error| format!("cargo: {error}"))?;
    Ok(output.stdout.split(|byte| *byte == b'\n').flat_map(serde_json::from_slice).collect())
}

/// The mistakes in the lines that an error points at.
fn blamed<'a>(error: &Value, mistakes: &'a [Mistake]) -> Vec<&'a Mistake> {
    let spans = error["spans"].as_array().map_or(&[][..], Vec::as_slice);
    let is_blamed = |mistake: &&Mistake| {
        spans.iter().any(|span| {
            let file = Path::new(span["file_name"].as_str().unwrap_or_default());
            let lines = span["line_start"].as_u64()..=span["line_end"].as_u64();
            lines.contains(&u64::try_from(mistake.line).ok()) && file.ends_with(&mistake.file)
        })
    };
    mistakes.iter().filter(is_blamed).collect()
}
