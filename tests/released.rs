//! What was released keeps working: scenarios, recorded runs, command lines, what `--json` prints,
//! and programs. `tests/released/README.md` says of when they are.

use std::fs;
use std::mem::discriminant;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::Arc;

use seedlog_sim::command::{USAGE, execute, replay, run};
use seedlog_sim::run::{Recording, Run, Verdict};
use seedlog_sim::scenario::Scenario;
use serde_json::Value;

/// The README's processor.
#[path = "released/seats/tests/clerk.rs"]
mod clerk;
/// Whatever else the docs led to.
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
    let entries = fs::read_dir(released(folder)).expect("the folder is there");
    let mut files: Vec<PathBuf> = entries.map(|entry| entry.expect("it reads").path()).collect();
    files.sort();
    assert!(files.len() > 3, "{files:?}");
    files
}

fn report(broken: &[String]) {
    assert!(broken.is_empty(), "somebody relies on it:\n  {}", broken.join("\n  "));
}

/// The names of all released scenarios, each with the CRC-32 of its text.
fn scenarios() -> Vec<(String, u32)> {
    let list = read(&released("scenarios.txt"));
    let line = |line: &str| {
        let (sum, name) = line.split_once(' ')?;
        Some((name.to_owned(), u32::from_str_radix(sum, 16).ok()?))
    };
    list.lines().map(|text| line(text).expect("a sum and a name")).collect()
}

/// A scenario without its claims: they judge its runs, and make no other ones.
fn without_claims(text: &str) -> String {
    let Some((before, claims)) = text.split_once("[claims]\n") else { return text.to_owned() };
    let after = claims.split_once("\n\n").map_or("", |(_, after)| after);
    format!("{before}{after}")
}

/// Those that are as they were are run by `scenarios.rs` and `zoo.rs`.
#[test]
fn a_released_scenario_that_changes_leaves_its_old_text_here() {
    let crc = crc::Crc::<u32>::new(&crc::CRC_32_ISO_HDLC);
    let mut broken = Vec::new();
    for (name, sum) in scenarios() {
        let (now, then) = (Path::new(ROOT).join(&name), released(&name));
        if !now.exists() {
            broken.push(format!("{name}: is gone, and command lines name it"));
        }
        let text = fs::read_to_string(if then.exists() { then } else { now }).unwrap_or_default();
        if crc.checksum(without_claims(&text).as_bytes()) != sum {
            let cure = format!("git show 1735ce9:{name} > tests/released/{name}");
            broken.push(format!("{name}: keep what it was: {cure}"));
        }
    }
    report(&broken);
}

/// Its applications went on to commit for partitions that they had heard they had lost. They abort
/// now, so that the schedule comes to no harm, whatever the switch breaks.
const CORRECTED: &str = "scenarios/zoo/random-transactional-id.toml";

/// What is wrong with how a scenario ends.
fn wrong_end(name: &str) -> Option<String> {
    let scenario = match Scenario::load(&released(name), &[]) {
        Ok(scenario) => Arc::new(scenario),
        Err(error) => return Some(error.to_string()),
    };
    // A seed may mean another run than it did: one that has too little to judge proves nothing.
    let seeds = scenario.seed..scenario.seed + 3;
    let mut reports = seeds.map(|seed| execute(&scenario, seed));
    let report = reports.find(|report| report.verdict != Verdict::Undecided);
    let Some(report) = report else { return Some("is undecided".into()) };
    let found = report.findings.first().map(|finding| &*finding.code);
    let asked = scenario.violates.iter().map(|code| &**code);
    let is_right = match scenario.violates.is_empty() || name == CORRECTED {
        true => report.verdict == Verdict::Held,
        false => report.verdict == Verdict::Violated && asked.map(Some).any(|code| code == found),
    };
    let told = || format!("{} {:?} of seed {}", report.verdict.name(), found, report.seed);
    (!is_right).then(told)
}

#[test]
fn released_scenarios_end_as_they_ask() {
    let kept = scenarios().into_iter().filter(|(name, _)| released(name).exists());
    let wrong = |(name, _): (String, u32)| wrong_end(&name).map(|end| format!("{name}: {end}"));
    report(&kept.filter_map(wrong).collect::<Vec<String>>());
}

#[test]
fn every_word_of_the_language_is_still_read() {
    let refused = |path: &PathBuf| Scenario::load(path, &[]).err().map(|error| error.to_string());
    report(&files("language").iter().filter_map(refused).collect::<Vec<String>>());
}

