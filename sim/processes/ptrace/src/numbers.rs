//! The system calls that an architecture or the libc crate lacks. No call has a negative number.

const IS_ARM: bool = cfg!(target_arch = "aarch64");

const fn only_x86(number: i64) -> i64 {
    if IS_ARM { -number } else { number }
}

pub const ACCESS: i64 = only_x86(21);
pub const ALARM: i64 = only_x86(37);
pub const CHMOD: i64 = only_x86(90);
pub const CHOWN: i64 = only_x86(92);
pub const CREAT: i64 = only_x86(85);
pub const EPOLL_WAIT: i64 = only_x86(232);
pub const FUTIMESAT: i64 = only_x86(261);
pub const LCHOWN: i64 = only_x86(94);
pub const LINK: i64 = only_x86(86);
pub const LSTAT: i64 = only_x86(6);
pub const MKDIR: i64 = only_x86(83);
pub const MKNOD: i64 = only_x86(133);
pub const OPEN: i64 = only_x86(2);
pub const PAUSE: i64 = only_x86(34);
pub const POLL: i64 = only_x86(7);
pub const READLINK: i64 = only_x86(89);
pub const RENAME: i64 = only_x86(82);
pub const RMDIR: i64 = only_x86(84);
pub const SELECT: i64 = only_x86(23);
pub const SIGNALFD: i64 = only_x86(282);
pub const STAT: i64 = only_x86(4);
pub const SYMLINK: i64 = only_x86(88);
pub const TIME: i64 = only_x86(201);
pub const UNLINK: i64 = only_x86(87);
pub const UTIME: i64 = only_x86(132);
pub const UTIMES: i64 = only_x86(235);
pub const SENDFILE: i64 = if IS_ARM { 71 } else { 40 };
pub const FCHMODAT2: i64 = 452;
pub const SETXATTRAT: i64 = 463;
pub const REMOVEXATTRAT: i64 = 466;
pub const FILE_SETATTR: i64 = 469;

pub const AUDIT_ARCH: u32 = if IS_ARM { 0xc000_00b7 } else { 0xc000_003e };
/// The calls of the x32 ABI have the same architecture, and numbers from this one.
pub const FIRST_FOREIGN_CALL: Option<u32> = if IS_ARM { None } else { Some(0x4000_0000) };
