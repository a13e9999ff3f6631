//! A mount namespace in which the changes to files are discarded.
//!
//! In a user namespace, a directory that has mounts below it cannot be the lower layer of
//! overlayfs, so `/` cannot. Instead, all mounts become read-only, and each directory in `/` gets
//! an overlay of its own. If one has mounts below it, only the parts that services usually write
//! get one.

use std::collections::BTreeSet;
use std::ffi::{CStr, CString, OsString};
use std::fs::{self, File, Permissions};
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::{env, io};

use nix::unistd::{User, geteuid};

use super::namespaces::UserNamespace;
use super::sys::{self, c_string};
use crate::FileRules;
use crate::files::below;

/// With `volatile`, removing an overlay does not wait for the disk.
pub const LAYER_OPTIONS: &str = "upperdir=upper,workdir=work,userxattr,volatile";
/// The C library looks up users and groups there.
pub const USER_DATABASES: [&str; 4] =
    ["/run/systemd/userdb", "/var/lib/sss/pipes", "/var/run/nslcd", "/run/nslcd"];
const SYSTEM_LOG: &str = "/run/systemd/journal";
const WITHOUT_OVERLAY: [&str; 5] = ["/proc", "/sys", "/dev", "/boot", "/lost+found"];
const USUALLY_WRITTEN: [&str; 4] = ["/tmp", "/var/tmp", "/var/log", "/var/cache"];

/// Every JVM of a user keeps a file there that is named by its process ID, and deletes those of
/// processes that it cannot see.
static JAVA_DIRECTORY: LazyLock<Option<String>> =
    LazyLock::new(|| Some(format!("/tmp/hsperfdata_{}", User::from_uid(geteuid()).ok()??.name)));

/// The overlay of one directory.
pub struct Layer {
    pub target: PathBuf,
    /// Its `upper` has the changes.
    pub directory: PathBuf,
    target_name: CString,
    options: CString,
    is_mounted: bool,
}

/// A mount of the machine that stays visible.
struct Kept {
    path: CString,
    is_writable: bool,
    tree: Option<OwnedFd>,
}

pub struct Overlay {
    mounts: File,
    /// The namespace for System V's shared memory, semaphores and queues.
    ipc: File,
    /// The path by which this process reaches the root directory of the namespace.
    pub root: PathBuf,
    pub layers: Vec<Layer>,
    /// The directories that start empty, and are in memory.
    pub empty: Vec<PathBuf>,
    /// The paths above have the numbers of these.
    _directories: [File; 2],
}

fn path_of(directory: &File) -> PathBuf {
    format!("/proc/self/fd/{}", directory.as_raw_fd()).into()
}

/// Decodes a path in `/proc/self/mountinfo`, which has octal escapes for white space.
fn unescape(field: &[u8]) -> PathBuf {
    let mut parts = field.split(|byte| *byte == b'\\');
    let mut bytes = parts.next().unwrap_or_default().to_vec();
    for part in parts {
        let (digits, rest) = part.split_at(part.len().min(3));
        bytes.push(digits.iter().fold(0_u8, |byte, digit| byte << 3 | digit & 7));
        bytes.extend(rest);
    }
    OsString::from_vec(bytes).into()
}

fn mount_points() -> io::Result<Vec<PathBuf>> {
    let text = fs::read("/proc/self/mountinfo")?;
    let lines = text.split(|byte| *byte == b'\n');
    Ok(lines.filter_map(|line| line.split(|byte| *byte == b' ').nth(4)).map(unescape).collect())
}

fn subdirectories(directory: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries
        .filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()))
        .map(|entry| entry.path())
}

/// Returns the directories that get an overlay. None is inside another.
fn choose_targets(
    top_level: Vec<PathBuf>,
    likely: &[PathBuf],
    mount_points: &[PathBuf],
) -> BTreeSet<PathBuf> {
    let has_no_mounts = |directory: &Path| {
        !mount_points.iter().any(|mount| mount != directory && mount.starts_with(directory))
    };
    let mut targets = BTreeSet::from_iter(top_level);
    for path in likely {
        match path.ancestors().filter(|directory| has_no_mounts(directory)).last() {
            Some(highest) => drop(targets.insert(highest.into())),
            None => targets.extend(subdirectories(path)),
        }
    }
    targets.retain(|target| {
        has_no_mounts(target) && !WITHOUT_OVERLAY.iter().any(|other| target == Path::new(other))
    });
    targets
}

