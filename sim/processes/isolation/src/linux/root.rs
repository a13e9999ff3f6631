//! Moves a forked command into a PID namespace and an image.
//!
//! Only the mount namespace of the command has the mounts, so they end with its last process.

use std::ffi::CString;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::fd::OwnedFd;
use std::os::unix::fs::symlink;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::{env, path};

use strum::VariantArray as _;

use super::mounts::RESOLV_CONF;
use super::overlay::{LAYER_OPTIONS, make_removable};
use super::sys::{self, c_string};
use crate::{Container, Mount, Step};

/// The writable layer has them as directories, which hide a link of the image.
const SYSTEM_DIRECTORIES: [&str; 3] = ["proc", "dev/shm", "sys"];
const SHARED: [&str; 7] =
    ["/sys", "/dev/null", "/dev/zero", "/dev/full", "/dev/random", "/dev/urandom", "/dev/tty"];
const DESCRIPTOR_LINKS: [[&str; 2]; 4] = [
    ["/proc/self/fd", "/dev/fd"],
    ["/proc/self/fd/0", "/dev/stdin"],
    ["/proc/self/fd/1", "/dev/stdout"],
    ["/proc/self/fd/2", "/dev/stderr"],
];

/// Returns a directory and its parents, the outermost first.
fn with_parents(directory: &Path) -> Vec<PathBuf> {
    let mut all = Vec::from_iter(directory.ancestors().map(PathBuf::from));
    all.reverse();
    all
}

fn create_directories(paths: &[PathBuf]) {
    // The next use of the last one reports an error.
    paths.iter().for_each(|path| drop(fs::create_dir(path)));
}

struct Binding {
    source: CString,
    target: CString,
    directories: Vec<PathBuf>,
    file: Option<PathBuf>,
    /// The source is out of reach when the target can be resolved inside the image.
    tree: Option<OwnedFd>,
}

impl Binding {
    fn new(Mount { source, target }: &Mount) -> io::Result<Binding> {
        let file = (!source.is_dir()).then(|| target.clone());
        let directory = target.parent().filter(|_| file.is_some()).unwrap_or(target);
        Ok(Binding {
            source: c_string(&path::absolute(source)?)?,
            target: c_string(target)?,
            directories: with_parents(directory),
            file,
            tree: None,
        })
    }

    fn attach(&mut self) -> io::Result<()> {
        create_directories(&self.directories);
        if let Some(file) = self.file.as_ref().filter(|file| !file.exists()) {
            File::create(file)?;
        }
        self.tree.take().map_or(Ok(()), |tree| sys::attach_tree(&tree, &self.target))
    }
}

/// Has everything that the steps need, because they must not allocate.
pub struct Root {
    scratch: PathBuf,
    overlay_options: CString,
    bindings: Vec<Binding>,
    working_directories: Vec<PathBuf>,
    host_name: String,
    hosts: String,
    user_map: String,
    group_map: String,
    process: UnixStream,
    failure: UnixStream,
}

impl Root {
    /// Creates the directories. The sockets get the ID of PID 1, and the step that has failed.
    pub fn prepare(
        container: &Container,
        hosts: String,
        process: UnixStream,
        failure: UnixStream,
    ) -> io::Result<Root> {
        let Container { image, writable_layer, scratch, user, group, .. } = container;
        for name in SYSTEM_DIRECTORIES {
            fs::create_dir_all(writable_layer.join(name))?;
        }
        fs::create_dir_all(scratch.join("work"))?;
        fs::create_dir(scratch.join("root"))?;
        // The options of the mount then need no escaping.
        symlink(image, scratch.join("lower"))?;
        symlink(writable_layer, scratch.join("upper"))?;
        let shared = SHARED.iter().filter(|path| Path::new(path).exists());
        let mounts = shared.map(|path| Mount::new(path, path));
        // Its files are then among those of the writable layer.
        let memory = Mount::new(writable_layer.join("dev/shm"), "/dev/shm");
        let mounts = mounts.chain([memory]).chain(container.mounts.clone());
        Ok(Root {
            scratch: scratch.clone(),
            overlay_options: CString::new(format!("lowerdir=lower,{LAYER_OPTIONS}"))?,
            bindings: mounts.map(|mount| Binding::new(&mount)).collect::<io::Result<_>>()?,
            working_directories: with_parents(&Path::new("/").join(&container.working_directory)),
            host_name: container.host_name.clone(),
            hosts,
            user_map: format!("{user} {} 1", sys::user_id()),
            group_map: format!("{group} {} 1", sys::group_id()),
            process,
            failure,
        })
    }

    /// Returns in a new process. The caller must have its own mount namespace, and exits.
    pub fn enter(&mut self) -> io::Result<()> {
        for (index, step) in Step::VARIANTS.iter().enumerate() {
            self.run(*step).inspect_err(|_| drop(self.failure.write_all(&index.to_ne_bytes())))?;
        }
        Ok(())
    }

    fn run(&mut self, step: Step) -> io::Result<()> {
        match step {
            Step::Namespaces => {
                sys::set_private_host_name(&self.host_name)?;
                sys::continue_as_init(&self.process)
            }
            Step::Overlay => self.mount_overlay(),
            Step::Proc => {
                let flags = libc::MS_NOSUID | libc::MS_NODEV | libc::MS_NOEXEC;
                sys::mount(c"proc", c"root/proc", flags)
            }
            Step::SystemFiles => self.create_system_files(),
            Step::Mounts => self.bindings.iter_mut().try_for_each(Binding::attach),
            Step::WorkingDirectory => {
                create_directories(&self.working_directories);
                self.working_directories.last().map_or(Ok(()), env::set_current_dir)
            }
            Step::User => {
                sys::unshare(libc::CLONE_NEWUSER)?;
                fs::write("/proc/self/setgroups", "deny")?;
                fs::write("/proc/self/uid_map", &self.user_map)?;
                fs::write("/proc/self/gid_map", &self.group_map)
            }
        }
    }

    fn mount_overlay(&mut self) -> io::Result<()> {
        sys::mount(c"none", c"/", libc::MS_REC | libc::MS_PRIVATE)?;
        for binding in &mut self.bindings {
            binding.tree = Some(sys::clone_tree(&binding.source)?);
        }
        env::set_current_dir(&self.scratch)?;
        sys::mount_with(c"overlay", c"root", 0, &self.overlay_options)?;
        make_removable();
        Ok(())
    }

    fn create_system_files(&self) -> io::Result<()> {
        env::set_current_dir("root")?;
        sys::make_current_directory_root()?;
        sys::mount(c"tmpfs", c"/dev", libc::MS_NOSUID)?;
        for [target, link] in DESCRIPTOR_LINKS {
            symlink(target, link)?;
        }
        let _ = fs::create_dir("/etc");
        for [path, text] in [
            ["/etc/hostname", &self.host_name],
            ["/etc/hosts", &self.hosts],
            ["/etc/resolv.conf", RESOLV_CONF],
        ] {
            let _ = fs::remove_file(path);
            fs::write(path, text)?;
        }
        Ok(())
    }
}
