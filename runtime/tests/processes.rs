//! `seedlog controller` and `seedlog broker`: a cluster of processes, any of which can be killed.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use crate::broker_kills::random_index;
use crate::data::{Directory, produce, seedlog};
#[cfg(target_os = "linux")]
use crate::services::{children, process};
use crate::support::{
    FAST_SETTINGS, TestProcess, assert_exits, capture, free_ports, signal, start_cluster,
    up_command, wait_until,
};

/// How long the test keeps killing brokers.
const KILL_PHASE: Duration = Duration::from_secs(24);
pub const REPLICAS: &[&str] =
    &["default.replication.factor=3", "min.insync.replicas=2", "num.partitions=3"];

/// The addresses and data of a cluster: brokers on consecutive ports, followed by one controller.
pub struct Nodes {
    brokers: u16,
    port: u16,
    pub data: Directory,
}

impl Nodes {
    pub fn new(name: &str) -> Self {
        Nodes::of(3, name)
    }

    pub fn of(brokers: u16, name: &str) -> Self {
        Nodes { brokers, port: free_ports(brokers + 1), data: Directory::new(name) }
    }

    pub fn at(&self, index: u16) -> String {
        format!("127.0.0.1:{}", self.port + index)
    }

    pub fn bootstrap(&self) -> String {
        (0..self.brokers).map(|index| self.at(index)).collect::<Vec<_>>().join(",")
    }

    /// Returns the directories of a partition's replicas.
    pub fn replicas(&self, partition: &str) -> impl Iterator<Item = PathBuf> {
        let dir = move |id: u16| self.data.0.join(id.to_string()).join(partition);
        (1..=self.brokers).map(dir).filter(|dir| dir.exists())
    }

    /// Starts a node with its existing data.
    pub fn start(&self, kind: &str, index: u16, settings: &[&str]) -> TestProcess {
        TestProcess::start(self.command(kind, index, settings).stderr(Stdio::null()))
    }

    pub fn command(&self, kind: &str, index: u16, settings: &[&str]) -> Command {
        self.command_as(index + 1, kind, index, settings)
    }

    /// Builds the command for a node with any ID. The port and directory depend on the index.
    fn command_as(&self, id: u16, kind: &str, index: u16, settings: &[&str]) -> Command {
        let id = id.to_string();
        let listen = self.at(index);
        let mut command = seedlog();
        let voter = format!("{}@{}", self.brokers + 1, self.at(self.brokers));
        command.args([kind, "--id", &id, "--voters", &voter]);
        command
            .args(["--listen", &listen, "--data"])
            .arg(self.data.0.join((index + 1).to_string()));
        command.args(settings.iter().flat_map(|setting| ["--set", setting]));
        command
    }

    pub fn controller(&self, settings: &[&str]) -> TestProcess {
        let mut controller = self.start("controller", self.brokers, settings);
        let id = self.brokers + 1;
        let at = self.at(self.brokers);
        assert_eq!(controller.next(), format!("controller {id} listens on {at}"));
        controller
    }

    /// Waits until a broker is serving.
    pub fn await_serving(&self, index: u16, broker: &mut TestProcess) {
        assert_eq!(broker.next(), format!("bootstrap: {}", self.at(index)));
    }

    /// Starts a broker, and waits until it is serving.
    pub fn broker(&self, index: u16, settings: &[&str]) -> TestProcess {
        let mut broker = self.start("broker", index, settings);
        self.await_serving(index, &mut broker);
        broker
    }

    /// Kills a broker, restarts it with its data, and waits until it is serving.
    pub fn replace(&self, index: usize, broker: &mut TestProcess, settings: &[&str]) {
        broker.kill();
        *broker = self.broker(u16::try_from(index).expect("the index should fit"), settings);
    }

    pub fn brokers(&self, settings: &[&str]) -> Vec<TestProcess> {
        let mut brokers: Vec<TestProcess> =
            (0..self.brokers).map(|index| self.start("broker", index, settings)).collect();
        (0..).zip(&mut brokers).for_each(|(index, broker)| self.await_serving(index, broker));
        brokers
    }
}

/// Returns the numbers in each partition of the topic, in order.
pub fn consumed(bootstrap: &str, count: usize) -> BTreeMap<String, Vec<usize>> {
    let mut consumer = seedlog();
    consumer.args(["consume", "--topic", "orders", "--from-beginning", "--bootstrap", bootstrap]);
    // Ask for one more record than expected, to detect duplicates.
    consumer.args(["--idle-seconds", "3", "--count", &(count + 1).to_string()]);
    let (_, output, _) = capture(&mut consumer);
    let mut partitions: BTreeMap<String, Vec<usize>> = BTreeMap::new();
    for line in output.lines() {
        let (partition, _) = line.split_once('\t').expect("a partition comes first");
        let (_, value) = line.rsplit_once('\t').expect("a value comes last");
        let values = partitions.entry(partition.to_owned()).or_default();
        values.push(value.parse().expect("a number"));
    }
    partitions
}

