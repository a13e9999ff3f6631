use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::*;

const PASSWORD: &str = "Xk9fQ2mZr7Lp";

pub fn input(name: &str, bytes: &[u8]) -> Input {
    Input { name: name.to_owned(), bytes: bytes.into(), parts: None }
}

fn read(name: &str, bytes: &[u8], options: &Options) -> Result<Vec<ConfigFile>, Error> {
    super::read(&[input(name, bytes)], options, &|_| Ok(None))
}

fn file(name: &str, text: &str) -> ConfigFile {
    read(name, text.as_bytes(), &Options::default()).unwrap().remove(0)
}

fn error(name: &str, text: &str) -> Error {
    read(name, text.as_bytes(), &Options::default()).unwrap_err()
}

/// Returns each entry as `Scope name=value`.
pub fn entries(file: &ConfigFile) -> Vec<String> {
    let line = |entry: &Entry| {
        let value = match &entry.value {
            Value::Text(text) => text.clone(),
            Value::Secret => "<secret>".to_owned(),
            Value::Unresolved(name) => format!("<{name}>"),
        };
        let scope = match &entry.scope {
            Scope::Flat => String::new(),
            Scope::Topic(topic) => format!("{topic} "),
            scope @ (Scope::Clients
            | Scope::Producer
            | Scope::Consumer
            | Scope::Streams
            | Scope::Listener
            | Scope::Broker) => format!("{scope:?} "),
        };
        format!("{scope}{}={value}", entry.name)
    };
    file.entries.iter().map(line).collect()
}

fn note_lines(file: &ConfigFile) -> Vec<u32> {
    file.notes.iter().map(|note| location::Location::of(note.origin.clone()).line()).collect()
}

fn replaced(line: u32, text: &str) -> Edit {
    Edit { file: "a".to_owned(), line: Some(line), text: text.to_owned(), under: None }
}

fn added(under: Option<&str>, text: &str) -> Edit {
    Edit {
        file: "a".to_owned(),
        line: None,
        text: text.to_owned(),
        under: under.map(str::to_owned),
    }
}

const PROPERTIES: &str = r#"! a comment \
acks = 0
linger.ms: 5
retries 3
client.id=a\u0041\:b\
    c
batch.size=100 # bytes
compression.type="lz4"
acks = ${ACKS:1}
-X queue.buffering.max.ms=7
"#;

#[test]
fn properties_follow_java_and_note_misread_lines() {
    let file = file("a", PROPERTIES);
    let expected = [
        "linger.ms=5",
        "retries=3",
        "client.id=aA:bc",
        "batch.size=100",
        "compression.type=lz4",
        "acks=1",
        "queue.buffering.max.ms=7",
    ];
    assert_eq!(entries(&file), expected);
    assert_eq!((file.format, note_lines(&file)), (Format::Properties, vec![7, 8, 9]));
    assert_eq!(file.edit(&Scope::Producer, "acks", "all"), replaced(9, "acks = ${ACKS:all}"));
    assert_eq!(file.edit(&Scope::Flat, "acks", "-1"), replaced(9, "acks = ${ACKS:--1}"));
    assert_eq!(file.edit(&Scope::Flat, "linger.ms", "0"), replaced(3, "linger.ms: 0"));
    assert_eq!(file.edit(&Scope::Flat, "a.b", "1"), added(None, "-X a.b=1"));
}

#[test]
fn one_json_or_yaml_mapping_is_read_like_properties() {
    let json = file("a", "{\"group.id\": \"g\",\n \"acks\": 1}");
    let yaml = file("a.yml", "group.id: 'g'\nacks: 1 # one");
    for file in [&json, &yaml] {
        assert_eq!(entries(file), ["group.id=g", "acks=1"]);
        assert_eq!(file.notes, []);
    }
    assert_eq!(yaml.edit(&Scope::Flat, "retries", "1").text, "retries: 1");
}

#[test]
fn ini_sections_keep_their_settings_apart() {
    let text = "[default]\nacks=1\n[producer]\nclient.id=p\n[consumer]\nclient.id=c\n\
        group.id=g\n[database]\nretries=9\n";
    let file = file("client.ini", text);
    let expected = ["acks=1", "producer.client.id=p", "consumer.client.id=c", "group.id=g"];
    assert_eq!(entries(&file), expected);
    assert_eq!(note_lines(&file), [8]);
}

