//! Finds the libraries for which no client was read.

use std::collections::{BTreeMap, BTreeSet};

use super::Files;
use crate::dependencies::{Builds, is_client_name};
use crate::evaluate::Context;
use crate::files::{Ecosystem, ancestors, base_name};
use crate::key::{Key, Role};
use crate::libraries::{LIBRARIES, UNKNOWN};
use crate::library::Library;
use crate::model::{Client, Doubt, Place, Relation, Setting};
use crate::sites::Import;
use crate::syntax::Source;

pub fn without_settings(client: Client, doubt: Doubt, relation: Relation) -> Client {
    let keys = client.role.keys().iter().filter(|key| {
        matches!(key, Key::Acks | Key::Idempotence | Key::AutoCommit | Key::OffsetReset)
    });
    let settings = keys.map(|key| (*key, Setting::unknown(doubt, client.place.clone()))).collect();
    Client { settings, relation, ..client }
}

/// A library of a module for which no client was read.
struct Unread<'a> {
    module: &'a str,
    library: Option<&'static Library>,
    package: Option<String>,
    place: Place,
}

impl Unread<'_> {
    fn clients(self, ecosystem: Ecosystem) -> [Client; 2] {
        let doubt =
            if self.library.is_some() { Doubt::NoConstructor } else { Doubt::UnknownLibrary };
        let has_files =
            self.library.is_some() && matches!(ecosystem, Ecosystem::Jvm | Ecosystem::DotNet);
        let relation = if has_files { Relation::Fallback } else { Relation::Independent };
        [Role::Producer, Role::Consumer].map(|role| {
            let library = self.library.unwrap_or(&UNKNOWN);
            let client = Client {
                module: self.module.into(),
                ecosystem,
                library,
                version: None,
                version_place: None,
                package: self.package.clone(),
                defaults: BTreeMap::new(),
                role,
                place: self.place.clone(),
                settings: BTreeMap::new(),
                relation,
                is_bean: false,
            };
            without_settings(client, doubt, relation)
        })
    }
}

/// What is known about the modules of one ecosystem.
struct Coverage<'a> {
    builds: &'a Builds<'a>,
    /// The names of the libraries that have a client.
    used: BTreeSet<&'a str>,
    with_clients: BTreeSet<&'a str>,
    with_sources: BTreeSet<&'a str>,
    /// The names of the repository's directories and Python files.
    local_names: BTreeSet<&'a str>,
    has_modules: bool,
}

impl<'a> Coverage<'a> {
    fn declared(&self) -> Vec<Unread<'a>> {
        let mut all = Vec::new();
        for (module, dependencies) in &self.builds.dependencies {
            // A module may declare a library only because it uses the client of another module.
            let is_explained = self.with_clients.contains(module)
                || !self.used.is_empty() && self.with_sources.contains(module);
            let is_unread = |library: &Library| {
                !is_explained && !self.used.contains(library.name)
                    || library.constructors.is_empty()
            };
            for found in dependencies.iter().filter(|found| found.library.is_none_or(is_unread)) {
                // In the other languages, the name is a whole line of the build file.
                let package = Some(found.name.clone()).filter(|name| !name.contains([' ', '"']));
                all.push(Unread {
                    module,
                    library: found.library,
                    package,
                    place: found.place.clone(),
                });
            }
        }
        all
    }

    fn imported(&self, import: &Import<'a>) -> Option<Unread<'a>> {
        let Source { module, ecosystem, .. } = *import.statement.source;
        let library = LIBRARIES
            .iter()
            .find(|library| library.ecosystem == ecosystem && library.is_imported_by(&import.path));
        let is_unread = match library {
            Some(_) if ecosystem == Ecosystem::Jvm => self.used.is_empty(),
            Some(library) => {
                !self.used.contains(library.name) && !self.with_clients.contains(module)
            }
            None => {
                self.is_foreign(&import.path, ecosystem)
                    && is_client_name(&import.path.to_lowercase())
            }
        };
        is_unread.then(|| Unread {
            module,
            library,
            package: None,
            place: import.statement.place(),
        })
    }

    /// Returns whether an import is known to be from outside of the repository.
    fn is_foreign(&self, path: &str, ecosystem: Ecosystem) -> bool {
        if ecosystem == Ecosystem::Python {
            let root = path.split('.').next().unwrap_or_default();
            return !root.is_empty() && !self.local_names.contains(root);
        }
        ecosystem == Ecosystem::Go
            && path.contains('.')
            && !path.contains("aws-sdk")
            && !self.builds.is_own(&path.to_lowercase())
            && (self.has_modules || !self.local_names.contains(base_name(path)))
    }
}

/// Returns clients for the unknown libraries, and for the known ones of modules without a client.
pub(super) fn clients<'a>(
    read: &'a [Client],
    files: &Files<'a>,
    builds: &'a Builds<'a>,
    context: &Context<'a>,
    ecosystem: Ecosystem,
) -> Vec<Client> {
    let with_sources: BTreeSet<&str> =
        files.sources.iter().flat_map(|input| ancestors(&input.name)).collect();
    let coverage = Coverage {
        builds,
        used: read.iter().map(|client| client.library.name).collect(),
        with_clients: read.iter().flat_map(|client| ancestors(&client.module)).collect(),
        local_names: with_sources
            .iter()
            .map(|path| base_name(path).trim_end_matches(".py"))
            .collect(),
        with_sources,
        has_modules: !files.modules.is_empty(),
    };
    let mut all = coverage.declared();
    all.extend(context.imports.all().filter_map(|import| coverage.imported(import)));
    // Spark selects its connector by a string.
    let formats = context
        .program
        .everywhere("kafka")
        .iter()
        .filter(|name| name.before(2) == "format" && name.code() != "kafka");
    all.extend(formats.map(|name| Unread {
        module: name.source.module,
        library: None,
        package: None,
        place: name.place(),
    }));
    let mut seen = BTreeSet::new();
    // An assumption about one unknown package must not hide another.
    all.retain(|unread| {
        let package = unread.package.clone().filter(|_| unread.library.is_none());
        let is_first = seen.insert((unread.module, unread.library.is_some(), None));
        package.is_some() && seen.insert((unread.module, false, package)) || is_first
    });
    all.into_iter().flat_map(|unread| unread.clients(ecosystem)).collect()
}
