//! Finds the instructions at which the lines of a Go program's own code begin.
//!
//! Every Go program has a table of its lines for stack traces, even if it is stripped. The layout
//! is that of `pcHeader`, `_func` and `moduledata` in the package `runtime`, since Go 1.20.

use std::collections::BTreeMap;
use std::ffi::CStr;
use std::fs::File;

use elf::ElfStream;
use elf::endian::LittleEndian;

const MAGIC: u32 = 0xffff_fff1;
/// Offsets in the header of the table.
const INSTRUCTION_SIZE: usize = 6;
const FUNCTION_COUNT: usize = 8;
const TEXT_START: usize = 24;
const FUNCTION_NAMES: usize = 32;
const UNITS: usize = 40;
const FILE_NAMES: usize = 48;
const SEQUENCES: usize = 56;
const FUNCTIONS: usize = 64;
/// Offsets in the entry of a function.
const NAME: usize = 4;
const FILE_SEQUENCE: usize = 20;
const LINE_SEQUENCE: usize = 24;
const OPTIONAL_SEQUENCE_COUNT: usize = 28;
const UNIT: usize = 32;
/// This is the second of the optional sequences. Its value changes at calls.
const STACK_MAP_SEQUENCE: usize = 48;
/// Since Go 1.26, only this field of `moduledata` has the start of the text.
const MODULE_TEXT_START: usize = 176;
/// A file that every program has, in the standard library.
const RUNTIME_FILE: &str = "runtime/proc.go";

pub struct Line {
    /// An index of the files.
    pub file: usize,
    pub number: i64,
}

#[derive(Default)]
pub struct OwnLines {
    pub files: Vec<String>,
    /// By their addresses in the file.
    pub lines: BTreeMap<u64, Line>,
    /// The address of the first instruction, which shows where the program was loaded.
    pub entry: u64,
}

fn word(bytes: &[u8], at: usize) -> Option<u64> {
    Some(u64::from_le_bytes(*bytes.get(at..)?.first_chunk()?))
}

fn offset(bytes: &[u8], at: usize) -> Option<usize> {
    u32::from_le_bytes(*bytes.get(at..)?.first_chunk()?).try_into().ok()
}

fn read_varint(bytes: &mut &[u8]) -> Option<u64> {
    let length = bytes.iter().take(5).position(|byte| *byte < 0x80)? + 1;
    let digits = bytes.split_off(..length)?.iter().rev();
    Some(digits.fold(0, |value, byte| value << 7 | u64::from(byte & 0x7f)))
}

/// A value that applies to the instructions of a function from some distance on.
#[derive(Clone, Copy)]
struct Span {
    start: u64,
    value: i64,
}

struct Table<'a> {
    instruction_size: u64,
    count: usize,
    function_names: &'a [u8],
    units: &'a [u8],
    file_names: &'a [u8],
    sequences: &'a [u8],
    functions: &'a [u8],
}

impl<'a> Table<'a> {
    fn new(bytes: &'a [u8]) -> Option<Table<'a>> {
        let part = |field| bytes.get(usize::try_from(word(bytes, field)?).ok()?..);
        bytes.starts_with(&MAGIC.to_le_bytes()).then_some(Table {
            instruction_size: u64::from(*bytes.get(INSTRUCTION_SIZE)?),
            count: word(bytes, FUNCTION_COUNT)?.try_into().ok()?,
            function_names: part(FUNCTION_NAMES)?,
            units: part(UNITS)?,
            file_names: part(FILE_NAMES)?,
            sequences: part(SEQUENCES)?,
            functions: part(FUNCTIONS)?,
        })
    }

    fn all_functions(&self) -> impl Iterator<Item = &'a [u8]> {
        let entries = (0..self.count).map(|index| offset(self.functions, index * 8 + 4));
        entries.map_while(|entry| self.functions.get(entry?..))
    }

    /// Decodes a sequence, which has pairs of a change of the value and a length.
    fn spans(&self, function: &[u8], field: usize) -> impl Iterator<Item = Span> {
        let position = offset(function, field).filter(|position| *position > 0);
        let mut rest = position.and_then(|at| self.sequences.get(at..)).unwrap_or_default();
        let mut next = Span { start: 0, value: -1 };
        std::iter::from_fn(move || {
            let zigzag = read_varint(&mut rest).filter(|it| *it != 0 || next.start == 0)?;
            next.value += (zigzag >> 1).cast_signed() ^ -(zigzag & 1).cast_signed();
            let span = next;
            next.start += read_varint(&mut rest)? * self.instruction_size;
            Some(span)
        })
    }

