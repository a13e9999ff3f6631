//! Resolves `${NAME:default}`, and recognizes the placeholders that other programs fill in.

use std::collections::{BTreeMap, BTreeSet};

use seedlog_text::letters;

use crate::found::Found;
use crate::location::{Location, Pair};
use crate::secret::{holds_secret, is_key, is_secret_name};
use crate::text::relaxed;
use crate::{MAX_BYTES, Options, Value};

const MAX_DEPTH: usize = 16;

/// The usual names of Kafka's configuration providers, as in `${file:/path:key}`.
const PROVIDERS: &str = "file env dir directory vault secrets configmaps securepass \
    secretsmanager ssm aws gcp azure keyvault sm";

/// The delimiters of templates and of Spring expressions.
const TEMPLATES: [(&str, &str); 5] =
    [("{{", "}}"), ("{%", "%}"), ("<%", "%>"), ("#{", "}"), ("$(", ")")];

/// Resolves the values of one file.
pub struct Resolver<'a> {
    options: &'a Options,
    is_spring: bool,
    values: BTreeMap<String, &'a str>,
    /// The keys and variables that a credential refers to, as [`letters`] returns them.
    secrets: BTreeSet<String>,
    /// The keys and variables that a placeholder has referred to, in the same form.
    used: BTreeSet<String>,
    /// The keys that are being resolved, to detect cycles.
    open: Vec<String>,
    /// The bytes that may still be scanned, which bounds the expansion.
    budget: usize,
    /// Whether a default was `-1`, which has two readings.
    is_ambiguous: bool,
}

impl<'a> Resolver<'a> {
    pub fn new(pairs: &[&'a Pair], options: &'a Options, is_spring: bool) -> Self {
        let mut values = BTreeMap::new();
        let mut by_name: BTreeMap<String, Vec<&str>> = BTreeMap::new();
        let mut pending = Vec::new();
        for pair in pairs {
            values.insert(pair.key.clone(), pair.value.as_str());
            if is_spring {
                values.insert(relaxed(&pair.key), pair.value.as_str());
            }
            if pair.value.contains("${") {
                by_name.entry(letters(&pair.key)).or_default().push(&pair.value);
                if is_secret_name(&pair.key) || holds_secret(&without_placeholders(&pair.value)) {
                    pending.push(pair.value.as_str());
                }
            }
        }
        let mut secrets = BTreeSet::new();
        while let Some(value) = pending.pop() {
            for name in credential_references(value) {
                pending.extend(by_name.remove(&name).unwrap_or_default());
                secrets.insert(name);
            }
        }
        // Token issuers and database users are often named after the application.
        secrets.remove("springapplicationname");
        let budget = 4 * MAX_BYTES;
        Self {
            options,
            is_spring,
            values,
            secrets,
            used: BTreeSet::new(),
            open: Vec::new(),
            budget,
            is_ambiguous: false,
        }
    }

    /// Returns whether a value that was resolved refers to this key or variable.
    pub fn has_used(&self, key: &str) -> bool {
        self.used.contains(&letters(key))
    }

    /// Returns the value of a pair, and how it is written.
    pub fn resolve(&mut self, pair: &Pair, found: &mut Found) -> (Value, Location) {
        let mut location = pair.location.clone();
        if self.secrets.contains(&letters(&pair.key)) {
            return (Value::Secret, location);
        }
        self.open = vec![pair.key.clone()];
        self.is_ambiguous = false;
        let value = match self.expand(&pair.value, 0) {
            Ok(text) if holds_secret(&text) => Value::Secret,
            Ok(text) => Value::Text(text.trim_ascii().to_owned()),
            Err(_) if holds_secret(&without_placeholders(&pair.value)) => Value::Secret,
            Err(value) => value,
        };
        if self.is_ambiguous {
            let note = "`${NAME:-1}` is read as in a shell, with the default 1; \
                for the default -1, write `${NAME:--1}`";
            found.note(&location.origin, note);
        }
        location.placeholder = self.prefixes(&pair.value);
        (value, location)
    }

    /// Returns the `${NAME:` of each placeholder whose default is the whole value.
    fn prefixes(&self, mut text: &str) -> Vec<String> {
        let mut prefixes = Vec::new();
        while prefixes.len() < MAX_DEPTH
            && let Some(("", inner, "")) = split(text)
            && let (name, Some(default)) = self.name_and_default(inner)
            && is_key(name)
            && !self.is_provider(name)
            && self.lookup(name).is_none()
        {
            prefixes.push(format!("${{{}", &inner[..inner.len() - default.len()]));
            text = default;
        }
        prefixes
    }

    /// Replaces every placeholder. The error is the value to use instead of the text.
    fn expand(&mut self, text: &str, depth: usize) -> Result<String, Value> {
        let mut expanded = String::new();
        let mut rest = text;
        while let Some((before, inner, after)) = split(rest) {
            expanded.push_str(before);
            expanded.push_str(&self.placeholder(inner, depth)?);
            rest = after;
        }
        expanded.push_str(rest);
        match template(&expanded) {
            Some(name) => self.variable(name).map(str::to_owned).ok_or_else(|| unresolved(name)),
            None => Ok(expanded),
        }
    }

    fn placeholder(&mut self, inner: &str, depth: usize) -> Result<String, Value> {
        let (mut name, mut default) = self.name_and_default(inner);
        if let Some(path) = default.filter(|_| self.is_provider(name)) {
            (name, default) = match name {
                "env" => self.name_and_default(path),
                _ => (path.rsplit([':', '/']).next().unwrap_or(path), None),
            };
        }
        if is_secret_name(name) || self.secrets.contains(&letters(name)) {
            return Err(Value::Secret);
        }
        let known = self.lookup(name);
        self.used.extend(known.map(|_| letters(name)));
        let text = known.or(default).ok_or_else(|| unresolved(name))?;
        self.budget = self.budget.saturating_sub(text.len() + 64);
        if depth >= MAX_DEPTH || self.budget == 0 {
            return Err(unresolved(name));
        }
        self.is_ambiguous |= !self.is_spring && known.is_none() && inner.ends_with(":-1");
        self.open.push(name.to_owned());
        let expanded = self.expand(text, depth + 1);
        self.open.pop();
        expanded
    }

    fn name_and_default<'t>(&self, inner: &'t str) -> (&'t str, Option<&'t str>) {
        match inner.split_once(':') {
            // Spring has no `:-`, and -1 is a common value.
            Some((name, "-1")) if self.is_spring => (name, Some("-1")),
            Some((name, rest)) => (name, Some(rest.strip_prefix(['-', '=']).unwrap_or(rest))),
            None => (inner, None),
        }
    }

