//! Finds passwords and tokens in commands, and keeps them out of reports and replay files.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::fmt::{self, Debug, Formatter};
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use seedlog_config_files::{holds_secret, is_secret_name};

use crate::process::shell::{self, Character, Role};

/// What is shown instead of a secret.
pub const HIDDEN: &str = "***";
/// Shorter values are too common to hide in the output of a program.
const MIN_LENGTH: usize = 4;
/// Shorter values are hidden only where they are a whole word.
const MIN_LENGTH_IN_WORD: usize = 8;
/// A user name of this length in a URL without a password is an access token.
const MIN_ACCESS_TOKEN: usize = 20;
/// Names with these endings say where a secret is, or only resemble the name of one.
const PUBLIC_SUFFIXES: [&str; 9] =
    ["file", "path", "dir", "field", "stdin", "endpoint", "location", "oldpwd", "toolchain"];
const PUBLIC_VALUES: [&str; 8] = ["true", "false", "yes", "no", "on", "off", "none", "null"];

/// A command whose secrets were replaced.
pub struct Replaced {
    pub words: Vec<String>,
    pub secrets: Vec<Secret>,
}

pub struct Secret {
    /// What it is, such as `PGPASSWORD` or `the password in a URL`.
    pub label: String,
    pub value: String,
}

/// The place of a secret in an argument.
struct Span {
    label: String,
    bytes: Range<usize>,
}

/// An argument as a program gets it, up to expansions. Each of those starts with a NUL.
#[derive(Default)]
struct Argument {
    text: String,
    /// The index of the word of the command that contains it.
    word: usize,
    /// For each byte of the text, the source of its character in that word.
    sources: Vec<Range<usize>>,
}

fn is_known_placeholder(name: &str) -> bool {
    let name = name.split(':').next().unwrap_or(name);
    shell::PLACEHOLDERS.contains(&name) || ["env", "token", "uuid", "index", "key"].contains(&name)
}

fn arguments(words: &[String], is_script: bool) -> Vec<Argument> {
    let mut all = Vec::new();
    for (word, text) in words.iter().enumerate() {
        for characters in shell::characters(text, is_script).split(|it| it.role == Role::Separator)
        {
            let mut argument = Argument { word, ..Argument::default() };
            for Character { value, source, role, .. } in characters {
                let is_placeholder =
                    shell::placeholder(text, source.start).is_some_and(is_known_placeholder);
                let is_literal = *role == Role::Literal && !is_placeholder;
                argument.text.push(if is_literal { *value } else { '\0' });
                argument.sources.resize(argument.text.len(), source.clone());
            }
            if !argument.text.is_empty() {
                all.push(argument);
            }
        }
    }
    all
}

/// Applies [`is_secret_name`] to an option, a header or a variable of a command.
pub fn names_secret(name: &str) -> bool {
    let lower = name.to_ascii_lowercase();
    is_secret_name(name)
        && name != "PWD"
        && !lower.starts_with("--no-")
        && !PUBLIC_SUFFIXES.iter().any(|suffix| lower.ends_with(suffix))
}

/// Returns the secret of an argument that is the value of an option, as in `--password x`.
fn option_value(text: &str, before: &[Argument]) -> Option<Span> {
    let option = before.last()?.text.as_str();
    let runs = |program: &str| before.iter().any(|it| it.text.rsplit('/').next() == Some(program));
    let span = |label: &str, start| Some(Span { label: label.into(), bytes: start..text.len() });
    let is_option = option.starts_with('-') && !option.contains(['=', ' ']);
    if text.starts_with("-p") && (runs("mysql") || runs("mariadb")) {
        span("-p", 2)
    } else if !is_option || text.starts_with('-') {
        None
    } else if names_secret(option) || (option == "-a" && runs("redis-cli")) {
        span(option, 0)
    } else if matches!(option, "-u" | "--user") && runs("curl") {
        span("the password of curl", text.find(':')? + 1)
    } else {
        None
    }
}

/// Returns the value after the `=` or `:` at a byte, if the name before it is that of a secret.
fn assigned_value(text: &str, at: usize) -> Option<Span> {
    let is_name = |it: char| it.is_ascii_alphanumeric() || "._-".contains(it);
    let before = text[..at].trim_end_matches([' ', '"', '\'']);
    let name = &before[before.trim_end_matches(is_name).len()..];
    let is_colon = text[at..].starts_with(':');
    // A colon also separates a host from its port.
    if !names_secret(name) || (is_colon && !text[at + 1..].starts_with([' ', '"', '\''])) {
        return None;
    }
    let rest = text[at + 1..].trim_start_matches(' ');
    let mut start = text.len() - rest.len();
    let length = if let Some(quote) = rest.chars().next().filter(|it| matches!(it, '"' | '\'')) {
        start += 1;
        let is_end = |end: &usize| !rest[1..=*end].ends_with('\\');
        rest[1..].match_indices(quote).map(|(end, _)| end).find(is_end)
    } else if name.len() == at {
        // The assignment is the whole argument.
        None
    } else if is_colon {
        rest.find([',', '}', '\n', '"', '\''])
    } else {
        rest.find([' ', '\n', '&', ';', '"', '\''])
    };
    let end = length.map_or(text.len(), |length| start + length);
    Some(Span { label: name.into(), bytes: start..end })
}

