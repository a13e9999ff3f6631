//! Reads the Kafka libraries and their versions from build and lock files.

use std::collections::{BTreeMap, BTreeSet};

use crate::files::{Ecosystem, Kind, ancestors, base_name, described_module, kind};
use crate::libraries::{CLIENT_WORDS, HELPER_WORDS, LIBRARIES};
use crate::library::Library;
use crate::model::{Input, Place, Version};
use crate::text::{contains_any, is_listed, last_name, letters};

pub struct Dependency {
    name: String,
    /// `None` if it is not known.
    pub library: Option<&'static Library>,
    version: Option<Version>,
    pub is_direct: bool,
    pub place: Place,
}

/// The build and lock files of one ecosystem.
#[derive(Default)]
pub struct Builds<'a> {
    files: BTreeMap<&'a str, Vec<&'a Input>>,
    pub dependencies: BTreeMap<&'a str, Vec<Dependency>>,
    /// The packages that the repository builds itself, in lower case.
    own: BTreeSet<String>,
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    let is_separator =
        |character: char| !character.is_alphanumeric() && !"._-/@$".contains(character);
    text.split(is_separator).filter(|word| !word.is_empty())
}

fn version(word: &str) -> Option<Version> {
    let mut numbers = word.trim_start_matches('v').split(['.', '-']);
    Some(Version { major: numbers.next()?.parse().ok()?, minor: numbers.next()?.parse().ok()? })
}

/// Returns the lines in lower case. Comments, exclusions and the sections for tests are empty.
fn lines(input: &Input) -> Vec<String> {
    const SKIPPED: [[&str; 2]; 7] = [
        ["<!--", "-->"],
        ["/*", "*/"],
        ["<exclusion", "</exclusion"],
        ["\"scripts\"", "}"],
        ["\"devdependencies\"", "}"],
        ["\"require-dev\"", "}"],
        ["\"peerdependencies\"", "}"],
    ];
    let mut end = None;
    let mut is_for_tests = false;
    let mut lines = Vec::new();
    for line in input.text.to_ascii_lowercase().lines().map(str::trim) {
        if line.starts_with(['<', '/', '"']) {
            end = end.or_else(|| {
                SKIPPED.iter().find(|[start, _]| line.starts_with(start)).map(|[_, end]| *end)
            });
        } else if line.starts_with('[') && line.ends_with(']') {
            is_for_tests = contains_any(line, "dev- .dev. test scripts features mypy urls");
        }
        let is_skipped =
            end.is_some() || is_for_tests || line.starts_with('#') || line.starts_with("//");
        lines.push(if is_skipped { String::new() } else { line.into() });
        end = end.filter(|end| !line.contains(end));
    }
    lines
}

fn known(name: &str, ecosystem: Ecosystem) -> Option<&'static Library> {
    let name = name.split("_2.").next().unwrap_or(name).replace('_', "-");
    let is_named = |package: &str| {
        name.strip_prefix(package).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    };
    LIBRARIES
        .iter()
        .find(|library| library.ecosystem == ecosystem && library.packages.split(' ').any(is_named))
}

/// Returns whether a name in lower case is probably that of a Kafka client.
pub fn is_client_name(name: &str) -> bool {
    contains_any(name, CLIENT_WORDS) && !contains_any(name, HELPER_WORDS)
}

