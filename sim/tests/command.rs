//! The command `sim` as its users start it.

use std::process::Command;

/// The exit code, and what it has printed: first to the standard output.
fn sim(line: &str, more: &[&str], environment: &[(&str, &str)]) -> (i32, String) {
    let mut sim = Command::new(env!("CARGO_BIN_EXE_sim"));
    sim.args(line.split(' ')).args(more).env_clear().envs(environment.iter().copied());
    let output =
        sim.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/..")).output().expect("it starts");
    let text = String::from_utf8([output.stdout, output.stderr].concat()).expect("it is text");
    (output.status.code().expect("it ends by itself"), text)
}

fn file(name: &str, text: &str) -> String {
    let path = std::path::Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    std::fs::create_dir_all(path.parent().expect("it is in a folder")).expect("it can be made");
    std::fs::write(&path, text).expect("it can be written");
    path.display().to_string()
}

#[test]
fn a_run_ends_the_command_with_its_verdict() {
    for (defects, code) in [("defects=truncate-to-hw", 1), ("defects=none", 0)] {
        assert_eq!(sim("run scenarios/zoo/truncate-to-hw.toml --set", &[defects], &[]).0, code);
    }
}

#[test]
fn the_parts_of_a_sweep_merge_into_the_whole_and_nothing_less_holds() {
    let sweep = "sweep tests/released/few/few.toml --seeds 0..5 --json --fresh";
    let part = |commit: &str, index: &str| {
        sim(sweep, &[commit, "--shard", "auto/2"], &[("JOB_COMPLETION_INDEX", index)]).1
    };
    let (first, second) = (part("c0ffee", "0"), part("c0ffee", "1"));
    let (one, other) = (file("one", &first), file("other", &second.replace('\n', "\r\n")));
    assert_eq!(sim("merge --json", &[&other, &one, &other], &[]), sim(sweep, &["c0ffee"], &[]));
    for (text, code, said) in [
        (String::new(), 3, "2 of 5 runs are missing"),
        (second[..second.len() - 9].into(), 3, "1 of 5 runs are missing"),
        (
            second.replacen("\"verdict\":\"held\"", "\"verdict\":\"violated\"", 1),
            1,
            "4 held, 1 violated",
        ),
        (part("decade", "1"), 2, ":1: is of another sweep"),
        (first.replace("\"digest\":\"", "\"digest\":\"0"), 2, "went otherwise in another part"),
    ] {
        let (ended, told) = sim("merge", &[&one, &file("third", &text)], &[]);
        assert!(ended == code && told.contains(said), "{said}: {ended} {told}");
    }
}

#[test]
fn of_the_zoo_only_a_violation_fails_a_sweep() {
    for (require, code, said) in
        [("acked >= 9999", 0, "1 undecided"), ("acked <= 0", 1, "1 violated")]
    {
        let text = format!(
            "# A claim.\ndefects = [\"kraft-no-flush\"]\nrequire = [{require:?}]\nphases.safety = \"1s\""
        );
        let zoo = file("zoo/one.toml", &text).replace("one.toml", "");
        let (ended, told) =
            sim("sweep tests/released/few/few.toml --seeds 0..1 --zoo", &[&zoo], &[]);
        assert!(ended == code && told.contains(said), "{told}");
    }
}

#[test]
fn crashes_find_a_bug_of_recovery_in_a_run_without_faults() {
    let quiet = file(
        "quiet.toml",
        "# A claim.\nphases.safety = \"1s\"\nworkload.every = \"200ms\"\ncluster.controllers = 1\ntopic.min.insync.replicas = 2",
    );
    let crashes = |defects| sim("crashes --images 4 --set", &[defects, &quiet], &[]);
    let (code, told) = crashes("defects=none");
    assert!(code == 0 && told.contains(" recovered"), "{told}");
    let (code, told) = crashes("defects=torn-tail-no-crc");
    assert!(code == 1 && told.contains("loses power before it"), "{told}");
    let (_, again) = told.lines().find_map(|line| line.split_once(" --seed ")).expect("a command");
    let (code, told) = sim(&format!("crashes --seed {again}"), &[&quiet], &[]);
    assert!(code == 1 && told.contains(" 1 violated") && told.contains("starts again"), "{told}");
}
