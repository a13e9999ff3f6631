//! Asks the user for what the runs have not found.

use std::path::Path;
use std::{fs, io};

use seedlog_runner::Console;

use crate::input::record;
use crate::planner::{Gap, Planner, TypedInput};
use crate::secrets::{is_credential, is_secret, public_value};
use crate::terminal::{Echo, Terminal};
use crate::text::{ends_with_word, regex};

#[derive(Debug, thiserror::Error)]
enum AnswerError {
    #[error("that file cannot be read: {0}")]
    Unreadable(#[from] io::Error),
    #[error("that is not a file; type its path from the current directory")]
    NoFile,
    #[error("that is not a file, or JSON with a field for a token; write {{token}} in the record")]
    NoToken,
    #[error("that is not the name of a variable; type only the name, and then its value")]
    NoName,
}

pub struct Interview<'a> {
    pub terminal: Terminal,
    pub console: &'a Console<'a>,
    /// Hides the value of a variable in all later output.
    pub add_secret: &'a dyn Fn(&str),
}

impl Interview<'_> {
    /// Asks until the user gives an answer, and returns whether there was one. `has_run` says
    /// whether the planner has another run even without an answer.
    pub fn ask(&mut self, planner: &mut Planner<'_>, has_run: bool) -> bool {
        while self.terminal.is_open()
            && let Some(gap) = if has_run { planner.early_gap() } else { planner.next_gap() }
        {
            (self.console.line)("");
            planner.explain(&gap).iter().for_each(|line| (self.console.line)(line));
            (self.console.line)("Press Enter alone to skip this question.");
            loop {
                match self.ask_for(&gap, planner) {
                    Ok(true) => return true,
                    Ok(false) => break,
                    Err(error) => (self.console.line)(&error.to_string()),
                }
            }
            planner.skip(gap);
        }
        false
    }

    /// Returns whether the planner has got an answer.
    fn ask_for(&mut self, gap: &Gap, planner: &mut Planner<'_>) -> Result<bool, AnswerError> {
        match gap {
            Gap::Tables(store) => {
                let Some(path) = self.terminal.ask("file", Echo::On) else { return Ok(false) };
                if !Path::new(&path).is_file() {
                    return Err(AnswerError::NoFile);
                }
                planner.set_tables(store, path);
            }
            Gap::Response(request) => {
                let Some(body) = self.read_record("body")? else { return Ok(false) };
                planner.set_response(request, record::without_secrets(&body));
            }
            Gap::Input { origin, is_http } => {
                let Some(input) = self.read_input(*is_http)? else { return Ok(false) };
                planner.set_input(origin, &input);
            }
            Gap::Variable(name) => return Ok(self.ask_for_variable(name, planner)),
            Gap::Unknown => {
                let Some(name) = self.terminal.ask("name", Echo::On) else { return Ok(false) };
                if !regex!(r"^[A-Za-z_][\w.]*$").is_match(&name) {
                    return Err(AnswerError::NoName);
                }
                return Ok(self.ask_for_variable(&name, planner));
            }
        }
        Ok(true)
    }

    /// Returns the typed text, or the content of the file that it names, as one line.
    fn read_record(&mut self, prompt: &str) -> io::Result<Option<String>> {
        let typed = self.terminal.ask_lines(prompt, Echo::On, record::is_unfinished);
        let Some(path) = typed.as_ref().filter(|text| Path::new(text).is_file()) else {
            return Ok(typed);
        };
        let mut text = String::new();
        for line in seedlog_text::decode(&fs::read(path)?).map_err(io::Error::other)?.lines() {
            text.push_str(line.trim());
            if !text.is_empty() && !record::is_unfinished(&text) {
                break;
            }
        }
        Ok(Some(text))
    }

    fn read_input(&mut self, is_http: bool) -> Result<Option<TypedInput>, AnswerError> {
        let Some(value) = self.read_record("value")? else { return Ok(None) };
        let mut input = TypedInput { templates: record::templates(&value), ..Default::default() };
        if input.templates.is_empty() {
            return Err(AnswerError::NoToken);
        } else if !is_http {
            let key = self.terminal.ask("key (optional)", Echo::On);
            input.keys.extend(key.iter().flat_map(|key| record::key_templates(key)));
        }
        while let Some(typed) = self.terminal.ask("name of a header (optional)", Echo::On) {
            let (name, value) = typed.split_once(['=', ':']).unwrap_or((&typed, ""));
            let value = if value.is_empty() { self.read_value(name) } else { Some(value.into()) };
            let value = public_value(name, value.unwrap_or_default().trim());
            input.headers.push(format!("{name}={value}"));
        }
        Ok(Some(input))
    }

    /// Reads the value of a variable or a header. An address may have a password too.
    fn read_value(&mut self, name: &str) -> Option<String> {
        if is_credential(name) || ends_with_word(name, "url uri dsn string config") {
            self.terminal.ask(&format!("{name} (not shown)"), Echo::Off)
        } else {
            self.terminal.ask(name, Echo::On)
        }
    }

    fn ask_for_variable(&mut self, name: &str, planner: &mut Planner<'_>) -> bool {
        let Some(value) = self.read_value(name) else { return false };
        if is_secret(name, &value) {
            (self.add_secret)(&value);
        }
        planner.set_variable(name, value);
        true
    }
}
