//! End-to-end tests of `sim check` and of scenarios that include configuration files.

mod certainty;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

const PASSWORD: &str = "hunter2-not-real";

/// A configuration without known risks. Later lines override earlier ones.
const SAFE: [(&str, &str); 3] = [
    ("producer.properties", "acks=all\n"),
    ("consumer.properties", "group.id=g\nenable.auto.commit=false\nauto.offset.reset=earliest\n"),
    ("server.properties", "log.dirs=/a\ndefault.replication.factor=3\nmin.insync.replicas=2\n"),
];

const CHECK: &str = "check producer.properties consumer.properties server.properties --seeds 1";

/// Writes a file, and creates its directory.
fn write(folder: &Path, name: &str, text: impl AsRef<[u8]>) {
    let path = folder.join(name);
    fs::create_dir_all(path.parent().expect("it has a parent")).expect("it can be created");
    fs::write(path, text).expect("the file can be written");
}

/// Writes the safe configuration with more lines in the file with this index.
fn folder(name: &str, file: usize, more: &str) -> PathBuf {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("check").join(name);
    let _ = fs::remove_dir_all(&folder);
    for (index, (name, text)) in SAFE.iter().enumerate() {
        let more = if index == file { more } else { "" };
        write(&folder, name, format!("{text}{more}\n"));
    }
    folder
}

/// Runs `sim`, and returns its exit code, its stdout and its stderr.
fn sim(folder: &Path, line: &str) -> (i32, String, String) {
    let mut sim = Command::new(env!("CARGO_BIN_EXE_sim"));
    let output = sim.args(line.split(' ')).current_dir(folder).output().expect("sim starts");
    let text = |bytes| String::from_utf8(bytes).expect("the output is UTF-8");
    (output.status.code().expect("sim exits normally"), text(output.stdout), text(output.stderr))
}

fn findings(folder: &Path, flags: &str) -> Vec<Value> {
    let (code, out, err) = sim(folder, &format!("{CHECK} --json{flags}"));
    assert_eq!(code, 0, "{err}");
    let report: Value = serde_json::from_str(&out).expect("the output is JSON");
    let topic = &report["topics"][0];
    let failures = topic["failures"].as_array().expect("there is a list of failures");
    assert!(failures.iter().all(|failure| failure["incomplete"].is_null()), "{failures:?}");
    topic["findings"].as_array().expect("there is a list of findings").clone()
}

/// Edits the files as a user would, and returns the new lines. Other changes are skipped.
fn apply(folder: &Path, fix: &Value) -> Vec<String> {
    let changes = fix["changes"].as_array().expect("the finding has a fix");
    let edit = |change: &Value| {
        let file = folder.join(change["file"].as_str().expect("a change has a file"));
        let old = fs::read_to_string(&file).expect("the file is one of the inputs");
        let mut lines: Vec<&str> = old.lines().collect();
        let text = change["text"].as_str().expect("a change has a text");
        match change["line"].as_u64().and_then(|line| usize::try_from(line).ok()) {
            Some(line) => lines[line - 1] = text,
            None => lines.push(text),
        }
        fs::write(&file, lines.join("\n")).expect("the file can be written");
        text.to_owned()
    };
    changes
        .iter()
        .filter(|change| change["file"].as_str().is_some_and(|it| it.contains('.')))
        .map(edit)
        .collect()
}

#[test]
fn a_safe_configuration_only_reprocesses_records_after_a_consumer_crash() {
    let folder = folder("safe", 0, "");
    let kinds: Vec<Value> = findings(&folder, "").iter().map(|it| it["cause"].clone()).collect();
    assert_eq!(kinds, ["crash-before-commit"]);
    let (code, out, _) = sim(&folder, &format!("{CHECK} --claim lost=0,skipped=0,duplicated=0"));
    assert_eq!((code, out.contains("held        duplicated = 0")), (0, true), "{out}");
}

/// Each test has the file, its unsafe lines, the kind and cause of the finding, and the fix.
macro_rules! unsafe_settings {
    ($($name:ident: $file:literal $lines:literal
        => $kind:literal $cause:literal $fix:literal;)*) => {$(
        #[test]
        fn $name() {
            let folder = folder(stringify!($name), $file, $lines);
            let found = findings(&folder, "");
            let finding = found.iter().find(|it| it["kind"] == $kind && it["cause"] == $cause);
            let finding = finding.unwrap_or_else(|| panic!("{found:#?}"));
            let lines = apply(&folder, &finding["fix"]);
            assert!(lines.iter().any(|line| line.starts_with($fix)), "{lines:?}");
            let left = findings(&folder, "");
            let is_left = |it: &Value| it["kind"] == $kind && it["cause"] != "crash-before-commit";
            assert!(!left.iter().any(is_left), "{left:#?}");
        }
    )*};
}

