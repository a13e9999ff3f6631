//! The syntax that the languages have in common: expressions, calls, blocks and functions.

use std::ops::Range;

use seedlog_text::is_listed;

use crate::files::Ecosystem;
use crate::lexer::{self, Class, Token};
use crate::model::{Input, Place};

pub struct Source<'a> {
    /// Its position among the sources, which are sorted by module.
    pub index: usize,
    pub name: &'a str,
    pub module: &'a str,
    pub ecosystem: Ecosystem,
    pub tokens: Vec<Token<'a>>,
    pub functions: Vec<Declaration<'a>>,
    /// For each token, the innermost function, including its parameters.
    owners: Vec<Option<usize>>,
    /// For each token, its bracket, or the start of the line under which it is indented.
    blocks: Vec<Option<usize>>,
}

/// The tokens of a function.
pub struct Declaration<'a> {
    /// The name by which it is called, which is that of the class for a constructor.
    pub name: &'a str,
    pub at: usize,
    pub parameters: Range<usize>,
    pub body: Range<usize>,
}

/// Consecutive tokens.
#[derive(Clone, Copy)]
pub struct Span<'a> {
    pub source: &'a Source<'a>,
    pub start: usize,
    pub end: usize,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    pub source: usize,
    pub token: usize,
}

#[derive(Clone, Copy)]
pub struct Function<'a> {
    pub name: &'a str,
    pub at: Span<'a>,
    pub parameters: Span<'a>,
    pub body: Span<'a>,
}

/// One step of an expression such as `a.b(c)[d]`. The name of `[d]` is empty.
#[derive(Clone, Copy)]
pub struct Link<'a> {
    pub name: Span<'a>,
    pub group: Option<Span<'a>>,
}

pub struct Chain<'a> {
    pub links: Vec<Link<'a>>,
    /// What follows the links.
    pub rest: Span<'a>,
}

pub struct Binary<'a> {
    pub left: Span<'a>,
    pub operator: &'a str,
    pub right: Span<'a>,
}

impl<'a> Source<'a> {
    pub fn new(index: usize, input: &'a Input, module: &'a str, ecosystem: Ecosystem) -> Self {
        let name = input.name.as_str();
        let tokens = lexer::tokens(name, &input.text, ecosystem);
        let mut source = Source {
            index,
            name,
            module,
            ecosystem,
            tokens,
            functions: Vec::new(),
            owners: Vec::new(),
            blocks: Vec::new(),
        };
        source.find_blocks();
        source.find_functions();
        source
    }

    pub fn is_indented(&self) -> bool {
        matches!(self.ecosystem, Ecosystem::Python | Ecosystem::Ruby)
    }

    pub fn span(&'a self, range: Range<usize>) -> Span<'a> {
        let end = range.end.min(self.tokens.len());
        Span { source: self, start: range.start.min(end), end }
    }

    pub fn all(&'a self) -> Span<'a> {
        self.span(0..self.tokens.len())
    }

    pub fn function(&'a self, declaration: &Declaration<'a>) -> Function<'a> {
        Function {
            name: declaration.name,
            at: self.span(declaration.at..declaration.at + 1),
            parameters: self.span(declaration.parameters.clone()),
            body: self.span(declaration.body.clone()),
        }
    }

    /// Returns a word or a symbol. A string is a quotation mark, whatever its content is.
    fn code(&self, index: usize) -> &'a str {
        match self.tokens.get(index) {
            Some(Token { class: Class::Text, .. }) => "\"",
            Some(token) => token.text,
            None => "",
        }
    }

    fn find_blocks(&mut self) {
        let mut lines: Vec<usize> = Vec::new();
        let mut header = None;
        for (index, token) in self.tokens.iter().enumerate() {
            if token.indent.is_some()
                && token.parent.is_none()
                && token.partner >= index
                && self.is_indented()
            {
                while lines.pop_if(|line| self.tokens[*line].indent >= token.indent).is_some() {}
                header = lines.last().copied();
                lines.push(index);
            }
            self.blocks.push(token.parent.or(header));
        }
    }

