//! Decides on the calls that change files, and reports them.
//!
//! The overlay or Landlock would also keep them from the user's files, but not say which had
//! failed.

use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use nix::unistd::{AccessFlags, access};
use seedlog_ptrace::numbers;

use self::Change::{Attributes, Create, Link, Remove, Replace, Write};
use self::Place::{At, Descriptor, Plain};
use super::call::{Call, Response, number_of};
use super::context::Context;
use super::paths::{Last, Resolver};
use super::{moves, sys};

/// The flags with which opening a file can change it.
pub const WRITING: i32 = libc::O_WRONLY | libc::O_RDWR | libc::O_CREAT | libc::O_TRUNC;
/// The calls that open a file, with the argument that has those flags.
pub const OPEN_CALLS: [(i64, usize); 2] = [(numbers::OPEN, 1), (libc::SYS_openat, 2)];

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Change {
    /// The content of a file, which the call may create.
    Write {
        may_create: bool,
    },
    /// A new entry of a directory.
    Create,
    Remove,
    /// The destination of a rename.
    Replace,
    /// The source of a hard link, whose content could then be changed under its other name.
    Link,
    Attributes,
}

/// The argument that names a file.
#[derive(Clone, Copy)]
enum Place {
    Plain(usize),
    /// The argument before it is the descriptor of a directory.
    At(usize),
    Descriptor(usize),
}

/// Whether a call follows a symbolic link at the end of the path of a file that it changes.
#[derive(Clone, Copy)]
enum Links {
    Always(Last),
    /// The argument has flags, which may include `AT_SYMLINK_NOFOLLOW`.
    FollowedUnless(usize),
    /// The argument has flags, which may include `AT_SYMLINK_FOLLOW`.
    FollowedIf(usize),
}

const FOLLOWED: Links = Links::Always(Last::Follow);
const KEPT: Links = Links::Always(Last::Keep);

pub struct PathCall {
    pub number: i64,
    links: Links,
    changes: &'static [(Place, Change)],
}

const fn call(number: i64, links: Links, changes: &'static [(Place, Change)]) -> PathCall {
    PathCall { number, links, changes }
}

/// The other calls that change the content of a file or of a directory.
pub const ENTRY_CALLS: &[PathCall] = &[
    call(numbers::CREAT, FOLLOWED, &[(Plain(0), Write { may_create: true })]),
    call(libc::SYS_truncate, FOLLOWED, &[(Plain(0), Write { may_create: false })]),
    call(numbers::MKDIR, KEPT, &[(Plain(0), Create)]),
    call(libc::SYS_mkdirat, KEPT, &[(At(1), Create)]),
    call(numbers::MKNOD, KEPT, &[(Plain(0), Create)]),
    call(libc::SYS_mknodat, KEPT, &[(At(1), Create)]),
    call(numbers::SYMLINK, KEPT, &[(Plain(1), Create)]),
    call(libc::SYS_symlinkat, KEPT, &[(At(2), Create)]),
    call(numbers::LINK, KEPT, &[(Plain(1), Create), (Plain(0), Link)]),
    call(libc::SYS_linkat, Links::FollowedIf(4), &[(At(3), Create), (At(1), Link)]),
    call(numbers::UNLINK, KEPT, &[(Plain(0), Remove)]),
    call(numbers::RMDIR, KEPT, &[(Plain(0), Remove)]),
    call(libc::SYS_unlinkat, KEPT, &[(At(1), Remove)]),
    call(numbers::RENAME, KEPT, &[(Plain(0), Remove), (Plain(1), Replace)]),
    call(libc::SYS_renameat, KEPT, &[(At(1), Remove), (At(3), Replace)]),
    call(libc::SYS_renameat2, KEPT, &[(At(1), Remove), (At(3), Replace)]),
];

/// The calls that change the mode, the owner, the times or the extended attributes of a file.
pub const ATTRIBUTE_CALLS: &[PathCall] = &[
    call(numbers::CHMOD, FOLLOWED, &[(Plain(0), Attributes)]),
    call(libc::SYS_fchmod, FOLLOWED, &[(Descriptor(0), Attributes)]),
    call(libc::SYS_fchmodat, FOLLOWED, &[(At(1), Attributes)]),
    call(numbers::FCHMODAT2, Links::FollowedUnless(3), &[(At(1), Attributes)]),
    call(numbers::CHOWN, FOLLOWED, &[(Plain(0), Attributes)]),
    call(numbers::LCHOWN, KEPT, &[(Plain(0), Attributes)]),
    call(libc::SYS_fchown, FOLLOWED, &[(Descriptor(0), Attributes)]),
    call(libc::SYS_fchownat, Links::FollowedUnless(4), &[(At(1), Attributes)]),
    call(numbers::UTIME, FOLLOWED, &[(Plain(0), Attributes)]),
    call(numbers::UTIMES, FOLLOWED, &[(Plain(0), Attributes)]),
    call(numbers::FUTIMESAT, FOLLOWED, &[(At(1), Attributes)]),
    call(libc::SYS_utimensat, Links::FollowedUnless(3), &[(At(1), Attributes)]),
    call(libc::SYS_setxattr, FOLLOWED, &[(Plain(0), Attributes)]),
    call(libc::SYS_lsetxattr, KEPT, &[(Plain(0), Attributes)]),
    call(libc::SYS_fsetxattr, FOLLOWED, &[(Descriptor(0), Attributes)]),
    call(libc::SYS_removexattr, FOLLOWED, &[(Plain(0), Attributes)]),
    call(libc::SYS_lremovexattr, KEPT, &[(Plain(0), Attributes)]),
    call(libc::SYS_fremovexattr, FOLLOWED, &[(Descriptor(0), Attributes)]),
];

