//! Redirects the functions with which a process reads the clock without a system call.
//!
//! They are in the vDSO, a library that the kernel maps into every process, static ones included.
//! Their replacement goes to the end of its last page, beyond the segment that a process uses.

use std::sync::LazyLock;
use std::{fs, io};

use super::arch::{self, FUNCTIONS, Function, JUMP_SIZE, STUB_OFFSET, STUB_SIZE};
use super::procfs::Memory;

/// The smallest size of a page. The stub is also within the last one of any larger size.
const PAGE_SIZE: u64 = 4096;
const PROGRAM_HEADER_SIZE: u64 = 56;
const SECTION_HEADER_SIZE: u64 = 64;
const SYMBOL_SIZE: u64 = 24;
const SHT_DYNSYM: u64 = 11;

/// All 64-bit processes have the same vDSO, so this process examines its own.
pub static PATCH: LazyLock<Option<Patch>> = LazyLock::new(|| {
    let process = std::process::id().cast_signed();
    Image { memory: Memory::open(process).ok()?, base: base_of(process).ok()? }.patch()
});

fn base_of(process: i32) -> io::Result<u64> {
    let vector = fs::read(format!("/proc/{process}/auxv"))?;
    let mut entries = vector.as_chunks::<8>().0.as_chunks::<2>().0.iter();
    let entry = entries.find(|[key, _]| u64::from_ne_bytes(*key) == libc::AT_SYSINFO_EHDR);
    entry.map(|[_, value]| u64::from_ne_bytes(*value)).ok_or(io::ErrorKind::Unsupported.into())
}

/// An ELF file in memory. The offsets of its fields are those of elf(5).
struct Image {
    memory: Memory,
    base: u64,
}

impl Image {
    fn number(&self, offset: u64, size: usize) -> Option<u64> {
        let mut bytes = [0; 8];
        self.memory.read(self.base.checked_add(offset)?, &mut bytes[..size])?;
        Some(u64::from_le_bytes(bytes))
    }

    fn section(&self, index: u64) -> Option<u64> {
        Some(self.number(40, 8)? + index * SECTION_HEADER_SIZE)
    }

    fn section_count(&self) -> Option<u64> {
        self.number(60, 2)
    }

    fn end_of_segments(&self) -> Option<u64> {
        let mut end = 0;
        for index in 0..self.number(56, 2)? {
            let header = self.number(32, 8)? + index * PROGRAM_HEADER_SIZE;
            let address = self.number(header + 16, 8)?;
            end = end.max(address.checked_add(self.number(header + 40, 8)?)?);
        }
        Some(end)
    }

    fn function(&self, name: &[u8]) -> Option<u64> {
        let mut sections = (0..self.section_count()?).filter_map(|index| self.section(index));
        let table = sections.find(|header| self.number(header + 4, 4) == Some(SHT_DYNSYM))?;
        let names = self.number(self.section(self.number(table + 40, 4)?)? + 24, 8)?;
        let mut found = vec![0; name.len()];
        for index in 0..self.number(table + 32, 8)? / SYMBOL_SIZE {
            let symbol = self.number(table + 24, 8)? + index * SYMBOL_SIZE;
            self.memory.read(self.base + names + self.number(symbol, 4)?, &mut found)?;
            if found == name && self.number(symbol + 16, 8)? >= JUMP_SIZE {
                return self.number(symbol + 8, 8);
            }
        }
        None
    }

    fn patch(&self) -> Option<Patch> {
        let size = self.section(self.section_count()?)?.next_multiple_of(PAGE_SIZE);
        let stub = size.checked_sub(u64::try_from(STUB_SIZE).ok()?)?;
        if stub < self.end_of_segments()? {
            return None;
        }
        // A child of vfork shares the offset of its parent, so the stub must not reset that.
        let code = arch::stub()[..usize::try_from(STUB_OFFSET).ok()?].to_vec();
        let mut changes = vec![Change { position: stub, bytes: code }];
        for Function { name, replacement } in FUNCTIONS {
            let position = self.function(name)?;
            let bytes = arch::jump(position, stub + replacement)?;
            changes.push(Change { position, bytes });
        }
        Some(Patch { changes, stub })
    }
}

struct Change {
    position: u64,
    bytes: Vec<u8>,
}

pub struct Patch {
    changes: Vec<Change>,
    stub: u64,
}

/// Addresses in a patched process.
#[derive(Clone, Copy)]
pub struct Patched {
    pub base: u64,
    pub stub: u64,
    /// Where the process reads how far the clock is ahead.
    pub offset: u64,
}

pub fn locate(process: i32) -> io::Result<Patched> {
    let patch = PATCH.as_ref().ok_or(io::ErrorKind::Unsupported)?;
    let base = base_of(process)?;
    let stub = base + patch.stub;
    Ok(Patched { base, stub, offset: stub + STUB_OFFSET })
}

pub fn apply(vdso: &Patched, memory: &Memory) -> io::Result<()> {
    let patch = PATCH.as_ref().ok_or(io::ErrorKind::Unsupported)?;
    for Change { position, bytes } in &patch.changes {
        memory.write(vdso.base + position, bytes)?;
    }
    Ok(())
}
