//! A result is certain, or it prints the assumption that settles it.

use std::path::{Path, PathBuf};

use serde_json::Value;

use super::{folder, sim, write};

const KAFKAJS: [&str; 2] = ["package.json", r#"{"dependencies": {"kafkajs": "2.2.4"}}"#];
const RDKAFKA: [&str; 2] = ["package.json", r#"{"dependencies": {"node-rdkafka": "2.18.0"}}"#];
const SPRING: [&str; 2] = ["src/main/resources/application.yml", "spring.kafka.producer.acks: all"];
const UNTRACED: &str = "const K = require('node-rdkafka')\nnew K.Producer(config.get('kafka'))";
const CLUSTER: &str = "apiVersion: kafka.strimzi.io/v1beta2\nkind: KafkaTopic\n\
    metadata: {name: orders}\nspec: {replicas: 3, config: {min.insync.replicas: 2}}\n";
const OVERLAY: &str = "resources: [../base]\npatches:\n- target: {kind: KafkaTopic}\n  \
    patch: |-\n    - {op: replace, path: /spec/replicas, value: 1}\n";
const OVERLAY_FILES: [[&str; 2]; 3] = [
    ["base/kafka.yaml", CLUSTER],
    ["base/kustomization.yaml", "resources: [kafka.yaml]"],
    ["prod/kustomization.yaml", OVERLAY],
];

fn repository(name: &str, files: &[[&str; 2]]) -> PathBuf {
    let folder = folder(&format!("certainty-{name}"), 0, "").join("repository");
    files.iter().for_each(|[name, text]| write(&folder, name, text));
    folder
}

fn check(folder: &Path, flags: &str) -> Value {
    let claim = if flags.contains("--claim") { "" } else { " --claim lost=0" };
    let (_, out, err) = sim(folder, &format!("check . --seeds 1 --json{claim}{flags}"));
    serde_json::from_str(&out).expect(&err)
}

/// Returns a key of the places of the findings with a level.
fn places<'a>(report: &'a Value, level: &'a str, key: &'a str) -> impl Iterator<Item = &'a Value> {
    let findings = report["findings"].as_array().into_iter().flatten();
    let chosen = findings.filter(move |finding| finding["level"] == level);
    chosen.flat_map(|finding| finding["places"].as_array()).flatten().map(move |place| &place[key])
}

fn fixes(report: &Value, level: &str) -> Vec<String> {
    let changes = places(report, level, "changes").flat_map(Value::as_array).flatten();
    changes.filter_map(|change| change["text"].as_str().map(String::from)).collect()
}

fn has_rule(report: &Value, rule: &str) -> bool {
    report["findings"].as_array().into_iter().flatten().any(|finding| finding["rule"] == rule)
}

/// Asserts that a result is undecided, and that the one assumption that it prints gives a verdict.
fn assert_settles(folder: &Path, flags: &str, assumption: &str, verdict: &str) {
    let report = check(folder, flags);
    assert_eq!(report["verdict"], "undecided", "{assumption}");
    let mut printed = Vec::from_iter(places(&report, "undecided", "assume"));
    printed.dedup();
    assert_eq!(printed, [assumption]);
    assert!(places(&report, "undecided", "risk").all(Value::is_string));
    let settled = check(folder, &format!("{flags} --assume={assumption}"));
    assert_eq!(settled["verdict"], verdict, "{assumption}");
    assert!(settled["assumed"][0].is_string());
}

#[test]
fn a_setting_in_code_is_settled_by_an_option() {
    let folder = repository("option", &[RDKAFKA, ["a.js", UNTRACED]]);
    assert_settles(&folder, "", "a.js:2:acks=all", "held");
    assert_eq!(check(&folder, " --assume ./a.js:acks=1")["verdict"], "violated");
    assert_eq!(check(&folder, " --assume a.js:2:no-effect")["verdict"], "undecided");
    let other_claim = check(&folder, " --claim duplicated=0 --assume a.js:2:acks=all");
    assert_eq!(other_claim["verdict"], "undecided");
    let (code, _, err) = sim(&folder, "check . --assume a.js:2:acks=most");
    assert!(code == 2 && err.contains("acks: expected all or 1 or 0"), "{err}");
}

#[test]
fn a_junit_case_lists_the_assumptions_on_which_it_holds() {
    let folder = repository("junit", &[RDKAFKA, ["a.js", UNTRACED]]);
    let report = check(&folder, " --assume a.js:2:acks=all --junit r.xml");
    assert_eq!(report["verdict"], "held");
    let junit = std::fs::read_to_string(folder.join("r.xml")).unwrap();
    assert!(junit.contains("<system-out>assumed: a.js:2:acks=all</system-out>"), "{junit}");
}

