//! Splits source code into tokens without comments. All operators that select a member become `.`.

use crate::files::Ecosystem::{self, DotNet, Go, Node, Php, Python, Ruby, Rust};

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Class {
    /// A name or a number.
    Word,
    /// The content of a string.
    Text,
    Symbol,
}

pub struct Token<'a> {
    pub class: Class,
    pub text: &'a str,
    /// The type arguments that follow a word.
    pub generics: &'a str,
    pub line: u32,
    /// Its column, if it is the first of its line.
    pub indent: Option<usize>,
    /// The index of the matching bracket, or else its own.
    pub partner: usize,
    /// The bracket around it.
    pub parent: Option<usize>,
}

struct Lexer<'a> {
    rest: &'a str,
    ecosystem: Ecosystem,
    is_scala: bool,
    line: u32,
    indent: Option<usize>,
    tokens: Vec<Token<'a>>,
    open: Vec<usize>,
}

/// How far to look for the end of type arguments or of a regular expression.
const LOOKAHEAD: usize = 200;

pub fn tokens<'a>(name: &str, text: &'a str, ecosystem: Ecosystem) -> Vec<Token<'a>> {
    let mut lexer = Lexer {
        rest: text,
        ecosystem,
        is_scala: name.ends_with(".scala"),
        line: 1,
        indent: Some(0),
        tokens: Vec::new(),
        open: Vec::new(),
    };
    while !lexer.rest.is_empty() {
        lexer.step();
    }
    lexer.tokens
}

fn word_length(bytes: &[u8]) -> usize {
    let mut length = 1;
    while length < bytes.len()
        && matches!(bytes[length], b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'_' | 128..)
    {
        length += 1;
    }
    length
}

