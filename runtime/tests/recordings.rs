//! `--record`: replaying a node's inputs produces the same effects.

use std::fs;
use std::process::Stdio;

use crate::processes::Nodes;
use crate::support::{FAST_SETTINGS, TestProcess, assert_exits, kcat, run, run_client, up_command};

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

#[test]
fn a_recording_does_not_replace_another_file_or_the_settings() {
    let cluster = Nodes::of(1, "foreign-recording");
    let root = &cluster.data.0;
    fs::create_dir_all(root).expect("the directory should be created");
    let file = root.join("broker-1.rec");
    let link = root.join("server.properties");
    fs::write(&file, "mine").expect("the write should succeed");
    fs::hard_link(&file, &link).expect("the link should be created");
    for (content, message) in [("mine", "is not the recording of a node"), ("", "file of --config")]
    {
        fs::write(&file, content).expect("the write should succeed");
        let nodes = [cluster.command("broker", 0, &[]), cluster.command("controller", 1, &[])];
        let commands = nodes.map(|command| (command, &file));
        for (mut command, record) in commands.into_iter().chain([(up_command(1), root)]) {
            if content.is_empty() {
                command.arg("--config").arg(&link);
            }
            assert_exits(command.arg("--record").arg(record), 2, message);
            assert_eq!(fs::read_to_string(&file).expect("it should exist"), content);
            assert_eq!(root.read_dir().expect("it should exist").count(), 2, "{command:?}");
        }
    }
}

#[test]
fn a_node_does_not_start_in_a_directory_in_which_it_would_replace_a_file() {
    for name in ["checkpoints", "meta.new", ".lock", "to-delete/notes.txt"] {
        let cluster = Nodes::of(1, "foreign-data");
        let mut up = up_command(1);
        up.arg("--data").arg(&cluster.data.0);
        for (mut command, node) in [(cluster.command("broker", 0, &[]), "1"), (up, "broker-1")] {
            let file = cluster.data.0.join(node).join(name);
            fs::create_dir_all(file.with_file_name("")).expect("the directory should be created");
            fs::write(&file, "mine").expect("the write should succeed");
            assert_exits(&mut command, 2, "is not a file of seedlog");
            assert_eq!(fs::read_to_string(&file).expect("it should exist"), "mine");
        }
    }
}
