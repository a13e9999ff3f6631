//! Finds the expressions whose value a name may have.

use seedlog_text::is_listed;

use crate::files::Ecosystem;
use crate::lexer::Class;
use crate::program::{MAX_OCCURRENCES, Program, SELF, is_declaration, nearest};
use crate::syntax::{Function, Span};
use crate::text::is_upper_case;

#[derive(Clone, Copy)]
pub struct Binding<'a> {
    pub name: Span<'a>,
    pub value: Bound<'a>,
}

#[derive(Clone, Copy)]
pub enum Bound<'a> {
    Expression(Span<'a>),
    /// The remaining arguments of a call, of which there may be none.
    Arguments(Span<'a>),
    /// The tag of a field in Go.
    Tag(Span<'a>),
    Unknown,
}

/// A call that is being followed.
#[derive(Clone, Copy)]
pub struct Call<'a> {
    pub function: Function<'a>,
    pub arguments: Span<'a>,
}

pub struct Resolver<'a> {
    pub program: &'a Program<'a>,
    pub stack: Vec<Call<'a>>,
}

/// Returns the string of the `@Value` annotation of a field or a parameter.
fn annotation(name: Span) -> Option<Span> {
    if name.source.ecosystem != Ecosystem::Jvm {
        return None;
    }
    let earlier = name.source.span(name.start.saturating_sub(5)..name.start);
    let close = earlier.each().rfind(|token| !token.is(Class::Word))?;
    (close.code() == ")" && close.partner().before(1) == "Value").then(|| close.shifted(-1))
}

/// Returns whether a name is the key of a literal or the name of an argument.
fn is_field(name: Span) -> bool {
    let Some(bracket) = name.parent() else { return false };
    is_listed("( { [ ,", name.before(1))
        && (is_listed(": =>", name.after(1))
            || bracket.code() == "(" && !is_listed("const var", bracket.before(1)))
}

/// Returns what is assigned to this occurrence of a name.
fn assigned(name: Span) -> Option<Bound> {
    if let Some(text) = annotation(name) {
        return Some(Bound::Expression(text));
    }
    let is_go = name.source.ecosystem == Ecosystem::Go;
    let value = match name.after(1) {
        _ if is_declaration(name) || name.before(1) == ":" && !name.starts_line() => return None,
        "=" => name.shifted(2),
        ":" if name.is(Class::Word)
            && let Some(typed) = name.expression().split("=") =>
        {
            typed.right
        }
        ":" | "=>" if is_field(name) => name.shifted(2),
        "," if name.before(2) == "SetDefault" => name.shifted(2),
        "," if is_go && name.after(3) == "=" => name.shifted(4),
        "," if is_go && name.before(1) == "&" && name.before(3).ends_with("Var") => name.shifted(4),
        "{" if name.after(2) == "get" && name.shifted(1).partner().after(1) == "=" => {
            name.shifted(1).partner().shifted(2)
        }
        "in" | "of" if name.line().has("for foreach") => return Some(Bound::Unknown),
        _ if is_go && (name.starts_line() || is_listed("var const", name.before(1))) => {
            let rest = name.expression().skip(1);
            if !rest.is(Class::Word) && rest.code() != "*" && name.before(1) != "var" {
                return None;
            }
            return match rest.split("=") {
                Some(typed) => Some(Bound::Expression(typed.right)),
                None if rest.last().is(Class::Text) => Some(Bound::Tag(rest.last())),
                None => (rest.code() == "[").then(|| Bound::Arguments(rest.until(rest.start))),
            };
        }
        _ => return None,
    };
    let value = value.expression();
    let is_type =
        value.len() == 1 && is_listed("string number boolean any String bool", value.code());
    (!value.is_null() && !is_type).then_some(Bound::Expression(value))
}

/// Returns the anonymous function whose parameter a name is.
fn lambda(name: Span) -> Option<Span> {
    if name.is(Class::Word) && is_listed("=> ->", name.after(1)) || name.before(1) == "lambda" {
        return Some(name.expression());
    }
    let list = name.parent().filter(|bracket| bracket.code() == "(")?;
    let is_function =
        is_listed("func function", list.before(1)) || is_listed("=> ->", list.partner().after(1));
    is_function.then(|| list.expression())
}

fn binding(name: Span) -> Option<Binding> {
    Some(Binding { name, value: assigned(name)? })
}

