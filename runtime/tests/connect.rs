//! Kafka Connect copies each line of a file exactly once, across a restart of its worker.

use std::fs;
use std::process::Stdio;

use crate::peers::{ClientProgram, scratch_dir};
use crate::support::{FAST_SETTINGS, cluster_set, free_ports};

pub fn carries_once(program: &ClientProgram, bootstrap: &str) {
    let port = free_ports(1).to_string();
    let folder = scratch_dir().join(format!("connect-{port}"));
    fs::create_dir_all(&folder).expect("the directory should be writable");
    program.assert_succeeds(bootstrap, "connect-", &[&folder.display().to_string(), &port]);
    let _ = fs::remove_dir_all(folder);
}

#[test]
fn a_connect_worker_carries_each_line_once() {
    let Some(program) = ClientProgram::java("Connect") else { return };
    let (_cluster, bootstrap) = cluster_set(FAST_SETTINGS, Stdio::inherit());
    carries_once(&program, &bootstrap);
}
