//! Finds the errors that an application logs for its inputs.

use std::collections::{BTreeMap, BTreeSet};

use crate::logged_error::{has_log_level, reports_error};
use seedlog_judge::tokens::{Finder, may_have_token};

/// Errors matter at the first inputs.
const MAX_EXAMINED: usize = 3_000;

#[derive(Clone)]
struct LoggedError {
    text: String,
    quotation: String,
    /// The line before an error without a token, which says what was being processed.
    previous_line: Option<String>,
}

/// The errors in one log.
#[derive(Clone, Default)]
pub struct InputErrors {
    errors: Vec<LoggedError>,
    previous_line: Option<String>,
    examined: usize,
}

impl InputErrors {
    pub fn add_line(&mut self, line: &str) {
        self.add_shortened(line, line);
    }

    /// Examines one form of a line, and quotes another.
    pub fn add_shortened(&mut self, line: &str, quotation: &str) {
        let previous_line = self.previous_line.take();
        if self.examined < MAX_EXAMINED && may_have_token(line) {
            self.examined += 1;
            if reports_error(line) {
                self.errors.push(LoggedError {
                    text: line.into(),
                    quotation: quotation.into(),
                    previous_line: None,
                });
            } else {
                self.previous_line = Some(line.into());
            }
        } else if previous_line.is_some() && has_log_level(line) && reports_error(line) {
            self.errors.push(LoggedError {
                text: line.into(),
                quotation: quotation.into(),
                previous_line,
            });
        }
    }

    /// Adds each error to the lists of its inputs.
    pub fn add_to(self, by_input: &mut BTreeMap<usize, Vec<String>>, finder: &Finder) {
        for LoggedError { text, quotation, previous_line } in self.errors {
            let inputs = BTreeSet::from_iter(
                finder.in_line(previous_line.as_ref().unwrap_or(&text).as_bytes()),
            );
            // One error after a whole batch may be about anything.
            if previous_line.is_none() || inputs.len() == 1 {
                for input in inputs {
                    by_input.entry(input).or_default().push(quotation.clone());
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_belongs_to_its_token_or_to_the_only_one_on_the_line_before() {
        let mut errors = InputErrors::default();
        for line in [
            "ERROR cannot store 731900001",
            "INFO processing 731900002",
            "ERROR handler failed",
            "INFO stored 731900003 and 731900004",
            "ERROR cannot export metrics",
        ] {
            errors.add_line(line);
        }
        let mut by_input = BTreeMap::new();
        errors.add_to(&mut by_input, &Finder::new(4));
        assert_eq!(Vec::from_iter(by_input.into_keys()), [0, 1]);
    }
}
