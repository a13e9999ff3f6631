//! Reads the version of a client from build and lock files.

use seedlog_text::{contains_any, is_listed, letters};

use crate::build_text::{lines, words};
use crate::model::{DeclaredVersion, Input, Place, Version};
use crate::text::last_name;

/// The last version of each library before its defaults changed.
pub const LAST_OLD: Version = Version { major: 2, minor: 8 };
const FIRST_NEW: Version = Version { major: 3, minor: 0 };

/// The names that precede the version of the Java client, by precedence.
const JAVA_CLIENTS: [&str; 3] = [
    "kafka-clients kafka-streams kafka-streams-scala",
    "kafka_2.11 kafka_2.12 kafka_2.13",
    "kafka.version",
];
/// The names that precede the version of a framework, and its first version with Kafka 3.
const FRAMEWORKS: [[&str; 2]; 6] = [
    ["spring-boot-starter-parent spring-boot-dependencies org.springframework.boot", "2.6"],
    ["spring-boot-gradle-plugin springbootversion spring-boot.version", "2.6"],
    ["spring-kafka", "2.8"],
    ["quarkus.platform.version quarkusplatformversion", "2.5"],
    ["micronaut-parent micronautversion", "3.0"],
    ["fs2-kafka", "3.0"],
];

pub fn version(word: &str) -> Option<Version> {
    let mut numbers = word.trim_start_matches('v').split(['.', '-']);
    Some(Version { major: numbers.next()?.parse().ok()?, minor: numbers.next()?.parse().ok()? })
}

/// Returns the version in the first of some lines, or in the `version` key of its entry.
pub fn stated_version(lines: &[String], name: &str, is_lock: bool) -> Option<Version> {
    let rest = lines[0].split_once(name)?.1.split([';', '#']).next()?;
    let in_entry = || lines.iter().take(80).find(|line| words(line).next() == Some("version"));
    if is_lock {
        return words(rest).find_map(version).or_else(|| words(in_entry()?).find_map(version));
    }
    let rest = rest.split("\",").next()?;
    let least = words(rest).find_map(version);
    match rest.split_once('<') {
        // No default has changed after a version 3, so such a lower bound is enough.
        _ if rest.trim_start().starts_with('>') && least >= Some(FIRST_NEW) => least,
        Some((_, bound)) => highest_below(bound).filter(|highest| *highest < FIRST_NEW),
        None if rest.contains('>') => least.filter(|least| *least >= FIRST_NEW),
        None => least,
    }
}

/// Returns the version that an installer chooses under an upper bound, such as `2.1` or `=2.1`.
fn highest_below(bound: &str) -> Option<Version> {
    let mut numbers = words(bound).next()?.split('.').map(|number| number.parse::<u32>().ok());
    let major = numbers.next()??;
    let minor = numbers.next().flatten().unwrap_or(0);
    let is_inclusive = bound.starts_with('=') || numbers.next().flatten() > Some(0);
    if is_inclusive {
        Some(Version { major, minor })
    } else if minor > 0 {
        Some(Version { major, minor: minor - 1 })
    } else {
        Some(Version { major: major.checked_sub(1)?, minor: LAST_OLD.minor })
    }
}

/// A word of a build file.
struct Word<'a> {
    text: String,
    file: &'a str,
    line: u32,
}

/// A version, and the word that has it.
struct Found<'a> {
    version: Version,
    word: &'a Word<'a>,
}

/// Returns whether the first of some lines is part of a dependency that only tests have.
fn is_for_tests(lines: &[String]) -> bool {
    let first = &lines[0];
    let entry = lines.iter().take(6).enumerate();
    let mut entry = entry.take_while(|(index, line)| *index == 0 || !line.contains("dependency>"));
    let is_last = first.contains("</dependency>");
    let has_scope =
        |(index, line): (usize, &String)| line.contains("<scope>test") && (index == 0 || !is_last);
    let is_configuration = words(first).next().is_some_and(|word| word.starts_with("test"));
    is_configuration && first.contains(':') || first.contains("% test") || entry.any(has_scope)
}

fn words_of<'a>(files: &[&'a Input]) -> Vec<Word<'a>> {
    let mut all = Vec::new();
    for file in files {
        let lines = lines(file);
        for (line, (index, text)) in (1..).zip(lines.iter().enumerate()) {
            if is_for_tests(&lines[index..]) {
                continue;
            }
            let text = text.replace("${", "$");
            let kept = words(&text)
                .filter(|word| !matches!(*word, "/artifactid" | "version" | "version.ref"));
            all.extend(kept.map(|word| Word { text: word.into(), file: &file.name, line }));
        }
    }
    all
}

/// Returns the versions that follow one of some names, directly or as a variable.
fn versions_after<'a>(all: &'a [Word<'a>], names: &str) -> Vec<Found<'a>> {
    let found = |word: &'a Word<'a>| Some(Found { version: version(&word.text)?, word });
    let defined = |variable: &str| {
        let wanted = [letters(variable), letters(last_name(variable))];
        let mut pairs = all.windows(2);
        pairs.find_map(|pair| found(&pair[1]).filter(|_| wanted.contains(&letters(&pair[0].text))))
    };
    let named = all.windows(2).filter(|pair| is_listed(names, &pair[0].text));
    let versions = named.filter_map(|pair| {
        let value = &pair[1].text;
        let is_variable = value.starts_with('$') || contains_any(value, "version kafka boot");
        found(&pair[1]).or_else(|| is_variable.then(|| defined(value))?)
    });
    versions.collect()
}

/// Returns the first version, unless the same file has one with other defaults.
fn agreed(all: &[Found<'_>]) -> Option<DeclaredVersion> {
    let first = all.first()?;
    let is_old = |found: &Found<'_>| found.version < FIRST_NEW;
    let mut in_file = all.iter().filter(|other| other.word.file == first.word.file);
    let version = in_file.all(|other| is_old(other) == is_old(first)).then_some(first.version);
    let place = Place { file: first.word.file.into(), line: first.word.line };
    Some(DeclaredVersion { version, place })
}

/// Returns the version of `kafka-clients`, or a version with the same defaults. `files` are the
/// Maven, Gradle or sbt files of a module, and then those of its parents.
pub fn java_client_version(files: &[&Input]) -> Option<DeclaredVersion> {
    let all = words_of(files);
    for names in JAVA_CLIENTS {
        let mut stated = versions_after(&all, names);
        // Confluent Platform 5 and 6 have Kafka 2.
        for found in stated.iter_mut().filter(|found| matches!(found.version.major, 5 | 6)) {
            found.version = LAST_OLD;
        }
        if !stated.is_empty() {
            return agreed(&stated);
        }
    }
    let implied = FRAMEWORKS.iter().filter_map(|[names, first_new]| {
        let found = versions_after(&all, names).into_iter().next()?;
        let version = if found.version < version(first_new)? { LAST_OLD } else { FIRST_NEW };
        Some(Found { version, ..found })
    });
    agreed(&Vec::from_iter(implied))
}
