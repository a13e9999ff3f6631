//! Backward compatibility tests for released scenarios, recordings, command lines, `--json` output
//! and programs. `tests/released/README.md` describes the fixtures.

use std::fs;
use std::mem::discriminant;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::Arc;

use seedlog_sim::command::{USAGE, execute, replay, run};
use seedlog_sim::run::{Recording, Run, Verdict};
use seedlog_sim::scenario::Scenario;
use serde_json::Value;

/// The processor from the released README.
#[path = "released/seats/tests/clerk.rs"]
mod clerk;
/// One use of every other public item in the released docs.
#[path = "released/seats/tests/items.rs"]
mod items;

const ROOT: &str = env!("CARGO_MANIFEST_DIR");

fn released(name: &str) -> PathBuf {
    Path::new(ROOT).join("tests/released").join(name)
}

fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

fn files(folder: &str) -> Vec<PathBuf> {
    let entries = fs::read_dir(released(folder)).expect("the directory exists");
    let mut files: Vec<PathBuf> = entries.map(|entry| entry.expect("readable").path()).collect();
    files.sort();
    assert!(files.len() > 3, "{files:?}");
    files
}

fn report(broken: &[String]) {
    assert!(broken.is_empty(), "backward compatibility is broken:\n  {}", broken.join("\n  "));
}

/// Reads a list of scenario names, each with a CRC-32.
fn checksums(path: &Path) -> Vec<(String, u32)> {
    let line = |line: &str| {
        let (sum, name) = line.split_once(' ')?;
        Some((name.to_owned(), u32::from_str_radix(sum, 16).ok()?))
    };
    read(path).lines().map(|text| line(text).expect("a checksum and a name")).collect()
}

/// Returns the names of all released scenarios, each with the CRC-32 of its released text.
fn scenarios() -> Vec<(String, u32)> {
    checksums(&released("scenarios.txt"))
}

fn crc32(text: &str) -> u32 {
    crc::Crc::<u32>::new(&crc::CRC_32_ISO_HDLC).checksum(text.as_bytes())
}

/// Scenario keys that have been renamed, as (old, new).
const RENAMED_KEYS: [(&str, &str); 6] = [
    ("atlas", "fault-budget"),
    ("calm", "stabilization"),
    ("conduct", "conformance"),
    ("doubled", "duplicated"),
    ("repeated", "reprocessed"),
    ("whims", "rare-calls"),
];

/// Removes the comment from a line of TOML. Released scenarios have no multi-line strings.
fn without_comment(line: &str) -> &str {
    let mut quote = None;
    let mut chars = line.char_indices();
    while let Some((at, c)) = chars.next() {
        match (quote, c) {
            (None, '#') => return &line[..at],
            (None, '"' | '\'') => quote = Some(c),
            (Some('"'), '\\') => _ = chars.next(),
            _ if quote == Some(c) => quote = None,
            _ => {}
        }
    }
    line
}

/// Returns the part of a scenario that determines its runs. Drops comments, blank lines and
/// `[claims]`, which only affects the verdict, and gives renamed keys their new names.
fn normalize(text: &str) -> String {
    let is_separator = |c: char| !c.is_ascii_alphanumeric() && c != '_' && c != '-';
    let mut normalized = String::new();
    let mut in_claims = false;
    for line in text.lines().map(|line| without_comment(line).trim()) {
        if line.starts_with('[') {
            in_claims = line == "[claims]";
        }
        if in_claims || line.is_empty() {
            continue;
        }
        let (keys, value) = line.split_at(line.find(['=', '"', '\'']).unwrap_or(line.len()));
        for part in keys.split_inclusive(is_separator) {
            let key = part.trim_end_matches(is_separator);
            let renamed = RENAMED_KEYS.iter().find(|(old, _)| *old == key);
            normalized.extend([renamed.map_or(key, |(_, new)| *new), &part[key.len()..]]);
        }
        normalized.extend([value, "\n"]);
    }
    normalized
}

#[test]
fn normalize_ignores_only_comments_blank_lines_claims_and_key_spelling() {
    let text = "# A.\nphases.calm = 1 # B.\n\n[claims]\nlost = 0\n\n[atlas]\nx = \"\\\"# calm\"\n";
    assert_eq!(normalize(text), "phases.stabilization = 1\n[fault-budget]\nx = \"\\\"# calm\"\n");
}

