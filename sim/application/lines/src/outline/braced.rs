//! Finds the statements with a body in Go, Java, Kotlin, JavaScript and TypeScript.

use seedlog_source_settings::Ecosystem;
use seedlog_source_settings::lexer::{Class, Token};

use super::{Kind, Statement, is, is_at};

/// A header continues after a line that ends with one of these, or in one that begins with one.
const JOINERS: [&str; 7] = ["&&", "||", "+", ".", "=", ",", "|"];
const CONTINUATIONS: [&str; 3] = ["{", "throws", ":"];
/// A header with one of these belongs to a type or to an expression, and not to a method.
const NOT_METHODS: [&str; 10] =
    ["class", "interface", "enum", "record", "new", "=", "return", "synchronized", "try", "case"];

struct Parser<'a> {
    tokens: &'a [Token<'a>],
    is_go: bool,
    /// In Kotlin, a block after a call is an argument.
    is_kotlin: bool,
}

impl Parser<'_> {
    /// Returns whether a bracket opens the empty type `interface{}` or `struct{}` of Go.
    fn opens_go_type(&self, brace: usize) -> bool {
        self.is_go && is_at(self.tokens, brace.checked_sub(1), &["interface", "struct"])
    }

    /// Returns the tokens before a brace that belong to its header, and are in no brackets.
    fn header_of(&self, brace: usize) -> Vec<usize> {
        let tokens = self.tokens;
        let mut header = Vec::new();
        let mut at = brace;
        while let Some(before) = at.checked_sub(1) {
            let (previous, current) = (&tokens[before], &tokens[at]);
            let is_joined =
                is(previous, &JOINERS) || is(current, &JOINERS) || is(current, &CONTINUATIONS);
            let ends_block = is(previous, &["}"]) && !self.opens_go_type(previous.partner);
            // The header of a loop or a condition in Go has these outside any brackets.
            let is_separator =
                is(previous, &[";", ","]) && (!self.is_go || current.indent.is_some());
            let is_enclosing = previous.partner > before;
            if (current.indent.is_some() && !is_joined)
                || ends_block
                || is_separator
                || is_enclosing
            {
                break;
            }
            at = previous.partner;
            header.push(at);
        }
        header.reverse();
        header
    }

    fn word_at(&self, index: usize) -> Option<String> {
        Some(self.tokens.get(index).filter(|it| it.class != Class::Symbol)?.text.into())
    }

    /// Returns the name in `name = ...` or `name: ...`, or in `name: Type = ...`.
    fn assigned_name(&self, header: &[usize]) -> Option<String> {
        let operator = header.iter().position(|at| is(&self.tokens[*at], &["=", ":"]))?;
        self.word_at(header[operator.checked_sub(1)?])
    }

    /// Returns the name that comes before the parameters, and is not that of an annotation.
    fn declared_name(&self, header: &[usize]) -> Option<String> {
        let mut names = header.iter().filter(|at| {
            is_at(self.tokens, Some(**at + 1), &["("])
                && !is_at(self.tokens, at.checked_sub(1), &["@"])
                && !is(&self.tokens[**at], &["func", "function"])
        });
        names.find_map(|at| self.word_at(*at))
    }

    fn kind_of_keyword(&self, header: &[usize], position: usize) -> Option<Kind> {
        let at = header[position];
        let token = &self.tokens[at];
        if token.class == Class::Text || is_at(self.tokens, at.checked_sub(1), &["."]) {
            return None;
        }
        Some(match token.text {
            "if" => Kind::If,
            "else" => Kind::Else,
            "catch" => Kind::Catch,
            "for" | "while" | "do" => Kind::Loop,
            "switch" => Kind::Switch,
            "func" | "function" | "fun" => {
                let own = self.declared_name(&header[position..]);
                Kind::Function(own.or_else(|| self.assigned_name(&header[..position])))
            }
            "=>" | "->" if !is(&self.tokens[header[0]], &["case", "default"]) => {
                Kind::Function(self.assigned_name(&header[..position]))
            }
            _ => return None,
        })
    }

    fn block(&self, brace: usize) -> Option<Statement> {
        let header = self.header_of(brace);
        let body = brace + 1..self.tokens[brace].partner;
        let mut positions = (0..header.len()).rev();
        let keyword =
            positions.find_map(|at| Some((header[at], self.kind_of_keyword(&header, at)?)));
        if let Some((start, kind)) = keyword {
            let start = if matches!(kind, Kind::Function(_)) { header[0] } else { start };
            return Some(Statement { kind, header: start..brace, body });
        }
        let is_method = !self.is_go
            && !self.is_kotlin
            && !header.iter().any(|at| is(&self.tokens[*at], &NOT_METHODS));
        let name = self.declared_name(&header).filter(|_| is_method)?;
        Some(Statement { kind: Kind::Function(Some(name)), header: header[0]..brace, body })
    }

    /// Reads `if (condition) statement`.
    fn if_without_braces(&self, keyword: usize) -> Option<Statement> {
        let tokens = self.tokens;
        let start = tokens.get(keyword + 1).filter(|it| is(it, &["("]))?.partner + 1;
        let first = tokens.get(start).filter(|first| !self.is_go && !is(first, &["{"]))?;
        let ends = |token: &Token<'_>| {
            let is_next = token.line > first.line && !is(token, &[")", "}", "]", "."]);
            token.parent < first.parent
                || (token.parent == first.parent && (is_next || is(token, &[";", "else"])))
        };
        let end = tokens[start..].iter().position(ends).map_or(tokens.len(), |end| start + end);
        Some(Statement { kind: Kind::If, header: keyword..start, body: start..end })
    }

    /// Reads `.catch(callback)`.
    fn catch_call(&self, name: usize) -> Option<Statement> {
        let bracket = self.tokens.get(name + 1).filter(|it| is(it, &["("]))?;
        let arguments = name + 2..bracket.partner;
        let brace = arguments
            .clone()
            .find(|at| self.tokens[*at].parent == Some(name + 1) && is(&self.tokens[*at], &["{"]));
        let body = brace.map_or(arguments, |brace| brace + 1..self.tokens[brace].partner);
        Some(Statement { kind: Kind::Catch, header: name..name + 1, body })
    }

    /// Returns the cases of a switch. In all languages but Go, an empty one has the next body.
    fn cases(&self, switch: &Statement) -> Vec<Statement> {
        let tokens = self.tokens;
        let is_direct = |at: &usize| tokens[*at].parent == Some(switch.body.start - 1);
        let direct = switch.body.clone().filter(is_direct);
        let labels = direct.filter(|at| is(&tokens[*at], &["case", "default"]));
        let mut cases: Vec<Statement> = Vec::new();
        let mut end = switch.body.end;
        for start in labels.rev() {
            let Some(colon) =
                (start..end).filter(is_direct).find(|at| is(&tokens[*at], &[":", "->"]))
            else {
                continue;
            };
            let next = cases.last().filter(|_| colon + 1 == end && !self.is_go);
            let body = next.map_or(colon + 1..end, |next| next.body.clone());
            cases.push(Statement { kind: Kind::Case, header: start..colon, body });
            end = start;
        }
        cases
    }
}

pub(super) fn statements(
    tokens: &[Token<'_>],
    ecosystem: Ecosystem,
    is_kotlin: bool,
) -> Vec<Statement> {
    let parser = Parser { tokens, is_go: ecosystem == Ecosystem::Go, is_kotlin };
    let mut statements = Vec::new();
    for (at, token) in tokens.iter().enumerate() {
        let is_member = is_at(tokens, at.checked_sub(1), &["."]);
        if is(token, &["{"]) && token.partner > at && !parser.opens_go_type(at) {
            statements.extend(parser.block(at));
        } else if is(token, &["if"]) && !is_member {
            statements.extend(parser.if_without_braces(at));
        } else if is(token, &["catch"]) && is_member {
            statements.extend(parser.catch_call(at));
        }
    }
    // A file whose brackets do not match has ranges that end before their start.
    statements.retain(|statement| statement.body.start <= statement.body.end);
    let switches = statements.iter().filter(|statement| statement.kind == Kind::Switch);
    let cases = Vec::from_iter(switches.flat_map(|switch| parser.cases(switch)));
    statements.extend(cases);
    statements
}