#[test]
fn recorded_runs_are_carried_out_and_end_as_they_did() {
    for path in files("recordings") {
        let name = path.display().to_string();
        let recording = Recording::parse(&name, &read(&path)).unwrap_or_else(|e| panic!("{e}"));
        let run = Run::replaying(recording.clone(), None).unwrap_or_else(|e| panic!("{e}"));
        let replayed = replay(run, &recording);
        assert_eq!(replayed.report.verdict.name(), recording.verdict, "{name}");
        assert_eq!(replayed.report.broken(), recording.broken, "{name}");
        let (carried_out, recorded) = (replayed.carried_out, recording.len());
        assert!(carried_out * 10 >= recorded * 8, "{name}: {carried_out} of {recorded}");
        let code = match (replayed.report.verdict == Verdict::Held, replayed.parted) {
            (false, _) => 1,
            (true, None) => 0,
            // It is another run since then, and proves nothing by holding.
            (true, Some(_)) => 3,
        };
        assert_eq!(replayed.exit_code(), code, "{name}");
    }
}

/// This program once more, for one test that others leave out, in that folder.
#[expect(clippy::disallowed_methods, reason = "what a process prints and ends with is tested")]
fn itself(test: &str, folder: &Path) -> Command {
    let mut command = Command::new(std::env::current_exe().expect("it runs"));
    command.args([test, "--exact", "--ignored", "--nocapture"]).current_dir(folder);
    // With more threads the harness prints a line of its own into a test that takes a minute.
    command.arg("--test-threads=1");
    command.env_remove("SEED").env_remove("TRACE").stdin(Stdio::null());
    command
}

/// What comes before what `sim` prints.
const BEGIN: &str = "\nsim:\n";

