//! The placeholders and the environment variables that a trial passes to its commands.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, Mutex};

use seedlog::collections::CollectTree as _;
use seedlog_isolation::{Container, Network};

use super::{Hooks, ProcessError, Rotation, overlay, replace_file};
use crate::secrets::VARIABLE_PREFIX;
use crate::shell::{self, variable};
use crate::spec::{Deployment, Test, Transport};
use crate::start_cache::CachedStart;

/// The variables that get the address of the cluster. A more specific Spring property overrides a
/// general one, so all are set. The binders' `configuration` is missing because Spring Cloud Stream
/// refuses to start if it has `bootstrap.servers`.
const BOOTSTRAP_VARIABLES: &[&str] = &[
    "KAFKA_BOOTSTRAP_SERVERS",
    "QUARKUS_KAFKA_STREAMS_BOOTSTRAP_SERVERS",
    "SPRING_KAFKA_BOOTSTRAP_SERVERS",
    "SPRING_KAFKA_PRODUCER_BOOTSTRAP_SERVERS",
    "SPRING_KAFKA_CONSUMER_BOOTSTRAP_SERVERS",
    "SPRING_KAFKA_ADMIN_BOOTSTRAP_SERVERS",
    "SPRING_KAFKA_STREAMS_BOOTSTRAP_SERVERS",
    "SPRING_KAFKA_PROPERTIES_BOOTSTRAP_SERVERS",
    "SPRING_KAFKA_PRODUCER_PROPERTIES_BOOTSTRAP_SERVERS",
    "SPRING_KAFKA_CONSUMER_PROPERTIES_BOOTSTRAP_SERVERS",
    "SPRING_KAFKA_ADMIN_PROPERTIES_BOOTSTRAP_SERVERS",
    "SPRING_KAFKA_STREAMS_PROPERTIES_BOOTSTRAP_SERVERS",
    "SPRING_CLOUD_STREAM_KAFKA_BINDER_BROKERS",
    "SPRING_CLOUD_STREAM_KAFKA_BINDER_PRODUCERPROPERTIES_BOOTSTRAP_SERVERS",
    "SPRING_CLOUD_STREAM_KAFKA_BINDER_CONSUMERPROPERTIES_BOOTSTRAP_SERVERS",
    "SPRING_CLOUD_STREAM_KAFKA_STREAMS_BINDER_BROKERS",
    "SPRING_CLOUD_STREAM_KAFKA_STREAMS_BINDER_PRODUCERPROPERTIES_BOOTSTRAP_SERVERS",
    "SPRING_CLOUD_STREAM_KAFKA_STREAMS_BINDER_CONSUMERPROPERTIES_BOOTSTRAP_SERVERS",
];

