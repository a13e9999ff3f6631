//! Follows the value of one setting to literals, in code or in configuration files.

use seedlog_text::{contains_any, is_listed, letters};

use super::Evaluator;
use crate::bindings::{Binding, Bound, Call};
use crate::configuration::Choices;
use crate::data::Item;
use crate::key::{Key, Role};
use crate::lexer::Class;
use crate::library::Spelling;
use crate::model::{Doubt, Place, Setting, Value};
use crate::syntax::{Binary, Chain, Function, Link, Span};
use crate::text::{is_upper_case, last_name};

/// The functions that only change the type of their first argument.
const CONVERSIONS: &str = "int int16 int32 int64 float str String Number Integer parseInt \
    parseBoolean valueOf toString Parse Atoi ParseBool RequiredAcks from Field";
/// The methods that only change the type or the case of their object.
const SUFFIXES: &str = "toString ToString to_string to_owned into as_str to_s to_i toInt \
    toBoolean lower toLowerCase lowercase strip trim name";
/// The methods that supply a default.
const FALLBACKS: &str = "unwrap_or unwrap_or_else orElse getOrElse";
/// Reads a comparison with `"true"`.
const BOOLEAN: Spelling = Spelling { key: Key::Idempotence, names: "", values: "", excess: 0 };

fn unknown(place: Place) -> Choices {
    Choices::from([Some(Setting::unknown(Doubt::Computed, place))])
}

fn literal(spelling: &Spelling, text: &str, place: Place) -> Option<Choices> {
    let value = if spelling.key.is_id() { "id".into() } else { spelling.read(text)? };
    Some(Choices::from([
        (!value.is_empty()).then_some(Setting { value: Value::Written(value), place })
    ]))
}

/// Replaces the case that a value is not set.
fn or_else(mut choices: Choices, default: impl FnOnce() -> Choices) -> Choices {
    if choices.remove(&None) {
        choices.extend(default());
    }
    choices
}

