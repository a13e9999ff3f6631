//! End-to-end tests of the `sim` executable.

use std::process::Command;

/// Runs `sim`, and returns its exit code and its stdout followed by its stderr.
fn sim(line: &str, more: &[&str], environment: &[(&str, &str)]) -> (i32, String) {
    let mut sim = Command::new(env!("CARGO_BIN_EXE_sim"));
    sim.args(line.split(' ')).args(more).env_clear().envs(environment.iter().copied());
    let output =
        sim.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/..")).output().expect("sim starts");
    let text =
        String::from_utf8([output.stdout, output.stderr].concat()).expect("the output is UTF-8");
    (output.status.code().expect("sim exits normally"), text)
}

fn file(name: &str, text: &str) -> String {
    let path = std::path::Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    std::fs::create_dir_all(path.parent().expect("the path has a directory"))
        .expect("the directory can be created");
    std::fs::write(&path, text).expect("the file can be written");
    path.display().to_string()
}

#[test]
fn the_exit_code_is_the_verdict() {
    for (defects, code) in [("defects=truncate-to-hw", 1), ("defects=none", 0)] {
        assert_eq!(sim("run scenarios/zoo/truncate-to-hw.toml --set", &[defects], &[]).0, code);
    }
}

#[test]
fn the_suggested_script_does_not_replace_the_scenario() {
    let scenario = include_str!("../../scenarios/repros/truncate-to-hw.toml");
    for (name, script) in [("repro.toml", "shrunk.toml"), ("shrunk.toml", "repro.toml")] {
        let (_, output) = sim("run", &[&file(name, scenario)], &[]);
        assert!(output.contains(&format!(" --script {script}\n")), "{output}");
    }
}

#[test]
fn merged_shards_equal_the_sweep_and_missing_runs_fail() {
    let sweep = "sweep tests/released/few/few.toml --seeds 0..5 --json --fresh";
    let part = |commit: &str, index: &str| {
        sim(sweep, &[commit, "--shard", "auto/2"], &[("JOB_COMPLETION_INDEX", index)]).1
    };
    let first = part("c0ffee", "0");
    let second = part("c0ffee", "1");
    let one = file("one", &first);
    let other = file("other", &second.replace('\n', "\r\n"));
    assert_eq!(sim("merge --json", &[&other, &one, &other], &[]), sim(sweep, &["c0ffee"], &[]));
    for (text, code, expected) in [
        (String::new(), 3, "2 of 5 runs are missing"),
        (second[..second.len() - 9].into(), 3, "1 of 5 runs are missing"),
        (
            second.replacen("\"verdict\":\"held\"", "\"verdict\":\"violated\"", 1),
            1,
            "4 held, 1 violated",
        ),
        (part("decade", "1"), 2, ":1: belongs to a different sweep"),
        (
            first.replace("\"digest\":\"", "\"digest\":\"0"),
            2,
            "has a different result in another shard",
        ),
    ] {
        let (ended, output) = sim("merge", &[&one, &file("third", &text)], &[]);
        assert!(ended == code && output.contains(expected), "{expected}: {ended} {output}");
    }
}

#[test]
fn an_output_file_does_not_overwrite_the_scenario() {
    let scenario = file("inputs/input.toml", "# A claim.\n");
    let other_spelling = scenario.replace("input.toml", "../inputs/input.toml");
    for command in ["sweep --seeds 0..1 --junit", "serve --port 0 --for 1ms --record"] {
        let (code, output) = sim(command, &[&other_spelling, &scenario], &[]);
        assert!(code == 2 && output.contains("is an input file"), "{command}: {output}");
    }
}

#[test]
fn a_recording_is_not_reported_as_an_invalid_scenario() {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/../scenarios/repros/timeout-no-bump.toml");
    for command in ["run", "sweep"] {
        let (code, output) = sim(command, &[file], &[]);
        assert!(code == 2 && output.contains("use `sim replay`"), "{command}: {output}");
    }
}

#[test]
fn an_empty_shard_prints_a_warning() {
    let (code, output) =
        sim("sweep tests/released/few/few.toml --seeds 0..4 --shard 8/8", &[], &[]);
    assert!(code == 0 && output.contains("nothing to run in this shard"), "{code} {output}");
}

