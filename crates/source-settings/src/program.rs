//! An index of the names in the sources of one ecosystem.

use std::collections::BTreeMap;
use std::ops::Range;

use seedlog_text::{is_listed, letters};

use crate::files::{Ecosystem, base_name, directory};
use crate::lexer::Class;
use crate::syntax::{Function, Position, Source, Span};

/// A name with more occurrences than this in one scope is not followed.
pub const MAX_OCCURRENCES: usize = 2000;
/// The names by which a method refers to its object.
pub const SELF: &str = "self this cls Self static";

#[derive(Default)]
pub struct Program<'a> {
    /// The words and short strings, in the order of their positions.
    occurrences: BTreeMap<&'a str, Vec<Span<'a>>>,
    functions: BTreeMap<&'a str, Vec<Function<'a>>>,
}

impl<'a> Program<'a> {
    pub fn new(sources: &'a [Source<'a>]) -> Self {
        let mut program = Program::default();
        for source in sources {
            for (start, token) in source.tokens.iter().enumerate() {
                if !matches!(token.class, Class::Symbol) && token.text.len() < 80 {
                    let span = Span { source, start, end: start + 1 };
                    program.occurrences.entry(token.text).or_default().push(span);
                }
            }
            for function in &source.functions {
                program.functions.entry(function.name).or_default().push(source.function(function));
            }
        }
        program
    }

    pub fn everywhere(&self, name: &str) -> &[Span<'a>] {
        self.occurrences.get(name).map_or(&[], Vec::as_slice)
    }

    pub fn in_module(&self, name: &str, module: &str) -> &[Span<'a>] {
        let all = self.everywhere(name);
        &all[module_range(all, module, |span| span.source.module)]
    }

    pub fn within(&self, name: &str, scope: Span) -> &[Span<'a>] {
        let all = self.everywhere(name);
        let index = |token| {
            all.partition_point(|span| span.position() < Position { token, ..scope.position() })
        };
        &all[index(scope.start)..index(scope.end)]
    }

    /// Returns the functions that a call may refer to.
    pub fn functions(&self, call: Span<'a>) -> Vec<Function<'a>> {
        let all = self.functions.get(call.text()).map_or(&[][..], Vec::as_slice);
        let own = &all[module_range(all, call.source.module, |function| function.at.source.module)];
        let index = |source| own.partition_point(|function| function.at.source.index < source);
        let in_file = &own[index(call.source.index)..index(call.source.index + 1)];
        let is_local = !in_file.is_empty() && call.qualifier().is_none();
        let candidates = if is_local {
            in_file
        } else if own.is_empty() {
            all
        } else {
            own
        };
        if candidates.len() > MAX_OCCURRENCES / 10 {
            return Vec::new();
        }
        let mut found = nearest(call, candidates.to_vec(), |function| function.at);
        if call.after(1) == "(" {
            let count = call.shifted(1).inside().elements().len();
            prefer(&mut found, |function| function.parameters.elements().len() == count);
        }
        let is_on_self = call.qualifier().is_none_or(|owner| is_listed(SELF, owner));
        if is_on_self && all.len() > found.len() && all.len() <= MAX_OCCURRENCES / 10 {
            let subclasses = self.subclass_sources(call.source);
            found.extend(all.iter().filter(|other| subclasses.contains(&other.at.source.index)));
        }
        found
    }

    /// Returns the names of the calls of a function.
    pub fn calls(&self, function: Function<'a>) -> Vec<Span<'a>> {
        let is_unique = self.functions.get(function.name).is_some_and(|all| all.len() == 1);
        let names = if is_unique {
            self.everywhere(function.name)
        } else {
            self.in_module(function.name, function.at.source.module)
        };
        if names.len() > MAX_OCCURRENCES / 4 {
            return Vec::new();
        }
        let is_call = |name: &Span<'a>| {
            name.after(1) == "("
                && !is_declaration(*name)
                && self
                    .functions(*name)
                    .iter()
                    .any(|called| called.at.position() == function.at.position())
        };
        names.iter().copied().filter(is_call).collect()
    }
}

fn module_range<T>(all: &[T], module: &str, module_of: impl Fn(&T) -> &str) -> Range<usize> {
    all.partition_point(|item| module_of(item) < module)
        ..all.partition_point(|item| module_of(item) <= module)
}

/// Returns whether a name is that of a function or a class that is declared here.
pub fn is_declaration(name: Span) -> bool {
    name.before(1) == "class"
        || name.shifted(1).function().is_some_and(|function| function.at.start == name.start)
}

/// Keeps only the items that pass a test, if any does.
pub fn prefer<T>(items: &mut Vec<T>, test: impl Fn(&T) -> bool) {
    if items.iter().any(&test) {
        items.retain(test);
    }
}

/// Selects among the declarations of a name by its qualifier, or else by their distance.
pub fn nearest<'a, T>(name: Span<'a>, mut items: Vec<T>, at: impl Fn(&T) -> Span<'a>) -> Vec<T> {
    if let Some(qualifier) = name.qualifier().filter(|qualifier| !is_listed(SELF, qualifier)) {
        let wanted = letters(qualifier);
        prefer(&mut items, |item| {
            at(item).parent().is_some_and(|bracket| bracket.before(2) == qualifier)
        });
        prefer(&mut items, |item| {
            let source = at(item).source;
            let unit = if source.ecosystem == Ecosystem::Go {
                directory(source.name)
            } else {
                source.name
            };
            base_name(unit).split('.').next().is_some_and(|stem| letters(stem) == wanted)
        });
    } else {
        prefer(&mut items, |item| at(item).source.index == name.source.index);
        prefer(&mut items, |item| directory(at(item).source.name) == directory(name.source.name));
    }
    items
}
