//! Splits a file for `psql`. `guard` checks what it would reach, and `dump` adapts it.

mod dump;
mod guard;

use std::ops::Range;

pub use self::dump::adapt;
pub use self::guard::check;
use crate::sql::{Lexer, Token, after, tokenize, word};

#[derive(Debug, thiserror::Error)]
pub enum ScriptError {
    #[error(
        "{file}:{line}: {action} can reach outside the private server, where the test has no \
         copies; remove it{hint}, or pass --allow-remote if the test may write there"
    )]
    Remote { file: String, line: usize, action: String, hint: &'static str },
    #[error(
        "{file}: has tables in several databases; choose one by adding its line at the end: {}",
        commands.join(" or ")
    )]
    SeveralDatabases { file: String, commands: Vec<String> },
}

enum Content {
    Statement(Vec<Token>),
    /// A command of `psql`, without its backslash.
    Command {
        name: String,
        arguments: String,
    },
}

struct Item {
    /// The comments and spaces before it.
    comments: Range<usize>,
    range: Range<usize>,
    content: Content,
}

/// Returns the statements and the commands, without the data of COPY.
fn split(sql: &[u8]) -> impl Iterator<Item = Item> {
    let mut lexer = Lexer { rest: sql };
    std::iter::from_fn(move || {
        let previous_end = sql.len() - lexer.rest.len();
        lexer.skip_comments_and_spaces();
        let start = sql.len() - lexer.rest.len();
        let content =
            if *lexer.rest.first()? == b'\\' { command(&mut lexer) } else { statement(&mut lexer) };
        let range = start..sql.len() - lexer.rest.len();
        let has_data = match &content {
            Content::Statement(tokens) => word(tokens, 0) == "copy" && reads_stdin(tokens),
            Content::Command { name, arguments } => {
                name == "copy" && reads_stdin(&tokenize(arguments.as_bytes()))
            }
        };
        while has_data
            && lexer.take_while(|byte| byte != b'\n').trim_ascii_end() != br"\."
            && lexer.eat(b"\n")
        {}
        Some(Item { comments: previous_end..start, range, content })
    })
}

fn reads_stdin(copy: &[Token]) -> bool {
    word(after(copy, "from"), 0) == "stdin"
}

fn statement(lexer: &mut Lexer) -> Content {
    let text = lexer.rest;
    let mut length = 0;
    while !lexer.rest.starts_with(br"\")
        && lexer.token().is_some_and(|token| token != Token::Symbol(b';'))
    {
        length = text.len() - lexer.rest.len();
        lexer.skip_comments_and_spaces();
    }
    Content::Statement(tokenize(&text[..length]))
}

fn command(lexer: &mut Lexer) -> Content {
    lexer.take(1);
    let name = lexer.take_while(|byte| !byte.is_ascii_whitespace() && !br"\;".contains(&byte));
    let name = String::from_utf8_lossy(name).to_lowercase();
    // The arguments end with the line, or at a backslash outside quotation marks.
    let mut quote = None;
    let mut length = 0;
    while !name.is_empty()
        && let Some(&byte) = lexer.rest.get(length)
    {
        match byte {
            b'\n' => break,
            b'\\' if quote.is_none() => break,
            b'\\' if lexer.rest.get(length + 1) != Some(&b'\n') => length += 1,
            _ if quote == Some(byte) => quote = None,
            b'\'' | b'"' => quote = quote.or(Some(byte)),
            _ => {}
        }
        length += 1;
    }
    Content::Command { name, arguments: String::from_utf8_lossy(lexer.take(length)).trim().into() }
}