unsafe_settings! {
    acks_0: 0 "acks=0" => "lost" "acks-0" "acks=all";
    acks_1: 0 "acks=1" => "lost" "acks-1" "acks=all";
    no_idempotence: 0 "enable.idempotence=false"
        => "duplicated" "no-idempotence" "enable.idempotence=true";
    no_retries: 0 "retries=0" => "failed" "retries-exhausted" "retries=";
    short_delivery_timeout: 0 "delivery.timeout.ms=60000"
        => "failed" "send-timeout" "delivery.timeout.ms=";
    round_robin: 0 "partitioner.class=org.apache.kafka.clients.producer.RoundRobinPartitioner"
        => "misordered" "partitioner" "#";
    aborted_records: 0 "transactional.id=t"
        => "aborted" "read-uncommitted" "isolation.level=read_committed";
    latest: 1 "auto.offset.reset=latest"
        => "skipped" "new-partition" "auto.offset.reset=earliest";
    short_poll_interval: 1 "max.poll.interval.ms=30000"
        => "reprocessed" "max-poll-interval" "max.poll.";
    librdkafka_auto_commit: 1 "enable.auto.commit=true\nenable.partition.eof=false"
        => "skipped" "background-commit" "enable.auto.offset.store=false";
    one_replica: 2 "default.replication.factor=1\nmin.insync.replicas=1"
        => "lost" "single-replica" "default.replication.factor=3";
    min_isr_1: 2 "min.insync.replicas=1" => "lost" "min-isr-1" "min.insync.replicas=2";
    min_isr_3: 2 "min.insync.replicas=3" => "blocked" "below-min-isr" "min.insync.replicas=2";
    unclean_election: 2 "unclean.leader.election.enable=true"
        => "lost" "unclean-election" "unclean.leader.election.enable=false";
    one_offsets_replica: 2 "offsets.topic.replication.factor=1"
        => "blocked" "unreplicated-offsets" "offsets.topic.replication.factor=3";
}

#[test]
fn auto_commit_with_threads_needs_a_change_of_the_code() {
    let found = findings(&folder("threads", 1, "enable.auto.commit=true"), " --workers 4");
    let changes = &found[0]["fix"]["changes"];
    assert_eq!(found[0]["cause"], "commit-queued");
    assert_eq!(changes[0]["text"], "enable.auto.commit=false");
    assert_eq!(changes[1]["file"], "consumer code");
}

#[test]
fn stalls_count_with_transactions_and_without_acknowledgments() {
    for (name, lines, failure) in [
        ("transactions", "transactional.id=t", "zone outage"),
        ("blind", "acks=0", "consumer crash"),
    ] {
        let (_, out, _) = sim(&folder(name, 0, lines), &format!("{CHECK} --json"));
        let report: Value = serde_json::from_str(&out).expect("the output is JSON");
        let mut failures = report["topics"][0]["failures"].as_array().into_iter().flatten();
        let stall = &failures.find(|it| it["name"] == failure).expect("it ran")["longest_stall_ms"];
        assert!(stall.as_u64() >= Some(25_000), "{name}: {stall}");
    }
}

#[test]
fn a_transaction_log_with_one_replica_is_no_false_alarm() {
    let folder = folder("one-log", 2, "transaction.state.log.replication.factor=1");
    let scenario = "# A.\ninclude = \"server.properties\"\nrequire = [\"committed >= 5\"]\n\
                    phases.safety = \"2s\"\n[transactions]\n";
    write(&folder, "s.toml", scenario);
    let (code, out, _) = sim(&folder, "run s.toml");
    assert_eq!(code, 0, "{out}");
}

/// Asserts that no file in `folder`, except the inputs, contains the password.
fn assert_no_password(folder: &Path) {
    for entry in fs::read_dir(folder).expect("the directory exists") {
        let path = entry.expect("the directory is readable").path();
        if path.is_dir() {
            assert_no_password(&path);
        } else if path.extension().is_none_or(|extension| extension != "properties") {
            let text = fs::read_to_string(&path).expect("the file is text");
            assert!(!text.contains(PASSWORD), "{}", path.display());
        }
    }
}

fn with_passwords(name: &str) -> PathBuf {
    let lines = format!(
        "acks=1\nssl.key.password={PASSWORD}\nbootstrap.servers=a:{PASSWORD}@b\n\
         sasl.jaas.config=a.B required \\\n  password=\"{PASSWORD}\";\nour.own={PASSWORD}"
    );
    folder(name, 0, &lines)
}

