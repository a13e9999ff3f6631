//! Finds the sources whose classes may override the members of another source.

use std::collections::BTreeSet;

use crate::files::base_name;
use crate::lexer::Class;
use crate::program::Program;
use crate::syntax::{Source, Span};
use crate::text::is_listed;

/// Returns whether this occurrence of a class's name is the base of another class.
fn is_base(name: Span<'_>) -> bool {
    let start = name.chain_start();
    let has_body = name.after(1) == "(" && name.shifted(1).partner().after(1) == "{";
    let is_anonymous = start.before(1) == "new" && has_body && name.source.name.ends_with(".java");
    let is_in_header = name.line().until(name.start).has("class object")
        && !is_listed("class object new", start.before(1));
    name.is(Class::Word) && (start.before(1) == "extends" || is_in_header || is_anonymous)
}

impl<'a> Program<'a> {
    pub fn has_subclass(&self, class: &str) -> bool {
        self.everywhere(class).iter().copied().any(is_base)
    }

    /// Returns the indexes of the other sources that extend a class of a source, also indirectly.
    pub fn subclass_sources(&self, base: &'a Source<'a>) -> BTreeSet<usize> {
        let mut found = BTreeSet::from([base.index]);
        let mut open = vec![base];
        while let Some(source) = open.pop() {
            let classes = self.within("class", source.all()).iter().map(|word| word.after(1));
            let bases = classes.flat_map(|class| self.everywhere(class)).copied();
            for name in bases.filter(|name| is_base(*name)).chain(self.aliases(source)) {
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
