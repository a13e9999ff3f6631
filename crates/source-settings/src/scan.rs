//! Groups files into modules, and collects their clients.
//!
//! - `client` reads the settings of one client.
//! - `topics` and `commands` find the topics that code and scripts create with a low `durability`.
//! - `unread` finds the libraries for which no client was read.
//! - `untraced` finds the settings that belong to no known client.

mod client;
mod commands;
mod durability;
mod topics;
mod unread;
mod untraced;

use std::collections::{BTreeMap, BTreeSet};

use seedlog_text::contains_any;

use crate::data::Data;
use crate::dependencies::Builds;
use crate::evaluate::Context;
use crate::files::{Ecosystem, Kind, ancestors, described_module, directory, is_test, kind};
use crate::libraries::{CLIENT_WORDS, LIBRARIES};
use crate::library::{Preset, Takes};
use crate::model::{Client, Doubt, Findings, Input, Relation};
use crate::program::Program;
use crate::sites::{Imports, Site};
use crate::syntax::Source;

/// The files of one ecosystem.
#[derive(Default)]
struct Files<'a> {
    builds: Vec<&'a Input>,
    sources: Vec<&'a Input>,
    /// The directories that have a build file.
    modules: BTreeSet<&'a str>,
}

/// Finds the clients in the files of a repository. `variables` is the environment of its programs.
pub fn scan(inputs: &[Input], variables: &BTreeMap<String, String>) -> Findings {
    let root = common_directory(inputs);
    let mut ecosystems: BTreeMap<Ecosystem, Files> = BTreeMap::new();
    let mut data = Vec::new();
    let mut scripts = Vec::new();
    for input in inputs.iter().filter(|input| !is_test(&input.name[root.len()..])) {
        match kind(&input.name) {
            Some(Kind::Source(ecosystem)) => {
                ecosystems.entry(ecosystem).or_default().sources.push(input)
            }
            Some(Kind::Lock(ecosystem)) => {
                ecosystems.entry(ecosystem).or_default().builds.push(input)
            }
            Some(Kind::Build(ecosystem)) => {
                let files = ecosystems.entry(ecosystem).or_default();
                files.builds.push(input);
                files.modules.insert(described_module(&input.name));
            }
            Some(Kind::Data) => data.push(input),
            Some(Kind::Script) => scripts.push(input),
            None => {}
        }
    }
    let mut findings = Findings::default();
    scripts.extend(data.iter().filter(|input| input.name.ends_with(".sh")));
    findings.topic_risks.extend(scripts.into_iter().flat_map(commands::in_script));
    for (ecosystem, files) in ecosystems {
        let builds = Builds::read(&files.builds, ecosystem);
        let sources = files.parse(root, ecosystem);
        let program = Program::new(&sources);
        let imports = Imports::new(&sources, &program, mentions_kafka);
        let data = Data::new(files.by_module(&data, root), variables);
        let mut context =
            Context { program: &program, imports: &imports, data, traced: BTreeSet::new() };
        let modules: Vec<&[Source]> =
            sources.chunk_by(|one, other| one.module == other.module).collect();
        let mut by_module: Vec<Vec<Client>> =
            modules.iter().map(|module| clients(&mut context, module, &builds)).collect();
        for (module, clients) in modules.iter().zip(&mut by_module) {
            untraced::add(&mut context, module, clients);
        }
        let mut clients = by_module.concat();
        clients.extend(unread::clients(&clients, &files, &builds, &context, ecosystem));
        findings.clients.extend(clients);
        findings.traced_files.extend(context.data.traced_files());
        // The values that this looks up do not make a file traced.
        for module in modules {
            findings.topic_risks.extend(topics::in_module(&mut context, module));
        }
        findings.topic_risks.extend(sources.iter().flat_map(commands::in_strings));
    }
    findings
}

