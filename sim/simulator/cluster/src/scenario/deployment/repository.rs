//! Says what is judged in a repository: each application on a sound cluster, and each cluster
//! once, with sound clients.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use seedlog::collections::CompactSort as _;
use seedlog_config_files::{Cache, ContentKind, Origin, Scope};

use super::clusters::{self, Usage};
use super::code::{Code, Framework};
use super::survey::{Found, Group, Survey, Unreadable, label};
use super::unknown_format::client_setting;
use super::{
    Assumptions, Deployment, Development, Options, Place, Unread, UnreadKind, is_source_file,
    modules,
};
use crate::scenario::text::Error;

/// Which brokers and topics of a repository to judge.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct ScanOptions {
    /// The directories and files that the user named. Such a file is always judged.
    pub roots: Vec<PathBuf>,
    pub includes_development: bool,
    /// The text of the paths that are the output of a tool such as `helm template`.
    pub rendered: BTreeMap<PathBuf, String>,
    /// The Kustomize overlays that may change Kafka settings, and were not rendered.
    pub overlays: Vec<Place>,
    /// The files that were left out of the paths, because they are for development.
    pub development: Vec<Development>,
    /// The files that have no known format.
    pub other_files: Vec<PathBuf>,
    /// Recognizes the text of a report, which names settings without configuring a client.
    pub is_report: Option<fn(&str) -> bool>,
}

#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct ScanProgress {
    pub stage: &'static str,
    pub done: usize,
    pub total: usize,
}

/// What an [`Application`] stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Subject {
    /// Clients, on a sound cluster.
    Application,
    /// Brokers or topics, with sound clients.
    Cluster,
    NotRead,
}

/// The Kafka configuration in a directory.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Repository {
    /// This includes the files that cannot be read, and the clusters.
    pub applications: Vec<Application>,
    pub clusters: Vec<String>,
    pub topic_files: Vec<String>,
    pub development: Vec<Development>,
}

#[derive(Debug)]
#[non_exhaustive]
pub struct Application {
    pub name: String,
    /// Its framework or client, or why it is checked without one.
    pub kind: String,
    pub files: Vec<String>,
    pub variants: Vec<Variant>,
    pub subject: Subject,
    /// The keys of a file that is not read. If there are none, the file may affect any claim.
    pub unread: Vec<Unread>,
}

/// An application with one profile, or a cluster with one definition of its topics.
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

impl Variant {
    pub(super) fn of(deployment: Result<Deployment, Error>) -> Variant {
        Variant { profile: None, variables: None, servers: Vec::new(), deployment }
    }

    /// Returns the place that cannot be read.
    #[must_use]
    pub fn error_place(&self) -> Option<Place> {
        Some(Place::parse(&self.deployment.as_ref().err()?.place))
    }
}

impl Repository {
    /// Finds the Kafka configuration among some files, including that for development.
    #[must_use]
    pub fn read(paths: &[PathBuf], options: &Options) -> Repository {
        let scan = ScanOptions { includes_development: true, ..ScanOptions::default() };
        Repository::scan(paths, options, &scan, &|_| {})
    }

    /// Finds the Kafka configuration among some files.
    #[must_use]
    pub fn scan(
        paths: &[PathBuf],
        options: &Options,
        scan: &ScanOptions,
        progress: &dyn Fn(ScanProgress),
    ) -> Repository {
        Repository::scan_assuming(paths, options, scan, &mut Assumptions::default(), progress)
    }

