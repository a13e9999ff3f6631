//! Reads the `[test]` table of a scenario, and separates it from the rest.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;

use serde::Deserialize;
use toml::Spanned;
use toml::de::{DeTable, DeValue, Error, ValueDeserializer};

use super::Spec;
use super::container::{ContainerOptions, SetupJob};
use super::error::SpecError;
use super::keys::keys_of;
use super::upgrade::{Upgrade, Words};
use crate::claim::Kind;

pub struct File {
    pub spec: Option<Spec>,
    /// The text with empty lines instead of `[test]`, which keeps the line numbers.
    pub scenario: String,
    /// The same without the claims `changed` and `stuck`, which a cluster does not have.
    pub cluster: String,
    pub changed: Option<u64>,
}

fn describe_error(path: &Path, text: &str, error: &Error) -> SpecError {
    let line = line_of(text, error.span().map_or(0, |span| span.start)) + 1;
    SpecError::Toml { path: path.into(), line, source: Box::new(error.clone()) }
}

/// Removes a claim from a scenario, and returns its bound.
fn take_claim(path: &Path, scenario: &mut String, kind: Kind) -> Result<Option<u64>, SpecError> {
    let root = DeTable::parse(scenario).map_err(|error| describe_error(path, scenario, &error))?;
    let claims = root.get_ref().get("claims").and_then(|claims| claims.get_ref().as_table());
    let Some((key, value)) = claims.and_then(|claims| claims.get_key_value(kind.key())) else {
        return Ok(None);
    };
    let line = line_of(scenario, key.span().start) + 1;
    let place = format!("{}:{line}: claims.{}", path.display(), kind.key());
    let bound = match scenario[value.span()].parse::<u64>() {
        Ok(1..) if kind == Kind::Stuck => return Err(SpecError::StuckBound.at(place)),
        Ok(bound) => bound,
        Err(_) => return Err(SpecError::BoundSyntax { place }),
    };
    // The key may be dotted, or in an inline table.
    let start = scenario[..key.span().start].rfind(['\n', '{', ',']).map_or(0, |at| at + 1);
    let after = scenario[value.span().end..].trim_start_matches(' ');
    let rest = format!("{}{}", &scenario[..start], after.strip_prefix(',').unwrap_or(after));
    drop(root);
    *scenario = rest;
    Ok(Some(bound))
}

/// Removes `upgrade` from the tables of the processes, and returns the commands by their names.
fn take_upgrades(test: &mut DeValue<'_>) -> Result<BTreeMap<String, Words>, Error> {
    let mut upgrades = BTreeMap::new();
    let DeValue::Table(test) = test else { return Ok(upgrades) };
    let Some(DeValue::Array(processes)) = test.get_mut("process").map(Spanned::get_mut) else {
        return Ok(upgrades);
    };
    for process in processes.iter_mut() {
        if let DeValue::Table(table) = process.get_mut()
            && let Some(command) = table.remove("upgrade")
            && let Some(name) = table.get("name").and_then(|name| name.get_ref().as_str())
        {
            upgrades.insert(name.into(), Words::deserialize(ValueDeserializer::from(command))?);
        }
    }
    Ok(upgrades)
}

/// Removes the keys about its image from a table.
fn take_container(table: &mut Spanned<DeValue<'_>>) -> Result<ContainerOptions, Error> {
    if !table.get_ref().is_table() {
        return Ok(ContainerOptions::default());
    }
    let options = ContainerOptions::deserialize(ValueDeserializer::from(table.clone()))?;
    if let DeValue::Table(table) = table.get_mut() {
        keys_of::<ContainerOptions>().iter().for_each(|key| drop(table.remove(*key)));
    }
    Ok(options)
}

/// The keys of `[test]` and of its tables that are about images.
#[derive(Default)]
struct Images {
    common: ContainerOptions,
    by_process: BTreeMap<String, ContainerOptions>,
    jobs: Vec<SetupJob>,
}

fn take_images(test: &mut Spanned<DeValue<'_>>) -> Result<Images, Error> {
    let mut images = Images { common: take_container(test)?, ..Images::default() };
    let DeValue::Table(test) = test.get_mut() else { return Ok(images) };
    if test.get("setup").is_some_and(|setup| setup.get_ref().is_array())
        && let Some(jobs) = test.remove("setup")
    {
        images.jobs = Vec::deserialize(ValueDeserializer::from(jobs))?;
    }
    if let Some(DeValue::Array(processes)) = test.get_mut("process").map(Spanned::get_mut) {
        for process in processes.iter_mut() {
            let options = take_container(process)?;
            let name = process.get_ref().get("name").and_then(|name| name.get_ref().as_str());
            if let Some(name) = name.filter(|_| options != ContainerOptions::default()) {
                images.by_process.insert(name.into(), options);
            }
        }
    }
    Ok(images)
}

