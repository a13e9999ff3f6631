//! Reads the log, the commands, the variables and the files of an application for topic names.

use std::collections::BTreeMap;
use std::path::Path;

use seedlog::collections::CompactSort as _;

use super::advice::project_files;
use crate::discovery::{FirstRun, Guesses};
use crate::spec::Test;

const MAX_FILE_BYTES: u64 = 100_000;
const CODE: &[&str] =
    &["cjs", "cs", "go", "java", "js", "kt", "mjs", "py", "rb", "rs", "scala", "ts"];

fn has_extension(path: &Path, extensions: &[&str]) -> bool {
    path.to_string_lossy().rsplit('.').next().is_some_and(|last| extensions.contains(&last))
}

fn add_file(guesses: &mut Guesses, path: &Path) {
    if !path.metadata().is_ok_and(|file| file.is_file() && file.len() <= MAX_FILE_BYTES) {
        return;
    }
    let text = std::fs::read_to_string(path).unwrap_or_default();
    if has_extension(path, CODE) {
        guesses.add_code(&text);
    } else {
        guesses.add_settings(&text);
    }
}

pub fn guess(test: &Test, run: &FirstRun) -> Vec<String> {
    let mut guesses = Guesses::default();
    let directory = &test.application_directory;
    run.patterns.iter().for_each(|pattern| guesses.add_pattern(pattern));
    for process in &test.processes {
        for argument in process.command.iter().chain(&process.env).chain(&test.spec.env) {
            guesses.add_argument(argument);
            argument.split(' ').for_each(|word| add_file(&mut guesses, &directory.join(word)));
        }
    }
    let variables = BTreeMap::from_iter(std::env::vars_os());
    for (name, value) in
        variables.iter().filter(|(name, _)| name.to_string_lossy().contains("TOPIC"))
    {
        guesses.add_settings(&format!("{}={}", name.display(), value.display()));
    }
    test.templates.iter().for_each(|template| guesses.add_settings(&template.text));
    let mut in_log = Guesses::default();
    // The settings that Java clients print, and the frames of a stack trace, are indented.
    let lines = run.log.iter().rev().filter(|note| !note.message.starts_with(' '));
    lines.for_each(|note| in_log.add_settings(&note.message));
    let mut in_files = Guesses::default();
    let mut files = project_files(directory);
    files.retain(|file| !has_extension(file, &["md"]));
    files.compact_sort_by_key(|file| has_extension(file, CODE));
    files.iter().for_each(|file| add_file(&mut in_files, file));
    let known = run.topics.keys().chain(run.groups.keys()).map(String::as_str);
    let mut names = Guesses::merge([guesses, in_log, in_files], known);
    names.retain(|name| test.redact(name) == *name);
    names
}
