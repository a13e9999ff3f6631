//! A Kafka Streams application counts each record exactly once, across a clean close, a kill, and a
//! restore from the changelog.

use std::fs;

use crate::peers::{ClientProgram, scratch_dir};
use crate::support::{TestProcess, fast_cluster};

pub fn counts_once(program: &ClientProgram, bootstrap: &str) {
    let folder = scratch_dir().join(format!("streams-{}", std::process::id()));
    let at = folder.display().to_string();
    let run = || {
        let mut application = program.start(bootstrap, "streams-", &["run", &at]);
        assert_eq!(application.next(), "running");
        application
    };
    let close = |mut application: TestProcess, command: &str| {
        assert_eq!(application.request(command), "closed");
    };
    let mut watcher = program.start(bootstrap, "streams-", &["watch"]);
    assert_eq!(watcher.next(), "topics");
    let application = run();
    assert_eq!(watcher.request("go on"), "some of round 1");
    assert_eq!(watcher.next(), "round 1");
    close(application, "and clean up");
    let application = run();
    assert_eq!(watcher.request("go on"), "some of round 2");
    drop(application);
    let application = run();
    assert_eq!(watcher.next(), "round 2");
    close(application, "");
    let _ = fs::remove_dir_all(folder);
}

#[test]
fn a_streams_application_counts_each_record_once() {
    let Some(program) = ClientProgram::java("Streams") else { return };
    let (_cluster, bootstrap) = fast_cluster();
    counts_once(&program, &bootstrap);
}
