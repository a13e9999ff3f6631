//! Tests the documentation: its commands print the output shown, its code compiles and behaves as
//! described, and its links and paths exist.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use proc_macro2::TokenStream;
use seedlog::op::SendRecord;
use seedlog_sim::Simulation;
use seedlog_sim::app::{Feed, keyed};
use seedlog_sim::check::Check;
use seedlog_sim::run::Verdict;
use seedlog_sim::world::Draw;

use self::seats::Clerk;
use crate::released::sim_in;

#[path = "guide/clerk.rs"]
mod clerk;
#[path = "guide/links.rs"]
mod links;
#[path = "guide/reports.rs"]
mod reports;
#[path = "guide/seats.rs"]
mod seats;

const PROCESSOR_GUIDE: &str = "docs/how-to/test-a-processor.md";

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

fn read(path: &str) -> String {
    let path = root().join(path);
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// Returns the path of every page of the manual, relative to the repository root.
fn pages() -> Vec<String> {
    let mut pages = vec!["README.md".to_owned(), "CONTRIBUTING.md".to_owned()];
    let mut folders = vec!["docs".to_owned()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(root().join(&folder)).expect("the directory is readable") {
            let entry = entry.expect("the directory is readable");
            let path = format!("{folder}/{}", entry.file_name().to_string_lossy());
            if entry.path().is_dir() {
                folders.push(path);
            } else if path.ends_with(".md") {
                pages.push(path);
            }
        }
    }
    pages.sort();
    pages
}

/// Returns the language and the text of each fenced code block that is not indented.
fn blocks(text: &str) -> Vec<(String, String)> {
    let mut blocks = Vec::new();
    let mut lines = text.lines();
    while let Some(fence) = lines.find(|line| line.starts_with("```")) {
        let inside: Vec<&str> = lines.by_ref().take_while(|line| *line != "```").collect();
        blocks.push((fence[3..].to_owned(), inside.join("\n")));
    }
    blocks
}

/// Returns the code blocks of a page that are in the given language.
fn blocks_of(page: &str, language: &str) -> Vec<String> {
    let blocks = blocks(&read(page)).into_iter();
    blocks.filter(|(kind, _)| kind == language).map(|(_, text)| text).collect()
}

/// Normalizes Rust code by removing its formatting, plain comments and module documentation.
fn code(text: &str) -> String {
    let text = text.lines().filter(|line| !line.starts_with("//!")).collect::<Vec<_>>().join("\n");
    text.parse::<TokenStream>().unwrap_or_else(|error| panic!("{error}: {text}")).to_string()
}

#[test]
fn the_processor_guide_shows_the_code_that_is_compiled() {
    let blocks = blocks_of(PROCESSOR_GUIDE, "rust");
    let [library, test, fix, program] = &blocks[..] else {
        panic!("expected four code blocks: {blocks:?}")
    };
    assert_eq!(code(library), code(&read("tests/guide/seats.rs")));
    let deployed = read("runtime/services/tests/clerk.rs").replace("super::seats::", "seats::");
    assert_eq!(code(program), code(&deployed));
    // The compiled copy is a module of this test binary, and is expected to fail.
    let test = test.replace("use seats::Clerk;", "");
    let mut compiled = read("tests/guide/clerk.rs")
        .replace("use super::seats::Clerk;", "")
        .replace("sim/examples/seats.toml", "tests/seats.toml");
    let start = compiled.find("#[should_panic").expect("the test is expected to fail");
    let length = compiled[start..].find('\n').expect("the attribute ends its line");
    let message = compiled[start..].split('"').nth(1).expect("the attribute has a message");
    assert!(read(PROCESSOR_GUIDE).contains(message), "{message}");
    compiled.replace_range(start..start + length, "");
    assert_eq!(code(&test), code(&compiled));
    let example = code(&read("sim/examples/seats.rs"));
    assert!(example.contains(&code(fix)), "{fix}");
}

#[derive(Clone, Default)]
struct Requests(u64);

impl Feed for Requests {
    fn next(&mut self, rng: &mut dyn Draw) -> Option<SendRecord> {
        self.0 += 1;
        Some(keyed(format!("seat {}", rng.under(100)), format!("buyer {}", self.0)))
    }
}

#[test]
fn the_minimal_scenario_of_the_processor_guide_holds() {
    let blocks = blocks_of(PROCESSOR_GUIDE, "toml");
    let scenario = blocks.iter().find(|text| text.contains("[[app]]"));
    let file = Path::new(env!("CARGO_TARGET_TMPDIR")).join("own-seats.toml");
    fs::write(&file, scenario.expect("the guide has a scenario")).expect("the file is written");
    let report = Simulation::of(file)
        .processor("clerk", |setup| Clerk { sales: setup.output(), sold: BTreeSet::new() })
        .feed("requests", Requests::default())
        .run(1);
    assert_eq!(report.verdict, Verdict::Held, "{}", report.why);
}

#[test]
fn the_reference_lists_every_check() {
    let page = read("docs/reference/output.md");
    let (_, reference) = sim_in(root(), "script");
    for check in Check::ALL {
        let code = check.code();
        let id = check.id();
        let row = format!("| {id} | {code} | {} | {} |", check.group(), check.claim());
        assert!(reference.contains(&row), "`sim script` needs this row:\n{row}");
        let letter = format!("(`{}`)", code.trim_end_matches(char::is_numeric));
        assert!(page.contains(&letter), "docs/reference/output.md must explain {letter}");
    }
}

/// The arguments of a `sim` command on a page, and the output shown. `..` marks omitted lines.
struct Sample {
    command: String,
    shown: Vec<String>,
    /// The blocks with `title="PATH"` since the previous command, by path.
    files: BTreeMap<String, String>,
}

fn samples(page: &str) -> Vec<Sample> {
    let mut samples: Vec<Sample> = Vec::new();
    let mut files = BTreeMap::new();
    for (fence, block) in blocks(&read(page)) {
        if let Some((_, title)) = fence.split_once(" title=") {
            files.insert(title.trim_matches('"').to_owned(), format!("{block}\n"));
        }
        let mut is_sample = false;
        for line in block.lines() {
            if let Some(line) = line.strip_prefix("$ ") {
                let command = line.strip_prefix("cargo ").unwrap_or(line).strip_prefix("sim ");
                // A node recording needs a real server, which `runtime/tests/recordings.rs` covers.
                let command = command.filter(|command| !command.ends_with(".rec"));
                is_sample = command.is_some();
                samples.extend(command.map(|command| Sample {
                    command: command.into(),
                    shown: Vec::new(),
                    files: std::mem::take(&mut files),
                }));
            } else if is_sample {
                samples.last_mut().expect("a command precedes it").shown.push(line.to_owned());
            }
        }
    }
    samples
}

impl Sample {
    /// Returns the first line of the sample that does not match the actual output.
    fn mismatch(&self, printed: &str) -> Option<&str> {
        let mut printed = printed.trim_end().lines();
        let mut skips = false;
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
        (!skips && !self.shown.is_empty() && printed.next().is_some()).then_some("(end of sample)")
    }
}

#[test]
fn commands_print_the_output_that_the_pages_show() {
    let folder = crate::shrink::folder("pages");
    let scenario = &blocks_of("docs/how-to/write-a-scenario.md", "toml")[0];
    fs::write(folder.join("orders.toml"), scenario).expect("the file is written");
    // Some commands appear on several pages, and are run only once.
    let mut outputs: BTreeMap<String, String> = BTreeMap::new();
    let mut broken = Vec::new();
    for page in pages() {
        for sample in samples(&page) {
            let command = sample.command.clone();
            // The time limit must not stop a search on a busy machine.
            let searches = command.starts_with("explain") || command.starts_with("shrink");
            let command = command + if searches { " --budget 1h" } else { "" };
            for (name, text) in &sample.files {
                let path = folder.join(name);
                fs::create_dir_all(path.parent().unwrap()).expect("the directory is created");
                fs::write(path, text).expect("the file is written");
                outputs.remove(&command);
            }
            let printed = outputs.entry(command).or_insert_with_key(|it| sim_in(&folder, it).1);
            if let Some(line) = sample.mismatch(printed) {
                let command = &sample.command;
                broken.push(format!("{page}: $ sim {command}\n{line}\n-- actual:\n{printed}"));
            }
        }
    }
    assert!(outputs.len() > 15, "too few samples were found: {:?}", outputs.keys());
    assert!(broken.is_empty(), "{}", broken.join("\n"));
}
