//! Groups the files of a repository into applications, clusters and topics.
//!
//! Files are merged only where their framework merges them. Alternatives, such as two clusters or
//! two definitions of a topic, are checked separately, so that neither can hide the other.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Component, Path, PathBuf};

use seedlog_config_files::{ContentKind, Format, Input, Origin, Scope};

use super::survey::{Found, Survey, merged};
use super::{Deployment, Options};
use crate::scenario::text::Error;

/// The ends of the paths from the directory of an application to its configuration.
const RESOURCE_DIRECTORIES: [&str; 3] = ["config", "META-INF", "src/main/resources"];
/// The words in the paths of files whose variables may not apply in production.
const DEVELOPMENT: [&str; 8] =
    ["example", "sample", "template", "dev", "development", "local", "test", "override"];

/// The Kafka configuration in a directory.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Repository {
    /// This includes the files that cannot be read, and the clusters that no application uses.
    pub applications: Vec<Application>,
    pub clusters: Vec<String>,
    pub topic_files: Vec<String>,
}

#[derive(Debug)]
#[non_exhaustive]
pub struct Application {
    pub name: String,
    /// Its framework or client, or why it is checked without one.
    pub kind: String,
    pub files: Vec<String>,
    pub variants: Vec<Variant>,
}

/// An application with one profile on one cluster.
#[derive(Debug)]
#[non_exhaustive]
pub struct Variant {
    pub profile: Option<String>,
    /// The container or `.env` file that adds variables to the application's files.
    pub variables: Option<String>,
    /// The files of the cluster and the topics.
    pub servers: Vec<String>,
    pub deployment: Result<Deployment, Error>,
}

/// Some files that are read together.
#[derive(Clone, Default)]
struct Group<'a> {
    /// The directory of an application, or else the first file.
    path: PathBuf,
    members: Vec<&'a Found>,
}

fn label(input: &Input) -> String {
    match &input.parts {
        Some(parts) => format!("{} ({})", input.name, parts.join(", ")),
        None => input.name.clone(),
    }
}

fn directory(input: &Input) -> &Path {
    Path::new(&input.name).parent().unwrap_or(Path::new(""))
}

fn file_name(path: impl AsRef<Path>) -> String {
    path.as_ref().file_name().unwrap_or_default().to_string_lossy().to_lowercase()
}

/// Resolves `.` and `..` without looking at the disk.
fn normalized(path: &Path) -> PathBuf {
    let mut result = PathBuf::new();
    for component in path.components().filter(|it| *it != Component::CurDir) {
        if component == Component::ParentDir && result.file_name().is_some() {
            result.pop();
        } else {
            result.push(component);
        }
    }
    result
}