#[test]
fn a_violated_claim_fails_and_every_output_is_free_of_passwords() {
    let folder = with_passwords("outputs");
    let flags = "--claim lost=0 --junit r.xml --html r.html --sarif r.sarif --write saved";
    let (code, out, err) = sim(&folder, &format!("{CHECK} {flags}"));
    assert_eq!(code, 1, "{out}{err}");
    assert!(out.contains("producer.properties:2: acks=all") && err.contains("running"), "{out}");
    assert!(!out.contains(PASSWORD) && !err.contains(PASSWORD));
    assert_no_password(&folder);
    let read = |name| fs::read_to_string(folder.join(name)).expect("the file was written");
    assert!(read("r.xml").contains("name=\"broker crash: lost = 0\"><failure type=\"violated\""));
    assert!(read("r.html").contains("<code>producer.properties:2: acks=all</code>"));
    let sarif: Value = serde_json::from_str(&read("r.sarif")).expect("the file is JSON");
    let result = &sarif["runs"][0]["results"][0];
    assert_eq!([&result["ruleId"], &result["level"]], ["acks-1", "error"]);
    let location = &result["locations"][0]["physicalLocation"];
    assert_eq!(location["artifactLocation"]["uri"], "producer.properties");
    assert_eq!(location["region"]["startLine"], 2);
    assert_eq!(sim(&folder, "run saved/broker-crash.toml").0, 1);
}

#[test]
fn a_claim_about_an_unknown_value_is_undecided() {
    let folder = folder("unknown", 0, "acks=${ACKS}");
    let (code, out, _) = sim(&folder, "check producer.properties --seeds 1 --claim lost=0");
    assert!(code == 3 && out.contains(":2: undecided[unknown-value]: acks"), "{out}");
    assert!(out.contains("--var ACKS=") && !out.contains("--ignore-key"), "{out}");
    let (code, out, _) = sim(&folder, &format!("{CHECK} --claim lost=0 --ignore-key *"));
    assert_eq!(code, 3, "{out}");
}

#[test]
fn a_scenario_includes_files_and_its_recording_does_not_need_them() {
    let folder = with_passwords("include");
    let scenario = "# A.\ninclude = [\"producer.properties\", \"server.properties\"]\n\
                    [broker]\nnum.partitions = 2\n[[step]]\nassert = \"partitions(orders) == 2\"\n\
                    do = [\"hold h Fetch response brokers -> brokers\"]\n\
                    [[step]]\nafter = \"1s\"\nassert = \"acked >= 50\"\ndo = [\"release h\"]\n";
    write(&folder, "s.toml", scenario);
    assert_eq!(sim(&folder, "run s.toml --record r.toml").0, 0);
    // Only the included acks=1 lets the leader acknowledge without its followers.
    assert_eq!(sim(&folder, "run s.toml --set producer.acks=all").0, 1);
    assert_no_password(&folder);
    fs::remove_file(folder.join("producer.properties")).expect("the file exists");
    assert_eq!(sim(&folder, "replay r.toml").0, 0);
    let (code, _, err) = sim(&folder, "run s.toml");
    assert_eq!((code, err.contains("producer.properties: cannot be read")), (2, true), "{err}");
}

/// Checks one file, and asserts that the report has these texts. Returns the report on one line.
fn assert_reports(name: &str, file: &str, text: &str, flags: &str, expected: &[&str]) -> String {
    let folder = folder(name, 0, "");
    write(&folder, file, text);
    let (_, out, err) = sim(&folder, &format!("check {file} -v --seeds 1{flags}"));
    let line = out.split_whitespace().collect::<Vec<_>>().join(" ");
    for text in expected {
        assert!(line.contains(text), "{text}\n{out}{err}");
    }
    assert!(!line.contains("incomplete"), "{out}");
    line
}

#[test]
fn a_slow_poll_is_the_cause_and_only_a_plain_consumer_skips_records() {
    let spring = ("application.yml", "spring.kafka.consumer.group-id: g");
    let plain = ("consumer.properties", "group.id=g\nenable.auto.commit=false");
    for ((file, text), row) in [(spring, "slow consumer - "), (plain, "slow consumer 20 skipped")] {
        let expected = [row, "longer than max.poll.interval.ms=300000", "1000000"];
        assert_reports("slow", file, text, " --processing-time 1s", &expected);
    }
}

#[test]
fn an_earlier_rebalance_is_not_the_cause_of_reprocessing_after_a_power_loss() {
    let text = "node.id=1\ngroup.initial.rebalance.delay.ms=0\nauto.create.topics.enable=false";
    let expected = ["read their offsets again; b3 lost power at"];
    assert_reports("truncated", "server.properties", text, "", &expected);
}