/// Names that services often choose. They get one broker, because not all services split a list.
const BROKER_VARIABLES: &[&str] = &[
    "BOOTSTRAP_SERVERS",
    "KAFKA_ADDR",
    "KAFKA_BOOTSTRAP_SERVER",
    "KAFKA_BROKER",
    "KAFKA_BROKERS",
    "KAFKA_BROKER_LIST",
    "KAFKA_BROKER_URL",
    "KAFKA_HOSTS",
    "KAFKA_SERVER",
    "KAFKA_SERVERS",
    "Kafka__BootstrapServers",
];
pub(super) const REGISTRY_VARIABLES: &[&str] = &[
    "SCHEMA_REGISTRY_URL",
    "KAFKA_SCHEMA_REGISTRY_URL",
    "MP_MESSAGING_CONNECTOR_SMALLRYE_KAFKA_SCHEMA_REGISTRY_URL",
    "QUARKUS_KAFKA_STREAMS_SCHEMA_REGISTRY_URL",
    "SPRING_KAFKA_PROPERTIES_SCHEMA_REGISTRY_URL",
    "SPRING_KAFKA_PRODUCER_PROPERTIES_SCHEMA_REGISTRY_URL",
    "SPRING_KAFKA_CONSUMER_PROPERTIES_SCHEMA_REGISTRY_URL",
    "SPRING_KAFKA_STREAMS_PROPERTIES_SCHEMA_REGISTRY_URL",
    "SPRING_CLOUD_STREAM_KAFKA_BINDER_CONFIGURATION_SCHEMA_REGISTRY_URL",
    "SPRING_CLOUD_STREAM_KAFKA_BINDER_PRODUCERPROPERTIES_SCHEMA_REGISTRY_URL",
    "SPRING_CLOUD_STREAM_KAFKA_BINDER_CONSUMERPROPERTIES_SCHEMA_REGISTRY_URL",
    "SPRING_CLOUD_STREAM_KAFKA_STREAMS_BINDER_CONFIGURATION_SCHEMA_REGISTRY_URL",
];
/// They override a port that the application has in its configuration.
const PORT_OVERRIDES: &[&str] = &["SERVER_PORT", "QUARKUS_HTTP_PORT"];
/// A private network cannot reach these proxies, and they would hide the names of the servers.
const PROXY_VARIABLES: &[&str] = &["http_proxy", "https_proxy", "all_proxy", "grpc_proxy"];

/// The container of one command.
#[derive(Clone)]
pub struct InImage {
    pub deployment: Arc<Deployment>,
    pub container: Container,
}

/// What a command learns about its trial. It has passwords, so it does not implement `Debug`.
#[derive(Clone, Default)]
pub struct Parameters {
    pub clock: seedlog_clock::Clock,
    /// The variables of `--env-file`.
    pub file_variables: BTreeMap<String, String>,
    /// It is `None` only with `--no-isolation`.
    pub network: Option<Arc<Network>>,
    /// It stands for `/`, and has the working directories.
    pub working_copy: Option<PathBuf>,
    pub image: Option<InImage>,
    pub cached_start: Option<CachedStart>,
    pub hooks: Hooks,
    /// The placeholders and the variables for TLS.
    pub trust: seedlog_logins::Trust,
    /// `{bootstrap}`.
    pub bootstrap: String,
    /// `{registry}`.
    pub registry: String,
    /// `{http-port}`, which the application and `--send-command` have.
    pub http_port: Option<u16>,
    /// The instances behind that port of a script.
    pub rotation: Arc<Mutex<Rotation>>,
    /// The placeholders of the stores and the services.
    pub dependencies: BTreeMap<String, String>,
    /// The assignments of `--env`, with their placeholders.
    pub variables: Vec<String>,
    /// Whether it starts its own servers, so that no variable may name those of the trial.
    pub has_own_servers: bool,
    /// The file that it reads as its standard input.
    pub stdin: Option<PathBuf>,
    /// `{dir}`.
    pub directory: PathBuf,
    /// `{inputs}`.
    pub inputs: PathBuf,
    /// The trial's temporary directory. It exists, and is not inside `{dir}`.
    pub temporary: PathBuf,
    /// `{instance}`, which only the application has.
    pub instance: Option<usize>,
}

impl Parameters {
    fn broker(&self) -> &str {
        self.bootstrap.split(',').next().unwrap_or_default()
    }

    /// Returns where a command runs whose working directory is given.
    pub fn working_directory(&self, directory: &Path) -> PathBuf {
        overlay::in_copy(self.working_copy.as_ref(), directory)
    }

    fn fill(&self, text: &str) -> String {
        shell::fill(text, false, &|name| self.value_of(name))
    }

    /// Writes the files of `--template` to `{dir}`.
    pub fn render_templates(&self, test: &Test) -> Result<(), ProcessError> {
        for template in &test.templates {
            let draft = self.temporary.join("draft");
            let path = self.directory.join(&template.name);
            replace_file(&path, &draft, self.fill(&template.text).as_bytes())?;
        }
        Ok(())
    }

