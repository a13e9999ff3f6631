//! How commands treat the files of the user: which they read, and which they may replace.

use std::fs::{self, File};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use super::{directory, finish, sim};

const RELEASED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/released");
const SCENARIO: &str = "# A claim.\nphases.safety = \"1s\"\n";
const FAILING: &str = include_str!("../../../scenarios/repros/truncate-to-hw.toml");

/// Each option that names an output, with the earlier outputs in `RELEASED` that it replaces.
const OPTIONS: [(&str, &[&str]); 17] = [
    ("sweep a.toml --seeds 0..1 --junit OUT", JUNIT),
    ("merge shard.json --junit OUT", JUNIT),
    ("check p.properties --seeds 1 --junit OUT", JUNIT),
    ("test --input i --output o --junit OUT -- false", JUNIT),
    ("check p.properties --seeds 1 --sarif OUT", &["outputs/check.sarif"]),
    ("check p.properties --seeds 1 --html OUT", PAGES),
    ("explain a.toml --html OUT", PAGES),
    ("replay served.rec --html OUT", PAGES),
    ("replay test.trials --html OUT", PAGES),
    ("test --input i --output o --html OUT -- false", PAGES),
    ("test --input i --output o --lcov OUT -- false", &[]),
    ("check p.properties --seeds 1 --write OUT", &["outputs/check.toml"]),
    ("run a.toml --record OUT", &["outputs/run.toml"]),
    ("shrink failing.toml --budget 1s --record OUT", &["outputs/run.toml"]),
    ("shrink failing.toml --budget 1s --script OUT", &["outputs/script.toml", "outputs/run.toml"]),
    ("serve --port 0 --for 1ms --record OUT", &["served-1.rec"]),
    ("test --input i --output o --record OUT -- false", &["inbox-1.trials"]),
];
const JUNIT: &[&str] = &["outputs/check.xml"];
/// The first lines of each page.
const PAGES: &[&str] =
    &["outputs/check-start.html", "outputs/explain-start.html", "outputs/test-start.html"];

/// Files that look like outputs, but that a user or another tool has written.
const FOREIGN: [&str; 8] = [
    SCENARIO,
    "# Records are delivered when my broker restarts.\nseed = 1\n",
    "[test]\ncommand = 'python billing.py'\n",
    "acks=all\n",
    "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<project>\n</project>\n",
    "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites tests=\"1\" failures=\"0\">\n\
     \t<testsuite name=\"go\" tests=\"1\" failures=\"0\" time=\"0.1\">\n",
    "<!doctype html>\n<html lang=\"en\">\n<title>My shop</title>\n",
    r#"{"version":"2.1.0","runs":[{"tool":{"driver":{"name":"CodeQL"}}}]}"#,
];

fn write(directory: &Path, name: &str, content: impl AsRef<[u8]>) {
    fs::write(directory.join(name), content).expect("the file is writable");
}

fn read(directory: &Path, name: &str) -> Vec<u8> {
    fs::read(directory.join(name)).expect("the file exists")
}

fn released(name: &str) -> Vec<u8> {
    read(RELEASED.as_ref(), name)
}

fn run(directory: &Path, line: &str) -> (Option<i32>, String) {
    finish(sim(directory).args(line.split(' ')).spawn().expect("sim starts"))
}

fn project(name: &str) -> PathBuf {
    let directory = directory(&format!("user-files-{name}"));
    write(&directory, "a.toml", SCENARIO);
    write(&directory, "failing.toml", FAILING);
    write(&directory, "p.properties", "acks=1\n");
    write(&directory, "served.rec", released("served-1.rec"));
    write(&directory, "test.trials", released("inbox-1.trials"));
    let (_, shard) = run(&directory, "sweep a.toml --seeds 0..1 --json");
    write(&directory, "shard.json", shard);
    directory
}

/// Asserts that a command prints only an error about a file, and leaves that file unchanged.
#[track_caller]
fn assert_refuses(directory: &Path, line: &str, file: &str, message: &str) {
    let before = fs::read(directory.join(file)).ok();
    let (code, output) = run(directory, line);
    assert_eq!((code, output.lines().count()), (Some(2), 1), "{line}: {output}");
    assert!(output.contains(&format!("{file}: {message}")), "{line}: {output}");
    assert!(fs::read(directory.join(file)).ok() == before, "{line}");
}

#[track_caller]
fn assert_replaces(directory: &Path, line: &str, file: &str) {
    let opened = File::options().append(true).open(directory.join(file));
    opened.and_then(|old| old.set_modified(std::time::UNIX_EPOCH)).expect("the file exists");
    let (code, output) = run(directory, line);
    let modified = directory.join(file).metadata().and_then(|new| new.modified());
    let is_new = modified.is_ok_and(|modified| modified > std::time::UNIX_EPOCH);
    assert!(code != Some(2) && is_new, "{line}: {output}");
}

