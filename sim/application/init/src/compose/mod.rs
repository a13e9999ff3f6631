//! Turns services of a Compose project into the processes, the setup and the servers of a test.
//!
//! Compose itself reads the files, and prints the `model`. The test has its own servers, and
//! some `values` must stay out of the test file.

mod model;
#[cfg(test)]
mod tests;
mod values;

use std::collections::BTreeSet;
use std::path::Path;

use seedlog_runner::ServerImage;

pub use self::model::{ComposeError, Model};
use self::model::{SecretMount, Volume};
pub use self::values::Values;
use crate::draft::{Draft, HOSTS, Table};
use crate::text::regex;

const COMPLETED: &str = "service_completed_successfully";
const INIT_DIRECTORY: &str = "/docker-entrypoint-initdb.d";
const SECRETS_DIRECTORY: &str = "/run/secrets";
const DEFAULT_GRACE_PERIOD: &str = "10s";
/// The keys of a service that have no effect on a test.
const HARMLESS_KEYS: [&str; 8] =
    ["build", "expose", "labels", "logging", "ports", "profiles", "pull_policy", "restart"];

/// The part of a Compose project that a test has.
pub struct Project {
    model: Model,
    chosen: Vec<String>,
    /// Each comes after those that it waits for.
    jobs: Vec<String>,
    /// The services that the chosen ones and the jobs need.
    needed: BTreeSet<String>,
    directory: Box<Path>,
}

fn process_name(service: &str) -> String {
    let name = service.replace('.', "-");
    if name.starts_with(|first: char| first.is_ascii_alphabetic()) {
        name
    } else {
        format!("app-{name}")
    }
}

/// The test splits a list of one word again.
fn command_words(words: &[String], values: &mut Values<'_>) -> Vec<String> {
    let words = Vec::from_iter(words.iter().map(|word| values.text_for("", word)));
    match &words[..] {
        [only] if !regex!(r"^[\w./-]+$").is_match(only) => {
            vec![format!("'{}'", only.replace('\'', r"'\''"))]
        }
        _ => words,
    }
}

impl Project {
    /// `directory` is that of the test file.
    pub fn new(model: Model, chosen: &[String], directory: &Path) -> Result<Project, ComposeError> {
        let mut project = Project {
            model,
            chosen: Vec::new(),
            jobs: Vec::new(),
            needed: BTreeSet::new(),
            directory: directory.into(),
        };
        for name in chosen {
            let Some(service) = project.model.services.get(name) else {
                let known = Vec::from_iter(project.model.services.keys().cloned()).join(", ");
                return Err(ComposeError::UnknownService { name: name.clone(), known });
            };
            if service.server_image().is_some() {
                return Err(ComposeError::Infrastructure(name.clone()));
            } else if !project.chosen.contains(name) {
                project.chosen.push(name.clone());
            }
        }
        chosen.iter().for_each(|name| project.visit(name));
        project.jobs.retain(|job| !chosen.contains(job));
        Ok(project)
    }

    fn visit(&mut self, name: &str) {
        let Some(service) = self.model.services.get(name).cloned() else { return };
        if !self.needed.insert(name.into()) {
            return;
        }
        for (other, dependency) in &service.depends_on {
            let is_job = dependency.condition == COMPLETED;
            if is_job || self.chosen.contains(other) {
                self.visit(other);
            } else {
                self.needed.insert(other.clone());
            }
            if is_job && self.model.services.contains_key(other) && !self.jobs.contains(other) {
                self.jobs.push(other.clone());
            }
        }
    }

    pub fn service_names(&self) -> impl Iterator<Item = &String> {
        self.model.services.keys()
    }

    fn running(&self) -> impl Iterator<Item = &String> {
        self.chosen.iter().chain(&self.jobs)
    }

    /// Returns what a service becomes. An unused store would keep the test from holding.
    fn role_of(&self, name: &String) -> Option<ServerImage> {
        let service = &self.model.services[name];
        let role = service.server_image().filter(|_| !self.jobs.contains(name))?;
        let hosts = service.host_names(name);
        let mut texts = self.running().flat_map(|running| self.model.services[running].texts());
        let is_mentioned = texts.any(|text| {
            let mut words =
                text.split(|next: char| !next.is_alphanumeric() && !"._-".contains(next));
            words.any(|word| hosts.contains(word))
        });
        (!role.is_store() || is_mentioned || self.needed.contains(name)).then_some(role)
    }