#[test]
fn merge_rejects_changed_scenarios_and_reports_missing_runs() {
    let part = |folder: &str, text: &str, shard: &str| {
        let scenario = file(&format!("{folder}/same.toml"), text);
        let output = sim("sweep --seeds 0..2 --json --shard", &[shard, &scenario], &[]).1;
        file(&format!("{folder}/part"), &output)
    };
    let text = "# A claim.\nphases.safety = \"1s\"\n";
    let first = part("first", text, "1/2");
    let windows = part("windows", &text.replace('\n', "\r\n"), "2/2");
    let mut noisy = std::fs::read(&windows).expect("just written");
    noisy.extend(b"caf\xe9 says the scheduler\n");
    std::fs::write(&windows, noisy).expect("the file can be written");
    assert_eq!(sim("merge", &[&first, &windows], &[]).0, 0);
    // Windows PowerShell redirects output as UTF-16.
    let wide = format!("\u{feff}{}", std::fs::read_to_string(&first).expect("just written"));
    let wide: Vec<u8> = wide.encode_utf16().flat_map(u16::to_le_bytes).collect();
    std::fs::write(&first, wide).expect("the file can be written");
    assert_eq!(sim("merge", &[&first, &windows], &[]).0, 0);
    let stale = part("stale", &text.replace("1s", "2s"), "2/2");
    let (code, output) = sim("merge", &[&first, &stale], &[]);
    assert!(code == 2 && output.contains("belongs to a different sweep"), "{output}");
    let report = file("gap.xml", "");
    assert_eq!(sim("merge --junit", &[&report, &first], &[]).0, 3);
    let report = std::fs::read_to_string(report).expect("just written");
    assert!(report.contains("<testsuites tests=\"2\" failures=\"1\">"), "{report}");
    assert!(report.contains("1 of 2 runs are missing"), "{report}");
}

#[test]
fn a_share_of_undecided_runs_can_be_tolerated() {
    let output = sim("sweep tests/released/few/few.toml --seeds 0..5 --json", &[], &[]).1;
    let with = |name, verdict| {
        file(name, &output.replacen("\"verdict\":\"held\"", &format!("\"verdict\":{verdict:?}"), 1))
    };
    let undecided = with("undecided", "undecided");
    let violated = with("violated", "violated");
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
    let (code, output) = crashes("phases.boot=100ms");
    assert!(
        code == 2 && output.contains("even without a crash the cluster did not boot"),
        "{output}"
    );
    let (code, output) = crashes("phases.boot=3s");
    assert!(code == 3 && output.contains("observed: the cluster did not boot"), "{output}");
}

#[test]
fn a_zoo_run_fails_a_sweep_only_if_violated() {
    for (require, code, expected) in
        [("acked >= 9999", 0, "1 undecided"), ("acked <= 0", 1, "1 violated")]
    {
        let text = format!(
            "# A claim.\ndefects = [\"kraft-no-flush\"]\nrequire = [{require:?}]\nphases.safety = \"1s\""
        );
        let zoo = file("zoo/one.toml", &text).replace("one.toml", "");
        let (ended, output) =
            sim("sweep tests/released/few/few.toml --seeds 0..1 --zoo", &[&zoo], &[]);
        assert!(ended == code && output.contains(expected), "{output}");
    }
}

#[test]
fn crashes_finds_a_recovery_bug_in_a_run_without_faults() {
    let quiet = file(
        "quiet.toml",
        "# A claim.\nphases.safety = \"1s\"\nworkload.every = \"200ms\"\ncluster.controllers = 1\ntopic.min.insync.replicas = 2",
    );
    let crashes = |defects| sim("crashes --images 4 --set", &[defects, &quiet], &[]);
    let (code, output) = crashes("defects=none");
    assert!(code == 0 && output.contains(" recovered"), "{output}");
    let (code, output) = crashes("defects=torn-tail-no-crc");
    assert!(code == 1 && output.contains("loses power before it"), "{output}");
    let (_, again) =
        output.lines().find_map(|line| line.split_once(" --seed ")).expect("a command");
    let (code, output) = sim(&format!("crashes --seed {again}"), &[&quiet], &[]);
    assert!(code == 1 && output.contains(" 1 violated") && output.contains("restarts"), "{output}");
}

/// Returns whether a text contains the code of any check as a word.
fn has_check_code(text: &str) -> bool {
    let mut words = text.split(|c: char| !c.is_alphanumeric());
    words.any(|word| seedlog_sim::check::Check::ALL.iter().any(|check| check.code() == word))
}

fn has_row(text: &str, label: &str) -> bool {
    text.lines().any(|line| line.starts_with(&format!("{label} ")))
}

#[test]
fn run_and_replay_print_codes_and_counters_only_with_verbose() {
    let recording = file("verbose.toml", "");
    for line in ["run tests/released/few/few.toml --record", "replay"] {
        let (code, text) = sim(line, &[&recording], &[]);
        assert!(code == 0 && !has_check_code(&text), "{text}");
        assert!(["records", "faults", "checked"].iter().all(|it| has_row(&text, it)), "{text}");
        assert!(text.contains("ordering per partition: ") && text.contains(" 0 lost"), "{text}");
        let verbose = sim(line, &[&recording, "-v"], &[]).1;
        assert!(has_check_code(&verbose) && has_row(&verbose, "checked"), "{verbose}");
        for label in ["digest", "operations", "checks"] {
            assert!(has_row(&verbose, label) && !has_row(&text, label), "{label}");
        }
    }
}