/// A released scenario must be equivalent to its released text, or have an exact copy of that text
/// in `tests/released/`. This file runs the copies; `scenarios.rs` and `zoo.rs` run the others.
///
/// `tests/released-scenarios.txt` has the CRC-32 of each scenario at commit 1735ce9 after
/// [`normalize`].
#[test]
fn a_changed_released_scenario_has_a_copy_of_its_old_text() {
    let exact = scenarios();
    let normalized = checksums(&Path::new(ROOT).join("tests/released-scenarios.txt"));
    let [names, listed] =
        [&exact, &normalized].map(|list| list.iter().map(|(name, _)| name).collect::<Vec<_>>());
    assert_eq!(names, listed, "both lists must name the same scenarios");
    let mut broken = Vec::new();
    for ((name, exact), (_, normalized)) in exact.iter().zip(&normalized) {
        let current = Path::new(ROOT).join(name);
        let copy = released(name);
        if !current.exists() {
            broken.push(format!("{name}: was removed, but users' command lines refer to it"));
        }
        let is_preserved = match copy.exists() {
            true => crc32(&read(&copy)) == *exact,
            false => {
                crc32(&normalize(&fs::read_to_string(current).unwrap_or_default())) == *normalized
            }
        };
        if !is_preserved {
            let command = format!("git show 1735ce9:{name} > tests/released/{name}");
            broken.push(format!("{name}: has changed; keep the released text with: {command}"));
        }
    }
    report(&broken);
}

/// The released version of this scenario relied on applications committing offsets for partitions
/// that they knew were lost. Applications abort instead, so it holds even with its defect enabled.
const CORRECTED: &str = "scenarios/zoo/random-transactional-id.toml";

/// Describes the verdict of a released scenario if it is not the expected one.
fn unexpected_verdict(name: &str) -> Option<String> {
    let scenario = match Scenario::load(&released(name), &[]) {
        Ok(scenario) => Arc::new(scenario),
        Err(error) => return Some(error.to_string()),
    };
    // A seed may give a different run than at the release. Skip seeds that are undecided.
    let seeds = scenario.seed..scenario.seed + 3;
    let mut reports = seeds.map(|seed| execute(&scenario, seed));
    let report = reports.find(|report| report.verdict != Verdict::Undecided);
    let Some(report) = report else { return Some("is undecided".into()) };
    let found = report.findings.first().map(|finding| &*finding.code);
    let expected = scenario.violates.iter().map(|code| &**code);
    let is_right = match scenario.violates.is_empty() || name == CORRECTED {
        true => report.verdict == Verdict::Held,
        false => {
            report.verdict == Verdict::Violated && expected.map(Some).any(|code| code == found)
        }
    };
    let describe = || format!("{} {:?} of seed {}", report.verdict.name(), found, report.seed);
    (!is_right).then(describe)
}

#[test]
fn released_scenarios_have_their_expected_verdicts() {
    let kept = scenarios().into_iter().filter(|(name, _)| released(name).exists());
    let mismatch =
        |(name, _): (String, u32)| unexpected_verdict(&name).map(|end| format!("{name}: {end}"));
    report(&kept.filter_map(mismatch).collect::<Vec<String>>());
}

#[test]
fn all_released_scenario_syntax_still_parses() {
    let refused = |path: &PathBuf| Scenario::load(path, &[]).err().map(|error| error.to_string());
    report(&files("language").iter().filter_map(refused).collect::<Vec<String>>());
}

#[test]
fn released_recordings_replay_with_the_same_verdict() {
    for path in files("recordings") {
        let name = path.display().to_string();
        let recording = Recording::parse(&name, &read(&path)).unwrap_or_else(|e| panic!("{e}"));
        let run = Run::replaying(recording.clone(), None).unwrap_or_else(|e| panic!("{e}"));
        let replayed = replay(run, &recording);
        assert_eq!(replayed.report.verdict.name(), recording.verdict, "{name}");
        assert_eq!(replayed.report.broken(), recording.broken, "{name}");
        let carried_out = replayed.carried_out;
        let recorded = recording.len();
        assert!(carried_out * 10 >= recorded * 8, "{name}: {carried_out} of {recorded}");
        let code = match (replayed.report.verdict == Verdict::Held, replayed.parted) {
            (false, _) => 1,
            (true, None) => 0,
            // This is the exit code with `--exact`.
            (true, Some(_)) => 3,
        };
        assert_eq!(replayed.exit_code(), code, "{name}");
    }
}

