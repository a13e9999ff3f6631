//! Reads the Kafka libraries and their versions from build and lock files.

use std::collections::{BTreeMap, BTreeSet};

use seedlog_text::{contains_any, is_listed};

use crate::build_text::{lines, words};
use crate::files::{Ecosystem, Kind, ancestors, base_name, described_module, kind};
use crate::libraries::{CLIENT_WORDS, HELPER_WORDS, LIBRARIES};
use crate::library::Library;
use crate::model::{DeclaredVersion, Input, Place, Version};
use crate::versions::{java_client_version, stated_version, version};

pub struct Dependency {
    pub name: String,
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
    pub fn version(&self, module: &str, library: &Library) -> Option<DeclaredVersion> {
        if library.ecosystem == Ecosystem::Jvm {
            let files = ancestors(module).filter_map(|module| self.files.get(module)).flatten();
            return java_client_version(&Vec::from_iter(files.copied()));
        }
        ancestors(module).filter_map(|module| self.dependencies.get(module)).find_map(|all| {
            let same = all
                .iter()
                .filter(|found| found.library.is_some_and(|own| own.name == library.name));
            let pinned = same.filter(|found| found.version.is_some());
            let Dependency { version, place, .. } = pinned.min_by_key(|found| found.is_direct)?;
            Some(DeclaredVersion { version: *version, place: place.clone() })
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
