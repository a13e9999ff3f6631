use crate::tests::{entries, input};
use crate::{ConfigFile, ContentKind, Format, Options, Scope, Value, may_affect_delivery, survey};

type Files<'a> = &'a [(&'a str, &'a str)];

/// Reads files. Each word of `options` is a profile or `NAME=value`.
fn read(files: Files<'_>, options: &str) -> Vec<ConfigFile> {
    let words = || options.split_whitespace();
    let options = Options {
        profiles: words().filter(|it| !it.contains('=')).map(str::to_owned).collect(),
        variables: words()
            .filter_map(|it| it.split_once('='))
            .map(|(a, b)| (a.into(), b.into()))
            .collect(),
    };
    let inputs: Vec<_> = files.iter().map(|(name, text)| input(name, text.as_bytes())).collect();
    crate::read(&inputs, &options, &|_| Ok(None)).unwrap()
}

/// Returns the value of a setting in each part that has it.
fn values(files: &[ConfigFile], name: &str) -> Vec<String> {
    let entries = files.iter().flat_map(|file| &file.entries).filter(|entry| entry.name == name);
    entries
        .map(|it| if let Value::Text(text) = &it.value { text.clone() } else { "?".into() })
        .collect()
}

fn unread(files: &[ConfigFile]) -> Vec<&str> {
    files.iter().flat_map(|file| &file.notes).filter_map(|note| note.unread.as_deref()).collect()
}

fn parts(files: &[ConfigFile]) -> Vec<&str> {
    files.iter().filter_map(|file| file.part.as_deref()).collect()
}

const QUARKUS: &str = "kafka.bootstrap.servers=a:1
kafka.linger.ms=1
mp.messaging.connector.smallrye-kafka.linger.ms=2
%dev,test.mp.messaging.outgoing.new-orders.acks=0
mp.messaging.outgoing.new-orders.acks=${ACKS:all}
mp.messaging.outgoing.\"a.b\".connector=smallrye-kafka
mp.messaging.outgoing.other.connector=smallrye-amqp
mp.messaging.incoming.in.topic=orders
mp.messaging.incoming.in.isolation.level=
";
const STREAMS: &str = "quarkus.kafka-streams.topics=a\nkafka-streams.acks=0
kafka-streams.producer.acks=1\nkafka-streams.processing.guarantee=at_least_once";
const MICRONAUT: &str = "micronaut.application.name: shop
kafka:
  bootstrap.servers: ${SERVERS:`a:1`}
  acks: 0
  producers:
    default:
      acks: 1
    my-client:
      retries: 2
  consumers.billing.max.poll.records: 5
";
const DOT_NET: &str = r#"// A comment
{
	"Url": "https://a/*", /* "Acks": 0,
	*/ "Rabbit": {"Consumer": {"BatchSize":1, "Retries": 2}},
  "Bus": {
    "BootstrapServers": "a:1",
    "Out": {
      "Acks": "Leader", // one
      "MessageSendMaxRetries": 2
    },
    "In": {
      "AutoOffsetReset": 1,
      "EnableAutoCommit": "False",
    }
  }
}"#;
const WORKER: &str = "group.id=workers\noffset.storage.topic=offsets\nacks=0\nproducer.acks=1
offset.storage.replication.factor=1";
const SOURCE: &str = r#"{"name": "db",
"config": {
  "connector.class": "io.debezium.connector.mysql.MySqlConnector",
  "poll.interval.ms": "5",
  "producer.override.acks": "0"
}}"#;
const SINK: &str = "name=files\nconnector.class=FileStreamSink\ntopics=a,b\nflush.size=3";
const SAMPLES: [(&str, &str); 7] = [
    ("application.properties", QUARKUS),
    ("application.properties", STREAMS),
    ("application.yml", MICRONAUT),
    ("appsettings.json", DOT_NET),
    ("worker.properties", WORKER),
    ("source.json", SOURCE),
    ("sink.properties", SINK),
];

