//! Finds and replaces the secrets in commands and in the values of options.

use std::cmp::Reverse;
use std::ops::Range;

use seedlog::collections::CompactSort as _;

use super::names::{Sensitivity, is_public_value};
use super::text::{self, Source, Span, is_in_name};
use super::{HIDDEN, Secret, forms, in_environment, named};
use crate::shell::{self, Character, Role};
use crate::text::is_listed;

/// Stands for each character of a placeholder, and for the `$` of a shell's expansion.
const EXPANSION: char = '\0';
const INPUT_PLACEHOLDERS: &str = "env token uuid index key time now hex";

/// An option that takes a password, although its name does not say so.
struct PasswordFlag {
    programs: &'static str,
    flag: &'static str,
    value: FlagValue,
}

#[derive(PartialEq, Eq)]
enum FlagValue {
    /// The password is in the same argument or in the next.
    Password,
    /// Without a password in the same argument, the program prompts for it.
    Attached,
    /// `user:password`.
    Login,
}

const PASSWORD_FLAGS: [PasswordFlag; 8] = [
    PasswordFlag {
        programs: "mysql mysqladmin mysqldump mysqlimport mysqlsh mariadb mariadb-admin \
                   mariadb-dump",
        flag: "-p",
        value: FlagValue::Attached,
    },
    PasswordFlag {
        programs: "mongo mongosh mongodump mongorestore mongoexport mongoimport cqlsh cypher-shell \
                   cbq couchbase-cli rabbitmqadmin beeline mycli sshpass",
        flag: "-p",
        value: FlagValue::Password,
    },
    PasswordFlag {
        programs: "sqlcmd bcp mssql-cli mosquitto_pub mosquitto_sub",
        flag: "-P",
        value: FlagValue::Password,
    },
    PasswordFlag {
        programs: "redis-cli valkey-cli keydb-cli",
        flag: "-a",
        value: FlagValue::Password,
    },
    PasswordFlag { programs: "influx", flag: "-t", value: FlagValue::Password },
    PasswordFlag { programs: "curl", flag: "-u", value: FlagValue::Login },
    PasswordFlag { programs: "curl etcdctl", flag: "--user", value: FlagValue::Login },
    PasswordFlag { programs: "http https xh", flag: "-a", value: FlagValue::Login },
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Syntax {
    /// A line that a shell reads.
    Script,
    Arguments,
    /// The template of a key or a value.
    Record,
}

impl Syntax {
    pub fn of_command(words: &[String], directory: &std::path::Path) -> Syntax {
        if shell::is_script(words, directory) { Syntax::Script } else { Syntax::Arguments }
    }
}

#[derive(Debug)]
pub struct Found {
    /// What it is, such as `PGPASSWORD` or `the password in a URL`.
    pub label: String,
    pub secret: Secret,
}

/// An argument as a program gets it, up to expansions.
#[derive(Default)]
struct Argument {
    text: String,
    /// The index of the word of the command that contains it.
    word: usize,
    /// The index of the first argument of its statement.
    first: usize,
    /// For each byte of the text, the source of its character in that word.
    sources: Vec<Range<usize>>,
}

impl PasswordFlag {
    fn find(&self, text: &str, before: &[Argument]) -> Option<Span> {
        let mut files = before.iter().filter_map(|argument| argument.text.rsplit('/').next());
        let program = files.find(|file| is_listed(self.programs, file))?;
        let mut value = text;
        if before.last()?.text != self.flag || self.value == FlagValue::Attached {
            value = text.strip_prefix(self.flag)?;
        }
        if self.value == FlagValue::Login {
            value = value.split_once(':')?.1;
        }
        let bytes = text.len() - value.trim_start_matches('=').len()..text.len();
        Some(Span { label: format!("the password of {program}"), bytes })
    }
}

/// Returns the password after the flag that starts some text, in a command that a log quotes.
pub fn password_flag<'a>(before: &str, text: &'a str) -> Option<&'a str> {
    let rest = PASSWORD_FLAGS.iter().find_map(|PasswordFlag { programs, flag, value }| {
        let rest = text.strip_prefix(flag)?;
        let statement = before.rsplit([';', '|', '\n']).next()?;
        let mut files = statement.split([' ', '/', '"', '\'', '\0']);
        files.find(|file| !file.starts_with('-') && is_listed(programs, file))?;
        let rest = if *value == FlagValue::Attached { rest } else { rest.trim_start_matches(' ') };
        let rest = rest.trim_start_matches(['=', '\'']);
        if *value != FlagValue::Login {
            return Some(rest);
        }
        Some(&rest[named::word(rest).find(':')? + 1..])
    });
    rest.map(named::word)
}

