//! Tokenizes a script line.

/// A word or an operator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Token {
    /// A name, number or duration: letters, digits and `_ . $ / - :`.
    Word(String),
    /// One of `-> <-> == != >= <= > < ( ) [ ] , + =`.
    Sign(&'static str),
}

const SYMBOLS: [&str; 15] =
    ["<->", "->", "==", "!=", ">=", "<=", ">", "<", "(", ")", "[", "]", ",", "+", "="];

/// Splits a line into tokens.
///
/// # Errors
/// If the line has a character that is not part of any token.
pub fn tokens(line: &str) -> Result<Vec<Token>, String> {
    let mut tokens = Vec::new();
    let mut rest = line.trim_start();
    while let Some(first) = rest.chars().next() {
        if let Some(sign) = SYMBOLS.iter().find(|sign| rest.starts_with(**sign)) {
            tokens.push(Token::Sign(sign));
            rest = &rest[sign.len()..];
        } else if is_word(first) || first == '-' {
            let end = word_end(rest);
            tokens.push(Token::Word(rest[..end].to_string()));
            rest = &rest[end..];
        } else {
            return Err(format!("unexpected character {first:?}"));
        }
        rest = rest.trim_start();
    }
    Ok(tokens)
}

fn is_word(c: char) -> bool {
    c.is_ascii_alphanumeric() || matches!(c, '_' | '.' | '$' | '/' | ':')
}

/// Returns the length of the leading word. A dash is part of a word unless it begins an arrow.
fn word_end(text: &str) -> usize {
    let is_dash = |index: usize, c: char| c == '-' && !text[index..].starts_with("->");
    let end = text.char_indices().find(|&(index, c)| !is_word(c) && !is_dash(index, c));
    end.map_or(text.len(), |(index, _)| index)
}

/// Reads tokens one by one.
pub struct Cursor {
    tokens: Vec<Token>,
    at: usize,
}

impl Cursor {
    /// Tokenizes `line`.
    ///
    /// # Errors
    /// See [`tokens`].
    pub fn new(line: &str) -> Result<Self, String> {
        Ok(Cursor { tokens: tokens(line)?, at: 0 })
    }

    #[must_use]
    pub fn peek(&self) -> Option<&Token> {
        self.tokens.get(self.at)
    }

    #[must_use]
    pub fn at_end(&self) -> bool {
        self.at >= self.tokens.len()
    }

    /// Consumes the next token if it is a word.
    pub fn word(&mut self) -> Option<String> {
        let Some(Token::Word(word)) = self.peek() else { return None };
        let word = word.clone();
        self.at += 1;
        Some(word)
    }

    /// Consumes a word.
    ///
    /// # Errors
    /// If the next token is not a word. The message includes `expected`.
    pub fn expect_word(&mut self, expected: &str) -> Result<String, String> {
        self.word().ok_or_else(|| self.expected(expected))
    }

    /// Consumes a word and converts it.
    pub(super) fn parse_word<T>(
        &mut self,
        expected: &str,
        parse: fn(&str) -> Option<T>,
    ) -> Result<T, String> {
        let word = self.expect_word(expected)?;
        parse(&word).ok_or_else(|| format!("expected {expected}, found {word:?}"))
    }

    /// Consumes the next token if it is `sign`, and returns whether it was.
    pub fn sign(&mut self, sign: &str) -> bool {
        let found = matches!(self.peek(), Some(Token::Sign(next)) if *next == sign);
        self.at += usize::from(found);
        found
    }

    /// Consumes `sign`.
    ///
    /// # Errors
    /// If the next token is not `sign`.
    pub fn expect_sign(&mut self, sign: &str) -> Result<(), String> {
        if self.sign(sign) { Ok(()) } else { Err(self.expected(&format!("{sign:?}"))) }
    }

    /// Consumes the next token if it is `word`, and returns whether it was.
    pub fn keyword(&mut self, word: &str) -> bool {
        let found = matches!(self.peek(), Some(Token::Word(next)) if next == word);
        self.at += usize::from(found);
        found
    }

    /// Goes one token back.
    pub fn back(&mut self) {
        self.at = self.at.saturating_sub(1);
    }

    /// Checks that the line has ended.
    ///
    /// # Errors
    /// If tokens remain.
    pub fn end(&self) -> Result<(), String> {
        if self.at_end() { Ok(()) } else { Err(self.expected("the end of the line")) }
    }

    /// Formats "expected X, found Y" for the next token.
    #[must_use]
    pub fn expected(&self, expected: &str) -> String {
        match self.peek() {
            Some(Token::Word(word)) => format!("expected {expected}, found {word:?}"),
            Some(Token::Sign(sign)) => format!("expected {expected}, found {sign:?}"),
            None => format!("expected {expected} at the end"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dashes_join_words_and_arrows_separate_them() {
        let word = |text: &str| Token::Word(text.into());
        assert_eq!(
            tokens("cut b1->b2 my-topic-0 >= -1").unwrap(),
            vec![
                word("cut"),
                word("b1"),
                Token::Sign("->"),
                word("b2"),
                word("my-topic-0"),
                Token::Sign(">="),
                word("-1"),
            ]
        );
        assert_eq!(tokens("a ; b"), Err("unexpected character ';'".into()));
    }
}