/// Returns the password in `user:password@host`, where the `@` is at a byte.
fn url_password(text: &str, at: usize) -> Option<Span> {
    let is_end = |it: char| it.is_whitespace() || it == '"';
    // A password may contain `@`, so only the last one before the host counts.
    let host = text[at + 1..].split(|it| is_end(it) || "/?,".contains(it)).next()?;
    let word = text[..at].rsplit(is_end).next()?;
    let user = match word.rsplit_once("://") {
        Some((_, user)) => user,
        None => word.split_once('=').map_or(word, |(_, user)| user),
    };
    let length = match user.split_once(':') {
        Some((name, password)) if !name.contains('/') && !user.contains('?') => password.len(),
        None if word.contains("://") && user.len() >= MIN_ACCESS_TOKEN && !user.contains('/') => {
            user.len()
        }
        _ => return None,
    };
    let label = "the password in a URL".into();
    (!host.contains('@')).then_some(Span { label, bytes: at - length..at })
}

/// Returns the secrets inside some text, in order. They may overlap.
fn embedded(text: &str) -> Vec<Span> {
    let mut spans = Vec::new();
    if let Some(start) = text.find("-----BEGIN") {
        spans.push(Span { label: "a PEM block".into(), bytes: start..text.len() });
    }
    if holds_secret(&text.replace('\'', "\"")) || text.to_ascii_lowercase().starts_with("cookie") {
        spans.extend(text.match_indices(['=', ':']).filter_map(|(at, _)| assigned_value(text, at)));
        spans.extend(text.match_indices('@').filter_map(|(at, _)| url_password(text, at)));
    }
    spans.sort_by_key(|span| span.bytes.start);
    spans
}

/// Returns the secrets of an argument, in order and without overlaps.
fn spans(argument: &Argument, before: &[Argument]) -> Vec<Span> {
    let text = &argument.text;
    let mut candidates = Vec::from_iter(option_value(text, before));
    let is_nested_script = matches!(before, [.., shell, option]
        if shell.text.ends_with("sh") && matches!(&*option.text, "-c" | "-ec" | "-lc"));
    if is_nested_script {
        let inner = arguments(std::slice::from_ref(text), true);
        for (index, argument) in inner.iter().enumerate() {
            for Span { label, bytes } in spans(argument, &inner[..index]) {
                let sources = &argument.sources[bytes];
                let bytes = sources[0].start..sources[sources.len() - 1].end;
                candidates.push(Span { label, bytes });
            }
        }
    } else {
        candidates.extend(embedded(text));
    }
    let mut found: Vec<Span> = Vec::new();
    for mut span in candidates {
        if let Some(expansion) = text[span.bytes.clone()].find('\0') {
            span.bytes.end = span.bytes.start + expansion;
        }
        let is_new = found.last().is_none_or(|last| last.bytes.end <= span.bytes.start);
        let value = text[span.bytes.clone()].to_ascii_lowercase();
        let is_public =
            PUBLIC_VALUES.contains(&&*value) || matches!(&*value, "" | "bearer " | "basic ");
        if is_new && !is_public {
            found.push(span);
        }
    }
    found
}

/// Replaces each secret of a command with the text that `replacement` returns for its value.
pub fn replace(
    words: &[String],
    is_script: bool,
    mut replacement: impl FnMut(&str) -> String,
) -> Replaced {
    let all = arguments(words, is_script);
    let mut replaced = Replaced { words: vec![String::new(); words.len()], secrets: Vec::new() };
    let mut copied = vec![0; words.len()];
    for (index, argument) in all.iter().enumerate() {
        let (word, copied) = (&mut replaced.words[argument.word], &mut copied[argument.word]);
        for Span { label, bytes } in spans(argument, &all[..index]) {
            let value = argument.text[bytes.clone()].to_owned();
            let replacement = replacement(&value);
            // The quotation marks between the characters stay, so that they remain balanced.
            for (position, source) in argument.sources[bytes].iter().enumerate() {
                word.push_str(words[argument.word].get(*copied..source.start).unwrap_or_default());
                if position == 0 {
                    word.push_str(&replacement);
                }
                *copied = source.end;
            }
            replaced.secrets.push(Secret { label, value });
        }
    }
    for (index, word) in replaced.words.iter_mut().enumerate() {
        word.push_str(&words[index][copied[index]..]);
    }
    replaced
}

/// Returns the variables that a command refers to with `{env:NAME}`.
pub fn variables(words: &[String]) -> Vec<&str> {
    let mut names = Vec::new();
    for word in words {
        for (at, _) in word.match_indices("{env:") {
            names.extend(shell::placeholder(word, at).and_then(|it| it.strip_prefix("env:")));
        }
    }
    names
}