impl Change {
    const fn may_create(self) -> bool {
        matches!(self, Create | Replace | Write { may_create: true })
    }

    /// Returns whether it changes the file itself, and not only its directory.
    const fn changes_file(self) -> bool {
        matches!(self, Write { .. } | Link | Attributes)
    }
}

/// Returns the error that a change would also get without the test.
fn usual_error(path: &Path, change: Change) -> Option<i32> {
    let denial = |path: &Path| Some(number_of(&access(path, AccessFlags::W_OK).err()?.into()));
    match (path.symlink_metadata(), change) {
        (Ok(_), Create) => Some(libc::EEXIST),
        (Ok(_), Write { .. }) => denial(path),
        (Ok(file), Attributes) => {
            (![0, file.uid()].contains(&sys::user_id())).then_some(libc::EPERM)
        }
        (Err(error), _) if !change.may_create() => Some(number_of(&error)),
        _ => denial(path.parent()?),
    }
}

/// Returns an error number unless a change may happen.
pub fn refuse(context: &Context, path: &Path, change: Change) -> Option<i32> {
    if context.files.allows(path, change.may_create(), change.changes_file()) {
        return None;
    } else if change == Link {
        // Programs then copy the file, as they do from another file system.
        return Some(libc::EXDEV);
    }
    usual_error(path, change).or_else(|| {
        context.router.refused_change(path);
        Some(libc::EROFS)
    })
}

fn path_at(context: &Context, call: &Call, place: Place, last: Last) -> io::Result<PathBuf> {
    let resolver = Resolver::new(&context.files, call);
    match place {
        Plain(index) => resolver.resolve(None, &call.path(index)?, last),
        At(index) => resolver.resolve(Some(index - 1), &call.path(index)?, last),
        Descriptor(index) => call.target(index),
    }
}

fn decide_on(context: &Context, path: &Path, change: Change) -> Response {
    let error = refuse(context, path, change);
    if error.is_none() && matches!(change, Write { .. } | Replace) {
        context.router.writes_file(path);
    }
    error.map_or(Response::Continue, Response::Fail)
}

fn open(context: &Context, call: &Call, flags_index: usize) -> io::Result<Response> {
    let flags = call.int(flags_index);
    let has = |flag: i32| flags & flag == flag;
    // The first makes a file without a name, and the second opens none.
    if has(libc::O_TMPFILE) || has(libc::O_PATH) {
        return Ok(Response::Continue);
    }
    let is_new = has(libc::O_CREAT | libc::O_EXCL);
    let last = if is_new || has(libc::O_NOFOLLOW) { Last::Keep } else { Last::Follow };
    let place = if call.number() == numbers::OPEN { Plain(0) } else { At(1) };
    let path = path_at(context, call, place, last)?;
    let only_creates = flags & WRITING == libc::O_CREAT;
    if (is_new || only_creates) && context.files.exists(&path) {
        return Ok(if is_new { Response::Fail(libc::EEXIST) } else { Response::Continue });
    }
    Ok(decide_on(context, &path, Write { may_create: has(libc::O_CREAT) }))
}

/// Returns `None` for a call that changes no file.
pub fn decide(context: &Context, call: &Call) -> Option<io::Result<Response>> {
    if let Some((_, flags)) = OPEN_CALLS.iter().find(|(number, _)| *number == call.number()) {
        return Some(open(context, call, *flags));
    }
    let mut all = ENTRY_CALLS.iter().chain(ATTRIBUTE_CALLS);
    let known = all.find(|known| known.number == call.number())?;
    let is_followed = match known.links {
        Links::Always(last) => last == Last::Follow,
        Links::FollowedUnless(flags) => call.int(flags) & libc::AT_SYMLINK_NOFOLLOW == 0,
        Links::FollowedIf(flags) => call.int(flags) & libc::AT_SYMLINK_FOLLOW != 0,
    };
    let mut responses = known.changes.iter().map(|(place, change)| {
        let last = if is_followed && change.changes_file() { Last::Follow } else { Last::Keep };
        Ok(decide_on(context, &path_at(context, call, *place, last)?, *change))
    });
    let refusal = responses.find(|response| !matches!(response, Ok(Response::Continue)));
    Some(refusal.unwrap_or_else(|| match *known.changes {
        [(from, Remove), (to, Replace)] => rename(context, call, from, to),
        _ => Ok(Response::Continue),
    }))
}

/// Completes a rename that is allowed.
fn rename(context: &Context, call: &Call, from: Place, to: Place) -> io::Result<Response> {
    let from = path_at(context, call, from, Last::Keep)?;
    let to = path_at(context, call, to, Last::Keep)?;
    // A JVM gives its socket the final name once it listens. If the name is taken, the call may
    // fail, and must not make the socket of another program reachable.
    if context.files.has_bound(&from) && !context.files.exists(&to) {
        context.router.bound_socket(&to);
        context.files.add_socket(to.clone());
    }
    let flags = if call.number() == libc::SYS_renameat2 { call.int(4).cast_unsigned() } else { 0 };
    if flags & !libc::RENAME_NOREPLACE != 0 || !moves::needs_help(&context.files, &from, &to) {
        return Ok(Response::Continue);
    } else if flags != 0 && context.files.exists(&to) {
        return Ok(Response::Fail(libc::EEXIST));
    }
    let result = moves::rename(&context.files, &from, &to);
    // The overlay cannot take the files of other users.
    if result.as_ref().is_err_and(|error| error.raw_os_error() == Some(libc::EOVERFLOW)) {
        context.router.refused_change(&from);
    }
    Ok(Response::of(result))
}
