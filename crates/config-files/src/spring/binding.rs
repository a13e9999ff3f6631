//! Finds the bindings of Spring Cloud Stream, with their directions and binders.
//! Source: Spring Cloud Stream 4.3.0, `BindingServiceProperties` and `DefaultBinderFactory`.

use std::collections::BTreeSet;

use super::boot::is;
use super::environment::{Property, View};
use super::key::path;
use crate::found::Found;
use crate::model::{Error, Scope};
use crate::secret::is_key;

pub const STREAM: &str = "spring.cloud.stream";
pub const KAFKA: &str = "spring.cloud.stream.kafka";
pub const STREAMS: &str = "spring.cloud.stream.kafka.streams";
const MAX_BINDINGS: usize = 256;

#[derive(Clone)]
pub struct Binding<'a> {
    /// Empty for the bindings that have no keys of their own.
    pub name: String,
    pub function: String,
    pub roles: Vec<Scope>,
    /// The name of its binder, if that is declared.
    pub binder: Option<String>,
    /// The prefix of its binder's keys: [`KAFKA`] or [`STREAMS`].
    pub root: &'static str,
    pub view: View<'a>,
}

pub fn side(role: &Scope) -> &'static str {
    if *role == Scope::Producer { "producer" } else { "consumer" }
}

impl<'a> Binding<'a> {
    /// Returns the parents of its keys: that of the defaults, and then its own.
    fn parents(&self, root: &str, rest: &str) -> Vec<String> {
        let specific =
            (!self.name.is_empty()).then(|| format!("{root}.bindings.{}{rest}", self.name));
        [format!("{root}.default{rest}")].into_iter().chain(specific).collect()
    }

    /// Returns a key that every kind of binder has.
    pub fn common(&self, key: &str) -> Option<&'a Property> {
        self.view.environment.view().last(&self.parents(STREAM, ""), key)
    }

    /// Returns the parents of its keys for Kafka.
    pub fn extended(&self, role: &Scope) -> Vec<String> {
        self.parents(self.root, &format!(".{}", side(role)))
    }

    pub fn binder_key(&self, key: &str) -> String {
        format!("{}.binder.{key}", self.root)
    }

    pub fn of_binder(&self, key: &str) -> Option<&'a Property> {
        self.view.get(&self.binder_key(key))
    }

    /// Returns whether keys for all bindings configure this client.
    fn configures(&self, role: &Scope) -> bool {
        let side = side(role);
        let has = |key: &str| self.view.has(&format!("{KAFKA}.{key}"));
        let has_key = |key| self.of_binder(key).is_some();
        has(&format!("binder.{side}-properties"))
            || has(&format!("default.{side}"))
            || if *role == Scope::Producer {
                has("binder.transaction")
                    || self.view.has("spring.kafka.producer")
                    || ["required-acks", "configuration.acks"].into_iter().any(has_key)
            } else {
                self.common("group").is_some() || has_key("configuration.auto.offset.reset")
            }
    }

    fn new(name: &str, view: &View<'a>) -> Self {
        let aliases = view.map("spring.cloud.stream.function.bindings");
        let alias = aliases.iter().find(|it| it.1.text() == Some(name));
        let full = alias.map_or(name, |it| it.0);
        let has = |side: &str| {
            [STREAM, KAFKA, STREAMS]
                .iter()
                .any(|it| view.has(&format!("{it}.bindings.{name}.{side}")))
        };
        let lower = path(name);
        let is_named = |side: &str| {
            lower.contains(&format!("{side}put")) || name.rsplit(['-', '_']).next() == Some(side)
        };
        let has_group = view.get(&format!("{STREAM}.bindings.{name}.group")).is_some();
        // Only the code states the direction of a binding that is not named after a function.
        let hints = [
            [full.contains("-out-"), full.contains("-in-")],
            [has("producer"), has("consumer")],
            [is_named("out"), is_named("in")],
            [false, has_group],
        ];
        let hint = hints.into_iter().find(|it| it.contains(&true)).unwrap_or([true; 2]);
        let roles = [Scope::Producer, Scope::Consumer].into_iter().zip(hint);
        let roles = roles.filter_map(|(role, has)| has.then_some(role)).collect();
        let function =
            full.rsplit_once("-in-").or(full.rsplit_once("-out-")).map_or(full, |it| it.0);
        let name = name.to_owned();
        let function = function.to_owned();
        Self { name, function, roles, binder: None, root: KAFKA, view: view.clone() }
    }

    /// Returns the binding once for each of Kafka's binders that may serve it.
    fn with_binder(mut self, binder: Option<&str>, found: &mut Found) -> Vec<Self> {
        let declared = format!("{STREAM}.binders.{}", binder.unwrap_or(""));
        let stated = self.view.get(&format!("{declared}.type"));
        if binder.is_some_and(is_key) && self.view.has(&declared) {
            if is(self.view.get(&format!("{declared}.inherit-environment")), false) {
                self.view.prefixes.clear();
            }
            self.view.prefixes.push(format!("{declared}.environment."));
            self.binder = binder.map(str::to_owned);
        }
        let Self { name, function, view, .. } = &self;
        let has = |parent: String| !name.is_empty() && view.has(&parent);
        let roots: &[&str] = match stated.map_or(binder, Property::text) {
            Some("kstream" | "ktable" | "globalktable") => &[STREAMS],
            Some(kind) if !path(kind).contains("kafka") && !view.has(KAFKA) => &[],
            Some("rabbit" | "rocketmq" | "kinesis" | "pubsub" | "pulsar" | "solace") => &[],
            None if view.environment.has_other_system => &[],
            _ if has(format!("{STREAMS}.bindings.{name}")) => &[STREAMS],
            _ if has(format!("{STREAMS}.binder.functions.{function}")) => &[STREAMS],
            Some(_) => &[KAFKA],
            None if !view.has(STREAMS) || has(format!("{KAFKA}.bindings.{name}")) => &[KAFKA],
            None if self.configures(&Scope::Producer) && view.has(&self.binder_key("")) => {
                &[KAFKA, STREAMS]
            }
            // A supplier has no input, and cannot use Kafka Streams.
            None if name.contains("-out-")
                && !has(format!("{STREAM}.bindings.{function}-in-0")) =>
            {
                &[KAFKA, STREAMS]
            }
            None => {
                let assumption = "bindings that name no binder use the Kafka Streams binder";
                found.assumptions = vec![assumption.to_owned()];
                &[STREAMS]
            }
        };
        if let Some(stated) = stated.filter(|it| roots == [KAFKA] && it.text() != Some("kafka")) {
            stated.unread(found, "is not a known binder, and is read as the Kafka binder");
        }
        if roots.is_empty() && !name.is_empty() {
            found.note(&found.at(1), format!("skipped: the binding {name} does not use Kafka"));
        } else if roots == [KAFKA] && binder.is_none() && !view.has(KAFKA) {
            found.assumptions =
                vec!["bindings that name no binder use the Kafka binder".to_owned()];
        }
        roots.iter().map(|root| Self { root, ..self.clone() }).collect()
    }
}

