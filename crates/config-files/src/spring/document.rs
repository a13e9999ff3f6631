//! One of Spring's property sources: a document of a file, or the variables.

use std::collections::BTreeMap;

use super::key::{is_under, of_variable, path, split_list};
use crate::location::{KeyPath, Location, Pair, Syntax};
use crate::model::Error;
use crate::profile;
use crate::source::Source;

const JSON: &str = "SPRING_APPLICATION_JSON";

#[derive(Default)]
pub struct Document {
    pub pairs: Vec<Pair>,
    pub is_variables: bool,
    /// Whether only the command line of the application says where it is in the order.
    pub is_unordered: bool,
    /// The keys that select files and profiles, by their path without a list index.
    controls: BTreeMap<String, Vec<Pair>>,
}

impl Document {
    pub fn new(pairs: Vec<Pair>, is_variables: bool) -> Self {
        let mut controls = BTreeMap::<_, Vec<Pair>>::new();
        let prefixes = "spring.config spring.profiles spring.main";
        for pair in pairs.iter().filter(|pair| is_under(&pair.key, prefixes)) {
            let key = if is_variables { path(&of_variable(&pair.key)) } else { path(&pair.key) };
            match key.rsplit_once('.').filter(|it| it.1.parse::<u32>().is_ok()) {
                Some((list, _)) => controls.entry(list.to_owned()).or_default().push(pair.clone()),
                None => {
                    controls.insert(key, vec![pair.clone()]);
                }
            }
        }
        Self { pairs, is_variables, is_unordered: false, controls }
    }

    /// Returns the keys of `SPRING_APPLICATION_JSON`, which take precedence over other variables.
    pub fn of_json(variables: &[Pair]) -> Result<Self, Error> {
        let is_match = |it: &&Pair| of_variable(&it.key) == "spring.application.json";
        let variable = variables.iter().find(is_match).filter(|it| !it.value.trim().is_empty());
        let Some(Pair { value, location, .. }) = variable else { return Ok(Self::default()) };
        let source = Source::parse(JSON, value, Syntax::Json).ok();
        let is_object = |it: &Source| value.trim().starts_with('{') && it.notes.is_empty();
        let Some(source) = source.filter(is_object) else {
            let fix = "check its quotes and braces, or set it with --var";
            return Err(Error::at(&location.origin, format!("{JSON} is not a JSON object"), fix));
        };
        let moved = |pair: &Pair| {
            let path = Some(KeyPath { under: JSON.to_owned(), key: pair.key.clone() });
            let location =
                Location { syntax: Syntax::Json, path, ..Location::of(location.origin.clone()) };
            Pair { location, ..pair.clone() }
        };
        Ok(Self::new(source.pairs().map(moved).collect(), false))
    }

    /// Returns the items of a key under `spring` that selects files or profiles.
    pub fn control(&self, key: &str) -> &[Pair] {
        let get = |key: &str| self.controls.get(&format!("spring.{}", path(key)));
        let legacy = || get(&key.replace('-', ".")).filter(|_| self.is_variables);
        get(key).or_else(legacy).map_or(&[], Vec::as_slice)
    }

    /// Returns the conditions on profiles. `spring.profiles` is the key before Spring Boot 2.4.
    pub fn conditions(&self) -> impl Iterator<Item = &Pair> {
        let keys = ["config.activate.on-profile", "profiles"].into_iter();
        keys.filter(|_| !self.is_variables).flat_map(|key| self.control(key))
    }

    pub fn platform(&self) -> Option<&Pair> {
        self.control("config.activate.on-cloud-platform").first()
    }

    /// Returns whether it applies to the profiles. They are empty until they are known.
    pub fn accepts(&self, profiles: &[String]) -> bool {
        let mut expressions = self.conditions().flat_map(|it| split_list(&it.value)).peekable();
        expressions.peek().is_none()
            || !profiles.is_empty() && expressions.any(|it| profile::evaluate(&it, profiles))
    }
}
