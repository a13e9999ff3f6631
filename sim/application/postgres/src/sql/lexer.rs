//! Splits PostgreSQL's SQL into tokens.

/// Deeper parentheses do not form groups. This bounds all recursion over tokens.
const MAX_DEPTH: usize = 64;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operand {
    Literal(Vec<u8>),
    /// The index of a parameter, from 0.
    Parameter(usize),
}

#[derive(Debug, PartialEq, Eq)]
pub enum Token {
    /// A keyword or a name, in lower case.
    Word(String),
    Quoted(String),
    Operand(Operand),
    /// Punctuation, or an operator. Longer operators such as `>=` are all `?`.
    Symbol(u8),
    /// The contents of parentheses or brackets.
    Group(Vec<Token>),
}

impl Token {
    /// Returns whether it is one of the keywords, which are separated by spaces.
    pub fn is(&self, keywords: &str) -> bool {
        matches!(self, Self::Word(word) if keywords.split(' ').any(|keyword| keyword == word))
    }

    pub fn name(&self) -> Option<&str> {
        if let Self::Word(name) | Self::Quoted(name) = self { Some(name) } else { None }
    }

    pub fn group(&self) -> Option<&[Token]> {
        if let Self::Group(tokens) = self { Some(tokens) } else { None }
    }
}

/// Returns the word at `index`, or an empty string.
pub fn word(tokens: &[Token], index: usize) -> &str {
    if let Some(Token::Word(word)) = tokens.get(index) { word } else { "" }
}

/// Returns what follows the first of the keywords, or nothing.
pub fn after<'a>(tokens: &'a [Token], keywords: &str) -> &'a [Token] {
    tokens.get(before(tokens, keywords).len() + 1..).unwrap_or_default()
}

/// Returns what precedes the first of the keywords, or everything.
pub fn before<'a>(tokens: &'a [Token], keywords: &str) -> &'a [Token] {
    let is_keyword = |index: &usize| match &tokens[..=*index] {
        [.., Token::Symbol(b'.'), _] => false,
        [.., distinct, from] if distinct.is("distinct") && from.is("from") => false,
        _ => tokens[*index].is(keywords),
    };
    &tokens[..(0..tokens.len()).find(is_keyword).unwrap_or(tokens.len())]
}

pub fn items(tokens: &[Token]) -> impl Iterator<Item = &[Token]> {
    tokens.split(|token| *token == Token::Symbol(b','))
}

/// Returns the parameters and literals at any depth.
pub fn operands(tokens: &[Token]) -> Vec<Operand> {
    let mut found = Vec::new();
    for token in tokens {
        if let Token::Operand(operand) = token {
            found.push(operand.clone());
        } else if let Token::Group(inner) = token {
            found.extend(operands(inner));
        }
    }
    found
}

pub fn tokenize(sql: &[u8]) -> Vec<Token> {
    let mut lexer = Lexer { rest: sql };
    group(&mut || lexer.token(), 0)
}

/// Reads tokens up to the end of the current parentheses.
pub(super) fn group(next: &mut dyn FnMut() -> Option<Token>, depth: usize) -> Vec<Token> {
    let mut tokens = Vec::new();
    let mut ungrouped = 0_usize;
    while let Some(token) = next() {
        if matches!(token, Token::Symbol(b'(' | b'[')) {
            if depth < MAX_DEPTH {
                tokens.push(Token::Group(group(next, depth + 1)));
            } else {
                ungrouped += 1;
            }
        } else if !matches!(token, Token::Symbol(b')' | b']')) {
            tokens.push(token);
        } else if ungrouped > 0 {
            ungrouped -= 1;
        } else {
            break;
        }
    }
    tokens
}

pub(super) fn in_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_' || !byte.is_ascii()
}

/// Reads one token at a time. The lexers for MySQL and for probes are built on it.
pub struct Lexer<'a> {
    pub rest: &'a [u8],
}