#[test]
fn no_option_replaces_a_file_of_another_kind() {
    let directory = project("other-kinds");
    for (line, own) in OPTIONS {
        let others = OPTIONS.iter().flat_map(|option| option.1).filter(|name| !own.contains(name));
        let others = std::collections::BTreeSet::from_iter(others.map(|name| released(name)));
        for content in others.into_iter().chain(FOREIGN.map(Vec::from)) {
            write(&directory, "out.toml", content);
            let line = line.replace("OUT", "out.toml");
            assert_refuses(&directory, &line, "out.toml", "exists, and is not ");
        }
    }
}

#[test]
fn each_option_replaces_its_own_output_and_that_of_the_first_release() {
    let directory = project("own-kind");
    for (line, own) in OPTIONS {
        let line = line.replace("OUT", "out.toml");
        write(&directory, "out.toml", own.first().map(|name| released(name)).unwrap_or_default());
        assert_replaces(&directory, &line, "out.toml");
        assert_replaces(&directory, &line, "out.toml");
    }
    for page in PAGES.iter().map(|name| released(name)).chain([Vec::new()]) {
        write(&directory, "page.html", page);
        assert_replaces(&directory, "explain a.toml --html page.html", "page.html");
    }
}

#[test]
fn an_option_before_a_pattern_does_not_replace_the_first_scenario() {
    let line = "sweep --seeds 0..1 --junit a.toml failing.toml";
    let message = "exists, and is not a JUnit report of sim; pass another path to --junit";
    assert_refuses(&project("pattern"), line, "a.toml", message);
}

#[test]
fn an_edited_scenario_is_no_longer_an_output() {
    let directory = project("edited");
    for (line, old) in [
        ("shrink failing.toml --budget 1s --script out.toml", "outputs/script.toml"),
        ("check p.properties --seeds 1 --write out.toml", "outputs/check.toml"),
    ] {
        write(&directory, "out.toml", "");
        assert_replaces(&directory, line, "out.toml");
        assert_ne!(run(&directory, "run out.toml").0, Some(2), "{line}");
        let new = String::from_utf8_lossy(&read(&directory, "out.toml")).into_owned();
        for edited in [
            new.replacen("\nseed = ", "\nseed = 4", 1).into_bytes(),
            format!("{new}[network]\n").into_bytes(),
            [released(old), "[test]\ncommand = 'true'\n".into()].concat(),
        ] {
            write(&directory, "out.toml", edited);
            assert_refuses(&directory, line, "out.toml", "exists, and is not an unedited ");
        }
    }
}

#[test]
fn an_input_is_not_replaced_under_any_name() {
    let directory = project("inputs");
    write(&directory, "run.toml", released("outputs/run.toml"));
    symlink("run.toml", directory.join("symbolic")).expect("it can be linked");
    fs::hard_link(directory.join("run.toml"), directory.join("hard")).expect("it can be linked");
    for name in ["run.toml", "./tmp/../run.toml", "symbolic", "hard"] {
        let line = format!("shrink run.toml --record {name}");
        assert_refuses(&directory, &line, name, "is an input file; pass another path to --record");
    }
    let stdin = File::open(directory.join("run.toml")).expect("the file exists");
    let shrink = sim(&directory).args(["shrink", "-", "--record", "hard"]).stdin(stdin).spawn();
    assert!(finish(shrink.expect("sim starts")).1.contains("hard: is an input file"));

    write(&directory, "empty", "");
    write(&directory, "includes.toml", "# A claim.\ninclude = ['p.properties', 'empty']\n");
    for line in [
        "shrink failing.toml --script failing.toml",
        "check p.properties empty --sarif empty",
        "merge shard.json empty --junit empty",
        "explain includes.toml --html empty",
    ] {
        let file = line.rsplit(' ').next().unwrap_or_default();
        assert_refuses(&directory, line, file, "is an input file");
    }
    for option in ["--env-file empty", "--template a.conf=empty", "--preload prices=empty"] {
        let line = format!("test {option} --junit empty -- false");
        assert_refuses(&directory, &line, "empty", "is an input file");
    }
    assert_refuses(&directory, "test --record empty -- sh empty", "empty", "is an input file");
}

#[test]
fn two_options_cannot_write_one_file() {
    let directory = project("twice");
    for (line, message) in [
        ("check p.properties --junit ./out --sarif out", "both --junit and --sarif"),
        ("shrink failing.toml --record out --script out", "both --record and --script"),
        ("test --html out --record out -- false", "both --html and --record"),
    ] {
        assert_refuses(&directory, line, "out", message);
    }
}

#[test]
fn files_whose_names_a_command_chooses_are_checked_first() {
    let directory = project("chosen-names");
    for (line, file) in [
        ("check p.properties --write tmp", "tmp/broker-crash.toml"),
        ("check . --write tmp", "tmp/billing-1-deployment.toml"),
        ("serve --port 0 --for 1ms --record run.rec", "run-2.rec"),
        ("report --reports tmp", "tmp/zoo.md"),
    ] {
        write(&directory, file, SCENARIO);
        assert_refuses(&directory, line, file, "exists, and is not ");
        fs::remove_file(directory.join(file)).expect("the file exists");
    }
}

