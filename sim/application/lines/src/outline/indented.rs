//! Finds the compound statements of Python.

use seedlog_source_settings::lexer::{Class, Token};

use super::{Kind, Statement, is};

fn kind_of(header: &[Token<'_>]) -> Option<Kind> {
    let keyword = header.first().filter(|token| token.class == Class::Word)?;
    Some(match keyword.text {
        "async" => return kind_of(&header[1..]),
        "def" => Kind::Function(Some(header.get(1)?.text.into())),
        "for" | "while" => Kind::Loop,
        "except" => Kind::Catch,
        "if" | "elif" => Kind::If,
        "else" => Kind::Else,
        "match" => Kind::Switch,
        "case" => Kind::Case,
        _ => return None,
    })
}

pub(super) fn statements(tokens: &[Token<'_>]) -> Vec<Statement> {
    let starts_statement = |at: &usize| {
        let token = &tokens[*at];
        token.indent.is_some() && token.parent.is_none() && token.partner >= *at
    };
    let starts = Vec::from_iter((0..tokens.len()).filter(starts_statement));
    let statement = |(index, &start): (usize, &usize)| {
        let later = &starts[index + 1..];
        let line = &tokens[start..later.first().copied().unwrap_or(tokens.len())];
        let colon = start + line.iter().position(|it| it.parent.is_none() && is(it, &[":"]))?;
        let kind = kind_of(&tokens[start..colon])?;
        let end = later.iter().find(|next| tokens[**next].indent <= tokens[start].indent);
        let body = colon + 1..end.copied().unwrap_or(tokens.len());
        Some(Statement { kind, header: start..colon, body })
    };
    starts.iter().enumerate().filter_map(statement).collect()
}
