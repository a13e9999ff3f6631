//! Redirects the functions with which a process reads the clock without a system call.
//!
//! They are in the vDSO, a library that the kernel maps into every process, static ones included.
//! Their replacement goes to the end of its last page, beyond the segment that a process uses.

use std::{fs, io};

use super::procfs::Memory;

/// The size of the stub, which is the code that replaces the functions.
pub const STUB_SIZE: usize = 256;
/// Where the stub has one word of data.
pub const STUB_DATA: u64 = 248;
const JUMP_SIZE: u64 = if cfg!(target_arch = "aarch64") { 8 } else { 5 };
/// The smallest size of a page. The stub is also within the last one of any larger size.
const PAGE_SIZE: u64 = 4096;
const PROGRAM_HEADER_SIZE: u64 = 56;
const SECTION_HEADER_SIZE: u64 = 64;
const SYMBOL_SIZE: u64 = 24;
const SHT_DYNSYM: u64 = 11;

/// A function of the vDSO.
pub struct Function {
    pub name: &'static [u8],
    /// Where its replacement begins in the stub.
    pub replacement: u64,
}

/// Returns the code that makes a function continue at a later address.
#[cfg(target_arch = "x86_64")]
fn jump(from: u64, to: u64) -> Option<Vec<u8>> {
    const JUMP_OPCODE: u8 = 0xe9;
    let distance = u32::try_from(to.checked_sub(from + JUMP_SIZE)?).ok()?;
    let mut code = vec![JUMP_OPCODE];
    code.extend(distance.to_le_bytes());
    Some(code)
}

/// Returns the code that makes a function continue at a later address. It remains a valid target
/// of indirect calls.
#[cfg(target_arch = "aarch64")]
fn jump(from: u64, to: u64) -> Option<Vec<u8>> {
    const INSTRUCTION_SIZE: u64 = 4;
    const BTI_C: u32 = 0xd503_245f;
    const BRANCH: u32 = 0x1400_0000;
    const MAX_BRANCH: u32 = 1 << 25;
    let distance = to.checked_sub(from + INSTRUCTION_SIZE)? / INSTRUCTION_SIZE;
    let distance = u32::try_from(distance).ok().filter(|distance| *distance < MAX_BRANCH)?;
    Some([BTI_C, BRANCH | distance].map(u32::to_le_bytes).concat())
}

/// Returns a value of the auxiliary vector.
pub fn auxiliary_value(process: i32, wanted: u64) -> io::Result<u64> {
    let vector = fs::read(format!("/proc/{process}/auxv"))?;
    let mut entries = vector.as_chunks::<8>().0.as_chunks::<2>().0.iter();
    let entry = entries.find(|[key, _]| u64::from_ne_bytes(*key) == wanted);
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

    fn patch(&self, code: &[u8], required: &[Function], optional: &[Function]) -> Option<Patch> {
        let size = self.section(self.section_count()?)?.next_multiple_of(PAGE_SIZE);
        let stub = size.checked_sub(u64::try_from(STUB_SIZE).ok()?)?;
        if stub < self.end_of_segments()? {
            return None;
        }
        // A child of vfork shares the data of its parent, so the stub must not reset that.
        let code = code[..usize::try_from(STUB_DATA).ok()?].to_vec();
        let mut changes = vec![Change { position: stub, bytes: code }];
        let present = optional.iter().filter(|function| self.function(function.name).is_some());
        for Function { name, replacement } in required.iter().chain(present) {
            let position = self.function(name)?;
            let bytes = jump(position, stub + replacement)?;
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
    pub data: u64,
}

impl Patch {
    /// All 64-bit processes have the same vDSO, so this process examines its own.
    pub fn new(
        stub: &[u8; STUB_SIZE],
        required: &[Function],
        optional: &[Function],
    ) -> Option<Patch> {
        let process = std::process::id().cast_signed();
        let base = auxiliary_value(process, libc::AT_SYSINFO_EHDR).ok()?;
        Image { memory: Memory::open(process).ok()?, base }.patch(stub, required, optional)
    }

    pub fn locate(&self, process: i32) -> io::Result<Patched> {
        let base = auxiliary_value(process, libc::AT_SYSINFO_EHDR)?;
        let stub = base + self.stub;
        Ok(Patched { base, stub, data: stub + STUB_DATA })
    }

    pub fn apply(&self, vdso: &Patched, memory: &Memory) -> io::Result<()> {
        for Change { position, bytes } in &self.changes {
            memory.write(vdso.base + position, bytes)?;
        }
        Ok(())
    }
}
