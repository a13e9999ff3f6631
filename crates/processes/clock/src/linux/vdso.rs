//! Makes the vDSO add the skipped time, which is the data of the stub.

use std::io;
use std::sync::LazyLock;

use seedlog_ptrace::vdso::Patch;
pub use seedlog_ptrace::vdso::Patched;

use super::arch::{self, FUNCTIONS};
use super::procfs::Memory;

pub static PATCH: LazyLock<Option<Patch>> =
    LazyLock::new(|| Patch::new(arch::stub(), FUNCTIONS, &[]));

pub fn locate(process: i32) -> io::Result<Patched> {
    PATCH.as_ref().ok_or(io::ErrorKind::Unsupported)?.locate(process)
}

pub fn apply(vdso: &Patched, memory: &Memory) -> io::Result<()> {
    PATCH.as_ref().ok_or(io::ErrorKind::Unsupported)?.apply(vdso, memory)
}
