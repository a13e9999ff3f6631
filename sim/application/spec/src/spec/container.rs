//! The options that run a process or a setup job in an image.

use std::collections::BTreeMap;
use std::fmt::{self, Display, Formatter};
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use nix::sys::signal::Signal;
use schemars::JsonSchema;
use seedlog::collections::CollectTree as _;
use serde::{Deserialize, Serialize};

use super::format::make_absolute;
use super::name::is_name;
use super::upgrade::Words;
use super::{Spec, Test, one_or_many};
use crate::secrets::{Secret, in_document};

const MAX_GRACE_PERIOD: Duration = Duration::from_hours(24);
const MAX_SECRET_BYTES: u64 = 1 << 20;

/// They have the meanings of the options of `docker run`. Only `grace_period` needs no image.
#[derive(Args, Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, rename_all = "kebab-case")]
#[non_exhaustive]
pub struct ContainerOptions {
    /// Run the application in an image: an OCI layout, the archive of `docker save`, or a name that
    /// Docker or Podman has. A command replaces the image's CMD.
    #[arg(long, value_name = "ARCHIVE|NAME")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
    /// Replace the image's ENTRYPOINT, and drop its CMD.
    #[arg(long, value_name = "COMMAND")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub entrypoint: Option<Words>,
    /// Replace the image's USER.
    #[arg(long, value_name = "USER[:GROUP]")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// Replace the image's WORKDIR.
    #[arg(long, value_name = "PATH")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub workdir: Option<String>,
    /// The host name, such as `billing-{instance}` for a StatefulSet [default: new at each start].
    #[arg(long, value_name = "TEMPLATE")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hostname: Option<String>,
    /// A directory that outlasts a restart: `/data` for each instance, `NAME:/data` for all, or
    /// `./config:/etc/app` for a copy of your files. Can be repeated.
    #[arg(long, value_name = "[SOURCE:]PATH")]
    #[serde(deserialize_with = "one_or_many", skip_serializing_if = "Vec::is_empty")]
    pub volume: Vec<String>,
    /// Replace the image's STOPSIGNAL.
    #[arg(long, value_name = "SIGNAL")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stop_signal: Option<String>,
    /// Let the stop signal end a program that has no handler for it, as `docker run --init` does.
    #[arg(long)]
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub init: bool,
    /// The time between SIGTERM and SIGKILL, as in `terminationGracePeriodSeconds` or
    /// `stop_grace_period` [default: 30s in a deploy].
    #[arg(long, value_name = "TIME")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub grace_period: Option<String>,
}

/// A job that runs once before the trials, such as a migration. These tables replace the command in
/// `setup`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "test.setup")]
pub struct SetupJob {
    /// What messages call it.
    pub name: String,
    /// The command of the job.
    #[serde(default, deserialize_with = "one_or_many", skip_serializing_if = "Vec::is_empty")]
    pub command: Vec<String>,
    /// Its own environment variables, as `NAME=TEMPLATE`.
    #[serde(default, deserialize_with = "one_or_many", skip_serializing_if = "Vec::is_empty")]
    pub env: Vec<String>,
    #[serde(flatten)]
    #[schemars(skip)]
    pub container: ContainerOptions,
}

#[derive(Debug, thiserror::Error)]
pub enum InvalidContainer {
    #[error("{0}: entrypoint, user, workdir, hostname, volume, stop-signal and init need an image")]
    NoImage(String),
    #[error("setup {0:?}: a table needs an image, and a name that no process or other job has")]
    Job(String),
    #[error("image: every process has its own; change that in its [[test.process]] table")]
    UnusedImage,
    #[error("volume {0:?}: write it as /PATH, NAME:/PATH or ./FILE:/PATH")]
    Volume(String),
    #[error("stop-signal: {0:?} is not a signal such as SIGTERM")]
    Signal(String),
    #[error("grace-period: {0:?} is not a time of at most 24h; write it like 10s or 1m30s")]
    GracePeriod(String),
    #[error("{0}: a quotation mark in its command is not closed")]
    Quotes(String),
    #[error("{0}: its image has neither an ENTRYPOINT nor a CMD; give it a command")]
    NoCommand(String),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum VolumeSource {
    /// Each instance has its own.
    Anonymous,
    Named(String),
    /// Each trial has a copy.
    Files(PathBuf),
}

#[derive(Clone, Debug)]
pub struct Volume {
    pub source: VolumeSource,
    pub target: PathBuf,
}

impl Display for Volume {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match &self.source {
            VolumeSource::Anonymous => {}
            VolumeSource::Named(name) => write!(f, "{name}:")?,
            VolumeSource::Files(path) => write!(f, "{}:", path.display())?,
        }
        write!(f, "{}", self.target.display())
    }
}

impl Volume {
    pub fn parse(given: &str) -> Result<Volume, InvalidContainer> {
        let invalid = || InvalidContainer::Volume(given.into());
        let text = given.strip_suffix(":ro").or(given.strip_suffix(":rw")).unwrap_or(given);
        let (source, target) = text.rsplit_once(':').unwrap_or(("", text));
        let source = match source {
            "" => VolumeSource::Anonymous,
            _ if source.starts_with(['.', '/']) => VolumeSource::Files(source.into()),
            _ if !source.contains('/') => VolumeSource::Named(source.into()),
            _ => return Err(invalid()),
        };
        let target = PathBuf::from(target);
        let is_valid = target.is_absolute() && target.file_name().is_some();
        is_valid.then_some(Volume { source, target }).ok_or_else(invalid)
    }
}

