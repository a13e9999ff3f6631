//! Shows and saves the commands of a test without their secrets.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::path::Path;

use seedlog_sim_run::run::shell_word;
use serde::Serialize;

use super::{Process, SearchOptions, Spec, Test, is_url};
use crate::fault::Fault;
use crate::process::shell::{self, Quote};
use crate::process::with_variables;
use crate::secrets::{self, HIDDEN, Replaced, Secrets};

/// A command of a test, or another option that may contain a secret.
struct Command<'a> {
    /// The option that gave it.
    label: String,
    words: &'a mut [String],
    is_script: bool,
}

impl Command<'_> {
    fn hidden(&self) -> Replaced {
        secrets::replace(self.words, self.is_script, |_| HIDDEN.into())
    }
}

/// Returns the commands of a test. `directory` is the working directory of the application.
fn commands<'a>(spec: &'a mut Spec, directory: &Path) -> Vec<Command<'a>> {
    let mut all = Vec::new();
    let mut add = |label: &str, is_script, words: &'a mut [String]| {
        if !words.is_empty() {
            all.push(Command { label: label.into(), words, is_script });
        }
    };
    add("command", shell::is_script(&spec.command, directory), &mut spec.command);
    for Process { name, command, env, .. } in &mut spec.process {
        add(&format!("command of {name}"), shell::is_script(command, directory), command);
        add(&format!("env of {name}"), false, env);
    }
    add("env", false, &mut spec.env);
    add("reset", true, spec.reset.as_mut_slice());
    add("check", true, spec.check.as_mut_slice());
    add("input-command", true, spec.input_command.as_mut_slice());
    add("send-command", true, spec.send_command.as_mut_slice());
    add("input-http", false, spec.input_http.as_mut_slice());
    add("postgres", false, spec.postgres.as_mut_slice());
    add("http", false, &mut spec.http);
    add("tcp", false, &mut spec.tcp);
    add("header", false, &mut spec.header);
    for (topic, format) in &mut spec.topic {
        add(&format!("input-command of {topic}"), true, format.input_command.as_mut_slice());
        add(&format!("header of {topic}"), false, &mut format.header);
    }
    all
}

/// Collects the secrets of all commands. Fails if one refers to a variable that is not set.
pub fn find_secrets(spec: &Spec, directory: &Path) -> Result<Secrets, String> {
    let mut values = Vec::new();
    for command in commands(&mut spec.clone(), directory) {
        values.extend(command.hidden().secrets.into_iter().map(|secret| secret.value));
        for name in secrets::variables(command.words) {
            let Ok(value) = std::env::var(name) else {
                return Err(format!(
                    "{}: the environment variable {name} is not set; set it to the value of \
                     {{env:{name}}}",
                    command.label
                ));
            };
            values.push(value);
        }
    }
    Ok(Secrets::new(values))
}

/// Escapes the characters that could hide a part of a line in a terminal.
fn printable(text: &str) -> String {
    let mut line = String::new();
    for character in text.chars() {
        if matches!(character, '"' | '\'' | '\\') {
            line.push(character);
        } else {
            line.extend(character.escape_debug());
        }
    }
    line
}

impl Test {
    /// Hides the secrets of the commands and of the environment in some text.
    #[must_use]
    pub fn redact(&self, text: &str) -> String {
        self.secrets.redact(text)
    }

    /// Returns one printable line for each command, such as `reset: rm -f shop.db`.
    #[must_use]
    pub fn commands(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for command in commands(&mut self.spec.clone(), &self.application_directory) {
            let mut words = command.hidden().words;
            if !command.is_script {
                words = words.iter().map(|word| shell::quoted(word, Quote::None)).collect();
            }
            let text = printable(&self.redact(&words.join(" ")));
            lines.push(format!("{}: {text}", command.label));
        }
        lines
    }

    /// Returns one printable line for each server that `allow-remote` applies to.
    #[must_use]
    pub fn servers(&self) -> Vec<String> {
        let Spec { postgres, http, tcp, .. } = &self.spec;
        let shown = |address: &str| {
            let hidden = secrets::replace(&[with_variables(address)], false, |_| HIDDEN.into());
            printable(&hidden.words.concat())
        };
        let mut lines = Vec::new();
        if let Some(given) = postgres {
            lines.push(if is_url(given) {
                format!("postgres: {}, and its foreign servers", shown(given))
            } else {
                format!("postgres: the foreign servers in {}", shown(given))
            });
        }
        for (name, address) in http.iter().chain(tcp).filter_map(|given| given.split_once('=')) {
            lines.push(format!("{name}: {}", shown(address)));
        }
        lines
    }

    /// Returns the options that a replay needs besides its file, each after a space.
    pub(crate) fn rerun_options(&self) -> String {
        let mut options = String::new();
        if let Some(kafka) = &self.kafka {
            let _ = write!(options, " --kafka {}", shell_word(&kafka.bootstrap));
        }
        if self.spec.allow_remote || self.kafka.as_ref().is_some_and(|kafka| kafka.allows_remote) {
            options.push_str(" --allow-remote");
        }
        options
    }

    /// Returns a scenario that repeats the test with these faults, for the current directory.
    pub(crate) fn replay_file(&self, faults: &[Fault]) -> String {
        #[derive(Serialize)]
        struct Root<'a> {
            test: Table<'a>,
        }
        #[derive(Serialize)]
        struct Table<'a> {
            #[serde(flatten)]
            spec: Spec,
            #[serde(flatten)]
            options: &'a SearchOptions,
        }
        // Replay files are shared, and each user consents to remote servers separately.
        let mut spec =
            Spec { fault: Some(faults.to_vec()), allow_remote: false, ..self.spec.clone() };
        let notes = refer_to_secrets(commands(&mut spec, &self.application_directory));
        let test = Table { spec, options: &self.options };
        let test = toml::to_string(&Root { test }).expect("a test is serializable");
        let lines: Vec<&str> = self.scenario.lines().filter(|it| !it.trim().is_empty()).collect();
        format!("{}\n\n{notes}{test}", lines.join("\n"))
    }
}

/// Replaces secrets with references to variables, and returns comments that say what to set.
fn refer_to_secrets(commands: Vec<Command<'_>>) -> String {
    let mut taken = BTreeSet::new();
    for command in &commands {
        taken.extend(secrets::variables(command.words).into_iter().map(str::to_owned));
    }
    let names = (1..).map(|number| format!("SEEDLOG_SECRET_{number}"));
    let mut names = names.filter(|name| !taken.contains(name));
    let mut variables: BTreeMap<String, String> = BTreeMap::new();
    let mut notes = String::new();
    let mut noted = BTreeSet::new();
    for command in commands {
        let replaced = secrets::replace(command.words, command.is_script, |value| {
            let next = || names.next().unwrap_or_default();
            format!("{{env:{}}}", variables.entry(value.into()).or_insert_with(next))
        });
        command.words.clone_from_slice(&replaced.words);
        for secret in replaced.secrets {
            let name = &variables[&secret.value];
            if noted.insert(name.clone()) {
                let (secret_name, label) = (printable(&secret.label), &command.label);
                let _ = writeln!(
                    notes,
                    "# Set the environment variable {name} to {secret_name} ({label})."
                );
            }
        }
    }
    notes
}
