//! Detects the format of a file, and calls its reader.

use crate::properties::{self, Section, is_comment};
use crate::secret::is_key;
use crate::text::relaxed;
use crate::{Error, Format, Found, Options, Pair, SUPPORTED};
use crate::{describe, flat, spring, strimzi, yaml};

/// The tables that only a scenario has.
const SCENARIO_TABLES: [&str; 6] =
    ["[[", "[workload]", "[claims]", "[cluster]", "[phases]", "[atlas]"];

pub fn read(name: &str, text: &str, options: &Options, found: &mut Found) -> Result<Format, Error> {
    let name = name.to_ascii_lowercase();
    let lines: Vec<&str> = text.lines().filter(|line| !is_comment(line.trim())).collect();
    let is_table = |line: &&str| SCENARIO_TABLES.iter().any(|table| line.starts_with(table));
    if lines.is_empty() {
        return Err(Error::new(None, "the file has no settings", SUPPORTED));
    }
    if name.ends_with(".toml") || lines.iter().any(is_table) {
        let what = "the file is a scenario or another TOML file, not a Kafka configuration file";
        return Err(Error::new(
            None,
            what,
            format!("run a scenario with `sim run`, or {SUPPORTED}"),
        ));
    }
    if lines.iter().any(|line| describe::recognizes(line)) {
        describe::read(text, found)?;
        return Ok(Format::Describe);
    }
    if is_yaml(&name, &lines) {
        let documents = yaml::parse(text, found)?;
        if documents.iter().any(strimzi::is_resource) {
            strimzi::read(&documents, options, found)?;
            return Ok(Format::Strimzi);
        }
        let pairs = yaml::flatten(&documents)?;
        if pairs.iter().flatten().any(is_spring) || !documents.iter().all(yaml::Node::is_flat) {
            spring::read(&name, &pairs, options, found);
            return Ok(Format::SpringYaml);
        }
        // One mapping from Kafka's names to values.
        let sections: Vec<Section> =
            pairs.into_iter().map(|pairs| Section { header: None, pairs }).collect();
        flat::read(&sections, options, found)?;
        return Ok(Format::Properties);
    }
    let parsed = properties::parse(text)?;
    let pairs = || parsed.sections.iter().flat_map(|section| &section.pairs);
    let has = |start: &str| pairs().any(|pair| relaxed(&pair.key).starts_with(start));
    if has("spring.kafka.") || has("spring.cloud.stream.") {
        let documents: Vec<Vec<Pair>> = parsed.sections.into_iter().map(|it| it.pairs).collect();
        spring::read(&name, &documents, options, found);
        // The other keys are not read, so notes about their syntax would be noise.
        let others = documents.iter().flatten().filter(|pair| !spring::mentions_kafka(&pair.key));
        let others: Vec<u32> = others.map(|pair| pair.place.line).collect();
        let notes = parsed.notes.iter().filter(|(line, _)| others.binary_search(line).is_err());
        notes.for_each(|(line, note)| found.note(*line, *note));
        return Ok(Format::SpringProperties);
    }
    flat::read(&parsed.sections, options, found)?;
    parsed.notes.iter().for_each(|(line, note)| found.note(*line, *note));
    Ok(Format::Properties)
}

fn is_spring(pair: &Pair) -> bool {
    relaxed(&pair.key).starts_with("spring.")
}

fn is_yaml(name: &str, lines: &[&str]) -> bool {
    let count = |separator: char| {
        let has_it = |line: &str| {
            line.trim().split_once(separator).is_some_and(|(key, _)| is_key(key.trim_end()))
        };
        let at_margin = |line: &&&str| separator == ':' || !line.starts_with([' ', '\t']);
        lines.iter().filter(at_margin).filter(|line| has_it(line)).count()
    };
    let opens_mapping = |line: &&str| {
        let (key, rest) = line.split_once(':').unwrap_or(("", ""));
        let rest = rest.trim();
        is_key(key.trim().trim_matches('"')) && (is_comment(rest) || rest.starts_with(['&', '{']))
    };
    let is_nested = |two: &[&str]| {
        opens_mapping(&two[0]) && (two[1].starts_with([' ', '\t', '-']) || two[0].contains('{'))
    };
    let is_json = lines[0].trim() == "{" || lines[0].trim_start().starts_with("{\"");
    let has_extension = name.ends_with(".yml") || name.ends_with(".yaml");
    is_json || count(':') > count('=') && (has_extension || lines.windows(2).any(is_nested))
}