fn is_secret(name: &str, value: &str) -> bool {
    name.chars().all(is_in_name) && Sensitivity::of_setting(name, value) != Sensitivity::Public
}

/// Returns a secret that extends to the end of its argument, as in `--password x` or `TOKEN=x`.
fn named_value(text: &str, before: &[Argument]) -> Option<Span> {
    let option = before.last().map_or("", |argument| &argument.text);
    if option.starts_with('-') && is_secret(option, text) && !text.starts_with('-') {
        return Some(Span { label: option.into(), bytes: 0..text.len() });
    }
    let (name, value) = text.split_once('=')?;
    (is_secret(name, value) && !value.starts_with(['"', '\'']))
        .then(|| Span { label: name.into(), bytes: name.len() + 1..text.len() })
}

/// Returns the start of a value that is secret, given that its expansions must stay.
fn literal_part(value: &str, syntax: Syntax) -> &str {
    let Some((start, _)) = value.split_once(EXPANSION) else { return value };
    if start.ends_with(['=', '/', ':', '@', ' ', '"', '\'']) {
        // The expansion is a whole part of a URL or a list, whose other parts have their own names.
        let first = start.split_once(['&', ';', ',']).map_or("", |(first, _)| first);
        if first.trim_end_matches('=').contains('=') { "" } else { first }
    } else if syntax == Syntax::Record {
        // The test generates this value for each input.
        ""
    } else {
        start
    }
}

#[derive(Default)]
pub struct Scanner {
    /// The placeholders of the stores and the services.
    placeholders: Vec<String>,
    /// The secrets that are also recognized without a name.
    known: Vec<Found>,
}

impl Scanner {
    pub fn new(placeholders: Vec<String>) -> Scanner {
        let mut scanner = Scanner { placeholders, known: Vec::new() };
        scanner.remember(in_environment(Sensitivity::Certain));
        scanner
    }

    pub fn remember(&mut self, all: Vec<Found>) {
        self.known.extend(all.into_iter().filter(|found| found.secret.is_distinctive()));
    }

    fn starts_with_placeholder(&self, text: &str) -> bool {
        let Some((inside, _)) = text.strip_prefix('{').and_then(|rest| rest.split_once('}')) else {
            return false;
        };
        let name = inside.split(':').next().unwrap_or(inside);
        shell::PLACEHOLDERS.contains(&inside)
            || self.placeholders.iter().any(|placeholder| placeholder == inside)
            || (inside.split(':').all(|part| part.chars().all(is_in_name))
                && is_listed(INPUT_PLACEHOLDERS, name.rsplit('.').next().unwrap_or(name)))
    }

    fn arguments(&self, words: &[String], syntax: Syntax) -> Vec<Argument> {
        let mut all = Vec::new();
        let mut first = 0;
        for (word, text) in words.iter().enumerate() {
            let characters = shell::characters(text, syntax == Syntax::Script);
            for part in characters.split_inclusive(|character| character.role == Role::Separator) {
                let mut argument = Argument { word, first, ..Argument::default() };
                let mut ends_statement = false;
                let mut is_placeholder = false;
                for Character { value, source, role, .. } in part {
                    is_placeholder |= self.starts_with_placeholder(&text[source.start..]);
                    match role {
                        Role::Separator => {
                            ends_statement =
                                ";&|\n".contains(*value) && !text[..source.start].ends_with('>');
                        }
                        Role::Literal if !is_placeholder => argument.text.push(*value),
                        Role::Literal | Role::Expansion => argument.text.push(EXPANSION),
                    }
                    is_placeholder &= *value != '}';
                    argument.sources.resize(argument.text.len(), source.clone());
                }
                if !argument.text.is_empty() {
                    all.push(argument);
                }
                if ends_statement {
                    first = all.len();
                }
            }
        }
        all
    }

