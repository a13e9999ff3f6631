//! `--record`: replaying a node's inputs produces the same effects.

use std::process::Stdio;

use crate::processes::Nodes;
use crate::support::{FAST_SETTINGS, TestProcess, kcat, run, run_client};

/// Starts the controller or the only broker, with its existing data.
fn start(cluster: &Nodes, kind: &str, index: u16) -> TestProcess {
    let settings = [FAST_SETTINGS, &["offsets.topic.replication.factor=1"]].concat();
    let mut command = cluster.command(kind, index, &settings);
    command.arg("--record").arg(cluster.data.0.join(format!("{kind}.rec")));
    let mut node = TestProcess::start(command.stderr(Stdio::null()));
    let message = node.next();
    assert!(message.starts_with("bootstrap: ") || message.contains(" listens on "), "{message}");
    node
}

#[test]
fn the_recording_of_a_killed_node_replays_exactly() {
    let Some(kcat) = kcat() else { return };
    let cluster = Nodes::of(1, "recordings");
    let bootstrap = cluster.bootstrap();
    for end in ["kill", "quit"] {
        let mut nodes = [start(&cluster, "controller", 1), start(&cluster, "broker", 0)];
        let lines = format!("{end} {}\n", "apple ".repeat(50)).repeat(100);
        run_client(&bootstrap, "produce --topic orders --compression zstd", &lines);
        let group = ["-b", &bootstrap, "-X", "auto.offset.reset=earliest", "-e", "-G", "billing"];
        let read = run(kcat, &[&group[..], &["orders"]].concat(), "");
        assert_eq!(read, lines, "the group should resume at its committed offset");
        for node in nodes.iter_mut().rev() {
            if end == "kill" {
                node.kill();
            } else {
                node.quit();
            }
        }
    }
    for kind in ["controller", "broker"] {
        let replayed = seedlog_recording::replay(cluster.data.0.join(format!("{kind}.rec")));
        assert!(replayed.starts == 2 && replayed.steps > 100, "{kind}: {replayed:?}");
    }
}
