//! Applies the statements that change a configuration after it is created.

use seedlog_text::{contains_any, is_listed};

use super::Evaluator;
use crate::bindings::{Call, parameter_name, parameters};
use crate::configuration::Configuration;
use crate::files::Ecosystem;
use crate::lexer::Class;
use crate::program::{MAX_OCCURRENCES, SELF, is_declaration};
use crate::syntax::{Chain, Link, Span};

const SETTERS: &str = "put set Set SetKey setProperty Add insert store withProperty \
    producerProperty consumerProperty";
const MERGES: &str = "putAll update merge extend plus withProperties";
/// The parts of the names of the functions that only read their arguments.
const READERS: &str = "log print debug info warn error dump string valid check new admin factory \
    builder wrap close";

impl<'a> Evaluator<'a, '_> {
    /// Evaluates what some code does to a variable before `used` reads it.
    pub fn changes(&mut self, variable: Span<'a>, code: Span<'a>, used: Span<'a>) -> Configuration {
        let occurrences = self.resolver.program.within(variable.text(), code);
        if occurrences.len() > MAX_OCCURRENCES {
            return self.external(variable);
        }
        let mut all = Configuration::default();
        for name in occurrences.iter().copied().filter(|name| name.is(Class::Word)) {
            let is_same = name
                .qualifier()
                .is_none_or(|owner| is_listed(SELF, owner) || used.qualifier().is_some());
            if !is_same || self.is_shadowed(name, variable) {
                continue;
            }
            let change = match name.after(1) {
                "," | ")" => self.passed(name).unwrap_or_else(|| self.external(name)),
                "=" => continue,
                _ => self.statement(name.expression(), 1),
            };
            let call = name.parent().filter(|bracket| bracket.code() == "(");
            let statement = call.map_or(name, |bracket| bracket.shifted(-1));
            let is_later =
                used.scope().contains(name) && name.start > used.start && used.start != code.start;
            all.apply(change.optional_if(
                is_later && used.function().is_some()
                    || statement.is_conditional(&[variable, used]),
            ));
        }
        all
    }

    /// Evaluates what other functions do to a field: its own class, and the callers of its getter.
    pub fn changes_elsewhere(&mut self, field: Span<'a>, used: Span<'a>) -> Configuration {
        let mut all = Configuration::default();
        let source = field.source;
        let is_seen = |code: Span<'a>| field.scope().contains(code) || used.scope().contains(code);
        if !field.scope().contains(used) {
            let program = self.resolver.program;
            let names = program.within(field.text(), source.all()).iter().take(MAX_OCCURRENCES);
            let others = names.filter(|name| !is_seen(**name) && name.function().is_some());
            let mut functions = Vec::from_iter(others.map(|name| name.scope()));
            functions.dedup_by_key(|function| function.position());
            for function in functions {
                all.apply(self.changes(field, function, function));
            }
        }
        let getter = used.function().filter(|_| used.chain_start().before(1) == "return");
        for name in getter.map(|function| function.name).into_iter().chain([field.text()]) {
            let uses = self.resolver.program.in_module(name, source.module);
            for other in uses.iter().take(MAX_OCCURRENCES) {
                let is_foreign = other.qualifier().is_some_and(|owner| !is_listed(SELF, owner));
                let links = other.expression().chain().links;
                let is_change = |link: &Link<'a>| {
                    let method = link.name.text();
                    is_listed(SETTERS, method) || is_listed(MERGES, method) || method == "load"
                };
                if is_foreign && !is_seen(*other) && links.get(1).is_some_and(is_change) {
                    all.apply(self.methods(&links[1..]));
                }
            }
        }
        all
    }

    /// Returns whether a name in another function is a local variable there.
    fn is_shadowed(&self, name: Span<'a>, variable: Span<'a>) -> bool {
        name.scope().start != variable.scope().start
            && self.resolver.resolve(name).iter().all(|binding| name.scope().contains(binding.name))
    }

    /// Evaluates what a function does to its argument. Returns `None` if that is not known.
    fn passed(&mut self, name: Span<'a>) -> Option<Configuration> {
        let bracket = name
            .parent()
            .filter(|bracket| bracket.code() == "(" && bracket.shifted(-1).is(Class::Word));
        let Some(bracket) = bracket.filter(|bracket| !is_declaration(bracket.shifted(-1))) else {
            return Some(Configuration::default());
        };
        let callee = bracket.shifted(-1);
        let arguments = bracket.inside();
        let elements = arguments.elements();
        let index = elements.iter().position(|argument| argument.contains(name))?;
        if callee.text() == "Bind" && name.source.ecosystem == Ecosystem::DotNet {
            return Some(Configuration::inherited());
        } else if callee.text() == "assign" && index == 0 {
            return Some(self.list(arguments.skip(elements[0].len())));
        } else if contains_any(callee.text(), "Unmarshal Decode") {
            return None;
        } else if self.imports.qualifies(callee, self.library)
            || elements[index].code() == "**"
            || is_listed(MERGES, callee.text())
        {
            return Some(Configuration::default());
        }
        let mut effects = Vec::new();
        for function in self.resolver.program.functions(callee) {
            let Some(parameter) = parameters(function).get(index).copied().map(parameter_name)
            else {
                continue;
            };
            let effect =
                |this: &mut Self| Some(this.changes(parameter, function.body, function.body));
            effects.push(self.in_call(Call { function, arguments }, |this| this.step(effect))?);
        }
        let start = callee.chain_start();
        let is_statement = start.starts_line() && !is_listed("( , =", start.before(1))
            || is_listed("{ ;", start.before(1))
            || start.before(2) == "err" && start.before(3) != ",";
        let path = format!("{} {}", start.text(), callee.text()).to_lowercase();
        let is_constructor = name.source.ecosystem == Ecosystem::Python
            && callee.text().starts_with(char::is_uppercase)
            || self.library.constructors.iter().any(|known| is_listed(known.names, callee.text()));
        let only_reads = is_constructor
            || !is_statement
            || contains_any(&path, READERS)
            || is_listed("if Ok return", callee.text());
        effects.into_iter().reduce(Configuration::or).or(only_reads.then(Configuration::default))
    }

    /// Evaluates an assignment or a call, without the links that name the configuration.
    fn statement(&mut self, statement: Span<'a>, skipped: usize) -> Configuration {
        let Chain { links, rest } = statement.chain();
        let links = links.get(skipped..).unwrap_or_default();
        let value = rest.skip(1);
        let Some(last) = links.last() else {
            return if is_listed("+= |=", rest.code()) {
                self.element(value)
            } else {
                Configuration::default()
            };
        };
        match last.group {
            Some(key) if is_listed("del delete", statement.before(1)) => self.entry(key, statement),
            Some(key) if rest.code() == "=" => self.entry(key, value),
            None if rest.code() == "!" && value.code() == "(" => self.list(value.inside()),
            None if rest.code() == "=" => {
                let names: Vec<&str> = links.iter().map(|link| link.name.text()).collect();
                let mut paths = (0..names.len()).map(|start| names[start..].join("."));
                let path = paths.find(|path| self.library.spelling(path).is_some());
                self.named(path.as_deref().unwrap_or(last.name.text()), last.name, value)
            }
            Some(_) | None => self.methods(links),
        }
    }

    pub fn methods(&mut self, links: &[Link<'a>]) -> Configuration {
        let mut all = Configuration::default();
        for link in links {
            let name = link.name.text();
            let Some(group) = link.group else {
                // A method reference, such as `forEach(properties::put)`, can set anything.
                if is_listed(SETTERS, name) || is_listed(MERGES, name) {
                    all.apply(self.external(link.name));
                }
                continue;
            };
            let is_block = group.before(1) == "{";
            all.apply(match name {
                "" if is_block && group.source.ecosystem == Ecosystem::DotNet => self.list(group),
                "" | "apply" | "also" if is_block && group.source.ecosystem == Ecosystem::Jvm => {
                    self.block(group)
                }
                "setdefault" | "putIfAbsent" => self.pairs(group).optional_if(true),
                "remove" | "pop" | "Remove" => self.entry(group.expression(), link.name),
                "load" => self.loaded(link.name).unwrap_or_else(|| self.external(link.name)),
                "clear" | "loadFromXML" => self.external(link.name),
                _ if is_listed(SETTERS, name) && group.elements().len() == 2 => self.pairs(group),
                _ if is_listed(SETTERS, name) => self.external(link.name),
                _ if is_listed(MERGES, name) => self.list(group),
                _ if is_block || is_listed(self.library.nested, name) => continue,
                _ => self.named(name, link.name, group.expression()),
            });
        }
        all
    }

    /// Evaluates a block whose statements all configure the same object.
    pub fn block(&mut self, block: Span<'a>) -> Configuration {
        let block = if block.code() == "{" { block.inside() } else { block };
        let mut all = Configuration::default();
        let mut end = block.start;
        for token in
            block.each().filter(|token| token.is(Class::Word) && token.qualifier().is_none())
        {
            if token.start < end || is_listed("if else when for try", token.code()) {
                continue;
            }
            let statement = token.expression();
            let change = self
                .step(|this| Some(this.statement(statement, 0)))
                .unwrap_or_else(|| self.external(token));
            if change != Configuration::default() {
                end = statement.end;
                all.apply(change.optional_if(token.is_conditional(&[block])));
            }
        }
        all
    }

    /// Reads the properties file that the function around a call of `load` names.
    fn loaded(&mut self, call: Span<'a>) -> Option<Configuration> {
        let mut names = call.scope().each().filter(|token| token.text().ends_with(".properties"));
        let name = names.next().filter(|name| {
            names.next().is_none() && !name.text().trim_start_matches('/').starts_with("etc/")
        })?;
        let mut all = Configuration::default();
        for item in self.data.file(call.source.module, name.text())? {
            if let Some(spelling) = self.library.spelling(item.key) {
                all.apply(Configuration::of(
                    spelling.key,
                    self.text(spelling, item.value, item.place(), call),
                ));
            }
        }
        Some(all)
    }
}
