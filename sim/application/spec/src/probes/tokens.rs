//! Splits a query into tokens from which its parts can be written again. The tokens of the proxies
//! keep neither the operators nor the spelling.

use seedlog_postgres::sql::{self, Lexer, Operand};

/// This bounds all recursion over tokens.
const MAX_DEPTH: usize = 32;
const OPERATORS: [&str; 18] = [
    "->>", "#>>", "<=>", "->", "#>", "<=", ">=", "<>", "!=", "==", "::", "@>", "<@", "@@", "@?",
    "<<", ">>", "=>",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Word,
    QuotedName,
    Text,
    Number,
    OtherOperand,
    Symbol,
    Parentheses,
    Brackets,
    /// Everything from `case` to `end`.
    Case,
}

#[derive(Debug)]
pub struct Token {
    pub kind: Kind,
    pub text: String,
    pub inner: Vec<Token>,
    follows_space: bool,
}

impl Token {
    /// Returns whether it is one of some keywords or symbols, which are separated by spaces.
    pub fn is(&self, choices: &str) -> bool {
        choices.split(' ').any(|choice| choice.eq_ignore_ascii_case(&self.text))
    }

    pub fn unquoted(&self) -> &str {
        self.text.trim_matches(['\'', '"', '`'])
    }

    pub fn name(&self) -> Option<String> {
        matches!(self.kind, Kind::Word | Kind::QuotedName).then(|| self.unquoted().to_lowercase())
    }

    pub fn is_subquery(&self) -> bool {
        match &self.inner[..] {
            [first, ..] if first.is("select with values table") => true,
            [only] => only.is_subquery(),
            [first, operator, ..] => operator.is("union except intersect") && first.is_subquery(),
            [] => false,
        }
    }
}

/// Writes tokens on one line, without their comments.
pub fn text_of(tokens: &[Token]) -> String {
    let mut text = String::new();
    for token in tokens {
        text.extend((token.follows_space && !text.is_empty()).then_some(' '));
        text.push_str(&token.text);
    }
    text
}

/// Returns whether one of some words occurs at any depth.
pub fn mentions(tokens: &[Token], words: &str) -> bool {
    tokens.iter().any(|token| token.is(words) || mentions(&token.inner, words))
}

/// Returns the index of the first of some keywords, or else the number of tokens.
pub fn find(tokens: &[Token], keywords: &str) -> usize {
    let is_keyword = |index: &usize| match &tokens[..=*index] {
        [.., dot, _] if dot.is(".") => false,
        [.., before, word] if before.is("distinct within") && word.is("from group") => false,
        _ => tokens[*index].is(keywords),
    };
    (0..tokens.len()).find(is_keyword).unwrap_or(tokens.len())
}

pub fn items(tokens: &[Token]) -> impl Iterator<Item = &[Token]> {
    tokens.split(|token| token.is(","))
}

/// Takes the next token, and returns its kind.
fn take_token(lexer: &mut Lexer<'_>) -> Option<Kind> {
    let first = *lexer.rest.first()?;
    if OPERATORS.iter().any(|operator| lexer.eat(operator.as_bytes())) {
        return Some(Kind::Symbol);
    } else if first == b'`' {
        lexer.quoted(false);
        return Some(Kind::QuotedName);
    }
    Some(match lexer.token()? {
        sql::Token::Word(word) if word == "case" => Kind::Case,
        sql::Token::Word(_) => Kind::Word,
        sql::Token::Quoted(_) => Kind::QuotedName,
        sql::Token::Operand(_) if first.is_ascii_digit() => Kind::Number,
        sql::Token::Operand(Operand::Literal(_)) if first == b'\'' => Kind::Text,
        // The value of `$1`, `E'..'` or `$$..$$` is not its text without the quotes.
        sql::Token::Operand(_) => Kind::OtherOperand,
        sql::Token::Symbol(b'(') => Kind::Parentheses,
        sql::Token::Symbol(b'[') => Kind::Brackets,
        sql::Token::Symbol(_) | sql::Token::Group(_) => Kind::Symbol,
    })
}

fn next_token(rest: &mut &str) -> Option<Token> {
    let mut lexer = Lexer { rest: rest.as_bytes() };
    lexer.skip_comments_and_spaces();
    let start = rest.len() - lexer.rest.len();
    let kind = take_token(&mut lexer)?;
    let (taken, after) = rest.split_at(rest.len() - lexer.rest.len());
    *rest = after;
    Some(Token { kind, text: taken[start..].into(), inner: Vec::new(), follows_space: start > 0 })
}

fn group(rest: &mut &str, end: &str, depth: usize) -> Option<Vec<Token>> {
    if depth > MAX_DEPTH {
        return None;
    }
    let mut tokens = Vec::new();
    while let Some(mut token) = next_token(rest) {
        if token.is(end) {
            return Some(tokens);
        } else if token.kind == Kind::Case {
            token.inner = group(rest, "end", depth + 1)?;
            token.text = format!("case {} end", text_of(&token.inner));
        } else if token.is("( [") {
            let closing = if token.is("(") { ")" } else { "]" };
            token.inner = group(rest, closing, depth + 1)?;
            token.text += &(text_of(&token.inner) + closing);
        }
        tokens.push(token);
    }
    (depth == 0).then_some(tokens)
}

/// Returns `None` if the groups are not closed, or are nested too deeply.
pub fn tokenize(mut sql: &str) -> Option<Vec<Token>> {
    group(&mut sql, ";", 0)
}
