//! A Kafka Streams application counts each record exactly once, across a clean close, a kill, and a
//! restore from the changelog.

use std::fs;
use std::process::Stdio;

use crate::peers::{ClientProgram, scratch_dir};
use crate::support::{FAST_SETTINGS, TestProcess, cluster_set};

pub fn counts_once(program: &ClientProgram, bootstrap: &str) {
    let folder = scratch_dir().join(format!("streams-{}", std::process::id()));
    let at = folder.display().to_string();
    let run = || {
        let mut application = program.start(bootstrap, "streams-", &["run", &at]);
        assert_eq!(application.next(), "running");
        application
    };
    let close = |mut application: TestProcess, how: &str| {
        application.send_line(how);
        assert_eq!(application.next(), "closed");
    };
    let mut watcher = program.start(bootstrap, "streams-", &["watch"]);
    assert_eq!(watcher.next(), "topics");
    let application = run();
    watcher.send_line("go on");
    assert_eq!(watcher.next(), "some of round 1");
    assert_eq!(watcher.next(), "round 1");
    close(application, "and clean up");
    let application = run();
    watcher.send_line("go on");
    assert_eq!(watcher.next(), "some of round 2");
    drop(application);
    let application = run();
    assert_eq!(watcher.next(), "round 2");
    close(application, "");
    let _ = fs::remove_dir_all(folder);
}

#[test]
fn a_streams_application_counts_each_record_once() {
    let Some(program) = ClientProgram::java("Streams") else { return };
    let (_cluster, bootstrap) = cluster_set(FAST_SETTINGS, Stdio::inherit());
    counts_once(&program, &bootstrap);
}
