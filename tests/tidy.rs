//! Project rules that the compiler does not check.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use proc_macro2::{Span, TokenStream, TokenTree};

const MAX_FILE_LINES: usize = 800;
const MAX_LINE: usize = 100;

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// Returns the files under `folder` that have this extension, sorted.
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
    ["src", "sim", "runtime", "crates", "tools", "tests"]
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

/// Tokenizes Rust source. Doc comments become attributes, and other comments are dropped.
fn tokens(text: &str) -> TokenStream {
    text.parse().unwrap()
}

/// Flattens nested groups into a list of tokens, without the brackets.
fn leaves(code: TokenStream) -> Vec<TokenTree> {
    let inside = |token| match token {
        TokenTree::Group(group) => leaves(group.stream()),
        leaf @ (TokenTree::Ident(_) | TokenTree::Punct(_) | TokenTree::Literal(_)) => vec![leaf],
    };
    code.into_iter().flat_map(inside).collect()
}

/// Returns the number and the width of each line that is too long. A line is exempt if it holds a
/// literal that would not fit on a line of its own.
fn long_lines(text: &str) -> Vec<(usize, usize)> {
    let mut tokens = leaves(tokens(text));
    tokens.retain(|token| matches!(token, TokenTree::Literal(_)));
    let literals: Vec<Span> = tokens.iter().map(TokenTree::span).collect();
    let mut found = Vec::new();
    for (line, number) in text.lines().zip(1..) {
        let columns = line.chars().count();
        let indent = columns - line.trim_start().chars().count();
        let fills_it = |literal: &Span| {
            let start = literal.start();
            let end = literal.end();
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
    let markers =
        ["TO_DO", "FIX_ME", "todo_!(", "unimplemented_!("].map(|marker| marker.replace('_', ""));
    let mut broken = Vec::new();
    for (name, text) in sources() {
        for (index, line) in text.lines().enumerate() {
            if markers.iter().any(|marker| line.contains(marker.as_str())) {
                broken.push(format!("{name}:{}: {}", index + 1, line.trim()));
            }
        }
    }
    report("finish the work, or open an issue", &broken);
}

/// The modules of the core that every other module may use.
const BASE: &[&str] = &[
    "time",
    "rng",
    "ids",
    "error",
    "defect",
    "config",
    "event",
    "machine",
    "op",
    "channel",
    "format",
    "message",
    "access",
    "tuning",
    "collections",
];

/// The other modules of the core, each with the modules that it may use in addition to `BASE`.
const LAYERS: &[(&str, &[&str])] = &[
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

/// A path relative to the crate root: `["broker", "Broker"]`.
type Names = Vec<String>;

/// Returns every `crate::` or `super::` path in `code` with its line number, whether it is in an
/// import, a function body or a macro. `module` is the path of the file. `group` is the path before
/// the enclosing braces, as in `use crate::{..}`.
fn paths(code: TokenStream, module: &[String], group: &[String]) -> Vec<(usize, Names)> {
    let code: Vec<TokenTree> = code.into_iter().collect();
    let is = |at: usize, c: char| matches!(&code[at], TokenTree::Punct(it) if it.as_char() == c);
    let is_mod = |token: &TokenTree| matches!(token, TokenTree::Ident(it) if it == "mod");
    let mut found = Vec::new();
    let mut path = Names::new();
    for (at, token) in code.iter().enumerate() {
        let continues = at >= 2 && is(at - 2, ':') && is(at - 1, ':');
        match token {
            TokenTree::Ident(name) => {
                if !continues {
                    // The name after `as` is not a path in the group.
                    let is_entry = at == 0 || is(at - 1, ',');
                    path = if is_entry { group.to_vec() } else { Names::new() };
                }
                path.push(name.to_string());
                let line = name.span().start().line;
                found.extend(resolve(&path, module).map(|names| (line, names)));
            }
            TokenTree::Group(inner) if continues => {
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

/// Resolves a path that `module` uses. Returns `None` if the path does not start with `crate` or
/// `super`, or has no name after them.
fn resolve(path: &[String], module: &[String]) -> Option<Names> {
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
            "super" => {
                names.pop();
            }
            _ => names.push(name.clone()),
        }
    }
    Some(names)
}

/// Returns the direct children of `parent` that a file uses, with line numbers.
fn modules_used(text: &str, module: &[String], parent: &[String]) -> BTreeSet<(usize, String)> {
    let below =
        |(line, path): (usize, Names)| Some((line, path.strip_prefix(parent)?.first()?.clone()));
    paths(tokens(text), module, &[]).into_iter().filter_map(below).collect()
}

fn may_use(module: &str, used: &str) -> bool {
    if BASE.contains(&used) || used == module {
        return true;
    }
    let below = LAYERS.iter().find(|(name, _)| *name == module).map(|(_, below)| *below);
    below.is_some_and(|below| below.contains(&used))
}

#[test]
fn core_modules_import_only_lower_layers() {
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

/// Returns the text of a file without its tests, which may use any module.
fn without_tests(path: &Path) -> Option<String> {
    let name = path.display().to_string();
    if name.contains("/tests/") || name.ends_with("/tests.rs") {
        return None;
    }
    let text = fs::read_to_string(path).unwrap();
    let end = text.find("#[cfg(test)]\nmod tests {").unwrap_or(text.len());
    Some(text[..end].to_owned())
}

/// Returns the module path of a file under `folder`: `["world", "disk", "log"]`.
fn module_path(folder: &str, path: &Path) -> Vec<String> {
    let name = path.strip_prefix(root().join(folder)).unwrap().with_extension("");
    let names = name.components().map(|part| part.as_os_str().to_str().unwrap().to_owned());
    names.filter(|name| name != "mod").collect()
}

/// What each module or crate uses.
type Graph = BTreeMap<String, BTreeSet<String>>;

/// Returns the modules that are part of an import cycle, or that depend on one.
fn cyclic(mut uses: Graph) -> Vec<String> {
    while let Some(leaf) = uses.iter().find(|(_, used)| !used.iter().any(|u| uses.contains_key(u)))
    {
        let leaf = leaf.0.clone();
        uses.remove(&leaf);
    }
    uses.iter().map(|(name, used)| format!("{name} uses {used:?}")).collect()
}

/// Returns the folder of each crate in the workspace. That of the core is `.`.
fn crate_folders() -> Vec<String> {
    let manifests = ["sim", "runtime", "crates", "tools"].map(|folder| files(folder, "toml"));
    let manifests = manifests.into_iter().flatten().filter(|path| path.ends_with("Cargo.toml"));
    let folder = |manifest: PathBuf| {
        manifest.parent().unwrap().strip_prefix(root()).unwrap().display().to_string()
    };
    let mut folders = Vec::from_iter(manifests.map(folder).chain([".".to_owned()]));
    folders.sort();
    folders
}

/// Returns the siblings that each child of `parent` uses. `folder` has the sources of a crate.
fn imports(folder: &str, parent: &[String]) -> Graph {
    let mut uses = Graph::new();
    for path in files(folder, "rs") {
        let module = module_path(folder, &path);
        let child = module.strip_prefix(parent).and_then(<[String]>::first);
        let (Some(child), Some(text)) = (child, without_tests(&path)) else { continue };
        let used = modules_used(&text, &module, parent).into_iter().map(|(_, name)| name);
        uses.entry(child.clone()).or_default().extend(used.filter(|name| name != child));
    }
    uses
}

/// Returns everything that `start` uses, directly or not.
fn reachable<'a>(uses: &'a Graph, start: &str) -> BTreeSet<&'a str> {
    let mut found = BTreeSet::new();
    let mut pending = Vec::from_iter(uses.get(start).into_iter().flatten());
    while let Some(name) = pending.pop() {
        if found.insert(name.as_str()) {
            pending.extend(uses.get(name).into_iter().flatten());
        }
    }
    found
}

/// An import between two top-level modules of a crate.
struct Import {
    folder: &'static str,
    from: &'static str,
    to: &'static str,
}

/// The imports that close a cycle. Without them, no crate has one. Do not add to this list.
const CYCLIC_IMPORTS: &[Import] = &[
    Import { folder: "sim/simulator/invariants", from: "partition", to: "compaction" },
    Import { folder: "sim/simulator/invariants", from: "partition", to: "transaction" },
    Import { folder: "sim/simulator/conformance", from: "responses", to: "logs" },
    Import { folder: "sim/application/runner", from: "search", to: "recording" },
    Import { folder: "sim/simulator/world", from: "connection", to: "hold" },
];

#[test]
fn modules_have_no_import_cycles() {
    let mut broken = Vec::new();
    // The core has layers instead.
    for folder in crate_folders().into_iter().filter(|folder| folder != ".") {
        let all = imports(&format!("{folder}/src"), &[]);
        let mut uses = all.clone();
        for Import { from, to, .. } in CYCLIC_IMPORTS.iter().filter(|known| known.folder == folder)
        {
            let is_present = uses.get_mut(*from).is_some_and(|used| used.remove(*to));
            if !is_present || !reachable(&all, to).contains(from) {
                broken.push(format!("{folder}: remove {from} to {to} from CYCLIC_IMPORTS"));
            }
        }
        broken.extend(cyclic(uses).iter().map(|line| format!("{folder}: {line}")));
    }
    report("break the import cycle", &broken);
}

#[test]
fn large_modules_have_no_import_cycles_inside() {
    let parents = [
        ("runtime/src", "cli"),
        ("runtime/src", "security"),
        ("sim/processes/isolation/src", "linux"),
        ("sim/simulator/cluster/src", "scenario"),
    ];
    let mut broken = Vec::new();
    for (folder, parent) in parents {
        let uses = imports(folder, &[parent.to_owned()]);
        assert!(uses.len() > 2, "{folder} has no module {parent}");
        broken.extend(cyclic(uses).iter().map(|line| format!("{folder}/{parent}: {line}")));
    }
    report("break the import cycle", &broken);
}

#[test]
fn an_import_cycle_is_found() {
    let graph = |edges: &[(&str, &str)]| {
        edges.iter().map(|(from, to)| ((*from).into(), [(*to).into()].into())).collect()
    };
    assert_eq!(cyclic(graph(&[("a", "b"), ("b", "c")])), [""; 0]);
    assert_eq!(cyclic(graph(&[("a", "b"), ("b", "c"), ("c", "a")])).len(), 3);
}

/// Returns the name of a package of the workspace as the architecture page has it.
fn short_name(package: &str) -> String {
    package.strip_prefix("seedlog-").unwrap_or(package).to_owned()
}

#[test]
fn each_package_is_named_after_its_directory() {
    for folder in crate_folders().into_iter().filter(|folder| folder != ".") {
        let text = fs::read_to_string(root().join(&folder).join("Cargo.toml")).unwrap();
        let manifest: toml::Value = toml::from_str(&text).unwrap();
        let name = short_name(manifest["package"]["name"].as_str().unwrap());
        assert_eq!(Some(&*name), folder.rsplit('/').next());
    }
}

/// Returns the crates of the workspace that each one depends on, without its tests.
fn crate_dependencies() -> Graph {
    let mut uses = Graph::new();
    for folder in crate_folders() {
        let text = fs::read_to_string(root().join(folder).join("Cargo.toml")).unwrap();
        let manifest: toml::Value = toml::from_str(&text).unwrap();
        let targets = manifest.get("target").and_then(toml::Value::as_table);
        let sections = targets.into_iter().flat_map(toml::Table::values).chain([&manifest]);
        let tables = sections.filter_map(|section| section.get("dependencies")?.as_table());
        let own = tables.flat_map(toml::Table::keys).filter(|name| name.starts_with("seedlog"));
        let name = short_name(manifest["package"]["name"].as_str().unwrap());
        uses.insert(name, own.map(|name| short_name(name)).collect());
    }
    uses
}

#[test]
fn the_architecture_page_shows_the_dependencies_of_every_crate() {
    let page = fs::read_to_string(root().join("docs/internals/architecture.md")).unwrap();
    let mut shown = Graph::new();
    for (user, used) in page.lines().filter_map(|line| line.split_once(" ──> ")) {
        let used = Vec::from_iter(used.split(", ").map(str::to_owned));
        for name in &used {
            shown.entry(name.clone()).or_default();
        }
        shown.entry(user.trim().to_owned()).or_default().extend(used);
    }
    let actual = crate_dependencies();
    assert_eq!(Vec::from_iter(shown.keys()), Vec::from_iter(actual.keys()), "name every crate");
    for name in actual.keys() {
        assert_eq!(reachable(&shown, name), reachable(&actual, name), "the arrows from {name}");
    }
}

/// Returns the names of the crates that a package depends on without its default features.
fn library_dependencies(package: &str) -> BTreeSet<String> {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["tree", "--offline", "--no-default-features", "--edges=normal", "--prefix=none"]);
    let output = cargo.args(["--package", package]).current_dir(root()).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let tree = String::from_utf8(output.stdout).unwrap();
    tree.lines().filter_map(|line| line.split(' ').next()).map(str::to_owned).collect()
}

#[test]
fn libraries_do_not_depend_on_the_command_line() {
    let forbidden: [(&str, &[&str]); 3] = [
        ("seedlog-sim", &["clap", "ctrlc", "indicatif", "mimalloc", "tokio"]),
        ("seedlog-runtime", &["clap", "rustyline", "seedlog-sim"]),
        ("seedlog-wire", &["clap", "tokio"]),
    ];
    for (package, names) in forbidden {
        let used = library_dependencies(package);
        assert!(used.contains("seedlog"), "{package}: {used:?}");
        for name in names {
            assert!(!used.contains(*name), "{package} depends on {name}");
        }
    }
}

#[test]
fn the_judge_depends_on_no_server_proxy_or_clock() {
    let mut used = library_dependencies("seedlog-judge");
    used.retain(|name| name.starts_with("seedlog-") || name == "tokio");
    assert_eq!(
        Vec::from_iter(used),
        ["seedlog-catalog", "seedlog-judge", "seedlog-schemas", "seedlog-text"]
    );
}

#[test]
fn the_dist_profile_optimizes_every_crate_fully() {
    let manifest = fs::read_to_string(root().join("Cargo.toml")).unwrap();
    let overrides = |profile: &str| {
        let (_, rest) = manifest.split_once(&format!("[profile.{profile}.package]\n")).unwrap();
        let lines = rest.lines().take_while(|line| !line.is_empty());
        lines.filter_map(|line| line.split_once(" = ")).collect::<BTreeMap<&str, &str>>()
    };
    let mut levels = overrides("release");
    levels.extend(overrides("dist"));
    levels.retain(|_, level| !level.starts_with("{ opt-level = 3"));
    assert!(levels.is_empty(), "reset these in [profile.dist.package]: {levels:?}");
}

/// Returns whether a file may use what `.clippy.toml` forbids: command lines, benchmarks, the
/// mutation tool, and the code that runs on real sockets and files.
fn may_be_exempt(name: &str) -> bool {
    let prefixes = [
        "sim/src/command/",
        "sim/simulator/cargo-sim/",
        "sim/simulator/commands/",
        "sim/src/bench/",
        "sim/examples/",
        "sim/src/simulation/",
        "runtime/",
        "crates/recording/",
        "sim/simulator/serve/src/server/",
        "crates/config-files/src/spring/tests/differential.rs",
        "sim/simulator/cluster/src/scenario/deployment/scan_tests.rs",
        "sim/processes/clock/",
        "sim/processes/image/",
        "sim/processes/isolation/",
        "sim/processes/ptrace/",
        "sim/processes/scheduler/",
        "sim/application/init/",
        "sim/application/logins/",
        "sim/application/postgres/src/",
        "sim/application/proxy/src/",
        "sim/application/stores/",
        "sim/application/supervisor/src/",
        "sim/application/logs/src/",
        "sim/application/runner/src/",
        "sim/application/spec/src/",
        "sim/application/trial/src/",
        "sim/tests/test/",
        "sim/check/",
        "tools/mutation-",
        "tests/guide/reports.rs",
        "tests/released.rs",
    ];
    prefixes.iter().any(|prefix| name.starts_with(prefix))
}

#[test]
fn only_command_lines_and_drivers_read_the_environment() {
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
    assert!(!may_be_exempt("sim/simulator/world/src/lib.rs") && !may_be_exempt("src/rng.rs"));
}

/// The crates with I/O that `seedlog-judge` depends on, and what it may import from each. These
/// items are data and pure functions.
const PURE_IMPORTS: &[&str] = &[
    "std::{borrow, cell, cmp, collections, fmt, hash, iter, mem, num, ops, ptr::eq, slice, str}",
    "std::{net::{IpAddr, SocketAddr}, path::PathBuf, sync::Arc, time::{Duration, UNIX_EPOCH}}",
    "clap::ValueEnum",
    "seedlog_schemas::decode_protobuf",
];

/// Returns every complete path in `code`. `group` is the path before the enclosing braces.
fn full_paths(code: TokenStream, group: &[String]) -> Vec<Names> {
    let mut found: Vec<Names> = Vec::new();
    let mut colons = 0;
    for token in code {
        let text = token.to_string();
        let parent = if colons == 2 { found.pop() } else { None };
        colons = if text == ":" { colons + 1 } else { 0 };
        match token {
            TokenTree::Group(inner) => {
                found.extend(full_paths(inner.stream(), &parent.unwrap_or_default()));
            }
            TokenTree::Ident(_) | TokenTree::Punct(_) if parent.is_some() => {
                found.push([parent.unwrap_or_default(), vec![text]].concat());
            }
            TokenTree::Ident(_) => found.push([group, &[text]].concat()),
            TokenTree::Punct(_) | TokenTree::Literal(_) => {}
        }
    }
    found
}

/// Returns the paths and the macros in a source file through which it could do I/O.
fn impure_paths(text: &str) -> Vec<String> {
    let allowed = full_paths(tokens(&PURE_IMPORTS.join(", ")), &[]);
    let mut found = full_paths(tokens(text), &[]);
    found.retain(|path| {
        let is_restricted = allowed.iter().any(|pure| pure[0] == path[0]);
        let prints = ["print", "println", "eprint", "eprintln"].contains(&path[0].as_str());
        prints || (is_restricted && !allowed.iter().any(|pure| path.starts_with(pure)))
    });
    found.iter().map(|path| path.join("::")).collect()
}

#[test]
fn the_judge_imports_nothing_that_does_io() {
    let mut broken = Vec::new();
    for file in files("sim/application/judge/src", "rs") {
        let found = impure_paths(&without_tests(&file).unwrap_or_default());
        broken.extend(found.iter().map(|path| format!("{}: {path}", file.display())));
    }
    report("do the I/O in the runner, or add a pure item to PURE_IMPORTS", &broken);
}

#[test]
fn an_import_with_io_is_found() {
    assert_eq!(impure_paths("use std::fmt::{self, Display};"), [""; 0]);
    assert_eq!(impure_paths("use std::net::{SocketAddr, TcpStream};"), ["std::net::TcpStream"]);
    assert_eq!(impure_paths("use seedlog_schemas::*;"), ["seedlog_schemas::*"]);
    assert_eq!(impure_paths("fn f() { println!(std::fs::read(a)) }"), ["println", "std::fs::read"]);
}

#[test]
fn every_scenario_begins_with_its_claim_and_is_run_by_a_test() {
    let tests: String =
        files("tests", "rs").iter().map(|path| fs::read_to_string(path).unwrap()).collect();
    let index = fs::read_to_string(root().join("scenarios/README.md")).unwrap();
    let mut broken = Vec::new();
    for path in files("scenarios", "toml") {
        let name = path.strip_prefix(root()).unwrap().display().to_string();
        let text = fs::read_to_string(&path).unwrap();
        if !text.lines().next().is_some_and(|line| line.starts_with("# ") && line.len() > 20) {
            broken.push(format!("{name}: the first line is a comment that states the claim"));
        }
        let stem = path.file_stem().unwrap().to_str().unwrap();
        // `zoo.rs`, `known_issues.rs` and `shrink.rs` run whole folders.
        let whole = ["zoo/", "holes/", "repros/"].iter().any(|folder| name.contains(folder));
        if !whole && !tests.contains(&format!("\"{stem}\"")) {
            broken.push(format!("{name}: no test in tests/ names it"));
        }
        let link = format!("]({})", name.trim_start_matches("scenarios/"));
        if !whole && !index.contains(&link) {
            broken.push(format!("{name}: scenarios/README.md does not list it"));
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
fn every_form_of_import_is_found() {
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
fn lower_layers_may_not_use_higher_ones() {
    assert!(may_use("broker", "replica"));
    assert!(!may_use("replica", "broker"));
    assert!(!may_use("broker", "controller"));
    assert!(!may_use("time", "log"));
}
