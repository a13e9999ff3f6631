//! Examines SQL without parsing it fully.

mod lexer;
mod mysql;
mod reach;
mod usage;

pub use lexer::{Lexer, Operand, Token, after, before, items, operands, tokenize, word};
pub use mysql::{MySqlLexer, MySqlStatement};
pub(crate) use reach::{Action, REMOTE_EXTENSIONS, Reach};
pub use usage::{Name, Usage};
