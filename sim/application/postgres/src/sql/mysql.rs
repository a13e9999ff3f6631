//! Splits MySQL's SQL into statements with the same tokens as PostgreSQL's.

use data_encoding::HEXLOWER_PERMISSIVE;

use super::lexer::{Lexer, Operand, Token, group, in_word};

/// The server runs the content of these comments. A version number may follow.
const EXECUTABLE_COMMENTS: [&[u8]; 2] = [b"/*!", b"/*M!"];
/// No server has this version. `mariadb-dump` uses it for a command to the client.
const UNREACHABLE_VERSION: &[u8] = b"999999";

#[non_exhaustive]
pub struct MySqlStatement<'a> {
    /// Without its delimiter.
    pub text: &'a [u8],
    /// A variable is a word that starts with `@`.
    pub tokens: Vec<Token>,
}

pub struct MySqlLexer<'a> {
    /// What ends a statement. It must not be empty.
    pub delimiter: &'a [u8],
    /// It is false in the SQL mode NO_BACKSLASH_ESCAPES.
    pub has_escapes: bool,
    input: Lexer<'a>,
    parameters: usize,
    is_in_comment: bool,
}

impl<'a> MySqlLexer<'a> {
    pub const fn new(sql: &'a [u8]) -> Self {
        let input = Lexer { rest: sql };
        Self { delimiter: b";", has_escapes: true, input, parameters: 0, is_in_comment: false }
    }

    /// Skips spaces and plain comments, and returns the remaining text.
    pub fn rest(&mut self) -> &'a [u8] {
        loop {
            self.input.take_while(|byte| byte.is_ascii_whitespace());
            match self.input.rest {
                rest if rest.starts_with(self.delimiter) => return rest,
                [b'#', ..] | [b'-', b'-'] | [b'-', b'-', 0..=b' ', ..] => _ = self.line(),
                [b'/', b'*', comment @ ..] if self.executable_content().is_none() => {
                    let end = comment.windows(2).position(|pair| pair == b"*/");
                    self.input.rest = end.map_or(&[], |end| &comment[end + 2..]);
                }
                rest => return rest,
            }
        }
    }

    /// Takes the rest of the current line.
    pub fn line(&mut self) -> &'a [u8] {
        self.input.take_while(|byte| byte != b'\n')
    }

    /// Takes the next statement, which may have no tokens.
    pub fn statement(&mut self) -> MySqlStatement<'a> {
        let start = self.rest();
        let tokens = group(&mut || self.token(), 0);
        // An unmatched parenthesis ends the group early.
        while self.token().is_some() {}
        let text = &start[..start.len() - self.input.rest.len()];
        self.input.eat(self.delimiter);
        MySqlStatement { text, tokens }
    }

    fn executable_content(&self) -> Option<&'a [u8]> {
        let rest = self.input.rest;
        let content = EXECUTABLE_COMMENTS.iter().find_map(|start| rest.strip_prefix(*start))?;
        (!content.starts_with(UNREACHABLE_VERSION)).then_some(content)
    }

    fn skip_to_token(&mut self) {
        loop {
            self.rest();
            if let Some(content) = self.executable_content() {
                self.input.rest = content;
                self.input.take_while(|byte| byte.is_ascii_digit());
                self.is_in_comment = true;
            } else if self.is_in_comment && self.input.eat(b"*/") {
                self.is_in_comment = false;
            } else {
                return;
            }
        }
    }

    /// Returns `None` at the end of the statement.
    fn token(&mut self) -> Option<Token> {
        self.skip_to_token();
        if self.input.rest.starts_with(self.delimiter) {
            return None;
        }
        Some(match *self.input.rest {
            [] => return None,
            [b'\'' | b'"', ..] => literal(self.string()),
            [b'`', ..] => Token::Quoted(String::from_utf8_lossy(&self.input.quoted(false)).into()),
            [b'x' | b'X', b'\'', ..] => {
                self.input.take(1);
                literal(unhex(&self.input.quoted(false)))
            }
            [b'?', ..] => {
                self.input.take(1);
                self.parameters += 1;
                Token::Operand(Operand::Parameter(self.parameters - 1))
            }
            [b'0'..=b'9', ..] => {
                let number = self.word(b".");
                literal(number.strip_prefix(b"0x").map_or_else(|| number.to_vec(), unhex))
            }
            [first, ..] if in_word(first) || first == b'@' => {
                Token::Word(String::from_utf8_lossy(self.word(b"$@")).to_ascii_lowercase())
            }
            [b'<' | b'>' | b'!', b'=', ..] => {
                self.input.take(2);
                Token::Symbol(b'?')
            }
            _ => Token::Symbol(self.input.take(1)[0]),
        })
    }

    /// Takes a word that may also have some symbols. A delimiter ends it, as in `END$$`.
    fn word(&mut self, symbols: &[u8]) -> &'a [u8] {
        let rest = self.input.rest;
        let end = (0..rest.len()).find(|&index| {
            !in_word(rest[index])
                && (!symbols.contains(&rest[index]) || rest[index..].starts_with(self.delimiter))
        });
        self.input.take(end.unwrap_or(rest.len()))
    }

    fn string(&mut self) -> Vec<u8> {
        let quote = self.input.take(1)[0];
        let mut text = Vec::new();
        loop {
            text.extend(self.input.take_while(|byte| byte != quote && byte != b'\\'));
            match self.input.take(1) {
                b"\\" if self.has_escapes => text.extend(unescape(self.input.take(1))),
                b"\\" => text.push(b'\\'),
                _ if self.input.eat(&[quote]) => text.push(quote),
                _ => return text,
            }
        }
    }
}

const fn literal(bytes: Vec<u8>) -> Token {
    Token::Operand(Operand::Literal(bytes))
}

const fn unescape(letter: &[u8]) -> &[u8] {
    match letter {
        b"0" => b"\0",
        b"b" => b"\x08",
        b"n" => b"\n",
        b"r" => b"\r",
        b"t" => b"\t",
        b"Z" => b"\x1a",
        b"%" => br"\%",
        b"_" => br"\_",
        other => other,
    }
}

fn unhex(digits: &[u8]) -> Vec<u8> {
    // MySQL puts a zero before an odd number of digits.
    let padded = [&b"0"[..digits.len() % 2], digits].concat();
    HEXLOWER_PERMISSIVE.decode(&padded).unwrap_or_default()
}
