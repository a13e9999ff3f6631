//! The lines that trials record, and what a test does with them.
#![expect(clippy::unwrap_used, reason = "a test may panic")]

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use serde_json::json;

use super::chains::{FAILED_SEND, replay};
use super::determinism::report;
use super::verdicts::{expect, run};
use super::{directory, python, skip_without_namespaces, skip_without_python};

pub const KINDS: &str = include_str!("kinds.py");
/// One kind of fault is enough to run an error branch.
pub const FEW_FAULTS: [&str; 6] = [
    "--faults",
    "errors",
    "--reruns",
    "1",
    "--skip",
    "chains,long-faults,fatal-error,lose-response,retriable-error,repeated-error,hold,hold-all,\
     slow-broker,overtake,failover,rebalance",
];

pub fn project(name: &str, bug: &str) -> Option<PathBuf> {
    if skip_without_python() || skip_without_namespaces() {
        return None;
    }
    let directory = directory(name);
    let file = format!(
        "[test]\ncommand = [{:?}, 'service.py', '{bug}']\ninput = 'payments'\noutput = 'postings'\n\
         count = 8\nclock = 'simulated'\nbudget = 'essential'\n\
         value = '{{\"id\":\"{{token}}\",\"type\":\"charge\"}}'\n",
        python()
    );
    fs::create_dir(directory.join(".git")).unwrap();
    fs::write(directory.join("test.toml"), file).unwrap();
    fs::write(directory.join("service.py"), KINDS).unwrap();
    Some(directory)
}

pub fn line_of(text: &str) -> usize {
    KINDS.lines().position(|line| line.contains(text)).unwrap() + 1
}

#[test]
fn a_pass_names_what_it_has_not_reached() {
    let Some(directory) = &project("reached", "none") else { return };
    let files = ["test.toml", "--lcov", "lines.info", "--html", "page.html", "--record", "trials"];
    let held = report(directory, &[&files[..], &FEW_FAULTS].concat());
    assert!(held["verdict"] == "held", "{held}");
    assert_eq!(held["reached"]["event_types"], json!(["type=refund"]));
    assert_eq!(held["reached"]["untested_event_types"][0]["value"], "void");
    let text = held["text"].as_str().unwrap();
    assert!(text.lines().nth(1).unwrap().starts_with("reached:"), "{text}");
    assert!(text.contains(&format!("void (service.py:{})", line_of("def void"))), "{text}");
    let lcov = fs::read_to_string(directory.join("lines.info")).unwrap();
    assert!(lcov.contains(&format!("DA:{},1\n", line_of("\"debit\""))), "{lcov}");
    assert!(lcov.contains(&format!("DA:{},0\n", line_of("\"voided\""))), "{lcov}");
    let page = fs::read_to_string(directory.join("page.html")).unwrap();
    assert!(page.contains("alert(1)") && !page.contains("<script>alert"));
    expect(run(directory, &["replay", "trials"]), 0, text);
}

#[test]
fn a_bug_in_another_type_of_event_is_found_at_its_handler() {
    let Some(directory) = &project("other-type", "drops") else { return };
    let found = report(directory, &[&["test.toml", "--fail-fast"][..], &FEW_FAULTS].concat());
    assert!(found["verdict"] == "violated", "{found}");
    let handler = json!({ "file": "service.py", "line": line_of("except KafkaException") });
    assert_eq!(found["place"], handler);
    let again = report(directory, &["--exact", "--replay", found["replay"].as_str().unwrap()]);
    assert!(again["digest"] == found["digest"] && again["place"] == handler, "{again}");
}

#[test]
fn init_writes_the_types_that_have_outputs() {
    let Some(directory) = &project("init-types", "none") else { return };
    expect(run(directory, &["init", "--", &python(), "service.py", "none"]), 0, "seedlog.toml");
    let file = fs::read_to_string(directory.join("seedlog.toml")).unwrap();
    assert!(file.contains("event-type = \"type=refund\"") && file.contains("type=void"), "{file}");
    expect(run(directory, &["test", "--event-type", "refund"]), 2, "[TOPIC:]FIELD=VALUE");
}

/// Each starts its arguments. The line with `unused` never runs, and that with `start` does.
const LAUNCHERS: [(&str, &str); 3] = [
    (
        "launch.mts",
        "import { spawn } from 'node:child_process';
        const [program, ...rest]: string[] = process.argv.slice(2);
        if (!program) {
            console.log('unused');
        }
        spawn(program, rest, { stdio: 'inherit' }).on('exit', process.exit); // start",
    ),
    (
        "Launch.java",
        "public class Launch {
            public static void main(String[] words) throws Exception {
                try {
                    System.exit(new ProcessBuilder(words).inheritIO().start().waitFor());
                } catch (java.io.IOException error) {
                    System.out.println(\"unused\");
                }
            }
        }",
    ),
    (
        "launch.go",
        "package main
        import \"os\"
        import \"syscall\"
        func main() {
            if len(os.Args) == 1 {
                println(\"unused\")
            }
            syscall.Exec(os.Args[1], os.Args[1:], os.Environ()) // start
        }",
    ),
];
const BUILD: &str = "javac Launch.java && go build -trimpath -ldflags=-s -o launch launch.go";

#[test]
fn every_runtime_records_its_lines() {
    let Some(directory) = &project("runtimes", "none") else { return };
    LAUNCHERS.iter().for_each(|(name, text)| fs::write(directory.join(name), text).unwrap());
    let mut build = Command::new("sh");
    build.args(["-c", BUILD]).env("GOFLAGS", "-buildvcs=false").current_dir(directory);
    assert!(build.status().unwrap().success(), "run scripts/install-test-tools");
    let test = fs::read_to_string(directory.join("test.toml")).unwrap();
    let (command, rest) = test.split_once("command = [").unwrap().1.split_once('\n').unwrap();
    let launchers = "'node', 'launch.mts', 'java', 'Launch', './launch'";
    let process = format!("[[test.process]]\nname = 'service'\ncommand = [{launchers}, {command}");
    fs::write(directory.join("test.toml"), format!("[test]\n{rest}{process}\n")).unwrap();
    expect(replay(directory, &[FAILED_SEND], &["--lcov", "lines.info"]), 0, "held");
    let lcov = fs::read_to_string(directory.join("lines.info")).unwrap();
    for (name, text) in LAUNCHERS {
        let record = lcov.split("end_of_record").find(|record| record.contains(name)).expect(&lcov);
        for (word, count) in [("start", 1), ("unused", 0)] {
            let line = text.lines().position(|line| line.contains(word)).unwrap() + 1;
            assert!(record.contains(&format!("DA:{line},{count}\n")), "{word} in {record}");
        }
    }
}

#[test]
fn a_type_with_its_own_topic_is_tested_too() {
    let Some(directory) = &project("own-topic", "drops") else { return };
    let source = KINDS.replace(r#"produce("postings","#, r#"produce(side + "s","#);
    fs::write(directory.join("service.py"), source).expect("it is writable");
    let file = fs::read_to_string(directory.join("test.toml")).expect("it was written");
    let lines = file.lines().filter(|line| !line.starts_with("output"));
    fs::write(directory.join("test.toml"), Vec::from_iter(lines).join("\n"))
        .expect("it is writable");
    let found = report(directory, &[&["test.toml", "--fail-fast"][..], &FEW_FAULTS].concat());
    assert!(found["verdict"] == "violated", "{found}");
    assert_eq!(found["place"]["line"], line_of("except KafkaException"));
}
