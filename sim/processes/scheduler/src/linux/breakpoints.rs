//! Records the first run of each line of a Go program. A breakpoint takes no simulated time.
//!
//! The log has the format that `seedlog-lines` reads.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Component, Path, PathBuf};
use std::rc::Rc;
use std::time::SystemTime;

use seedlog_ptrace::procfs::Memory;
use seedlog_ptrace::sys::poke;
use seedlog_ptrace::time::MILLISECOND;
use seedlog_ptrace::vdso::auxiliary_value;

use super::arch::{BREAKPOINT, Registers};
use super::go::{self, OwnLines};
use super::state::{FileId, Tracer};
use crate::LINES_VARIABLE;

type Instruction = [u8; BREAKPOINT.len()];

/// A file that was run before.
#[derive(Default)]
pub struct KnownProgram {
    changed: Option<SystemTime>,
    /// It is `None` for another language.
    lines: Option<Rc<OwnLines>>,
}

/// The breakpoints in one process, and in its forks.
pub struct Breakpoints {
    program: Rc<OwnLines>,
    /// How far the program is from the addresses in its file.
    load_offset: u64,
    replaced: BTreeMap<u64, Instruction>,
    log: RefCell<File>,
}

/// Writes to the code of a stopped thread, and returns what was there.
fn replace(
    thread: i32,
    memory: &Memory,
    address: u64,
    new: Instruction,
) -> io::Result<Instruction> {
    // An aligned word does not reach into another page.
    let start = address & !7;
    let mut word = [0; 8];
    memory.read(start, &mut word).ok_or(io::ErrorKind::InvalidInput)?;
    let position = usize::try_from(address - start).map_err(io::Error::other)?;
    let old = word[position..].first_chunk_mut().ok_or(io::ErrorKind::InvalidInput)?;
    let old = std::mem::replace(old, new);
    poke(thread, start, u64::from_ne_bytes(word)).map(|()| old)
}

fn list_lines(program: &OwnLines) -> String {
    let mut numbers = vec![BTreeSet::new(); program.files.len()];
    program.lines.values().for_each(|line| _ = numbers[line.file].insert(line.number.to_string()));
    let entries = program.files.iter().zip(numbers);
    entries
        .map(|(path, numbers)| format!("lines\t{}\t{path}\n", Vec::from_iter(numbers).join(",")))
        .collect()
}

impl Tracer {
    /// Returns where a process wants its log. The process is isolated and the tracer is not, so
    /// that has to be in a directory of the run.
    fn log_directory(&self, process: i32) -> Option<PathBuf> {
        let environment = fs::read(format!("/proc/{process}/environ")).ok()?;
        let prefix = format!("{LINES_VARIABLE}=");
        let mut variables = environment.split(|byte| *byte == 0);
        let value = variables.find_map(|variable| variable.strip_prefix(prefix.as_bytes()))?;
        let directory = Path::new(OsStr::from_bytes(value));
        let fixed = self.namespaces.as_ref().and_then(|namespaces| namespaces.fixed_path);
        let is_inside = directory.starts_with(fixed.or(self.own_directory.as_deref())?)
            && directory.components().all(|part| part != Component::ParentDir);
        is_inside.then(|| directory.into())
    }

    fn own_lines(&mut self, process: i32) -> Option<Rc<OwnLines>> {
        let program = File::open(format!("/proc/{process}/exe")).ok()?;
        let metadata = program.metadata().ok()?;
        let file = FileId { device: metadata.dev(), inode: metadata.ino() };
        let known = self.go_programs.entry(file).or_default();
        // A build in the run may have put another program in the same file.
        let changed = metadata.modified().ok();
        if known.changed != changed {
            *known = KnownProgram { changed, lines: go::own_lines(program).map(Rc::new) };
        }
        known.lines.clone()
    }

    /// Is called before the first instruction of a program.
    pub fn set_breakpoints(&mut self, process: i32) -> io::Result<()> {
        self.process_of(process).inherited.breakpoints = None;
        let Some(directory) = self.log_directory(process) else { return Ok(()) };
        let Some(program) = self.own_lines(process) else { return Ok(()) };
        let path = directory.join(format!("go-{process}-{}", self.now()));
        let Ok(mut log) = File::create_new(path) else { return Ok(()) };
        log.write_all(list_lines(&program).as_bytes())?;
        let load_offset = auxiliary_value(process, libc::AT_ENTRY)?.wrapping_sub(program.entry);
        let memory = self.memory(process);
        let mut replaced = BTreeMap::new();
        for address in program.lines.keys().map(|address| address.wrapping_add(load_offset)) {
            replaced.insert(address, replace(process, &memory, address, BREAKPOINT)?);
        }
        let breakpoints = Breakpoints { program, load_offset, replaced, log: log.into() };
        self.process_of(process).inherited.breakpoints = Some(Rc::new(breakpoints));
        Ok(())
    }

    /// Removes the breakpoint at which a thread has stopped. Returns false if there is none.
    pub fn pass_breakpoint(&mut self, id: i32) -> io::Result<bool> {
        let Some(breakpoints) = self.process_of(id).inherited.breakpoints.clone() else {
            return Ok(false);
        };
        let Breakpoints { program, load_offset, replaced, log } = &*breakpoints;
        let registers = Registers::read(id)?.before_breakpoint();
        let address = registers.instruction_address();
        let Some(original) = replaced.get(&address) else { return Ok(false) };
        replace(id, &self.memory(id), address, *original)?;
        registers.write(id)?;
        let line = &program.lines[&address.wrapping_sub(*load_offset)];
        let time = self.wall_time() / MILLISECOND;
        let entry = format!("line\t{}\t{time}\t{}\n", line.number, program.files[line.file]);
        // A full disk must not end the application.
        let _ = log.borrow_mut().write_all(entry.as_bytes());
        Ok(true)
    }
}