impl<'a> Lexer<'a> {
    fn take(&mut self, length: usize) -> &'a str {
        let (taken, rest) = self.rest.split_at(length);
        self.rest = rest;
        taken
    }

    fn skip_lines(&mut self, length: usize) {
        for _ in self.take(length).matches('\n') {
            self.line += 1;
        }
    }

    fn skip_past(&mut self, end: &str) {
        self.skip_lines(self.rest.find(end).map_or(self.rest.len(), |at| at + end.len()));
    }

    fn skip_comment(&mut self) {
        self.take(self.rest.find('\n').unwrap_or(self.rest.len()));
    }

    fn push(&mut self, class: Class, text: &'a str) {
        let partner = self.tokens.len();
        let parent = self.open.last().copied();
        let indent = self.indent.take();
        self.tokens.push(Token {
            class,
            text,
            generics: "",
            line: self.line,
            indent,
            partner,
            parent,
        });
    }

    fn step(&mut self) {
        let ecosystem = self.ecosystem;
        let has_slashes = !matches!(ecosystem, Python | Ruby);
        let bytes = self.rest.as_bytes();
        match bytes {
            [first @ (b'\n' | b' ' | b'\t' | b'\r'), ..] => {
                let mut length = 1;
                while length < bytes.len() && matches!(bytes[length], b' ' | b'\t') {
                    length += 1;
                }
                self.take(length);
                if *first == b'\n' {
                    self.line += 1;
                    self.indent = Some(length - 1);
                }
            }
            [b'/', b'/', ..] if has_slashes => self.skip_comment(),
            [b'/', b'*', ..] if has_slashes => self.skip_past("*/"),
            [b'/', ..] if matches!(ecosystem, Node | Ruby) => self.slash(),
            [b'#', ..] if matches!(ecosystem, Python | Ruby | Php | DotNet) => self.skip_comment(),
            [b'=', b'b', ..] if ecosystem == Ruby && self.indent == Some(0) => {
                self.skip_past("\n=end")
            }
            [b'\\', b'\n' | b'\r', ..] => self.skip_past("\n"),
            [b'$', ..] if ecosystem == Php => self.skip_lines(1),
            [b':', b'"' | b'\'', ..] if ecosystem == Ruby => self.skip_lines(1),
            [b':', b'a'..=b'z', ..] if ecosystem == Ruby => {
                let symbol = self.take(word_length(bytes));
                self.push(Class::Text, &symbol[1..]);
            }
            [b'r', b'#', b'"', ..] if ecosystem == Rust => self.string(3, "\"#", false),
            [b'@', b'"', ..] if ecosystem == DotNet => self.string(2, "\"", false),
            [b'"', b'"', b'"', ..] => self.string(3, "\"\"\"", ecosystem == Python),
            [b'\'', b'\'', b'\'', ..] => self.string(3, "'''", true),
            [b'"', ..] => self.string(1, "\"", true),
            [b'`', ..] => self.string(1, "`", ecosystem != Go),
            [b'\'', b'\\', ..] | [b'\'', _, b'\'', ..] => self.string(1, "'", true),
            [b'\'', ..] if ecosystem != Rust && !self.is_scala => self.string(1, "'", true),
            [b'<', ..] if self.tokens.last().is_some_and(|token| token.text == ".") => {
                self.take(self.generics_length(b'<', b'>').max(1));
            }
            [b'@', ..] if ecosystem == Ruby => self.word(),
            [b'#', ..] if ecosystem == Node => self.word(),
            [b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'_' | b'$' | 128.., ..] => self.word(),
            _ => self.symbol(),
        }
    }

    fn string(&mut self, start: usize, quote: &str, has_escapes: bool) {
        let bytes = self.rest.as_bytes();
        let closing = quote.as_bytes();
        let is_one_line =
            has_escapes && matches!(quote, "'" | "\"") && !matches!(self.ecosystem, Rust | Php);
        let mut end = start;
        while end < bytes.len() {
            let is_closed = bytes[end] == closing[0] && bytes[end..].starts_with(closing);
            if is_closed || is_one_line && bytes[end] == b'\n' {
                break;
            }
            end += if has_escapes && bytes[end] == b'\\' { 2 } else { 1 };
        }
        let end = end.min(bytes.len());
        self.push(Class::Text, &self.rest[start..end]);
        self.skip_lines(end);
        self.rest = self.rest.strip_prefix(quote).unwrap_or(self.rest);
    }

    /// Reads a division or a regular expression.
    fn slash(&mut self) {
        let previous = self.tokens.last().map_or("", |token| token.text);
        let is_operand =
            matches!(previous, "(" | "," | "=" | ":" | "~" | "!" | "&&" | "||" | "return");
        let line = self.rest.as_bytes().windows(2).take(LOOKAHEAD);
        let end = line
            .take_while(|pair| pair[1] != b'\n')
            .position(|pair| pair[0] != b'\\' && pair[1] == b'/');
        self.take(end.filter(|_| is_operand).map_or(1, |end| end + 2));
        self.push(Class::Symbol, "/");
    }

    fn word(&mut self) {
        let word = self.take(word_length(self.rest.as_bytes()));
        self.push(Class::Word, word);
        let length = match self.rest.as_bytes() {
            [b'<', ..] | [b':', b':', b'<', ..] => self.generics_length(b'<', b'>'),
            [b'[', ..] if self.is_scala => self.generics_length(b'[', b']'),
            _ => return,
        };
        let generics = self.take(length);
        if let Some(token) = self.tokens.last_mut() {
            token.generics = generics;
        }
    }

    fn generics_length(&self, open: u8, close: u8) -> usize {
        let mut depth = 0;
        for (index, byte) in self.rest.bytes().enumerate().take(LOOKAHEAD) {
            if byte == open {
                depth += 1;
            } else if byte == close && depth == 1 {
                return index + 1;
            } else if byte == close {
                depth -= 1;
            } else if !byte.is_ascii_alphanumeric() && !b" ,._?*[]:'".contains(&byte) {
                break;
            }
        }
        0
    }

    fn symbol(&mut self) {
        let length = match self.rest.as_bytes() {
            [b'.', b'.', b'.', ..]
            | [b'=' | b'!', b'=', b'=', ..]
            | [b'|', b'|', b'=', ..]
            | [b'?', b'?', b'=', ..] => 3,
            [b':' | b'=' | b'!' | b'<' | b'>' | b'+' | b'|', b'=', ..]
            | [b'=' | b'-', b'>', ..]
            | [b'?', b'?' | b':' | b'.', ..] => 2,
            [first @ (b':' | b'|' | b'&' | b'*' | b'+'), second, ..] if first == second => 2,
            _ => 1,
        };
        let text = match self.take(length) {
            "::" | "?." | "\\" => ".",
            "->" if self.ecosystem == Php => ".",
            ":=" | "||=" | "??=" => "=",
            "===" => "==",
            "!==" => "!=",
            other => other,
        };
        let index = self.tokens.len();
        let opener =
            if matches!(text.as_bytes(), b")" | b"]" | b"}") { self.open.pop() } else { None };
        self.push(Class::Symbol, text);
        if let Some(opener) = opener {
            self.tokens[opener].partner = index;
            self.tokens[index].partner = opener;
            if self.ecosystem == Rust && text == "}" {
                self.remove_test(opener);
            }
        } else if matches!(text.as_bytes(), b"(" | b"[" | b"{") {
            self.open.push(index);
        }
    }

    /// Removes the content of the block just closed if it has `#[test]` or `#[cfg(test)]`.
    fn remove_test(&mut self, opener: usize) {
        let header = self.tokens[..opener].iter().rev().take(24).map(|token| token.text);
        let mut header: Vec<&str> =
            header.take_while(|text| !matches!(*text, ";" | "{" | "}")).collect();
        header.reverse();
        let header = header.concat();
        if ["#[cfg(test)]", "#[test]", "#[tokio.test"].iter().any(|mark| header.contains(mark)) {
            self.tokens.truncate(opener);
            self.push(Class::Symbol, ";");
        }
    }
}