    /// Like [`scan`](Self::scan). Applies the assumptions about code and about unread files. The
    /// others are for [`Deployment::assuming`].
    #[must_use]
    pub fn scan_assuming(
        paths: &[PathBuf],
        options: &Options,
        scan: &ScanOptions,
        assumptions: &mut Assumptions,
        progress: &dyn Fn(ScanProgress),
    ) -> Repository {
        let cache = &mut Cache::default();
        let Survey { found, unreadable, images } =
            Survey::of(paths, options, scan, cache, progress);
        progress(ScanProgress { stage: "reading source code", done: 0, total: 1 });
        let code = Code::read(paths, options, scan, assumptions);
        let mut repository = Repository::default();
        for (name, file) in unreadable.into_iter().filter(|(name, _)| !code.has_read(name)) {
            repository.add_unreadable(&name, file);
        }
        for (name, error) in code.unreadable.clone() {
            repository.add_unreadable(&name, Unreadable { error, keys: Vec::new() });
        }
        let servers = repository.judged_servers(&found, &images, scan);
        let mut groups = modules::applications(&found, options, cache);
        groups.retain(|group| group.is_module() || !code.has_read(&group.members[0].input.name));
        let mut frameworks = Vec::new();
        for (done, group) in (1..).zip(&groups) {
            progress(ScanProgress { stage: "reading applications", done, total: groups.len() });
            let variants = modules::variants(group, options, &code, cache);
            let mut read = variants.iter().flat_map(|variant| &variant.deployment);
            if let Some(framework) = read.find_map(|deployment| deployment.framework.clone()) {
                frameworks.push(framework);
            } else if repository.omits(group, &variants[0], &code, scan) {
                continue;
            }
            repository.add_application(group, variants);
        }
        frameworks.dedup();
        repository.add_code(&code, &frameworks, assumptions);
        repository.add_topics_and_overlays(&code, scan);
        let mut usage = Usage::default();
        let variants = repository.applications.iter().flat_map(|application| &application.variants);
        variants.flat_map(|variant| &variant.deployment).for_each(|clients| usage.add(clients));
        for group in servers {
            repository.add_servers(&group, &usage, options, cache);
        }
        let is_script = |path: &Path| path.extension().is_none_or(|it| it == "sh" || it == "bash");
        let unclaimed =
            paths.iter().filter(|path| is_script(path) || !is_source_file(path)).filter(|path| {
                let name = path.display().to_string();
                !code.has_read(&name) && found.iter().chain(&images).all(|it| it.input.name != name)
            });
        repository.add_unknown_formats(unclaimed.chain(&scan.other_files), scan);
        repository.settle_unread_files(assumptions);
        repository.development.extend(scan.development.iter().cloned());
        repository
    }