    /// Returns the value of the placeholder with this name.
    pub(super) fn value_of(&self, name: &str) -> Option<String> {
        match name {
            "bootstrap" => Some(self.bootstrap.clone()),
            "broker" => Some(self.broker().into()),
            "broker-host" => Some(self.broker().rsplit_once(':')?.0.into()),
            "broker-port" => Some(self.broker().rsplit_once(':')?.1.into()),
            "registry" => Some(self.registry.clone()),
            "http-port" => self.http_port.map(|port| port.to_string()),
            "dir" => Some(self.directory.display().to_string()),
            "inputs" => Some(self.inputs.display().to_string()),
            "instance" => self.instance.map(|number| number.to_string()),
            // An older replay file may have a variable in place of a text such as `{auth}/token`.
            _ if name.contains(VARIABLE_PREFIX) => {
                Some(shell::fill(&variable(name)?, false, &|name| {
                    self.dependencies.get(name).cloned()
                }))
            }
            _ => {
                let known = self.dependencies.get(name).or(self.trust.placeholders.get(name));
                let in_file = || self.file_variables.get(name.strip_prefix("env:")?);
                known.or_else(in_file).cloned().or_else(|| variable(name))
            }
        }
    }

    /// Returns the variables that a command has without the test. A container has none of the host.
    fn inherited(&self) -> BTreeMap<String, String> {
        if let Some(image) = &self.image {
            return image.deployment.variables.clone();
        }
        let text = |value: OsString| value.to_string_lossy().into_owned();
        std::env::vars_os().map(|(name, value)| (text(name), text(value))).collect_tree()
    }

    /// Sets the usual variables to the addresses of the trial.
    fn export_addresses(&self, command: &mut Command, test: &Test) {
        let inherited = self.inherited();
        let aliases = inherited.keys().filter(|name| is_spring_alias(name));
        command.envs(aliases.map(|name| (name, &self.bootstrap)));
        let mut set = |names: &[&str], value: &str| {
            command.envs(names.iter().map(|name| (name, value)));
        };
        set(BOOTSTRAP_VARIABLES, &self.bootstrap);
        set(BROKER_VARIABLES, self.broker());
        // Without a schema for the built-in registry, one that the user has named stays in use.
        if test.spec.has_schema()
            || test.spec.step.iter().any(|step| step.has_schema())
            || REGISTRY_VARIABLES.iter().all(|name| !inherited.contains_key(*name))
        {
            set(REGISTRY_VARIABLES, &self.registry);
        }
        let needs_port = test.transport != Transport::Kafka
            || test.liveness.as_ref().is_some_and(|probe| probe.port.is_none());
        if let Some(port) = self.http_port.filter(|_| needs_port) {
            set(&["PORT"], &port.to_string());
            // Isolated processes may call each other at their configured ports.
            if self.network.is_none() || test.processes.len() == 1 {
                set(PORT_OVERRIDES, &port.to_string());
            }
        }
        if !test.spec.http.is_empty() || test.spec.s3 {
            let names = ["no_proxy", "NO_PROXY"];
            let hosts = names
                .iter()
                .flat_map(|name| inherited.get(*name).cloned())
                .chain(["127.0.0.1".into()]);
            set(&names, &hosts.collect::<Vec<String>>().join(","));
        }
        // The first store wins a variable that several have.
        for variable in test.products().rev().flat_map(|product| product.variables) {
            set(variable.names, &self.fill(variable.value));
        }
    }