#[test]
fn a_run_that_held_reads_as_a_pass_and_keeps_its_errors() {
    let run = "run scenarios/broker_failover.toml --seed 42";
    let (code, text) = sim(run, &[], &[]);
    let passed = text.lines().nth(2).unwrap_or_default();
    assert!(code == 0 && passed.starts_with("passed ") && passed.contains("lost = 0"), "{text}");
    let (result, allowed) = text.split_once("\n\n").expect("the report has a second part");
    for label in ["failed", "blocked", "min-isr"] {
        assert!(has_row(allowed, label) && !has_row(result, label), "{label}: {text}");
    }
    assert!(!has_row(&text, "mitigation") && text.contains("\nThe run passed."), "{text}");
    assert!(has_row(&sim(run, &["--verbose"], &[]).1, "mitigation"));
    let violated = sim(run, &["--set", "claims.failed=0"], &[]).1;
    assert!(has_row(&violated, "mitigation") && !violated.contains("passed"), "{violated}");
}

#[test]
fn an_undecided_run_names_its_invariant_and_its_next_commands_work() {
    let (code, text) = sim("run scenarios/broker_failover.toml --set producer.acks=1", &[], &[]);
    assert!(code == 3 && text.contains("invariant acknowledged-durable"), "{text}");
    assert!(!has_check_code(&text), "{text}");
    let commands = Vec::from_iter(text.lines().filter_map(|line| line.strip_prefix("sim ")));
    let codes = commands.iter().map(|command| sim(&command.replace('\'', ""), &[], &[]).0);
    assert_eq!(Vec::from_iter(codes), [3, 1, 0], "{text}");
}

#[test]
fn explain_and_sweep_give_the_next_step_for_an_undecided_run() {
    let run = "scenarios/broker_failover.toml --set producer.acks=1";
    let (code, text) = sim(&format!("explain {run} --seed 3"), &[], &[]);
    let next = format!("sim run {run} --seed 3 --set 'require=[]'");
    assert!(code == 3 && text.contains(&next), "{text}");
    let sweep = format!("sweep {run} --seeds 3..4");
    let (code, text) = sim(&sweep, &[], &[]);
    assert!(code == 3 && has_row(&text, "help"), "{text}");
    let (code, text) = sim(&sweep, &["--undecided", "100"], &[]);
    assert!(code == 0 && !has_row(&text, "help"), "{text}");
}

#[test]
fn an_allowed_loss_stays_near_the_verdict() {
    let run = "run scenarios/incidents/new_partitions.toml --set claims.skipped=9999";
    let (code, text) = sim(run, &[], &[]);
    let result = text.split("\n\n").next().unwrap_or_default();
    assert!(code == 0 && has_row(result, "skipped"), "{text}");
    assert!(result.contains("\nmitigation  optional, "), "{text}");
}

#[test]
fn a_violation_is_described_in_words_and_ends_with_the_command_that_reproduces_it() {
    let run = "run scenarios/zoo/truncate-to-hw.toml --seed 1";
    for flags in [&[][..], &["--verbose"], &["--trace"]] {
        let (code, text) = sim(run, flags, &[]);
        let property = text.lines().nth(2).and_then(|line| line.strip_prefix("violated "));
        let first_word = property.and_then(|it| it.split_whitespace().next());
        assert!(code == 1 && first_word.is_some_and(|word| !has_check_code(word)), "{text}");
        assert!(text.contains("isr-complete)"), "{text}");
        assert!(text.ends_with(&format!("\nsim {run}\n")), "{text}");
    }
}

#[test]
fn sweep_and_merge_print_the_same_totals_and_coverage_only_with_verbose() {
    let sweep = "sweep tests/released/few/few.toml --seeds 0..2";
    let shard = file("totals", &sim(sweep, &["--json"], &[]).1);
    let totals = |text: &str| text.split_once("\nfaults ").expect("a faults row").1.to_owned();
    for (flags, is_verbose) in [(&[][..], false), (&["--verbose"], true)] {
        let swept = sim(sweep, flags, &[]).1;
        assert!(swept.contains("ordering per partition: "), "{swept}");
        assert_eq!(swept.contains("coverage points"), is_verbose, "{swept}");
        assert_eq!(has_check_code(&swept), is_verbose, "{swept}");
        // A shard that is given twice counts once.
        let merged = sim("merge", &[flags, &[&shard, &shard]].concat(), &[]).1;
        assert_eq!(totals(&merged), totals(&swept));
    }
}

#[test]
fn completions_list_commands_and_flags() {
    for shell in ["bash", "zsh", "fish"] {
        let (code, script) = sim("completions", &[shell], &[]);
        assert!(code == 0 && script.contains("sweep") && script.contains("branches"), "{script}");
    }
    assert_eq!(sim("completions cmd", &[], &[]).0, 2);
}