#[test]
fn causes_and_fixes_use_the_settings_of_librdkafka() {
    let file = "producer.conf";
    let text = "enable.idempotence=true\nrequest.timeout.ms=1000";
    let expected = ["wait up to socket.timeout.ms=60000", "producer.conf: socket.timeout.ms=10000"];
    assert_reports("socket", file, text, " --client librdkafka --claim blocked=59s", &expected);
    let file = "rdkafka.conf";
    let text = "enable.idempotence=true\nmessage.timeout.ms=5000";
    let expected = ["message.timeout.ms=5000 expired", ":2: message.timeout.ms=300000"];
    assert_reports("timeout", file, text, "", &expected);
}

#[test]
fn causes_and_fixes_use_the_options_of_sarama() {
    let expected =
        ["with Producer.RequiredAcks=WaitForLocal,", "and Net.MaxOpenRequests=1", "Retry.Max=3000"];
    assert_reports("sarama", "producer.properties", "acks=1", " --client sarama", &expected);
}

fn strimzi(brokers: u32, replicas: u32, storage: &str) -> String {
    format!(
        "apiVersion: kafka.strimzi.io/v1beta2\nkind: Kafka\nmetadata:\n  name: c\nspec:\n  \
         kafka:\n    replicas: {brokers}\n    storage:\n      type: {storage}\n    config:\n      \
         default.replication.factor: {replicas}\n"
    )
}

#[test]
fn a_replaced_pod_loses_its_ephemeral_storage() {
    let cause = "cause a replaced broker pod starts with an empty disk";
    for (brokers, replicas) in [(1, 1), (3, 3)] {
        let text = strimzi(brokers, replicas, "ephemeral");
        let out = assert_reports("ephemeral", "k.yaml", &text, "", &[cause, "persistent-claim"]);
        assert_eq!(out.contains("rolling restart - "), replicas == 3, "{out}");
    }
}

#[test]
fn a_fix_that_blocks_two_brokers_is_extended_with_a_third() {
    let text = strimzi(2, 2, "persistent-claim");
    assert_reports("two", "k.yaml", &text, "", &["min.insync.replicas: 2", "run 3 brokers"]);
}

#[test]
fn a_result_that_a_fix_makes_worse_is_reported() {
    assert_reports("worse", "producer.properties", "acks=0", "", &["slow network: a stall of"]);
}

#[test]
fn a_directory_has_one_line_for_each_application_and_the_worst_comes_first() {
    let folder = folder("repository", 0, "interceptor.classes=A");
    for (name, text) in [
        ("shop/src/main/resources/application.yml", "spring.kafka.producer.acks: all"),
        ("shop/src/main/resources/application-prod.yml", "spring.kafka.producer.acks: 0"),
        ("shop/target/classes/application.yml", "spring.kafka.producer.acks: 0"),
        ("old/producer.properties", "acks=0"),
        (".ignore", "old/\nconsumer.properties"),
        ("akka.conf", "kafka {\n  acks = 1\n}"),
    ] {
        write(&folder, name, text);
    }
    let (code, out, err) = sim(&folder, "check . --seeds 1 --claim lost=0 --json");
    let report: Value = serde_json::from_str(&out).expect(&err);
    let all = report["applications"].as_array().into_iter().flatten();
    let lines: Vec<String> =
        all.map(|it| format!("{} {}", it["name"], it["verdict"]).replace('"', "")).collect();
    assert_eq!(
        lines,
        [
            "shop violated",
            "akka.conf undecided",
            "producer.properties undecided",
            "server.properties held"
        ]
    );
    assert_eq!((code, &report["clusters"][0]), (1, &"server.properties".into()));
    let flags = "--application producer.properties --ignore-key interceptor.classes";
    let (code, out, _) = sim(&folder, &format!("check . --seeds 1 --claim lost=0 {flags}"));
    assert!(code == 0 && out.contains("ignored     producer.properties:2"), "{out}");
}

#[test]
fn variables_in_a_directory_do_not_hide_a_loss() {
    let options = "JAVA_TOOL_OPTIONS=-Dspring.kafka.producer.acks=0";
    for (acks, name, text, verdict) in [
        ("0", ".env.example", "SPRING_KAFKA_PRODUCER_ACKS=all", "violated"),
        ("all", "Dockerfile", "ENV SPRING_KAFKA_PRODUCER_ACKS=0", "undecided"),
        ("all", ".env", options, "undecided"),
    ] {
        let folder = folder(&format!("variables{name}"), 0, "").join("shop");
        let settings = format!("spring.kafka.producer.acks={acks}");
        write(&folder, "application.properties", settings);
        write(&folder, name, text);
        let (_, out, err) = sim(&folder, "check . --seeds 1 --claim lost=0 --json");
        let report: Value = serde_json::from_str(&out).expect(&err);
        assert_eq!(report["verdict"], verdict, "{name}");
    }
}

