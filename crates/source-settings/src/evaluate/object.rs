//! Follows an expression to the maps, structs and builders that it is made of.

use seedlog_text::{contains_any, is_listed};

use super::Evaluator;
use crate::bindings::{Binding, Bound, Call};
use crate::configuration::Configuration;
use crate::files::Ecosystem;
use crate::key::Key;
use crate::lexer::Class;
use crate::syntax::{Binary, Chain, Link, Span};
use crate::text::is_upper_case;

/// The types and functions whose result has the settings of their arguments.
const COLLECTIONS: &str = "Properties HashMap LinkedHashMap TreeMap ConcurrentHashMap Map \
    Dictionary dict array mapOf mutableMapOf hashMapOf emptyMap newHashMap ofEntries copyOf \
    unmodifiableMap Object.assign Object.freeze append array_merge deepcopy copy.copy Ok Some \
    ImmutableMap.builder HashMap.new Hash.new";
/// The functions whose arguments are keys and values in turn.
const PAIRS: &str = "Map.of ImmutableMap.of singletonMap entry Pair";
/// The methods whose result has the settings of their object.
const COPIES: &str = "copy clone dup freeze asJava toMap toMutableMap toProperties to_h build \
    unwrap expect AsEnumerable Value items entrySet set put merge apply also plus set_log_level";
const FRAMEWORK: &str = "buildProducerProperties buildConsumerProperties buildStreamsProperties \
    buildProperties getConfigurationProperties GetSection GetRequiredSection";

/// Returns whether a list has a name, alone or with its qualifier.
fn names(list: &str, name: Span) -> bool {
    is_listed(list, name.text())
        || name
            .qualifier()
            .is_some_and(|owner| is_listed(list, &format!("{owner}.{}", name.text())))
}

