//! What `docker compose config` prints. It has merged the files and filled in the variables.

use std::collections::{BTreeMap, BTreeSet};
use std::process::{Command, Stdio};

use seedlog_runner::ServerImage;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::text::inert;

const PROGRAMS: [&[&str]; 2] = [&["docker", "compose"], &["docker-compose"]];

#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ComposeError {
    #[error(
        "neither `docker compose` nor `docker-compose` is installed; install Compose 2 or later"
    )]
    NotInstalled,
    #[error("`docker compose config` failed: {0}; to choose a file, set COMPOSE_FILE")]
    Failed(String),
    #[error("cannot read the output of `docker compose config`: {0}; use Compose 2 or later")]
    Output(#[from] serde_json::Error),
    #[error("there is no service {name:?}; choose from {known}")]
    UnknownService { name: String, known: String },
    #[error("the test replaces {0} with its own server; choose only your application's services")]
    Infrastructure(String),
}

#[derive(Deserialize)]
pub struct Model {
    pub name: String,
    #[serde(default)]
    pub services: BTreeMap<String, Service>,
    #[serde(default)]
    pub secrets: BTreeMap<String, Secret>,
}

#[derive(Deserialize)]
pub struct Secret {
    /// It has none if it is from a variable or from the engine.
    pub file: Option<String>,
}

#[derive(Clone, Deserialize)]
pub struct SecretMount {
    pub source: String,
    pub target: Option<String>,
}

#[derive(Clone, Default, Deserialize)]
#[serde(default)]
pub struct Service {
    pub image: Option<String>,
    pub entrypoint: Option<Vec<String>>,
    pub command: Option<Vec<String>>,
    /// A variable without a value is not set.
    pub environment: BTreeMap<String, Option<String>>,
    pub user: Option<String>,
    pub working_dir: Option<String>,
    pub stop_signal: Option<String>,
    pub stop_grace_period: Option<String>,
    pub secrets: Vec<SecretMount>,
    pub init: bool,
    pub volumes: Vec<Volume>,
    pub depends_on: BTreeMap<String, Dependency>,
    container_name: Option<String>,
    pub hostname: Option<String>,
    networks: BTreeMap<String, Option<Attachment>>,
    scale: Option<u32>,
    #[serde(flatten)]
    pub other: BTreeMap<String, Value>,
}

#[derive(Clone, Default, Deserialize)]
#[serde(default)]
pub struct Volume {
    #[serde(rename = "type")]
    pub kind: String,
    pub source: String,
    pub target: String,
    pub read_only: bool,
}

#[derive(Clone, Default, Deserialize)]
#[serde(default)]
pub struct Dependency {
    pub condition: String,
}

#[derive(Clone, Default, Deserialize)]
#[serde(default)]
struct Attachment {
    aliases: Vec<String>,
}

impl Service {
    pub fn server_image(&self) -> Option<ServerImage> {
        ServerImage::of(self.image.as_ref()?)
    }

    /// Returns the names at which other services reach it.
    pub fn host_names<'a>(&'a self, name: &'a str) -> BTreeSet<&'a str> {
        let aliases = self.networks.values().flatten().flat_map(|network| &network.aliases);
        let others = aliases.chain(&self.container_name).chain(&self.hostname);
        others.map(String::as_str).chain([name]).collect()
    }

    /// Returns the values that may have the address of another service.
    pub fn texts(&self) -> impl Iterator<Item = &String> {
        let words = self.entrypoint.iter().chain(&self.command).flatten();
        words.chain(self.environment.values().flatten())
    }

    /// Returns the keys that no field has.
    pub fn other_keys(&self) -> impl Iterator<Item = String> {
        let deploy = self.other.get("deploy").and_then(Value::as_object).into_iter().flatten();
        let deploy = deploy.filter(|(key, value)| *key != "replicas" && **value != json!({}));
        let others = self.other.keys().filter(|key| *key != "deploy").cloned();
        others.chain(deploy.map(|(key, _)| format!("deploy.{key}")))
    }

    pub fn replicas(&self) -> Option<u32> {
        self.scale.or_else(|| self.other.get("deploy")?["replicas"].as_u64()?.try_into().ok())
    }
}

impl Model {
    /// Reads the project of the current directory, with all profiles. It needs no engine.
    pub fn read() -> Result<Model, ComposeError> {
        let run = |program: &[&str], arguments: &[&str]| {
            let mut command = Command::new(program[0]);
            command.args(&program[1..]).args(arguments).stdin(Stdio::null()).output().ok()
        };
        let works = |program: &&[&str]| {
            run(program, &["version"]).is_some_and(|output| output.status.success())
        };
        let program = PROGRAMS.into_iter().find(works).ok_or(ComposeError::NotInstalled)?;
        let output = run(program, &["--profile", "*", "config", "--format", "json"]);
        let output = output.ok_or(ComposeError::NotInstalled)?;
        if !output.status.success() {
            let errors = String::from_utf8_lossy(&output.stderr);
            let last = errors.lines().rfind(|line| !line.trim().is_empty());
            return Err(ComposeError::Failed(inert(last.unwrap_or("it gave no reason"))));
        }
        Ok(serde_json::from_slice(&output.stdout)?)
    }
}
