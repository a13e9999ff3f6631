//! `seedlog controller` and `seedlog broker`: a cluster of processes, any of which may be killed.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use crate::data::{Directory, seedlog};
#[cfg(target_os = "linux")]
use crate::services::signal;
use crate::storm::{chosen, kill};
use crate::support::{BRISK, Talker, free_ports};

/// How long brokers are killed, one after the other.
const STORM: Duration = Duration::from_secs(24);
pub const REPLICAS: &[&str] =
    &["default.replication.factor=3", "min.insync.replicas=2", "num.partitions=3"];

/// Brokers on the first ports, and a controller on the next.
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

    /// Where the brokers that have a partition keep it.
    pub fn replicas(&self, partition: &str) -> impl Iterator<Item = PathBuf> {
        let place = move |id: u16| self.data.0.join(id.to_string()).join(partition);
        (1..=self.brokers).map(place).filter(|place| place.exists())
    }

    /// One of them, over what it has left.
    pub fn start(&self, kind: &str, index: u16, settings: &[&str]) -> Talker {
        Talker::start(self.command(kind, index, settings).stderr(Stdio::null()))
    }

    pub fn command(&self, kind: &str, index: u16, settings: &[&str]) -> Command {
        self.command_as(index + 1, kind, index, settings)
    }

    /// The same with any id: port and directory go by the index.
    fn command_as(&self, id: u16, kind: &str, index: u16, settings: &[&str]) -> Command {
        let (id, listen) = (id.to_string(), self.at(index));
        let mut command = seedlog();
        let voter = format!("{}@{}", self.brokers + 1, self.at(self.brokers));
        command.args([kind, "--id", &id, "--voters", &voter]);
        command
            .args(["--listen", &listen, "--data"])
            .arg(self.data.0.join((index + 1).to_string()));
        command.args(settings.iter().flat_map(|setting| ["--set", setting]));
        command
    }

    pub fn controller(&self, settings: &[&str]) -> Talker {
        let mut controller = self.start("controller", self.brokers, settings);
        let (id, at) = (self.brokers + 1, self.at(self.brokers));
        assert_eq!(controller.next(), format!("controller {id} listens on {at}"));
        controller
    }

    /// Waits until a broker serves.
    pub fn serves(&self, index: u16, broker: &mut Talker) {
        assert_eq!(broker.next(), format!("bootstrap: {}", self.at(index)));
    }

    /// Kills a broker, and waits until it serves again over what it has left.
    pub fn replace(&self, index: usize, broker: &mut Talker, settings: &[&str]) {
        kill(broker);
        let index = u16::try_from(index).expect("there are few");
        *broker = self.start("broker", index, settings);
        self.serves(index, broker);
    }

    pub fn brokers(&self, settings: &[&str]) -> Vec<Talker> {
        let mut brokers: Vec<Talker> =
            (0..self.brokers).map(|index| self.start("broker", index, settings)).collect();
        (0..).zip(&mut brokers).for_each(|(index, broker)| self.serves(index, broker));
        brokers
    }
}

/// What the topic holds: the numbers of each partition, in their order.
pub fn consumed(bootstrap: &str, count: usize) -> BTreeMap<String, Vec<usize>> {
    let mut consumer = seedlog();
    consumer.args(["consume", "--topic", "orders", "--from-beginning", "--bootstrap", bootstrap]);
    // One more than there should be: nothing is there twice.
    consumer.args(["--idle-seconds", "3", "--count", &(count + 1).to_string()]);
    let output = consumer.stderr(Stdio::null()).output().expect("it starts").stdout;
    let mut partitions: BTreeMap<String, Vec<usize>> = BTreeMap::new();
    for line in String::from_utf8(output).expect("text").lines() {
        let (partition, _) = line.split_once('\t').expect("a partition comes first");
        let (_, value) = line.rsplit_once('\t').expect("a value comes last");
        let values = partitions.entry(partition.to_owned()).or_default();
        values.push(value.parse().expect("a number"));
    }
    partitions
}

#[test]
fn what_was_acknowledged_is_there_once_whichever_brokers_are_killed() {
    let nodes = Nodes::new("storm");
    let settings = [BRISK, REPLICAS].concat();
    let _controller = nodes.controller(&settings);
    let mut brokers = nodes.brokers(&settings);
    let mut producer = seedlog();
    producer.args(["produce", "--topic", "orders", "--bootstrap", &nodes.bootstrap()]);
    producer.args(["--set", "acks=all", "--set", "linger.ms=5"]);
    let mut producer =
        producer.stdin(Stdio::piped()).stderr(Stdio::null()).spawn().expect("it starts");
    let mut input = producer.stdin.take().expect("piped");
    let over = AtomicBool::new(false);
    let (sent, killed) = thread::scope(|scope| {
        let sender = scope.spawn(|| {
            let mut sent = 0;
            while !over.load(Ordering::Relaxed) {
                for _ in 0..20 {
                    writeln!(input, "{sent}").expect("it reads");
                    sent += 1;
                }
                thread::sleep(Duration::from_millis(10));
            }
            drop(input);
            sent
        });
        let (started, mut killed, mut chance) = (Instant::now(), Vec::new(), std::process::id());
        while started.elapsed() < STORM {
            let index = chosen(&mut chance, brokers.len());
            nodes.replace(index, &mut brokers[index], &settings);
            killed.push(index + 1);
        }
        over.store(true, Ordering::Relaxed);
        (sender.join().expect("it wrote"), killed)
    });
    assert!(producer.wait().expect("it ends").success(), "all are acknowledged: {killed:?}");
    assert!(killed.len() > 3 && sent > 5_000, "{killed:?} {sent}");
    let partitions = consumed(&nodes.bootstrap(), sent);
    for (partition, numbers) in &partitions {
        assert!(numbers.is_sorted(), "partition {partition} is in order: {killed:?}");
    }
    let mut all: Vec<usize> = partitions.into_values().flatten().collect();
    all.sort_unstable();
    assert!(all.iter().copied().eq(0..sent), "{} of {sent} are there: {killed:?}", all.len());
}