#[test]
fn the_check_of_a_directory_can_be_repeated_with_its_outputs_in_it() {
    let directory = directory("user-files-repeated");
    write(&directory, "producer.properties", "bootstrap.servers=kafka:9092\nacks=all\n");
    let line = "check . --seeds 1 --claim lost=0 --write . --sarif sarif.json --junit r.xml";
    let (first, output) = run(&directory, line);
    assert_ne!(first, Some(2), "{output}");
    let (second, output) = run(&directory, line);
    assert_eq!(second, first, "{output}");
    write(&directory, "producer.properties", "bootstrap.servers=kafka:9092\nacks=0\n");
    let reported = "check . --seeds 1 --claim lost=0 --sarif sarif.json --junit r.xml";
    assert_eq!(run(&directory, reported).0, Some(1));
    write(&directory, "producer.properties", "bootstrap.servers=kafka:9092\nacks=all\n");
    let (fixed, output) = run(&directory, reported);
    assert_eq!(fixed, first, "{output}");
}

#[test]
fn a_device_can_be_an_output_and_a_redirected_log_is_kept() {
    let directory = project("devices");
    let line = "sweep a.toml --seeds 0..1 --junit /dev/stdout";
    assert!(run(&directory, line).1.contains("</testsuites>"));
    let discards = "check p.properties --seeds 1 --junit /dev/null --html /dev/null";
    assert_eq!(run(&directory, discards).0, Some(0));
    write(&directory, "job.log", "an earlier step\n");
    let log = File::options().append(true).open(directory.join("job.log")).expect("it exists");
    finish(sim(&directory).args(line.split(' ')).stdout(log).spawn().expect("sim starts"));
    assert!(read(&directory, "job.log").starts_with(b"an earlier step\n<?xml"));
}

#[test]
fn a_command_replaces_only_that_of_the_default_file() {
    let directory = directory("user-files-default");
    let file = "# A claim.\n[test]\ncommand = 'true'\ninput = 'orders'\noutput = 'invoices'\n\
                env = 'CODE=5'\n[claims]\nduplicated = 0\n";
    write(&directory, "seedlog.toml", file);
    write(&directory, "app", "echo started; exit ${CODE:-7}");
    for line in ["test --try -- sh app", "test -- sh app"] {
        let (code, output) = run(&directory, line);
        assert!(code == Some(3) && output.contains("exited with code 5"), "{output}");
        assert!(output.contains("applying seedlog.toml, with the command from"), "{output}");
    }
    let replay = String::from_utf8_lossy(&read(&directory, "app-2.toml")).into_owned();
    assert!(replay.contains("seedlog.toml\"\n") && !replay.contains("duplicated"), "{replay}");
    let (_, output) = run(&directory, "test --image ./missing.tar");
    assert!(output.contains("applying seedlog.toml, with the image from"), "{output}");

    write(&directory, "other.toml", "# No options.\n");
    let (_, output) = run(&directory, "test other.toml --try -- sh app");
    assert!(output.contains("using other.toml instead of seedlog.toml"), "{output}");
    assert!(output.contains("exited with code 7"), "{output}");
    let (_, output) = run(&directory, "test --replay app-2.toml");
    assert!(output.contains("app-2.toml with seedlog.toml runs"), "{output}");
    assert!(output.contains("exited with code 5") && !output.contains("instead of"), "{output}");
    let (_, output) = run(&directory, "test ./seedlog.toml --try -- sh app");
    assert!(!output.contains("instead of seedlog.toml"), "{output}");
}

#[test]
fn a_default_file_that_cannot_be_applied_stops_the_test() {
    let directory = directory("user-files-unusable");
    let assert_stops = |message: &str| {
        for line in ["test -- false", "test --try -- false", "test --image ./missing.tar"] {
            let (code, output) = run(&directory, line);
            assert!(code == Some(2) && output.contains(message), "{line}: {output}");
        }
    };
    for (file, message) in [
        ("[[test.process]]\nname = 'a'\ncommand = 'true'\n", "seedlog.toml has [[test.process]]"),
        ("[test]\nvalue = 'EDIT_ME'\n", "seedlog.toml:2: complete this line"),
        ("[test]\ninputs = 'orders'\n", "seedlog.toml:2: "),
        ("[test\n", "seedlog.toml:1: "),
    ] {
        write(&directory, "seedlog.toml", file);
        assert_stops(message);
    }
    fs::remove_file(directory.join("seedlog.toml")).expect("the file exists");
    symlink("moved.toml", directory.join("seedlog.toml")).expect("it can be linked");
    assert_stops("seedlog.toml: cannot be read");
}