#[test]
fn placeholders_are_resolved_from_variables_keys_and_defaults() {
    let variables = [("SET".to_owned(), "7".to_owned())].into();
    let options = Options { variables, ..Options::default() };
    for (text, expected) in [
        ("${A:h:9092}", "h:9092"),
        ("${A:-5}", "5"),
        ("${A:${B:x}}-${SET:1}", "x-7"),
        ("${linger.ms}", "9"),
        ("${x.y:own}", "own"),
        ("${env:SET}", "7"),
        ("${A}", "<A>"),
        ("${env:A}", "<A>"),
        ("${file:/etc/a.properties:size}", "<size>"),
        ("{{ .Values.size | quote }}", "<.Values.size>"),
        ("@build.size@", "<build.size>"),
        ("${DB_PASSWORD:x}", "<secret>"),
        ("https://user:x@host", "<secret>"),
        ("1@a:9093,2@b:9093", "1@a:9093,2@b:9093"),
    ] {
        let file =
            read("a", format!("x.y={text}\nlinger.ms=9").as_bytes(), &options).unwrap().remove(0);
        assert_eq!(entries(&file)[0], format!("x.y={expected}"));
    }
    let file = read("a", b"retries=${SET:1}", &options).unwrap().remove(0);
    assert_eq!(file.edit(&Scope::Flat, "retries", "2"), replaced(1, "retries=2"));
}

const SPRING: &str = r#"shared: &shared
  retries: 4
  acks: 0
spring:
  application.name: cart
  kafka:
    bootstrapServers:
      - a:1
      - b:2
    properties:
      "[request.timeout.ms]": @timeout@
    producer:
      <<: *shared
      acks: ${ACKS:-1}
      properties: {linger: {ms: 5}, buffer.memory: 9}
      buffer_memory: 1MB
      batch-size: 2KB
      linger-ms: 6
    consumer:
      group-id: ${spring.application.name}
      fetch-max-wait: PT1M0.5S
      heartbeatInterval: 3s
      isolation-level: READ-COMMITTED
    listener.ackMode: MANUAL_IMMEDIATE
    template.default-topic: carts
app.kafka.topic: x
---
spring.config.activate.on-profile: prod & !eu
spring.kafka.producer.acks: all
"#;

const STRIMZI: &str = "kind: List
items:
- kind: KafkaNodePool
  spec: {replicas: 3, roles: [controller, broker]}
- kind: KafkaNodePool
  spec: {replicas: 2, roles: [broker]}
- kind: Secret
---
apiVersion: kafka.strimzi.io/v1
kind: Kafka
spec:
  kafka:
    replicas: 1
    rack: {topologyKey: zone}
    config:
      min.insync.replicas: 2
---
kind: KafkaTopic
metadata:
  name: audit-log
spec:
  topicName: audit_log
  replicas: 2
  config:
    cleanup.policy: [compact, delete]
";

const DESCRIBE: &str = "$ kafka-topics.sh --describe
Topic:old  PartitionCount:2  ReplicationFactor:1  Configs:cleanup.policy=compact,delete,flush.ms=1
  Topic: old  Partition: 1  Leader: 0  Replicas: 0,2  Isr: 0
\tTopic: old\tPartition: 0\tLeader: 1\tReplicas: 1,2,0\tIsr: 0\t\
    Adding Replicas: 1,2\tRemoving Replicas: 0
Topic: cut\tTopicId: x\tPartitionCount: 2\tReplicationFactor: 1\tConfigs:
\tTopic: cut\tPartition: 0\tLeader: none\tReplicas: 1\tIsr:
All configs for broker 4 are:
  log.retention.ms=5 sensitive=false synonyms={STATIC_BROKER_CONFIG:log.retention.ms=5}
  num.partitions=1 sensitive=false synonyms={DEFAULT_CONFIG:num.partitions=1}
  log.roll.ms=6 sensitive=false synonyms={}
  a.b=null sensitive=true synonyms={STATIC_BROKER_CONFIG:a.b=null}
Default configs for brokers in the cluster are:
  log.retention.ms=8 sensitive=false synonyms={DYNAMIC_DEFAULT_BROKER_CONFIG:log.retention.ms=8}
