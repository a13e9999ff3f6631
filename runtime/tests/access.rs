//! ACLs survive a crash of the cluster.

use crate::data::{Directory, seedlog, up};
use crate::malformed::{exchange, frame};
use crate::support::{assert_exits, free_ports, run_client};

const STANDARD: &str =
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";

/// Encodes a CreateAcls version 1 request that lets anonymous clients write to topics with a
/// prefix.
fn allow_write_request(prefix: &str) -> Vec<u8> {
    let text = |text: &str| {
        let length = i16::try_from(text.len()).expect("short");
        [&length.to_be_bytes()[..], text.as_bytes()].concat()
    };
    let topic = [2];
    let prefixed = [4];
    let write = [4];
    let allow = [3];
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
    let data = Directory::new("access");
    let port = free_ports(1);
    let start = |super_users: &str| {
        up(&data.0, port, &["--brokers", "1", "--set", STANDARD, "--set", super_users])
    };
    let (mut cluster, bootstrap) = start("super.users=User:ANONYMOUS");
    run_client(&bootstrap, "topic create orders stock", "");
    let response = exchange(&bootstrap, &allow_write_request("or"));
    // After the correlation ID: no throttling, one result, no error.
    assert_eq!(response[4..14], [0, 0, 0, 0, 0, 0, 0, 1, 0, 0]);
    cluster.kill();

    let (_cluster, bootstrap) = start("super.users=User:root");
    run_client(&bootstrap, "produce --topic orders", "apple\n");
    for topic in ["orders", "stock"] {
        let args = ["consume", "--topic", topic, "--bootstrap", &bootstrap];
        assert_exits(seedlog().args(args), 1, "TOPIC_AUTHORIZATION_FAILED");
    }
    let listed = run_client(&bootstrap, "topic list", "");
    assert!(listed.contains("orders") && !listed.contains("stock"), "{listed}");
}