/// Returns the items whose paths share the most directories with a path.
fn nearest(path: &Path, groups: &[Group<'_>]) -> impl Iterator<Item = usize> + use<> {
    let proximity = |group: &Group| {
        let shared = path.iter().zip(&group.path).take_while(|(one, other)| one == other).count();
        (shared, group.path.parent().is_some_and(|parent| path.starts_with(parent)))
    };
    let all: Vec<_> = groups.iter().map(proximity).collect();
    let best = all.iter().max().copied();
    (0..groups.len()).filter(move |index| Some(all[*index]) == best)
}

impl<'a> Group<'a> {
    fn of(found: &'a Found) -> Group<'a> {
        Group { path: found.input.name.clone().into(), members: vec![found] }
    }

    fn labels(&self) -> Vec<String> {
        self.members.iter().map(|found| label(&found.input)).collect()
    }

    fn read(&self, options: &Options) -> Result<Deployment, Error> {
        let inputs = self.members.iter().flat_map(|it| it.context.iter().chain([&it.input]));
        Deployment::of(merged(inputs), options)
    }
}

/// Returns the directory of the application whose framework finds a file by its name.
fn application_directory(found: &Found) -> Option<PathBuf> {
    let name = file_name(&found.input.name);
    let stem = name.split(['.', '-']).next().unwrap_or_default();
    let is_found = ["application", "bootstrap", "appsettings", "microprofile"].contains(&stem);
    if !is_found
        || !matches!(
            found.kind,
            ContentKind::Framework(_) | ContentKind::Companion | ContentKind::Plain
        )
    {
        return None;
    }
    let mut path = directory(&found.input);
    for end in RESOURCE_DIRECTORIES.map(Path::new) {
        let above = path.ancestors().nth(end.iter().count());
        path = above.filter(|_| path.ends_with(end)).unwrap_or(path);
    }
    Some(path.into())
}

/// Returns whether a container or a `.env` file belongs to the application in a directory.
fn runs(found: &Found, path: &Path) -> bool {
    let ContentKind::Variables { image, build_directory, .. } = &found.kind else { return false };
    let letters = |name: &str| name.replace(['-', '_', '.'], "").to_lowercase();
    let image = image.iter().filter_map(|it| it.rsplit('/').next()?.split([':', '@']).next());
    let mut names =
        found.input.parts.iter().flatten().filter_map(|it| it.rsplit(' ').next()).chain(image);
    let built = build_directory.as_deref().or(found.input.parts.is_none().then_some(""));
    let (built, path) =
        (built.map(|it| normalized(&directory(&found.input).join(it))), normalized(path));
    let module = file_name(std::path::absolute(Path::new(".").join(&path)).unwrap_or_default());
    built.as_ref() == Some(&path)
        || built.is_none_or(|it| path.starts_with(&it) || it.starts_with(&path))
            && names.any(|name| letters(name) == letters(&module))
}

/// Returns a module once for each set of variables, and without any if none is for production.
fn deployments(Group { path, members }: Group<'_>) -> Vec<Group<'_>> {
    let (sets, files): (Vec<&Found>, Vec<&Found>) =
        members.into_iter().partition(|it| it.has_variables());
    let is_development = |set: &&Found| {
        set.input.name.split(['/', '.', '-', '_']).any(|word| DEVELOPMENT.contains(&word))
    };
    let has_clients = files.iter().any(|it| it.kind != ContentKind::Companion);
    let alone =
        (sets.is_empty() || has_clients && sets.iter().all(is_development)).then(|| files.clone());
    let combined = sets.iter().map(|set| [&files[..], &[*set]].concat());
    alone.into_iter().chain(combined).map(|members| Group { path: path.clone(), members }).collect()
}

fn applications<'a>(all: &'a [Found], options: &Options) -> Vec<Group<'a>> {
    let mut modules: BTreeMap<PathBuf, Vec<&Found>> = BTreeMap::new();
    for found in all {
        if let Some(path) = application_directory(found) {
            modules.entry(path).or_default().push(found);
        }
    }
    let (mut groups, mut used) = (Vec::new(), BTreeSet::new());
    for (path, mut members) in modules {
        members.extend(all.iter().filter(|found| runs(found, &path)));
        let group = Group { path, members };
        let deployment = group.read(options);
        if deployment.is_ok()
            || group.members.iter().any(|it| matches!(it.kind, ContentKind::Framework(_)))
        {
            // An imported file is not an application.
            let files = deployment.iter().flat_map(|it| &it.files);
            let names = files.flat_map(|file| file.content.names.clone());
            used.extend(names.chain(group.labels()).map(|it| normalized(it.as_ref())));
            groups.extend(deployments(group));
        }
    }
    let mut connect: BTreeMap<&Path, Vec<&Found>> = BTreeMap::new();
    for found @ Found { input, kind, .. } in
        all.iter().filter(|it| !used.contains(&normalized(label(&it.input).as_ref())))
    {
        match kind {
            ContentKind::Framework(Format::Connect) if input.parts.is_none() => {
                connect.entry(directory(input)).or_default().push(found);
            }
            ContentKind::Framework(_)
            | ContentKind::Plain
            | ContentKind::Variables { has_kafka: true, .. } => {
                groups.push(Group::of(found));
            }
            ContentKind::Variables { .. }
            | ContentKind::Companion
            | ContentKind::Cluster
            | ContentKind::Topics => {}
        }
    }
    groups.extend(
        connect.into_values().map(|members| Group { path: Group::of(members[0]).path, members }),
    );
    groups
}

/// Returns the clusters. Strimzi's node pools belong to the only cluster next to them.
fn clusters<'a>(all: &'a [Found], options: &Options) -> Vec<Group<'a>> {
    let found = all.iter().filter(|found| found.kind == ContentKind::Cluster);
    let is_addition = |group: &Group| {
        group.read(options).is_ok_and(|it| {
            it.files.iter().all(|file| {
                let mut origins = file.content.entries.iter().map(|entry| &entry.origin);
                file.content.format == Format::Strimzi
                    && origins.all(|origin| matches!(origin, Origin::Default(_)))
            })
        })
    };
    let (additions, mut groups): (Vec<Group>, Vec<Group>) =
        found.map(Group::of).partition(is_addition);
    // A `.env` file that a broker's container loads is not another cluster.
    let mut loaded = BTreeSet::new();
    for group in &groups {
        let files = group.read(options).map(|it| it.files).unwrap_or_default();
        let names = files.iter().flat_map(|it| &it.content.names).map(|it| normalized(it.as_ref()));
        loaded.extend(
            names.filter(|it| *it != normalized(&group.path) && file_name(it).contains(".env")),
        );
    }
    groups.retain(|group| !loaded.contains(&normalized(&group.path)));
    let count = groups.len();
    for addition in additions {
        let is_beside = |it: &&mut Group| {
            it.path != addition.path && it.path.parent() == addition.path.parent()
        };
        match &mut groups[..count].iter_mut().filter(is_beside).collect::<Vec<_>>()[..] {
            [only] => only.members.extend(addition.members),
            _ => groups.push(addition),
        }
    }
    groups
}

