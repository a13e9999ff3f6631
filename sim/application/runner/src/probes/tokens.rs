//! Splits a query into tokens from which its parts can be written again. The lexers of the proxies
//! keep neither the operators nor the spelling.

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

fn skip_spaces_and_comments(mut sql: &str) -> &str {
    loop {
        sql = sql.trim_start();
        let end = match sql.get(..2) {
            Some("--") => "\n",
            Some("/*") => "*/",
            _ => return sql,
        };
        sql = sql[2..].split_once(end).map_or("", |(_, rest)| rest);
    }
}

/// Returns the length of a quoted string or name, in which a doubled quote stands for itself.
fn quoted_length(sql: &str, quote: char) -> usize {
    let mut end = 0;
    while sql[end..].starts_with(quote) {
        end = sql[end + 1..].find(quote).map_or(sql.len(), |length| end + length + 2);
    }
    end
}

fn next_token(rest: &mut &str) -> Option<Token> {
    let sql = skip_spaces_and_comments(rest);
    let first = sql.chars().next()?;
    let kind = match first {
        '\'' => Kind::Text,
        '"' | '`' => Kind::QuotedName,
        '0'..='9' => Kind::Number,
        '(' => Kind::Parentheses,
        '[' => Kind::Brackets,
        _ if first.is_alphabetic() || first == '_' => Kind::Word,
        _ => Kind::Symbol,
    };
    let word_length = |others: &str| {
        sql.find(|next: char| !next.is_alphanumeric() && !others.contains(next))
            .unwrap_or(sql.len())
    };
    let length = match kind {
        Kind::Text | Kind::QuotedName => quoted_length(sql, first),
        Kind::Number => word_length("."),
        Kind::Word | Kind::Case => word_length("_$"),
        Kind::Symbol | Kind::Parentheses | Kind::Brackets => {
            let operator = OPERATORS.into_iter().find(|operator| sql.starts_with(operator));
            operator.map_or(first.len_utf8(), str::len)
        }
    };
    let follows_space = sql.len() < rest.len();
    *rest = &sql[length..];
    let text = sql[..length].to_owned();
    let kind = if text.eq_ignore_ascii_case("case") { Kind::Case } else { kind };
    Some(Token { kind, text, inner: Vec::new(), follows_space })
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