    /// Returns the position of a file's name.
    fn file(&self, function: &[u8], span: Span) -> Option<usize> {
        offset(self.units, (offset(function, UNIT)? + usize::try_from(span.value).ok()?) * 4)
    }

    /// Returns the names of the files that are neither in a library nor generated, by position.
    fn own_files(&self) -> Option<BTreeMap<usize, &'a str>> {
        let mut names = BTreeMap::new();
        let mut main_file = None;
        for function in self.all_functions() {
            let first = self.spans(function, FILE_SEQUENCE).next();
            let Some(at) = first.and_then(|span| self.file(function, span)) else { continue };
            if self.function_names.get(offset(function, NAME)?..)?.starts_with(b"main.main\0") {
                main_file = Some(at);
            }
            if let std::collections::btree_map::Entry::Vacant(entry) = names.entry(at) {
                let name = CStr::from_bytes_until_nul(self.file_names.get(at..)?).ok()?;
                entry.insert(name.to_str().unwrap_or_default());
            }
        }
        let standard = names.values().find_map(|name| name.strip_suffix(RUNTIME_FILE))?;
        // With -trimpath, a file's name begins with its package.
        let root = |name: &'a str| name.split('/').next().unwrap_or(name);
        let main = main_file.map(|at| root(names[&at]));
        names.retain(|_, name| {
            let is_standard = match standard {
                "" => !root(name).contains('.') && Some(root(name)) != main,
                directory => name.starts_with(directory),
            };
            let is_library = is_standard || name.contains("@v") || name.contains("/vendor/");
            name.ends_with(".go") && !name.ends_with(".pb.go") && !is_library
        });
        Some(names)
    }

    fn own_lines(&self, text_start: u64) -> Option<OwnLines> {
        let names = self.own_files()?;
        let positions = Vec::from_iter(names.keys().copied());
        let files = names.into_values().map(String::from).collect();
        let mut own = OwnLines { files, ..OwnLines::default() };
        for function in self.all_functions() {
            let index_of = |span| positions.binary_search(&self.file(function, span)?).ok();
            if self.spans(function, FILE_SEQUENCE).next().and_then(index_of).is_none() {
                continue;
            }
            // The lines of inlined functions are in other files.
            let files = Vec::from_iter(self.spans(function, FILE_SEQUENCE));
            let entry = text_start + u64::try_from(offset(function, 0)?).ok()?;
            let lines = Vec::from_iter(self.spans(function, LINE_SEQUENCE));
            // A jump may lead past the first instruction of a line, so its calls count too.
            let has_stack_maps = offset(function, OPTIONAL_SEQUENCE_COUNT)? >= 2;
            let calls = has_stack_maps.then(|| self.spans(function, STACK_MAP_SEQUENCE));
            for Span { start, .. } in lines.iter().copied().chain(calls.into_iter().flatten()) {
                let value =
                    lines.iter().rfind(|line| line.start <= start).map_or(0, |line| line.value);
                let span = files.iter().rfind(|file| file.start <= start);
                if let Some(file) = span.copied().and_then(index_of).filter(|_| value > 0) {
                    own.lines.insert(entry + start, Line { file, number: value });
                }
            }
        }
        Some(own)
    }
}

/// Returns `None` for a program in another language, or whose table has an unknown layout.
pub fn own_lines(program: File) -> Option<OwnLines> {
    let mut elf = ElfStream::<LittleEndian, File>::open_stream(program).ok()?;
    let entry = elf.ehdr.e_entry;
    let text = *elf.section_header_by_name(".text").ok()??;
    let mut read = |name: &str| {
        let header = *elf.section_header_by_name(name).ok()??;
        Some(elf.section_data(&header).ok()?.0.to_vec())
    };
    let table = read(".gopclntab").or_else(|| read(".data.rel.ro.gopclntab"))?;
    let in_module = read(".go.module").and_then(|module| word(&module, MODULE_TEXT_START));
    // A breakpoint at a wrong address would corrupt the program.
    let is_in_text = |address: &u64| (text.sh_addr..text.sh_addr + text.sh_size).contains(address);
    let text_start = word(&table, TEXT_START).into_iter().chain(in_module).find(is_in_text)?;
    let own = Table::new(&table)?.own_lines(text_start)?;
    own.lines.keys().all(is_in_text).then_some(OwnLines { entry, ..own })
}
