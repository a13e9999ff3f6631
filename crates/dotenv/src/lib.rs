//! Parses `.env` files in the syntax of Docker Compose's `env_file`, for all commands.
//!
//! `parse` splits a file into entries, and `expand` gives each its value. Neither stops at a
//! mistake, because a secret must also be found in an invalid file. The caller decides what a
//! [`Problem`] means.

mod expand;
mod parse;
#[cfg(test)]
mod tests;

pub use expand::{Dialect, Expander, Expansion, Lookup};
pub use parse::{Entry, entries, quoted};

/// A mistake in an entry. No message quotes the value, which may be a secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Problem {
    #[error("expected NAME=VALUE; correct the line, or start it with #")]
    NoAssignment,
    #[error("a quotation mark is not closed; close it")]
    UnclosedQuote,
    #[error("text follows the closing quotation mark; put the whole value in one pair")]
    TextAfterQuote,
    #[error(
        "a reference is not supported; write ${{NAME}} or ${{NAME:-default}}, or put the value in \
         single quotes to keep it as it is"
    )]
    InvalidReference,
    #[error("{0} is required, but has no value; set it in your shell or on an earlier line")]
    Required(String),
    #[error("the references are nested too deeply or give too much text; use fewer of them")]
    TooLarge,
}
