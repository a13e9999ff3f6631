//! The default claims, and the statements that make an exception, with `harm.py`.

use std::fs;
use std::path::{Path, PathBuf};

use super::verdicts::{expect, run};
use super::{directory, python, skip_without_python};

const KILL: &str = "action = 'kill'\nwhen = 'after'\nrequest = 'Produce'";
const FAILED_SEND: &str = "action = 'server-error'\nrequest = 'Produce'";
const FAILED_RATE: &str = "action = 'disconnect'\nrequest = 'HTTP'\n\
    call = { dependency = 'bank', operation = 'GET /rates/*' }";
const FAILED_CHARGE: &str = "action = 'disconnect'\nrequest = 'HTTP'\n\
    call = { dependency = 'bank', operation = 'POST /charges' }";
const BANK: &str = "http = 'bank'\nenv = 'BANK={bank}'";
const SHORT_SEARCH: &str =
    "faults = 'load'\nskip = ['steady-input', 'backlog', 'chains']\nbudget = 'essential'";
const SCHEMA: &str = "CREATE TABLE seen (id text PRIMARY KEY);
    CREATE TABLE accounts (balance bigint); INSERT INTO accounts VALUES (1000000);
    CREATE TABLE kinds (id serial PRIMARY KEY, name text);
    CREATE TABLE orders (id text PRIMARY KEY, kind int REFERENCES kinds);";

fn project(name: &str) -> Option<PathBuf> {
    let directory = directory(&format!("harm-{name}"));
    fs::create_dir(directory.join(".git")).expect("the directory is writable");
    fs::write(directory.join("harm.py"), include_str!("harm.py")).expect("the file is writable");
    fs::write(directory.join("schema.sql"), SCHEMA).expect("the file is writable");
    (!skip_without_python()).then_some(directory)
}

/// Replays some faults, or searches if there are none.
fn test(directory: &Path, mode: &str, keys: &str, faults: &[&str]) -> (Option<i32>, String) {
    let mut file = format!(
        "[test]\ncommand = [{:?}, 'harm.py', '{mode}']\ninput = 'orders'\noutput = 'invoices'\n\
         count = 12\nreruns = 1\nclock = 'simulated'\n{keys}\n",
        python()
    );
    for fault in faults {
        file.extend(["[[test.fault]]\nprocess = 'harm'\nafter-inputs = 5\n", fault, "\n"]);
    }
    fs::write(directory.join("test.toml"), file).expect("the file is writable");
    let replay = (!faults.is_empty()).then_some("--replay");
    run(
        directory,
        &Vec::from_iter(["test", "--fail-fast"].into_iter().chain(replay).chain(["test.toml"])),
    )
}

#[test]
fn a_repeated_call_fails_unless_it_has_an_idempotency_key_or_is_allowed() {
    let Some(directory) = &project("repeated") else { return };
    let proposal = "--allow-duplicates 'bank POST /charges'";
    let output = expect(test(directory, "charges", BANK, &[KILL]), 1, proposal);
    assert!(output.contains("reached POST /charges of bank too often"), "{output}");
    let allowed = format!("{BANK}\nallow-duplicates = 'bank POST /charges'");
    expect(test(directory, "charges", &allowed, &[KILL]), 0, "held");
    expect(test(directory, "charges-once", BANK, &[KILL]), 0, "inputs duplicated");
}

#[test]
fn a_value_that_a_fault_changes_fails_and_the_name_of_an_instance_does_not() {
    let Some(directory) = &project("changed") else { return };
    let output = expect(test(directory, "guesses", BANK, &[FAILED_RATE]), 1, "total is 0");
    assert!(
        output.contains("swallowed-error") && output.contains("'invoices:total=0'"),
        "{output}"
    );
    expect(test(directory, "names-itself", "", &[KILL]), 0, "held");
    expect(test(directory, "loses-setting", "", &[KILL]), 1, "currency is \"USD\"");
    expect(test(directory, "loses-server", "", &[KILL]), 1, "server is \"localhost\"");
}

#[test]
fn a_new_version_may_change_all_outputs_but_not_those_after_an_error() {
    let Some(directory) = &project("upgrade") else { return };
    let upgrade = "action = 'upgrade'";
    let keys = |mode: &str| format!("{BANK}\nupgrade = \"{} harm.py {mode}\"", python());
    expect(test(directory, "asks", &keys("uses-cents"), &[upgrade, KILL]), 0, "held");
    let later_error = format!("{FAILED_RATE}\nnew-round = true");
    let faults = [upgrade, KILL, &later_error];
    expect(test(directory, "asks", &keys("guesses"), &faults), 1, "total is 0");
}

#[test]
fn a_reported_failure_is_no_loss_and_a_false_success_is() {
    let Some(directory) = &project("reported") else { return };
    let proposal = "--diverted 'invoices:paid=false'";
    expect(test(directory, "reports", BANK, &[FAILED_CHARGE]), 1, proposal);
    let keys = format!("{BANK}\ndiverted = 'invoices:paid=false'");
    expect(test(directory, "reports", &keys, &[FAILED_CHARGE]), 0, "held");
    expect(test(directory, "lies", &keys, &[FAILED_CHARGE]), 1, "never reached");
    expect(test(directory, "stays-broken", &keys, &[FAILED_CHARGE]), 1, "new inputs still failed");
    expect(test(directory, "breaker", &keys, &[FAILED_CHARGE]), 0, "held");
}