impl<'a> Evaluator<'a, '_> {
    pub fn value(&mut self, spelling: &Spelling, expression: Span<'a>) -> Choices {
        if expression.is_null() && expression.len() == 1 {
            return Choices::from([None]);
        }
        let choices = self.optional_value(spelling, expression);
        // A variable that no file sets may have any value in production.
        if expression.len() == 1 && expression.text() == "0"
            || expression.last().text() == "DEFAULT"
        {
            return choices;
        }
        or_else(choices, || unknown(expression.place()))
    }

    fn optional_value(&mut self, spelling: &Spelling, expression: Span<'a>) -> Choices {
        self.step(|this| this.try_value(spelling, expression.operand()))
            .unwrap_or_else(|| unknown(expression.place()))
    }

    fn try_value(&mut self, spelling: &Spelling, expression: Span<'a>) -> Option<Choices> {
        let place = expression.place();
        if expression.is_empty() || spelling.key.is_id() {
            return literal(spelling, "present", place);
        } else if expression.len() == 1 && expression.is_null() {
            return Some(Choices::from([None]));
        } else if let Some(branches) = expression.branches() {
            return Some(
                branches.into_iter().flat_map(|branch| self.value(spelling, branch)).collect(),
            );
        } else if let Some(Binary { left, right, .. }) = expression.split("|| ?? ?: or") {
            let first = self.optional_value(spelling, left);
            return Some(or_else(first, || self.optional_value(spelling, right)));
        } else if let Some(comparison) = expression.split("== !=") {
            return self.compared(spelling, &comparison);
        } else if expression.len() == 2 && expression.code() == "-" {
            return literal(spelling, &format!("-{}", expression.after(1)), place);
        } else if expression.split("*").is_some() {
            let mut factors = expression.each().filter(|token| token.code() != "*");
            let product = factors.try_fold(1_u32, |product, factor| {
                product.checked_mul(factor.code().parse().ok()?)
            })?;
            return literal(spelling, &product.to_string(), place);
        }
        let Chain { mut links, rest } = expression.chain();
        let is_suffix = |link: &mut Link| {
            is_listed(SUFFIXES, link.name.code())
                && link.group.is_none_or(|group| group.is_empty() || group.code() == "Locale")
        };
        while links.pop_if(is_suffix).is_some() {}
        let Link { name, group } = *links.last().filter(|_| rest.is_empty())?;
        match group {
            None if name.is(Class::Text) => Some(self.text(spelling, name.text(), place, name)),
            None if name.qualifier() == Some("env") => {
                Some(self.variable_value(spelling, name.text(), name))
            }
            None => self.name_value(spelling, name, name.text()),
            Some(default) if is_listed(FALLBACKS, name.text()) => {
                let first =
                    self.optional_value(spelling, expression.until(name.start.saturating_sub(1)));
                Some(or_else(first, || {
                    self.value(spelling, default.skip(if default.code() == "|" { 3 } else { 0 }))
                }))
            }
            Some(inner)
                if name.is_empty() && links.len() == 1 || is_listed(CONVERSIONS, name.text()) =>
            {
                let first = inner.expression();
                Some(self.optional_value(
                    spelling,
                    first.skip(if first.code() == "default" { 2 } else { 0 }),
                ))
            }
            Some(arguments) => self.call_value(spelling, expression, name, arguments),
        }
    }

    fn compared(&mut self, spelling: &Spelling, comparison: &Binary<'a>) -> Option<Choices> {
        let wanted =
            BOOLEAN.read(comparison.right.text()).filter(|_| comparison.right.len() == 1)?;
        let mut all = Choices::new();
        for choice in self.optional_value(&BOOLEAN, comparison.left) {
            let is_equal = match &choice {
                Some(setting) => setting.value.text()? == wanted,
                None => false,
            };
            let place = choice.map_or(comparison.left.place(), |setting| setting.place);
            all.extend(literal(
                spelling,
                &(is_equal == (comparison.operator == "==")).to_string(),
                place,
            )?);
        }
        Some(all)
    }

    /// Evaluates a call or an index.
    fn call_value(
        &mut self,
        spelling: &Spelling,
        whole: Span<'a>,
        name: Span<'a>,
        arguments: Span<'a>,
    ) -> Option<Choices> {
        let elements = arguments.elements();
        if let Some(index) =
            elements.iter().position(|element| element.len() == 1 && element.is(Class::Text))
        {
            let key = elements[index];
            let is_constant = whole.has("settings config")
                && (name.is_empty() || name.text() == "get")
                && !self.resolver.shared(key).is_empty();
            let is_variable = is_upper_case(key.text()) && !is_constant
                || whole.has("getProperty flag")
                || key.text().contains(':');
            let found = if is_variable {
                self.variable_value(spelling, key.text(), key)
            } else {
                let by_path = self.variable_value(spelling, key.text(), key);
                or_else(by_path, || {
                    self.name_value(spelling, key, key.text())
                        .unwrap_or_else(|| unknown(key.place()))
                })
            };
            let Some(default) = elements.get(index + 1) else { return Some(found) };
            return Some(or_else(found, || {
                self.value(spelling, default.split("=").map_or(*default, |named| named.right))
            }));
        }
        let mut all = Choices::new();
        let functions = self.resolver.program.functions(name);
        // The value of a getter is that of the field with its name, which a library may fill.
        let returns_field = |function: &Function<'a>| {
            let is_name = |result: &Span<'a>| {
                result.is(Class::Word) && literal(spelling, result.text(), result.place()).is_none()
            };
            function.body.len() <= 5 && function.results().iter().all(is_name)
        };
        let is_getter = name.text().starts_with("get") && functions.iter().all(returns_field);
        for function in functions.into_iter().filter(|_| !is_getter) {
            for result in function.results() {
                all.extend(
                    self.in_call(Call { function, arguments }, |this| this.value(spelling, result)),
                );
            }
        }
        if !all.is_empty() || !arguments.is_empty() {
            return Some(all).filter(|all| !all.is_empty());
        }
        let property = name.text().strip_prefix("get").or(name.text().strip_prefix("is"));
        let Some((first, rest)) = property.and_then(|property| property.split_at_checked(1)) else {
            return self.name_value(spelling, name, name.text());
        };
        self.name_value(spelling, name, &(first.to_lowercase() + rest))
    }

    /// Evaluates a number, a constant, a variable or a field.
    fn name_value(&mut self, spelling: &Spelling, name: Span<'a>, text: &str) -> Option<Choices> {
        let constant = literal(spelling, text, name.place());
        let is_keyword =
            text.starts_with(char::is_numeric) || text.to_lowercase().parse::<bool>().is_ok();
        let is_of_library = self.imports.qualifies(name, self.library)
            || name.qualifier().is_some_and(|owner| is_listed(spelling.names, owner));
        if constant.is_some() && (is_keyword || is_of_library) {
            return constant;
        }
        let is_member = name.qualifier().is_some() || name.is(Class::Text);
        let mut bindings = if text == name.text() {
            self.resolver.resolve(name)
        } else {
            self.resolver.shared_as(name, text)
        };
        bindings.retain(|binding| !is_member || !self.is_option(binding.name));
        if bindings.is_empty() && constant.is_some() {
            return constant;
        }
        let mut assigned = Choices::new();
        for Binding { name, value } in bindings {
            self.traced.insert(name.position());
            assigned.extend(match value {
                Bound::Expression(expression) => self.optional_value(spelling, expression),
                Bound::Tag(tag) => self.tagged(spelling, tag),
                Bound::Arguments(_) => Choices::from([None]),
                Bound::Unknown => unknown(name.place()),
            });
        }
        if !is_member {
            return Some(assigned).filter(|assigned| !assigned.is_empty());
        }
        // A library may fill a field from the key or the variable with its name.
        let filled = self.field_value(spelling, text, name);
        Some(or_else(filled, || if assigned.is_empty() { unknown(name.place()) } else { assigned }))
    }

    /// Returns whether a name is an option of a client, and not a field of the application.
    fn is_option(&self, name: Span<'a>) -> bool {
        let brackets = std::iter::successors(name.parent(), |bracket| bracket.parent()).take(2);
        let is_of_library = |callee: Span<'a>| {
            self.imports.qualifies(callee, self.library)
                || is_listed(self.library.builders, callee.text())
                || self.library.constructors.iter().any(|known| {
                    is_listed(known.names, callee.text()) || is_listed(known.methods, callee.text())
                })
        };
        name.qualifier() == Some("Producer")
            || brackets.map(|bracket| bracket.shifted(-1)).any(is_of_library)
    }

    /// Evaluates a tag such as `env:"ACKS" default:"1"`.
    fn tagged(&mut self, spelling: &Spelling, tag: Span<'a>) -> Choices {
        let parts: Vec<&str> = tag.text().split('"').collect();
        let mut found = Choices::from([None]);
        let mut default = found.clone();
        for [key, value] in parts.as_chunks().0 {
            if key.to_lowercase().contains("default") {
                default = self.text(spelling, value, tag.place(), tag);
            } else {
                let name = value.split(',').next().unwrap_or(value);
                found = or_else(found, || self.field_value(spelling, name, tag));
            }
        }
        or_else(found, || default)
    }

    /// Evaluates a string, which may be a placeholder such as `${name:default}`.
    pub(super) fn text(
        &mut self,
        spelling: &Spelling,
        text: &str,
        place: Place,
        at: Span<'a>,
    ) -> Choices {
        let Some(inner) = text
            .trim_start_matches('\\')
            .strip_prefix("${")
            .and_then(|rest| rest.strip_suffix('}'))
        else {
            return literal(spelling, text, place.clone()).unwrap_or_else(|| unknown(place));
        };
        let (name, default) = inner.split_once(':').unwrap_or((inner, "?"));
        let resolve = |this: &mut Self| {
            let found = this.variable_value(spelling, name, at);
            let is_spring = contains_any(&place.file, "application .java .kt");
            let default = default.strip_prefix('-').filter(|_| !is_spring).unwrap_or(default);
            Some(or_else(found, || this.text(spelling, default, place.clone(), at)))
        };
        self.step(resolve).unwrap_or_else(|| unknown(place))
    }

    /// Looks up an environment variable, or a property by its whole path.
    fn variable_value(&mut self, spelling: &Spelling, name: &str, at: Span<'a>) -> Choices {
        let path = letters(name);
        let is_same =
            |item: &Item| item.path == path && (!is_upper_case(name) || is_upper_case(item.key));
        let items = self.data.find(at.source.module, &path, is_same);
        self.given(spelling, &path, items, at)
    }

    /// Looks up a field by its name, in the sections about Kafka.
    fn field_value(&mut self, spelling: &Spelling, name: &str, at: Span<'a>) -> Choices {
        let field = letters(last_name(name));
        let other_role = if self.role == Role::Consumer { "producer" } else { "consumer" };
        let is_about_kafka = |item: &Item| {
            (item.path == field || contains_any(&item.path, "kafka producer consumer acks"))
                && !item.path.contains(other_role)
        };
        let prefixes = ["", "kafka", "app", "appkafka", "kafkaproducer", "kafkaconsumer"];
        let items = prefixes
            .iter()
            .flat_map(|prefix| {
                self.data.find(at.source.module, &format!("{prefix}{field}"), is_about_kafka)
            })
            .collect();
        self.given(spelling, &field, items, at)
    }

    fn given(
        &mut self,
        spelling: &Spelling,
        name: &str,
        items: Vec<Item<'a>>,
        at: Span<'a>,
    ) -> Choices {
        if let Some((_, value)) =
            self.data.variables.iter().find(|(variable, _)| letters(variable) == name)
        {
            return literal(spelling, value, at.place()).unwrap_or_else(|| unknown(at.place()));
        }
        let mut all = Choices::new();
        // An item such as `ACKS: ${ACKS:-1}` passes on the value of another item.
        let is_forwarded = |item: &&Item| {
            is_upper_case(item.key)
                && item.value.starts_with('$')
                && item.value.split(':').next().map(letters) == Some(letters(item.key))
        };
        for item in items.iter().filter(|item| !is_forwarded(item)) {
            all.extend(self.text(spelling, item.value, item.place(), at));
        }
        if items.iter().filter(|item| !is_forwarded(item)).all(Item::is_optional) {
            for item in items.iter().filter(is_forwarded) {
                let default = item
                    .value
                    .split_once(":-")
                    .map_or("?", |(_, default)| default.trim_end_matches('}'));
                all.extend(self.text(spelling, default, item.place(), at));
            }
        }
        // A safe value in a Compose file must not hide a weak default.
        let is_safe = all.iter().flatten().all(|setting| setting.value.text() == Some("all"));
        if items.iter().all(|item| item.is_optional() || is_safe && item.file.contains("compose")) {
            all.insert(None);
        }
        all
    }
}