/// Returns the name that a parameter declares.
pub fn parameter_name(parameter: Span) -> Span {
    match parameter.split(": =") {
        _ if parameter.source.ecosystem == Ecosystem::Go => parameter.shifted(0),
        Some(declared) => declared.left.last(),
        None => parameter.last(),
    }
}

/// Returns the parameters of a function without the one for its object.
pub fn parameters(function: Function) -> Vec<Span> {
    let mut all = function.parameters.elements();
    all.retain(|parameter| !is_listed(SELF, parameter.last().code()));
    all
}

fn argument<'a>(parameter: Span<'a>, index: usize, arguments: Span<'a>) -> Bound<'a> {
    let all = arguments.elements();
    let is_named = |argument: &&Span| is_listed("= :", argument.after(1));
    let rest = |first: Option<&Span>| {
        Bound::Arguments(
            arguments.source.span(first.map_or(arguments.end, |first| first.start)..arguments.end),
        )
    };
    if parameter.code() == "**" {
        return rest(all.iter().find(|argument| is_named(argument) || argument.code() == "**"));
    } else if parameter.has("...") {
        return rest(all.get(index));
    }
    let name = parameter_name(parameter).text();
    let named = all.iter().filter(is_named).find(|argument| argument.text() == name);
    let positional = all.get(index).filter(|argument| !is_named(argument)).copied();
    match named.map(|argument| argument.skip(2)).or(positional) {
        Some(value) => Bound::Expression(value),
        None if all.iter().any(|argument| argument.code() == "**") => Bound::Unknown,
        None => parameter.split("=").map_or(rest(None), |default| Bound::Expression(default.right)),
    }
}

impl<'a> Resolver<'a> {
    /// Returns the bindings that may be in effect where a name is used.
    pub fn resolve(&self, name: Span<'a>) -> Vec<Binding<'a>> {
        let mut found = Vec::new();
        let mut inner = name;
        while name.is(Class::Word) && name.qualifier().is_none_or(|owner| is_listed(SELF, owner)) {
            let function = inner.function();
            if function.is_none() && name.function().is_some() {
                break;
            }
            let body = function.map_or(name.source.all(), |function| function.body);
            if self.add_assignments(name, body, &mut found) {
                return found;
            }
            let Some(function) = function else { break };
            if name.qualifier().is_none()
                && let Some(passed) = self.passed(name, function)
            {
                found.extend(passed);
                return found;
            }
            inner = function.at;
        }
        let is_local = !found.is_empty();
        found.extend(
            self.shared(name)
                .into_iter()
                .filter(|shared| !is_local || shared.name.source.index == name.source.index),
        );
        if name.is(Class::Word) && name.qualifier().is_none_or(|owner| is_listed(SELF, owner)) {
            found.extend(self.overrides(name));
        }
        // A Go variable that is only assigned in a branch may keep its zero value.
        if is_local && found.len() == 1 && name.source.ecosystem == Ecosystem::Go {
            found.push(Binding { name, value: Bound::Unknown });
        }
        found
    }

    /// Returns what subclasses assign to a field.
    fn overrides(&self, field: Span<'a>) -> Vec<Binding<'a>> {
        let all = self.program.everywhere(field.text()).iter().take(MAX_OCCURRENCES).copied();
        let is_member = |other: &Span<'a>| match other.qualifier() {
            Some(owner) => is_listed(SELF, owner),
            None => other.function().is_none_or(|function| function.at.before(1) == "class"),
        };
        let others = all.filter(|other| other.source.index != field.source.index);
        let members = others.filter(|other| is_member(other) && !is_field(*other));
        let mut found = Vec::from_iter(members.filter_map(binding));
        if !found.is_empty() {
            let subclasses = self.program.subclass_sources(field.source);
            found.retain(|binding| subclasses.contains(&binding.name.source.index));
        }
        found
    }

    /// Adds the assignments before a use. Returns whether one of them is always executed.
    fn add_assignments(
        &self,
        name: Span<'a>,
        body: Span<'a>,
        found: &mut Vec<Binding<'a>>,
    ) -> bool {
        for earlier in self.program.within(name.text(), body.until(name.start)).iter().rev() {
            if lambda(*earlier).is_some_and(|lambda| lambda.contains(name)) {
                found.push(Binding { name: *earlier, value: Bound::Unknown });
                return true;
            }
            if earlier.qualifier() != name.qualifier()
                || is_field(*earlier)
                || earlier.scope().start != body.scope().start
            {
                continue;
            }
            let Some(binding) = binding(*earlier).filter(|binding| !binding.uses(name)) else {
                continue;
            };
            found.push(binding);
            if !earlier.is_conditional(&[name]) {
                return true;
            }
        }
        false
    }

    /// Returns what the callers pass, if the name is a parameter of the function.
    fn passed(&self, used: Span<'a>, function: Function<'a>) -> Option<Vec<Binding<'a>>> {
        let all = parameters(function);
        let Some(index) =
            all.iter().position(|parameter| parameter_name(*parameter).text() == used.text())
        else {
            let is_destructured =
                all.iter().any(|parameter| parameter.code() == "{" && parameter.has(used.text()));
            return is_destructured.then(|| vec![Binding { name: used, value: Bound::Unknown }]);
        };
        let name = parameter_name(all[index]);
        if let Some(text) = annotation(name) {
            return Some(vec![Binding { name, value: Bound::Expression(text) }]);
        }
        let lists: Vec<Span> = match self
            .stack
            .iter()
            .rfind(|call| call.function.at.position() == function.at.position())
        {
            Some(call) => vec![call.arguments],
            None => {
                let calls = self
                    .program
                    .calls(function)
                    .into_iter()
                    .filter(|call| !function.body.contains(*call));
                calls.map(|call| call.shifted(1).inside()).collect()
            }
        };
        let mut values: Vec<Bound> =
            lists.into_iter().map(|list| argument(all[index], index, list)).collect();
        if values.is_empty() {
            let default = all[index].split("=").map(|default| default.right);
            let is_literal =
                |value: &Span| value.len() <= 2 && !value.is_null() && value.code() != "{";
            values.push(default.filter(is_literal).map_or(Bound::Unknown, Bound::Expression));
        }
        let is_followed =
            self.stack.iter().any(|call| call.function.at.position() == function.at.position());
        // The calls of a constructor by its subclasses have another name.
        if !is_followed && self.program.has_subclass(function.name) {
            values.push(Bound::Unknown);
        }
        Some(values.into_iter().map(|value| Binding { name, value }).collect())
    }

