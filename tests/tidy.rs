//! The house rules that no compiler checks.
#![expect(clippy::unwrap_used, reason = "a test that cannot read the house fails")]

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use proc_macro2::{Span, TokenStream, TokenTree};

const MAX_FILE_LINES: usize = 800;
const MAX_LINE: usize = 100;

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// Every file below a folder with that ending, in order.
fn files(folder: &str, ending: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let mut folders = vec![root().join(folder)];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(&folder).unwrap_or_else(|e| panic!("{}: {e}", folder.display())) {
            let path = entry.unwrap().path();
            if path.is_dir() {
                folders.push(path);
            } else if path.extension().is_some_and(|extension| extension == ending) {
                found.push(path);
            }
        }
    }
    found.sort();
    found
}

fn sources() -> Vec<(String, String)> {
    ["src", "sim", "runtime", "crates", "tests"]
        .iter()
        .flat_map(|folder| files(folder, "rs"))
        .map(|path| {
            let name = path.strip_prefix(root()).unwrap().display().to_string();
            (name, fs::read_to_string(&path).unwrap())
        })
        .collect()
}

fn report(rule: &str, broken: &[String]) {
    assert!(broken.is_empty(), "{rule}:\n  {}", broken.join("\n  "));
}

/// The tokens of Rust text. Of its comments only those are left that document something, as
/// attributes.
fn tokens(text: &str) -> TokenStream {
    text.parse().unwrap()
}

/// Every token but the brackets, whatever group it stands in.
fn leaves(code: TokenStream) -> Vec<TokenTree> {
    let inside = |token| match token {
        TokenTree::Group(group) => leaves(group.stream()),
        leaf @ (TokenTree::Ident(_) | TokenTree::Punct(_) | TokenTree::Literal(_)) => vec![leaf],
    };
    code.into_iter().flat_map(inside).collect()
}

/// Lines that are too long (from 1, with their columns), but for those that a single literal makes
/// so: one that would not fit on a line of its own either.
fn long_lines(text: &str) -> Vec<(usize, usize)> {
    let mut tokens = leaves(tokens(text));
    tokens.retain(|token| matches!(token, TokenTree::Literal(_)));
    let literals: Vec<Span> = tokens.iter().map(TokenTree::span).collect();
    let mut found = Vec::new();
    for (line, number) in text.lines().zip(1..) {
        let columns = line.chars().count();
        let indent = columns - line.trim_start().chars().count();
        let fills_it = |literal: &Span| {
            let (start, end) = (literal.start(), literal.end());
            let is_here = start.line == number && end.line == number;
            is_here && indent + end.column - start.column >= MAX_LINE
        };
        let is_comment = line.trim_start().starts_with("//");
        if columns > MAX_LINE && (is_comment || !literals.iter().any(fills_it)) {
            found.push((number, columns));
        }
    }
    found
}

#[test]
fn files_and_lines_stay_short() {
    let mut broken = Vec::new();
    for (name, text) in sources() {
        let lines = text.lines().count();
        if lines > MAX_FILE_LINES {
            broken.push(format!("{name}: {lines} lines"));
        }
        for (line, columns) in long_lines(&text) {
            broken.push(format!("{name}:{line}: {columns} columns"));
        }
    }
    report("split by concern", &broken);
}

#[test]
fn nothing_is_left_unfinished() {
    let marks =
        ["TO_DO", "FIX_ME", "todo_!(", "unimplemented_!("].map(|mark| mark.replace('_', ""));
    let mut broken = Vec::new();
    for (name, text) in sources() {
        for (index, line) in text.lines().enumerate() {
            if marks.iter().any(|mark| line.contains(mark.as_str())) {
                broken.push(format!("{name}:{}: {}", index + 1, line.trim()));
            }
        }
    }
    report("finish it or file it", &broken);
}

/// What every room may use.
const GROUND: &[&str] = &[
    "time", "rng", "ids", "error", "defect", "config", "event", "machine", "op", "channel",
    "format", "message", "access",
];