fn common_directory(inputs: &[Input]) -> &str {
    let first = inputs.first().map_or("", |input| directory(&input.name));
    let has_all = |root: &&str| {
        inputs
            .iter()
            .all(|input| input.name.strip_prefix(root).is_some_and(|rest| rest.starts_with('/')))
    };
    ancestors(first).find(has_all).unwrap_or_default()
}

fn mentions_kafka(text: &str) -> bool {
    contains_any(text, "afka AFKA sarama franz-go WaterDrop faust quixstreams")
        || text.len() < 200 && contains_any(text, CLIENT_WORDS)
}

impl<'a> Files<'a> {
    fn by_module(&self, inputs: &[&'a Input], root: &'a str) -> BTreeMap<&'a str, Vec<&'a Input>> {
        let mut modules: BTreeMap<&str, Vec<&Input>> = BTreeMap::new();
        for input in inputs {
            let by_layout =
                input.name.split_once("src/main/").filter(|_| !input.name.ends_with(".go"));
            let by_layout = by_layout.map(|(module, _)| module.trim_end_matches('/'));
            let by_build =
                || ancestors(directory(&input.name)).find(|path| self.modules.contains(path));
            modules.entry(by_layout.or_else(by_build).unwrap_or(root)).or_default().push(input);
        }
        modules
    }

    /// Parses the sources of the modules that mention Kafka.
    fn parse(&self, root: &'a str, ecosystem: Ecosystem) -> Vec<Source<'a>> {
        let mut sources = Vec::new();
        for (module, inputs) in self.by_module(&self.sources, root) {
            if inputs
                .iter()
                .any(|input| mentions_kafka(&input.text) || input.text.contains("ACKS_CONFIG"))
            {
                for input in inputs {
                    sources.push(Source::new(sources.len(), input, module, ecosystem));
                }
            }
        }
        sources
    }
}

/// Returns the clients that the sources of one module create.
fn clients<'a>(
    context: &mut Context<'a>,
    sources: &'a [Source<'a>],
    builds: &Builds,
) -> Vec<Client> {
    let Source { module, ecosystem, .. } = sources[0];
    let imports = context.imports;
    let declared: BTreeSet<&str> =
        builds.inherited(module).iter().filter_map(|found| Some(found.library?.name)).collect();
    let mut sites: Vec<Site> = Vec::new();
    let mut versions = BTreeMap::new();
    for library in LIBRARIES.iter().filter(|library| library.ecosystem == ecosystem) {
        // These are often present without a dependency or an import of their own.
        let is_implied = matches!(ecosystem, Ecosystem::Php | Ecosystem::DotNet)
            || library.producer == Preset::Spring
            || library.name == "kafka-clients";
        if is_implied
            || declared.contains(library.name)
            || sources.iter().any(|source| imports.has(source, library))
        {
            for constructor in library.constructors {
                sites.extend(imports.sites(context.program, module, library, constructor));
            }
        }
    }
    // If two libraries have a constructor of one name, the imported one is meant.
    sites.sort_by_key(|site| {
        (
            site.constructor.takes == Takes::Nothing,
            site.name.position(),
            site.constructor.role,
            !imports.has(site.name.source, site.library),
        )
    });
    let mut seen = BTreeSet::new();
    sites.retain(|site| seen.insert((site.name.position(), site.constructor.role)));
    let mut clients: Vec<Client> = Vec::new();
    for site in sites {
        let is_same_kind = |client: &Client| {
            client.role == site.constructor.role && client.library.name == site.library.name
        };
        if site.constructor.takes != Takes::Nothing || !clients.iter().any(is_same_kind) {
            let version = versions
                .entry(site.library.name)
                .or_insert_with(|| builds.version(module, site.library));
            clients.extend(client::read(context, site, version.as_ref()));
        }
    }
    if builds.has_remote_configuration(module) {
        let inheriting = clients.iter().filter(|client| client.relation == Relation::Inherits);
        let remote = inheriting.map(|client| {
            unread::without_settings(client.clone(), Doubt::External, Relation::Fallback)
        });
        clients.extend(remote.collect::<Vec<_>>());
    }
    clients
}
