//! Runs Apache Kafka, to check that the test programs get the same results there.
//!
//! `scripts/install-test-tools` downloads the jars. For tests that stop no brokers, set
//! `SEEDLOG_TEST_KAFKA=host:port,..` to use a running cluster instead.

use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc;
use std::{fs, thread};

use crate::peers::{ClientProgram, jars, scratch_dir};
use crate::support::{
    Brokers, FAST_SETTINGS, TestProcess, follow_requests, free_ports, signal, skipped, succeeds,
    wait_until,
};
use crate::transactions::{PACED, each_output_once};
use crate::{accounts, applications, connect, load, streams};

const EXTERNAL_KAFKA: &str = "SEEDLOG_TEST_KAFKA";
/// An arbitrary 16-byte ID in base64.
const CLUSTER_ID: &str = "c2VlZGxvZy1wZWVycy0tMQ";

/// An Apache Kafka cluster. Nodes that the test started are killed on drop.
pub struct Kafka {
    pub bootstrap: String,
    nodes: Vec<Node>,
}

struct Node {
    port: u16,
    dir: PathBuf,
    process: Child,
}

impl Kafka {
    /// Returns the cluster in `SEEDLOG_TEST_KAFKA`, or starts one with a single node.
    pub fn find() -> Option<Kafka> {
        if let Ok(bootstrap) = std::env::var(EXTERNAL_KAFKA) {
            return Some(Kafka { bootstrap, nodes: Vec::new() });
        }
        Kafka::start(1)
    }

    fn start(nodes: u16) -> Option<Kafka> {
        let jars = jars()?;
        let port = free_ports(nodes * 2);
        let start = |number| {
            let dir = scratch_dir().join(format!("kafka-{}", port + number));
            let _ = fs::remove_dir_all(&dir);
            fs::create_dir_all(&dir).expect("the directory should be writable");
            let settings = dir.join("server.properties").display().to_string();
            let written = fs::write(&settings, properties(number, nodes, port, &dir));
            written.expect("the directory should be writable");
            let format = ["format", "-t", CLUSTER_ID, "-c", &settings];
            let storage = [&["-cp", jars, "kafka.tools.StorageTool"][..], &format].concat();
            assert!(succeeds("java", &storage), "formatting the storage failed");
            Node { port: port + number, process: spawn(jars, &dir), dir }
        };
        let nodes: Vec<Node> = (0..nodes).map(start).collect();
        let bootstrap = nodes.iter().map(|node| format!("127.0.0.1:{}", node.port));
        let bootstrap = bootstrap.collect::<Vec<_>>().join(",");
        nodes.iter().for_each(Node::wait);
        Some(Kafka { bootstrap, nodes })
    }

    /// Kills a node, restarts it with its data, and waits until it is listening.
    fn replace(&mut self, index: usize) {
        let node = &mut self.nodes[index];
        // SIGKILL
        node.process.kill().expect("the process should be running");
        node.process.wait().expect("the process should exit");
        Brokers::start(self, index + 1);
    }
}

impl Brokers for Kafka {
    fn stop(&mut self, broker: usize) {
        let process = &mut self.nodes[broker - 1].process;
        signal("-TERM", &process.id().to_string());
        let _ = process.wait();
    }

    fn start(&mut self, broker: usize) {
        let node = &mut self.nodes[broker - 1];
        node.process = spawn(jars().expect("the jars should be installed"), &node.dir);
        node.wait();
    }
}

impl Drop for Kafka {
    fn drop(&mut self) {
        for node in &mut self.nodes {
            let _ = node.process.kill();
            let _ = node.process.wait();
            let _ = fs::remove_dir_all(&node.dir);
        }
    }
}

impl Node {
    fn wait(&self) {
        wait_until(120, "Kafka did not start", || {
            TcpStream::connect(("127.0.0.1", self.port)).is_ok()
        });
    }
}

fn spawn(jars: &str, dir: &Path) -> Child {
    let mut kafka = Command::new("java");
    kafka.args(["-Xmx512m", "-cp", jars, "kafka.Kafka"]).arg(dir.join("server.properties"));
    kafka.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    kafka.spawn().expect("Java starts")
}