#[test]
fn quarkus_channels_get_shared_keys_and_defaults() {
    let all = read(&SAMPLES[..1], "");
    assert_eq!(
        parts(&all),
        ["outgoing channel a.b", "outgoing channel new-orders", "incoming channel in"]
    );
    assert_eq!(values(&all, "acks"), ["1", "all"]);
    assert_eq!(values(&all, "linger.ms"), ["2", "2"]);
    assert_eq!(values(&all, "enable.auto.commit"), ["false"]);
    assert_eq!((&*all[0].topics[0].name, &*all[2].topics[0].name), ("a.b", "orders"));
    assert_eq!(values(&read(&SAMPLES[1..2], ""), "acks"), ["1"]);
}

#[test]
fn quarkus_profiles_files_and_variables_have_their_precedence() {
    let staging = ("application-staging.properties", "kafka.acks=-1");
    let yaml = ("application.yml", "'%eu':\n  mp.messaging.outgoing.new-orders.acks: 1");
    for (options, expected) in [
        ("", ["1", "all"]),
        ("dev", ["1", "0"]),
        ("QUARKUS_PROFILE=test", ["1", "0"]),
        ("staging", ["-1", "all"]),
        ("dev eu", ["1", "1"]),
        ("eu dev", ["1", "0"]),
        ("ACKS=0 KAFKA_ACKS=all", ["all", "0"]),
        ("dev MP_MESSAGING_OUTGOING_NEW_ORDERS_ACKS=1", ["1", "1"]),
        ("_PROD_MP_MESSAGING_OUTGOING__A_B__ACKS=0", ["0", "all"]),
        ("MP_MESSAGING_CONNECTOR_SMALLRYE_KAFKA_ACKS=0", ["0", "all"]),
    ] {
        let all = read(&[staging, SAMPLES[0], yaml], options);
        assert_eq!(values(&all, "acks"), expected, "{options}");
        assert_eq!(all, read(&[yaml, SAMPLES[0], staging], options));
    }
}

#[test]
fn a_named_micronaut_client_does_not_inherit_from_the_default_one() {
    let files = [("application-prod.yml", "kafka.acks: all"), SAMPLES[2]];
    assert_eq!(
        parts(&read(&files, "")),
        ["producer default", "producer my-client", "consumer billing"]
    );
    for (options, expected) in [
        ("", "0"),
        ("MICRONAUT_ENVIRONMENTS=prod", "all"),
        ("prod KAFKA_PRODUCERS_MY_CLIENT_ACKS=1", "1"),
    ] {
        assert_eq!(values(&read(&files, options), "acks"), ["1", expected]);
    }
}

