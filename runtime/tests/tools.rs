//! The admin commands behave the same with seedlog and Apache Kafka, and report the same as Kafka's
//! own tools.

use serde_json::{Value, json};

use crate::data::seedlog;
use crate::kafka::Kafka;
use crate::peers::{ClientProgram, jars};
use crate::support::{TestProcess, assert_exits, capture, fast_cluster, run, run_client};

/// A cluster that may be shared, so all names have a unique prefix.
struct Cluster<'a> {
    bootstrap: &'a str,
    prefix: String,
}

impl Cluster<'_> {
    /// Runs a command, and returns its exit code, stdout and stderr. `@` stands for the prefix.
    fn tool(&self, line: &str) -> (i32, String, String) {
        let line = format!("{} --bootstrap {}", line.replace('@', &self.prefix), self.bootstrap);
        let (code, stdout, stderr) = capture(seedlog().args(line.split(' ')));
        let mask = |text: String| text.replace(&self.prefix, "@");
        (code.expect("no signal"), mask(stdout), mask(stderr))
    }

    /// Runs a command that must succeed, and returns its stdout.
    fn done(&self, line: &str) -> String {
        let (code, message, stderr) = self.tool(line);
        assert_eq!(code, 0, "{line}: {message}{stderr}");
        message
    }

    fn json(&self, line: &str) -> Value {
        serde_json::from_str(&self.done(&format!("{line} --json"))).expect("one document")
    }

    /// Runs a command that must fail with an error that contains `with`.
    fn fails(&self, line: &str, with: &str) {
        let (code, message, stderr) = self.tool(line);
        assert_eq!(code, 1, "{line}: {message}");
        assert!(stderr.contains(with), "{line}: {stderr}");
    }

    fn produce(&self, input: &str) {
        run_client(self.bootstrap, &format!("produce --topic {}t --json", self.prefix), input);
    }

    /// Runs one of Kafka's tools, and returns the words of each line of output.
    fn kafkas(&self, tool: &str, line: &str) -> Option<Vec<Vec<String>>> {
        let class = format!("org.apache.kafka.tools.{tool}");
        let line = line.replace('@', &self.prefix);
        let quiet = "-Dorg.apache.logging.log4j.level=OFF";
        let mut args = vec![quiet, "-cp", jars()?, &class, "--bootstrap-server", self.bootstrap];
        args.extend(line.split(' '));
        let message = run("java", &args, "").replace(&self.prefix, "@");
        let words = |line: &str| line.split_whitespace().map(str::to_owned).collect();
        Some(message.lines().map(words).collect())
    }
}

/// Returns the expected `consume --json` line for a record.
fn line(offset: i64, value: &Value, headers: &Value) -> Value {
    json!({
        "topic": "@t", "partition": 1, "offset": offset, "timestamp": 5, "key": "k",
        "value": value, "headers": headers,
    })
}

fn topics_and_records(at: &Cluster<'_>) {
    let create = "topic create @t --partitions 2 --replication-factor 1 --set retention.ms=-1";
    assert_eq!(at.done(create), "@t: created, partitions: 2, replication factor: 1\n");
    at.fails(create, "seedlog: @t: TOPIC_ALREADY_EXISTS: the topic already exists; use `seedlog");
    at.fails("topic create @many --replication-factor 9", "@many: INVALID_REPLICATION_FACTOR");
    at.fails("topic alter @t --set retention.ms=soon", "@t: INVALID_CONFIG");
    at.fails("topic alter @t --partitions 1", "@t: INVALID_PARTITIONS");
    at.fails("topic describe @none", "@none: UNKNOWN_TOPIC_OR_PARTITION");
    // Keep the unlimited retention. The records are dated 1970, so Kafka would delete them.
    at.done("topic alter @t --set delete.retention.ms=5000");
    at.done("topic alter @t --partitions 3 --delete delete.retention.ms --set segment.ms=100000");
    assert!(at.done("topic list").lines().any(|line| line.split_whitespace().eq(["@t", "3", "1"])));
    let values = [
        (json!("é\n"), json!([])),
        (json!({ "base64": "gP8=" }), json!([{ "key": "h", "value": null }])),
    ];
    let lines: Vec<Value> =
        (0..).zip(&values).map(|(offset, (value, headers))| line(offset, value, headers)).collect();
    at.produce(&lines.iter().map(|line| format!("{line}\n")).collect::<String>());
    let read = at.done("consume --topic @t --from-beginning --count 2 --idle-seconds 20 --json");
    let read: Vec<Value> = read
        .lines()
        .map(|line| serde_json::from_str(line).expect("each line should be JSON"))
        .collect();
    assert_eq!(read, lines);
}

