//! The pages of AKHQ and kafka-ui, and Kafka's command-line tools, show the same with seedlog as
//! with Apache Kafka. `peers.rs` checks the expected output against Apache Kafka.

use crate::peers::{ClientProgram, assert_matches_kafka};

pub const PAGES: &str = include_str!("peers/consoles.txt");
pub const TOOLS: &str = include_str!("peers/tools.txt");

#[test]
fn web_consoles_show_the_same_as_with_kafka() {
    let Some(program) = ClientProgram::java("Consoles") else { return };
    assert_matches_kafka(1, &program, PAGES);
}

#[test]
fn kafkas_tools_print_the_same_as_with_kafka() {
    let Some(program) = ClientProgram::java("Tools") else { return };
    assert_matches_kafka(1, &program, TOOLS);
}