/// A controller that is started over another directory than before knows none of the records.
#[test]
fn a_broker_keeps_its_records_from_a_controller_that_does_not_know_them() {
    let nodes = Nodes::of(1, "stranger");
    let room = |name: &str| nodes.data.0.join(name);
    let start = || {
        let controller = nodes.controller(&[]);
        let mut broker = nodes.start("broker", 0, &[]);
        nodes.serves(0, &mut broker);
        [controller, broker]
    };
    let running = start();
    let mut producer = seedlog();
    producer.args(["produce", "--topic", "orders", "--bootstrap", &nodes.bootstrap()]);
    let mut producer = producer.stdin(Stdio::piped()).spawn().expect("it starts");
    writeln!(producer.stdin.take().expect("piped"), "0\n1\n2").expect("it reads");
    assert!(producer.wait().expect("it ends").success());
    drop(running);
    let mut other = seedlog();
    other.args(["broker", "--id", "7", "--listen", &nodes.at(0), "--voters", "2@127.0.0.1:1"]);
    let other = other.arg("--data").arg(room("1")).output().expect("it starts");
    let said = String::from_utf8(other.stderr).expect("text");
    assert!(said.contains("the directory belongs to node 1 (meta.properties)"), "{said}");
    fs::rename(room("2"), room("right")).expect("it is there");
    let controller = nodes.controller(&[]);
    let log = room("log");
    let mut broker = nodes.command("broker", 0, &[]);
    let broker = Talker::start(broker.stderr(File::create(&log).expect("the room is ours")));
    let patience = Instant::now() + Duration::from_secs(20);
    while !fs::read_to_string(&log).expect("text").contains("has another directory than before") {
        assert!(Instant::now() < patience, "it says what is wrong");
        thread::sleep(Duration::from_millis(50));
    }
    drop((broker, controller));
    fs::remove_dir_all(room("2")).expect("it is there");
    fs::rename(room("right"), room("2")).expect("it is there");
    let _running = start();
    let found = consumed(&nodes.bootstrap(), 3).into_values().flatten().count();
    assert_eq!(found, 3);
}

#[cfg(target_os = "linux")]
#[test]
fn a_broker_whose_id_another_has_taken_meanwhile_stops_and_says_so() {
    let nodes = Nodes::of(2, "twins");
    let _controller = nodes.controller(BRISK);
    let said = nodes.data.0.join("said");
    let mut first = nodes.command("broker", 0, BRISK);
    let mut first = Talker::start(first.stderr(File::create(&said).expect("the room is ours")));
    nodes.serves(0, &mut first);
    let id = first.process.id().to_string();
    signal("-STOP", &id);
    let mut twin = nodes.command_as(1, "broker", 1, BRISK);
    let mut twin = Talker::start(twin.stderr(Stdio::null()));
    nodes.serves(1, &mut twin);
    signal("-CONT", &id);
    let patience = Instant::now() + Duration::from_secs(30);
    while first.process.try_wait().expect("it is ours").is_none() {
        assert!(Instant::now() < patience, "it stops");
        thread::sleep(Duration::from_millis(50));
    }
    let said = fs::read_to_string(said).expect("text");
    assert!(said.contains("another process has registered with its node.id"), "{said}");
}

#[test]
fn a_node_answers_on_its_input_and_ends_with_whoever_started_it() {
    let nodes = Nodes::new("console");
    let mut controller = nodes.controller(BRISK);
    let mut broker = nodes.start("broker", 0, BRISK);
    nodes.serves(0, &mut broker);
    for (node, status, help) in [
        (&mut controller, "leads the quorum", "status | help | quit"),
        (&mut broker, "serving, leads []", "status | help | quit"),
    ] {
        node.tell("status");
        assert_eq!(node.next(), status);
        node.tell("help");
        assert_eq!(node.next(), help);
    }
    broker.tell("quit");
    assert_eq!(broker.process.wait().expect("it ends").code(), Some(0));
    let mut broker = nodes.start("broker", 0, BRISK);
    nodes.serves(0, &mut broker);
    for mut node in [broker, controller] {
        drop(node.hears.take());
        let ended = Instant::now();
        assert_eq!(node.process.wait().expect("it ends").code(), Some(0));
        assert!(ended.elapsed() < Duration::from_secs(2), "{:?}", ended.elapsed());
    }
}