#[test]
fn a_comment_applies_only_to_its_own_line() {
    for (before, after, verdict) in [
        ("// seedlog: assume acks=all\r\n// Why.\r\n", "", "held"),
        ("", " /* seedlog: assume acks = 0 */", "violated"),
        ("start() // seedlog: assume acks=all\n", "", "undecided"),
        ("// seedlog: assume akcs=all\n", "", "undecided"),
    ] {
        let code = UNTRACED.replace("new K", &format!("{before}new K")) + after;
        let report = check(&repository("comment", &[RDKAFKA, ["a.js", &code]]), "");
        assert_eq!(report["verdict"], verdict, "{code}");
        assert_eq!(has_rule(&report, "invalid-assumption"), before.contains("akcs"));
    }
}

#[test]
fn an_assumption_does_not_replace_a_stated_value() {
    let code = UNTRACED.replace("config.get('kafka')", "{ acks: 1 }");
    let report =
        check(&repository("stated", &[RDKAFKA, ["a.js", &code]]), " --assume a.js:2:acks=all");
    assert!(report["verdict"] == "violated" && has_rule(&report, "unused-assumption"));
    let text = "spring.kafka.producer.acks: 1\nshop.kafka.acks: all";
    let folder = repository("custom", &[[SPRING[0], text]]);
    assert_eq!(
        check(&folder, &format!(" --assume {}:2:acks=all", SPRING[0]))["verdict"],
        "violated"
    );
}

#[test]
fn a_consumer_with_assumed_settings_is_simulated_as_its_library() {
    let folder = repository(
        "consumer",
        &[RDKAFKA, ["a.js", &UNTRACED.replace("Producer", "KafkaConsumer")]],
    );
    let report = check(&folder, " --claim skipped=0");
    let assumption = places(&report, "undecided", "assume").next().and_then(Value::as_str).unwrap();
    assert!(assumption.contains("enable.auto.offset.store=true"), "{assumption}");
    let safe = assumption.replace("=true", "=false").replace("latest", "earliest");
    for (assumption, verdict) in [(assumption, "violated"), (&safe, "held")] {
        let report = check(&folder, &format!(" --claim skipped=0 --assume {assumption}"));
        assert_eq!(report["verdict"], verdict, "{assumption}");
    }
}

#[test]
fn the_printed_assumption_has_the_value_that_the_line_shows() {
    let values = "customEnv:\n  KAFKA_UNCLEAN_LEADER_ELECTION_ENABLE: \"true\"";
    let folder = repository("shown", &[["values.yaml", values]]);
    assert_settles(&folder, "", "values.yaml:2:unclean.leader.election.enable=true", "violated");
    let script = "kafka-topics --create --replication-factor 1\n".repeat(3);
    let folder = repository("script", &[SPRING, ["topics.sh", &script]]);
    assert_settles(&folder, "", "topics.sh:replicas=1", "violated");
    let safe = check(&folder, " --assume topics.sh:replicas=3,min.insync.replicas=2");
    assert_eq!(safe["verdict"], "undecided");
    let command = format!("#!/bin/sh\n{script}");
    let in_bin = repository("bin", &[SPRING, ["bin/create-topics", &command]]);
    assert_eq!(check(&in_bin, "")["verdict"], "undecided");
    let stale = "# seedlog: assume replicas=3\nkafka-topics \\\n  --replication-factor 1";
    write(&folder, "topics.sh", stale);
    assert_eq!(check(&folder, "")["verdict"], "undecided");
    write(&folder, "topics.sh", stale.replace("replicas=3", "no-effect"));
    assert_eq!(check(&folder, "")["verdict"], "held");
    assert_eq!(
        check(&repository("local", &[SPRING, ["dev/topics.sh", &script]]), "")["verdict"],
        "held"
    );
}

#[test]
fn unknown_and_guessed_values_of_files_are_settled() {
    let folder = repository("variable", &[["producer.properties", "acks=${ACKS}"]]);
    assert_settles(&folder, "", "producer.properties:1:acks=all", "held");
    assert_eq!(check(&folder, " --assume producer.properties:1:acks=0")["verdict"], "violated");
    let topic = CLUSTER.replace(", config: {min.insync.replicas: 2}", "");
    let folder = repository("guess", &[["a.yml", &topic]]);
    assert_settles(&folder, "", "a.yml:4:min.insync.replicas=2", "held");
    assert_eq!(check(&folder, " --assume a.yml:4:min.insync.replicas=1")["verdict"], "violated");
}