/// Returns whether overlayfs can copy a file to the upper layer. It keeps the owner and the group,
/// and only root has more than its own in the user namespace.
fn can_copy_up(file: &fs::Metadata) -> bool {
    file.uid() == sys::user_id() && file.gid() == sys::group_id()
}

/// Lets the user remove the directories that overlayfs has created in `work`, without permissions.
pub fn make_removable() {
    for path in ["work/work", "work/work/incompat", "work/work/incompat/volatile"] {
        let _ = fs::set_permissions(path, Permissions::from_mode(0o700));
    }
}

impl Layer {
    /// Also creates the parents of some directories in the upper layer, where overlayfs could not.
    fn prepare(target: PathBuf, directory: PathBuf, likely: &[PathBuf]) -> io::Result<Layer> {
        let upper = directory.join("upper");
        fs::create_dir_all(directory.join("work"))?;
        let is_root = sys::user_id() == 0;
        let parents = likely.iter().filter(|_| !is_root).flat_map(|path| path.ancestors());
        let parents = parents.filter(|path| path.starts_with(&target));
        for path in BTreeSet::from_iter(parents.chain([target.as_path()])) {
            let copy = upper.join(path.strip_prefix(&target).unwrap_or(path));
            let mode = fs::metadata(path).map_or(0o755, |original| original.mode());
            fs::create_dir(&copy)?;
            fs::set_permissions(&copy, Permissions::from_mode(mode | 0o700))?;
        }
        let mut options = format!("{LAYER_OPTIONS},lowerdir=").into_bytes();
        for byte in target.as_os_str().as_bytes() {
            options.extend(b"\\,:".contains(byte).then_some(b'\\'));
            options.push(*byte);
        }
        let options = CString::new(options)?;
        Ok(Layer { target_name: c_string(&target)?, target, directory, options, is_mounted: false })
    }

    fn mount(&mut self) -> io::Result<()> {
        env::set_current_dir(&self.directory)?;
        sys::mount_with(c"overlay", &self.target_name, 0, &self.options)?;
        make_removable();
        self.is_mounted = true;
        Ok(())
    }
}

/// Has everything that the mounts need, because they must not allocate.
struct Plan {
    layers: Vec<Layer>,
    kept: Vec<Kept>,
    empty: Vec<CString>,
}

impl Plan {
    fn attach(&mut self, is_writable: bool) -> io::Result<()> {
        for kept in self.kept.iter_mut().filter(|kept| kept.is_writable == is_writable) {
            kept.tree.take().map_or(Ok(()), |tree| sys::attach_tree(&tree, &kept.path))?;
        }
        Ok(())
    }

    /// Returns the new root directory.
    fn apply(&mut self) -> io::Result<File> {
        for kept in &mut self.kept {
            let tree = sys::clone_tree(&kept.path);
            kept.tree = if kept.is_writable { Some(tree?) } else { tree.ok() };
        }
        // Some file systems cannot be a lower layer. They stay read-only.
        let mut result = Err(io::Error::from_raw_os_error(libc::ENODEV));
        for layer in &mut self.layers {
            result = result.or(layer.mount());
        }
        result?;
        self.attach(false)?;
        sys::set_read_only(c"/", libc::AT_RECURSIVE, true)?;
        let mounted = self.layers.iter().filter(|layer| layer.is_mounted);
        for target in mounted.map(|layer| layer.target_name.as_c_str()).chain([c"/proc"]) {
            sys::set_read_only(target, 0, false)?;
        }
        self.empty.iter().for_each(|path| drop(mount_empty(path)));
        self.attach(true)?;
        File::open("/")
    }
}

fn mount_empty(path: &CStr) -> io::Result<()> {
    let _ = fs::create_dir(std::ffi::OsStr::from_bytes(path.to_bytes()));
    sys::mount_with(c"tmpfs", path, libc::MS_NOSUID | libc::MS_NODEV, c"mode=755")
}