/// Returns the settings of a node. Brokers use consecutive ports from `first`, then controllers.
fn properties(index: u16, nodes: u16, first: u16, dir: &Path) -> String {
    let voters = (0..nodes).map(|node| format!("{}@127.0.0.1:{}", node + 1, first + nodes + node));
    let port = first + index;
    let controller = first + nodes + index;
    format!(
        "process.roles=broker,controller\n\
         node.id={}\n\
         controller.quorum.voters={}\n\
         listeners=PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller}\n\
         advertised.listeners=PLAINTEXT://127.0.0.1:{port}\n\
         controller.listener.names=CONTROLLER\n\
         log.dirs={}\n\
         offsets.topic.replication.factor={nodes}\n\
         offsets.topic.num.partitions=5\n\
         transaction.state.log.replication.factor={nodes}\n\
         transaction.state.log.num.partitions=5\n\
         transaction.state.log.min.isr={}\n\
         group.consumer.min.heartbeat.interval.ms=500\n\
         {}\n",
        index + 1,
        voters.collect::<Vec<_>>().join(","),
        dir.join("log").display(),
        nodes.min(2),
        FAST_SETTINGS.join("\n")
    )
}

/// Runs both clients at once, each with groups, transactions and a pipeline, because restarting
/// Kafka takes longer than the workloads.
#[test]
#[ignore = "takes minutes and tests only Apache Kafka; run it after changing tests/peers"]
fn apache_kafkas_groups_and_pipelines_survive_the_same() {
    let clients = [
        (
            ClientProgram::confluent("survive.py"),
            ClientProgram::confluent("pipeline.py"),
            "confluent-",
        ),
        (ClientProgram::java("Survive"), ClientProgram::java("Pipeline"), "java-"),
    ];
    let found = clients
        .into_iter()
        .filter_map(|(groups, pipeline, prefix)| Some((groups?, pipeline?, prefix)));
    let clients: Vec<(ClientProgram, ClientProgram, &str)> = found.collect();
    if clients.is_empty() {
        return;
    }
    if std::env::var(EXTERNAL_KAFKA).is_ok() {
        return skipped("this test stops brokers, so it cannot use SEEDLOG_TEST_KAFKA");
    }
    let Some(mut kafka) = Kafka::start(3) else { return };
    let bootstrap = kafka.bootstrap.clone();
    let start = |(groups, _, prefix): &(ClientProgram, ClientProgram, &str)| {
        groups.start(&bootstrap, prefix, &[])
    };
    let mut groups: Vec<TestProcess> = clients.iter().map(start).collect();
    let (outputs, first) = mpsc::channel();
    thread::scope(|scope| {
        for (_, pipeline, prefix) in &clients {
            let bootstrap = &bootstrap;
            let outputs = outputs.clone();
            scope.spawn(move || {
                each_output_once(pipeline, bootstrap, prefix, &PACED, |_| {
                    let _ = outputs.send(());
                });
            });
        }
        drop(outputs);
        // Start stopping brokers only once the pipelines produce output.
        for _ in &clients {
            first.recv().expect("a pipeline runs");
        }
        follow_requests(&mut kafka, &mut groups);
    });
}

/// Runs the applications of `load.rs`, `streams.rs` and `connect.rs` against Apache Kafka.
#[test]
#[ignore = "takes minutes and tests only Apache Kafka; run it after changing tests/peers"]
fn apache_kafka_carries_the_same_applications() {
    let Some(kafka) = Kafka::find() else { return };
    let bootstrap = &kafka.bootstrap;
    let try_with = |class, work: fn(&ClientProgram, &str)| {
        if let Some(program) = ClientProgram::java(class) {
            work(&program, bootstrap);
        }
    };
    thread::scope(|scope| {
        scope.spawn(|| try_with("Load", load::sustains_load));
        scope.spawn(|| try_with("Streams", streams::counts_once));
        scope.spawn(|| try_with("Connect", connect::copies_exactly_once));
    });
}

/// Runs the services of `applications.rs` and `accounts.rs` against Apache Kafka.
#[test]
#[ignore = "takes minutes because Kafka starts slowly; run it after changing the services"]
fn apache_kafka_and_services_may_be_killed_too() {
    for check_failover in
        [applications::each_record_has_one_copy, accounts::balances_match_accepted_requests]
    {
        let Some(mut kafka) = Kafka::start(3) else { return };
        let bootstrap = kafka.bootstrap.clone();
        check_failover(&bootstrap, &mut |index| kafka.replace(index));
    }
}
