//! The structure of a source file, as far as its tokens show it.
//!
//! `indented` finds the statements with a body in Python, and `braced` in the other languages.
//! `choices` finds the comparisons with constants.

mod braced;
mod choices;
mod indented;

use std::collections::BTreeSet;
use std::ops::{Range, RangeInclusive};

use seedlog_judge::lines::{FileLines, FirstRun};
use seedlog_source_settings::lexer::{self, Class, Token};
use seedlog_source_settings::{Ecosystem, source_ecosystem};
use seedlog_text::words;

pub use self::choices::{Choice, Constant, Target, Value};

/// A condition with a name that ends in one of these is about an error.
const ERROR_WORDS: [&str; 7] = ["err", "error", "errors", "errs", "exception", "ex", "throwable"];
const ABSENT_VALUES: [&str; 4] = ["nil", "null", "None", "undefined"];
/// A handler with one of these passes its error on, or ends the process.
const RAISING_WORDS: [&str; 13] = [
    "throw", "raise", "panic", "reject", "exit", "_exit", "Exit", "halt", "Fatal", "Fatalf",
    "Fatalln", "Panic", "Panicf",
];

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A callback has no name.
    Function(Option<String>),
    Loop,
    Catch,
    If,
    Else,
    Switch,
    Case,
}

/// A statement with a body. The ranges are indexes of tokens.
struct Statement {
    kind: Kind,
    header: Range<usize>,
    body: Range<usize>,
}

/// How an error branch ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Handling {
    Continues,
    Raises,
}

#[derive(Clone, Debug)]
pub struct Block {
    pub kind: Kind,
    /// The first line of its header.
    pub line: u32,
    /// The lines after the header, without that of a closing bracket. It may be empty.
    pub body: RangeInclusive<u32>,
    /// It is `None` unless this is an error branch.
    pub handling: Option<Handling>,
}

impl Block {
    fn runs_in<'a>(&self, file: &'a FileLines) -> impl Iterator<Item = Option<FirstRun>> + use<'a> {
        let is_branch = matches!(self.kind, Kind::If | Kind::Catch);
        let entry = file.branches.0.get(&self.line).filter(|_| is_branch).copied();
        entry.into_iter().chain(file.lines.within(&self.body).map(|(_, run)| run))
    }

    pub fn first_run(&self, file: &FileLines) -> Option<FirstRun> {
        self.runs_in(file).flatten().min()
    }

    /// Returns `None` if no probe can tell.
    pub fn has_run(&self, file: &FileLines) -> Option<bool> {
        self.runs_in(file).map(|run| run.is_some()).max()
    }

    pub fn name(&self) -> Option<&str> {
        if let Kind::Function(name) = &self.kind { name.as_deref() } else { None }
    }
}

#[derive(Clone, Debug)]
pub struct Call {
    pub name: String,
    /// The names before it, in lower case, as in `self.producer`.
    pub receiver: String,
    pub line: u32,
    /// The strings and the constants among its arguments.
    pub arguments: Vec<Value>,
}

#[derive(Clone, Debug, Default)]
pub struct Outline {
    /// In the order of their first lines.
    pub(crate) blocks: Vec<Block>,
    pub(crate) calls: Vec<Call>,
    pub(crate) choices: Vec<Choice>,
    pub(crate) constants: Vec<Constant>,
    lines_with_tokens: BTreeSet<u32>,
}

/// Returns whether a token is this keyword or symbol, and not a string with that text.
fn is(token: &Token<'_>, texts: &[&str]) -> bool {
    token.class != Class::Text && texts.contains(&token.text)
}

