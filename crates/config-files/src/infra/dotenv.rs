//! Gives `.env` files and Compose files the variables that `sim check` knows.

use std::collections::BTreeMap;
use std::sync::Arc;

use seedlog_dotenv::{Dialect, Expander, Expansion, Lookup, Problem, entries};

use super::files::Files;
use crate::MAX_BYTES;
use crate::delivery::may_affect_delivery;
use crate::found::Found;
use crate::location::{Location, Pair, Syntax};
use crate::model::Error;
use crate::secret::{is_key, is_secret_name};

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
        let mut expander = Expander::new(Dialect::Compose);
        for entry in entries(text) {
            let start = &entry.prefix;
            let location = Location::new(&file, entry.line, Syntax::Variable, &format!("{start}="));
            if entry.problem == Some(Problem::UnclosedQuote) {
                return Err(Error::at(&location.origin, "a quote is not closed", "close it"));
            } else if entry.is_assignment()
                && is_key(&entry.name)
                && let Some(value) = expander.value(&entry, &|name| self.lookup(name))
            {
                let value = self.within_limit(value)?;
                self.values.insert(entry.name.clone(), value.clone());
                pairs.push(Pair { key: entry.name, value, location });
            } else if may_affect_delivery(start) || start.starts_with("source ") {
                found.unread(&location.origin, "", "is not read: expected `NAME=value`");
            }
        }
        Ok(pairs)
    }

    /// Replaces the variables in text. One that is unknown or secret becomes `${NAME}`.
    pub fn expand(&self, text: &str) -> Result<String, Error> {
        self.within_limit(Expander::new(Dialect::Compose).expand(text, &|name| self.lookup(name)))
    }

    fn lookup(&self, name: &str) -> Lookup {
        match self.files.options.variables.get(name).or(self.values.get(name)) {
            _ if is_secret_name(name) => Lookup::Hidden,
            Some(value) => Lookup::Set(value.clone()),
            None => Lookup::Unknown,
        }
    }

    fn within_limit(&self, value: Expansion) -> Result<String, Error> {
        let is_cut = value.problem == Some(Problem::TooLarge);
        self.files.consume(self.file, if is_cut { 2 * MAX_BYTES } else { value.text.len() })?;
        Ok(value.text)
    }
}
