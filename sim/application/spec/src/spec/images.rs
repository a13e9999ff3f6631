//! Combines the options of each container with its unpacked image.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use nix::sys::signal::Signal;
use seedlog_image::{Cache, Image, Progress, User};

use super::Test;
use super::container::{ContainerOptions, InvalidContainer, Volume, VolumeSource, parse_signal};

/// How a process or a setup job runs.
pub struct Deployment {
    pub name: String,
    pub image: Image,
    pub user: User,
    pub host_name: Option<String>,
    pub working_directory: PathBuf,
    /// A volume comes after those that contain it.
    pub volumes: Vec<Volume>,
    /// The paths that are volumes only because the image says so.
    pub assumed_volumes: Vec<PathBuf>,
    pub stop_signal: Signal,
    pub has_init: bool,
    /// The variables of the image and of `--env-file`.
    pub variables: BTreeMap<String, String>,
    /// It replaces that of the image.
    entrypoint: Option<Vec<String>>,
}

#[derive(Debug, thiserror::Error)]
pub enum ImageError {
    #[error("image {reference:?}: {source}")]
    Image { reference: String, source: seedlog_image::Error },
    #[error(transparent)]
    Options(#[from] InvalidContainer),
}

/// Splits a command that is one string, as Compose does. A shell would take the place of PID 1.
fn split(name: &str, words: &[String]) -> Result<Vec<String>, InvalidContainer> {
    let [only] = words else { return Ok(words.to_vec()) };
    shlex::split(only).ok_or_else(|| InvalidContainer::Quotes(name.into()))
}

impl Deployment {
    fn load(
        test: &Test,
        name: &str,
        options: &ContainerOptions,
        progress: Progress<'_>,
    ) -> Result<Deployment, ImageError> {
        let reference = options.image.as_deref().unwrap_or_default();
        let failure = |source| ImageError::Image { reference: reference.into(), source };
        let image =
            Cache::of_user().and_then(|cache| cache.load(reference, &test.directory, progress));
        let image = image.map_err(failure)?;
        let user =
            image.find_user(options.user.as_ref().unwrap_or(&image.user)).map_err(failure)?;
        let mut volumes = BTreeMap::new();
        for path in &image.volumes {
            let target = PathBuf::from("/").join(path);
            volumes.insert(target.clone(), Volume { source: VolumeSource::Anonymous, target });
        }
        let mut assumed_volumes = Vec::from_iter(volumes.keys().cloned());
        for given in &options.volume {
            let volume = Volume::parse(given)?;
            assumed_volumes.retain(|path| *path != volume.target);
            volumes.insert(volume.target.clone(), volume);
        }
        let signal = options.stop_signal.as_ref().or(image.stop_signal.as_ref());
        let mut variables = BTreeMap::from([("HOME".to_owned(), user.home.clone())]);
        variables.extend(image.variables.clone());
        variables.extend(test.all_file_variables.clone());
        let entrypoint =
            options.entrypoint.as_ref().map(|words| split(name, &words.0)).transpose()?;
        Ok(Deployment {
            name: name.into(),
            user,
            host_name: options.hostname.clone(),
            working_directory: image
                .working_directory
                .join(options.workdir.as_deref().unwrap_or("")),
            volumes: volumes.into_values().collect(),
            stop_signal: signal.map_or(Ok(Signal::SIGTERM), |text| parse_signal(text))?,
            assumed_volumes,
            has_init: options.init,
            variables,
            entrypoint,
            image,
        })
    }

    pub fn describe_signal(&self) -> Option<String> {
        let Deployment { name, stop_signal, .. } = self;
        (*stop_signal != Signal::SIGTERM).then(|| {
            format!("note: {name} gets its stop signal {stop_signal} where the report says SIGTERM")
        })
    }

    /// Returns the program and its arguments. `fill` replaces the placeholders in the user's words.
    pub fn words(
        &self,
        command: &[String],
        fill: impl Fn(&str) -> String,
    ) -> Result<Vec<String>, InvalidContainer> {
        let mut words = match &self.entrypoint {
            Some(given) => given.iter().map(|word| fill(word)).collect(),
            None if command.is_empty() => {
                [&self.image.entrypoint[..], &self.image.command].concat()
            }
            None => self.image.entrypoint.clone(),
        };
        let mut given = split(&self.name, command)?;
        // After `sh -c`, one string is a script.
        if given.len() > 1 && words.last().is_some_and(|last| last == "-c") {
            given = command.to_vec();
        }
        words.extend(given.iter().map(|word| fill(word)));
        if words.is_empty() {
            Err(InvalidContainer::NoCommand(self.name.clone()))
        } else {
            Ok(words)
        }
    }
}

impl Test {
    /// Returns each `VOLUME` that the user has not confirmed, such as `/data of billing`.
    pub fn assumed_volumes(&self) -> Vec<String> {
        let all = self.processes.iter().filter_map(|process| self.deployments.get(&process.name));
        let volumes = all.flat_map(|deployment| {
            let paths = deployment.assumed_volumes.iter();
            paths.map(|path| format!("{} of {}", path.display(), deployment.name))
        });
        volumes.collect()
    }

    /// Unpacks the images that are not in the cache.
    pub fn load_images(
        &self,
        show: &dyn Fn(&str),
        is_interrupted: &dyn Fn() -> bool,
    ) -> Result<BTreeMap<String, Arc<Deployment>>, ImageError> {
        let mut deployments = BTreeMap::new();
        for (name, options) in self.containers() {
            let show = |activity: &str| show(&format!("image of {name}: {activity}"));
            let progress = Progress::new(&show, is_interrupted);
            let deployment = Deployment::load(self, &name, &options, progress)?;
            deployments.insert(name, Arc::new(deployment));
        }
        Ok(deployments)
    }
}
