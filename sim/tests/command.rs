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
fn a_part_without_runs_says_so() {
    let (code, told) = sim("sweep tests/released/few/few.toml --seeds 0..4 --shard 8/8", &[], &[]);
    assert!(code == 0 && told.contains("nothing to run in this part"), "{code} {told}");
}

#[test]
fn parts_of_scenarios_that_differ_are_not_merged_and_a_gap_is_in_the_report() {
    let part = |folder: &str, text: &str, shard: &str| {
        let scenario = file(&format!("{folder}/same.toml"), text);
        let told = sim("sweep --seeds 0..2 --json --shard", &[shard, &scenario], &[]).1;
        file(&format!("{folder}/part"), &told)
    };
    let text = "# A claim.\nphases.safety = \"1s\"\n";
    let first = part("first", text, "1/2");
    let windows = part("windows", &text.replace('\n', "\r\n"), "2/2");
    let mut noisy = std::fs::read(&windows).expect("just written");
    noisy.extend(b"caf\xe9 says the scheduler\n");
    std::fs::write(&windows, noisy).expect("it is ours");
    assert_eq!(sim("merge", &[&first, &windows], &[]).0, 0);
    // As Windows PowerShell redirects it.
    let wide = format!("\u{feff}{}", std::fs::read_to_string(&first).expect("just written"));
    let wide: Vec<u8> = wide.encode_utf16().flat_map(u16::to_le_bytes).collect();
    std::fs::write(&first, wide).expect("it is ours");
    assert_eq!(sim("merge", &[&first, &windows], &[]).0, 0);
    let stale = part("stale", &text.replace("1s", "2s"), "2/2");
    let (code, told) = sim("merge", &[&first, &stale], &[]);
    assert!(code == 2 && told.contains("is of another sweep"), "{told}");
    let report = file("gap.xml", "");
    assert_eq!(sim("merge --junit", &[&report, &first], &[]).0, 3);
    let report = std::fs::read_to_string(report).expect("just written");
    assert!(report.contains("<testsuites tests=\"2\" failures=\"1\">"), "{report}");
    assert!(report.contains("1 of 2 runs are missing"), "{report}");
}

#[test]
fn a_share_of_undecided_runs_may_be_let_pass() {
    let told = sim("sweep tests/released/few/few.toml --seeds 0..5 --json", &[], &[]).1;
    let with = |name, verdict| {
        file(name, &told.replacen("\"verdict\":\"held\"", &format!("\"verdict\":{verdict:?}"), 1))
    };
    let (undecided, violated) = (with("undecided", "undecided"), with("violated", "violated"));
    for (percent, part, code) in
        [("19", &undecided, 3), ("20", &undecided, 0), ("100", &violated, 1)]
    {
        assert_eq!(sim("merge --undecided", &[percent, part], &[]).0, code, "{percent}");
    }
    let idle =
        file("never.toml", "# A claim.\nrequire = [\"acked >= 9999\"]\nphases.safety = \"1s\"");
    for (percent, code) in [("99", 3), ("100", 0)] {
        assert_eq!(sim("sweep --seeds 0..1 --undecided", &[percent, &idle], &[]).0, code);
    }
}

#[test]
fn a_cluster_that_does_not_boot_has_not_recovered() {
    let text = "# A claim.\nphases.safety = \"1s\"\ncluster.controllers = 1";
    let crashes = |boot| sim("crashes --images 1 --set", &[boot, &file("boot.toml", text)], &[]);
    let (code, told) = crashes("phases.boot=100ms");
    assert!(code == 2 && told.contains("even without a crash the cluster did not boot"), "{told}");
    let (code, told) = crashes("phases.boot=3s");
    assert!(code == 3 && told.contains("seen:  the cluster did not boot"), "{told}");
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