    /// Lists the files that configure a client, and from which nothing was read.
    fn add_unknown_formats<'a>(
        &mut self,
        paths: impl Iterator<Item = &'a PathBuf>,
        scan: &ScanOptions,
    ) {
        for path in paths.filter(|path| !scan.rendered.contains_key(*path)) {
            let name = path.display().to_string();
            let mut applications = self.applications.iter();
            let is_known = applications.any(|known| known.files.contains(&name))
                || self.development.iter().any(|known| known.place.file == name);
            let error = (!is_known).then(|| client_setting(path, scan)).flatten();
            let Some(error) = error else { continue };
            match Development::of_path(&name, scan) {
                Some(development) => self.development.push(development),
                None => self.add_unreadable(&name, Unreadable { error, keys: Vec::new() }),
            }
        }
    }

    fn add_topics_and_overlays(&mut self, code: &Code, scan: &ScanOptions) {
        let overlays = scan.overlays.iter().map(|Place { file, line }| {
            let origin = Origin::Line { file: file.as_str().into(), line: line.unwrap_or(1) };
            let problem = "this overlay may change Kafka settings, and was not applied";
            let fix = "install kustomize; if it fails or needs the network, check its output";
            let warning = Error::new(&origin, "", problem, fix);
            Unread::new(&origin, &Scope::Broker, "", warning, UnreadKind::Overlay)
        });
        let mut files: BTreeMap<String, Vec<Unread>> = BTreeMap::new();
        for unread in code.topics().chain(overlays) {
            let file = unread.place.as_ref().map(|place| place.file.clone());
            files.entry(file.unwrap_or_default()).or_default().push(unread);
        }
        for (name, keys) in files {
            let local =
                || Development::of_local_script(&name, scan).filter(|_| code.is_local(&name));
            if let Some(development) = Development::of_path(&name, scan).or_else(local) {
                self.development.push(development);
            } else if let Some(file) = Unreadable::of_keys(keys) {
                self.add_unreadable(&name, file);
            }
        }
    }

    /// Replaces the unread keys of the files that are not read with the values assumed for them.
    fn settle_unread_files(&mut self, assumptions: &mut Assumptions) {
        let mut assumed = Vec::new();
        self.applications.retain_mut(|file| {
            let count = file.unread.len();
            file.unread.retain(|unread| {
                let Some(values) = assumptions.settle(unread) else { return true };
                let place = unread.place.as_ref().expect("an assumption has a place");
                let deployment = Deployment::of_assumed(place, &values, None).transpose();
                assumed.extend(deployment.map(|deployment| (place.to_string(), deployment)));
                false
            });
            if file.unread.len() == count {
                return true;
            }
            let Some(rest) = Unreadable::of_keys(file.unread.clone()) else { return false };
            file.variants = vec![Variant::of(Err(rest.error))];
            true
        });
        for (name, deployment) in assumed {
            let has_client =
                deployment.as_ref().is_ok_and(|read| read.has_producer() || read.has_consumer());
            let subject = if has_client { Subject::Application } else { Subject::Cluster };
            self.entry(subject, &name, "assumed", Vec::new())
                .variants
                .push(Variant::of(deployment));
        }
    }

    fn add_unreadable(&mut self, name: &str, Unreadable { error, keys }: Unreadable) {
        let file = self.entry(Subject::NotRead, name, "not read", vec![name.into()]);
        file.variants.push(Variant::of(Err(error)));
        file.unread = keys;
    }

    /// Returns whether some files only supply a client in code, or are for development.
    fn omits(&mut self, group: &Group, variant: &Variant, code: &Code, scan: &ScanOptions) -> bool {
        let first = group.members[0];
        match &variant.deployment {
            Err(_) => {
                let mut files = group.members.iter().filter(|file| {
                    file.kind != ContentKind::Companion
                        && !matches!(file.kind, ContentKind::Variables { has_kafka: false, .. })
                });
                files.all(|file| code.has_read(&file.input.name))
            }
            Ok(worker) if modules::is_connect(worker) => {
                let mut brokers = self.development.iter();
                let context = brokers
                    .any(|broker| broker.place.file == first.input.name)
                    .then_some("it runs with a broker for development");
                (context.is_some() || first.has_variables())
                    && self.sets_aside(first, scan, context)
            }
            Ok(client) => modules::has_only_names(client) && code.may_read(&client.files),
        }
    }

    /// Returns whether a file is for development, and if so lists it.
    fn sets_aside(&mut self, found: &Found, scan: &ScanOptions, context: Option<&str>) -> bool {
        let Some(development) = Development::of(found, scan, context) else { return false };
        self.development.push(development);
        true
    }

    fn add_application(&mut self, group: &Group, variants: Vec<Variant>) {
        let first = variants.iter().flat_map(|variant| &variant.deployment).next();
        let kind =
            first.map_or("not read".into(), |deployment| deployment.files().swap_remove(0).1);
        let name = match group.is_module() {
            true => group.path.display().to_string(),
            false => label(&group.members[0].input),
        };
        self.entry(Subject::Application, &name, &kind, group.labels()).variants.extend(variants);
    }

    fn add_code(&mut self, code: &Code, frameworks: &[Framework], assumptions: &mut Assumptions) {
        for found in code.applications(frameworks, assumptions) {
            let mut files =
                Vec::from_iter(found.files.iter().flat_map(|file| file.content.names.clone()));
            files.compact_sort();
            files.dedup();
            let name = found.directory.display().to_string();
            let application = self.entry(Subject::Application, &name, &found.kind, files);
            application.variants.push(Variant::of(Deployment::in_repository(found.files)));
        }
    }

    /// Lists all clusters and topics, and returns those that are not for development.
    fn judged_servers<'a>(
        &mut self,
        all: &'a [Found],
        images: &'a [Found],
        scan: &ScanOptions,
    ) -> Vec<Group<'a>> {
        let mut clusters = clusters::clusters(all);
        let mut topics =
            Vec::from_iter(all.iter().filter(|found| found.kind == ContentKind::Topics));
        self.clusters = clusters.iter().map(|group| group.labels().join(", ")).collect();
        self.topic_files = topics.iter().map(|found| label(&found.input)).collect();
        clusters.retain(|group| !self.sets_aside(group.members[0], scan, None));
        let all_are_local = clusters.is_empty() && !self.development.is_empty();
        let context = all_are_local.then_some("all brokers of the repository are");
        topics.retain(|found| !self.sets_aside(found, scan, None));
        topics.extend(images.iter().filter(|image| !self.sets_aside(image, scan, context)));
        for found in
            topics.extract_if(.., |found| found.files.iter().all(|file| file.scopes.is_empty()))
        {
            if let Some(file) = Unreadable::of(found.files.clone()) {
                self.add_unreadable(&label(&found.input), file);
            }
        }
        clusters::with_topics(&clusters, &topics)
    }

    fn add_servers(&mut self, group: &Group, usage: &Usage, options: &Options, cache: &mut Cache) {
        let files = match group.members[..] {
            [only] => Ok(only.files.clone()),
            _ => group.read(options, cache).map(|deployment| deployment.files),
        };
        let servers = group.labels();
        let variant = Variant::of(files.and_then(|files| usage.apply(files)));
        let cluster = self.entry(Subject::Cluster, &servers[0], "with default clients", Vec::new());
        cluster.variants.push(Variant { servers, ..variant });
    }

    /// Returns the application with a name, and adds it if it is new.
    fn entry(
        &mut self,
        subject: Subject,
        name: &str,
        kind: &str,
        files: Vec<String>,
    ) -> &mut Application {
        let name = if name.is_empty() { "." } else { name };
        let all = &mut self.applications;
        let known = all.iter().position(|other| other.subject == subject && other.name == name);
        let index = known.unwrap_or(all.len());
        if known.is_none() {
            all.push(Application {
                name: name.into(),
                kind: kind.into(),
                files,
                variants: Vec::new(),
                subject,
                unread: Vec::new(),
            });
        }
        &mut all[index]
    }
}
