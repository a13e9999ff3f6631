//! Reads the files that describe containers, clusters and topics.

mod broker;
mod command;
mod compose;
mod container;
mod development;
mod dotenv;
mod files;
mod hcl;
mod helm;
mod kubernetes;
mod pool;
mod reader;
mod strimzi;
mod terraform;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use container::{Container, is_broker_variable};
use dotenv::Interpolator;
use files::Files;
pub use kubernetes::config_maps;
use seedlog_text::contains_any;

use crate::found::Found;
use crate::location::{Location, Syntax};
use crate::manifest::{Deployed, Embedded, Manifest, ManifestKind};
use crate::model::{Content, ContentKind, Error, Format, Loader, Options};
use crate::yaml::Node;

/// Everything in the manifests. Each cluster and group of topics has its name as its part.
#[derive(Default)]
struct Contents {
    found: Vec<Found>,
    applications: Vec<Container>,
    embedded: Vec<Embedded>,
}

/// Returns whether a YAML file is a manifest.
pub fn recognizes(name: &str, documents: &[Node]) -> bool {
    documents.iter().any(|it| {
        kubernetes::is_resource(it) || compose::recognizes(name, it) || helm::recognizes(name, it)
    })
}

/// Returns whether the content of a manifest can depend on the active profiles.
pub fn has_profiles(manifest: &Manifest) -> bool {
    manifest.documents.iter().any(|document| compose::recognizes(&manifest.file, document))
}

pub fn read(
    manifests: &[Manifest],
    options: &Options,
    load: Loader<'_>,
) -> Result<Deployed, Error> {
    let files = Files::new(manifests, options, load);
    let Contents { mut found, mut applications, mut embedded } = contents(&files)?;
    // A manifest of which nothing is selected only resolves the references of others.
    embedded.retain(|inner| {
        files.manifest(&inner.file).is_none_or(|outer| outer.parts != Some(Vec::new()))
    });
    let mut clusters = BTreeMap::new();
    for it in found.iter().filter(|it| it.brokers.is_some()) {
        *clusters.entry(it.file.clone()).or_insert(0) += 1;
    }
    found.retain(|it| files.selects(&it.file, it.part.as_ref()));
    applications.retain(|it| files.selects(&it.found.file, it.found.part.as_ref()));
    for it in found.iter_mut().filter(|it| it.format != Format::Connect) {
        let has_several = it.brokers.is_some() && clusters.get(&it.file) > Some(&1);
        it.part = it.part.take().filter(|_| has_several).map(|name| format!("cluster {name}"));
    }
    // The reader of Helm values selects the notes of the parser itself.
    let described = found.iter_mut().filter(|it| it.format != Format::Helm);
    for it in described.chain(applications.iter_mut().map(|it| &mut it.found)) {
        let names: BTreeSet<&str> = it.names.iter().map(|it| &**it).chain([&*it.file]).collect();
        for manifest in names.into_iter().filter_map(|name| files.manifest(name)) {
            files.consume(&manifest.file, 128 * manifest.notes.len())?;
            it.notes.extend_from_slice(&manifest.notes);
        }
    }
    let variables = applications.into_iter().map(Container::into_variables).collect();
    Ok(Deployed { found, variables, embedded })
}

/// The content of a manifest without the files that it refers to.
pub struct Surveyed {
    pub contents: Vec<Content>,
    /// Its variables and embedded files.
    pub deployed: Deployed,
}

pub fn survey(manifest: &Manifest) -> Result<Surveyed, Error> {
    if terraform::has_values(&manifest.file, &manifest.text) {
        let contents = vec![Content { kind: ContentKind::Topics, part: None }];
        return Ok(Surveyed { contents, deployed: Deployed::default() });
    }
    let options = Options::default();
    let contents = contents(&Files::new(std::slice::from_ref(manifest), &options, &|_| Ok(None)))?;
    let described = contents.found.into_iter().map(|it| {
        let kind = match it.brokers {
            Some(_) => ContentKind::Cluster,
            None if it.format == Format::Connect => ContentKind::Framework(Format::Connect),
            None => ContentKind::Topics,
        };
        Content { kind, part: it.part }
    });
    let mut all: Vec<Content> = described.collect();
    let mut deployed = Deployed { embedded: contents.embedded, ..Deployed::default() };
    for mut container in contents.applications {
        let image = container.image.take();
        let build_directory = container.build_directory.take().filter(|path| !path.contains("://"));
        let kind = ContentKind::Variables { has_kafka: false, image, build_directory };
        all.push(Content { kind, part: container.found.part.clone() });
        deployed.variables.push(container.into_variables());
    }
    Ok(Surveyed { contents: all, deployed })
}

fn contents<'a>(files: &'a Files<'a>) -> Result<Contents, Error> {
    let mut contents = Contents::default();
    let mut groups = compose::read(files)?;
    for manifest in files.manifests.iter().filter(|it| it.kind == ManifestKind::DotEnv) {
        let container = dotenv(manifest, &groups, files)?;
        groups.push(vec![container]);
    }
    groups.push(kubernetes::read(files, &mut contents.embedded)?);
    for mut containers in groups {
        contents.applications.extend(containers.iter_mut().filter_map(application));
        contents.found.extend(broker::read(&containers, files.options)?);
    }
    contents.found.extend(strimzi::read(files)?);
    contents.found.extend(helm::read(files)?);
    contents.found.extend(terraform::read(files)?);
    contents.found.retain(|it| !it.is_empty());
    Ok(contents)
}

/// Returns the application in a container. Variables without an image may be for a broker too.
fn application(container: &mut Container) -> Option<Container> {
    if !container.is_broker() {
        return (!container.is_tool()).then(|| container.clone());
    }
    let mut application = (!container.has_kafka_image()).then(|| container.clone())?;
    let is_client = |key: &str| {
        !is_broker_variable(key)
            && (!key.starts_with("KAFKA_") || contains_any(key, container::CLIENT_WORDS))
    };
    application.variables = container.variables.extract_if(.., |it| is_client(&it.key)).collect();
    Some(application).filter(|it| !it.variables.is_empty())
}

/// Returns the variables of a `.env` file, except those that the services have already.
fn dotenv<'a>(
    manifest: &'a Manifest,
    projects: &[Vec<Container>],
    files: &'a Files<'a>,
) -> Result<Container, Error> {
    let file = &*manifest.file;
    let location = Location::new(&manifest.file, 1, Syntax::Variable, "");
    let mut container = Container::new(file, None, 1, reader::property_addition(&location, ""));
    container.variables =
        Interpolator::new(files, file).read(file, &manifest.text, &mut container.found)?;
    for user in projects.iter().flatten().filter(|it| it.found.names.iter().any(|it| it == file)) {
        let is_env_file = user.variables.iter().any(|it| it.location.file() == Some(file));
        if user.is_broker() {
            container.variables.retain(|it| !is_broker_variable(&it.key));
        } else if is_env_file
            && !user.is_tool()
            && files.selects(&user.found.file, user.found.part.as_ref())
        {
            container.variables.clear();
        }
    }
    Ok(container)
}
