//! Kills five broker processes, one at a time and all at once, while a stock client writes records
//! and transactions. Every acknowledgement must hold.
//!
//! Set `SEEDLOG_TEST_STORM=600` to run for that many seconds.

use std::thread;
use std::time::{Duration, Instant};

use seedlog::ids::Offset;

use crate::duplicates::{find_resends, headers};
use crate::peers::ClientProgram;
use crate::processes::Nodes;
use crate::support::TestProcess;

const BROKERS: u16 = 5;
/// Long enough to kill all processes once. `scripts/nightly` takes longer.
const SECONDS: u64 = 28;
/// The interval between kills.
const PACE: Duration = Duration::from_secs(4);
/// All brokers and the controller are killed together once in this many turns.
const ALL: u32 = 6;

const SETTINGS: &[&str] = &[
    "broker.session.timeout.ms=2000",
    "broker.heartbeat.interval.ms=500",
    "default.replication.factor=3",
    "min.insync.replicas=2",
];

/// Returns the test duration: `SEEDLOG_TEST_STORM`, or else `seconds`.
pub fn duration(seconds: u64) -> Duration {
    let configured =
        std::env::var("SEEDLOG_TEST_STORM").map(|text| text.parse().expect("a number"));
    Duration::from_secs(configured.unwrap_or(seconds))
}

/// Returns a pseudo-random index below `of`.
pub fn random_index(rng: &mut u32, of: usize) -> usize {
    *rng = rng.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
    usize::try_from(*rng >> 16).expect("16 bits") % of
}

/// Checks a report of duplicates. `PARTITION: 3,9 4,10` means that the records at offsets 3 and 4
/// appear again at 9 and 10.
fn check_duplicates(nodes: &Nodes, duplicates: &str) {
    let (partition, duplicates) = duplicates.split_once(": ").expect("a partition comes first");
    let offset = |text: &str| Offset(text.parse().expect("an offset"));
    let copies = |text: &str| text.split(',').map(offset).collect();
    let duplicates: Vec<Vec<Offset>> = duplicates.split_whitespace().map(copies).collect();
    let logs = nodes.replicas(partition).map(|dir| headers(&dir));
    // Use the most advanced replica, because the others may be lagging.
    let log = logs.max_by_key(|log| log.last().map(|last| (last.leader_epoch, last.base_offset)));
    match find_resends(&log.expect("the partition should have a replica"), &duplicates) {
        Ok(batches) => {
            batches.iter().for_each(|copies| println!("{partition}, sent again: {copies:?}"));
        }
        Err(batches) => panic!("{partition}: the broker should have rejected one of {batches:?}"),
    }
}

#[test]
fn process_kills_cause_no_loss_duplicates_or_partial_transactions() {
    let Some(program) = ClientProgram::confluent("storm.py") else { return };
    let kill_phase = duration(SECONDS);
    let nodes = Nodes::of(BROKERS, "stock-storm");
    let mut controller = nodes.controller(SETTINGS);
    let mut brokers = nodes.brokers(SETTINGS);
    let mut client = program.start(&nodes.bootstrap(), "", &[]);
    assert_eq!(client.next(), "writing");
    let started = Instant::now();
    let mut turn = 0;
    let mut rng = std::process::id();
    while started.elapsed() < kill_phase {
        thread::sleep(PACE);
        turn += 1;
        if turn % ALL == 0 {
            brokers.iter_mut().chain([&mut controller]).for_each(TestProcess::kill);
            controller = nodes.controller(SETTINGS);
            brokers = nodes.brokers(SETTINGS);
            continue;
        }
        let index = random_index(&mut rng, brokers.len());
        client.send_line("killed");
        nodes.replace(index, &mut brokers[index], SETTINGS);
    }
    client.send_line("over");
    let mut line = client.next();
    while let Some(duplicates) = line.strip_prefix("twice in ") {
        check_duplicates(&nodes, duplicates);
        line = client.next();
    }
    println!("{line}");
    assert!(client.wait().success());
}
