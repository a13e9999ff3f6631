//! Tests of formats, bad records and operations. They need `scripts/install-test-tools`.

use super::{directory, finish, start};

/// One fault at one of the programs in this directory.
struct Replay {
    program: &'static str,
    action: &'static str,
    /// The further keys of the fault.
    keys: &'static str,
    claims: &'static str,
}

impl Replay {
    const fn consumer(action: &'static str) -> Replay {
        Replay { program: "records.py", action, keys: "", claims: "lost=0" }
    }

    const fn fetch_loop(action: &'static str) -> Replay {
        Replay { program: "fetch_loop.py", ..Replay::consumer(action) }
    }

    fn run(&self, mode: &str, expected_code: i32) -> String {
        let Replay { program, action, keys, claims } = self;
        let directory = directory(&format!("records-{action}-{mode}"));
        let file = format!(
            "[[test.fault]]\naction = '{action}'\nprocess = 'copy'\nafter-inputs = 15\n{keys}"
        );
        std::fs::write(directory.join("fault.toml"), file).expect("the file is writable");
        let python = super::python();
        let program = format!("{}/tests/test/{program}", env!("CARGO_MANIFEST_DIR"));
        let options = ["--replay", "fault.toml", "--reruns", "1", "--json", "--claim", claims];
        let arguments = [&options[..], &["--", &python, &program, mode]].concat();
        let (code, output) = finish(start(&directory, &arguments));
        assert_eq!(code, Some(expected_code), "{mode}: {output}");
        output
    }

    /// Checks that the program breaks a kind of claim with a bug, and holds without it.
    fn finds(&self, bug: &str, kind: &str) {
        let output = self.run(bug, 1);
        assert!(output.contains(&format!(r#""kind":"{kind}""#)), "{output}");
        self.run("correct", 0);
    }
}

#[test]
#[ignore = "slow"]
fn a_large_batch_exceeds_a_small_buffer() {
    Replay::consumer("large-batches").finds("small-buffer", "stuck");
}

#[test]
#[ignore = "slow"]
fn a_backlog_ends_a_response_with_a_partial_batch() {
    Replay { keys: "inputs = 300\nrecord-bytes = 6000", ..Replay::fetch_loop("backlog") }
        .finds("skips-partial-batch", "lost");
}

#[test]
#[ignore = "slow"]
fn compression_needs_a_codec() {
    Replay::fetch_loop("compression").finds("lacks-gzip", "stuck");
}

#[test]
#[ignore = "slow"]
fn an_input_with_an_empty_header_must_arrive() {
    Replay::consumer("empty-header").finds("needs-header-values", "lost");
}

#[test]
#[ignore = "slow"]
fn a_committed_transaction_leaves_a_marker() {
    Replay::fetch_loop("committed-transactions").finds("stops-at-marker", "stuck");
}

#[test]
#[ignore = "slow"]
fn a_malformed_record_must_not_block_its_partition() {
    Replay::consumer("malformed-record").finds("exits", "stuck");
}

#[test]
#[ignore = "slow"]
fn the_inputs_after_an_empty_record_must_arrive() {
    Replay::consumer("empty-record").finds("drops-rest", "lost");
}

#[test]
#[ignore = "slow"]
fn the_inputs_after_a_null_record_must_arrive() {
    Replay::consumer("null-record").finds("drops-rest", "lost");
}

#[test]
#[ignore = "slow"]
fn a_large_record_exceeds_the_limit_of_a_producer() {
    Replay::consumer("large-record").finds("drops-rest", "lost");
}

#[test]
#[ignore = "slow"]
fn an_added_partition_gets_inputs_before_it_is_discovered() {
    Replay::consumer("add-partitions").finds("starts-at-end", "lost");
}

#[test]
#[ignore = "slow"]
fn inputs_arrive_while_the_offsets_expire() {
    Replay::consumer("expire-offsets").finds("starts-at-end", "lost");
}

#[test]
#[ignore = "slow"]
fn compaction_leaves_a_gap_at_the_end_of_a_response() {
    Replay::fetch_loop("compacted-input").finds("ignores-gaps", "stuck");
}

#[test]
#[ignore = "slow"]
fn an_aborted_input_must_have_no_output() {
    Replay::consumer("aborted-transactions").finds("reads-uncommitted", "duplicated");
}

#[test]
#[ignore = "slow"]
fn a_repeated_input_needs_a_filter() {
    Replay { claims: "lost=0,duplicated=0", ..Replay::consumer("repeated-input") }
        .finds("keeps-repeats", "duplicated");
}
