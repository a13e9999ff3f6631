//! Shows and saves the commands of a test without their secrets.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::path::Path;

use seedlog_run::run::shell_word;

use super::error::SpecError;
use super::stores::placeholders;
use super::upgrade::{Upgrade, Words};
use super::{ContainerOptions, Process, SetupJob, Spec, Test, dotenv, is_url};
use crate::resume::Resume;
use crate::secrets::{
    self, Found, Redact, Scanner, Secret, Secrets, Syntax, VARIABLE_PREFIX, Variables,
};
use crate::shell::{self, Quote, with_variables};

const PASSWORD_PREFIX: &str = "--password=";

/// A command of a test, or another option that may contain a secret.
struct Command<'a> {
    /// The option that gave it.
    label: String,
    words: &'a mut [String],
    syntax: Syntax,
    is_environment: bool,
}

/// Returns the commands of a test. `directory` is the working directory of the application.
fn commands<'a>(spec: &'a mut Spec, directory: &Path) -> Vec<Command<'a>> {
    let mut all = Vec::new();
    let mut add = |label: &str, syntax, words: &'a mut [String]| {
        all.push(Command { label: label.into(), words, syntax, is_environment: false })
    };
    let environment =
        |label, words| Command { label, words, syntax: Syntax::Arguments, is_environment: true };
    let mut environments = Vec::new();
    add("command", Syntax::of_command(&spec.command, directory), &mut spec.command);
    for Process { name, command, env, .. } in &mut spec.process {
        add(&format!("command of {name}"), Syntax::of_command(command, directory), command);
        environments.push(environment(format!("env of {name}"), env));
    }
    let after_commands = 1 + environments.len();
    environments.push(environment("env".into(), &mut spec.env));
    for command in spec.upgrade.iter_mut().flat_map(Upgrade::commands_mut) {
        add("upgrade", Syntax::of_command(command, directory), command);
    }
    let mut containers = Vec::from_iter(spec.containers.values_mut());
    containers.push(&mut spec.container);
    for SetupJob { name, command, env, container } in &mut spec.setup_jobs {
        add(&format!("command of {name}"), Syntax::of_command(command, directory), command);
        environments.push(environment(format!("env of {name}"), env));
        containers.push(container);
    }
    for ContainerOptions { image, entrypoint, volume, .. } in containers {
        add("image", Syntax::Arguments, image.as_mut_slice());
        add("volume", Syntax::Arguments, volume);
        if let Some(Words(words)) = entrypoint {
            add("entrypoint", Syntax::of_command(words, directory), words);
        }
    }
    add("setup", Syntax::Script, spec.setup.as_mut_slice());
    add("reset", Syntax::Script, spec.reset.as_mut_slice());
    add("check", Syntax::Script, spec.check.as_mut_slice());
    add("input-command", Syntax::Script, spec.input_command.as_mut_slice());
    add("send-command", Syntax::Script, spec.send_command.as_mut_slice());
    add("input-http", Syntax::Arguments, spec.input_http.as_mut_slice());
    add("postgres", Syntax::Arguments, spec.postgres.as_mut_slice());
    add("http", Syntax::Arguments, &mut spec.http);
    add("tcp", Syntax::Arguments, &mut spec.tcp);
    add("header", Syntax::Arguments, &mut spec.header);
    add("key", Syntax::Record, spec.key.as_mut_slice());
    add("value", Syntax::Record, spec.value.as_mut_slice());
    for (topic, format) in &mut spec.topic {
        add(&format!("key of {topic}"), Syntax::Record, format.key.as_mut_slice());
        add(&format!("value of {topic}"), Syntax::Record, format.value.as_mut_slice());
        add(
            &format!("input-command of {topic}"),
            Syntax::Script,
            format.input_command.as_mut_slice(),
        );
        add(&format!("header of {topic}"), Syntax::Arguments, &mut format.header);
    }
    for (number, step) in (1..).zip(&mut spec.step) {
        add(&format!("command of step {number}"), Syntax::Script, step.command.as_mut_slice());
        add(&format!("sql of step {number}"), Syntax::Record, step.sql.as_mut_slice());
        add(&format!("request of step {number}"), Syntax::Arguments, step.request.as_mut_slice());
        add(&format!("header of step {number}"), Syntax::Arguments, &mut step.header);
        add(&format!("key of step {number}"), Syntax::Record, step.key.as_mut_slice());
        add(&format!("value of step {number}"), Syntax::Record, step.value.as_mut_slice());
    }
    all.splice(after_commands..after_commands, environments);
    all.retain(|command| command.words.iter().any(|word| !word.is_empty()));
    all
}