/// Returns each cluster with the topics that are nearest to it. It is repeated if several files
/// define one topic.
fn environments<'a>(all: &'a [Found], clusters: &[Group<'a>], options: &Options) -> Vec<Group<'a>> {
    struct Layer<'a> {
        group: Group<'a>,
        topics: BTreeSet<Scope>,
    }
    let none = [Group::default()];
    let clusters = if clusters.is_empty() { &none } else { clusters };
    let layer = |index: usize| Layer { group: clusters[index].clone(), topics: BTreeSet::new() };
    let mut layers: Vec<Vec<Layer>> = (0..clusters.len()).map(|it| vec![layer(it)]).collect();
    for found @ Found { input, .. } in all.iter().filter(|found| found.kind == ContentKind::Topics)
    {
        let files = Group::of(found).read(options).map(|it| it.files).unwrap_or_default();
        let topics: BTreeSet<Scope> = files.into_iter().flat_map(|file| file.scopes).collect();
        for index in nearest(input.name.as_ref(), clusters) {
            let layers = &mut layers[index];
            let free = layers.iter().position(|layer| layer.topics.is_disjoint(&topics));
            let at = free.unwrap_or(layers.len());
            if free.is_none() {
                layers.push(layer(index));
            }
            layers[at].topics.extend(topics.iter().cloned());
            layers[at].group.members.push(found);
        }
    }
    layers.into_iter().flatten().map(|layer| layer.group).collect()
}

