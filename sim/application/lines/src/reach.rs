//! Says how much of the code that handles inputs a test has run.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use seedlog_judge::lines::{FileLines, Lines, Unrecorded};
use serde::{Deserialize, Serialize};

use crate::Place;
use crate::handling::HandlingCode;
use crate::outline::{Block, Kind, Outline};
use crate::program::{Located, Program};

/// A function or an error branch.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct Item {
    pub place: Place,
    /// The name of the function, or of the one around the branch.
    pub function: Option<String>,
    pub has_run: bool,
}

/// The lines of one file that handle inputs.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct ReachedFile {
    pub path: String,
    pub ran: Vec<u32>,
    pub missed: Vec<u32>,
}

#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Reach {
    pub files: Vec<ReachedFile>,
    /// The largest is first.
    pub functions: Vec<Item>,
    /// Those that can hide an error come first, and of each kind those in a function that has run.
    pub error_branches: Vec<Item>,
    pub unrecorded: BTreeSet<Unrecorded>,
}

fn function_around<'a>(outline: &'a Outline, block: &Block) -> Option<&'a Block> {
    outline.blocks.iter().rfind(|other| other.name().is_some() && other.body.contains(&block.line))
}

impl Reach {
    /// `lines` are those of all trials.
    #[must_use]
    pub fn new(program: &Program, code: &HandlingCode, lines: &Lines) -> Reach {
        let mut reach = Reach { unrecorded: lines.unrecorded.clone(), ..Reach::default() };
        let mut functions = Vec::new();
        let mut branches = Vec::new();
        for (path, file) in lines.files.iter().filter(|(path, _)| code.lines.contains_key(*path)) {
            reach.add_file(path, file, code);
            let outline = &program.files[path];
            for block in &outline.blocks {
                let is_counted = code.has_block(Located { file: path, block });
                let Some(has_run) = block.has_run(file).filter(|_| is_counted) else { continue };
                let place = Place { file: path.clone(), line: block.line };
                if let Kind::Function(name @ Some(_)) = &block.kind {
                    let size = std::cmp::Reverse(block.body.clone().count());
                    functions.push((size, Item { place, function: name.clone(), has_run }));
                } else if let Some(handling) = block.handling {
                    let around = function_around(outline, block);
                    let is_remote = around.is_some_and(|it| it.has_run(file) == Some(false));
                    let function = around.and_then(Block::name).map(Into::into);
                    branches.push(((is_remote, handling), Item { place, function, has_run }));
                }
            }
        }
        functions.sort_by_key(|(rank, _)| *rank);
        branches.sort_by_key(|(rank, _)| *rank);
        reach.functions = functions.into_iter().map(|(_, item)| item).collect();
        reach.error_branches = branches.into_iter().map(|(_, item)| item).collect();
        reach
    }

    fn add_file(&mut self, path: &str, file: &FileLines, code: &HandlingCode) {
        let mut reached = ReachedFile { path: path.into(), ran: Vec::new(), missed: Vec::new() };
        for (line, run) in file.lines.0.iter().filter(|(line, _)| code.has(path, **line)) {
            if run.is_some() { &mut reached.ran } else { &mut reached.missed }.push(*line);
        }
        if !reached.ran.is_empty() || !reached.missed.is_empty() {
            self.files.push(reached);
        }
    }

    /// Returns all lines that the application has loaded, in the format of LCOV's tracefiles.
    #[must_use]
    pub fn lcov(lines: &Lines) -> String {
        let mut text = String::from("TN:seedlog\n");
        for (path, FileLines { lines, .. }) in &lines.files {
            let _ = writeln!(text, "SF:{path}");
            for (line, run) in &lines.0 {
                let _ = writeln!(text, "DA:{line},{}", u8::from(run.is_some()));
            }
            let ran = lines.0.values().flatten().count();
            let _ = writeln!(text, "LF:{}\nLH:{ran}\nend_of_record", lines.0.len());
        }
        text
    }
}