/// Collects the secrets of all commands. Fails if one refers to a variable that is not set.
pub fn find_secrets(
    spec: &Spec,
    directory: &Path,
    in_files: &Variables,
) -> Result<Secrets, SpecError> {
    let scanner = Scanner::new(placeholders(spec));
    let mut values = Vec::new();
    for command in commands(&mut spec.clone(), directory) {
        let found = scanner.find(command.words, command.syntax);
        values.extend(found.into_iter().map(|found| found.secret));
        for name in secrets::variables(command.words) {
            if command.is_environment && in_files.contains_key(name) {
                continue;
            }
            let Some(value) = std::env::var(name)
                .ok()
                .or(in_files.get(name).cloned().filter(|_| spec.has_images()))
            else {
                return Err(SpecError::UnsetSecret { option: command.label, name: name.into() });
            };
            // In a record, the name of the field decides.
            if command.syntax != Syntax::Record {
                values.push(value.into());
            }
        }
    }
    for name in secrets::variables(spec.scram_password.as_slice()) {
        std::env::var(name)
            .map_err(|_| SpecError::UnsetVariable { variable: name.into() }.at("scram-password"))?;
    }
    values.extend(spec.scram_password.iter().map(|given| with_variables(given).into()));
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
    /// Hides the secrets of the test in some text, and whatever has the form of one.
    #[must_use]
    pub fn redact(&self, text: &str) -> String {
        self.secrets.redact(text.to_owned()).into_inner()
    }

    /// Returns the options with `{env:SEEDLOG_SECRET_1}` and so on in place of their secrets.
    #[must_use]
    pub fn spec_without_secrets(&self) -> Spec {
        let directory = &self.application_directory;
        let table = ReplayTable { spec: self.spec.clone(), directory, notes: Vec::new() };
        self.secrets.redact(table).into_inner().spec
    }

    /// Adds the passwords with which the application may log in.
    pub(super) fn add_passwords(&mut self) -> Result<(), SpecError> {
        for file in &self.spec.password_file {
            let path = self.directory.join(file);
            self.secrets.add_password_file(&path)?;
        }
        for template in &self.templates {
            self.secrets.add_passwords_in(&with_variables(&template.text));
        }
        Ok(())
    }

    /// Adds the secrets of `--template`, of images and of `.env` files. A user name there is often
    /// also that of the application.
    pub fn add_file_secrets(&mut self) {
        let processes = self.processes.iter().map(|process| &*process.name);
        let topics = self.inputs.iter().map(|topic| &topic.name).chain(&self.outputs);
        let names = processes.chain(topics.map(|topic| &**topic));
        let mut public: Vec<Secret> = names.map(Secret::from).collect();
        public.extend(shell::PLACEHOLDERS.map(|name| format!("{{{name}}}").into()));
        let names = placeholders(&self.spec);
        public.extend(names.iter().map(|name| format!("{{{name}}}").into()));
        let words = self
            .processes
            .iter()
            .flat_map(|process| &process.command)
            .flat_map(|word| word.split(' '));
        let programs = words
            .filter(|word| !word.starts_with('/'))
            .filter_map(|word| Some(self.application_directory.join(word).parent()?.to_owned()));
        let files = dotenv::nearby(
            programs.chain([self.application_directory.clone(), self.directory.clone()]),
        );
        let mounted = self.mounted_secrets().into_iter();
        self.secrets.extend(mounted.filter(|secret| !public.contains(secret)));
        let of_images = self.deployments.values().map(|deployment| &deployment.variables);
        for variables in files.iter().chain([&self.all_file_variables]).chain(of_images) {
            let mut found = secrets::in_variables(variables);
            self.secrets.add_logins(&found);
            found.retain(|secret| !public.contains(secret));
            self.secrets.extend(found);
        }
        for template in &self.templates {
            let found = secrets::in_document(&with_variables(&template.text));
            self.secrets.extend(found.into_iter().filter(|secret| !public.contains(secret)));
        }
    }

    /// Returns the words of a command without the secrets that its syntax shows.
    fn hide(&self, words: &[String], syntax: Syntax) -> Vec<String> {
        Scanner::new(placeholders(&self.spec)).hide(words, syntax)
    }

    /// Returns text for a terminal, without the secrets of the test.
    fn printable(&self, text: &str) -> String {
        printable(&self.redact(text))
    }

    /// Returns one printable line for each command, such as `reset: rm -f shop.db`.
    #[must_use]
    pub fn commands(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for command in commands(&mut self.spec.clone(), &self.application_directory) {
            let mut words = self.hide(command.words, command.syntax);
            if command.syntax == Syntax::Record {
                continue;
            } else if command.syntax == Syntax::Arguments {
                words = words.iter().map(|word| shell::quoted(word, Quote::None)).collect();
            }
            let text = self.printable(&words.join(" "));
            lines.push(format!("{}: {text}", command.label));
        }
        for (number, step) in (1..).zip(&self.spec.step) {
            lines.extend(
                step.sql.iter().map(|sql| format!("sql of step {number}: {}", self.printable(sql))),
            );
        }
        lines
    }

    /// Returns one printable line for each server that `allow-remote` applies to.
    #[must_use]
    pub fn servers(&self) -> Vec<String> {
        let Spec { postgres, http, tcp, .. } = &self.spec;
        let shown = |address: &str| {
            let hidden = Scanner::default().hide(&[with_variables(address)], Syntax::Arguments);
            printable(&hidden.concat())
        };
        let mut lines = Vec::new();
        if let Some(given) = postgres {
            lines.push(if is_url(given) {
                format!("postgres: {}, and its foreign servers", shown(given))
            } else {
                format!("postgres: the foreign servers and psql commands in {}", shown(given))
            });
        }
        for product in self.products().filter(|product| **product != seedlog_stores::POSTGRES) {
            lines.push(format!("{}: any server that its commands name", product.option));
        }
        for (name, address) in http.iter().chain(tcp).filter_map(|given| given.split_once('=')) {
            lines.push(format!("{name}: {}", shown(address)));
        }
        lines
    }

    /// Returns the options that a replay needs besides its file, each after a space.
    pub fn rerun_options(&self) -> String {
        let mut options = String::new();
        if let Some(kafka) = &self.kafka {
            let _ = write!(options, " --kafka {}", shell_word(&kafka.bootstrap));
        }
        if self.spec.allow_remote || self.kafka.as_ref().is_some_and(|kafka| kafka.allows_remote) {
            options.push_str(" --allow-remote");
        }
        if self.spec.no_isolation {
            options.push_str(" --no-isolation");
        }
        if self.has_other_command {
            let command = &self.spec.command;
            let syntax = Syntax::of_command(command, &self.application_directory);
            options.push_str(" --");
            for word in self.hide(command, syntax) {
                let _ = write!(options, " {}", shell_word(&self.printable(&word)));
            }
        }
        options
    }

    /// Returns the command that continues a search, from the arguments of `sim test`.
    pub fn resume_command(&self, resume: &Resume, arguments: &[String]) -> String {
        let end = arguments.iter().position(|word| word == "--").unwrap_or(arguments.len());
        let mut options = arguments[..end].to_vec();
        if let Some(index) = options.iter().position(|word| word == "--resume") {
            options.drain(index..=index + 1);
        }
        options.retain(|word| !word.starts_with("--resume="));
        let mut words = self.hide(&options, Syntax::Arguments);
        if let Some((separator, command)) = arguments[end..].split_first() {
            words.push(separator.clone());
            words.extend(
                self.hide(command, Syntax::of_command(command, &self.application_directory)),
            );
        }
        let words = words.iter().map(|word| format!(" {}", shell_word(&self.printable(word))));
        format!("sim test --resume {resume}{}", String::from_iter(words))
    }

    /// A recorded trial repeats exactly only with the probes that it had.
    pub fn records_lines(&self) -> bool {
        !self.spec.plain_start && self.spec.trial.as_ref().is_none_or(|trial| trial.records_lines)
    }
}