/// Reads an application on a cluster. Without a chosen profile, it adds each that changes anything.
fn variants(application: &Group, environment: &Group, options: &Options) -> Vec<Variant> {
    let read = |profile: Option<String>| {
        let profiles = profile
            .clone()
            .map_or(options.profiles.clone(), |it| it.split(',').map(String::from).collect());
        let options = Options { profiles, ..options.clone() };
        let mut deployment = Deployment { has_other_topics: true, ..Deployment::default() };
        let groups = [application, environment].into_iter().filter(|it| !it.members.is_empty());
        let added = groups.map(|group| group.read(&options)).try_for_each(|read| {
            read?.files.into_iter().try_for_each(|file| deployment.add_file(file))
        });
        let servers = environment.labels();
        let variables = application
            .members
            .iter()
            .skip(1)
            .find(|it| it.has_variables())
            .map(|it| label(&it.input));
        Variant { profile, variables, servers, deployment: added.map(|()| deployment) }
    };
    let mut all = vec![read(None)];
    let files = all[0].deployment.iter().flat_map(|it| &it.files);
    let mut profiles = BTreeSet::from_iter(files.flat_map(|it| it.content.other_profiles.clone()));
    // Only a profile may have the Kafka settings.
    let names =
        application.members.iter().filter_map(|it| Path::new(&it.input.name).file_stem()?.to_str());
    profiles.extend(names.filter_map(|name| name.strip_prefix("application-").map(String::from)));
    // A document may need several profiles, as in `prod & eu`.
    for member in &application.members {
        let text = String::from_utf8_lossy(&member.input.bytes);
        for line in text.lines().filter(|it| it.contains("profile") && it.contains('&')) {
            let words = line.split([' ', '&', '|', '(', ')', '"', '\'', '=']);
            let named = Vec::from_iter(words.filter(|it| profiles.contains(*it)));
            if named.len() > 1 {
                profiles.insert(named.join(","));
            }
        }
    }
    let effect = |variant: &Variant| {
        let applications = variant.deployment.iter().flat_map(Deployment::applications);
        Vec::from_iter(applications.map(|it| (it.scenario(None).0, it.unread)))
    };
    for profile in profiles.into_iter().filter(|it| options.profiles.is_empty() && it != "test") {
        let variant = read(Some(profile));
        if all.iter().all(|other| effect(other) != effect(&variant)) {
            all.push(variant);
        }
    }
    all
}

impl Repository {
    /// Finds the Kafka configuration among some files.
    #[must_use]
    pub fn read(paths: &[PathBuf], options: &Options) -> Repository {
        let (Survey { found: all, errors }, mut repository) =
            (Survey::of(paths, options), Repository::default());
        for (name, error) in errors {
            let variant = Variant {
                profile: None,
                variables: None,
                servers: Vec::new(),
                deployment: Err(error),
            };
            repository.add(&name, "not read", vec![name.clone()], vec![variant]);
        }
        let clusters = clusters(&all, options);
        let environments = environments(&all, &clusters, options);
        let mut unused: BTreeSet<usize> = (0..environments.len()).collect();
        for group in applications(&all, options) {
            let mut found = Vec::new();
            // A container uses the cluster that its own file defines.
            let mut files = group.members.iter().map(|it| Path::new(&it.input.name));
            let shared = files.find(|file| clusters.iter().any(|it| it.path == *file));
            for index in nearest(shared.unwrap_or(&group.path), &environments) {
                let variants = variants(&group, &environments[index], options);
                let mut parts = variants
                    .iter()
                    .flat_map(|it| &it.deployment)
                    .flat_map(Deployment::applications);
                let uses_all_topics = |part: Deployment| {
                    let Some(used) = part.used_topics() else { return true };
                    let mut topics = part.files.iter().flat_map(|file| &file.content.topics);
                    topics.all(|topic| used.contains(&&*topic.name))
                };
                if parts.any(uses_all_topics) {
                    unused.remove(&index);
                }
                found.extend(variants);
            }
            let first = found.iter().flat_map(|variant| &variant.deployment).next();
            let kind = first.map_or("not read".into(), |it| it.files().swap_remove(0).1);
            let is_file = group.path == Path::new(&group.members[0].input.name);
            let name = if is_file {
                label(&group.members[0].input)
            } else {
                group.path.display().to_string()
            };
            repository.add(&name, &kind, group.labels(), found);
        }
        for environment in unused.into_iter().map(|index| &environments[index]) {
            if let Some(first) = environment.labels().first() {
                let variants = variants(&Group::default(), environment, options);
                repository.add(first, "with default clients", Vec::new(), variants);
            }
        }
        let files = |group: &Group| group.labels().join(", ");
        repository.clusters = clusters.iter().map(files).collect();
        let topics = all.iter().filter(|found| found.kind == ContentKind::Topics);
        repository.topic_files = topics.map(|found| label(&found.input)).collect();
        repository
    }

    fn add(&mut self, name: &str, kind: &str, files: Vec<String>, variants: Vec<Variant>) {
        let name = if name.is_empty() { "." } else { name };
        match self.applications.iter_mut().find(|other| other.name == name) {
            Some(same) => same.variants.extend(variants),
            None => self.applications.push(Application {
                name: name.into(),
                kind: kind.into(),
                files,
                variants,
            }),
        }
    }
}
