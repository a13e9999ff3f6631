//! Finds out what each file of a repository contributes, and which others it needs.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Component, Path, PathBuf};

use seedlog_config_files::{
    Cache, Content, ContentKind, Input, Scope, survey_cached, unread_variables,
};

use super::{
    Deployment, File, Options, ScanOptions, ScanProgress, Unread, from_syntax, input,
    is_source_file,
};
use crate::scenario::client::Client;
use crate::scenario::text::Error;

/// A file, or one container or cluster in it.
pub struct Found {
    pub input: Input,
    pub kind: ContentKind,
    /// The files that it may refer to: ConfigMaps, or the rest of a Terraform module.
    pub context: Vec<Input>,
    /// The settings of a cluster or of topics.
    pub files: Vec<File>,
}

impl Found {
    pub fn has_variables(&self) -> bool {
        matches!(self.kind, ContentKind::Variables { .. })
    }
}

/// A file that cannot be read.
pub struct Unreadable {
    pub error: Error,
    /// Its keys, if only their meaning is unknown.
    pub keys: Vec<Unread>,
}

impl Unreadable {
    /// Collects the unread keys of files that configure nothing.
    pub fn of(files: Vec<File>) -> Option<Unreadable> {
        let keys = Deployment::in_repository(files).expect("there is no value to reject").unread;
        Unreadable::of_keys(keys)
    }

    pub fn of_keys(keys: Vec<Unread>) -> Option<Unreadable> {
        let error = keys.iter().min_by_key(|key| !key.is_decisive())?.warning.clone();
        Some(Unreadable { error, keys })
    }
}

#[derive(Default)]
pub struct Survey {
    /// The Dockerfiles of brokers, whose variables are not read.
    pub images: Vec<Found>,
    pub found: Vec<Found>,
    pub unreadable: BTreeMap<String, Unreadable>,
}

/// Some files that are read together.
#[derive(Clone, Default)]
pub struct Group<'a> {
    /// The directory of an application, or else the first file.
    pub path: PathBuf,
    pub members: Vec<&'a Found>,
}