#[test]
fn a_default_decides_only_with_the_line_of_its_version() {
    let code = "import kafka\nkafka.KafkaProducer()";
    let folder =
        repository("version", &[["a.py", code], ["requirements.txt", "x\nkafka-python<2.1"]]);
    assert_eq!(
        Vec::from_iter(places(&check(&folder, ""), "error", "version")),
        ["requirements.txt:2"]
    );
    let spring = [SPRING[0], "spring.kafka.producer.client-id: a"];
    let folder = repository("boot", &[spring, ["gradle.properties", "springBootVersion=2.4.1"]]);
    assert_eq!(
        Vec::from_iter(places(&check(&folder, ""), "error", "version")),
        ["gradle.properties:1"]
    );
}

#[test]
fn a_file_that_code_may_complete_is_not_accused_of_a_default() {
    let code = "from confluent_kafka import Consumer\n\
        Consumer({**load(), 'enable.auto.commit': False, 'auto.offset.reset': 'earliest'})";
    let file = ["consumer.properties", "group.id=g\nmax.poll.records=10"];
    let report = check(&repository("partial", &[["a.py", code], file]), " --claim skipped=0");
    assert_eq!(report["verdict"], "undecided");
}

#[test]
fn an_overlay_that_is_not_applied_prevents_a_pass() {
    let folder = repository("overlay", &OVERLAY_FILES);
    assert_settles(&folder, " --no-render", "prod/kustomization.yaml:2:no-effect", "held");
    write(&folder, "prod/kustomization.yaml", "resources: [../base]\nnamePrefix: prod-");
    assert_eq!(check(&folder, " --no-render")["verdict"], "held");
}

#[test]
#[ignore = "needs kustomize and helm"]
fn overlays_and_charts_are_rendered() {
    assert!(has_rule(&check(&repository("kustomize", &OVERLAY_FILES), ""), "single-replica"));
    let template = "apiVersion: v1\nkind: Pod\nspec:\n  containers:\n  - name: a\n    env:\n    \
        - {name: SPRING_KAFKA_PRODUCER_ACKS, value: {{ .Values.kafka.acks | quote }} }";
    let files = [
        ["chart/Chart.yaml", "apiVersion: v2\nname: a\nversion: 1.0.0"],
        ["chart/templates/pod.yaml", template],
        ["chart/values.yaml", "kafka: {acks: all}"],
    ];
    let folder = repository("helm", &files);
    assert_eq!(check(&folder, "")["verdict"], "held");
    for (name, verdict) in [
        ("chart/values-dev.yaml", "held"),
        ("chart/prod.yaml", "violated"),
        ("chart/values/prod.yaml", "violated"),
    ] {
        let folder = repository("helm", &[&files[..], &[[name, "kafka: {acks: 1}"]]].concat());
        assert_eq!(check(&folder, "")["verdict"], verdict, "{name}");
    }
    let elsewhere = ["envs/prod/values.yaml", "kafka: {acks: 1}"];
    let parent = repository("parent", &[]);
    for [name, text] in files.into_iter().chain([elsewhere]) {
        write(&parent, &format!("src/shop/{name}"), text);
    }
    assert_eq!(sim(&parent, "check src/shop --seeds 1 --claim lost=0").0, 1);
    let folder = repository("helm", &[&files[..], &[elsewhere]].concat());
    assert_eq!(check(&folder, "")["verdict"], "violated");
}

#[test]
#[ignore = "needs kustomize"]
fn a_rendered_overlay_hides_no_file() {
    let unsafe_topic =
        CLUSTER.replace("replicas: 3, config: {min.insync.replicas: 2}", "replicas: 1");
    let overlay = OVERLAY.replace("../base", "../prod").replace("value: 1", "value: 3");
    for name in ["dev/kustomization.yaml", "staging/kustomization.yaml"] {
        let files = [
            ["prod/kafka.yaml", &unsafe_topic],
            ["prod/kustomization.yaml", "resources: [kafka.yaml]"],
            [name, &overlay],
        ];
        assert_eq!(check(&repository("used", &files), "")["verdict"], "violated", "{name}");
    }
    let generator = "namePrefix: kafka-\npatches: []\nsecretGenerator: [{name: a, files: \
        [producer.properties]}]";
    let files = [["kustomization.yaml", generator], ["producer.properties", "acks=1"]];
    assert_eq!(check(&repository("secret", &files), "")["verdict"], "violated");
    let generator = generator.replace("producer.properties", "application.yml");
    for other_key in ["kind: retail", "shop: a"] {
        let settings = format!("{other_key}\nspring.kafka.producer.acks: 1");
        let files = [["kustomization.yaml", &generator], ["application.yml", &settings]];
        assert_eq!(check(&repository("secret", &files), "")["verdict"], "violated", "{other_key}");
    }
    let parent = repository("below-src", &[]);
    for [name, text] in [
        ["base/kafka.yaml", &unsafe_topic],
        ["base/kustomization.yaml", "resources: [kafka.yaml]"],
        ["prod/kafka.yaml", CLUSTER],
        ["prod/kustomization.yaml", "resources: [../base]\npatches: [{path: kafka.yaml}]"],
    ] {
        write(&parent, &format!("src/shop/{name}"), text);
    }
    assert_eq!(sim(&parent, "check src/shop --seeds 1 --claim lost=0").0, 0);
}

