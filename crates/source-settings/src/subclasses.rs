//! Finds the sources whose classes may override the members of another source.

use std::collections::BTreeSet;

use seedlog_text::is_listed;

use crate::files::{Ecosystem, base_name};
use crate::lexer::Class;
use crate::program::Program;
use crate::syntax::{Source, Span};

/// The words that precede the name of a type that can have subclasses.
const DECLARATIONS: [&str; 4] = ["class", "interface", "trait", "module"];
/// The most tokens and brackets between the name of a class and that of its base.
const MAX_HEADER: usize = 40;

/// Returns whether a name follows the name of a class in its header.
fn is_in_header(name: Span<'_>) -> bool {
    if name.source.ecosystem == Ecosystem::Python {
        return name.parent().is_some_and(|bracket| bracket.before(2) == "class");
    }
    let mut token = name;
    for distance in 0..MAX_HEADER.min(name.start) {
        token = token.shifted(-1);
        match token.code() {
            "class" | "interface" | "trait" | "object" => return distance > 0,
            ")" | "]" => token = token.partner(),
            code if code.is_empty() || is_listed("{ } ( ; = new fun val var def end", code) => {
                break;
            }
            _ => {}
        }
    }
    false
}

/// Returns whether this occurrence of a class's name is the base of another class.
fn is_base(name: Span<'_>) -> bool {
    let start = name.chain_start();
    let has_body = name.after(1) == "(" && name.shifted(1).partner().after(1) == "{";
    let is_anonymous = start.before(1) == "new" && has_body && name.source.name.ends_with(".java");
    name.is(Class::Word) && (start.before(1) == "extends" || is_in_header(start) || is_anonymous)
}

impl<'a> Program<'a> {
    pub fn has_subclass(&self, class: &str) -> bool {
        !self.uses_as_base(class).is_empty()
    }

    /// Returns where a class is the base of another, also under a name that an import gives it.
    fn uses_as_base(&self, class: &str) -> Vec<Span<'a>> {
        let names = self.everywhere(class);
        let is_destructured = |name: &Span<'a>| name.after(1) == ":" && name.line().has("require");
        let renamed = names.iter().filter(|name| name.after(1) == "as" || is_destructured(name));
        let aliases = renamed.flat_map(|name| self.within(name.after(2), name.source.all()));
        names.iter().chain(aliases).copied().filter(|name| is_base(*name)).collect()
    }

    /// Returns the indexes of the other sources that extend a class of a source, also indirectly.
    pub fn subclass_sources(&self, base: &'a Source<'a>) -> BTreeSet<usize> {
        let mut found = BTreeSet::from([base.index]);
        let mut open = vec![base];
        while let Some(source) = open.pop() {
            let keywords = DECLARATIONS.iter().flat_map(|word| self.within(word, source.all()));
            let bases = keywords.flat_map(|keyword| self.uses_as_base(keyword.after(1)));
            for name in bases.chain(self.aliases(source)) {
                if found.insert(name.source.index) {
                    open.push(name.source);
                }
            }
        }
        found.remove(&base.index);
        found
    }

    /// Returns the base classes that are a source's default export, which can have any name.
    fn aliases(&self, source: &Source<'_>) -> Vec<Span<'a>> {
        let stem = |path: &str| base_name(path).split('.').next().map(String::from);
        let imports_source = |alias: &Span<'a>| {
            let first = self.within(alias.text(), alias.source.all()).first();
            let mut tokens = first.into_iter().flat_map(|name| name.line().each());
            tokens.any(|path| path.is(Class::Text) && stem(path.text()) == stem(source.name))
        };
        let bases = self.in_module("extends", source.module).iter().map(|word| word.shifted(1));
        bases.filter(imports_source).collect()
    }
}