/// The `[test]` table of a replay file.
pub(super) struct ReplayTable<'a> {
    pub spec: Spec,
    /// The working directory of the application.
    pub directory: &'a Path,
    /// For each variable that replaces a secret, the comment that says what to set it to.
    pub notes: Vec<(String, String)>,
}

impl Redact for ReplayTable<'_> {
    /// Replaces secrets with references to variables, so that the file still works.
    fn hide(&mut self, _: &Secrets) {
        let mut scanner = Scanner::new(placeholders(&self.spec));
        // The scanner recognizes a secret by the name before it.
        let password = self.spec.scram_password.as_ref();
        let mut password = password.map(|given| format!("{PASSWORD_PREFIX}{given}"));
        let words = password.as_mut_slice();
        let mut commands = commands(&mut self.spec, self.directory);
        commands.push(Command {
            label: "scram-password".into(),
            words,
            syntax: Syntax::Arguments,
            is_environment: false,
        });
        let mut taken = BTreeSet::new();
        for command in &commands {
            taken.extend(secrets::variables(command.words).into_iter().map(str::to_owned));
            scanner.remember(scanner.find(command.words, command.syntax));
        }
        let names = (1..).map(|number| format!("{VARIABLE_PREFIX}{number}"));
        let mut names = names.filter(|name| !taken.contains(name));
        let mut variables: BTreeMap<Secret, String> = BTreeMap::new();
        for Command { label: option, words, syntax, .. } in commands {
            let replaced = scanner.replace(words, syntax, |Found { label, secret }| {
                if let Some(dummy) = secret.as_dummy() {
                    return dummy.into();
                }
                let name = variables.entry(secret).or_insert_with(|| {
                    let name = names.next().unwrap_or_default();
                    let label = printable(&label);
                    let note =
                        format!("# Set the environment variable {name} to {label} ({option}).");
                    self.notes.push((name.clone(), note));
                    name
                });
                format!("{{env:{name}}}")
            });
            words.clone_from_slice(&replaced);
        }
        self.spec.scram_password = password.map(|word| word.replacen(PASSWORD_PREFIX, "", 1));
    }
}
