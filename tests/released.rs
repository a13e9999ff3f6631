//! Backward compatibility tests for the scenario language, recordings, command lines and `--json`
//! output. `tests/released/README.md` describes the fixtures.

use std::fs;
use std::mem::discriminant;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use seedlog_sim::command::run;
use seedlog_sim::print::USAGE;
use seedlog_sim::replay::replay;
use seedlog_sim::run::{Recording, Run, Verdict};
use seedlog_sim::scenario::Scenario;
use serde_json::Value;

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
