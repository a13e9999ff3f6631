//! Finds the first thing in a file that would reach outside the private server.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use super::{Content, ScriptError, split};
use crate::sql::{Action, Reach, Token, Usage, tokenize, word};

pub fn check(sql: &[u8], file: &Path) -> Result<(), ScriptError> {
    Guard { directory: file.with_file_name(""), ..Guard::default() }.check_file(sql, file)
}

#[derive(Default)]
struct Guard {
    directory: PathBuf,
    included: BTreeSet<PathBuf>,
    variables: BTreeMap<String, String>,
    /// The routines that must not run, with the reason. The proxy checks later calls.
    routines: BTreeMap<String, Action>,
}

impl Guard {
    fn check_file(&mut self, sql: &[u8], file: &Path) -> Result<(), ScriptError> {
        let mut query = Vec::new();
        for item in split(sql) {
            let action = match item.content {
                Content::Statement(tokens) => {
                    query = tokens;
                    self.action_of(&query, &Usage::of_statement(&query))
                }
                Content::Command { name, .. } if name == "gexec" => {
                    let mut usage = Usage::default();
                    usage.add_strings(&query, 0);
                    self.action_of(&query, &usage)
                }
                Content::Command { name, arguments } => {
                    (!self.is_local(&name, &arguments, file)?).then(|| Action {
                        name: format!(r"\{}", name.escape_debug()),
                        reach: Reach::Remote,
                    })
                }
            };
            let Some(action) = action else { continue };
            let hint = match action.reach {
                Reach::Subscription => " (pg_dump --no-subscriptions)",
                Reach::Machine if word(&query, 1) == "tablespace" => {
                    " (pg_dumpall --no-tablespaces)"
                }
                Reach::Database(_)
                | Reach::Shared
                | Reach::Server
                | Reach::Replication
                | Reach::Session(_)
                | Reach::Machine
                | Reach::Remote => "",
            };
            let line = sql[..item.range.start].split(|byte| *byte == b'\n').count();
            return Err(ScriptError::Remote {
                file: file.display().to_string(),
                line,
                action: action.name,
                hint,
            });
        }
        Ok(())
    }

    fn action_of(&mut self, statement: &[Token], usage: &Usage) -> Option<Action> {
        let is_definition = matches!(word(statement, 0), "create" | "alter");
        let defines_routine = is_definition && !usage.routines.is_empty();
        let calls = usage
            .names
            .iter()
            .filter(|name| name.has_arguments && (defines_routine || !is_definition));
        let mut actions =
            usage.actions.iter().chain(calls.filter_map(|name| self.routines.get(&name.object)));
        let action = actions
            .find(|action| {
                matches!(action.reach, Reach::Machine | Reach::Remote | Reach::Subscription)
            })?
            .clone();
        self.routines.extend(usage.routines.iter().map(|name| (name.clone(), action.clone())));
        (!defines_routine).then_some(action)
    }

    /// Returns whether a command of `psql` stays on the private server, and writes no file.
    fn is_local(&mut self, name: &str, text: &str, file: &Path) -> Result<bool, ScriptError> {
        let arguments: Vec<String> = words(text).map(|word| self.expand(word)).collect();
        let first = arguments.first().map_or("", String::as_str);
        if text.split('\'').step_by(2).any(|unquoted| unquoted.contains('`')) {
            return Ok(false);
        }
        match name {
            "c" | "connect" => return Ok(is_same_server(&arguments)),
            "copy" => {
                return Ok(
                    Action::of_statement(&tokenize(format!("copy {text}").as_bytes())).is_none()
                );
            }
            "g" | "gx" | "o" | "out" | "s" | "w" | "write" => {
                return Ok(matches!(first, "" | "/dev/null"));
            }
            "!" | "e" | "edit" | "ef" | "ev" | "lo_export" | "setenv" => return Ok(false),
            // The name of the file comes from a query or from the environment.
            "cd" | "i" | "include" | "ir" | "include_relative" if first.starts_with([':', '~']) => {
                return Ok(false);
            }
            "cd" => self.directory.push(first),
            "i" | "include" => self.include(&self.directory.join(first))?,
            "ir" | "include_relative" => self.include(&file.with_file_name("").join(first))?,
            "set" if !arguments.is_empty() => {
                self.variables.insert(first.into(), arguments[1..].concat());
            }
            _ => {}
        }
        Ok(true)
    }

    /// Removes the quotation marks of an argument, and replaces a known variable at its start.
    fn expand(&self, argument: &str) -> String {
        let text = argument.trim_end_matches(';').replace(['\'', '"'], "");
        let expanded = text.strip_prefix(':').and_then(|name| {
            let rest =
                name.trim_start_matches(|letter: char| letter.is_alphanumeric() || letter == '_');
            Some(format!("{}{rest}", self.variables.get(name.strip_suffix(rest)?)?))
        });
        expanded.unwrap_or(text)
    }

    fn include(&mut self, file: &Path) -> Result<(), ScriptError> {
        // `psql` reports a file that cannot be read.
        if file.is_file()
            && file.canonicalize().is_ok_and(|path| self.included.insert(path))
            && let Ok(sql) = fs::read(file)
        {
            self.check_file(&sql, file)?;
        }
        Ok(())
    }
}

/// Splits at the spaces outside quotation marks.
fn words(text: &str) -> impl Iterator<Item = &str> {
    let mut quote = None;
    let words = text.split(move |letter: char| {
        if quote == Some(letter) {
            quote = None;
        } else if matches!(letter, '\'' | '"') {
            quote = quote.or(Some(letter));
        }
        quote.is_none() && letter.is_whitespace()
    });
    words.filter(|word| !word.is_empty())
}

/// Returns whether `\connect` keeps the host and the port. A connection string resets them.
fn is_same_server(arguments: &[String]) -> bool {
    let reuses = arguments.first().is_some_and(|option| option == "-reuse-previous=on");
    let [database, rest @ ..] = &arguments[usize::from(reuses)..] else { return true };
    let name = database.strip_prefix("dbname=").filter(|_| reuses).unwrap_or(database);
    (name == ":DBNAME" || !name.contains(['=', ':']))
        && rest.iter().skip(1).all(|argument| argument == "-")
}
