//! A producer with default settings can send at full speed, also in transactions.

use crate::peers::ClientProgram;
use crate::support::fast_cluster;

pub fn sustains_load(program: &ClientProgram, bootstrap: &str) {
    program.assert_succeeds(bootstrap, "load-", &[]);
}

#[test]
fn transactions_of_a_fast_producer_are_read_whole_and_in_order() {
    let Some(program) = ClientProgram::java("Load") else { return };
    let (_cluster, bootstrap) = fast_cluster();
    sustains_load(&program, &bootstrap);
}
