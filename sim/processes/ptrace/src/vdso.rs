//! Redirects the functions with which a process reads the clock without a system call.
//!
//! They are in the vDSO, a library that the kernel maps into every process, static ones included.
//! Their replacement goes to the end of its last page, beyond the segment that a process uses.

use std::{fs, io};

use super::procfs::Memory;
use super::sys::poke;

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

    /// Fills up the last word with the bytes that are there already.
    fn change(&self, position: u64, code: &[u8]) -> Option<Change> {
        let mut words = vec![[0; 8]; code.len().div_ceil(8)];
        self.memory.read(self.base + position, words.as_flattened_mut())?;
        words.as_flattened_mut()[..code.len()].copy_from_slice(code);
        Some(Change { position, words: words.into_iter().map(u64::from_ne_bytes).collect() })
    }

    fn patch(&self, code: &[u8], required: &[Function], optional: &[Function]) -> Option<Patch> {
        let size = self.section(self.section_count()?)?.next_multiple_of(PAGE_SIZE);
        let stub = size.checked_sub(u64::try_from(STUB_SIZE).ok()?)?;
        if stub < self.end_of_segments()? {
            return None;
        }
        let mut changes = vec![self.change(stub, &code[..usize::try_from(STUB_DATA).ok()?])?];
        let present = optional.iter().filter(|function| self.function(function.name).is_some());
        for Function { name, replacement } in required.iter().chain(present) {
            let position = self.function(name)?;
            changes.push(self.change(position, &jump(position, stub + replacement)?)?);
        }
        Some(Patch { changes, stub })
    }
}

struct Change {
    position: u64,
    words: Vec<u64>,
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
}

impl Patched {
    /// Sets the data of the stub in a stopped tracee.
    pub fn set_data(&self, thread: i32, data: u64) -> io::Result<()> {
        poke(thread, self.stub + STUB_DATA, data)
    }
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
        Ok(Patched { base, stub: base + self.stub })
    }

    /// Writes the code to a stopped tracee.
    pub fn apply(&self, thread: i32, vdso: &Patched) -> io::Result<()> {
        for Change { position, words } in &self.changes {
            for (address, word) in (vdso.base + position..).step_by(8).zip(words) {
                poke(thread, address, *word)?;
            }
        }
        Ok(())
    }
}