#[test]
fn dot_net_sections_get_librdkafkas_names_and_values() {
    let expected = [
        "Producer acks=1",
        "Producer message.send.max.retries=2",
        "Consumer auto.offset.reset=earliest",
        "Consumer enable.auto.commit=false",
    ];
    let file = &read(&SAMPLES[3..4], "")[0];
    assert_eq!(entries(file), expected);
    assert_eq!(file.edit(&Scope::Producer, "retries", "9").text, "\"MessageSendMaxRetries\": 9");
    assert_eq!(
        file.edit(&Scope::Consumer, "isolation.level", "read_committed").text,
        "\"IsolationLevel\": \"ReadCommitted\","
    );
    let files = [("appsettings.Production.json", r#"{"bus:out:acks": "None"}"#), SAMPLES[3]];
    for (options, expected) in
        [("", "0"), ("ASPNETCORE_ENVIRONMENT=Test", "1"), ("BUS__OUT__ACKS=All", "all")]
    {
        assert_eq!(values(&read(&files, options), "acks"), [expected]);
    }
}

#[test]
fn connectors_override_their_worker() {
    let all = read(&SAMPLES[4..], "");
    assert_eq!(parts(&all), ["offsets topic", "source connector db", "sink connector files"]);
    assert_eq!(values(&all, "acks"), ["all", "0"]);
    assert_eq!(values(&all, "auto.offset.reset"), ["earliest"]);
    assert!(values(&all, "group.id").is_empty());
    assert_eq!(all[0].topics[0].replicas, Some(1));
    assert_eq!(all[0].edit_replicas("offsets", 3).text, "offset.storage.replication.factor=3");
    assert_eq!(values(&read(&SAMPLES[4..5], "CONNECT_PRODUCER_ACKS=0"), "acks"), ["0", "all"]);
}

#[test]
fn containers_are_layered_on_files_or_stand_alone() {
    let compose = "services:\n  a:\n    image: a\n    environment: [ACKS=0]\n  \
        b:\n    image: b\n    environment: [ACKS=1]\n  db:\n    image: db\n    environment: [A=1]";
    let all = read(&[SAMPLES[0], ("compose.yml", compose)], "");
    assert_eq!(values(&all, "acks"), ["1", "0", "1", "1"]);
    assert_eq!(parts(&all)[0], "container a, outgoing channel a.b");
    let all = read(&[(".env", "KAFKA_PRODUCER_ACKS=0\nKAFKA_ACKS=1\nKAFKA_COMMIT_MODE=x")], "");
    assert_eq!(entries(&all[0]), ["Producer acks=0"]);
    assert_eq!(unread(&all), ["KAFKA_COMMIT_MODE"]);
    let map = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\ndata:\n  \
        application.properties: |\n    mp.messaging.outgoing.new-orders.acks=0\n";
    let edit = read(&[SAMPLES[0], ("map.yml", map)], "")[1].edit(&Scope::Producer, "acks", "1");
    assert_eq!((&*edit.file, edit.line), ("map.yml", Some(6)));
}

#[test]
fn unread_keys_are_reported() {
    for sample in SAMPLES {
        assert_eq!(unread(&read(&[sample], "")), [""; 0]);
    }
    for (sample, line) in [
        (0, "mp.messaging.incoming.in.failure-strategy=ignore"),
        (0, "mp.messaging.incoming.in.enable.auto.commit=true"),
        (0, "mp.messaging.outgoing.x.waitForWriteCompletion=false"),
        (0, "mp.messaging.outgoing.x.enable-idempotence=false"),
        (0, "quarkus.config.locations=more.properties"),
        (0, "quarkus.profile=${STAGE}"),
        (0, "camel.component.kafka.request-required-acks=0"),
        (2, "kafka.producers.acks: 0"),
        (2, "kafka.producer.acks: 0"),
        (4, "clusters=a,b"),
        (6, "errors.tolerance=all"),
        (6, "consumer.auto.offset.reset=latest"),
    ] {
        let (name, text) = SAMPLES[sample];
        let all = read(&[(name, &format!("{text}\n{line}"))], "");
        assert!(unread(&all).contains(&line.split(['=', ':']).next().unwrap()), "{line}");
    }
    assert_eq!(unread(&read(&SAMPLES[3..4], "Bus__Out__Retries=0")), ["Bus__Out__Retries"]);
    assert_eq!(unread(&read(&[("a", "{% if a %}\nacks=all\n{% endif %}")], "")), [""]);
    assert_eq!(unread(&read(&[("a.ini", "[a]\nacks=0\n[b]\nacks=all")], "")), ["acks"]);
}

#[test]
fn a_byte_order_mark_hides_the_first_key() {
    let all = read(&[("server.properties", "\u{feff}min.insync.replicas=2\nnode.id=1")], "");
    assert_eq!(entries(&all[0]), ["node.id=1"]);
    assert_eq!(unread(&all), ["min.insync.replicas"]);
}

#[test]
fn an_applied_edit_gives_the_value() {
    let changes = [
        (Scope::Producer, "acks", "-1"),
        (Scope::Producer, "linger.ms", "7"),
        (Scope::Consumer, "isolation.level", "read_committed"),
        (Scope::Consumer, "auto.offset.reset", "latest"),
        (Scope::Streams, "commit.interval.ms", "7"),
    ];
    for (name, text) in SAMPLES {
        for (index, file) in read(&[(name, text)], "").iter().enumerate() {
            for (scope, key, value) in &changes {
                let is_forced = file.part.as_deref() == Some("offsets topic") && *key == "acks";
                if is_forced || !file.roles.contains(scope) && !file.roles.contains(&Scope::Streams)
                {
                    continue;
                }
                let edit = file.edit(scope, key, value);
                let changed = applied(text, &edit);
                let after = entries(&read(&[(&edit.file, &changed)], "")[index]);
                assert!(after.contains(&format!("{scope:?} {key}={value}")), "{changed}");
            }
        }
    }
}

fn applied(text: &str, edit: &crate::Edit) -> String {
    match (edit.line, &edit.under) {
        (Some(line), _) => {
            let (_, old) = (1..).zip(text.lines()).find(|(at, _)| *at == line).unwrap();
            text.replace(old.trim(), &edit.text)
        }
        (None, Some(under)) if edit.file.ends_with("json") => {
            let start = format!("\"{}\": {{\n", under.rsplit('.').next().unwrap());
            text.replace(&start, &format!("{start}{}\n", edit.text))
        }
        (None, Some(under)) => format!("{text}\n{under}:\n  {}", edit.text),
        (None, None) => format!("{text}\n{}", edit.text),
    }
}

#[test]
fn no_result_has_a_password() {
    let names = "KAFKA_SASL_PASSWORD KAFKA_OTHER Bus__Out__SaslPassword CONNECT_PRODUCER_X";
    let options: Vec<String> = names.split(' ').map(|it| format!("{it}=hunter2")).collect();
    for (name, text) in SAMPLES {
        let text =
            text.replace("a:1", "u:hunter2@a").replace("${ACKS:all}", "${DB_SECRET:hunter2}");
        assert!(!format!("{:?}", read(&[(name, &text)], &options.join(" "))).contains("hunter2"));
    }
}

#[test]
fn no_truncated_file_panics() {
    for (name, text) in SAMPLES {
        (0..text.len()).for_each(|end| drop(survey(name, format!("{}é", &text[..end]).as_bytes())));
    }
}

#[test]
fn a_survey_classifies_a_file() {
    let kind =
        |name, text: &str| survey(name, text.as_bytes()).map(|mut all| all.pop().map(|it| it.kind));
    for (name, text) in SAMPLES {
        let format: Format = read(&[(name, text)], "")[0].format;
        assert_eq!(kind(name, text), Ok(Some(ContentKind::Framework(format))));
    }
    assert_eq!(kind("a.properties", "acks=0"), Ok(Some(ContentKind::Plain)));
    assert_eq!(kind("application.yml", "a: 1"), Ok(Some(ContentKind::Companion)));
    for (name, text) in [
        ("gradle.properties", "kafkaVersion=4"),
        ("db.properties", "retries=1"),
        ("a.json", "{\"a\": "),
        ("Cargo.toml", "rdkafka = \"1\""),
    ] {
        assert_eq!(kind(name, text), Ok(None), "{name}");
    }
    for (name, text) in
        [("a.conf", "kafka {\n acks = 0\n}"), ("a.toml", "acks = 0"), ("a.json", "{\"acks\": 0,, ")]
    {
        assert_eq!(kind(name, text).unwrap_err().file, name);
    }
    assert_eq!(kind("a.yml", "out:\n  required_acks: 0"), Ok(Some(ContentKind::Plain)));
}

#[test]
fn delivery_is_recognized_by_words() {
    for key in
        "acks REQUIREDACKS EnableIdempotence auto-offset-reset min.isr a.metrics.acks".split(' ')
    {
        assert!(may_affect_delivery(key), "{key}");
    }
    for key in
        "racks retry.topic KAFKA_TOPIC_RETRY sasl.login.retry.backoff.ms callbacks".split(' ')
    {
        assert!(!may_affect_delivery(key), "{key}");
    }
}