/// Compares the leaders and replicas with the output of Kafka's tool.
fn topics_as_kafka_sees_them(at: &Cluster<'_>) {
    let topic = at.json("topic describe @t")["topics"][0].clone();
    assert_eq!(topic["configs"]["segment.ms"], "100000");
    assert_eq!(topic["configs"]["delete.retention.ms"], Value::Null);
    let Some(lines) = at.kafkas("TopicCommand", "--describe --topic @t") else { return };
    let after = |line: &[String], head: &str| {
        line.iter().skip_while(|word| *word != head).nth(1).cloned().unwrap_or_default()
    };
    assert_eq!(after(&lines[0], "TopicId:"), topic["id"]);
    let partitions = topic["partitions"].as_array().expect("a list");
    assert_eq!(partitions.len(), lines.len() - 1);
    for (ours, theirs) in partitions.iter().zip(&lines[1..]) {
        for (key, head) in [("partition", "Partition:"), ("leader", "Leader:")] {
            assert_eq!(ours[key].to_string(), after(theirs, head), "{ours}");
        }
        for (key, head) in [("replicas", "Replicas:"), ("isr", "Isr:")] {
            assert_eq!(ours[key].to_string(), format!("[{}]", after(theirs, head)), "{ours}");
        }
    }
}

fn groups(at: &Cluster<'_>) {
    let reset = |how: &str| format!("group reset-offsets @g --topic @t:0,1 {how}");
    at.fails("group describe @g", "@g: GROUP_ID_NOT_FOUND: the group does not exist");
    let (code, table, hint) = at.tool(&reset("--to-latest"));
    assert_eq!((code, table.lines().count()), (0, 3), "{table}");
    assert!(hint.contains("--execute"), "{hint}");
    at.fails("group describe @g", "GROUP_ID_NOT_FOUND");
    let new = |how: &str| at.json(&reset(how))["offsets"][1]["new"].clone();
    assert_eq!(new("--to-latest --execute"), 2);
    assert_eq!(new("--shift-by -1 --execute"), 1);
    assert_eq!(
        (new("--to-offset 9"), new("--to-earliest"), new("--shift-by 1")),
        (json!(2), json!(0), json!(2))
    );
    // Both records are dated 1970.
    assert_eq!(new("--to-datetime 1970-01-01T00:00:00"), 0);
    assert_eq!(new("--to-datetime 2026-01-01T00:00:00"), 2);
    let group = at.json("group describe @g")["groups"][0].clone();
    assert_eq!((&group["state"], &group["members"]), (&json!("Empty"), &json!([])));
    let offset = json!({
        "topic": "@t", "partition": 1, "committed": 1, "end": 2, "lag": 1, "member": null,
    });
    assert_eq!(group["offsets"][1], offset);
    assert!(at.done("group list").lines().any(|line| line.starts_with("@g ")));
    if let Some(member) = ClientProgram::confluent("member.py") {
        in_use(at, &member);
    }
    assert_eq!(at.done("group delete @g"), "@g: deleted\n");
    at.fails("group delete @g", "GROUP_ID_NOT_FOUND");
}