/// Returns the names of the packages that a line of a build file may depend on.
fn declared<'t>(file: &str, line: &'t str, ecosystem: Ecosystem) -> Vec<&'t str> {
    let after = |start: &'static str| {
        line.split(start).skip(1).filter_map(|rest| words(rest).next()).collect()
    };
    let quoted = line.split(['"', '\'']).skip(1).step_by(2);
    let first = words(line).next().unwrap_or_default();
    match ecosystem {
        Ecosystem::Go => {
            words(line).filter(|word| word.contains('/') && first != "replace").collect()
        }
        Ecosystem::Jvm if file.ends_with(".xml") => after("<artifactid>"),
        Ecosystem::Jvm
            if first.contains("test")
                || contains_any(line, "project( exclude")
                || line.contains("% test") =>
        {
            Vec::new()
        }
        Ecosystem::Jvm if contains_any(line, "% group") => quoted.skip(1).take(1).collect(),
        Ecosystem::Jvm => quoted.filter_map(|coordinates| coordinates.split(':').nth(1)).collect(),
        Ecosystem::DotNet if contains_any(line, "<packagereference <packageversion") => {
            after("include=")
        }
        Ecosystem::Node | Ecosystem::Php => {
            let pairs = line.split([',', '{']).filter_map(|pair| pair.split_once(':'));
            let is_version = |value: &str| {
                value
                    .trim_start_matches([' ', '"'])
                    .starts_with(|first| "^~*>0123456789".contains(first))
                    || contains_any(value, "latest git catalog: dev-")
            };
            pairs
                .filter(|(_, value)| is_version(value))
                .filter_map(|(name, _)| words(name).next())
                .collect()
        }
        Ecosystem::Python if is_listed("dependencies install_requires", first) => {
            quoted.filter_map(|item| words(item).next()).collect()
        }
        Ecosystem::Python
            if file.ends_with(".txt") || line.contains(['=', '>']) || first != "kafka" =>
        {
            vec![first]
        }
        Ecosystem::Rust if line.contains('=') && !line.contains("path") => {
            vec![first.trim_end_matches(".workspace")]
        }
        Ecosystem::Rust => after("dependencies."),
        Ecosystem::Ruby if first == "gem" || first.ends_with("dependency") => {
            quoted.take(1).collect()
        }
        Ecosystem::Other => vec![line],
        Ecosystem::DotNet | Ecosystem::Python | Ecosystem::Ruby => Vec::new(),
    }
}

/// Returns the version in the first of some lines, or in the `version` key of its entry.
fn stated_version(lines: &[String], name: &str, is_lock: bool) -> Option<Version> {
    let rest = lines[0].split_once(name)?.1.split([';', '#']).next()?;
    let in_entry = || lines.iter().take(80).find(|line| words(line).next() == Some("version"));
    if is_lock {
        return words(rest).find_map(version).or_else(|| words(in_entry()?).find_map(version));
    }
    let rest = rest.split("\",").next()?;
    let least = words(rest).find_map(version)?;
    let is_bounded = contains_any(rest, &format!("<{} <{}", least.major, least.major + 1));
    // No default has changed after a version 3, so such a lower bound is enough.
    let is_known = if rest.contains(">=") || rest.starts_with('>') {
        is_bounded || least.major >= 3
    } else {
        !rest.starts_with('<')
    };
    is_known.then_some(least)
}

