//! Finds the imports of client libraries, and the calls that create clients.

use seedlog_text::{contains_any, is_listed};

use crate::files::Ecosystem;
use crate::key::Role;
use crate::lexer::Class;
use crate::library::{Constructor, Library, Takes};
use crate::program::{Program, is_declaration};
use crate::syntax::{Source, Span};
use crate::text::last_name;

pub struct Import<'a> {
    pub path: String,
    /// The tokens of the path and of the names that it introduces.
    pub statement: Span<'a>,
}

/// The imports of each source that have to do with Kafka.
pub struct Imports<'a>(Vec<Vec<Import<'a>>>);

/// A call that creates a client.
#[derive(Clone, Copy)]
pub struct Site<'a> {
    pub name: Span<'a>,
    pub library: &'static Library,
    pub constructor: &'static Constructor,
}

fn imports_at(keyword: Span) -> Vec<Import> {
    let next = keyword.shifted(1);
    let statement = next.until(next.expression().end.max(next.line().end));
    if matches!(keyword.source.ecosystem, Ecosystem::Go | Ecosystem::Node | Ecosystem::Ruby) {
        let paths = if next.code() == "(" { next.inside() } else { next.until(next.start + 2) };
        let paths = paths.each().filter(|token| token.is(Class::Text));
        return paths.map(|path| Import { path: path.text().into(), statement: path }).collect();
    } else if keyword.text() == "import" && keyword.line().code() == "from" {
        return Vec::new();
    }
    let starts = if keyword.text() == "import" { statement.elements() } else { vec![statement] };
    let import = |start: Span| {
        let start = start.skip(usize::from(start.code() == "static"));
        let path = start.until(start.chain().rest.start).each().map(Span::text).collect();
        Import { path, statement }
    };
    starts.into_iter().map(import).collect()
}

impl<'a> Imports<'a> {
    pub fn new(
        sources: &[Source],
        program: &Program<'a>,
        is_relevant: impl Fn(&str) -> bool,
    ) -> Self {
        let mut all: Vec<Vec<Import>> = sources.iter().map(|_| Vec::new()).collect();
        for keyword in ["import", "from", "require", "using", "use"]
            .iter()
            .flat_map(|word| program.everywhere(word))
        {
            if keyword.is(Class::Word) && keyword.qualifier().is_none() {
                all[keyword.source.index].extend(
                    imports_at(*keyword).into_iter().filter(|import| is_relevant(&import.path)),
                );
            }
        }
        Self(all)
    }

    pub fn all(&self) -> impl Iterator<Item = &Import<'a>> {
        self.0.iter().flatten()
    }

    fn of(&self, source: &Source) -> &[Import<'a>] {
        &self.0[source.index]
    }

    fn of_library(&self, source: &Source, library: &Library) -> impl Iterator<Item = &Import<'a>> {
        self.of(source).iter().filter(|import| library.is_imported_by(&import.path))
    }

    pub fn has(&self, source: &Source, library: &Library) -> bool {
        self.of_library(source, library).next().is_some()
    }

    /// Returns whether a name in Go follows the package of a library.
    pub fn qualifies(&self, name: Span, library: &Library) -> bool {
        library.ecosystem == Ecosystem::Go
            && self.of_library(name.source, library).any(|import| {
                let alias = import.statement.before(1);
                let has_alias = !import.statement.starts_line() && !is_listed("import ( ;", alias);
                let package =
                    import.path.rsplit('/').next().unwrap_or_default().trim_end_matches("-go");
                name.qualifier().unwrap_or(".") == if has_alias { alias } else { package }
            })
    }

    /// Returns the calls of a library's constructor in a module.
    pub fn sites(
        &self,
        program: &Program<'a>,
        module: &str,
        library: &'static Library,
        constructor: &'static Constructor,
    ) -> Vec<Site<'a>> {
        let mut needed = constructor.needs.split(' ');
        if !constructor.needs.is_empty()
            && needed.all(|word| program.in_module(word, module).is_empty())
        {
            return Vec::new();
        }
        let mut names = Vec::new();
        for pattern in constructor.names.split(' ') {
            let all = program.in_module(last_name(pattern), module);
            let is_own_class = all.iter().any(|name| name.before(1) == "class");
            for name in all.iter().copied().filter(|name| name.is(Class::Word)) {
                let is_imported = self.has(name.source, library);
                let is_renamed =
                    name.after(1) == "as" || name.after(1) == ":" && name.line().has("require");
                if is_renamed && is_imported {
                    names.extend(program.within(name.after(2), name.source.all()));
                    continue;
                }
                let matches = match pattern.split_once('.') {
                    Some(("", _)) => name.qualifier().is_some_and(|owner| owner != "Karafka"),
                    Some((owner, _)) => name.qualifier() == Some(owner),
                    None if library.ecosystem == Ecosystem::Go => self.qualifies(name, library),
                    None if library.ecosystem == Ecosystem::Python => {
                        self.introduces(name, library)
                    }
                    None if library.ecosystem == Ecosystem::Php => {
                        is_imported || name.qualifier() == Some(library.imports)
                    }
                    None => is_imported || !is_own_class || name.qualifier().is_some(),
                };
                names.extend(matches.then_some(name));
            }
        }
        names.retain(|name| {
            !self.of(name.source).iter().any(|import| import.statement.contains(*name))
        });
        names
            .into_iter()
            .map(|name| Site { name, library, constructor })
            .filter(Site::creates_client)
            .collect()
    }

    /// Returns whether a name in Python comes from a library.
    fn introduces(&self, name: Span, library: &Library) -> bool {
        let root = name.chain_start().text();
        let mut imported =
            self.of_library(name.source, library).flat_map(|import| import.statement.each());
        imported.any(|token| token.code() == "*" || token.code() == root && token.after(1) != "as")
    }
}