    /// Returns the constants, global variables and fields with this name.
    pub fn shared(&self, name: Span<'a>) -> Vec<Binding<'a>> {
        self.shared_as(name, name.text())
    }

    pub fn shared_as(&self, name: Span<'a>, text: &str) -> Vec<Binding<'a>> {
        let is_member =
            name.is(Class::Text) || name.qualifier().is_some_and(|owner| !is_listed(SELF, owner));
        let is_visible = |other: &Span<'a>| match other.function() {
            Some(function) if function.parameters.contains(*other) => {
                function.at.before(1) == "class"
            }
            _ if is_field(*other) => {
                is_member || name.source.ecosystem == Ecosystem::Node && is_upper_case(text)
            }
            // The object that another class keeps under this name is a client, not its settings.
            Some(_)
                if is_member
                    && is_listed("producer consumer", text)
                    && other.source.index != name.source.index
                    && !other.source.name.contains("onfig") =>
            {
                false
            }
            Some(_) if other.qualifier().is_some() => {
                name.qualifier().is_some() || other.before(2) == "this"
            }
            Some(function) => {
                function.at.before(1) == "class"
                    || other.source.index == name.source.index
                        && !is_member
                        && assigns_outer(*other, function)
            }
            None => true,
        };
        let file = if is_member { &[] } else { self.program.within(text, name.source.all()) };
        let everywhere =
            if text.starts_with(char::is_uppercase) { self.program.everywhere(text) } else { &[] };
        for scope in [file, self.program.in_module(text, name.source.module), everywhere] {
            if scope.len() > MAX_OCCURRENCES {
                return vec![Binding { name, value: Bound::Unknown }];
            }
            let all = scope.iter().copied().filter(is_visible).filter_map(binding);
            let found: Vec<Binding> = all.filter(|binding| !binding.uses(name)).collect();
            if !found.is_empty() {
                return nearest(name, found, |binding| binding.name);
            }
        }
        Vec::new()
    }
}

/// Returns whether an assignment in a function may be to a variable outside of it.
fn assigns_outer(name: Span, function: Function) -> bool {
    if name.source.is_indented() {
        name.text().starts_with('@') || function.body.has("global")
    } else {
        name.starts_line() || is_listed("{ ;", name.before(1))
    }
}

impl Binding<'_> {
    fn uses(&self, name: Span) -> bool {
        matches!(self.value, Bound::Expression(value) if value.contains(name))
    }
}