pub fn parse(path: &Path, text: &str) -> Result<File, SpecError> {
    let describe = |error: Error| describe_error(path, text, &error);
    let mut root = DeTable::parse(text).map_err(describe)?;
    let scenario = without_test(text, root.get_ref());
    let mut cluster = scenario.clone();
    let changed = take_claim(path, &mut cluster, Kind::Changed)?;
    take_claim(path, &mut cluster, Kind::Stuck)?;
    let test = root.get_mut().remove("test");
    let spec = test.map(|test| parse_test(path, text, test)).transpose()?;
    Ok(File { spec, scenario, cluster, changed })
}

fn parse_test(path: &Path, text: &str, mut test: Spanned<DeValue<'_>>) -> Result<Spec, SpecError> {
    let describe = |error: Error| describe_error(path, text, &error);
    if test.get_ref().is_array() {
        // Serde would read its items as the values of the first keys.
        let line = line_of(text, test.span().start) + 1;
        return Err(SpecError::TestArray { path: path.into(), line });
    }
    let images = take_images(&mut test).map_err(describe)?;
    let upgrades = take_upgrades(test.get_mut()).map_err(describe)?;
    let mut spec = Spec::deserialize(ValueDeserializer::from(test.clone())).map_err(describe)?;
    spec.container = images.common;
    spec.containers.extend(images.by_process);
    spec.setup_jobs = images.jobs;
    if !upgrades.is_empty() {
        if spec.upgrade.is_some() {
            return Err(SpecError::UpgradeProcess);
        }
        spec.upgrade = Some(Upgrade::ByProcess(upgrades));
    }
    let places = |key, main_keys: &[&str]| {
        lines_of_tables(text, test.get_ref(), key, main_keys)
            .into_iter()
            .map(|line| format!("{}:{line}", path.display()))
    };
    for (step, place) in spec.step.iter_mut().zip(places("step", &["sql"])) {
        step.place = place;
    }
    let conditions = ["never", "never-at-rest", "sometimes"];
    for (invariant, place) in spec.invariant.iter_mut().zip(places("invariant", &conditions)) {
        invariant.place = place;
    }
    Ok(spec)
}

/// Returns the line of each table in an array of `[test]`, or that of its main key.
fn lines_of_tables(text: &str, test: &DeValue<'_>, key: &str, main_keys: &[&str]) -> Vec<usize> {
    let tables = test.get(key).and_then(|tables| tables.get_ref().as_array());
    let lines = tables.into_iter().flat_map(|tables| tables.iter()).map(|table| {
        let main = main_keys.iter().find_map(|key| table.get_ref().get(*key));
        line_of(text, main.unwrap_or(table).span().start) + 1
    });
    lines.collect()
}

/// Returns the index of the line that contains a byte.
fn line_of(text: &str, at: usize) -> usize {
    text.bytes().take(at).filter(|byte| *byte == b'\n').count()
}

/// Adds spans that touch all lines of a value and of its headers, and no other lines.
fn add_spans(text: &str, value: &Spanned<DeValue<'_>>, spans: &mut Vec<Range<usize>>) {
    let is_inline = |table: &Spanned<DeValue<'_>>| text[table.span()].starts_with('{');
    let is_section = |it: &Spanned<DeValue<'_>>| it.get_ref().is_table() && !is_inline(it);
    match value.get_ref() {
        DeValue::Table(table) if is_section(value) => {
            spans.push(value.span().start..value.span().start);
            for value in table.values() {
                add_spans(text, value, spans);
            }
        }
        DeValue::Array(tables) if tables.iter().any(is_section) => {
            for table in tables.iter() {
                add_spans(text, table, spans);
            }
        }
        DeValue::Table(_)
        | DeValue::Array(_)
        | DeValue::String(_)
        | DeValue::Integer(_)
        | DeValue::Float(_)
        | DeValue::Boolean(_)
        | DeValue::Datetime(_) => spans.push(value.span()),
    }
}

fn without_test(text: &str, root: &DeTable<'_>) -> String {
    let mut spans = Vec::new();
    if let Some(test) = root.get("test") {
        add_spans(text, test, &mut spans);
    }
    let mut scenario = String::new();
    let mut start = 0;
    let mut is_test = false;
    for line in text.split_inclusive('\n') {
        let end = start + line.len();
        // A comment belongs to the table before it. It may be an old command with a password.
        if !line.trim().is_empty() && !line.trim().starts_with('#') {
            is_test =
                spans.iter().any(|span| span.start < end && start < span.end.max(span.start + 1));
        }
        if !is_test {
            scenario.push_str(line.trim_end_matches(['\r', '\n']));
        }
        scenario.push('\n');
        start = end;
    }
    scenario
}
