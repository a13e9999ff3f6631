//! Finds out what each file of a repository contributes, and which others it needs.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use seedlog_config_files::{Content, ContentKind, Input, Scope, survey};

use super::{Deployment, Options, from_syntax, input};
use crate::scenario::text::Error;

/// A file, or one container or cluster in it.
pub struct Found {
    pub input: Input,
    pub kind: ContentKind,
    /// The files that it may refer to: ConfigMaps, or the rest of a Terraform module.
    pub context: Vec<Input>,
}

impl Found {
    pub fn has_variables(&self) -> bool {
        matches!(self.kind, ContentKind::Variables { .. })
    }
}

#[derive(Default)]
pub struct Survey {
    pub found: Vec<Found>,
    /// The files that cannot be read, by name.
    pub errors: BTreeMap<String, Error>,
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
    pub fn of(paths: &[PathBuf], options: &Options) -> Survey {
        let mut directories: BTreeMap<Option<&Path>, Vec<&Path>> = BTreeMap::new();
        paths.iter().for_each(|path| directories.entry(path.parent()).or_default().push(path));
        let mut survey = Survey::default();
        for paths in directories.values() {
            for found in survey.directory(paths) {
                let name = found.input.name.clone();
                match classified(found, options) {
                    Ok(found) => survey.found.extend(found),
                    Err(error) => drop(survey.errors.insert(name, error)),
                }
            }
        }
        survey
    }

    fn directory(&mut self, paths: &[&Path]) -> Vec<Found> {
        let (mut all, mut config_maps) = (Vec::new(), Vec::new());
        let (mut module, mut module_kinds) = (Vec::new(), Vec::new());
        for path in paths {
            let file = input(path);
            if file.as_ref().is_ok_and(|it| !may_be_relevant(it)) {
                continue;
            }
            let read = file
                .and_then(|file| Ok((survey(&file.name, &file.bytes).map_err(from_syntax)?, file)));
            let Ok((contents, file)) =
                read.map_err(|error| self.errors.insert(path.display().to_string(), error))
            else {
                continue;
            };
            if [".tf", ".tfvars"].iter().any(|end| file.name.to_lowercase().ends_with(end)) {
                module_kinds.extend(contents.into_iter().map(|content| content.kind));
                module.push(file);
                continue;
            }
            // A file inside a ConfigMap has no part, and would be merged into every application.
            if contents.iter().all(|it| it.part.is_some()) && contains(&file, "kind: ConfigMap") {
                config_maps.push(Input { parts: Some(Vec::new()), ..file.clone() });
            }
            all.extend(contents.into_iter().map(|Content { kind, part }| {
                let input = Input { parts: part.map(|part| vec![part]), ..file.clone() };
                Found { input, kind, context: Vec::new() }
            }));
        }
        for found in all.iter_mut().filter(|found| contains(&found.input, "configMap")) {
            found.context.clone_from(&config_maps);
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
        .map(|input| Found { input, kind: kind.clone(), context: context.clone() })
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

/// Tells plain files apart. Servers that cannot be read fail here, and not in every application.
fn classified(mut found: Found, options: &Options) -> Result<Option<Found>, Error> {
    if matches!(found.kind, ContentKind::Plain | ContentKind::Cluster | ContentKind::Topics) {
        let deployment =
            Deployment::parse(merged(found.context.iter().chain([&found.input])), options)?;
        if !deployment.configures_anything() && deployment.unread.is_empty() {
            return Ok(None);
        }
        deployment.expect_settings()?;
        if found.kind == ContentKind::Plain && !deployment.files.iter().any(|it| it.has_client()) {
            let is_cluster = deployment.configures(&Scope::Broker);
            found.kind = if is_cluster { ContentKind::Cluster } else { ContentKind::Topics };
        }
    }
    Ok(Some(found))
}