/// The values to hide, longest first.
#[derive(Clone, Default)]
pub struct Secrets(Arc<[String]>);

impl Debug for Secrets {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.debug_struct("Secrets").finish_non_exhaustive()
    }
}

impl Secrets {
    pub fn with(&self, more: impl IntoIterator<Item = String>) -> Secrets {
        Secrets::new(self.0.iter().cloned().chain(more).collect())
    }

    /// Combines these values with the secrets in the environment.
    pub fn new(mut values: Vec<String>) -> Secrets {
        for (name, value) in std::env::vars_os() {
            let value = value.to_string_lossy().into_owned();
            let is_file = value.starts_with('/') && Path::new(&value).exists();
            if names_secret(&name.to_string_lossy()) && !is_file {
                values.push(value);
            } else {
                values.extend(embedded(&value).into_iter().map(|it| value[it.bytes].to_owned()));
            }
        }
        // A program may print only a part: the password of a JAAS entry, or a line of a key.
        let mut all = BTreeSet::new();
        for value in &values {
            all.insert(value.as_str());
            all.extend(value.lines().map(str::trim));
            all.extend(value.strip_prefix("Bearer ").or(value.strip_prefix("Basic ")));
            all.extend(embedded(value).into_iter().map(|span| &value[span.bytes]));
        }
        all.retain(|it| it.len() >= MIN_LENGTH && !PUBLIC_VALUES.contains(&&*it.to_lowercase()));
        let mut all: Vec<String> = all.into_iter().map(str::to_owned).collect();
        all.sort_by_key(|value| Reverse(value.len()));
        Secrets(all.into())
    }

    /// Hides the values in some text.
    pub fn redact(&self, text: &str) -> String {
        let mut text = text.to_owned();
        for value in self.0.iter() {
            let mut from = 0;
            while let Some(offset) = text[from..].find(value) {
                let (start, end) = (from + offset, from + offset + value.len());
                let is_in_word = text[..start].ends_with(char::is_alphanumeric)
                    || text[end..].starts_with(char::is_alphanumeric);
                if is_in_word && value.len() < MIN_LENGTH_IN_WORD {
                    from = end;
                } else {
                    text.replace_range(start..end, HIDDEN);
                    from = start + HIDDEN.len();
                }
            }
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn hide(script: &str) -> String {
        replace(&[script.into()], true, |_| HIDDEN.into()).words.remove(0)
    }

    #[test]
    fn secrets_are_found_in_the_usual_forms() {
        for (script, expected) in [
            ("PGPASSWORD=abc psql -c 'select 1'", "PGPASSWORD=*** psql -c 'select 1'"),
            (r#"A_TOKEN="a b\"c" app"#, r#"A_TOKEN="***" app"#),
            ("app --password 'a;b' --port 1", "app --password '***' --port 1"),
            ("app --db=postgres://app:a@b@db/shop", "app --db=postgres://app:***@db/shop"),
            ("app 'jdbc:x://db?password=abc&ssl=1'", "app 'jdbc:x://db?password=***&ssl=1'"),
            (
                r#"app 'a.LoginModule x password="a b";'"#,
                r#"app 'a.LoginModule x password="***";'"#,
            ),
            (r#"app -Dsasl.jaas.config='M password="a";'"#, "app -Dsasl.jaas.config='***'"),
            ("curl -H 'Authorization: Bearer x' -u a:b", "curl -H 'Authorization: ***' -u a:***"),
            (r#"app '{"password":"abc","a":1}'"#, r#"app '{"password":"***","a":1}'"#),
            ("sh -c 'PGPASSWORD=abc psql {dir}'", "sh -c 'PGPASSWORD=*** psql {dir}'"),
            ("mysql -pabc shop", "mysql -p*** shop"),
        ] {
            assert_eq!(hide(script), expected);
        }
    }

    #[test]
    fn references_to_secrets_are_not_secrets() {
        for script in [
            r#"PGPASSWORD="$PASSWORD" psql postgres://app@db:5432/shop"#,
            "app --password {env:A} --token=$(cat token) --password-file a --auth=false auth:80",
            "app --key {dir}/key --no-auth billing.py",
        ] {
            assert_eq!(hide(script), script);
        }
    }

    #[test]
    fn short_values_are_hidden_only_as_words() {
        let secrets = Secrets::new(vec!["shop".into(), r#"M password="made-up-1";"#.into()]);
        assert_eq!(secrets.redact("shop shopping xmade-up-1x"), "*** shopping x***x");
    }

    proptest! {
        #[test]
        fn any_command_can_be_searched(
            script in "(password|sh -c |://|[=:@'\"\\\\ $(){}`#é\n-]|a){0,24}",
            is_script: bool,
        ) {
            replace(std::slice::from_ref(&script), is_script, |_| HIDDEN.into());
            Secrets::new(vec![script.clone()]).redact(&script);
        }
    }
}