impl<'a> Site<'a> {
    pub fn arguments(&self) -> Option<Span<'a>> {
        let next = self.name.shifted(1);
        if self.library.ecosystem == Ecosystem::Ruby
            && !next.starts_line()
            && (next.is(Class::Word) || next.code() == "**")
        {
            return Some(next.until(next.indented_block().end));
        }
        is_listed("( {", next.code()).then(|| next.inside())
    }

    /// Returns whether the class is extended or passed on, so that its arguments are elsewhere.
    pub fn is_indirect(&self) -> bool {
        let name = self.name;
        let before = name.chain_start().before(1);
        let is_value = is_listed("( , =", before)
            && (is_listed(", )", name.after(1)) || name.shifted(1).starts_line())
            && name.parent().is_none_or(|bracket| {
                bracket.code() == "(" && !is_listed("isinstance cast", bracket.before(1))
            });
        before == "extends"
            || self.library.ecosystem == Ecosystem::Jvm
                && name.after(1) == "."
                && name.after(2) == "new"
            || self.library.ecosystem == Ecosystem::Python && is_value
    }

    fn creates_client(&self) -> bool {
        let name = self.name;
        let start = name.chain_start();
        let ecosystem = self.library.ecosystem;
        let takes = self.constructor.takes;
        if is_declaration(name) {
            false
        } else if takes == Takes::Fields || takes == Takes::Unknown && ecosystem == Ecosystem::Go {
            let is_result_type =
                name.function().is_some_and(|function| !function.body.contains(name));
            let is_zero =
                start.before(2) == "new" || start.before(2) == "var" && name.after(1) != "=";
            is_zero || name.after(1) == "{" && !is_listed("* ]", start.before(1)) && !is_result_type
        } else if takes == Takes::Receiver && ecosystem == Ecosystem::Rust {
            let is_call =
                self.arguments().is_some_and(|list| list.is_empty() == (name.text() == "create"));
            is_call && self.has_rust_type()
        } else if takes == Takes::Block {
            start.before(1) == "<" || name.after(2) == "new"
        } else if takes == Takes::Literal {
            let is_server = std::iter::successors(name.parent(), |bracket| bracket.parent())
                .any(|bracket| bracket.before(1).ends_with("Microservice"));
            let is_client = name.source.all().has("ClientsModule Client ClientProxyFactory");
            start.before(1) == ":"
                && if self.constructor.role == Role::Producer {
                    !is_server
                } else {
                    is_server || !is_client
                }
        } else {
            name.after(1) == "("
                || name.before(1) == "@"
                || takes == Takes::Nothing
                || ecosystem == Ecosystem::Ruby
                || self.is_indirect()
                || name.after(1) == "." && !name.tokens()[0].generics.is_empty()
        }
    }

    /// Returns whether the nearest mention of a client's type is for the constructor's role.
    fn has_rust_type(&self) -> bool {
        let name = self.name;
        let mentions = |code: Span, words: &str| {
            let mut tokens = code.tokens().iter().filter(|token| token.class == Class::Word);
            tokens
                .any(|token| contains_any(token.text, words) || contains_any(token.generics, words))
        };
        let statement = name.chain_start().shifted(-1).line().until(name.start);
        let mut scopes = [name, statement, name.scope(), name.source.all()].into_iter();
        let own = if self.constructor.role == Role::Producer { "Producer" } else { "Consumer" };
        scopes
            .find(|code| mentions(*code, "Producer Consumer AdminClient"))
            .is_some_and(|code| mentions(code, own))
    }
}
