//! A transactional pipeline produces each output exactly once while its brokers and workers are
//! stopped repeatedly.

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use crate::peers::ClientProgram;
use crate::support::{Brokers, TestProcess, cluster_of_processes, fast_cluster};

/// Two worker processes, which are restarted when they exit.
struct Workers<'a> {
    start: &'a (dyn Fn(usize) -> TestProcess + Sync),
    running: [Mutex<TestProcess>; 2],
    over: AtomicBool,
}

impl Workers<'_> {
    fn kill(&self, which: usize) {
        let _ = self.running[which].lock().expect("no thread should panic").process.kill();
    }

    fn await_progress(&self) {
        while !self.over.load(Ordering::Relaxed) {
            for (which, worker) in self.running.iter().enumerate() {
                let mut worker = worker.lock().expect("no thread should panic");
                if worker.process.try_wait().expect("the child should be waitable").is_some() {
                    *worker = (self.start)(which);
                }
            }
            thread::sleep(Duration::from_millis(50));
        }
    }
}

/// The number of input records, their rate per second, and the maximum per transaction.
pub struct Load {
    records: &'static str,
    per_second: &'static str,
    batch: &'static str,
}

/// Writes the input at full speed.
const FULL_SPEED: Load = Load { records: "100000", per_second: "0", batch: "250" };
/// Writes the input slowly enough to outlast the restarts of slow brokers.
pub const PACED: Load = Load { records: "6000", per_second: "80", batch: "10" };

/// Runs a pipeline to completion. As output arrives, each turn either kills a worker or calls
/// `inject_fault` with the turn's number. It is called with `None` once all output has arrived.
pub fn each_output_once(
    program: &ClientProgram,
    bootstrap: &str,
    prefix: &str,
    load: &Load,
    mut inject_fault: impl FnMut(Option<usize>),
) {
    let start_client = |more: &[&str]| program.start(bootstrap, prefix, more);
    let mut filler = start_client(&["fill", load.records, load.per_second]);
    assert_eq!(filler.next(), "created");
    let start = |which: usize| start_client(&["copy", load.batch, &format!("worker-{which}")]);
    let running = [Mutex::new(start(0)), Mutex::new(start(1))];
    let workers = Workers { start: &start, running, over: AtomicBool::new(false) };
    let mut watcher = start_client(&["watch", load.records]);
    let mut turns = 0;
    let mut kills = 0;
    thread::scope(|scope| {
        scope.spawn(|| workers.await_progress());
        // Stops the other thread even if this one panics.
        let over = SetOnDrop(&workers.over);
        loop {
            match &*watcher.next() {
                "end" => break,
                "all seen" => inject_fault(None),
                _ if turns % 3 == 1 => {
                    workers.kill(turns / 3 % 2);
                    kills += 1;
                    turns += 1;
                }
                _ => {
                    inject_fault(Some(turns));
                    turns += 1;
                }
            }
            watcher.send_line("done");
        }
        drop(over);
    });
    assert!(kills >= 5, "only {kills} processes were killed");
    assert!(watcher.wait().success());
    assert_eq!(filler.next(), "filled");
}

/// Runs the pipeline while each broker in turn is also stopped and restarted.
fn while_brokers_stop(program: Option<ClientProgram>, start: fn() -> (TestProcess, String)) {
    let Some(program) = program else { return };
    let (mut cluster, bootstrap) = start();
    let mut down = None;
    each_output_once(&program, &bootstrap, "", &FULL_SPEED, |turn| {
        if let Some(broker) = down.take() {
            cluster.start(broker);
        } else if let Some(turn) = turn {
            let broker = turn / 3 % 3 + 1;
            cluster.stop(broker);
            down = Some(broker);
        }
    });
}

/// Sets a flag on drop.
pub struct SetOnDrop<'a>(pub &'a AtomicBool);

impl Drop for SetOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

#[test]
fn confluent_kafkas_pipeline_gives_each_output_once_while_all_of_it_stops_in_turn() {
    while_brokers_stop(ClientProgram::confluent("pipeline.py"), cluster_of_processes);
}

#[test]
fn the_java_clients_pipeline_gives_each_output_once_while_all_of_it_stops_in_turn() {
    while_brokers_stop(ClientProgram::java("Pipeline"), fast_cluster);
}