    fn is_provider(&self, name: &str) -> bool {
        let declared = self.values.get("config.providers").copied().unwrap_or("");
        let mut names = PROVIDERS.split(' ').chain(declared.split(',').take(16).map(str::trim));
        // `${ENV:dev}` is a usual way to select a profile.
        let is_variable = name.is_empty() || self.is_spring && name.eq_ignore_ascii_case("env");
        !is_variable && names.any(|it| it.eq_ignore_ascii_case(name))
    }

    /// Returns a variable by its name, or by the name in the style of the environment.
    fn variable(&self, name: &str) -> Option<&'a str> {
        let variables = &self.options.variables;
        let upper =
            |dash| variables.get(&name.to_ascii_uppercase().replace('.', "_").replace('-', dash));
        let joined = || upper("").filter(|_| self.is_spring);
        variables.get(name).or_else(joined).or_else(|| upper("_")).map(String::as_str)
    }

    fn lookup(&self, name: &str) -> Option<&'a str> {
        let is_relaxed = self.is_spring && !name.contains(|c: char| c.is_uppercase() || c == '_');
        let other_spelling = || self.values.get(&relaxed(name)).filter(|_| is_relaxed);
        let in_file = || other_spelling().or_else(|| self.values.get(name)).copied();
        let is_open = self.open.iter().any(|open| open == name);
        self.variable(name).or_else(|| in_file().filter(|_| !is_open))
    }
}

fn unresolved(name: &str) -> Value {
    Value::Unresolved(if is_key(name) { name } else { "placeholder" }.to_owned())
}

/// Splits text at its first `${..}`, and drops the delimiters.
pub fn split(text: &str) -> Option<(&str, &str, &str)> {
    let (before, rest) = text.split_once("${")?;
    let mut depth = 1_usize;
    let end = rest.find(|c| {
        depth = depth + usize::from(c == '{') - usize::from(c == '}');
        depth == 0
    })?;
    Some((before, &rest[..end], &rest[end + 1..]))
}

fn without_placeholders(mut text: &str) -> String {
    let mut plain = String::new();
    while let Some((before, _, after)) = split(text) {
        plain.push_str(before);
        text = after;
    }
    plain + text
}

/// Returns the names that a credential refers to, except a user name, which is often the name of
/// the application too.
fn credential_references(value: &str) -> Vec<String> {
    let parts: Vec<&str> = value.split("${").collect();
    let is_user = |before: &str| before.trim_end_matches(['"', '\'', '\\']).ends_with("username=");
    let name = |part: &str| letters(part.split([':', '}']).next().unwrap_or(part));
    parts.windows(2).filter(|it| !is_user(it[0])).map(|it| name(it[1])).collect()
}

/// Returns the variable of the first template in the text: `{{ name }}`, `@name@` or `$NAME`.
fn template(text: &str) -> Option<&str> {
    for (open, close) in TEMPLATES {
        if let Some((inner, _)) = text.split_once(open).and_then(|it| it.1.split_once(close)) {
            let inner = inner.trim_start_matches(['-', '=', ' ']);
            let name = inner.split([' ', '|']).next().unwrap_or(inner);
            // Anything but a variable may be a literal, which must not be quoted.
            let is_variable = is_key(name) && !name.starts_with(char::is_numeric);
            return Some(if is_variable { name } else { "template" });
        }
    }
    let between = |delimiter: char| text.strip_prefix(delimiter)?.strip_suffix(delimiter);
    let shell = text.strip_prefix('$').filter(|name| !name.contains(char::is_lowercase));
    let unclosed = text.contains("${").then_some("placeholder");
    between('@').or(between('%')).or(shell).filter(|name| is_key(name)).or(unclosed)
}