/// Returns the bindings that use Kafka.
pub fn all<'a>(view: &View<'a>, found: &mut Found) -> Result<Vec<Binding<'a>>, Error> {
    let parents = [STREAM, KAFKA, STREAMS].map(|root| format!("{root}.bindings"));
    let mut names = view.children(&parents.each_ref().map(String::as_str));
    let functions = view.children(&[&format!("{STREAMS}.binder.functions")]);
    let binders = view.children(&["spring.cloud.stream.binders"]);
    if names.len() + functions.len() + binders.len() > MAX_BINDINGS {
        let message = format!("the application has more than {MAX_BINDINGS} bindings");
        return Err(Error::at(&found.at(1), message, "check fewer at a time"));
    }
    names.retain(|name| is_key(name));
    let mut bindings: Vec<_> = names.iter().map(|name| Binding::new(name, view)).collect();
    let bound: BTreeSet<_> = bindings.iter().map(|it| path(&it.function)).collect();
    let unbound = functions.iter().filter(|it| is_key(it) && !bound.contains(&path(it)));
    bindings.extend(unbound.map(|it| Binding::new(&format!("{it}-in-0"), view)));
    let definition = view
        .last(&[STREAM.into(), "spring.cloud".into()], "function.definition")
        .and_then(Property::text);
    let mut defined = definition.into_iter().flat_map(|it| it.split_terminator(';'));
    let has_unbound = bindings.is_empty() || defined.any(|it| !bound.contains(&path(it)));
    let mut resolve = |binding: Binding<'a>| -> Vec<Binding<'a>> {
        let stated = binding.common("binder").or(view.get("spring.cloud.stream.default-binder"));
        if let Some(stated) = stated.filter(|it| it.text().is_none()) {
            stated.unread(found, "has no known value");
        }
        if stated.is_some() || binders.is_empty() {
            return binding.with_binder(stated.and_then(Property::text), found);
        }
        binders.iter().flat_map(|it| binding.clone().with_binder(Some(it), found)).collect()
    };
    let mut all: Vec<_> = bindings.into_iter().flat_map(&mut resolve).collect();
    let others = if view.has(STREAM) { resolve(Binding::new("", view)) } else { Vec::new() };
    for mut other in others {
        let peers = || all.iter().filter(|it| it.root == other.root && it.binder == other.binder);
        let is_needed = |role: &Scope| match other.root {
            STREAMS => peers().next().is_none(),
            _ if has_unbound && *role == Scope::Producer => true,
            _ => other.configures(role) && !peers().any(|it| it.roles.contains(role)),
        };
        other.roles = [Scope::Producer, Scope::Consumer].into_iter().filter(is_needed).collect();
        if !other.roles.is_empty() {
            all.push(other);
        }
    }
    Ok(all)
}
