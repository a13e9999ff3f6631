//! What the pages show is so: their commands print it, and the code of `docs/processors.md`
//! compiles as it stands there and does what the page says.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use proc_macro2::TokenStream;
use seedlog::op::SendRecord;
use seedlog_sim::Simulation;
use seedlog_sim::app::{Feed, keyed};
use seedlog_sim::run::Verdict;
use seedlog_sim::world::Draw;

use self::seats::Clerk;
use crate::released::sim_in;

#[path = "guide/clerk.rs"]
mod clerk;
#[path = "guide/seats.rs"]
mod seats;

fn read(path: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(path);
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// Code without its comments and its layout.
fn code(text: &str) -> String {
    let text = text.lines().filter(|line| !line.starts_with("//!")).collect::<Vec<_>>().join("\n");
    text.parse::<TokenStream>().unwrap_or_else(|error| panic!("{error}: {text}")).to_string()
}

#[test]
fn the_page_has_the_code_that_is_compiled_here() {
    let page = read("docs/processors.md");
    let blocks = page.split("```rust\n").skip(1).map(|rest| rest.split("```").next());
    let blocks: Vec<&str> = blocks.map(|block| block.expect("it ends")).collect();
    let [library, test, mended, program] = &blocks[..] else { panic!("four: {blocks:?}") };
    assert_eq!(code(library), code(&read("tests/guide/seats.rs")));
    let deployed = read("crates/services/tests/clerk.rs").replace("super::seats::", "seats::");
    assert_eq!(code(program), code(&deployed));
    // Here it is a module of this program, and meant to fail.
    let test = test.replace("use seats::Clerk;", "");
    let mut own = read("tests/guide/clerk.rs")
        .replace("use super::seats::Clerk;", "")
        .replace("sim/examples/seats.toml", "tests/seats.toml");
    let expected = own.find("#[should_panic").expect("it fails on purpose");
    let line = own[expected..].find('\n').expect("a line");
    let found = own[expected..].split('"').nth(1).expect("what it finds");
    assert!(page.contains(found), "{found}");
    own.replace_range(expected..expected + line, "");
    assert_eq!(code(&test), code(&own));
    let example = code(&read("sim/examples/seats.rs"));
    assert!(example.contains(&code(mended)), "{mended}");
}

#[derive(Clone, Default)]
struct Requests(u64);

impl Feed for Requests {
    fn next(&mut self, dice: &mut dyn Draw) -> Option<SendRecord> {
        self.0 += 1;
        Some(keyed(format!("seat {}", dice.under(100)), format!("buyer {}", self.0)))
    }
}

#[test]
fn the_pages_own_scenario_runs() {
    let page = read("docs/processors.md");
    let scenario = blocks(&page).into_iter().find(|(_, text)| text.contains("[[app]]"));
    let file = Path::new(env!("CARGO_TARGET_TMPDIR")).join("own-seats.toml");
    fs::write(&file, scenario.expect("the page has one").1).expect("it is written");
    let report = Simulation::of(file)
        .processor("clerk", |setup| Clerk { sales: setup.output(), sold: BTreeSet::new() })
        .feed("requests", Requests::default())
        .run(1);
    assert_eq!(report.verdict, Verdict::Held, "{}", report.why);
}

/// A command that a page shows, with what it prints. `..` stands for lines that are left out.
struct Sample {
    page: String,
    command: String,
    shown: Vec<String>,
}

/// The text between two fences, and what stands behind the first of them.
fn blocks(text: &str) -> Vec<(String, String)> {
    let mut blocks = Vec::new();
    let mut lines = text.lines();
    while let Some(fence) = lines.find(|line| line.starts_with("```")) {
        let inside: Vec<&str> = lines.by_ref().take_while(|line| *line != "```").collect();
        blocks.push((fence[3..].to_owned(), inside.join("\n")));
    }
    blocks
}

fn samples(page: &str) -> Vec<Sample> {
    let mut samples: Vec<Sample> = Vec::new();
    for (_, block) in blocks(&read(page)) {
        let mut is_ours = false;
        for line in block.lines() {
            if let Some(command) = line.strip_prefix("$ ") {
                let command = command.strip_prefix("cargo sim ");
                is_ours = command.is_some();
                samples.extend(command.map(|command| Sample {
                    page: page.to_owned(),
                    command: command.to_owned(),
                    shown: Vec::new(),
                }));
            } else if is_ours {
                samples.last_mut().expect("a command").shown.push(line.to_owned());
            }
        }
    }
    samples
}

impl Sample {
    /// The first line that is shown and not printed there.
    fn wrong(&self, printed: &str) -> Option<&str> {
        let (mut printed, mut skips) = (printed.trim_end().lines(), false);
        for line in &self.shown {
            let found = match &**line {
                ".." => true,
                line if skips => printed.any(|next| next == line),
                line => printed.next() == Some(line),
            };
            if !found {
                return Some(line);
            }
            skips = line == "..";
        }
        (!skips && !self.shown.is_empty() && printed.next().is_some()).then_some("more is printed")
    }
}

const PAGES: [&str; 7] = [
    "README.md",
    "docs/failures.md",
    "docs/found.md",
    "docs/processors.md",
    "docs/reading-a-run.md",
    "docs/scenarios.md",
    "docs/sweeps.md",
];

#[test]
fn the_commands_of_the_pages_print_what_is_shown() {
    let folder = crate::shrink::folder("pages");
    let first = blocks(&read("README.md")).into_iter().find(|(kind, _)| kind == "toml");
    let (_, scenario) = first.expect("README has a scenario");
    fs::write(folder.join("orders.toml"), scenario).expect("it is written");
    let mut broken = Vec::new();
    for page in PAGES {
        for sample in samples(page) {
            // The first 170 of README's seeds are held, and would take a minute.
            let command = sample.command.replace("--seeds 0..200", "--seeds 170..200");
            // No search may be cut short on a busy machine.
            let searches = command.starts_with("explain") || command.starts_with("shrink");
            let command = command + if searches { " --budget 1h" } else { "" };
            let (_, printed) = sim_in(&folder, &command);
            if let Some(line) = sample.wrong(&printed) {
                let Sample { page, command, .. } = &sample;
                broken.push(format!("{page}: $ cargo sim {command}\n{line}\n-- is:\n{printed}"));
            }
        }
    }
    assert!(broken.is_empty(), "{}", broken.join("\n"));
}