Configs for topic 'cut' are retention.ms=9
";

#[test]
fn describe_output_gives_assignments_and_overrides() {
    let file = file("a", DESCRIBE);
    let expected = [
        "old cleanup.policy=compact,delete",
        "old flush.ms=1",
        "Broker log.retention.ms=5",
        "Broker a.b=<secret>",
        "cut retention.ms=9",
    ];
    assert_eq!(entries(&file), expected);
    assert_eq!(file.topics[0].assignments, [[1, 2], [0, 2]]);
    assert_eq!((file.topics[0].replicas, file.topics[1].assignments.len()), (Some(2), 0));
    assert_eq!(note_lines(&file), [4, 5]);
    let command = file.edit(&Scope::Topic("old".into()), "cleanup.policy", "compact,delete").text;
    let end = "topics --entity-name old --add-config 'cleanup.policy=[compact,delete]'";
    assert!(command.ends_with(end), "{command}");
    assert!(file.edit(&Scope::Broker, "log.retention.ms", "1").text.contains("--entity-name 4"));
    assert!(file.edit_replicas("old", 3).text.starts_with("kafka-reassign-partitions"));
}

#[test]
fn encodings_and_line_ends_do_not_change_the_result() {
    for sample in [PROPERTIES, SPRING, STRIMZI, DESCRIBE] {
        let text = format!("{sample}# é\n");
        let units = || text.encode_utf16();
        let forms = [
            format!("\u{feff}{text}").into_bytes(),
            text.replace('\n', "\r\n").into_bytes(),
            text.replace('\n', "\r").into_bytes(),
            [sample.as_bytes(), b"# \xe9\n"].concat(),
            [0xfeff].into_iter().chain(units()).flat_map(u16::to_le_bytes).collect(),
            [0xfeff].into_iter().chain(units()).flat_map(u16::to_be_bytes).collect(),
        ];
        for bytes in forms {
            assert_eq!(
                read("a", &bytes, &Options::default()),
                Ok(read("a", sample.as_bytes(), &Options::default()).unwrap())
            );
        }
    }
}

#[test]
fn text_that_a_client_would_misread_is_an_error_also_in_a_directory() {
    let wide = |text: &str| Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes));
    let colored = "\x1b[32mbootstrap.servers\x1b[0m=a\n\x1b[32macks\x1b[0m=1";
    let cases: [(&str, &[u8], &str); 11] = [
        ("a.properties", &wide("acks=1\n"), "UTF-16 without a byte order mark"),
        ("a.txt", &wide(DESCRIBE), "UTF-16 without a byte order mark"),
        ("a.properties", colored.as_bytes(), "color codes"),
        ("a.properties", b"acks=all\xa0", "not UTF-8"),
        ("a.properties", "acks=“all”".as_bytes(), "U+201C"),
        ("a.properties", "acks\u{a0}= all # safe".as_bytes(), "U+00A0"),
        ("a.properties", "a=1\n\u{feff}ac\u{200b}ks=all".as_bytes(), "U+FEFF"),
        ("a.env", "export KAFKA_ACKS=‘all’".as_bytes(), "U+2018"),
        ("a.json", "{\n“Acks”: “All”\n}".as_bytes(), "U+201C"),
        ("application.yml", "spring.kafka.producer:\n\u{a0}\u{a0}acks: 1".as_bytes(), "U+00A0"),
        ("a.yml", b"```yaml\nspring.kafka.producer:\n  acks: 1\n```", "Markdown"),
    ];
    for (name, bytes, cause) in cases {
        let error = read(name, bytes, &Options::default()).unwrap_err();
        assert!(error.message.contains(cause), "{}: expected {cause}", error.message);
        assert_eq!(survey(name, bytes), Err(error));
    }
}

#[test]
fn comments_and_messages_may_have_any_character() {
    let text = "# “acks”: 0\nacks=1\napp.title=“Shop”\napp.retry.hint=Don’t go — wait\n\
        app.retry.label=请重试，谢谢";
    assert_eq!(entries(&file("a.properties", text))[0], "acks=1");
}