    /// Sets the environment of a command.
    pub(super) fn export(&self, command: &mut Command, test: &Test) -> Result<(), ProcessError> {
        let inherited = self.inherited();
        if self.image.is_none() {
            command.envs(&self.file_variables).env("TMPDIR", &self.temporary);
        }
        if !self.has_own_servers {
            self.export_addresses(command, test);
        }
        for name in test.products().flat_map(|product| product.removed_variables) {
            command.env_remove(name);
        }
        for name in PROXY_VARIABLES.iter().filter(|_| self.network.is_some()) {
            command.env_remove(name).env_remove(name.to_uppercase());
        }
        command.envs(self.trust.variables_over(&inherited));
        command.env("SEEDLOG_DIR", &self.directory).env("SEEDLOG_INPUTS", &self.inputs);
        if let Some(number) = self.instance {
            command.env("SEEDLOG_INSTANCE", number.to_string());
        }
        let java_options = self.java_options(&inherited)?;
        command.env("JAVA_TOOL_OPTIONS", &java_options);
        for (name, value) in self.variables.iter().filter_map(|it| it.split_once('=')) {
            let mut text = OsString::new();
            if name == "JAVA_TOOL_OPTIONS" {
                text.push(format!("{java_options} "));
            }
            text.push(self.fill(value));
            command.env(name, text);
        }
        if let Some(start) = &self.cached_start {
            let own = self.variable_of(command, "NODE_OPTIONS");
            command.envs(start.variables(&own.unwrap_or_default()));
        }
        self.export_hooks(command)
    }

    /// Returns the value of a variable that a command would get.
    pub(super) fn variable_of(&self, command: &Command, name: &str) -> Option<String> {
        let given = command.get_envs().find(|(other, _)| *other == name);
        let given = given.and_then(|(_, value)| Some(value?.to_string_lossy().into_owned()));
        given.or_else(|| self.inherited().remove(name))
    }

    fn java_options(&self, inherited: &BTreeMap<String, String>) -> Result<String, ProcessError> {
        let mut options = Vec::new();
        if self.image.is_none() {
            options.push(format!("-Djava.io.tmpdir={}", self.java_directory()?));
        }
        options.push("-XX:TieredStopAtLevel=1".into());
        options.extend(self.cached_start.as_ref().and_then(|start| start.java_options(java_path)));
        // The last occurrence of an option wins.
        options.extend(inherited.get("JAVA_TOOL_OPTIONS").cloned());
        Ok(options.join(" "))
    }

    /// Creates the temporary directory of a JVM, and returns its quoted path. Each instance has its
    /// own, because the default `state.dir` of Kafka Streams is in it.
    fn java_directory(&self) -> Result<String, ProcessError> {
        let mut directory = self.temporary.clone();
        if let Some(number) = self.instance {
            directory.push(format!("instance-{number}"));
            std::fs::create_dir_all(&directory).map_err(|error| ProcessError::Directory {
                path: directory.clone(),
                source: error,
            })?;
        }
        Ok(java_path(&directory))
    }
}

/// Quotes a path for `JAVA_TOOL_OPTIONS`.
pub(super) fn java_path(path: &Path) -> String {
    let path = path.display().to_string();
    if path.contains(|it: char| it.is_whitespace() || it == '"' || it == '\'') {
        return format!("\"{}\"", path.replace('"', "\"'\"'\""));
    }
    path
}

/// Returns the variables that get an address of the trial.
pub fn preset_variables(test: &Test) -> Vec<&'static str> {
    let mut names = [BOOTSTRAP_VARIABLES, BROKER_VARIABLES, REGISTRY_VARIABLES].concat();
    let of_stores = test.products().flat_map(|product| product.variables);
    names.extend(of_stores.flat_map(|variable| variable.names));
    names
}

/// Returns whether Spring binds a variable to the same property as one of [`BOOTSTRAP_VARIABLES`],
/// as it does with `SPRING_KAFKA_BOOTSTRAPSERVERS`.
fn is_spring_alias(name: &str) -> bool {
    let letters = |name: &str| name.replace(|it: char| !it.is_alphabetic(), "").to_uppercase();
    let name = letters(name);
    name.starts_with("SPRING") && BOOTSTRAP_VARIABLES.iter().any(|it| letters(it) == name)
}
