//! Kafka Connect copies each line of a file exactly once, across a restart of its worker.

use std::fs;

use crate::peers::{ClientProgram, scratch_dir};
use crate::support::{fast_cluster, free_ports};

pub fn copies_exactly_once(program: &ClientProgram, bootstrap: &str) {
    let port = free_ports(1).to_string();
    let folder = scratch_dir().join(format!("connect-{port}"));
    fs::create_dir_all(&folder).expect("the directory should be writable");
    program.assert_succeeds(bootstrap, "connect-", &[&folder.display().to_string(), &port]);
    let _ = fs::remove_dir_all(folder);
}

#[test]
fn a_connect_worker_carries_each_line_once() {
    let Some(program) = ClientProgram::java("Connect") else { return };
    let (_cluster, bootstrap) = fast_cluster();
    copies_exactly_once(&program, &bootstrap);
}