#[test]
fn other_files_are_refused_with_the_cause() {
    let aliases = (1..30).map(|n| format!("k{n}: &a{n} [*a{0}, *a{0}, *a{0}]\n", n - 1));
    let aliases = format!("k: &a0 {}\n{}", "x".repeat(1 << 16), aliases.collect::<String>());
    for (name, text, cause) in [
        ("a", "", "no settings"),
        ("a.properties", &"acks=1\n".repeat(50_001), "lines"),
        ("a", "db.url=x\nlog4j.logger.kafka=INFO", "no Kafka settings"),
        ("a.yml", "server:\n  port: 1", "no Kafka settings"),
        ("a", "kafka {\n  acks = 1\n}", "HOCON"),
        ("a.yml", "apiVersion: v1\nkind: ConfigMap", "no Kafka settings"),
        ("a.json", &"{\"a\":".repeat(9999), "nested"),
        ("a", "PK\u{3}\u{4}", "not text"),
        ("a", "[producer]\nacks = 1\n[[topics]]\nname = \"a\"", "scenario"),
        ("a.yml", "spring:\n\tkafka: 1", "tab"),
        ("a.yml", "spring:\n  a: 1\n b: 2", "invalid YAML"),
        ("a.yml", &aliases, "aliases"),
        ("a.yml", &format!("a: {}{}", "[".repeat(99), "]".repeat(99)), "nested"),
        ("a", &"a".repeat(MAX_BYTES + 1), "larger"),
    ] {
        let message = error(name, text).message;
        assert!(message.contains(cause), "{message}: expected {cause}");
    }
}

/// Lines in which `%` stands for the password.
const PASSWORD_LINES: [&str; 14] = [
    "spring.kafka.producer:\n  acks: all\n    %",
    "sasl.password=%",
    "sasl.jaas.config=a.PlainLoginModule required \\ \n  username=\"u\" password=\"%\";",
    "sasl.jaas.config=a.PlainLoginModule required\n  password=\n%=a",
    "%",
    "%==",
    "% and more",
    "a.url=https://u:%@host",
    "x.one=%\nssl.key.password=${x.one}",
    "x.two=${DB_SECRET:%}",
    "spring.kafka.properties.basic.auth.user.info=u:%",
    "spring.kafka.properties:\n  sasl.jaas.config: a.PlainLoginModule required\n  password=\"%\";",
    "spring.kafka.producer:\n  %: 1\n  ssl.key-password: \"%",
    "Dynamic configs for broker 1 are:\n  a.b=% sensitive=true synonyms={X:a.b=%}",
];

proptest! {
    #![proptest_config(ProptestConfig {
        rng_seed: RngSeed::Fixed(46),
        failure_persistence: None,
        ..ProptestConfig::with_cases(400)
    })]

    #[test]
    fn a_password_never_appears_in_the_result(
        sample in prop::sample::select(vec!["acks=1\n", PROPERTIES, SPRING, STRIMZI, DESCRIBE]),
        leak in prop::sample::select(PASSWORD_LINES.to_vec()),
        at: prop::sample::Index,
        name in prop::sample::select(vec!["a.yml", "a.properties"]),
    ) {
        let mut lines: Vec<&str> = sample.lines().collect();
        // After a backslash, the inserted line would be a part of another setting's value.
        lines.retain(|line| !line.ends_with('\\'));
        let leak = leak.replace('%', PASSWORD);
        lines.insert(at.index(lines.len() + 1), &leak);
        let result = format!("{:?}", read(name, lines.join("\n").as_bytes(), &Options::default()));
        prop_assert!(!result.contains(PASSWORD), "{result}");
    }

    #[test]
    fn no_input_panics(
        sample in prop::sample::select(vec![PROPERTIES, SPRING, STRIMZI, DESCRIBE]),
        changes in prop::collection::vec(
            (
                any::<prop::sample::Index>(),
                0..9_usize,
                "[\\\\${}:=\\[\\]\n \"'&*#é€\u{a0}\u{2003}0-9-]{0,4}",
            ),
            1..6,
        ),
    ) {
        let mut bytes = sample.as_bytes().to_vec();
        for (at, length, text) in changes {
            let at = at.index(bytes.len());
            bytes.splice(at..bytes.len().min(at + length), text.bytes());
        }
        for file in read("a", &bytes, &Options::default()).unwrap_or_default() {
            for entry in &file.entries {
                prop_assert!(!file.edit(&entry.scope, &entry.name, "a\nb").text.contains('\n'));
            }
        }
    }
}