/// Reads `SIGTERM`, `TERM` or `15`.
pub fn parse_signal(text: &str) -> Result<Signal, InvalidContainer> {
    let name = format!("SIG{}", text.to_uppercase().trim_start_matches("SIG"));
    let signal = text.parse::<i32>().map_or_else(|_| name.parse(), Signal::try_from);
    signal.map_err(|_| InvalidContainer::Signal(text.into()))
}

fn parse_grace_period(text: &str) -> Result<Duration, InvalidContainer> {
    let period = humantime::parse_duration(text).ok().filter(|time| *time <= MAX_GRACE_PERIOD);
    period.ok_or_else(|| InvalidContainer::GracePeriod(text.into()))
}

/// Names an application after its image, as `billing` for `shop/billing:2` or `billing.tar`.
pub fn name_of_image(reference: &str) -> String {
    let last = reference.trim_end_matches('/').rsplit('/').next().unwrap_or_default();
    last.split([':', '@', '.']).next().filter(|name| is_name(name)).unwrap_or("app").into()
}

impl ContainerOptions {
    /// Returns these options, with those of `defaults` where they have none.
    pub(super) fn over(self, defaults: ContainerOptions) -> ContainerOptions {
        ContainerOptions {
            image: self.image.or(defaults.image),
            entrypoint: self.entrypoint.or(defaults.entrypoint),
            user: self.user.or(defaults.user),
            workdir: self.workdir.or(defaults.workdir),
            hostname: self.hostname.or(defaults.hostname),
            volume: [defaults.volume, self.volume].concat(),
            stop_signal: self.stop_signal.or(defaults.stop_signal),
            init: self.init || defaults.init,
            grace_period: self.grace_period.or(defaults.grace_period),
        }
    }

    pub(super) fn make_paths_absolute(&mut self) {
        let path =
            self.image.as_mut().filter(|image| seedlog_image::is_path(image, Path::new(".")));
        let volumes = self.volume.iter_mut().filter(|volume| volume.starts_with('.'));
        path.into_iter().chain(volumes).for_each(make_absolute);
    }

    fn needs_image(&self) -> bool {
        ContainerOptions { grace_period: None, ..self.clone() } != ContainerOptions::default()
    }

    fn check(&self, name: &str) -> Result<(), InvalidContainer> {
        if self.image.is_none() && self.needs_image() {
            return Err(InvalidContainer::NoImage(name.into()));
        }
        self.volume.iter().try_for_each(|volume| Volume::parse(volume).map(drop))?;
        self.stop_signal.iter().try_for_each(|signal| parse_signal(signal).map(drop))
    }
}

impl Spec {
    pub(super) fn container_of(&self, process: &str) -> ContainerOptions {
        self.containers.get(process).cloned().unwrap_or_default().over(self.container.clone())
    }

    pub fn has_images(&self) -> bool {
        self.container.image.is_some()
            || self.containers.values().any(ContainerOptions::needs_image)
            || !self.setup_jobs.is_empty()
    }

    pub const fn has_setup(&self) -> bool {
        self.setup.is_some() || !self.setup_jobs.is_empty()
    }
}

impl Test {
    /// Returns the options of each process and each setup job that has an image.
    pub fn containers(&self) -> BTreeMap<String, ContainerOptions> {
        let names = self.processes.iter().map(|process| &process.name);
        let processes = names.map(|name| (name.clone(), self.spec.container_of(name)));
        let jobs = self.spec.setup_jobs.iter();
        let all = processes.chain(jobs.map(|job| (job.name.clone(), job.container.clone())));
        all.filter(|(_, options)| options.needs_image()).collect_tree()
    }

    /// Returns the time between SIGTERM and SIGKILL, if the user has stated it.
    pub fn grace_period(&self, process: &str) -> Option<Duration> {
        parse_grace_period(&self.spec.container_of(process).grace_period?).ok()
    }

    /// Returns the content of the files that are mounted where Compose puts secrets.
    pub(super) fn mounted_secrets(&self) -> Vec<Secret> {
        let mut secrets = Vec::new();
        let volumes = self.containers().into_values().flat_map(|options| options.volume);
        for Volume { source, target } in volumes.flat_map(|given| Volume::parse(&given)) {
            let VolumeSource::Files(file) = source else { continue };
            let path = self.directory.join(file);
            if target.starts_with("/run/secrets")
                && path.metadata().is_ok_and(|file| file.is_file() && file.len() < MAX_SECRET_BYTES)
                && let Ok(text) = std::fs::read_to_string(path)
            {
                secrets.extend(in_document(&text));
                secrets.push(text.trim().into());
            }
        }
        secrets
    }

    pub(super) fn check_containers(&self) -> Result<(), InvalidContainer> {
        let Spec { container, containers, setup_jobs, .. } = &self.spec;
        for options in containers.values().chain([container]) {
            options.grace_period.as_deref().map(parse_grace_period).transpose()?;
        }
        let mut names = Vec::from_iter(self.processes.iter().map(|process| &process.name));
        let has_own = |name: &&String| containers.get(*name).is_some_and(|own| own.image.is_some());
        if container.image.is_some() && names.iter().all(has_own) {
            return Err(InvalidContainer::UnusedImage);
        }
        for SetupJob { name, container, .. } in setup_jobs {
            if container.image.is_none() || !is_name(name) || names.contains(&name) {
                return Err(InvalidContainer::Job(name.clone()));
            }
            names.push(name);
        }
        self.containers().iter().try_for_each(|(name, options)| options.check(name))
    }
}
