//! ACLs survive a crash of the cluster.

use crate::data::{Directory, seedlog, up};
use crate::hostile::{exchange, frame};
use crate::support::{free_ports, run};

const STANDARD: &str =
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";

/// Encodes a CreateAcls version 1 request that lets anonymous clients write to topics with a
/// prefix.
fn let_write(prefix: &str) -> Vec<u8> {
    let text = |text: &str| {
        let length = i16::try_from(text.len()).expect("short");
        [&length.to_be_bytes()[..], text.as_bytes()].concat()
    };
    let (topic, prefixed, write, allow) = ([2], [4], [4], [3]);
    let body = [
        &[0, 0, 0, 1][..],
        &topic,
        &text(prefix),
        &prefixed,
        &text("User:ANONYMOUS"),
        &text("*"),
        &write,
        &allow,
    ];
    frame(30, 1, &body.concat())
}

#[test]
fn an_acl_survives_a_crash() {
    let (data, port) = (Directory::new("access"), free_ports(1));
    let start = |super_users: &str| {
        up(&data.0, port, &["--brokers", "1", "--set", STANDARD, "--set", super_users])
    };
    let (mut cluster, bootstrap) = start("super.users=User:ANONYMOUS");
    let program = env!("CARGO_BIN_EXE_seedlog");
    run(program, &["topic", "create", "orders", "stock", "--bootstrap", &bootstrap], "");
    let response = exchange(&bootstrap, &let_write("or"));
    // After the correlation ID: no throttling, one result, no error.
    assert_eq!(response[4..14], [0, 0, 0, 0, 0, 0, 0, 1, 0, 0]);
    cluster.process.kill().expect("the process should be running");
    cluster.process.wait().expect("the process should exit");

    let (_cluster, bootstrap) = start("super.users=User:root");
    run(program, &["produce", "--topic", "orders", "--bootstrap", &bootstrap], "apple\n");
    let refused = |command: &str, topic: &str| {
        let mut command_line = seedlog();
        command_line.args([command, "--topic", topic, "--bootstrap", &bootstrap]);
        let output = command_line
            .stdin(std::process::Stdio::null())
            .output()
            .expect("the process should start");
        assert_eq!(output.status.code(), Some(1), "{command} {topic}");
        let message = String::from_utf8(output.stderr).expect("valid UTF-8");
        assert!(message.contains("TOPIC_AUTHORIZATION_FAILED"), "{message}");
    };
    refused("consume", "orders");
    refused("consume", "stock");
    let listed = run(program, &["topic", "list", "--bootstrap", &bootstrap], "");
    assert!(listed.contains("orders") && !listed.contains("stock"), "{listed}");
}