#[test]
fn a_loss_that_depends_on_an_unknown_value_is_undecided() {
    let file = "server.properties";
    let text = "default.replication.factor=3\nmin.insync.replicas=${ISR}";
    let folder = folder("unknown-isr", 0, "");
    write(&folder, file, text);
    let (code, out, _) = sim(&folder, "check server.properties -v --seeds 1 --claim lost=0");
    assert!(code == 3 && out.contains("were lost"), "{out}");
}

#[test]
fn the_default_acks_of_an_old_client_loses_records() {
    let folder = folder("old-client", 0, "");
    let file = "src/main/resources/application.yml";
    let text = "micronaut.application.name: shop\nkafka.bootstrap.servers: localhost:9092";
    write(&folder, file, text);
    write(&folder, "gradle.properties", "micronautVersion=2.3.3");
    let (code, out, _) = sim(&folder, &format!("check {file} --seeds 1 --claim lost=0"));
    assert!(code == 1 && out.contains("error[acks-1]"), "{out}");
}

const DEVELOPMENT_BROKER: &str = "services:\n  kafka:\n    image: apache/kafka:4.0.0\n    \
    environment:\n      KAFKA_NODE_ID: 1\n      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1\n";
const CHECK_DIRECTORY: &str = "check . --seeds 1 --claim lost=0";

#[test]
fn a_shared_finding_is_reported_once_and_before_those_of_the_cluster() {
    let folder = folder("shared", 0, "").join("repository");
    write(&folder, "compose.dev.yml", DEVELOPMENT_BROKER);
    for name in ["a", "b", "examples/c"] {
        write(&folder, &format!("{name}/application.yml"), "spring.kafka.producer.acks: 1");
    }
    let (code, out, _) =
        sim(&folder, &format!("{CHECK_DIRECTORY} --exclude examples --include-dev"));
    assert!(code == 1 && out.starts_with("violated    lost = 0\n"), "{out}");
    let errors = Vec::from_iter(out.lines().filter(|line| line.contains(": error[")));
    let first = "a/application.yml:1: error[acks-1]: records are lost with acks=1 (2 places)";
    assert!(
        errors.len() == 2 && errors[0] == first && errors[1].contains("single-replica"),
        "{out}"
    );
    assert!(out.contains("b/application.yml:1: spring.kafka.producer.acks: all"), "{out}");
    assert!(!out.contains("orders") && !out.contains("followers behind"), "{out}");
}

#[test]
fn nothing_holds_if_there_is_only_a_development_broker() {
    let folder = folder("development", 0, "").join("repository");
    write(&folder, "compose.dev.yml", DEVELOPMENT_BROKER);
    let (code, out, err) = sim(&folder, &format!("{CHECK_DIRECTORY} --junit r.xml"));
    assert!(code == 3 && out.contains("--include-dev"), "{out}{err}");
    assert!(fs::read_to_string(folder.join("r.xml")).unwrap().contains("failures=\"1\""));
    assert_eq!(sim(&folder, "check . --claim lots=0").0, 2);
}

#[test]
fn a_long_report_is_cut_and_one_pattern_accepts_its_keys() {
    let folder = folder("long", 0, "").join("repository");
    let keys = String::from_iter((0..80).map(|number| format!("shop.kafka.a{number}.sync=1\n")));
    write(&folder, "application.properties", keys + "spring.kafka.producer.acks=all");
    let (code, out, _) = sim(&folder, CHECK_DIRECTORY);
    assert!(code == 3 && out.lines().count() <= 60, "{out}");
    assert!(out.contains("--ignore-key 'shop.kafka.*'"), "{out}");
    assert_eq!(sim(&folder, &format!("{CHECK_DIRECTORY} --ignore-key shop.kafka.*")).0, 0);
}

#[test]
fn the_verdict_on_lost_records_mentions_skipped_ones() {
    let folder = folder("held-but", 1, "auto.offset.reset=latest");
    let (code, out, _) = sim(&folder, &format!("{CHECK} --claim lost=0"));
    let verdict = "held        lost = 0, but consumers skip records (--claim skipped=0)\n";
    assert!(code == 0 && out.starts_with(verdict), "{out}");
}