#[test]
#[ignore = "it is the command `sim`, as the tests beside it call it"]
#[expect(clippy::disallowed_methods, reason = "a command line comes in")]
fn sim_itself() {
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

/// The exit code of a command line of `sim` in that folder, and what it prints.
pub fn sim_in(folder: &Path, line: &str) -> (Option<i32>, String) {
    let words = line.split_whitespace();
    let mut command = itself("released::sim_itself", folder);
    let Output { status, stdout, .. } = command.arg("--").args(words).output().expect("it starts");
    let text = String::from_utf8(stdout).expect("text");
    let (_, text) = text.split_once(BEGIN).expect("it was called");
    (status.code(), text.to_owned())
}

#[test]
fn command_lines_end_with_the_codes_that_they_had() {
    let mut broken = Vec::new();
    for line in read(&released("commands.txt")).lines() {
        let Some((code, line)) = line.split_at_checked(1).filter(|(code, _)| *code != "#") else {
            continue;
        };
        let (now, _) = sim(line);
        if now != code.parse().ok() {
            broken.push(format!("sim{line}: {now:?}, and was {code}"));
        }
    }
    report(&broken);
}

/// Objects of `--json`, and what prints them.
const PRINTED: [(&str, &str); 5] = [
    ("run", "run scenarios/zoo/truncate-to-hw.toml --json"),
    ("run", "sweep scenarios/zoo/truncate-to-hw.toml --seeds 1..2 --json"),
    ("replay", "replay tests/released/recordings/truncate-to-hw.toml --json"),
    ("trace", "trace tests/released/few/few.toml --format jsonl"),
    ("bench", "bench ping-pong/2-nodes/1-in-flight --json"),
];

/// Keys that each run makes up.
const OF_THE_RUN: [&str; 4] = ["counters", "drawn", "faults", "sometimes"];

/// Adds what an object had and has no more, or has of another type.
fn missing(then: &Value, now: &Value, at: &str, broken: &mut Vec<String>) {
    match (then, now) {
        (Value::Object(then), Value::Object(now)) => {
            let is_made_up = OF_THE_RUN.iter().any(|name| at.ends_with(name));
            for (key, value) in then {
                match now.get(key) {
                    Some(now) => missing(value, now, &format!("{at}.{key}"), broken),
                    None if is_made_up => {}
                    None => broken.push(format!("{at}.{key}: is gone")),
                }
            }
        }
        (Value::Array(then), Value::Array(now)) => match (then.first(), now.first()) {
            (Some(then), Some(now)) => missing(then, now, &format!("{at}[0]"), broken),
            (Some(_), None) => broken.push(format!("{at}: is empty")),
            (None, _) => {}
        },
        // There is nothing to tell: another run may have it.
        (Value::Null, _) => {}
        _ if discriminant(then) == discriminant(now) => {}
        _ => broken.push(format!("{at}: {now}, and was {then}")),
    }
}

#[test]
fn what_json_told_is_still_told() {
    let mut broken = Vec::new();
    for (name, line) in PRINTED {
        let then = read(&released(&format!("json/{name}.json")));
        let then = serde_json::from_str(&then).expect("it is JSON");
        let (_, printed) = sim(line);
        match printed.lines().next().map(serde_json::from_str) {
            Some(Ok(now)) => missing(&then, &now, &format!("sim {line}: "), &mut broken),
            Some(Err(_)) | None => broken.push(format!("sim {line}: prints no JSON")),
        }
    }
    report(&broken);
}

/// The tags of an XML text, and their attributes.
fn tags(text: &str) -> Vec<&str> {
    let words = text.split([' ', '\n', '>']);
    let named = words.filter_map(|word| match word.split_once("=\"") {
        Some((attribute, _)) => Some(attribute),
        None => word.strip_prefix('<'),
    });
    named.collect()
}

#[test]
fn a_junit_report_has_the_tags_that_it_had() {
    let line = "scenarios/zoo/truncate-to-hw.toml tests/released/few/few.toml --seeds 1..2";
    sim(&format!("sweep {line} --junit OUT/junit.xml"));
    let now = read(&Path::new(env!("CARGO_TARGET_TMPDIR")).join("junit.xml"));
    let (now, then) = (tags(&now), read(&released("junit.xml")));
    let gone = tags(&then).into_iter().filter(|name| !now.contains(name));
    report(&gone.map(str::to_owned).collect::<Vec<String>>());
}

/// To build it there costs all of seedlog once more: its tests are part of this program, and run
/// where its files lie.
#[test]
fn a_crate_outside_of_the_workspace_finds_its_dependencies() {
    let outside = Path::new(env!("CARGO_TARGET_TMPDIR")).join("seats");
    fs::create_dir_all(outside.join("src")).expect("there is a place for it");
    let manifest = read(&released("seats/Cargo.toml")).replace("../../..", ROOT);
    let library = read(&released("seats/src/lib.rs"));
    let lock = read(&Path::new(ROOT).join("Cargo.lock"));
    for (name, text) in [("Cargo.toml", manifest), ("src/lib.rs", library), ("Cargo.lock", lock)] {
        fs::write(outside.join(name), text).expect("it is written");
    }
    let mut tree = Command::new(env!("CARGO"));
    let output = tree.args(["tree", "--offline", "--depth=1"]).current_dir(outside).output();
    let Output { status, stdout, stderr } = output.expect("cargo starts");
    assert!(status.success(), "{}", String::from_utf8_lossy(&stderr));
    let found = String::from_utf8(stdout).expect("text");
    assert!(found.contains(" seedlog v") && found.contains(" seedlog-sim v"), "{found}");
}

#[test]
fn cargo_knows_both_commands() {
    let output = Command::new(env!("CARGO")).arg("--list").current_dir(ROOT).output();
    let list = String::from_utf8(output.expect("cargo starts").stdout).expect("text");
    for command in ["sim", "seedlog"] {
        let is_it = |line: &str| line.split_whitespace().take(2).eq([command, "alias:"]);
        assert!(list.lines().any(is_it), "cargo {command}: {list}");
    }
}

/// The exit code of one of that crate's tests, and what it prints.
fn of_the_crate(test: &str) -> (Option<i32>, String) {
    let output = itself(&format!("released::{test}"), &released("seats")).output();
    let Output { status, stdout, stderr } = output.expect("it starts");
    let text = [stdout, stderr].concat();
    let text = String::from_utf8(text).expect("text");
    assert!(text.contains("running 1 test\n"), "{test} is not there: {text}");
    (status.code(), text)
}

#[test]
fn the_clerk_of_the_readme_is_found_to_sell_a_seat_twice() {
    let (code, told) = of_the_crate("clerk::the_clerk_sells_each_seat_once");
    assert_eq!(code, Some(101), "{told}");
    for words in ["U1 user", " was sold to ", "SEED=", "cargo test"] {
        assert!(told.contains(words), "{words}: {told}");
    }
}

#[test]
fn a_simulation_of_ones_own_runs_through_every_door() {
    let (code, told) = of_the_crate("items::every_door_of_a_simulation_is_open");
    assert_eq!(code, Some(0), "{told}");
}
