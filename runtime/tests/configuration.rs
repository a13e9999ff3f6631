//! Kafka's configuration files and settings, and what clients learn about the cluster.

use std::fs;
use std::process::Stdio;

use kafka_protocol::messages::{
    DescribeGroupsRequest, DescribeLogDirsRequest, FindCoordinatorRequest, MetadataRequest,
};

use crate::data::{Directory, consumed_from, produce, seedlog, up};
use crate::protocol::{send_request, text};
use crate::support::{TestProcess, assert_exits, capture, free_ports, up_command};

fn cluster_id(broker: &str) -> String {
    send_request(broker, 12, &MetadataRequest::default()).cluster_id.expect("an ID").to_string()
}

/// Starts a node with the settings that Kafka 4's file for these roles has. Returns its first line.
fn start(dir: &Directory, port: u16, roles: &str, id: u16) -> (TestProcess, String) {
    let controller = port + 1;
    let listeners = |host: &str| {
        let all = [
            ("broker", format!("PLAINTEXT://{host}:{port}")),
            ("controller", format!("CONTROLLER://{host}:{controller}")),
        ];
        let selected = all.into_iter().filter(|(role, _)| roles.contains(role));
        selected.map(|(_, listener)| listener).collect::<Vec<_>>().join(",")
    };
    let text = format!(
        "process.roles={roles}\nnode.id={id}\n\
         controller.quorum.bootstrap.servers=localhost:{controller}\n\
         listeners={}\nadvertised.listeners={}\ncontroller.listener.names=CONTROLLER\n\
         num.io.threads=8\nlog.dirs={}\noffsets.topic.replication.factor=1\n\
         share.coordinator.state.topic.min.isr=1\nlog.retention.hours=168\n\
         confluent.support.metrics.enable=false\nmax.connections.per.ip.overrides=localhost:100\n",
        listeners(""),
        listeners("localhost"),
        dir.0.join(id.to_string()).display(),
    );
    fs::create_dir_all(&dir.0).expect("the directory should be created");
    let file = dir.0.join(format!("{id}.properties"));
    fs::write(&file, text).expect("the write should succeed");
    let mut command = seedlog();
    command
        .args([if roles == "controller" { "controller" } else { "broker" }, "--config"])
        .arg(file);
    let mut node = TestProcess::start(command.stderr(Stdio::null()));
    let line = node.next();
    (node, line)
}

#[test]
fn a_combined_node_starts_and_keeps_its_records_and_cluster_id() {
    let dir = Directory::new("combined");
    let port = free_ports(2);
    let (mut node, line) = start(&dir, port, "broker,controller", 1);
    let broker = format!("localhost:{port}");
    assert_eq!(line, format!("bootstrap: {broker}"));
    produce(&broker, "one\n");
    let id = cluster_id(&broker);
    assert!(node.quit().success());
    let _node = start(&dir, port, "broker,controller", 1);
    assert_eq!(
        (consumed_from(&broker, "orders", 1), cluster_id(&broker)),
        (vec!["one".into()], id)
    );
}

#[test]
fn a_broker_finds_the_quorum_through_its_bootstrap_servers() {
    let dir = Directory::new("bootstrap");
    let port = free_ports(2);
    let (_controller, line) = start(&dir, port, "controller", 1);
    assert_eq!(line, format!("controller 1 listens on 127.0.0.1:{}", port + 1), "only loopback");
    let (_broker, line) = start(&dir, port, "broker", 2);
    produce(&line["bootstrap: ".len()..], "one\n");
}

#[test]
fn clusters_have_distinct_ids_and_advertise_the_configured_address() {
    let mut ids = Vec::new();
    for more in ["--in-process", "--processes"] {
        let data = Directory::new("advertised");
        let port = free_ports(2);
        let advertised = "advertised.listeners=PLAINTEXT://mapped.invalid:29092";
        let (_cluster, bootstrap) =
            up(&data.0, port, &["--brokers", "2", more, "--set", advertised]);
        let (first, second) = bootstrap.split_once(',').expect("two brokers");
        let mut brokers = Vec::new();
        while brokers.len() < 2 {
            brokers = send_request(first, 12, &MetadataRequest::default()).brokers;
        }
        let brokers: Vec<String> =
            brokers.iter().map(|it| format!("{}:{}", &*it.host, it.port)).collect();
        assert_eq!(brokers, ["mapped.invalid:29092", "mapped.invalid:29093"]);
        ids.push(cluster_id(first));
        assert_eq!(cluster_id(second), cluster_id(first));
    }
    assert!(ids[0] != ids[1] && ids[0].len() == 22, "{ids:?}");
}