/// A file for both roles, as Kafka's own: each node takes what is its.
#[test]
fn a_node_finds_in_kafkas_own_file_who_it_is() {
    let nodes = Nodes::new("file");
    fs::create_dir(&nodes.data.0).expect("it is new");
    let file = nodes.data.0.join("server.properties");
    let mut started = Vec::new();
    for (kind, id, said) in [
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
        fs::write(&file, text).expect("it is written");
        let mut command = seedlog();
        command.args([kind, "--config"]).arg(&file);
        let mut node = Talker::start(command.stderr(Stdio::null()));
        assert_eq!(node.next(), said);
        started.push(node);
    }
}

#[cfg(target_os = "linux")]
#[test]
fn a_killed_node_is_started_again_and_nothing_outlives_its_cluster() {
    let room = Directory::new("apart");
    fs::create_dir(&room.0).expect("it is new");
    let mut command = seedlog();
    command.args(["up", "--processes", "--port", &free_ports(3).to_string()]);
    command.args(BRISK.iter().flat_map(|setting| ["--set", setting]));
    let mut cluster = Talker::start(command.env("TMPDIR", &room.0).stderr(Stdio::null()));
    assert!(cluster.next().starts_with("bootstrap: "));
    let id = cluster.process.id();
    let nodes = || -> Vec<String> {
        let nodes = fs::read_to_string(format!("/proc/{id}/task/{id}/children"));
        nodes.expect("Linux tells them").split_whitespace().map(str::to_owned).collect()
    };
    // Empty once it has ended, whether or not anybody has asked how.
    let command_of = |node: &String| fs::read(format!("/proc/{node}/cmdline")).unwrap_or_default();
    let is_second = |node: &String| command_of(node).starts_with(b"seedlog\0broker\0--id\x002\0");
    let second = nodes().into_iter().find(is_second).expect("there are three brokers");
    assert!(Command::new("kill").args(["-9", &second]).status().expect("it runs").success());
    let mut brokers = |word: &str| {
        let patience = Instant::now() + Duration::from_secs(20);
        while {
            cluster.tell("status");
            let lines = [cluster.next(), cluster.next(), cluster.next()];
            !lines[1].contains(word)
        } {
            assert!(Instant::now() < patience, "broker 2 is {word}");
            thread::sleep(Duration::from_millis(20));
        }
    };
    brokers("starting");
    brokers("serving");
    let all = nodes();
    assert!(all.len() == 4 && !all.contains(&second), "{all:?}");
    cluster.process.kill().expect("it runs");
    cluster.process.wait().expect("it ends");
    let patience = Instant::now() + Duration::from_secs(10);
    // The console's socket stays: the next cluster on that port puts its own in the place.
    let rooms = || {
        let entries = fs::read_dir(&room.0).expect("it is there").flatten();
        entries.filter(|entry| entry.path().is_dir()).count()
    };
    while all.iter().any(|node| !command_of(node).is_empty()) || rooms() > 0 {
        assert!(Instant::now() < patience, "all of it ends and is removed");
        thread::sleep(Duration::from_millis(20));
    }
}

#[test]
fn a_node_that_cannot_be_found_or_has_no_place_is_a_usage_error() {
    let refused = |args: &str| {
        let mut command: Command = seedlog();
        command.args(args.split(' ')).args(["--data", "/nowhere"]);
        let output = command.stdin(Stdio::null()).output().expect("it starts");
        assert_eq!(output.status.code(), Some(2), "{args}");
        String::from_utf8(output.stderr).expect("text")
    };
    for (args, said) in [
        ("broker --id 1 --voters here", "\"here\": expected ID@HOST:PORT"),
        ("broker --id 1 --voters 1@h:1", "--id 1: a controller has that number"),
        ("broker --id 1 --voters 4@h:1,4@h:2", "controller 4 is there twice"),
        ("broker --id 1 --voters 4@h:1 --listen 0.0.0.0:9092", "say --advertise HOST:PORT too"),
        ("broker --id 1 --voters 4@h:1 --set num.partition=3", "did you mean \"num.partitions\"?"),
        ("controller --id 5 --voters 4@h:1", "it needs 5@HOST:PORT"),
        ("controller --id 4 --voters 4@h:1 --listen 0.0.0.0:1", "say --allow-anyone"),
        ("broker --id 1 --voters 4@h:1 --listen 0.0.0.0:1 --advertise h:1", "say --allow-anyone"),
        (
            "broker --id 1 --voters 4@h:1 --set listeners=SASL_SSL://0.0.0.0:1 --advertise h:1",
            "say ssl.keystore.location=FILE",
        ),
        (
            "broker --id 1 --voters 4@h:1 --set listeners=A://127.0.0.1:1,B://127.0.0.1:2",
            "say inter.broker.listener.name=NAME",
        ),
        ("broker --id 1", "say --voters ID@HOST:PORT,.., or controller.quorum.voters in the file"),
    ] {
        let error = refused(args);
        assert!(error.contains(said), "{error}");
    }
}