impl<'a> Builds<'a> {
    pub fn read(inputs: &[&'a Input], ecosystem: Ecosystem) -> Self {
        let mut builds = Builds::default();
        for input in inputs {
            let module = described_module(&input.name);
            builds.files.entry(module).or_default().push(input);
            builds.own.insert(base_name(module).to_lowercase());
            builds.add(input, ecosystem);
        }
        for all in builds.dependencies.values_mut() {
            all.retain(|found| found.library.is_some() || !builds.own.contains(&found.name));
        }
        builds
    }

    fn add(&mut self, input: &'a Input, ecosystem: Ecosystem) {
        let is_lock = kind(&input.name) == Some(Kind::Lock(ecosystem));
        if is_lock && !contains_any(&input.text, "afka") {
            return;
        }
        let lines = lines(input);
        let mut is_managed = false;
        let mut is_dependency = !input.name.ends_with(".xml");
        for (number, (index, line)) in (1..).zip(lines.iter().enumerate()) {
            if !is_lock
                && words(line).next().is_some_and(|first| matches!(first, "module" | "name"))
            {
                self.own.extend(words(line).nth(1).map(String::from));
            }
            if line.ends_with("dependencymanagement>") {
                is_managed = !line.starts_with("</");
            }
            is_dependency |= !is_dependency && line.contains("<dependenc");
            if !line.contains("afka")
                && (is_lock || !contains_any(line, CLIENT_WORDS) && !line.contains("franz"))
            {
                continue;
            }
            let is_resolved = is_lock && !matches!(ecosystem, Ecosystem::Jvm | Ecosystem::DotNet);
            let names = if is_resolved {
                Vec::from_iter(locked_name(line))
            } else {
                declared(&input.name, line, ecosystem)
            };
            let mut entry =
                lines[index..].iter().take(5).take_while(|next| !next.starts_with("</dependency"));
            if !is_dependency {
                self.own.extend(names.into_iter().map(String::from));
                continue;
            } else if entry.any(|next| next.starts_with("<scope>test") || next == "\"dev\": true,")
            {
                continue;
            }
            let is_direct = !is_resolved && !is_managed && !line.contains("// indirect");
            for name in names {
                let library = known(name, ecosystem);
                if library.is_some() || is_direct && is_client_name(name) {
                    // The fork kafka-python-ng has the defaults of 2.0 in all of its versions.
                    let version = if name == "kafka-python-ng" {
                        version("2.0")
                    } else {
                        stated_version(&lines[index..], name, is_resolved)
                    };
                    let place = Place { file: input.name.clone(), line: number };
                    let found =
                        Dependency { name: name.into(), library, version, is_direct, place };
                    self.dependencies.entry(described_module(&input.name)).or_default().push(found);
                }
            }
        }
    }

    /// Returns whether an import path in lower case is in a package of the repository.
    pub fn is_own(&self, path: &str) -> bool {
        ancestors(path).any(|start| !start.is_empty() && self.own.contains(start))
    }

    /// Returns the dependencies of a module and of those above it.
    pub fn inherited(&self, module: &str) -> Vec<&Dependency> {
        ancestors(module).filter_map(|module| self.dependencies.get(module)).flatten().collect()
    }

    /// Returns whether a module gets its properties from a server.
    pub fn has_remote_configuration(&self, module: &str) -> bool {
        let clients =
            "spring-cloud-starter-config spring-cloud-config-client nacos-config consul-config";
        self.files.get(module).into_iter().flatten().any(|file| contains_any(&file.text, clients))
    }

    /// Returns the version of a library. On the JVM, this is the version of `kafka-clients`.
    pub fn version(&self, module: &str, library: &Library) -> Option<Version> {
        if library.ecosystem == Ecosystem::Jvm {
            let files = ancestors(module).filter_map(|module| self.files.get(module)).flatten();
            return java_version(
                &files.flat_map(|file| lines(file)).collect::<Vec<_>>().join("\n"),
            );
        }
        ancestors(module).filter_map(|module| self.dependencies.get(module)).find_map(|all| {
            let same = all
                .iter()
                .filter(|found| found.library.is_some_and(|own| own.name == library.name));
            same.filter(|found| found.version.is_some())
                .min_by_key(|found| found.is_direct)?
                .version
        })
    }
}

/// Returns the package whose entry in a lock file starts with this line.
fn locked_name(line: &str) -> Option<&str> {
    let starts_entry = line.starts_with("name = ") || line.ends_with(['{', ':', ')']);
    let name = words(line).find(|word| *word != "name").filter(|_| starts_entry)?;
    let name = name.rsplit("node_modules/").next()?;
    Some(
        name.rsplit_once('@').map(|(name, _)| name).filter(|name| !name.is_empty()).unwrap_or(name),
    )
}

/// Returns the version that follows one of some names, directly or as a variable.
fn version_after(words: &[&str], names: &str) -> Option<Version> {
    let defined = |variable: &str| {
        let wanted = [letters(variable), letters(last_name(variable))];
        words
            .windows(2)
            .find_map(|pair| version(pair[1]).filter(|_| wanted.contains(&letters(pair[0]))))
    };
    let mut named = words.windows(2).filter(|pair| is_listed(names, pair[0]));
    named.find_map(|pair| {
        version(pair[1]).or_else(|| {
            (pair[1].starts_with('$') || contains_any(pair[1], "version kafka boot"))
                .then(|| defined(pair[1]))?
        })
    })
}

/// Returns the version of `kafka-clients`, or a version with the same defaults.
fn java_version(text: &str) -> Option<Version> {
    let is_syntax = |word: &&str| matches!(*word, "/artifactid" | "version" | "version.ref");
    let text = text.replace("${", "$");
    let words: Vec<&str> = words(&text).filter(|word| !is_syntax(word)).collect();
    let clients =
        "kafka-clients kafka-streams kafka-streams-scala kafka_2.11 kafka_2.12 kafka_2.13";
    if let Some(found) =
        version_after(&words, clients).or_else(|| version_after(&words, "kafka.version"))
    {
        // Confluent Platform 5 and 6 have Kafka 2.
        return if matches!(found.major, 5 | 6) { version("2.8") } else { Some(found) };
    }
    // Each framework, and its first version with Kafka 3.
    let frameworks = [
        ["spring-boot-starter-parent spring-boot-dependencies org.springframework.boot", "2.6"],
        ["spring-boot-gradle-plugin springbootversion spring-boot.version", "2.6"],
        ["spring-kafka", "2.8"],
        ["quarkus.platform.version quarkusplatformversion", "2.5"],
        ["fs2-kafka", "3.0"],
    ];
    frameworks.iter().find_map(|[names, first]| {
        version(if version_after(&words, names)? < version(first)? { "2.8" } else { "3.0" })
    })
}