impl<'a> Group<'a> {
    pub fn of(found: &'a Found) -> Group<'a> {
        Group { path: found.input.name.clone().into(), members: vec![found] }
    }

    pub fn labels(&self) -> Vec<String> {
        self.members.iter().map(|found| label(&found.input)).collect()
    }

    pub fn read(&self, options: &Options, cache: &mut Cache) -> Result<Deployment, Error> {
        let inputs = self.members.iter().flat_map(|it| it.context.iter().chain([&it.input]));
        let deployment = Deployment::parse(merged(inputs), options, cache)?;
        deployment.expect_settings().map(|()| deployment)
    }
}

pub fn label(input: &Input) -> String {
    match &input.parts {
        Some(parts) => format!("{} ({})", input.name, parts.join(", ")),
        None => input.name.clone(),
    }
}

pub fn directory(input: &Input) -> &Path {
    Path::new(&input.name).parent().unwrap_or(Path::new(""))
}

pub fn file_name(path: impl AsRef<Path>) -> String {
    path.as_ref().file_name().unwrap_or_default().to_string_lossy().to_lowercase()
}

/// Resolves `.` and `..` without looking at the disk.
pub fn normalized(path: &Path) -> PathBuf {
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

fn contains(input: &Input, text: &str) -> bool {
    String::from_utf8_lossy(&input.bytes).contains(text)
}

/// Returns whether a file is worth parsing. Most JSON and YAML files of a repository are not.
fn may_be_relevant(Input { name, bytes, .. }: &Input) -> bool {
    const WORDS: &str = "kafka acks bootstrap broker producer consumer topic partition replica \
        offset commit idempot insync unclean isolation guarantee transaction linger flight poll \
        retention cleanup .ms group.i connect messaging spring quarkus micronaut application \
        appsettings microprofile values compose services apiversion image";
    if ![".json", ".yml", ".yaml", ".toml", ".txt"].iter().any(|end| name.ends_with(end)) {
        return true;
    }
    // This finds the words in UTF-16 and UTF-32 too.
    let base = name.rsplit('/').next().unwrap_or_default().as_bytes();
    let ascii = base.iter().chain(bytes.iter()).filter(|it| it.is_ascii_graphic());
    let text: String = ascii.map(|it| char::from(it.to_ascii_lowercase())).collect();
    WORDS.split(' ').any(|word| text.contains(word))
}

impl Survey {
    pub fn of(
        paths: &[PathBuf],
        options: &Options,
        scan: &ScanOptions,
        cache: &mut Cache,
        progress: &dyn Fn(ScanProgress),
    ) -> Survey {
        let mut directories: BTreeMap<Option<&Path>, Vec<&Path>> = BTreeMap::new();
        for path in paths.iter().filter(|path| !is_source_file(path)) {
            directories.entry(path.parent()).or_default().push(path);
        }
        let total = directories.values().map(Vec::len).sum();
        let mut done = 0;
        let mut survey = Survey::default();
        for paths in directories.values() {
            let paths = paths.iter().copied().inspect(|_| {
                done += 1;
                progress(ScanProgress { stage: "reading files", done, total });
            });
            for found in survey.directory(paths, scan, cache) {
                let name = found.input.name.clone();
                if let Err(error) = survey.add(found, options, cache) {
                    survey.reject(name, error);
                }
            }
        }
        survey
    }

    fn reject(&mut self, name: String, error: Error) {
        self.unreadable.insert(name, Unreadable { error, keys: Vec::new() });
    }

    fn reject_keys(&mut self, name: String, files: Vec<File>) {
        if let Some(file) = Unreadable::of(files) {
            self.unreadable.entry(name).or_insert(file);
        }
    }

    /// Tells plain files apart, and reads servers.
    fn add(&mut self, mut found: Found, options: &Options, cache: &mut Cache) -> Result<(), Error> {
        if matches!(found.kind, ContentKind::Plain | ContentKind::Cluster | ContentKind::Topics) {
            let inputs = merged(found.context.iter().chain([&found.input]));
            let deployment = Deployment::parse(inputs, options, cache)?;
            if deployment.configures_anything() {
                deployment.expect_settings()?;
            } else if found.kind == ContentKind::Plain || deployment.unread.is_empty() {
                self.reject_keys(found.input.name, deployment.files);
                return Ok(());
            }
            if found.kind == ContentKind::Plain && !deployment.files.iter().any(File::has_client) {
                let is_cluster = deployment.configures(&Scope::Broker);
                found.kind = if is_cluster { ContentKind::Cluster } else { ContentKind::Topics };
            }
            found.files = deployment.files;
        }
        self.found.push(found);
        Ok(())
    }

    fn directory<'p>(
        &mut self,
        paths: impl Iterator<Item = &'p Path>,
        scan: &ScanOptions,
        cache: &mut Cache,
    ) -> Vec<Found> {
        let mut all = Vec::new();
        let mut config_maps = ConfigMaps::default();
        let mut module = Vec::new();
        let mut module_kinds = Vec::new();
        for path in paths {
            let file = match scan.rendered.get(path) {
                Some(text) => {
                    let name = path.display().to_string();
                    Ok(Input { name, bytes: text.as_bytes().into(), parts: None })
                }
                None => input(path),
            };
            if file.as_ref().is_ok_and(|file| !may_be_relevant(file)) {
                continue;
            }
            let read = file.and_then(|file| {
                Ok((survey_cached(&file.name, &file.bytes, cache).map_err(from_syntax)?, file))
            });
            let Ok((contents, file)) =
                read.map_err(|error| self.reject(path.display().to_string(), error))
            else {
                continue;
            };
            if [".tf", ".tfvars"].iter().any(|end| file.name.to_lowercase().ends_with(end)) {
                module_kinds.extend(contents.into_iter().map(|content| content.kind));
                module.push(file);
                continue;
            }
            if contents.is_empty() {
                let content = unread_variables(&file.name, &file.bytes);
                let notes = File::new(content, BTreeSet::new(), Client::Java);
                if notes.content.roles.contains(&Scope::Broker) && !notes.content.notes.is_empty() {
                    let kind = ContentKind::Cluster;
                    self.images.push(Found {
                        input: file,
                        kind,
                        context: Vec::new(),
                        files: vec![notes],
                    });
                    continue;
                }
                self.reject_keys(file.name.clone(), vec![notes]);
            }
            config_maps.add(&file, cache);
            all.extend(contents.into_iter().map(|Content { kind, part }| {
                let input = Input { parts: part.map(|part| vec![part]), ..file.clone() };
                Found { input, kind, context: Vec::new(), files: Vec::new() }
            }));
        }
        for found in &mut all {
            found.context = config_maps.needed_by(&found.input);
        }
        if let Some(kind) =
            module_kinds.into_iter().max_by_key(|kind| *kind == ContentKind::Cluster)
        {
            all.extend(terraform(module, &kind));
        }
        all
    }
}

/// Returns a module once for each file of values that has to be named with `-var-file`.
fn terraform(files: Vec<Input>, kind: &ContentKind) -> Vec<Found> {
    let is_loaded = |file: &Input| {
        [".tf", ".auto.tfvars", "terraform.tfvars"].iter().any(|end| file.name.ends_with(end))
    };
    let (context, mut values): (Vec<Input>, Vec<Input>) = files.into_iter().partition(is_loaded);
    let main =
        context.iter().find(|it| contains(it, "kafka_topic\"") || contains(it, "\"aws_msk_"));
    if values.is_empty() {
        values.extend(main.or(context.first()).cloned());
    }
    values
        .into_iter()
        .map(|input| Found {
            input,
            kind: kind.clone(),
            context: context.clone(),
            files: Vec::new(),
        })
        .collect()
}

/// Returns some files once each, with all of their chosen parts.
pub fn merged<'a>(inputs: impl IntoIterator<Item = &'a Input>) -> Vec<Input> {
    let mut all: Vec<Input> = Vec::new();
    for input in inputs {
        match all.iter_mut().find(|other| other.name == input.name) {
            Some(same) => match (&mut same.parts, &input.parts) {
                (Some(parts), Some(more)) => parts.extend_from_slice(more),
                _ => same.parts = None,
            },
            None => all.push(input.clone()),
        }
    }
    all
}

/// The ConfigMaps of one directory.
#[derive(Default)]
struct ConfigMaps {
    /// The files that define each.
    definitions: BTreeMap<String, Vec<Input>>,
    /// Those that each file refers to, and does not define.
    missing: BTreeMap<String, BTreeSet<String>>,
}

impl ConfigMaps {
    fn add(&mut self, file: &Input, cache: &mut Cache) {
        if !contains(file, "ConfigMap") && !contains(file, "configMap") {
            return;
        }
        let names = cache.config_maps(file);
        self.missing.insert(file.name.clone(), names.missing);
        for name in names.defined {
            let definition = Input { parts: Some(Vec::new()), ..file.clone() };
            self.definitions.entry(name).or_default().push(definition);
        }
    }

    /// Returns the files that define what a file lacks. Two suffice to show an ambiguous name.
    fn needed_by(&self, file: &Input) -> Vec<Input> {
        let names = self.missing.get(&file.name).into_iter().flatten();
        let definitions = names.filter_map(|name| self.definitions.get(name));
        definitions.flat_map(|files| files.iter().take(2).cloned()).collect()
    }
}
