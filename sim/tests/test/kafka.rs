//! The safeguards of `sim test --kafka`. A served cluster stands in for Kafka here, and
//! `scripts/test-examples --kafka` uses the real one.

use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{Child, Command, Stdio};

use super::{becomes_true, directory, finish, start, stop};

const CONSUMER: &str = "exec kcat -q -b {bootstrap} -X auto.offset.reset=earliest -G billing";

/// A cluster, which stops when this is dropped.
struct Cluster {
    process: Child,
    bootstrap: String,
}

impl Cluster {
    fn start() -> Option<Cluster> {
        if Command::new("kcat").arg("-V").output().is_err() {
            let note = b"skipped: kcat is missing; run scripts/install-test-tools\n";
            std::io::stderr().write_all(note).expect("stderr is writable");
            return None;
        }
        let mut serve = Command::new(env!("CARGO_BIN_EXE_sim"));
        serve.args(["serve", "--port", "0", "--stop-on-eof", "--topic", "customers:1"]).env_clear();
        serve.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        let mut process = serve.spawn().expect("sim starts");
        let line = BufReader::new(process.stdout.as_mut().expect("piped")).lines().next();
        let bootstrap = line.expect("a line").expect("UTF-8").replace("bootstrap: ", "");
        let cluster = Cluster { process, bootstrap };
        cluster.kcat("-P -t customers");
        Some(cluster)
    }

    /// Runs kcat with the line "Ada" as its input.
    fn kcat(&self, arguments: &str) -> String {
        let script = format!("echo Ada | kcat -b {} {arguments}", self.bootstrap);
        let output = Command::new("sh").args(["-c", &script]).output().expect("sh starts");
        assert!(output.status.success(), "{output:?}");
        String::from_utf8_lossy(&output.stdout).into()
    }

    fn has_topic(&self, name: &str) -> bool {
        self.kcat("-L").contains(&format!("topic \"{name}\""))
    }

    fn test(&self, name: &str, arguments: &[&str]) -> Child {
        start(&directory(name), &[&["--kafka", &self.bootstrap], arguments].concat())
    }
}

#[test]
fn existing_topics_and_groups_are_refused_and_stay_unchanged() {
    let Some(cluster) = Cluster::start() else { return };
    cluster.kcat("-X auto.offset.reset=earliest -G billing -c 1 customers");
    let cases = [
        (vec!["--output", "customers", "--", "false"], "topic \"customers\""),
        (vec!["--", "echo Bob | kcat -b {bootstrap} -P -t customers"], "topic \"customers\""),
        (vec!["--", "kcat -b {bootstrap} -G billing orders"], "group \"billing\""),
    ];
    for (arguments, name) in cases {
        let (code, output) = finish(cluster.test("kafka-exists", &arguments));
        assert!(code == Some(2) && output.contains(&format!("{name} already exists")), "{output}");
        assert!(!cluster.has_topic("orders") && !cluster.has_topic("invoices"));
    }
    assert_eq!(cluster.kcat("-C -e -t customers"), "Ada\n");
    assert_eq!(cluster.kcat("-X auto.offset.reset=earliest -G billing -e customers"), "");
}

#[test]
fn ctrl_c_cleans_up_and_a_lost_cluster_is_reported() {
    let Some(mut cluster) = Cluster::start() else { return };
    // The topic appears when the consumer has joined its group and got a record.
    let command = format!(
        "{CONSUMER} -u orders | (read line; echo x | kcat -b {{bootstrap}} -P -t audit; cat)"
    );
    let sim = cluster.test("kafka-interrupted", &["--", &command]);
    assert!(becomes_true(|| cluster.has_topic("audit")));
    let (code, output) = stop(sim, "-INT");
    assert!(code == Some(130) && output.contains("deleted the topics and groups"), "{output}");
    assert!(!cluster.has_topic("audit") && cluster.has_topic("customers"));

    let sim = cluster.test("kafka-lost", &["--", &command]);
    assert!(becomes_true(|| cluster.has_topic("audit")));
    cluster.process.kill().expect("the cluster runs");
    let (code, output) = finish(sim);
    let left = output.lines().find(|line| line.starts_with("left on Kafka")).expect(&output);
    for name in ["audit", "orders", "invoices", "billing"] {
        assert!(left.contains(name), "{output}");
    }
    assert_eq!(code, Some(2));
}

#[test]
fn a_group_that_another_client_has_used_meanwhile_is_kept() {
    let Some(cluster) = Cluster::start() else { return };
    let command = "kcat -b {bootstrap} -G billing -e orders; \
                   echo x | kcat -b {bootstrap} -P -t __audit; sleep 60";
    let sim = cluster.test("kafka-shared", &["--", command]);
    assert!(becomes_true(|| cluster.has_topic("__audit")));
    cluster.kcat("-X auto.offset.reset=earliest -G billing -c 1 customers");
    let (_, output) = stop(sim, "-INT");
    assert!(output.contains("left on Kafka: group \"billing\" (another client"), "{output}");
    assert!(!cluster.has_topic("__audit"));
}

#[test]
fn a_fault_that_a_proxy_cannot_cause_is_named_and_undecided() {
    let Some(cluster) = Cluster::start() else { return };
    let file = directory("kafka-replay").join("crash.toml");
    let fault = "[[test.fault]]\naction = 'broker-crash'\nprocess = 'billing'\nwhen = 'before'\n\
                 request = 'Produce'\nafter-inputs = 1\n";
    std::fs::write(&file, fault).expect("the file is writable");
    let cases = [
        (["--replay", file.to_str().expect("UTF-8")], "the fault broker-crash"),
        (["--set", "broker.num.partitions=2"], "only to a simulated cluster: broker"),
    ];
    for ([option, value], expected) in cases {
        let (code, output) =
            finish(cluster.test("kafka-undecided", &[option, value, "--", "true"]));
        assert!(code == Some(3) && output.contains(expected), "{output}");
    }
    let (code, output) =
        finish(cluster.test("kafka-clock", &["--clock", "simulated", "--", "true"]));
    assert!(code == Some(2) && output.contains("--kafka runs in real time"), "{output}");
}

#[test]
#[cfg(target_os = "linux")]
fn the_address_of_the_cluster_leads_to_the_proxy() {
    let Some(cluster) = Cluster::start() else { return };
    let arguments = ["--", &format!("kcat -b {} -L; false", cluster.bootstrap)];
    let (_, output) = finish(cluster.test("kafka-bypass", &arguments));
    assert!(output.contains("led to Kafka"), "{output}");
}

#[test]
fn a_file_cannot_allow_a_remote_cluster() {
    let directory = directory("kafka-remote");
    std::fs::write(directory.join("test.toml"), "[test]\nallow-remote = true\n").expect("writable");
    let arguments = ["test.toml", "--kafka", "kafka.invalid:9092", "--", "true"];
    let (code, output) = finish(start(&directory, &arguments));
    assert!(code == Some(2) && output.contains("pass --allow-remote"), "{output}");
}