/// The core's rooms above the ground, and the rooms that each may use beside the ground and itself.
const ROOMS: &[(&str, &[&str])] = &[
    ("record", &[]),
    ("metadata", &["record"]),
    ("log", &["record"]),
    ("replica", &["record", "log", "metadata"]),
    ("raft", &["record", "log"]),
    ("coordinator", &["record", "log", "raft", "metadata"]),
    ("controller", &["record", "log", "metadata", "raft", "coordinator"]),
    ("broker", &["record", "log", "metadata", "replica", "raft", "coordinator"]),
    ("client", &["record", "coordinator"]),
];

/// The modules of the simulator from the ground up: each may use those before it.
const LAYERS: &[&str] = &[
    "panics",
    "value",
    "world",
    "codecs",
    "check",
    "app",
    "scenario",
    "cluster",
    "conduct",
    "fault",
    "workload",
    "account",
    "run",
    "bench",
    "command",
    "simulation",
];

/// A path below the crate: `["broker", "Broker"]`.
type Names = Vec<String>;

/// What a file names of its crate, with the line (from 1): by `crate::` or `super::`, alone or in a
/// group, in imports, in bodies and in macros. `module` is the file's own, and `group` the path
/// before the braces that the code stands in.
fn paths(code: TokenStream, module: &[String], group: &[String]) -> Vec<(usize, Names)> {
    let code: Vec<TokenTree> = code.into_iter().collect();
    let is = |at: usize, c: char| matches!(&code[at], TokenTree::Punct(it) if it.as_char() == c);
    let is_mod = |token: &TokenTree| matches!(token, TokenTree::Ident(it) if it == "mod");
    let mut found = Vec::new();
    let mut path = Names::new();
    for (at, token) in code.iter().enumerate() {
        let goes_on = at >= 2 && is(at - 2, ':') && is(at - 1, ':');
        match token {
            TokenTree::Ident(name) => {
                if !goes_on {
                    // What follows `as` is no path of the group.
                    let is_entry = at == 0 || is(at - 1, ',');
                    path = if is_entry { group.to_vec() } else { Names::new() };
                }
                path.push(name.to_string());
                let line = name.span().start().line;
                found.extend(below_the_crate(&path, module).map(|names| (line, names)));
            }
            TokenTree::Group(inner) if goes_on => {
                found.extend(paths(inner.stream(), module, &path));
            }
            TokenTree::Group(inner) => {
                let mut module = module.to_vec();
                if at >= 2 && is_mod(&code[at - 2]) {
                    module.push(code[at - 1].to_string());
                }
                found.extend(paths(inner.stream(), &module, &[]));
            }
            TokenTree::Punct(_) | TokenTree::Literal(_) => {}
        }
    }
    found
}

/// Where a path leads that a module names; none if it does not say that it stays in the crate, or
/// only climbs yet.
fn below_the_crate(path: &[String], module: &[String]) -> Option<Names> {
    if path.last().is_some_and(|name| ["crate", "super", "self"].contains(&name.as_str())) {
        return None;
    }
    let mut names = match path[0].as_str() {
        "crate" => Names::new(),
        "super" => module.to_vec(),
        _ => return None,
    };
    for name in path {
        match name.as_str() {
            "crate" | "self" => {}
            "super" => drop(names.pop()),
            _ => names.push(name.clone()),
        }
    }
    Some(names)
}

/// The modules right below `parent` that a file names, with the line.
fn modules_used(text: &str, module: &[String], parent: &[String]) -> BTreeSet<(usize, String)> {
    let below =
        |(line, path): (usize, Names)| Some((line, path.strip_prefix(parent)?.first()?.clone()));
    paths(tokens(text), module, &[]).into_iter().filter_map(below).collect()
}

fn may_use(room: &str, used: &str) -> bool {
    if GROUND.contains(&used) || used == room {
        return true;
    }
    let below = ROOMS.iter().find(|(name, _)| *name == room).map(|(_, below)| *below);
    below.is_some_and(|below| below.contains(&used))
}