#[test]
fn a_broker_describes_its_volume_and_an_unknown_group() {
    let data = Directory::new("described");
    let (_cluster, broker) = up(&data.0, free_ports(1), &["--brokers", "1"]);
    let dir = send_request(&broker, 4, &DescribeLogDirsRequest::default().with_topics(None))
        .results
        .remove(0);
    assert_eq!(*dir.log_dir, *data.0.join("broker-1").to_string_lossy());
    assert!(0 < dir.usable_bytes && dir.usable_bytes <= dir.total_bytes, "{dir:?}");

    let find = FindCoordinatorRequest::default().with_key(text("unknown"));
    let describe = DescribeGroupsRequest::default().with_groups(vec![text("unknown").into()]);
    // As in Kafka, the first request only starts the creation of the offsets topic.
    assert_eq!(send_request(&broker, 3, &find).error_code, 15, "COORDINATOR_NOT_AVAILABLE");
    // The coordinator is unavailable, not this broker, or still loading.
    while send_request(&broker, 3, &find).error_code != 0
        || (14..=16).contains(&send_request(&broker, 6, &describe).groups[0].error_code)
    {
        std::thread::sleep(std::time::Duration::from_millis(20));
    }
    for version in 0..=6 {
        let group = send_request(&broker, version, &describe).groups.remove(0);
        assert_eq!(
            (group.error_code, &*group.group_state),
            (if version < 6 { 0 } else { 69 }, "Dead")
        );
    }
}

/// Runs `seedlog up` until its input ends. Returns its exit code and its log.
fn up_briefly(settings: &str) -> (Option<i32>, String) {
    let mut command = up_command(1);
    command.args(settings.split(' ').flat_map(|setting| ["--set", setting]));
    let (code, _, log) = capture(command.stdin(Stdio::piped()));
    (code, log)
}

#[test]
fn a_security_setting_that_is_not_understood_stops_the_start() {
    for (settings, message) in [
        ("listeners=SASL_SLL://:1", "listener SASL_SLL has no security protocol"),
        ("listeners=PLAINTEXT://:1,OUTSIDE://:2", "listener OUTSIDE has no security protocol"),
        ("listeners=sasl_plaintext://:1", "listener SASL_PLAINTEXT uses SASL"),
        ("listeners=In://:1 listener.security.protocol.map=iN:ssl", "listener IN uses TLS"),
        ("listener.security.protocol.map=OTHER:SLL", "\"SLL\": expected one of"),
        ("listener.security.protocol.map=PLAINTEXT=SSL", "expected NAME:PROTOCOL"),
        ("listener.security.protocol.map=PLAINTEXT:PLAINTEXT,plaintext:SSL", "has two protocols"),
        (
            "listeners=SSL://:1,CTRL://:2 controller.listener.names=CTRL",
            "listener CTRL has no security",
        ),
        ("advertised.listeners=SSL://a:1", "contains SSL, but the brokers' listener is PLAINTEXT"),
        ("listener.name.sll.ssl.client.auth=required", "there is no listener SLL"),
        ("principal.builder.class=com.example.Own", "principal.builder.class: seedlog cannot load"),
        ("ssl.keystore.type=PME", "ssl.keystore.type = \"PME\""),
        (
            "listeners=SSL://:1 ssl.cipher.suites=TLS_NONE",
            "ssl.cipher.suites has no supported suite",
        ),
        ("listeners=SSL://:1 controller.listener.names=SSL", "has no listener for brokers"),
        ("inter.broker.listener.name=NOPE", "NOPE is not in listeners"),
        ("security.inter.broker.protocol=SSL", "SSL is not in listeners"),
        ("ssl.protocol=TLSv9", "ssl.protocol = \"TLSv9\""),
        ("advertised.listeners=PLAINTEXT://0.0.0.0:2", "clients cannot connect to 0.0.0.0:2"),
        ("ssl.client.auht=required", "did you mean \"ssl.client.auth\"?"),
    ] {
        let (code, log) = up_briefly(settings);
        assert!(code == Some(2) && log.contains(message), "{settings}: {code:?} {log}");
    }
}

#[test]
fn an_unknown_name_in_a_file_stops_the_start_if_it_concerns_security() {
    let dir = Directory::create("names");
    let file = dir.0.join("server.properties");
    for (name, code) in [
        ("listner.name.ssl.ssl.client.auth", 2),
        ("kafka.ssl.client.auth", 2),
        ("KAFKA_SSL_CLIENT_AUTH", 2),
        ("client.auth", 2),
        ("vendor.license", 0),
    ] {
        fs::write(&file, format!("{name}=required\n")).expect("the write should succeed");
        assert_exits(up_command(1).arg("--config").arg(&file).stdin(Stdio::piped()), code, name);
    }
}

#[test]
fn a_setting_without_effect_says_so() {
    let (code, log) = up_briefly(
        "listeners=PLAINTEXT://:1,SSL://:2 sasl.enabled.mechanisms=PLAIN log.dirs=/nowhere \
         listener.name.plaintext.max.connections=5",
    );
    let expected = [
        "listeners: the address :1 has no effect",
        "listeners: SSL has no effect",
        "sasl.enabled.mechanisms has no effect",
        "listener.name.plaintext.max.connections has no effect",
        "log.dirs is accepted but has no effect",
    ];
    assert!(code == Some(0) && expected.iter().all(|line| log.contains(line)), "{log}");
}
