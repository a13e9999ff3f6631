//! MirrorMaker 2 replicates topics, their settings and group offsets from Apache Kafka to seedlog
//! and back.

use crate::kafka::Kafka;
use crate::peers::ClientProgram;
use crate::support::fast_cluster;

#[test]
fn mirror_maker_goes_from_kafka_to_seedlog_and_back() {
    let Some(program) = ClientProgram::java("Mirror") else { return };
    let Some(kafka) = Kafka::find() else { return };
    let (_cluster, bootstrap) = fast_cluster();
    program.assert_succeeds(&kafka.bootstrap, "mirror-", &[&bootstrap]);
}