#[test]
fn no_room_imports_upward_or_sideways() {
    let mut broken = Vec::new();
    for path in files("src", "rs") {
        let module = module_path("src", &path);
        if module == ["lib"] {
            continue;
        }
        let text = fs::read_to_string(&path).unwrap();
        for (line, used) in modules_used(&text, &module, &[]) {
            if !may_use(&module[0], &used) {
                broken.push(format!("{}:{line}: {} uses {used}", path.display(), module[0]));
            }
        }
    }
    report("import downward only", &broken);
}

/// What a file of the simulator is built from: its text without its tests, which run whole worlds
/// and so may use everything.
fn without_tests(path: &Path) -> Option<String> {
    let name = path.display().to_string();
    if name.contains("/tests/") || name.ends_with("/tests.rs") {
        return None;
    }
    let text = fs::read_to_string(path).unwrap();
    let end = text.find("#[cfg(test)]\nmod tests {").unwrap_or(text.len());
    Some(text[..end].to_owned())
}

/// The names of modules from a folder down to a file: `["world", "disk", "log"]`.
fn module_path(folder: &str, path: &Path) -> Vec<String> {
    let name = path.strip_prefix(root().join(folder)).unwrap().with_extension("");
    let names = name.components().map(|part| part.as_os_str().to_str().unwrap().to_owned());
    names.filter(|name| name != "mod").collect()
}

#[test]
fn no_layer_of_the_simulator_imports_upward() {
    let place = |name: &str| LAYERS.iter().position(|layer| *layer == name);
    let mut broken = Vec::new();
    for path in files("sim/src", "rs") {
        let module = module_path("sim/src", &path);
        let Some(text) = without_tests(&path).filter(|_| module != ["lib"] && module != ["main"])
        else {
            continue;
        };
        let own = place(&module[0]).unwrap_or_else(|| panic!("{} has no layer", module[0]));
        for (line, used) in modules_used(&text, &module, &[]) {
            if place(&used).is_none_or(|used| used > own) {
                broken.push(format!("{}:{line}: {} uses {used}", path.display(), module[0]));
            }
        }
    }
    report("use layers below only", &broken);
}

#[test]
fn no_files_of_the_scenario_language_need_each_other_in_a_circle() {
    let mut uses: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for path in files("sim/src/scenario", "rs") {
        let module = module_path("sim/src", &path);
        let (Some(own), Some(text)) = (module.get(1), without_tests(&path)) else { continue };
        let used = modules_used(&text, &module, &module[..1]);
        let used = used.into_iter().map(|(_, name)| name).filter(|name| name != own);
        uses.entry(own.clone()).or_default().extend(used);
    }
    // Whoever needs nobody who is left is no part of a circle.
    while let Some(free) = uses.iter().find(|(_, used)| !used.iter().any(|u| uses.contains_key(u)))
    {
        let free = free.0.clone();
        uses.remove(&free);
    }
    let circle: Vec<String> =
        uses.iter().map(|(name, used)| format!("{name} uses {used:?}")).collect();
    report("one needs the other, not both each other", &circle);
}

/// Whether a file may use what `.clippy.toml` forbids: the command line and its test, benchmarks,
/// the tool for mutations, and all of the runtime, which is the real world.
fn may_be_exempt(name: &str) -> bool {
    let rooms = [
        "sim/src/command/",
        "sim/src/bench/",
        "sim/src/simulation/",
        "runtime/",
        "crates/recording/",
        "crates/services/",
        "crates/mutation-",
        "tests/released.rs",
    ];
    rooms.iter().any(|room| name.starts_with(room))
}

#[test]
fn the_environment_is_looked_at_by_the_command_line_only() {
    let mut broken = Vec::new();
    for (name, text) in sources() {
        let code = leaves(tokens(&text));
        let exempt = code.iter().find(|token| token.to_string().starts_with("disallowed_"));
        if let Some(lint) = exempt.filter(|_| !may_be_exempt(&name)) {
            broken.push(format!("{name}:{}: {lint}", lint.span().start().line));
        }
    }
    report("no exemption from determinism here", &broken);
    assert!(may_be_exempt("sim/src/command/sweep.rs"));
    assert!(!may_be_exempt("sim/src/world/mod.rs") && !may_be_exempt("src/rng.rs"));
}

