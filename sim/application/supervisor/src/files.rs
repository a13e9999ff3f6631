//! Finds the programs of a server, and copies its files.

use std::fs::{self, DirBuilder, File};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _, lchown};
use std::path::{self, Path, PathBuf};
use std::{env, io};

use nix::unistd::{AccessFlags, User, access};

/// Packages install servers here, outside the `PATH` of a plain user.
const SERVER_DIRECTORIES: [&str; 3] = ["/usr/local/sbin", "/usr/sbin", "/usr/libexec"];

/// Finds a program that has one of several names. If the environment `variable` is set, it names
/// the only directory that is searched.
pub fn find_program(variable: &str, names: &[&str]) -> Option<PathBuf> {
    let directories = match env::var_os(variable).filter(|value| !value.is_empty()) {
        Some(directory) => vec![PathBuf::from(directory)],
        None => env::split_paths(&env::var_os("PATH").unwrap_or_default())
            .chain(SERVER_DIRECTORIES.map(PathBuf::from))
            .collect(),
    };
    let program = directories
        .iter()
        .flat_map(|directory| names.iter().map(|name| directory.join(name)))
        .find(|program| program.is_file() && access(program, AccessFlags::X_OK).is_ok())?;
    path::absolute(program).ok()
}

/// Creates an empty file that other users cannot read.
pub fn create_private_file(path: &Path) -> io::Result<File> {
    File::options().write(true).create(true).truncate(true).mode(0o600).open(path)
}

/// Copies a file or a directory. The owner gets a directory only when it is complete.
pub fn copy_tree(
    from: &Path,
    to: &Path,
    owner: Option<&User>,
    is_included: &dyn Fn(&Path) -> bool,
) -> io::Result<()> {
    if from.is_dir() {
        DirBuilder::new().mode(0o700).create(to)?;
        for entry in fs::read_dir(from)? {
            let entry = entry?;
            if is_included(&entry.path()) {
                copy_tree(&entry.path(), &to.join(entry.file_name()), owner, is_included)?;
            }
        }
    } else {
        fs::copy(from, to)?;
    }
    owner.map_or(Ok(()), |user| lchown(to, Some(user.uid.as_raw()), Some(user.gid.as_raw())))
}
