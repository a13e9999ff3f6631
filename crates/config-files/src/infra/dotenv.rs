//! Parses `.env` files, and interpolates variables as the Compose Specification says.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::files::Files;
use crate::delivery::may_affect_delivery;
use crate::found::Found;
use crate::location::{Location, Pair, Syntax};
use crate::model::Error;
use crate::placeholder;
use crate::secret::{is_key, is_secret_name};
use crate::text::lines;

const MAX_DEPTH: usize = 16;

#[derive(Clone)]
pub struct Interpolator<'a> {
    pub files: &'a Files<'a>,
    file: &'a str,
    values: BTreeMap<String, String>,
}

impl<'a> Interpolator<'a> {
    pub fn new(files: &'a Files<'a>, file: &'a str) -> Self {
        Self { files, file, values: BTreeMap::new() }
    }

    /// Returns the variables of a `.env` file, and keeps them for later references.
    pub fn read(&mut self, file: &str, text: &str, found: &mut Found) -> Result<Vec<Pair>, Error> {
        let file: Arc<str> = file.into();
        let mut pairs = Vec::new();
        let mut lines = lines(text);
        while let Some((number, line)) = lines.next() {
            let line = line.trim();
            if line.is_empty() || line.starts_with('#') {
                continue;
            }
            let (start, rest) = line.split_once(['=', ':']).unwrap_or((line, ""));
            let key = start.trim_start_matches("export ").trim();
            let location = Location::new(&file, number, Syntax::Variable, &format!("{start}="));
            if !is_key(key) || start == line {
                if may_affect_delivery(start) || line.starts_with("source ") {
                    found.unread(&location.origin, "", "is not read: expected `NAME=value`");
                }
                continue;
            }
            let quote = rest.trim_start().chars().next().filter(|c| "\"'".contains(*c));
            let mut value = String::new();
            if let Some(quote) = quote {
                let mut rest = &rest.trim_start()[1..];
                while !push_quoted(rest, quote, &mut value) {
                    let error = || Error::at(&location.origin, "a quote is not closed", "close it");
                    (_, rest) = lines.next().ok_or_else(error)?;
                }
            } else {
                value.push_str(rest.split(" #").next().unwrap_or(rest).trim());
            }
            if quote != Some('\'') {
                value = self.expand(&value)?;
            }
            self.values.insert(key.to_owned(), value.clone());
            pairs.push(Pair { key: key.to_owned(), value, location });
        }
        Ok(pairs)
    }

    /// Replaces the variables in text. One that is unknown or secret becomes `${NAME}`.
    pub fn expand(&self, text: &str) -> Result<String, Error> {
        self.expand_at(text, 0)
    }

    fn expand_at(&self, mut text: &str, depth: usize) -> Result<String, Error> {
        self.files.consume(self.file, text.len())?;
        let name_end = |text: &str| {
            text.find(|c: char| !c.is_ascii_alphanumeric() && c != '_').unwrap_or(text.len())
        };
        let mut expanded = String::new();
        while let Some((before, rest)) = text.split_once('$') {
            let (inner, after) = if rest.starts_with('{') {
                let Some((_, inner, after)) = placeholder::split(text) else { break };
                (inner, after)
            } else {
                rest.strip_prefix('$').map_or_else(|| rest.split_at(name_end(rest)), |it| ("", it))
            };
            expanded.push_str(before);
            let (name, modifier) = inner.split_at(name_end(inner));
            expanded.push_str(&self.variable(name, modifier, depth)?);
            text = after;
        }
        Ok(expanded + text)
    }

    fn variable(&self, name: &str, modifier: &str, depth: usize) -> Result<String, Error> {
        let value = self.files.options.variables.get(name).or(self.values.get(name));
        let value = value.filter(|it| !(it.is_empty() && modifier.starts_with(':')));
        self.files.consume(self.file, value.map_or(0, String::len))?;
        Ok(match (modifier.trim_start_matches(':').split_at_checked(1), value) {
            _ if name.is_empty() => "$".to_owned(),
            _ if is_secret_name(name) || depth == MAX_DEPTH => format!("${{{name}}}"),
            (Some(("-", text)), None) | (Some(("+", text)), Some(_)) => {
                self.expand_at(text, depth + 1)?
            }
            (Some(("+", _)), None) => String::new(),
            (_, Some(value)) => value.clone(),
            (_, None) => format!("${{{name}}}"),
        })
    }
}

/// Appends a line of a quoted value, and returns whether it has the closing quote.
fn push_quoted(line: &str, quote: char, value: &mut String) -> bool {
    let mut chars = line.chars().peekable();
    while let Some(c) = chars.next() {
        if c == quote {
            return true;
        }
        value.push(chars.next_if(|next| c == '\\' && [quote, '\\'].contains(next)).unwrap_or(c));
    }
    value.push('\n');
    false
}
