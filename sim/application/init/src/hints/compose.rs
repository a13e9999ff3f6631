//! Finds the application and its databases in Compose files.

use seedlog_dotenv::{Dialect, Expander};
use seedlog_text::{contains_any, is_listed, letters};
use serde_json::Value;

use crate::repository::{File, Repository};
use crate::syntax::{self, Filter, Settings, items, text_of};
use crate::text::shared_words;

struct Service<'a> {
    name: String,
    file: &'a File,
    definition: Value,
}

fn services(repository: &Repository) -> Vec<Service<'_>> {
    let mut services = Vec::new();
    let files = repository.with_extension("yml yaml");
    let mut files: Vec<&File> = files.filter(|file| file.text.contains("services:")).collect();
    files.sort_by_key(|file| [file.distance, file.name().len()]);
    for file in files {
        for document in syntax::documents(&file.text) {
            for (name, definition) in document["services"].as_object().into_iter().flatten() {
                services.push(Service { name: name.clone(), file, definition: definition.clone() });
            }
        }
    }
    services
}

impl Service<'_> {
    /// Rates the evidence that this is the application. 0 means none.
    fn likeness(&self, repository: &Repository) -> usize {
        let build = &self.definition["build"];
        let context = build.as_str().or(build["context"].as_str()).unwrap_or(".");
        let dockerfile = text_of(&build["dockerfile"]);
        let directory = repository.resolve(self.file, &format!("{context}/{dockerfile}/.."));
        let is_built_here = !build.is_null()
            && (repository.resolve(self.file, context) == repository.home
                || (!dockerfile.is_empty() && directory == repository.home));
        let has_name = repository.names.iter().any(|name| letters(name) == letters(&self.name))
            && !is_listed("kafka postgres mysql redis mongodb", &self.name);
        if !is_built_here && !has_name {
            return 0;
        }
        let text = format!("{} {dockerfile} {}", self.name, text_of(&self.definition["command"]));
        usize::from(is_built_here)
            + 2 * usize::from(has_name)
            + shared_words(&repository.names.join(" "), &text)
    }

    fn environment(&self, repository: &Repository, known: &Settings, filter: Filter) -> Settings {
        let mut settings = Settings::new();
        for entry in items(&self.definition["env_file"]) {
            let Some(path) = entry.as_str().or(entry["path"].as_str()) else { continue };
            for file in repository.referenced(self.file, path) {
                settings.extend(syntax::variables(&file.text, Dialect::Compose, known, filter));
            }
        }
        let mut own = syntax::flatten(&self.definition["environment"]);
        for line in items(&self.definition["environment"]).iter().filter_map(Value::as_str) {
            own.extend(line.split_once('=').map(|(name, text)| (name.into(), text.into())));
        }
        let mut expander = Expander::new(Dialect::Compose);
        for (name, text) in own {
            let value = expander.expand(&text, &|name| known.get(name).cloned().into());
            settings.insert(name, value.text);
        }
        settings
    }
}

/// Returns the variables of the application's service. `known` has the values of references.
pub fn environment(repository: &Repository, known: &Settings, filter: Filter) -> Settings {
    let services = services(repository);
    let possible = services.iter().rev().filter(|service| service.likeness(repository) > 0);
    let best = possible.max_by_key(|service| service.likeness(repository));
    best.map(|service| service.environment(repository, known, filter)).unwrap_or_default()
}

/// Returns the scripts that a database with one of these images runs first, in their order.
pub fn init_scripts<'a>(repository: &'a Repository, images: &str) -> Vec<&'a File> {
    let mut services = services(repository);
    services.retain(|service| contains_any(&text_of(&service.definition["image"]), images));
    let names = repository.names.join(" ");
    let best = services.iter().rev().max_by_key(|service| shared_words(&names, &service.name));
    let Some(service) = best else { return Vec::new() };
    let mut by_target = std::collections::BTreeMap::new();
    for volume in items(&service.definition["volumes"]) {
        let mut parts = volume.as_str().unwrap_or("").split(':');
        if let Some(source) = volume["source"].as_str().or(parts.next())
            && let Some(target) = volume["target"].as_str().or(parts.next())
            && target.starts_with("/docker-entrypoint-initdb.d")
        {
            for file in repository.referenced(service.file, source) {
                by_target.insert(format!("{target}/{}", file.name()), file);
            }
        }
    }
    by_target.into_values().collect()
}
