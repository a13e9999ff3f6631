//! The volumes and the writable layers of a trial's containers.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::SystemTime;
use std::{fs, io};

use seedlog::collections::CompactSort as _;
use seedlog_image::{copy_files, remove};
use seedlog_isolation::{Container, Mount};
use seedlog_judge::tokens::Finder;
use seedlog_logins::Trust;

use crate::diagnosis::Cause;
use crate::files::{self, Root};
use crate::history::Name;
use crate::process::{Group, InImage, Parameters, is_internal_file};
use crate::spec::{Deployment, Test, Volume, VolumeSource};
use crate::trial::error::Fatal;
use crate::trial::record::StoppedContainer;

/// The directory in `{dir}` that has the volumes, so that files in them can be outputs.
pub const VOLUMES: &str = "volumes";
/// Every container gets these from the test.
const SYSTEM_FILES: [&str; 3] = ["etc/hostname", "etc/hosts", "etc/resolv.conf"];

struct Started {
    /// The instance, or else the setup job.
    owner: Name,
    writable_layer: PathBuf,
    other_id: Arc<OnceLock<u32>>,
}

pub struct Containers<'a> {
    test: &'a Test,
    /// The directory of the trial.
    root: PathBuf,
    /// It has the writable layers, and is outside the directory that the containers see.
    directory: PathBuf,
    created: SystemTime,
    started: Vec<Started>,
    pub stopped: BTreeMap<Name, StoppedContainer>,
}

/// Returns a file name that differs for different paths.
fn flattened(path: &Path) -> String {
    path.to_string_lossy().replace('%', "%25").replace('_', "%5F").replace('/', "_")
}