impl<'a> Lexer<'a> {
    pub fn take(&mut self, count: usize) -> &'a [u8] {
        self.rest.split_off(..count.min(self.rest.len())).unwrap_or_default()
    }

    pub fn take_while(&mut self, accept: impl Fn(u8) -> bool) -> &'a [u8] {
        self.take(self.rest.iter().take_while(|&&byte| accept(byte)).count())
    }

    pub fn eat(&mut self, prefix: &[u8]) -> bool {
        self.rest.strip_prefix(prefix).map(|rest| self.rest = rest).is_some()
    }

    pub fn skip_comments_and_spaces(&mut self) {
        let mut depth = 0_usize;
        while let Some(next) = self.rest.first() {
            if self.eat(b"/*") {
                depth += 1;
            } else if depth > 0 && self.eat(b"*/") {
                depth -= 1;
            } else if depth > 0 || next.is_ascii_whitespace() {
                self.take(1);
            } else if self.eat(b"--") {
                self.take_while(|byte| byte != b'\n' && byte != b'\r');
            } else {
                break;
            }
        }
    }

    pub fn token(&mut self) -> Option<Token> {
        self.skip_comments_and_spaces();
        let literal = |bytes| Token::Operand(Operand::Literal(bytes));
        Some(match *self.rest {
            [] => return None,
            [b'\'', ..] => literal(self.quoted(false)),
            [b'e' | b'E', b'\'', ..] => {
                self.take(1);
                literal(self.quoted(true))
            }
            [b'"', ..] => Token::Quoted(String::from_utf8_lossy(&self.quoted(false)).into()),
            [b'$', b'0'..=b'9', ..] => {
                self.take(1);
                let number = self.number(10, 5).and_then(|number| usize::try_from(number).ok());
                Token::Operand(Operand::Parameter(number?.wrapping_sub(1)))
            }
            [b'$', ..] => literal(self.dollar_quoted().into()),
            [b'0'..=b'9', ..] => literal(self.take_while(|b| in_word(b) || b == b'.').into()),
            [first, ..] if in_word(first) => {
                let word = self.take_while(|byte| in_word(byte) || byte == b'$');
                Token::Word(String::from_utf8_lossy(word).to_ascii_lowercase())
            }
            [b'<' | b'>' | b'!' | b':', b'=', ..] | [b'=', b'>', ..] => {
                self.take(2);
                Token::Symbol(b'?')
            }
            _ => Token::Symbol(self.take(1)[0]),
        })
    }

    fn dollar_quoted(&mut self) -> &'a [u8] {
        let tag = self.take(2 + self.rest[1..].iter().take_while(|&&byte| in_word(byte)).count());
        let end = self.rest.windows(tag.len()).position(|window| window == tag);
        let text = self.take(end.unwrap_or(usize::MAX));
        self.eat(tag);
        text
    }

    pub fn quoted(&mut self, escapes: bool) -> Vec<u8> {
        let quote = self.take(1);
        let mut text = Vec::new();
        loop {
            if escapes && self.eat(b"\\") {
                self.escape(&mut text);
                continue;
            }
            let next = self.take(1);
            if next.is_empty() || (next == quote && !self.eat(quote)) {
                return text;
            }
            text.push(next[0]);
        }
    }

    fn escape(&mut self, text: &mut Vec<u8>) {
        if let Some(code) = self.number(8, 3) {
            return text.push(code.to_le_bytes()[0]);
        }
        match self.take(1) {
            b"b" => text.push(8),
            b"f" => text.push(12),
            b"n" => text.push(b'\n'),
            b"r" => text.push(b'\r'),
            b"t" => text.push(b'\t'),
            b"x" => text.push(self.number(16, 2).map_or(b'x', |code| code.to_le_bytes()[0])),
            letter @ (b"u" | b"U") => {
                let code = self.number(16, if letter == b"u" { 4 } else { 8 });
                text.extend(code.and_then(char::from_u32).unwrap_or('?').to_string().bytes());
            }
            other => text.extend(other),
        }
    }

    fn number(&mut self, radix: u32, max_digits: usize) -> Option<u32> {
        let digits =
            self.rest.iter().take(max_digits).map_while(|&b| char::from(b).to_digit(radix));
        self.take(digits.clone().count());
        digits.reduce(|number, digit| number * radix + digit)
    }
}