#[test]
fn kafkajs_gets_idempotence_only_if_a_claim_needs_it() {
    let code = "const { Kafka } = require('kafkajs')\nconst producer = new Kafka({}).producer({})\n\
        producer.send({ acks: 1 })";
    let folder = repository("kafkajs", &[KAFKAJS, ["a.js", code]]);
    let report = check(&folder, "");
    assert_eq!(fixes(&report, "error"), ["set acks to -1"]);
    assert!(!fixes(&report, "warning").concat().contains("idempotent"));
    let fix = fixes(&check(&folder, " --claim duplicated=0"), "error").concat();
    assert!(fix.contains("idempotent") && fix.contains("await each send"), "{fix}");
    write(
        &folder,
        "a.js",
        code.replace("producer({})", "producer({ idempotent: true })").replace("acks: 1", ""),
    );
    assert_settles(&folder, "", "a.js:2:sequential-sends", "held");
}

#[test]
fn idempotence_in_librdkafka_comes_with_one_request_in_flight() {
    let with = |options| UNTRACED.replace("config.get('kafka')", options);
    let folder = repository("in-flight", &[RDKAFKA, ["a.js", &with("{}")]]);
    let in_flight = "set max.in.flight.requests.per.connection to 1";
    let fix = fixes(&check(&folder, " --claim duplicated=0"), "error");
    assert_eq!(fix, ["set enable.idempotence to true", in_flight]);
    write(&folder, "a.js", with("{ 'enable.idempotence': true }"));
    let report = check(&folder, "");
    assert!(report["verdict"] == "held" && has_rule(&report, "librdkafka-first-batch"));
    write(&folder, "a.js", with("{ 'enable.idempotence': true, 'max.in.flight': 1 }"));
    assert!(!has_rule(&check(&folder, ""), "librdkafka-first-batch"));
}

#[test]
fn a_client_in_a_file_that_is_not_read_keeps_a_claim_from_holding() {
    for (name, text) in [
        ("beans.xml", "<map><entry key=\"acks\" value=\"1\"/></map>"),
        ("send.c", "rd_kafka_conf_set(conf, \"acks\", \"0\", error, size);"),
        ("send.sh", "#!/bin/sh\nkcat -P -t orders -X acks=0"),
    ] {
        let folder = repository(name, &[SPRING, [name, text], ["README.md", "Never set acks=0."]]);
        let report = check(&folder, "");
        assert!(report["verdict"] == "undecided" && has_rule(&report, "not-read"), "{report}");
        assert_eq!(check(&folder, &format!(" --exclude {name}"))["verdict"], "held");
    }
}

#[test]
fn linked_directories_and_tracked_files_are_read_even_if_they_are_ignored() {
    const UNSAFE: &str = "spring.kafka.producer.acks: 0";
    let linked = repository("linked", &[SPRING, ["../pay/application.yml", UNSAFE]]);
    for (target, link) in [("../pay", "pay"), (".", "again"), ("absent", "broken")] {
        std::os::unix::fs::symlink(target, linked.join(link)).unwrap();
    }
    assert_eq!(check(&linked, "")["verdict"], "violated");

    let files = [SPRING, ["pay/application.yml", UNSAFE], [".gitignore", "pay/"]];
    let tracked = repository("tracked", &files);
    let git =
        |args: &[&str]| std::process::Command::new("git").args(args).current_dir(&tracked).output();
    if git(&["init"]).is_ok() {
        assert_eq!(check(&tracked, "")["verdict"], "held");
        git(&["add", "--force", "pay"]).unwrap();
        assert_eq!(check(&tracked, "")["verdict"], "violated");
    }
}
