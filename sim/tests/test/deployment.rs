//! The grace period, `--env-file`, and what `sim doctor` says about container engines.

use std::fs;

use super::application::project;
use super::verdicts::{expect, run};
use super::{directory, finish, sim, start};

#[test]
#[ignore = "slow"]
fn an_instance_that_ignores_sigterm_is_killed_after_its_grace_period() {
    let directory = project("grace-period");
    let fault = "[[test.fault]]\naction = 'terminate'\nprocess = 'billing'\nafter-inputs = 3\n";
    fs::write(directory.join("deploy.toml"), fault).expect("the file is writable");
    let options = "--replay deploy.toml --count 10 --reruns 1 --json --grace-period 6m --";
    let args = Vec::from_iter(options.split(' ').chain(["trap '' TERM; exec sh billing"]));
    expect(finish(start(&directory, &args)), 0, "was killed 360 s after SIGTERM");
}

#[test]
fn a_doubtful_or_invalid_line_of_an_env_file_is_named() {
    let directory = directory("env-file");
    let warning = "warning: a.env:2: Compose reads a $ or a backslash in V differently";
    for [line, expected] in [["V=a$$b", warning], ["set -a", "a.env:2: expected"]] {
        fs::write(directory.join("a.env"), format!("\n{line}")).expect("the file is writable");
        let args = ["test", "--env-file", "a.env", "--", "no-such-program"];
        expect(run(&directory, &args), 2, expected);
    }
}

#[test]
#[ignore = "slow"]
fn the_client_of_an_engine_does_not_show_that_it_works() {
    let directory = directory("doctor");
    fs::write(directory.join("docker"), "").expect("the file is writable");
    let doctor = sim(&directory).arg("doctor").env("PATH", &directory).spawn();
    expect(finish(doctor.expect("sim starts")), 0, "image-names  untested docker");
}
