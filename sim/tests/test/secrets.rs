//! Searches everything that a test writes for the secrets of an application.

use std::fs;

use super::verdicts::{expect, run};
use super::{directory, finish, python, sim, skip_without_python};

/// Commits too early. The test knows only the password in its environment.
const APPLICATION: &str = r#"
import base64, json, os, traceback
from confluent_kafka import Consumer, Producer

known = os.environ["API_PASSWORD"].encode()
print("starting with", {"password": "MADEUP-dict"})
print("Authorization: Basic", base64.b64encode(b"shop:" + known).decode())
print("login", base64.b64encode(b"shop:" + known).decode())
print("-----BEGIN PRIVATE KEY-----\nMADEUPkey\n-----END PRIVATE KEY-----")
try:
    int("ten", len("MADEUP-trace"))
except ValueError:
    traceback.print_exc()
servers = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
producer = Producer({**servers, "enable.idempotence": True})
consumer = Consumer({**servers, "group.id": "billing", "auto.offset.reset": "earliest",
                     "enable.auto.commit": False})
consumer.subscribe(["orders"])
while True:
    messages = consumer.consume(100, timeout=0.1)
    for message in messages:
        order = json.loads(message.value())["id"]
        print(json.dumps({"order": order, "request": json.dumps({"api_key": "MADEUP-json"})}))
        invoice = {"order": order, "link": "https://shop.example/pay?token=MADEUP-link"}
        producer.produce("invoices", json.dumps(invoice), headers={"cookie": "MADEUP-header"})
    if messages:
        max("audit.example", "shop", "MADEUP-positional")
        consumer.commit(asynchronous=False)
        producer.flush()
"#;
/// The start of each secret, and that of the known one in Base64 after `shop:`.
const SECRETS: [&str; 2] = ["MADEUP", "QURFVVAt"];

#[test]
fn no_file_has_a_secret_and_each_still_gives_the_verdict() {
    if skip_without_python() {
        return;
    }
    let directory = directory("secrets");
    // Otherwise the file would count as a dependency, because it is below `target`.
    fs::create_dir(directory.join(".git")).expect("the directory can be created");
    fs::write(directory.join("billing.py"), APPLICATION).expect("the file is writable");
    let test = |args: &[&str]| {
        let mut sim = sim(&directory);
        sim.env("API_PASSWORD", "MADEUP-known").arg("test").args(args);
        finish(sim.spawn().expect("sim starts"))
    };
    let options = "--input orders --output invoices --count 10 --faults crashes --jobs 1 \
                   --reruns 1 --json --html page.html --junit junit.xml --record test.trials --";
    let python = python();
    let args = Vec::from_iter(options.split(' ').chain([&*python, "-u", "billing.py"]));
    let json = expect(test(&args), 1, "commit-before-ack");
    let read = |name: &str| fs::read_to_string(directory.join(name)).expect(name);
    let recording = fs::read(directory.join("test.trials")).expect("it was written");
    let frame = recording.strip_prefix(b"seedlog trials 1\n").expect("it has a header");
    let trials = String::from_utf8(zstd::decode_all(frame).expect("it is valid")).expect("text");
    let [log, page, junit, replay] =
        ["billing-1.log", "page.html", "junit.xml", "billing-1.toml"].map(read);
    assert!(log.contains("{'password': '***'}") && log.contains("731900001"), "{log}");
    assert!(page.contains("billing.py:28") && trials.contains("headers.cookie"), "{json}");
    for text in [json, trials, log, page, junit, replay] {
        let found = SECRETS.iter().find_map(|secret| text.find(secret));
        assert_eq!(
            found.map(|at| &text[text.floor_char_boundary(at.saturating_sub(80))..at]),
            None
        );
    }
    expect(run(&directory, &["replay", "test.trials"]), 1, "commit-before-ack");
    expect(test(&["--replay", "billing-1.toml"]), 1, "commit-before-ack");
}
