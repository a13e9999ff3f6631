//! Consumer groups survive broker restarts.

use crate::peers::ClientProgram;
use crate::support::{TestProcess, cluster_of_processes, fast_cluster, follow_requests};

/// Stops each broker, and so each coordinator, in turn. Members of both protocols must keep their
/// assignments, and committed offsets and an open transaction must survive.
fn check_failover(program: Option<ClientProgram>, start: fn() -> (TestProcess, String)) {
    let Some(program) = program else { return };
    let (mut cluster, bootstrap) = start();
    follow_requests(&mut cluster, &mut [program.start(&bootstrap, "", &[])]);
}

#[test]
fn confluent_kafkas_groups_survive_the_stop_of_their_coordinators() {
    check_failover(ClientProgram::confluent("survive.py"), fast_cluster);
}

#[test]
fn the_java_clients_groups_survive_the_stop_of_their_coordinators() {
    check_failover(ClientProgram::java("Survive"), cluster_of_processes);
}