impl<'a> Evaluator<'a, '_> {
    pub fn object(&mut self, expression: Span<'a>) -> Configuration {
        self.step(|this| this.try_object(expression.operand()))
            .unwrap_or_else(|| self.external(expression))
    }

    fn try_object(&mut self, expression: Span<'a>) -> Option<Configuration> {
        if expression.is_empty()
            || expression.len() == 1 && (expression.is_null() || expression.is(Class::Text))
        {
            return Some(Configuration::default());
        } else if let Some([first, second]) = expression.branches() {
            return Some(self.object(first).or(self.object(second)));
        } else if let Some(Binary { left, operator, right }) =
            expression.split("|| ?? ?: or && | + ++")
        {
            let later = self.object(right);
            return Some(match operator {
                "&&" => later.optional_if(true),
                "|" | "+" | "++" => self.object(left).then(later),
                _ => self.object(left).or(later),
            });
        } else if expression.source.ecosystem == Ecosystem::Go && expression.last().code() == "}" {
            return Some(self.list(expression.last().partner().inside()));
        }
        let Chain { links, rest } = expression.chain();
        if rest.is_empty() { self.linked(&links) } else { None }
    }

    /// Evaluates a chain from its end.
    fn linked(&mut self, links: &[Link<'a>]) -> Option<Configuration> {
        let is_change = |link: &Link| {
            is_listed(COPIES, link.name.text()) && !names(COLLECTIONS, link.name)
                || link.name.is_empty() && !link.is_index()
        };
        let start = links.iter().rposition(|link| !is_change(link)).unwrap_or(0);
        let Link { name, group } = *links.get(start)?;
        let is_builder = names(COLLECTIONS, name) || names(self.library.builders, name);
        let base = match group {
            _ if links.iter().any(|link| is_listed(FRAMEWORK, link.name.text())) => {
                Configuration::inherited()
            }
            _ if start > 0 && self.is_parsed(links[0].name) => return None,
            Some(key) if name.is_empty() && start > 0 => {
                self.variable(Some(key).filter(|key| key.is(Class::Text))?)?
            }
            Some(content) if name.is_empty() || is_builder => self.list(content),
            Some(arguments) if names(PAIRS, name) => self.pairs(arguments),
            Some(_) if name.text() == "make" => Configuration::default(),
            Some(arguments) if self.imports.qualifies(name, self.library) => match name.text() {
                "NewClient" => self.object(arguments.elements().pop()?),
                _ => self.methods(&links[start..=start]),
            },
            Some(arguments) => self.result(name, arguments).or_else(|| self.bound(name))?,
            None if is_builder
                && (name.text() == "new" || name.chain_start().before(1) == "new") =>
            {
                Configuration::default()
            }
            None if name.text() == "this" && name.before(2) == "putAll" => self.receiver(name)?,
            None => self.variable(name)?,
        };
        Some(base.then(self.methods(&links[start + 1..])))
    }

    /// Evaluates the object on which the Kotlin extension function around a name was called.
    fn receiver(&mut self, name: Span<'a>) -> Option<Configuration> {
        let function = name.function().filter(|function| function.at.qualifier().is_some())?;
        let call = self
            .resolver
            .stack
            .pop_if(|call| call.function.at.position() == function.at.position())?;
        let callee = call
            .arguments
            .source
            .span(call.arguments.start.saturating_sub(2)..call.arguments.start)
            .shifted(0);
        let cache = std::mem::take(&mut self.cache);
        let receiver = callee.qualifier().map(|_| callee.chain_start().until(callee.start - 1));
        let value = receiver.map(|receiver| self.object(receiver));
        self.cache = cache;
        self.resolver.stack.push(call);
        value
    }

    /// Returns whether a variable has the content of a file, whose members no code declares.
    fn is_parsed(&self, name: Span<'a>) -> bool {
        self.resolver.resolve(name).iter().any(|binding| {
            let Bound::Expression(value) = binding.value else { return false };
            value
                .top_level()
                .any(|token| is_listed("json JSON yaml YAML toml tomllib", token.code()))
                || value.code() == "require" && value.shifted(2).text().ends_with(".json")
        })
    }

    /// Evaluates the elements of a literal, or the arguments of a call.
    pub fn list(&mut self, list: Span<'a>) -> Configuration {
        if list.split("for").is_some() {
            return self.comprehension(list).unwrap_or_else(|| self.external(list));
        }
        let mut all = Configuration::default();
        for element in list.elements() {
            all.apply(self.element(element));
        }
        all
    }

    /// Evaluates a comprehension that only leaves out the values that are `None`.
    fn comprehension(&mut self, list: Span<'a>) -> Option<Configuration> {
        let filter = list.split("in")?.right.split("if")?;
        (list.after(3) == "for" && filter.right.last().is_null()).then(|| self.object(filter.left))
    }

    pub fn element(&mut self, element: Span<'a>) -> Configuration {
        let ecosystem = element.source.ecosystem;
        let in_braces = element.parent().is_some_and(|bracket| bracket.code() == "{");
        match element.split(": = => -> to ?").filter(|pair| pair.operator != "?") {
            Some(lambda) if lambda.operator == "=>" && ecosystem == Ecosystem::DotNet => {
                self.block(lambda.right)
            }
            Some(Binary { left, operator, right }) => {
                let is_map = ecosystem == Ecosystem::Python
                    || element.parent().is_some_and(|bracket| bracket.before(1) == "ConfigMap");
                let is_name = left.len() == 1 && (operator == "=" || operator == ":" && !is_map);
                if is_name { self.named(left.text(), left, right) } else { self.entry(left, right) }
            }
            None if in_braces && ecosystem == Ecosystem::Node && element.is(Class::Word) => {
                self.named(element.text(), element, element)
            }
            None if element.code() == "{" && ecosystem == Ecosystem::DotNet => {
                self.pairs(element.inside())
            }
            None if element.text().parse::<u32>().is_ok() => Configuration::default(),
            None => self.object(element),
        }
    }

    pub(super) fn pairs(&mut self, list: Span<'a>) -> Configuration {
        let mut all = Configuration::default();
        for [key, value] in list.elements().as_chunks().0 {
            all.apply(self.entry(*key, *value));
        }
        all
    }

    /// Evaluates an entry of a map, whose key is an expression.
    pub(super) fn entry(&mut self, key: Span<'a>, value: Span<'a>) -> Configuration {
        match self.step(|this| this.key(key)) {
            Some(name) => self.named(name.text(), name, value),
            None => self.external(key),
        }
    }

    /// Returns the string or the library's constant that a key stands for.
    fn key(&mut self, key: Span<'a>) -> Option<Span<'a>> {
        let Chain { links, rest } = key.operand().chain();
        let Link { name, group } = *links.last().filter(|_| rest.is_empty())?;
        if key.is(Class::Text) {
            return (!key.text().contains(['$', '{'])).then(|| key.shifted(0));
        } else if let Some(inner) = group {
            let is_wrapped = links.len() == 1 && name.is_empty() || name.text().ends_with("Prefix");
            return self.step(|this| this.key(is_wrapped.then_some(inner)?));
        } else if name.text().ends_with("_CONFIG") && self.library.spelling(name.text()).is_some() {
            return Some(name);
        }
        match self.resolver.resolve(name)[..] {
            [Binding { value: Bound::Expression(value), .. }] => self.step(|this| this.key(value)),
            _ => {
                let is_constant = is_upper_case(name.text());
                let is_unrelated = !contains_any(name.text(), "ACK IDEMPOT COMMIT RESET");
                (is_constant && (is_unrelated || name.text().ends_with("_CONFIG"))).then_some(name)
            }
        }
    }

    /// Evaluates the value of an option with this name.
    pub(super) fn named(&mut self, name: &str, at: Span<'a>, value: Span<'a>) -> Configuration {
        if is_listed(self.library.nested, name) {
            let mut nested = self.object(value);
            nested.settings.retain(|key, _| name != "retry" || *key == Key::Retries);
            return nested;
        }
        let Some(spelling) = self.library.spelling(name) else { return Configuration::default() };
        self.traced.insert(at.position());
        if !self.role.keys().contains(&spelling.key) {
            return Configuration::default();
        }
        Configuration::of(spelling.key, self.value(spelling, value))
    }

    /// Evaluates what the functions with this name return.
    fn result(&mut self, name: Span<'a>, arguments: Span<'a>) -> Option<Configuration> {
        // These are usually the methods of a library, whatever the repository declares.
        if name.qualifier().is_some() && is_listed("get Get load loads parse read", name.text()) {
            return None;
        }
        let mut results = Vec::new();
        for function in self.resolver.program.functions(name) {
            for result in function.results() {
                results
                    .push(self.in_call(Call { function, arguments }, |this| this.object(result)));
            }
        }
        results.into_iter().reduce(Configuration::or)
    }

    /// Recognizes the objects that .NET fills from `appsettings.json`.
    fn bound(&self, name: Span<'a>) -> Option<Configuration> {
        let types = self.library.builders;
        let is_bound = |other: &Span| {
            let declared = other.shifted(if other.before(1) == "?" { -2 } else { -1 });
            is_listed(types, declared.code()) && other.after(2) == "get"
                || declared.code().starts_with("IOptions")
                    && contains_any(declared.tokens()[0].generics, types)
        };
        let all = self.resolver.program.in_module(name.text(), name.source.module);
        (name.source.ecosystem == Ecosystem::DotNet && all.iter().any(is_bound))
            .then(Configuration::inherited)
    }

    /// Evaluates the assignments to a name, each with the changes between it and this use.
    fn variable(&mut self, name: Span<'a>) -> Option<Configuration> {
        let mut alternatives = Vec::new();
        let nothing = name.until(name.start);
        let before_use = name.scope().until(name.start);
        for binding in self.resolver.resolve(name) {
            let mut value = match binding.value {
                Bound::Expression(_) if self.is_injected(binding.name) => self.external(name),
                Bound::Expression(expression) => self.cached(expression),
                Bound::Arguments(arguments) => self.list(arguments),
                Bound::Tag(_) | Bound::Unknown => {
                    // Spring passes the bean that has the name of the parameter.
                    let bean = (name.source.ecosystem == Ecosystem::Jvm)
                        .then(|| self.result(name, nothing));
                    bean.flatten()
                        .or_else(|| self.bound(name))
                        .unwrap_or_else(|| self.external(name))
                }
            };
            let scope = binding.name.scope();
            let later = scope.source.span(binding.name.end..scope.end);
            if scope.position() == name.scope().position() {
                value.apply(self.changes(binding.name, later.until(name.start), name));
            } else {
                value.apply(self.changes(binding.name, later, name));
                value.apply(self.changes(name, before_use, name));
                value.apply(self.changes_elsewhere(binding.name, name).optional_if(true));
            }
            alternatives.push(value);
        }
        let Some(assigned) = alternatives.into_iter().reduce(Configuration::or) else {
            let base = self
                .result(name, nothing)
                .or_else(|| self.bound(name))
                .unwrap_or_else(|| self.external(name));
            return Some(base.then(self.changes(name, before_use, name)));
        };
        Some(self.bound(name).unwrap_or_default().then(assigned))
    }

    /// Returns whether a framework fills a field, whatever its initial value is.
    fn is_injected(&self, field: Span<'a>) -> bool {
        let earlier = field.source.all().until(field.start);
        let has = |word| !self.resolver.program.within(word, earlier).is_empty();
        let is_field = field.function().is_none_or(|function| function.at.before(1) == "class");
        let is_annotated =
            field.source.span(field.start.saturating_sub(9)..field.start).has("Value");
        is_field && (has("ConfigurationProperties") || has("BaseSettings") && field.after(1) == ":")
            || is_annotated && field.source.ecosystem == Ecosystem::Jvm
    }

    fn cached(&mut self, expression: Span<'a>) -> Configuration {
        if let Some(known) = self.cache.get(&expression.position()) {
            return known.clone();
        }
        // An assignment that depends on itself is unknown.
        self.cache.insert(expression.position(), self.external(expression));
        let value = self.object(expression);
        self.cache.insert(expression.position(), value.clone());
        value
    }
}