/// An active group is described as by Kafka's tool, and cannot be reset or deleted.
fn in_use(at: &Cluster<'_>, member: &ClientProgram) {
    let mut member = member.start(at.bootstrap, &at.prefix, &["g", "t"]);
    assert_eq!(member.next(), "holds 3");
    at.fails("group reset-offsets @g --all-topics --to-latest", "stop its members first");
    at.fails("group delete @g", "NON_EMPTY_GROUP: the group has members; stop them first");
    let group = at.json("group describe @g")["groups"][0].clone();
    assert_eq!(group["members"][0]["partitions"].as_array().map(Vec::len), Some(3));
    let Some(lines) = at.kafkas("consumer.group.ConsumerGroupCommand", "--describe --group @g")
    else {
        return;
    };
    let mut theirs: Vec<&[String]> = lines
        .iter()
        .filter(|line| line.first().is_some_and(|word| word == "@g"))
        .map(|line| &line[1..7])
        .collect();
    theirs.sort();
    let text = |value: &Value| match value.as_str() {
        Some(text) => text.to_owned(),
        None => value.to_string().replace("null", "-"),
    };
    let keys = ["topic", "partition", "committed", "end", "lag", "member"];
    let ours = group["offsets"].as_array().expect("a list").iter();
    let ours: Vec<_> = ours.map(|offset| keys.map(|key| text(&offset[key]))).collect();
    assert_eq!(theirs, ours);
    member.send_line("end");
    assert!(member.wait().success());
}

/// A transaction that its producer leaves open can be listed and aborted.
fn transactions(at: &Cluster<'_>) {
    let Some(writer) = ClientProgram::confluent("open.py") else { return };
    let mut writer: TestProcess = writer.start(at.bootstrap, &at.prefix, &["x", "t"]);
    assert_eq!(writer.next(), "open");
    assert!(
        at.done("txn list").lines().any(|line| line.starts_with("@x ") && line.contains("Ongoing"))
    );
    let transaction = at.json("txn describe @x")["transactions"][0].clone();
    assert_eq!(transaction["partitions"], json!([{ "topic": "@t", "partition": 2 }]));
    if let Some(lines) = at.kafkas("TransactionsCommand", "describe --transactional-id @x") {
        let keys = ["producer_id", "producer_epoch", "state", "timeout_ms", "start_ms"];
        let ours = keys.map(|key| transaction[key].to_string().replace('"', ""));
        assert_eq!(lines[1][2..7], ours, "{lines:?}");
    }
    at.fails("txn describe @none", "@none: TRANSACTIONAL_ID_NOT_FOUND");
    let open = || at.json("txn list --topic @t")["open"].as_array().expect("a list").clone();
    let [found] = &open()[..] else { panic!("expected one open transaction") };
    assert_eq!(
        (&found["partition"], &found["id"], &found["state"]),
        (&json!(2), &json!("@x"), &json!("Ongoing"))
    );
    assert_eq!(found["producer_id"], transaction["producer_id"]);
    let abort = |start| format!("txn abort --topic @t --partition 2 --start-offset {start}");
    at.fails(&abort(7), "no open transaction begins at offset 7");
    assert_eq!(at.done(&abort(0)), "@t-2: aborted the transaction at offset 0\n");
    assert_eq!(open(), [Value::Null; 0]);
}

fn all_tools(bootstrap: &str) {
    let prefix = format!("tools-{}-", std::process::id());
    let at = Cluster { bootstrap, prefix };
    topics_and_records(&at);
    topics_as_kafka_sees_them(&at);
    groups(&at);
    transactions(&at);
    assert_eq!(at.done("topic delete @t"), "@t: deleted\n");
}

#[test]
fn the_tools_work_on_a_cluster_of_seedlogs() {
    let (_cluster, bootstrap) = fast_cluster();
    all_tools(&bootstrap);
}

#[test]
#[ignore = "takes a minute; runs nightly"]
fn the_tools_work_on_apache_kafka() {
    if let Some(kafka) = Kafka::find() {
        all_tools(&kafka.bootstrap);
    }
}

#[test]
fn usage_errors_and_timeouts_are_reported() {
    for (line, message) in [
        ("topic alter t", "--partitions"),
        ("topic create t --set a", "expected NAME=VALUE"),
        ("group reset-offsets g --topic t", "--to-earliest"),
        ("group reset-offsets g --all-topics --to-latest --shift-by 1", "cannot be used with"),
        ("txn abort --topic t", "--start-offset"),
    ] {
        assert_exits(seedlog().args(line.split(' ')), 2, message);
    }
    // A server that accepts connections but never responds.
    let silent = std::net::TcpListener::bind("127.0.0.1:0").expect("a port should be free");
    let address = silent.local_addr().expect("the socket should be bound");
    let args = ["topic", "list", "--timeout", "1", "--bootstrap", &address.to_string()];
    assert_exits(seedlog().args(args), 1, &format!("no response from {address} within 1 s"));
}
