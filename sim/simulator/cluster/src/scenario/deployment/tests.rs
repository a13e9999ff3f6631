use seedlog::config::AcksSetting;

use super::*;
use crate::scenario::{CommitMode, Scenario};

fn read(files: &[(&str, &str)]) -> Result<Deployment, String> {
    let mut deployment = Deployment::default();
    for (name, text) in files {
        let added = deployment.add(name, text.as_bytes(), &Options::default());
        added.map_err(|error| error.to_string())?;
    }
    Ok(deployment)
}

fn scenario(files: &[(&str, &str)]) -> Scenario {
    let deployment = read(files).unwrap();
    let text = deployment.scenario(Some(&deployment.topic_groups()[0][0])).0.to_string();
    Scenario::parse("s.toml", &text, &[]).unwrap_or_else(|error| panic!("{error}\n{text}"))
}

const SPRING: &str = "spring:
  kafka:
    producer:
      acks: ${ACKS:1}
    consumer:
      group-id: shop
    listener:
      ack-mode: record
      concurrency: 3
";

const DESCRIBED: &str = "Topic: a PartitionCount: 2 ReplicationFactor: 2 Configs: retention.ms=5
  Topic: a Partition: 0 Leader: 7 Replicas: 7,0 Isr: 7,0
  Topic: a Partition: 1 Leader: 3 Replicas: 3,7 Isr: 3,7
";

#[test]
fn a_plain_file_is_recognized_by_its_names() {
    for (text, expected) in [
        ("bootstrap.servers=a\nacks=1", "Java producer"),
        ("bootstrap.servers=a\ngroup.id=g", "Java consumer"),
        ("bootstrap.servers=a", "Java producer and consumer"),
        ("bootstrap.servers=a\nproducer.acks=1", "Java producer"),
        ("sasl.username=u\nacks=1", "librdkafka producer"),
        ("application.id=x\nbootstrap.servers=a", "Java Streams"),
        ("log.dirs=/a\ncompression.type=gzip", "broker"),
        ("min.insync.replicas=2", "broker"),
        ("retention.ms=1\nmin.insync.replicas=2", "topic"),
    ] {
        assert_eq!(read(&[("f", text)]).unwrap().files(), [("f", expected.into())], "{text}");
    }
}

#[test]
fn spring_settings_are_mapped() {
    let scenario = scenario(&[("application.yaml", SPRING)]);
    let group = scenario.group.unwrap();
    assert_eq!((&*group.id, group.members, group.commit), ("shop", 3, CommitMode::Sync));
    assert_eq!((scenario.producer.acks, scenario.workload.poll_records), (AcksSetting::Leader, 1));
}

#[test]
fn broker_ids_are_numbered_from_one() {
    let topic = &scenario(&[("t", DESCRIBED)]).topics[0];
    assert_eq!(topic.assignments, [[3, 1], [2, 3]]);
    assert_eq!(topic.config, [("retention.ms".into(), "5".into())]);
}

#[test]
fn each_client_keeps_the_defaults_of_its_library() {
    let scenario = scenario(&[("p", "acks=all"), ("c", "group.id=g\nenable.partition.eof=true")]);
    assert!(scenario.producer.is_idempotent() && scenario.consumer.auto_commit_in_background);
}

#[test]
fn streams_and_plain_clients_do_not_share_settings() {
    let deployment = read(&[("s", "application.id=x\nlinger.ms=7"), ("p", "acks=1")]).unwrap();
    let producer = |it: &Deployment| it.scenario(Some("orders")).0["producer"].to_string();
    let producers: Vec<String> = deployment.applications().iter().map(producer).collect();
    assert_eq!(producers, ["{ acks = 1 }", "{ \"linger.ms\" = 7 }"]);
}