/// Returns a command that runs one ignored test of this binary in `folder`.
#[expect(clippy::disallowed_methods, reason = "tests a process's output and exit code")]
fn ignored_test(test: &str, folder: &Path) -> Command {
    let mut command = Command::new(std::env::current_exe().expect("the test binary has a path"));
    command.args([test, "--exact", "--ignored", "--nocapture"]).current_dir(folder);
    // With several threads, the harness adds a line to the output of a test that takes a minute.
    command.arg("--test-threads=1");
    command.env_remove("SEED").env_remove("TRACE").stdin(Stdio::null());
    command
}

/// Separates the test harness's output from that of `sim`.
const BEGIN: &str = "\nsim:\n";

#[test]
#[ignore = "not a test: other tests start it as the `sim` command"]
#[expect(clippy::disallowed_methods, reason = "reads the command line")]
fn sim_main() {
    let words = std::env::args_os().skip_while(|word| word != "--").skip(1);
    print!("{BEGIN}");
    let code = run(["sim".into()].into_iter().chain(words)).unwrap_or_else(|error| {
        eprintln!("sim: {error}");
        USAGE
    });
    std::process::exit(code.into());
}

fn sim(line: &str) -> (Option<i32>, String) {
    sim_in(Path::new(ROOT), &line.replace("OUT", env!("CARGO_TARGET_TMPDIR")))
}

/// Runs `sim` with the arguments in `line` in `folder`. Returns its exit code and stdout.
pub fn sim_in(folder: &Path, line: &str) -> (Option<i32>, String) {
    let words = line.split_whitespace();
    let mut command = ignored_test("released::sim_main", folder);
    let Output { status, stdout, .. } = command.arg("--").args(words).output().expect("spawns");
    let text = String::from_utf8(stdout).expect("the output is UTF-8");
    let (_, text) = text.split_once(BEGIN).expect("sim_main ran");
    (status.code(), text.to_owned())
}

#[test]
fn released_command_lines_keep_their_exit_codes() {
    let mut broken = Vec::new();
    for line in read(&released("commands.txt")).lines() {
        let Some((code, line)) = line.split_at_checked(1).filter(|(code, _)| *code != "#") else {
            continue;
        };
        let (now, _) = sim(line);
        if now != code.parse().ok() {
            broken.push(format!("sim{line}: exit code {now:?}, expected {code}"));
        }
    }
    report(&broken);
}

/// The fixtures in `json/`, and the command lines that must print compatible objects.
const PRINTED: [(&str, &str); 5] = [
    ("run", "run scenarios/zoo/truncate-to-hw.toml --json"),
    ("run", "sweep scenarios/zoo/truncate-to-hw.toml --seeds 1..2 --json"),
    ("replay", "replay tests/released/recordings/truncate-to-hw.toml --json"),
    ("trace", "trace tests/released/few/few.toml --format jsonl"),
    ("bench", "bench ping-pong/2-nodes/1-in-flight --json"),
];

/// Objects whose keys vary from run to run.
const VARIABLE_KEYS: [&str; 4] = ["counters", "drawn", "faults", "sometimes"];

/// Adds an error to `broken` for each key of `then` that is missing in `now` or has another type.
fn missing(then: &Value, now: &Value, at: &str, broken: &mut Vec<String>) {
    match (then, now) {
        (Value::Object(then), Value::Object(now)) => {
            let keys_vary = VARIABLE_KEYS.iter().any(|name| at.ends_with(name));
            for (key, value) in then {
                match now.get(key) {
                    Some(now) => missing(value, now, &format!("{at}.{key}"), broken),
                    None if keys_vary => {}
                    None => broken.push(format!("{at}.{key}: is missing")),
                }
            }
        }
        (Value::Array(then), Value::Array(now)) => match (then.first(), now.first()) {
            (Some(then), Some(now)) => missing(then, now, &format!("{at}[0]"), broken),
            (Some(_), None) => broken.push(format!("{at}: is empty")),
            (None, _) => {}
        },
        // A null in the fixture gives no type to compare with.
        (Value::Null, _) => {}
        _ if discriminant(then) == discriminant(now) => {}
        _ => broken.push(format!("{at}: is {now}, was {then}")),
    }
}