#[test]
fn acknowledged_records_survive_broker_kills_exactly_once() {
    let nodes = Nodes::new("storm");
    let settings = [FAST_SETTINGS, REPLICAS].concat();
    let _controller = nodes.controller(&settings);
    let mut brokers = nodes.brokers(&settings);
    let mut producer = seedlog();
    producer.args(["produce", "--topic", "orders", "--bootstrap", &nodes.bootstrap()]);
    producer.args(["--set", "acks=all", "--set", "linger.ms=5"]);
    let mut producer = TestProcess::start(producer.stderr(Stdio::null()));
    let over = AtomicBool::new(false);
    let (sent, killed) = thread::scope(|scope| {
        let sender = scope.spawn(|| {
            let mut sent = 0;
            while !over.load(Ordering::Relaxed) {
                for _ in 0..20 {
                    producer.send_line(&format!("{sent}"));
                    sent += 1;
                }
                thread::sleep(Duration::from_millis(10));
            }
            sent
        });
        let started = Instant::now();
        let mut killed = Vec::new();
        let mut rng = std::process::id();
        while started.elapsed() < KILL_PHASE {
            let index = random_index(&mut rng, brokers.len());
            nodes.replace(index, &mut brokers[index], &settings);
            killed.push(index + 1);
        }
        over.store(true, Ordering::Relaxed);
        (sender.join().expect("the sender should not panic"), killed)
    });
    assert!(producer.close().success(), "some records were not acknowledged: {killed:?}");
    assert!(killed.len() > 3 && sent > 5_000, "{killed:?} {sent}");
    let partitions = consumed(&nodes.bootstrap(), sent);
    for (partition, numbers) in &partitions {
        assert!(numbers.is_sorted(), "partition {partition} is out of order: {killed:?}");
    }
    let mut all: Vec<usize> = partitions.into_values().flatten().collect();
    all.sort_unstable();
    assert!(all.iter().copied().eq(0..sent), "found {} of {sent} records: {killed:?}", all.len());
}

/// A controller that starts with a different directory has no metadata for the broker's records.
#[test]
fn a_broker_keeps_its_records_if_the_controller_lost_its_data() {
    let nodes = Nodes::of(1, "stranger");
    let dir = |name: &str| nodes.data.0.join(name);
    let start = || [nodes.controller(&[]), nodes.broker(0, &[])];
    let running = start();
    produce(&nodes.bootstrap(), "0\n1\n2\n");
    drop(running);
    let mut other = seedlog();
    other.args(["broker", "--id", "7", "--listen", &nodes.at(0), "--voters", "2@127.0.0.1:1"]);
    other.arg("--data").arg(dir("1"));
    let (_, _, stderr) = capture(&mut other);
    assert!(stderr.contains("the data directory belongs to node 1 (meta.properties)"), "{stderr}");
    fs::rename(dir("2"), dir("right")).expect("it should exist");
    let controller = nodes.controller(&[]);
    let log = dir("log");
    let mut broker = nodes.command("broker", 0, &[]);
    let broker = TestProcess::start(
        broker.stderr(File::create(&log).expect("the directory should be writable")),
    );
    wait_until(20, "the broker did not report the problem", || {
        let text = fs::read_to_string(&log).expect("valid UTF-8");
        text.contains("has a different data directory than before")
    });
    drop((broker, controller));
    fs::remove_dir_all(dir("2")).expect("it should exist");
    fs::rename(dir("right"), dir("2")).expect("it should exist");
    let _running = start();
    let found = consumed(&nodes.bootstrap(), 3).into_values().flatten().count();
    assert_eq!(found, 3);
}

#[cfg(target_os = "linux")]
#[test]
fn a_broker_stops_when_another_registers_with_its_id() {
    let nodes = Nodes::of(2, "twins");
    let _controller = nodes.controller(FAST_SETTINGS);
    let message = nodes.data.0.join("log");
    let mut first = nodes.command("broker", 0, FAST_SETTINGS);
    let mut first = TestProcess::start(
        first.stderr(File::create(&message).expect("the directory should be writable")),
    );
    nodes.await_serving(0, &mut first);
    let id = first.process.id().to_string();
    signal("-STOP", &id);
    let mut duplicate = nodes.command_as(1, "broker", 1, FAST_SETTINGS);
    let mut duplicate = TestProcess::start(duplicate.stderr(Stdio::null()));
    nodes.await_serving(1, &mut duplicate);
    signal("-CONT", &id);
    wait_until(30, "the broker did not stop", || {
        first.process.try_wait().expect("the child should be waitable").is_some()
    });
    let message = fs::read_to_string(message).expect("valid UTF-8");
    assert!(message.contains("another process has registered with its node.id"), "{message}");
}

#[test]
fn a_node_handles_stdin_commands_and_exits_with_its_parent() {
    let nodes = Nodes::new("console");
    let mut controller = nodes.controller(FAST_SETTINGS);
    let mut broker = nodes.broker(0, FAST_SETTINGS);
    assert_eq!(controller.request("status"), "leads the quorum");
    assert_eq!(broker.request("status"), "serving, leads []");
    for node in [&mut controller, &mut broker] {
        assert_eq!(node.request("help"), "status | help | quit");
    }
    assert_eq!(broker.quit().code(), Some(0));
    let broker = nodes.broker(0, FAST_SETTINGS);
    for mut node in [broker, controller] {
        assert_eq!(node.close().code(), Some(0));
    }
}