    fn find_functions(&mut self) {
        let mut class = "";
        let mut open: Vec<usize> = Vec::new();
        for at in 0..self.tokens.len() {
            while open.pop_if(|function| self.functions[*function].body.end <= at).is_some() {}
            self.owners.push(open.last().copied());
            if !matches!(self.tokens[at].class, Class::Word) {
                continue;
            }
            if self.tokens[at].text == "class" {
                class = self.code(at + 1);
            }
            if let Some(mut function) = self.declaration(at) {
                if matches!(
                    function.name,
                    "__init__" | "constructor" | "initialize" | "__construct"
                ) {
                    function.name = class;
                }
                open.push(self.functions.len());
                self.functions.push(function);
            }
        }
    }

    fn declaration(&self, at: usize) -> Option<Declaration<'a>> {
        let name = self.code(at);
        let previous = self.code(at.wrapping_sub(1));
        let is_def = previous == "def" && name != "self"
            || previous == "." && self.code(at.wrapping_sub(3)) == "def";
        let mut open = at + 1;
        if self.ecosystem == Ecosystem::Node && matches!(self.code(open), "=" | ":") {
            open += 1;
            while matches!(self.code(open), "async" | "function") {
                open += 1;
            }
        }
        let has_list = self.code(open) == "(";
        if !is_def && (!has_list || self.is_indented()) {
            return None;
        }
        let close = if has_list { self.tokens[open].partner } else { at };
        let parameters = (open + 1).min(close)..close;
        if self.is_indented() {
            let body = self.span(close..close + 1).indented_block();
            return Some(Declaration { name, at, parameters, body: body.start..body.end });
        }
        let is_declared = is_def
            || previous == "." && self.code(at.wrapping_sub(3)) == "fun"
            || matches!(previous, "func" | "fn" | "fun" | "function" | "class")
            || self.ecosystem == Ecosystem::Go
                && previous == ")"
                && self.tokens[at].parent.is_none();
        let is_method = || {
            matches!(self.code(close + 1), "{" | "throws" | "=>" | ":")
                && (self.ecosystem == Ecosystem::Node
                    || self.name.ends_with(".java")
                    || self.ecosystem == Ecosystem::DotNet)
                && (open > at + 1 || !is_listed("new . ? case", previous))
                && !is_listed(
                    "if for foreach while switch catch using lock try synchronized new async \
                        function base this",
                    name,
                )
        };
        (is_declared || is_method()).then(|| self.body(close + 1))?.map(|body| Declaration {
            name,
            at,
            parameters,
            body,
        })
    }

    /// Skips the result type of a function, and returns its body.
    fn body(&self, start: usize) -> Option<Range<usize>> {
        for token in self.span(start..self.tokens.len()).top_level().take(16) {
            let body = match token.code() {
                "{" if token.before(1) != "interface" => token.inside(),
                "=" | "=>" if token.after(1) != "{" => token.shifted(1).expression(),
                ";" | "}" | "fun" | "def" | "func" | "class" => return None,
                _ => continue,
            };
            return Some(body.start..body.end);
        }
        None
    }
}

impl<'a> Span<'a> {
    pub fn len(self) -> usize {
        self.end - self.start
    }

    pub fn is_empty(self) -> bool {
        self.end == self.start
    }