#[test]
fn minutes_of_recovery_fail_and_an_exit_is_only_listed() {
    let Some(directory) = &project("recovery") else { return };
    expect(test(directory, "sleeps", "", &[FAILED_SEND]), 1, "--claim 'recovery<=6m'");
    let output = expect(test(directory, "sound", "", &[FAILED_SEND]), 0, "held");
    let second_line = output.lines().nth(1).unwrap_or_default();
    assert!(second_line.starts_with("crashed: harm exited at harm.py:"), "{output}");
}

#[test]
fn an_input_without_an_output_needs_its_own_statement() {
    let Some(directory) = &project("filter") else { return };
    let filter =
        |numbers: &str| test(directory, "filters", &format!("filtered = '{numbers}'"), &[KILL]);
    expect(filter("4,8"), 3, "such as number 12");
    expect(filter("4-12/4"), 0, "held");
    let lost = test(directory, "loses-filter", "filtered = '4-12/4'", &[KILL]);
    let output = expect(lost, 1, "without faults, that input is filtered out");
    assert!(output.contains("--allow-filtered invoices"), "{output}");
    let allowing = |key: &str| {
        let keys = format!("filtered = '4-12/4'\n{key} = 'invoices'");
        test(directory, "loses-filter", &keys, &[KILL])
    };
    expect(allowing("allow-duplicates"), 1, "that input is filtered out");
    expect(allowing("allow-filtered"), 0, "held");
}

#[test]
fn results_in_the_input_topic_are_not_blamed_on_the_input() {
    let Some(directory) = &project("own-input") else { return };
    let result = test(directory, "results-in-input", SHORT_SEARCH, &[]);
    let report = expect(result, 3, "the application wrote only to its input orders");
    assert!(report.contains("cannot tell results in orders from inputs"), "{report}");
}

#[test]
fn identical_outputs_without_faults_are_duplicates() {
    let Some(directory) = &project("copies") else { return };
    let keys = format!("{SHORT_SEARCH}\nclaim = ['lost=0', 'duplicated=0']");
    expect(test(directory, "doubles", &keys, &[]), 1, "--identical-outputs invoices");
}

#[test]
fn a_loss_in_some_starts_fails_even_a_short_search() {
    let Some(directory) = &project("flaky") else { return };
    expect(test(directory, "flaky", SHORT_SEARCH, &[]), 1, "violated");
}

#[test]
#[ignore = "slow"]
fn explicit_claims_and_stated_intents_keep_their_meaning() {
    let Some(directory) = &project("explicit") else { return };
    let only_losses = format!("{BANK}\nclaim = 'lost=0'");
    expect(test(directory, "charges", &only_losses, &[KILL]), 0, "inputs duplicated");
    expect(test(directory, "guesses", &only_losses, &[FAILED_RATE]), 0, "held");
    let fallback = format!("{BANK}\ndiverted = 'invoices:total=0'");
    expect(test(directory, "guesses", &fallback, &[FAILED_RATE]), 0, "held");
    expect(test(directory, "sleeps", "claim = 'recovery<=6m'", &[FAILED_SEND]), 0, "held");
    let keys = format!("{SHORT_SEARCH}\nclaim = 'duplicated=0'\nidentical-outputs = 'invoices'");
    expect(test(directory, "doubles", &keys, &[]), 0, "held");
}

#[test]
#[ignore = "slow"]
fn a_default_search_has_bad_records_operations_and_the_known_hang() {
    let Some(directory) = &project("classes") else { return };
    let search = |mode: &str, skipped: &str| {
        let keys = format!("budget = 'essential'\nskip = ['chains', 'long-faults', {skipped}]");
        test(directory, mode, &keys, &[])
    };
    expect(search("sound", ""), 1, "--skip poison-record");
    expect(search("sound", "'poison-record'"), 0, "held");
    expect(search("latest", "'bad-records'"), 1, "never reached");
    expect(search("logs-errors", "'bad-records'"), 1, "offset-fetch-not-retried");
}

#[test]
#[ignore = "slow"]
fn a_repeated_addition_fails_and_equal_rows_do_not_become_the_norm() {
    let Some(directory) = &project("postgres") else { return };
    let keys = "postgres = 'schema.sql'";
    expect(test(directory, "adds", keys, &[KILL]), 1, "reached table accounts too often");
    expect(test(directory, "misses-lookup", keys, &[KILL]), 3, "table kinds gets equal rows");
}

#[test]
#[ignore = "slow"]
fn a_stall_without_faults_is_a_violation() {
    let Some(directory) = &project("stall") else { return };
    expect(test(directory, "retries-forever", SHORT_SEARCH, &[]), 1, "fetched again and again");
}

#[test]
#[ignore = "slow"]
fn a_rewind_that_harms_no_input_is_listed() {
    let Some(directory) = &project("rewind") else { return };
    let rounds = ["action = 'small-batches'", "action = 'backlog'\ninputs = 60\nnew-round = true"];
    expect(test(directory, "rewinds", "", &rounds), 0, "rewound: harm#1 went back in orders-");
}

#[test]
#[ignore = "slow"]
fn retries_without_a_pause_reach_their_limit_or_the_report_says_how_many_were_made() {
    let Some(directory) = &project("retries") else { return };
    let outage = FAILED_CHARGE.replace("'disconnect'", "'outage'\nstatus = 503\nseconds = 60");
    expect(test(directory, "gives-up", BANK, &[&outage]), 1, "never reached");
    expect(test(directory, "insists", BANK, &[&outage]), 0, "failed attempts during one fault");
}