#[test]
fn every_scenario_begins_with_its_claim_and_is_run_by_a_test() {
    let tests: String =
        files("tests", "rs").iter().map(|path| fs::read_to_string(path).unwrap()).collect();
    let mut broken = Vec::new();
    for path in files("scenarios", "toml") {
        let name = path.strip_prefix(root()).unwrap().display().to_string();
        let text = fs::read_to_string(&path).unwrap();
        if !text.lines().next().is_some_and(|line| line.starts_with("# ") && line.len() > 20) {
            broken.push(format!("{name}: the first line is a comment that states the claim"));
        }
        let stem = path.file_stem().unwrap().to_str().unwrap();
        // `zoo.rs`, `holes.rs` and `shrink.rs` run whole folders.
        let whole = ["zoo/", "holes/", "repros/"].iter().any(|folder| name.contains(folder));
        if !whole && !tests.contains(&format!("\"{stem}\"")) {
            broken.push(format!("{name}: no test in tests/ names it"));
        }
    }
    report("a scenario is a claim that a test runs", &broken);
}

#[test]
fn a_long_line_is_found_unless_one_literal_makes_it_long() {
    let word = "x".repeat(MAX_LINE);
    assert_eq!(long_lines(&format!("let {word} = 1;")), [(1, MAX_LINE + 9)]);
    assert_eq!(long_lines(&format!("// {word}\n")), [(1, MAX_LINE + 3)]);
    assert_eq!(long_lines(&format!("/// {word}\n")), [(1, MAX_LINE + 4)]);
    assert_eq!(long_lines(&format!("say(\"{word}\");")), []);
    assert_eq!(long_lines(&format!("say(r#\"{word}\"#);")), []);
    let half = &word[..60];
    assert_eq!(long_lines(&format!("say(\"{half}\", \"{half}\");")), [(1, 132)]);
    assert_eq!(long_lines(&format!("{half}{half}(\"a\"); // \"{half}\"")), [(1, 192)]);
    assert_eq!(long_lines(&format!("{half}{half}('\"', '\"');")), [(1, 131)]);
}

#[test]
fn every_way_to_name_a_room_is_seen() {
    let module = ["a", "b"].map(str::to_owned);
    let names = |text: &str, parent: &[String]| -> Vec<String> {
        modules_used(text, &module, parent).into_iter().map(|(_, name)| name).collect()
    };
    let used = |text: &str| names(text, &[]);
    assert_eq!(used("use crate::broker::Broker;"), ["broker"]);
    assert_eq!(used("use crate::broker;"), ["broker"]);
    assert_eq!(used("use crate::broker as other;"), ["broker"]);
    assert_eq!(used("use crate::{broker as other, log};"), ["broker", "log"]);
    let group = "use crate::{\n    broker,\n    log::{Log, read::Read},\n    time::Now,\n};";
    assert_eq!(used(group), ["broker", "log", "time"]);
    assert_eq!(
        used("fn f() { crate::broker::serve(); g(crate::client::new) }"),
        ["broker", "client"]
    );
    assert_eq!(used("use super::super::broker;"), ["broker"]);
    assert_eq!(used("use super::broker;"), ["a"]);
    assert_eq!(used("use broker::{self, std::broker};"), [""; 0]);
    assert_eq!(
        used("mod tests {\n    use super::super::super::{client, log};\n}"),
        ["client", "log"]
    );
    assert_eq!(used("mod tests {\n    use super::super::broker;\n}"), ["a"]);
    assert_eq!(used("/// As [`crate::broker`] says.\nlet a = \"crate::client\";"), [""; 0]);
    assert_eq!(
        modules_used("\n\nuse crate::broker;", &module, &[]),
        [(3, "broker".to_owned())].into()
    );
    let inside = names("use super::c::C;\nuse crate::a::d;\nuse crate::e;", &module[..1]);
    assert_eq!(inside, ["c", "d"]);
}

#[test]
fn direction_is_downward() {
    assert!(may_use("broker", "replica"));
    assert!(!may_use("replica", "broker"));
    assert!(!may_use("broker", "controller"));
    assert!(!may_use("time", "log"));
}