    fn spans_in_script(&self, script: &str) -> Vec<Span> {
        let all = self.arguments(&[script.into()], Syntax::Script);
        let mut spans = Vec::new();
        for (index, argument) in all.iter().enumerate() {
            let before = &all[argument.first..index];
            for Span { label, bytes } in self.spans(&argument.text, before, Syntax::Script) {
                let sources = &argument.sources[bytes];
                spans.push(Span { label, bytes: sources[0].start..sources[sources.len() - 1].end });
            }
        }
        spans
    }

    /// Returns the secrets of an argument, in order and without overlaps.
    fn spans(&self, text: &str, before: &[Argument], syntax: Syntax) -> Vec<Span> {
        let is_nested_script = matches!(before, [.., shell, option]
            if shell.text.ends_with("sh") && is_listed("-c -ec -lc", &option.text));
        let mut candidates = Vec::new();
        if is_nested_script {
            candidates.extend(self.spans_in_script(text));
        } else if syntax == Syntax::Record {
            candidates.extend(text::spans(text, Source::Document));
        } else {
            candidates.extend(PASSWORD_FLAGS.iter().find_map(|flag| flag.find(text, before)));
            candidates.extend(named_value(text, before));
            candidates.extend(text::spans(text, Source::Argument));
        }
        for bytes in forms::tokens(text) {
            let is_found = candidates.iter().any(|span| span.bytes.contains(&(bytes.end - 1)));
            if !is_found && !text[bytes.end..].starts_with(EXPANSION) {
                candidates.push(Span { label: "the key or token".into(), bytes });
            }
        }
        // In `auth=URL`, the name is that of a service.
        let service = text.split('=').next().unwrap_or(text);
        candidates.retain(|span| span.label != service || !self.placeholders.contains(&span.label));
        for Found { label, secret } in &self.known {
            for (at, value) in text.match_indices(&secret.0) {
                candidates.push(Span { label: label.clone(), bytes: at..at + value.len() });
            }
        }
        candidates.compact_sort_by_key(|span| (span.bytes.start, Reverse(span.bytes.end)));
        let mut found: Vec<Span> = Vec::new();
        for mut span in candidates {
            let value = literal_part(&text[span.bytes.clone()], syntax);
            span.bytes.end = span.bytes.start + value.len();
            let is_new = found.last().is_none_or(|last| last.bytes.end <= span.bytes.start);
            if is_new && !is_public_value(value) {
                found.push(span);
            }
        }
        found
    }

    /// Replaces each secret of a command with the text that `replacement` returns for it.
    pub fn replace(
        &self,
        words: &[String],
        syntax: Syntax,
        mut replacement: impl FnMut(Found) -> String,
    ) -> Vec<String> {
        let all = self.arguments(words, syntax);
        let mut replaced = vec![String::new(); words.len()];
        let mut copied = vec![0; words.len()];
        for (index, Argument { text, word, first, sources }) in all.iter().enumerate() {
            for Span { label, bytes } in self.spans(text, &all[*first..index], syntax) {
                let mut new =
                    Some(replacement(Found { label, secret: text[bytes.clone()].into() }));
                // The quotation marks between the characters stay, so that they remain balanced.
                for source in &sources[bytes] {
                    replaced[*word].extend(words[*word].get(copied[*word]..source.start));
                    replaced[*word].extend(new.take());
                    copied[*word] = source.end;
                }
            }
        }
        for (index, word) in replaced.iter_mut().enumerate() {
            word.push_str(&words[index][copied[index]..]);
        }
        replaced
    }

    pub fn hide(&self, words: &[String], syntax: Syntax) -> Vec<String> {
        self.replace(words, syntax, |_| HIDDEN.into())
    }

    pub fn find(&self, words: &[String], syntax: Syntax) -> Vec<Found> {
        let mut all = Vec::new();
        self.replace(words, syntax, |found| {
            all.push(found);
            String::new()
        });
        all
    }
}

/// Returns the variables that a command refers to with `{env:NAME}`.
pub fn variables(words: &[String]) -> Vec<&str> {
    let mut names = Vec::new();
    for word in words {
        for (at, _) in word.match_indices("{env:") {
            names.extend(shell::placeholder(word, at).and_then(|name| name.strip_prefix("env:")));
        }
    }
    names
}