#[test]
fn a_fix_is_a_line_of_the_users_file() {
    let table = [
        (("p", "linger.ms=1\nacks = 1"), "producer.acks=all", "p:2: acks = all"),
        (("p", "request.required.acks=1"), "producer.acks=all", "p:1: request.required.acks=all"),
        (("p", "acks=1"), "producer.retries=9", "p: retries=9"),
        (("a.yaml", SPRING), "producer.acks=all", "a.yaml:4: acks: ${ACKS:all}"),
        (("c", "enable.auto.commit=true"), "group.commit=sync", "c:1: enable.auto.commit=false"),
        (
            ("kcat.conf", "group.id=g"),
            "consumer.auto.commit.in.background=false",
            "kcat.conf: enable.auto.offset.store=false",
        ),
        (("s", "log.dirs=/a"), "topic.retention.ms=9", "s: log.retention.ms=9"),
        (("s", "log.dirs=/a"), "topics.0.replication-factor=3", "s: default.replication.factor=3"),
        (
            ("p", "acks=1"),
            "topic.min.insync.replicas=2",
            "topic configuration: min.insync.replicas=2",
        ),
    ];
    for (file, set, expected) in table {
        let changes = read(&[file]).unwrap().changes("orders", &[set.into()]).unwrap();
        assert_eq!(changes[0].to_string(), expected);
    }
    assert_eq!(read(&[("p", "acks=1")]).unwrap().changes("t", &["group.work=1ms".into()]), None);
}

#[test]
fn problems_name_their_line() {
    for (text, expected) in [
        ("linger.ms=1\nacks=2", "f:2: acks: invalid value; expected one of: 0 1 all"),
        ("acks=1\nretries=hunter2", "f:2: retries: invalid value; expected a number (u32)"),
        (
            "ACKS=1\nlinger.ms=1",
            "f:1: ACKS: Kafka ignores a name that is spelled this way; write acks",
        ),
    ] {
        assert_eq!(read(&[("f", text)]).unwrap_err(), expected);
    }
    let deployment = read(&[("f", "acks=${A}\nlingre.ms=1\nretries=1")]).unwrap();
    let warnings: Vec<String> = deployment.notes.warnings.iter().map(ToString::to_string).collect();
    assert_eq!(
        warnings,
        [
            "f:1: acks: has no known value; pass --var A=VALUE",
            "f:2: lingre.ms: is not a known setting, and is not read; did you mean \"linger.ms\"?",
        ]
    );
}

#[test]
fn a_key_that_may_affect_delivery_is_simulated_or_unread() {
    let text = "acks=all\nshop.acks=0\nshop.color=red\ninterceptor.classes=A\nretries=${R}";
    let deployment = read(&[("p", text)]).unwrap();
    let keys: Vec<&str> = deployment.unread().iter().map(|unread| &*unread.key).collect();
    assert_eq!(keys, ["shop.acks", "interceptor.classes", "retries"]);
}

#[test]
fn each_channel_is_checked_apart_and_each_value_has_a_source() {
    let channels =
        "mp.messaging.outgoing.a.connector=smallrye-kafka\nmp.messaging.outgoing.b.acks=all";
    let deployment = read(&[("application.properties", channels), ("s", "log.dirs=/a")]).unwrap();
    let sources = |part: &Deployment, name: &str| {
        let all = part.sources(&part.topic_groups()[0][0]);
        all.into_iter()
            .find(|it| it.name == name)
            .map(|it| format!("{} {}", it.value, it.origin))
            .unwrap()
    };
    let [one, other] = &deployment.applications()[..] else { panic!("expected two channels") };
    assert!(sources(one, "acks").starts_with("1 default of "));
    assert_eq!(sources(other, "acks"), "all application.properties:2");
    assert_eq!(sources(one, "replicas"), "1 default of Kafka");
}

#[test]
fn a_conflict_with_a_default_names_the_line_of_the_other_setting() {
    for (client, broker, expected) in [
        ("heartbeat.interval.ms=50000", "group.min.session.timeout.ms=10", "c:1"),
        ("heartbeat.interval.ms=1000", "group.min.session.timeout.ms=50000", "s:1"),
        ("session.timeout.ms=30000", "group.consumer.session.timeout.ms=5000", "s:1"),
        ("transactional.id=t", "transaction.max.timeout.ms=1000", "s:1"),
    ] {
        let deployment = read(&[("c", client), ("s", broker)]).unwrap();
        let text = deployment.scenario(Some("orders")).0.to_string();
        let error = Scenario::parse("s.toml", &text, &[]).unwrap_err();
        assert_eq!(deployment.locate("orders", error).place, expected, "{broker}");
    }
}