fn is_at(tokens: &[Token<'_>], index: Option<usize>, texts: &[&str]) -> bool {
    index.and_then(|index| tokens.get(index)).is_some_and(|token| is(token, texts))
}

fn names_error(token: &Token<'_>) -> bool {
    token.class == Class::Word
        && words(token.text).last().is_some_and(|word| ERROR_WORDS.contains(&word.as_str()))
}

/// Returns whether a condition holds when there is an error, or `None` if it is about none.
fn holds_for_error(condition: &[Token<'_>]) -> Option<bool> {
    let at = condition.iter().rposition(names_error)?;
    let is_operator = |token: &Token<'_>| is(token, &["if", "elif", "&&", "||", "and", "or", ";"]);
    let start = condition[..at].iter().rposition(is_operator).map_or(0, |before| before + 1);
    let first = condition[start..].iter().find(|token| !is(token, &["("]))?;
    let is_absent = condition[at..]
        .array_windows()
        .any(|[operator, value]| is(operator, &["==", "is"]) && is(value, &ABSENT_VALUES));
    Some(is(first, &["!", "not"]) == is_absent)
}

fn handling_of(body: &[Token<'_>]) -> Handling {
    // A `throw` in a nested `if` lets the other errors continue, but one at the end does not.
    let is_direct = |token: &Token<'_>| match (token.parent, token.indent, body[0].indent) {
        (None, Some(own), Some(first)) => own <= first,
        _ => token.parent == body[0].parent,
    };
    let starts = (0..body.len()).filter(|at| *at == 0 || body[*at].indent.is_some());
    let statements = starts.filter(|at| is_direct(&body[*at]));
    let mut lines = statements.map(|at| {
        let rest = &body[at..];
        &rest[..rest.partition_point(|token| token.line == rest[0].line)]
    });
    let raises = lines.any(|line| {
        let returns_error = is(&line[0], &["return"]) && line.iter().any(names_error);
        let is_conditional = is(&line[0], &["if"]);
        returns_error || (!is_conditional && line.iter().any(|token| is(token, &RAISING_WORDS)))
    });
    if raises { Handling::Raises } else { Handling::Continues }
}

fn is_error_branch(statement: &Statement, all: &[Statement], tokens: &[Token<'_>]) -> bool {
    let polarity = |statement: &Statement| holds_for_error(&tokens[statement.header.clone()]);
    match statement.kind {
        Kind::Catch => true,
        Kind::If => polarity(statement) == Some(true),
        Kind::Else => all.iter().any(|other| {
            let gap = statement.header.start.checked_sub(other.body.end);
            other.kind == Kind::If && matches!(gap, Some(0 | 1)) && polarity(other) == Some(false)
        }),
        Kind::Function(_) | Kind::Loop | Kind::Switch | Kind::Case => false,
    }
}

fn block_of(statement: &Statement, all: &[Statement], tokens: &[Token<'_>]) -> Block {
    let Statement { kind, header, body } = statement;
    let header_end = tokens[body.start - 1].line;
    let last_line = tokens[body.clone()].last().map_or(header_end, |token| token.line);
    Block {
        kind: kind.clone(),
        line: tokens[header.start].line,
        body: header_end + 1..=last_line,
        handling: is_error_branch(statement, all, tokens)
            .then(|| handling_of(&tokens[body.clone()])),
    }
}

/// Returns the index of the first token of an expression such as `this.get().send`.
fn start_of_chain(tokens: &[Token<'_>], name: usize) -> usize {
    let mut start = name;
    while start >= 2 && is(&tokens[start - 1], &["."]) {
        start -= 2;
        if tokens[start].partner < start {
            start = tokens[start].partner.saturating_sub(1);
        }
    }
    start
}

fn calls_in(tokens: &[Token<'_>], statements: &[Statement]) -> Vec<Call> {
    let functions = statements.iter().filter(|it| matches!(it.kind, Kind::Function(Some(_))));
    let headers = BTreeSet::from_iter(functions.flat_map(|function| function.header.clone()));
    let mut calls = Vec::new();
    for (at, [name, bracket]) in tokens.array_windows().enumerate() {
        if name.class != Class::Word || !is(bracket, &["("]) || headers.contains(&at) {
            continue;
        }
        let start = start_of_chain(tokens, at);
        let arguments = tokens.get(at + 2..bracket.partner).unwrap_or_default();
        calls.push(Call {
            name: name.text.into(),
            receiver: tokens[start..at].iter().map(|token| token.text.to_lowercase()).collect(),
            line: name.line,
            arguments: choices::values_in(arguments),
        });
    }
    calls
}

impl Outline {
    /// Returns `None` unless the file is in one of the languages that have probes.
    #[must_use]
    pub fn new(path: &str, text: &str) -> Option<Outline> {
        let ecosystem = source_ecosystem(path)?;
        let tokens = &lexer::tokens(path, text, ecosystem);
        let mut statements = if ecosystem == Ecosystem::Python {
            indented::statements(tokens)
        } else if [Ecosystem::Go, Ecosystem::Node, Ecosystem::Jvm].contains(&ecosystem) {
            braced::statements(tokens, ecosystem, path.ends_with(".kt"))
        } else {
            return None;
        };
        statements.sort_by_key(|statement| statement.header.start);
        let block = |statement| block_of(statement, &statements, tokens);
        let blocks = Vec::from_iter(statements.iter().map(block));
        Some(Outline {
            calls: calls_in(tokens, &statements),
            choices: choices::all(tokens, &statements, &blocks),
            constants: choices::constants(tokens),
            lines_with_tokens: tokens.iter().map(|token| token.line).collect(),
            blocks,
        })
    }

    #[must_use]
    pub fn last_line(&self) -> u32 {
        self.lines_with_tokens.last().copied().unwrap_or(0)
    }

    /// Returns whether some probes can come from this source. After an edit without a build, many
    /// are at empty lines and comments. A few are in any file, such as those in long strings.
    #[must_use]
    pub fn fits(&self, file: &FileLines) -> bool {
        let probes = file.lines.0.keys();
        let misplaced = probes.filter(|line| !self.lines_with_tokens.contains(line)).count();
        misplaced <= 1 + file.lines.0.len() / 10
    }
}