/// One file configures both roles, as in Kafka. Each node uses the settings for its role.
#[test]
fn a_node_reads_its_identity_from_server_properties() {
    let nodes = Nodes::new("file");
    fs::create_dir(&nodes.data.0).expect("the directory should be created");
    let file = nodes.data.0.join("server.properties");
    let mut started = Vec::new();
    for (kind, id, message) in [
        ("controller", 4, format!("controller 4 listens on {}", nodes.at(3))),
        ("broker", 1, format!("bootstrap: {}", nodes.at(0))),
    ] {
        let text = format!(
            "# Mine\nprocess.roles=broker,controller\nnode.id={id}\n\
             controller.quorum.voters=4@{controller}\n\
             listeners=PLAINTEXT://{broker},CONTROLLER://{controller}\n\
             controller.listener.names=CONTROLLER\n\
             listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT\n\
             log.dirs={data}\nnum.partitions=2\n",
            controller = nodes.at(3),
            broker = nodes.at(0),
            data = nodes.data.0.join(kind).display(),
        );
        fs::write(&file, text).expect("the write should succeed");
        let mut command = seedlog();
        command.args([kind, "--config"]).arg(&file);
        let mut node = TestProcess::start(command.stderr(Stdio::null()));
        assert_eq!(node.next(), message);
        started.push(node);
    }
}

#[cfg(target_os = "linux")]
#[test]
fn a_killed_node_is_started_again_and_nothing_outlives_its_cluster() {
    let dir = Directory::create("apart");
    let mut command = up_command(3);
    command.arg("--processes");
    command.args(FAST_SETTINGS.iter().flat_map(|setting| ["--set", setting]));
    let (mut cluster, _) = start_cluster(command.env("TMPDIR", &dir.0).stderr(Stdio::null()));
    // The command line is empty once a process has exited, even if it has not been reaped.
    let command_of = |node: &String| fs::read(format!("/proc/{node}/cmdline")).unwrap_or_default();
    let second = process(&cluster, "broker\0--id\x002").expect("broker 2 should be running");
    signal("-KILL", &second);
    for word in ["starting", "serving"] {
        wait_until(20, &format!("broker 2 is not {word}"), || cluster.status(3)[1].contains(word));
    }
    let all = children(&cluster);
    assert!(all.len() == 4 && !all.contains(&second), "{all:?}");
    cluster.kill();
    // The control socket remains. The next cluster on that port replaces it.
    let directories = || {
        let entries = fs::read_dir(&dir.0).expect("it should exist").flatten();
        entries.filter(|entry| entry.path().is_dir()).count()
    };
    wait_until(10, "processes or directories remain", || {
        all.iter().all(|node| command_of(node).is_empty()) && directories() == 0
    });
}

#[test]
fn invalid_ids_and_listeners_are_usage_errors() {
    for (args, message) in [
        // The former name of the flag is still accepted, so the error is about something else.
        (
            "broker --allow-unauthenticated --id 1 --voters 1@h:1",
            "--id 1 is the ID of a controller",
        ),
        ("broker --id 1 --voters here", "\"here\": expected ID@HOST:PORT"),
        ("broker --id 1 --voters 1@h:1", "--id 1 is the ID of a controller"),
        ("broker --id 1 --voters 4@h:1,4@h:2", "controller 4 is listed twice"),
        ("broker --id 1 --voters 4@h:1 --listen 0.0.0.0:9092", "pass --advertise HOST:PORT"),
        ("broker --id 1 --voters 4@h:1 --set num.partition=3", "did you mean \"num.partitions\"?"),
        ("controller --id 5 --voters 4@h:1", "add 5@HOST:PORT"),
        ("controller --id 4 --voters 4@h:1 --listen 0.0.0.0:1", "pass --allow-unauthenticated"),
        (
            "broker --id 1 --voters 4@h:1 --listen 0.0.0.0:1 --advertise h:1",
            "pass --allow-unauthenticated",
        ),
        (
            "broker --id 1 --voters 4@h:1 --set listeners=SASL_SSL://0.0.0.0:1 --advertise h:1",
            "set ssl.keystore.location to a PEM file",
        ),
        (
            "broker --id 1 --voters 4@h:1 --set listeners=A://127.0.0.1:1,B://127.0.0.1:2 \
             --set listener.security.protocol.map=A:PLAINTEXT,B:PLAINTEXT",
            "set inter.broker.listener.name=NAME",
        ),
        (
            "broker --id 1",
            "missing --voters ID@HOST:PORT,..; pass it, or set controller.quorum.voters in the",
        ),
    ] {
        assert_exits(seedlog().args(args.split(' ')).args(["--data", "/nowhere"]), 2, message);
    }
}