fn plan(rules: &FileRules, layers: &Path) -> io::Result<Plan> {
    let usual = USUALLY_WRITTEN.map(PathBuf::from).into_iter().chain(env::home_dir());
    let mut likely = Vec::from_iter(usual.filter_map(|path| path.canonicalize().ok()));
    likely.extend_from_slice(&rules.working_directories);
    let writable = BTreeSet::from_iter(rules.own.iter().chain(&rules.writable));
    let mut targets =
        choose_targets(subdirectories("/".as_ref()).collect(), &likely, &mount_points()?);
    targets.retain(|target| !writable.iter().any(|path| target.starts_with(path)));
    let layers = targets
        .into_iter()
        .enumerate()
        .map(|(number, target)| Layer::prepare(target, layers.join(number.to_string()), &likely));

    // A socket cannot be reached through an overlay.
    let system = USER_DATABASES.iter().chain([&SYSTEM_LOG]).map(Path::new);
    let sockets = system.chain(rules.sockets.iter().map(PathBuf::as_path));
    let sockets = sockets.map(|path| (path, false));
    let kept = sockets.chain(writable.iter().map(|path| (path.as_path(), true)));
    let kept =
        kept.map(|(path, is_writable)| Ok(Kept { path: c_string(path)?, is_writable, tree: None }));

    let empty = JAVA_DIRECTORY.iter().map(String::as_str).chain(["/dev/shm"]);
    let hides_nothing = |empty: &&str| {
        !likely.iter().chain(writable.iter().copied()).any(|path| path.starts_with(empty))
    };
    Ok(Plan {
        layers: layers.collect::<io::Result<_>>()?,
        kept: kept.collect::<io::Result<_>>()?,
        empty: empty.filter(hides_nothing).map(CString::new).collect::<Result<_, _>>()?,
    })
}

impl Overlay {
    pub fn mount(
        user: &UserNamespace,
        rules: &FileRules,
        is_in_memory: bool,
    ) -> io::Result<Overlay> {
        fs::create_dir_all(&rules.layers)?;
        let layers_name = c_string(&rules.layers)?;
        let [mounts, ipc, layers] = user.run(|| {
            sys::unshare(libc::CLONE_NEWNS | libc::CLONE_NEWIPC)?;
            sys::mount(c"none", c"/", libc::MS_REC | libc::MS_PRIVATE)?;
            if is_in_memory {
                sys::mount(c"tmpfs", &layers_name, 0)?;
            }
            let mounts = File::open("/proc/self/ns/mnt")?;
            Ok([mounts, File::open("/proc/self/ns/ipc")?, File::open(&rules.layers)?])
        })?;
        let mut plan = plan(rules, &path_of(&layers))?;
        let root = user.run(|| sys::enter(&mounts).and_then(|()| plan.apply()))?;
        plan.layers.retain(|layer| layer.is_mounted);
        let empty = plan.empty.into_iter().map(|path| OsString::from_vec(path.into_bytes()).into());
        Ok(Overlay {
            mounts,
            ipc,
            root: path_of(&root),
            layers: plan.layers,
            empty: empty.collect(),
            _directories: [root, layers],
        })
    }

    /// Moves the calling process to the root directory of the namespace, without allocating.
    pub fn enter(&self) -> io::Result<()> {
        sys::enter(&self.ipc)?;
        sys::enter(&self.mounts)
    }

    /// Returns whether a file can be changed, or else its entry in its directory.
    pub fn can_take(&self, path: &Path, changes_file: bool) -> bool {
        if self.empty.iter().any(|empty| path.starts_with(empty)) {
            return true;
        }
        let Some(layer) = self.layers.iter().find(|layer| path.starts_with(&layer.target)) else {
            return false;
        };
        if sys::user_id() == 0 {
            return true;
        }
        let copied = path.ancestors().skip((!changes_file).into());
        copied.take_while(|path| path.starts_with(&layer.target) && *path != layer.target).all(
            |path| {
                below(&self.root, path)
                    .symlink_metadata()
                    .ok()
                    .is_none_or(|file| can_copy_up(&file))
            },
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn paths(text: &str) -> Vec<PathBuf> {
        text.split(' ').map(PathBuf::from).collect()
    }

    #[test]
    fn only_the_likely_parts_of_a_directory_with_mounts_get_an_overlay() {
        let mounts = paths("/ /proc /tmp /home/a/backup /var/lib/docker");
        let likely = paths("/home/a/code/shop /var/tmp /usr/src");
        let targets = choose_targets(paths("/home /proc /tmp /usr /var"), &likely, &mounts);
        assert_eq!(Vec::from_iter(targets), paths("/home/a/code /tmp /usr /var/tmp"));
    }

    #[test]
    fn a_mount_point_can_have_spaces() {
        assert_eq!(unescape(br"/media/My\040Disk\134"), Path::new(r"/media/My Disk\"));
    }
}