#[test]
fn json_output_keeps_its_keys_and_types() {
    let mut broken = Vec::new();
    for (name, line) in PRINTED {
        let then = read(&released(&format!("json/{name}.json")));
        let then = serde_json::from_str(&then).expect("the fixture is valid JSON");
        let (_, printed) = sim(line);
        match printed.lines().next().map(serde_json::from_str) {
            Some(Ok(now)) => missing(&then, &now, &format!("sim {line}: "), &mut broken),
            Some(Err(_)) | None => broken.push(format!("sim {line}: prints no JSON")),
        }
    }
    report(&broken);
}

/// Returns the element and attribute names in an XML document.
fn tags(text: &str) -> Vec<&str> {
    let words = text.split([' ', '\n', '>']);
    let named = words.filter_map(|word| match word.split_once("=\"") {
        Some((attribute, _)) => Some(attribute),
        None => word.strip_prefix('<'),
    });
    named.collect()
}

#[test]
fn junit_report_keeps_its_elements_and_attributes() {
    let line = "scenarios/zoo/truncate-to-hw.toml tests/released/few/few.toml --seeds 1..2";
    sim(&format!("sweep {line} --junit OUT/junit.xml"));
    let now = read(&Path::new(env!("CARGO_TARGET_TMPDIR")).join("junit.xml"));
    let now = tags(&now);
    let then = read(&released("junit.xml"));
    let removed = tags(&then).into_iter().filter(|name| !now.contains(name));
    report(&removed.map(str::to_owned).collect::<Vec<String>>());
}

/// Only resolves the dependencies, because building the crate would rebuild all of seedlog. Its
/// tests are compiled into this binary instead, and run in the crate's directory.
#[test]
fn a_crate_outside_of_the_workspace_finds_its_dependencies() {
    let outside = Path::new(env!("CARGO_TARGET_TMPDIR")).join("seats");
    fs::create_dir_all(outside.join("src")).expect("the directory is created");
    let manifest = read(&released("seats/Cargo.toml")).replace("../../..", ROOT);
    let library = read(&released("seats/src/lib.rs"));
    let lock = read(&Path::new(ROOT).join("Cargo.lock"));
    for (name, text) in [("Cargo.toml", manifest), ("src/lib.rs", library), ("Cargo.lock", lock)] {
        fs::write(outside.join(name), text).expect("the file is written");
    }
    let mut tree = Command::new(env!("CARGO"));
    let output = tree.args(["tree", "--offline", "--depth=1"]).current_dir(outside).output();
    let Output { status, stdout, stderr } = output.expect("cargo starts");
    assert!(status.success(), "{}", String::from_utf8_lossy(&stderr));
    let found = String::from_utf8(stdout).expect("the output is UTF-8");
    assert!(found.contains(" seedlog v") && found.contains(" seedlog-sim v"), "{found}");
}

#[test]
fn cargo_has_the_sim_and_seedlog_aliases() {
    let output = Command::new(env!("CARGO")).arg("--list").current_dir(ROOT).output();
    let list =
        String::from_utf8(output.expect("cargo starts").stdout).expect("the output is UTF-8");
    for command in ["sim", "seedlog"] {
        let is_it = |line: &str| line.split_whitespace().take(2).eq([command, "alias:"]);
        assert!(list.lines().any(is_it), "cargo {command}: {list}");
    }
}

/// Runs a test of the released `seats` crate. Returns its exit code and output.
fn run_seats_test(test: &str) -> (Option<i32>, String) {
    let output = ignored_test(&format!("released::{test}"), &released("seats")).output();
    let Output { status, stdout, stderr } = output.expect("spawns");
    let text = [stdout, stderr].concat();
    let text = String::from_utf8(text).expect("the output is UTF-8");
    assert!(text.contains("running 1 test\n"), "{test} was not found: {text}");
    (status.code(), text)
}

#[test]
fn the_released_readme_example_finds_the_double_sale() {
    let (code, output) = run_seats_test("clerk::the_clerk_sells_each_seat_once");
    assert_eq!(code, Some(101), "{output}");
    for words in ["U1 user", " was sold to ", "SEED=", "cargo test"] {
        assert!(output.contains(words), "{words}: {output}");
    }
}

#[test]
fn the_released_simulation_api_still_works() {
    let (code, output) = run_seats_test("items::every_door_of_a_simulation_is_open");
    assert_eq!(code, Some(0), "{output}");
}