    pub fn tokens(self) -> &'a [Token<'a>] {
        &self.source.tokens[self.start..self.end]
    }

    pub fn is(self, class: Class) -> bool {
        self.tokens().first().is_some_and(|token| token.class == class)
    }

    /// Returns the first token, which may be the content of a string.
    pub fn text(self) -> &'a str {
        self.tokens().first().map_or("", |token| token.text)
    }

    pub fn code(self) -> &'a str {
        if self.is_empty() { "" } else { self.source.code(self.start) }
    }

    pub fn before(self, distance: usize) -> &'a str {
        self.source.code(self.start.wrapping_sub(distance))
    }

    pub fn after(self, distance: usize) -> &'a str {
        self.source.code(self.start + distance)
    }

    /// Returns the token at a distance from the first.
    pub fn shifted(self, distance: isize) -> Self {
        self.token(self.start.wrapping_add_signed(distance))
    }

    pub fn token(self, index: usize) -> Self {
        self.source.span(index..index.saturating_add(1))
    }

    pub fn last(self) -> Self {
        self.skip(self.len().saturating_sub(1))
    }

    pub fn skip(self, count: usize) -> Self {
        self.source.span(self.start + count..self.end)
    }

    pub fn until(self, end: usize) -> Self {
        self.source.span(self.start..end)
    }

    pub fn position(self) -> Position {
        Position { source: self.source.index, token: self.start }
    }

    pub fn place(self) -> Place {
        let token = self.source.tokens.get(self.start).or(self.source.tokens.last());
        Place { file: self.source.name.into(), line: token.map_or(1, |token| token.line) }
    }

    pub fn contains(self, other: Span) -> bool {
        self.source.index == other.source.index && (self.start..self.end).contains(&other.start)
    }

    pub fn has(self, words: &str) -> bool {
        self.tokens().iter().any(|token| token.class != Class::Text && is_listed(words, token.text))
    }

    pub fn is_null(self) -> bool {
        is_listed("null nil None undefined", self.code())
    }

    pub fn starts_line(self) -> bool {
        self.tokens().first().is_none_or(|token| token.indent.is_some())
    }

    pub fn partner(self) -> Self {
        self.tokens().first().map_or(self, |token| self.token(token.partner))
    }

    /// Returns the content of the brackets that start here.
    pub fn inside(self) -> Self {
        self.source.span(self.start + 1..self.partner().start.max(self.start + 1))
    }

    pub fn parent(self) -> Option<Self> {
        Some(self.token(self.tokens().first()?.parent?))
    }

    pub fn function(self) -> Option<Function<'a>> {
        let index = (*self.source.owners.get(self.start)?)?;
        Some(self.source.function(&self.source.functions[index]))
    }

    /// Returns the function around it with its name and parameters, or else the file.
    pub fn scope(self) -> Self {
        self.function().map_or(self.source.all(), |function| function.at.until(function.body.end))
    }

    /// Returns the name before the dot that precedes it.
    pub fn qualifier(self) -> Option<&'a str> {
        (self.before(1) == ".").then(|| self.before(2))
    }

    pub fn each(self) -> impl DoubleEndedIterator<Item = Self> {
        (self.start..self.end).map(move |index| self.token(index))
    }

    /// Returns the tokens outside of brackets, and the opening brackets.
    pub fn top_level(self) -> impl Iterator<Item = Self> {
        let next =
            move |index: &usize| Some(self.source.tokens.get(*index)?.partner.max(*index) + 1);
        let indices = std::iter::successors(Some(self.start), next);
        indices.take_while(move |index| *index < self.end).map(move |index| self.token(index))
    }

    /// Returns the line around it, or the nearest part of a very long one.
    pub fn line(self) -> Self {
        let earlier = self.source.span(self.start.saturating_sub(80)..self.start + 1);
        let later = self.source.span(self.start + 1..self.start + 80);
        let first = earlier.each().rfind(|token| token.starts_line()).unwrap_or(earlier);
        first.until(
            later.each().find(|token| token.starts_line()).map_or(later.end, |next| next.start),
        )
    }

    /// Returns the lines that are indented under its line.
    pub fn indented_block(self) -> Self {
        let rest = self.source.all().skip(self.line().end);
        let own = self.source.blocks.get(self.start);
        let next = rest.top_level().find(|token| self.source.blocks.get(token.start) <= own);
        rest.until(next.map_or(rest.end, |token| token.start))
    }

    /// Returns the expression or statement that starts here.
    pub fn expression(self) -> Self {
        let rest = self.source.all().skip(self.start);
        let is_end = |token: &Self| {
            matches!(token.code(), "," | ";" | ")" | "]" | "}")
                || token.start > self.start
                    && token.starts_line()
                    && !is_listed(". ? : || ?? ?: + ++ | { =>", token.code())
                    && !is_listed(". ? : || ?? ?: + = => -> to", token.before(1))
                    && (self.source.ecosystem != Ecosystem::Python || token.parent().is_none())
        };
        rest.until(rest.top_level().find(is_end).map_or(rest.end, |token| token.start))
    }

    /// Splits a list or a block.
    pub fn elements(self) -> Vec<Self> {
        let mut elements = Vec::new();
        let mut rest = self;
        while !rest.is_empty() {
            let element = rest.until(rest.expression().end.min(self.end));
            elements.extend(Some(element).filter(|element| !element.is_empty()));
            rest = rest.skip(element.len().max(1));
        }
        elements
    }

    /// Splits at the first of some operators.
    pub fn split(self, operators: &str) -> Option<Binary<'a>> {
        let found = self.top_level().skip(1).find(|token| is_listed(operators, token.code()))?;
        let right = self.source.span(found.end..self.end);
        Some(Binary { left: self.until(found.start), operator: found.code(), right })
    }

    /// Returns both results of a conditional expression.
    pub fn branches(self) -> Option<[Self; 2]> {
        let Binary { left, operator, right } = self.split("? if")?;
        let inner = right.split(": else")?;
        Some([if operator == "?" { inner.left } else { left }, inner.right])
    }

    /// Removes references, spreads and type assertions.
    pub fn operand(mut self) -> Self {
        while is_listed("& * ** ... . new await mut return", self.code()) {
            self = self.skip(1);
        }
        while is_listed("... ! ?", self.last().code()) {
            self.end -= 1;
        }
        self.split("as satisfies").map_or(self, |cast| cast.left)
    }

    pub fn chain(self) -> Chain<'a> {
        let mut links = Vec::new();
        let mut rest = self;
        loop {
            let is_member = rest.code() == ".";
            rest = rest.skip(usize::from(is_member));
            let has_name =
                (is_member || links.is_empty()) && (rest.is(Class::Word) || rest.is(Class::Text));
            let name = rest.until(rest.start + usize::from(has_name));
            rest = rest.skip(name.len());
            let has_group = matches!(rest.code(), "(" | "{") || rest.code() == "[" && !has_name;
            let group = has_group.then(|| rest.inside());
            if !has_name && !has_group {
                return Chain { links, rest };
            }
            rest = rest.skip(group.map_or(0, |group| group.len() + 2));
            links.push(Link { name, group });
        }
    }

    /// Returns the first token of the chain that this name is in.
    pub fn chain_start(mut self) -> Self {
        while self.before(1) == "." && self.start > 1 && self.before(2) != "new" {
            let previous = self.shifted(-2);
            self = if previous.code() == ")" { previous.partner().shifted(-1) } else { previous };
        }
        self
    }

    fn blocks(self) -> impl Iterator<Item = usize> {
        let outer = move |index: &usize| *self.source.blocks.get(*index)?;
        std::iter::successors(outer(&self.start), outer).take(64)
    }

    /// Returns whether the statement around it may be skipped although `others` are executed.
    pub fn is_conditional(self, others: &[Span<'a>]) -> bool {
        let start = self.chain_start();
        let is_shared = |block: &usize| {
            let mut same_file =
                others.iter().filter(|other| other.source.index == self.source.index);
            same_file.any(|other| other.blocks().any(|own| own == *block))
        };
        let is_optional = |block: usize| {
            let block = self.token(block);
            let keyword = if block.code() == "{" { block.before(1) } else { block.code() };
            !is_listed("try with static init begin", keyword)
        };
        is_listed("else && || : ?", start.before(1))
            && !(self.source.is_indented() && start.starts_line())
            || start.before(1) == ")" && start.shifted(-1).partner().before(1) == "if"
            || self.source.ecosystem == Ecosystem::Ruby && start.expression().has("if unless")
            || self.blocks().take_while(|block| !is_shared(block)).any(is_optional)
    }
}

impl Link<'_> {
    pub fn is_index(&self) -> bool {
        self.group.is_some_and(|group| group.before(1) == "[")
    }
}

impl<'a> Function<'a> {
    /// Returns the expressions that it may return.
    pub fn results(self) -> Vec<Span<'a>> {
        let is_own = |token: &Span| {
            let mut blocks = token.blocks().take_while(|block| *block >= self.body.start);
            token.scope().start == self.at.start
                && !blocks.any(|block| token.token(block).line().has("func function => ->"))
        };
        let returns = self.body.each().filter(|token| token.code() == "return").filter(is_own);
        let mut results: Vec<Span> = returns.map(|token| token.shifted(1).expression()).collect();
        let has_tail = results.is_empty()
            || matches!(self.at.source.ecosystem, Ecosystem::Rust | Ecosystem::Ruby);
        results.extend(self.body.elements().pop().filter(|_| has_tail));
        results.retain(|result| !result.is_null() && !result.is_empty() && result.code() != "Err");
        results
    }
}
