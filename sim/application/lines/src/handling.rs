//! Finds the part of a program that handles inputs.
//!
//! It begins with the functions in which a line first ran after the first input was sent, and adds
//! those that they may call. So it leaves out the start, and the other features of a monolith.
//! If a table or a framework has called such a function, its neighbors may be handlers too.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use seedlog::time::Instant;
use seedlog_judge::lines::{FileLines, Lines};

use crate::outline::{Block, Kind, Outline, Target};
use crate::program::{Located, Program};

#[derive(Default)]
pub struct HandlingCode {
    pub(crate) lines: BTreeMap<String, BTreeSet<u32>>,
}

/// Returns the lines around one that has first run for an input, which handle inputs too.
fn surroundings(
    outline: &Outline,
    file: &FileLines,
    line: u32,
    first_input: Instant,
) -> Option<RangeInclusive<u32>> {
    let enclosing = Vec::from_iter(outline.blocks.iter().filter(|it| it.body.contains(&line)));
    let position = enclosing.iter().rposition(|block| matches!(block.kind, Kind::Function(_)));
    let function = position.map(|position| enclosing[position]);
    let is_new = |block: &&Block| block.first_run(file).is_some_and(|run| run.at >= first_input);
    // A function that was already running, such as `main`, handles inputs only in its loop.
    let mut inner = enclosing[position.unwrap_or(0)..].iter().copied();
    let main_loop = inner.find(|block| block.kind == Kind::Loop);
    Some(function.filter(is_new).or(main_loop).or(function)?.body.clone())
}

/// A name that some lines call, or list in a table.
struct Callee<'a> {
    name: &'a str,
    /// Whether it is called on another object, which may be of a library.
    may_be_foreign: bool,
}

fn callees<'a>(outline: &'a Outline, lines: &RangeInclusive<u32>) -> Vec<Callee<'a>> {
    let calls = outline.calls.iter().filter(|call| lines.contains(&call.line));
    let called = calls.map(|call| Callee {
        name: &call.name,
        may_be_foreign: !["", "self.", "this."].contains(&call.receiver.as_str()),
    });
    let choices = outline.choices.iter().filter(|choice| lines.contains(&choice.line));
    let listed = choices.filter_map(|choice| match &choice.target {
        Target::Function(name) => Some(Callee { name, may_be_foreign: false }),
        Target::Block(_) => None,
    });
    called.chain(listed).collect()
}

/// Returns the functions that have not run, and that no code calls by name, if another such
/// function of the file has handled an input.
fn other_handlers(
    outline: &Outline,
    file: &FileLines,
    called: &BTreeSet<&str>,
    first_input: Instant,
) -> Vec<RangeInclusive<u32>> {
    let uncalled =
        outline.blocks.iter().filter(|it| it.name().is_some_and(|name| !called.contains(name)));
    let has_handler =
        uncalled.clone().any(|it| it.first_run(file).is_some_and(|run| run.at >= first_input));
    let others = uncalled.filter(|block| has_handler && block.has_run(file) == Some(false));
    others.map(|block| block.body.clone()).collect()
}

impl Program {
    /// Returns when the function around each of some lines first ran for an input, from its first
    /// line to its last. `normal` has the lines of a run without faults.
    pub fn first_runs(
        &self,
        path: &str,
        lines: impl Iterator<Item = u32>,
        normal: &Lines,
        first_input: Instant,
    ) -> Vec<RangeInclusive<Instant>> {
        let (Some(outline), Some(file)) = (self.files.get(path), normal.files.get(path)) else {
            return Vec::new();
        };
        let bodies = lines.filter_map(|line| surroundings(outline, file, line, first_input));
        let mut bodies = Vec::from_iter(bodies);
        bodies.dedup();
        let times = bodies.iter().filter_map(|body| {
            let runs = file.lines.within(body).filter_map(|(_, run)| Some(run?.at));
            let times = BTreeSet::from_iter(runs.filter(|at| *at >= first_input));
            Some(*times.first()?..=*times.last()?)
        });
        times.collect()
    }
}

impl HandlingCode {
    /// `normal` has the lines of a run without faults.
    #[must_use]
    pub fn new(program: &Program, normal: &Lines, first_input: Instant) -> HandlingCode {
        let mut pending: Vec<(&str, RangeInclusive<u32>)> = Vec::new();
        let calls = program.files.values().flat_map(|outline| &outline.calls);
        let called = BTreeSet::from_iter(calls.map(|call| call.name.as_str()));
        for (path, file) in &normal.files {
            let Some(outline) = program.files.get(path) else { continue };
            let probes = file.lines.0.iter();
            let new = probes.filter(|(_, run)| run.is_some_and(|run| run.at >= first_input));
            let ranges =
                new.filter_map(|(line, _)| surroundings(outline, file, *line, first_input));
            let ranges = ranges.chain(other_handlers(outline, file, &called, first_input));
            pending.extend(ranges.map(|range| (path.as_str(), range)));
        }
        // Only a name links a call to its function. A method that ran at the start, such as `run`,
        // probably shares its name with one of a library.
        let ran_at_start = |Located { file, block }: &Located<'_>| {
            let first_run = normal.files.get(*file).and_then(|lines| block.first_run(lines));
            first_run.is_some_and(|run| run.at < first_input)
        };
        let mut code = HandlingCode::default();
        while let Some((path, range)) = pending.pop() {
            let known = code.lines.entry(path.into()).or_default();
            if range.clone().all(|line| known.contains(&line)) {
                continue;
            }
            known.extend(range.clone());
            for Callee { name, may_be_foreign } in callees(&program.files[path], &range) {
                let function = program.function(name, path);
                let function = function.filter(|it| !(may_be_foreign && ran_at_start(it)));
                pending.extend(function.map(|it| (it.file, it.block.body.clone())));
            }
        }
        code
    }

    pub(crate) fn has(&self, file: &str, line: u32) -> bool {
        self.lines.get(file).is_some_and(|lines| lines.contains(&line))
    }

    /// Returns whether it has the header or the body of a block.
    pub(crate) fn has_block(&self, Located { file, block }: Located<'_>) -> bool {
        self.has(file, block.line)
            || (!block.body.is_empty() && self.has(file, *block.body.start()))
    }
}