impl<'a> Containers<'a> {
    pub fn new(test: &'a Test, parameters: &Parameters) -> Containers<'a> {
        // The setup may run again in the same directory.
        static CREATED: AtomicUsize = AtomicUsize::new(0);
        let root = parameters.directory.parent().expect("{dir} is in the trial's directory");
        let name = format!("containers-{}", CREATED.fetch_add(1, Ordering::Relaxed));
        Containers {
            test,
            root: root.into(),
            directory: root.with_extension(name),
            created: seedlog_scheduler::real_system_time(),
            started: Vec::new(),
            stopped: BTreeMap::new(),
        }
    }

    /// Returns the directory of a volume. A new one has the files that the image has there.
    fn volume(
        &self,
        deployment: &Deployment,
        Volume { source, target }: &Volume,
        parameters: &Parameters,
    ) -> io::Result<PathBuf> {
        let mut original = deployment.image.locate(target);
        let name = match source {
            VolumeSource::Anonymous => {
                let number = parameters.instance.unwrap_or(0);
                format!("{}-{number}/{}", deployment.name, &flattened(target)[1..])
            }
            VolumeSource::Named(name) => name.clone(),
            VolumeSource::Files(path) => {
                let path = self.test.directory.join(path).canonicalize()?;
                if original.as_ref().is_some_and(|covered| covered.is_dir() != path.is_dir()) {
                    return Err(io::Error::other("one side is a file, and the other a directory"));
                }
                format!("copies/{}", flattened(original.insert(path)))
            }
        };
        let path = parameters.directory.join(VOLUMES).join(&name);
        if !path.exists() {
            path.parent().map_or(Ok(()), fs::create_dir_all)?;
            let fixture =
                self.test.fixtures.directory.iter().map(|dir| dir.join(VOLUMES).join(&name));
            match fixture.chain(original).find(|original| original.exists()) {
                Some(original) => copy_files(&original, &path)?,
                None => fs::create_dir(&path)?,
            }
        }
        Ok(path)
    }

    fn mounts(
        &self,
        deployment: &Deployment,
        parameters: &Parameters,
    ) -> Result<Vec<Mount>, Fatal> {
        let mut mounts = Vec::new();
        for volume in &deployment.volumes {
            let source = self.volume(deployment, volume, parameters);
            let source =
                source.map_err(|source| Fatal::Volume { volume: volume.to_string(), source })?;
            mounts.push(Mount::new(source, &volume.target));
        }
        // The placeholders have paths in it.
        mounts.push(Mount::new(&self.root, &self.root));
        let cache = parameters.cached_start.iter().map(|start| &start.directory);
        mounts.extend(cache.map(|directory| Mount::new(directory, directory)));
        for template in &self.test.templates {
            let target = template.path.iter().map(|path| deployment.working_directory.join(path));
            mounts.extend(
                target.map(|target| Mount::new(parameters.directory.join(&template.name), target)),
            );
        }
        if let Some(bundle) = parameters.trust.bundle() {
            let targets =
                Trust::system_bundles().filter(|path| deployment.image.locate(path).is_some());
            mounts.extend(targets.map(|target| Mount::new(bundle, target)));
        }
        Ok(mounts)
    }

    /// Returns the container for a start of a process or a job, if that has an image.
    pub fn prepare(
        &mut self,
        name: &str,
        owner: &Name,
        parameters: &Parameters,
    ) -> Result<Option<InImage>, Fatal> {
        let Some(deployment) = self.test.deployments.get(name) else { return Ok(None) };
        let directory = &self.directory;
        let mut container = Container::default();
        container.image.clone_from(&deployment.image.root);
        container.scratch = directory.join(self.started.len().to_string());
        container.writable_layer = match self.test.ruled_out {
            Some(Cause::StateOutsideVolume) => {
                directory.join(format!("{name}-{}", parameters.instance.unwrap_or(0)))
            }
            _ => container.scratch.join("layer"),
        };
        container.host_name = match &deployment.host_name {
            Some(given) => {
                given.replace("{instance}", &parameters.instance.unwrap_or(0).to_string())
            }
            None => format!("{}-{}", name.replace('_', "-"), self.started.len() + 1),
        };
        container.user = deployment.user.id;
        container.group = deployment.user.group;
        container.working_directory.clone_from(&deployment.working_directory);
        container.mounts = self.mounts(deployment, parameters)?;
        let other_id = Arc::<OnceLock<u32>>::default();
        let writable_layer = container.writable_layer.clone();
        self.started.push(Started {
            owner: owner.clone(),
            writable_layer,
            other_id: other_id.clone(),
        });
        container.other_id = other_id;
        Ok(Some(InImage { deployment: deployment.clone(), container }))
    }

    /// Fails if a container has tried to become another user.
    pub fn check(&self) -> Result<(), Fatal> {
        self.started.iter().try_for_each(|Started { owner, other_id, .. }| match other_id.get() {
            Some(id) => Err(Fatal::OtherUser { owner: owner.clone(), id: *id }),
            None => Ok(()),
        })
    }

    /// Sends the stop signal as an engine does. Returns whether a process got it.
    pub fn stop(&mut self, instance: &Name, deployment: &Deployment, group: &Group<'_>) -> bool {
        let signal = deployment.stop_signal;
        let shell = group.shell_without_handler(signal);
        let stopped = self.stopped.entry(instance.clone()).or_default();
        stopped.parent = group.parent_program();
        stopped.shell = shell.as_ref().map(|shell| shell.program.clone());
        match shell {
            _ if self.test.ruled_out != Some(Cause::SignalNotForwarded) => {
                group.signal_init(signal, deployment.has_init)
            }
            // The container would end with the shell.
            Some(shell) => shell.signal_children(signal),
            None => group.signal(signal),
        }
    }

    /// Records the files that end with an instance.
    pub fn remove(&mut self, instance: &Name, finder: &Finder) {
        let Some(started) = self.started.iter().find(|started| started.owner == *instance) else {
            return;
        };
        let paths = BTreeSet::from_iter(files_in_layer(&started.writable_layer));
        let roots = [Root { path: &started.writable_layer, label: "/" }];
        let mut found = Vec::from_iter(files::survey(&paths, Path::new("/"), &roots, finder));
        found.retain(|(label, file)| !file.is_log(label));
        found.compact_sort_by_key(|(_, file)| !file.has_tokens);
        let labels = found.into_iter().map(|(label, _)| self.test.redact(&label));
        self.stopped.entry(instance.clone()).or_default().discarded_files = labels.collect();
    }

    pub fn roots(&self) -> impl Iterator<Item = Root<'_>> {
        self.started.iter().map(|started| Root { path: &started.writable_layer, label: "/" })
    }

    /// Returns the files that the containers have written, in their layers and in `{dir}`.
    pub fn written_files(&self, parameters: &Parameters) -> Vec<PathBuf> {
        if self.started.is_empty() {
            return Vec::new();
        }
        let mut paths = files::files_in(&parameters.directory);
        paths.retain(|path| {
            let metadata = path.symlink_metadata().ok().filter(fs::Metadata::is_file);
            let changed = metadata.and_then(|metadata| metadata.modified().ok());
            changed.is_some_and(|time| time >= self.created)
        });
        paths.extend(
            self.started.iter().flat_map(|started| files_in_layer(&started.writable_layer)),
        );
        paths
    }
}

impl Drop for Containers<'_> {
    fn drop(&mut self) {
        let _ = remove(&self.directory);
    }
}

fn files_in_layer(layer: &Path) -> Vec<PathBuf> {
    let mut paths = files::files_in(layer);
    paths.retain(|path| {
        // A link would lead to a file of this machine.
        path.symlink_metadata().is_ok_and(|metadata| metadata.is_file() && metadata.len() > 0)
            && !is_internal_file(path)
            && !SYSTEM_FILES.iter().any(|name| layer.join(name) == *path)
    });
    paths
}