    /// Returns the keys of the stores, such as `postgres`.
    pub fn stores(&self) -> BTreeSet<&'static str> {
        let roles = self.model.services.keys().filter_map(|name| self.role_of(name));
        roles.filter(|role| role.is_store()).map(ServerImage::key).collect()
    }

    /// Returns the files and the directories from which a store loads its first data.
    pub fn initial_data(&self, store: &str) -> Vec<&Path> {
        let services = self.model.services.iter();
        let stores =
            services.filter(|(name, _)| self.role_of(name).map(ServerImage::key) == Some(store));
        let mut volumes = Vec::from_iter(stores.flat_map(|(_, service)| &service.volumes));
        volumes.retain(|volume| volume.kind == "bind" && volume.target.starts_with(INIT_DIRECTORY));
        volumes.sort_by_key(|volume| &volume.target);
        volumes.into_iter().map(|volume| Path::new(&volume.source)).collect()
    }

    fn relative(&self, path: &str) -> String {
        let inside = Path::new(path).strip_prefix(&self.directory);
        inside.map_or(path.into(), |rest| Path::new(".").join(rest).display().to_string())
    }

    /// Returns the value of `volume` for a mount, if the test can have it.
    fn volume(&self, Volume { kind, source, target, .. }: &Volume) -> Option<String> {
        let path = Path::new(source);
        match kind.as_str() {
            "volume" if source.is_empty() => Some(target.clone()),
            "volume" => Some(format!("{source}:{target}")),
            "bind" if path.is_file() || path.is_dir() => {
                Some(format!("{}:{target}", self.relative(source)))
            }
            // An engine creates a missing directory.
            "bind" if !path.exists() => {
                let name = regex!(r"\W+").replace_all(&self.relative(source), "-").into_owned();
                Some(format!("bind{name}:{target}"))
            }
            _ => None,
        }
    }

    /// Returns the value of `volume` for a secret. Reports hide only those in the usual directory.
    fn secret(&self, SecretMount { source, target }: &SecretMount) -> Option<String> {
        let file = self.model.secrets.get(source)?.file.as_ref()?;
        let target = Path::new(SECRETS_DIRECTORY).join(target.as_ref().unwrap_or(source));
        let is_usable = Path::new(file).is_file() && target.starts_with(SECRETS_DIRECTORY);
        is_usable.then(|| format!("{}:{}", self.relative(file), target.display()))
    }

    fn write_service(&self, draft: &mut Draft, name: &str, key: &str, values: &mut Values<'_>) {
        let service = &self.model.services[name];
        let mut table = Table::new(&format!("[[test.{key}]]"));
        table.set("name", process_name(name));
        let built = || format!("{}-{name}", self.model.name);
        let image = table.set("image", service.image.clone().unwrap_or_else(built));
        if service.other.contains_key("build") {
            image.comment(format!("After a change, run `docker compose build {name}`."));
        }
        let entrypoint =
            match service.entrypoint.as_deref().map(|words| command_words(words, values)) {
                Some(words) if words.is_empty() => table.set("entrypoint", ""),
                words => table.set_list("entrypoint", &words.unwrap_or_default()),
            };
        values.explain(entrypoint);
        let command = service.command.as_deref().unwrap_or_default();
        let command = table.set_list("command", &command_words(command, values));
        values.explain(command);
        table.set_list("hostname", service.hostname.as_slice());
        table.set_list("user", service.user.as_slice());
        table.set_list("workdir", service.working_dir.as_slice());
        table.set_list("stop-signal", service.stop_signal.as_slice());
        if key == "process" {
            match &service.stop_grace_period {
                Some(period) => table.set("grace-period", period.as_str()),
                None => table
                    .set("grace-period", DEFAULT_GRACE_PERIOD)
                    .comment("The default of Compose. That of Kubernetes is 30s."),
            };
        }
        if service.init {
            table.set("init", true);
        }
        if let Some(count @ 2..) = service.replicas().filter(|_| key == "process") {
            table.set("instances", count);
        }
        let mut volumes = Vec::from_iter(service.volumes.iter().filter_map(|one| self.volume(one)));
        volumes.extend(service.secrets.iter().filter_map(|mount| self.secret(mount)));
        table.set_list("volume", &volumes).comment("Each trial has its own copy.");
        draft.tables.push(table);
        let mut variables = Table::new(&format!("[test.{key}.env]"));
        for (name, value) in &service.environment {
            if let Some(value) = value {
                let line = variables.set(name, values.text_for(name, value));
                values.explain(line);
            }
        }
        if !service.environment.is_empty() {
            draft.tables.push(variables);
        }
    }

    /// Returns what the test does not have, with the reason.
    fn omissions(&self) -> Vec<String> {
        let mut all = Vec::new();
        for (name, service) in &self.model.services {
            let volumes = service.volumes.iter();
            if self.running().any(|running| running == name) {
                let keys =
                    service.other_keys().filter(|key| !HARMLESS_KEYS.contains(&key.as_str()));
                let read_only = volumes.clone().filter(|volume| volume.read_only);
                let read_only = read_only.map(|volume| format!("`ro` for {}", volume.target));
                let mounts = volumes.filter(|volume| self.volume(volume).is_none());
                let mounts = mounts.map(|volume| format!("the mount at {}", volume.target));
                let secrets = service.secrets.iter().filter(|mount| self.secret(mount).is_none());
                let secrets = secrets.map(|mount| format!("the secret {}", mount.source));
                let parts =
                    Vec::from_iter(keys.chain(mounts).chain(secrets).chain(read_only)).join(", ");
                all.extend((!parts.is_empty()).then(|| format!("of the service {name}: {parts}")));
            } else if let Some(role) = self.role_of(name) {
                let key = role.key();
                if !self.initial_data(key).is_empty() {
                    all.push(format!("the scripts of {name} that are not .sql files"));
                }
                all.push(format!(
                    "the image and settings of {name}; its name leads to the test's {key}"
                ));
            } else if self.needed.contains(name) {
                all.push(format!(
                    "the service {name}, which a tested one depends on; to run it, choose it too"
                ));
            } else {
                all.push(format!("the service {name}"));
            }
        }
        all
    }

    pub fn write(&self, draft: &mut Draft, values: &mut Values<'_>) {
        draft.omissions = self.omissions();
        self.jobs.iter().for_each(|name| self.write_service(draft, name, "setup", values));
        self.chosen.iter().for_each(|name| self.write_service(draft, name, "process", values));
        for (name, service) in &self.model.services {
            let own = self.chosen.contains(name).then(|| process_name(name));
            let Some(server) = own.or(self.role_of(name).map(|role| role.key().into())) else {
                continue;
            };
            for host in service.host_names(name) {
                draft.table(HOSTS).set(host, server.as_str());
            }
        }
    }
}
