use crate::scenario::{CommitMode, Scenario};

fn parse(text: &str) -> Result<Scenario, String> {
    Scenario::parse("s.toml", text, &[]).map_err(|error| error.to_string())
}

/// Returns everything that determines a run.
fn fingerprint(text: &str) -> String {
    let scenario = parse(text).unwrap_or_else(|error| panic!("{text}: {error}"));
    format!("{:?}", Scenario { notes: Default::default(), ..scenario })
}

fn warnings(text: &str) -> Vec<String> {
    parse(text).unwrap().notes.warnings.iter().map(ToString::to_string).collect()
}

#[test]
fn other_spellings_mean_the_same() {
    const KAFKA: &str = "org.apache.kafka.clients";
    let assignors = |list: &str| format!("consumer.partition.assignment.strategy = \"{list}\"");
    let classes = |first, second| format!("{KAFKA}.consumer.{first}, {KAFKA}.consumer.{second}");
    let table = [
        ("producer.acks = -1", "producer.acks = \"all\""),
        ("producer.acks = \" ALL \"", "producer.acks = \"all\""),
        ("producer.enable.idempotence = \"FALSE\"", "producer.enable.idempotence = false"),
        ("producer.transactional.id = \"t\"", "transactions.ids = [\"t\"]"),
        ("producer.partitioner.ignore.keys = true", "producer.partitioner = \"sticky\""),
        (
            &format!("producer.partitioner.class = \"{KAFKA}.producer.RoundRobinPartitioner\""),
            "producer.partitioner = \"roundrobin\"",
        ),
        ("consumer.group.id = \"Billing\"", "group.id = \"Billing\""),
        ("consumer.group.protocol = \"CONSUMER\"", "consumer.group.protocol = \"consumer\""),
        ("consumer.enable.auto.commit = false\n[group]", "group.commit = \"sync\""),
        ("consumer.group.instance.id = \"a\"\n[group]", "group.instances = [\"a\"]"),
        (&assignors(&classes("RangeAssignor", "CooperativeStickyAssignor")), &assignors("range")),
        (&assignors(&classes("CooperativeStickyAssignor", "RangeAssignor")), &assignors("sticky")),
        ("topic.min.cleanable.dirty.ratio = 0.1", "topic.min.cleanable.dirty.ratio = \"0.1\""),
        (
            "topic.cleanup.policy = [\"compact\", \"delete\"]",
            "topic.cleanup.policy = \"compact,delete\"",
        ),
        ("producer.bootstrap.servers = \"a:1\"\nproducer.ssl.keystore.type = \"PEM\"", ""),
        ("broker.zookeeper.connect = \"a:1\"", ""),
        ("broker.group.min.session.timeout.ms = 0", "broker.group.min.session.timeout.ms = 1"),
        ("consumer.group.remote.assignor = \"\"", ""),
        (
            "client = \"librdkafka\"\nproducer.allow.auto.create.topics = true",
            "client = \"librdkafka\"",
        ),
    ];
    for (given, plain) in table {
        assert_eq!(fingerprint(given), fingerprint(plain), "{given}");
    }
}

#[test]
fn librdkafka_names_mean_the_same() {
    let table = [
        ("producer.message.timeout.ms = 30000", "producer.delivery.timeout.ms = 30000"),
        ("producer.message.timeout.ms = 0", "producer.delivery.timeout.ms = 2147483647"),
        ("producer.request.required.acks = 1", "producer.acks = 1"),
        ("producer.queue.buffering.max.ms = 0.5", "producer.linger.ms = 1"),
        ("producer.queue.buffering.max.kbytes = 2", "producer.buffer.memory = 2048"),
        ("consumer.auto.offset.reset = \"smallest\"", "consumer.auto.offset.reset = \"earliest\""),
        ("consumer.enable.auto.offset.store = 0", "consumer.auto.commit.in.background = false"),
    ];
    for (given, plain) in table {
        let librdkafka = |text| fingerprint(&format!("client = \"librdkafka\"\n{text}"));
        assert_eq!(librdkafka(given), librdkafka(plain), "{given}");
        assert_ne!(librdkafka(given), librdkafka(""), "{given}");
    }
}

#[test]
fn broker_defaults_apply_to_topics() {
    let defaults = "[broker]\nnum.partitions = 12\ndefault.replication.factor = 1\n";
    for (topics, expected) in [
        ("", (12, 1)),
        ("[[topics]]\nname = \"a\"", (12, 1)),
        ("[[topics]]\nname = \"a\"\npartitions = 2\nreplication-factor = 3", (2, 3)),
    ] {
        let topic = &parse(&format!("{defaults}{topics}")).unwrap().topics[0];
        assert_eq!((topic.partitions, topic.replication_factor), expected, "{topics}");
    }
    let error = parse("broker.default.replication.factor = 4").unwrap_err();
    assert!(error.contains("raise cluster.brokers"), "{error}");
}

#[test]
fn a_setting_that_is_not_applied_gets_a_warning() {
    let table = [
        ("topic.flush.ms = 10", "is not simulated"),
        ("broker.log.flush.interval.ms = 10", "is not simulated"),
        ("broker.super.users = \"User:a\"", "is not simulated"),
        ("producer.interceptor.classes = \"a.B\"", "is not simulated"),
        ("producer.partitioner.class = \"a.B\"", "a custom partitioner"),
        ("consumer.auto.offset.reset = \"by_duration:PT1H\"", "earliest is simulated instead"),
        ("consumer.auto.offset.reset = \"none\"", "earliest is simulated instead"),
        ("consumer.session.timeout.ms = 9000", "without a consumer group"),
        (
            "consumer.session.timeout.ms = 9000\nconsumer.group.protocol = \"consumer\"\n[group]",
            "group.consumer.session.timeout.ms applies",
        ),
        ("consumer.enable.auto.commit = true\ngroup.commit = \"sync\"", "takes precedence"),
        ("producer.enable.idempotence = true\nproducer.acks = 1", "refuse to start"),
        ("controller.replica.lag.time.max.ms = 1", "only in [broker]"),
    ];
    for (text, expected) in table {
        let found = warnings(text);
        assert!(
            matches!(&found[..], [one] if one.starts_with("s.toml:1: ") && one.contains(expected)),
            "{found:?}"
        );
    }
    assert_eq!(warnings("producer.client.id = \"a\"\nbroker.num.io.threads = 4"), [""; 0]);
}

#[test]
fn a_server_setting_without_effect_still_reaches_the_core() {
    for (text, invalid) in [
        ("broker.allow.everyone.if.no.acl.found = true", "broker.allow.everyone.if.no.acl.found=x"),
        (
            "broker.max.request.partition.size.limit = 1",
            "broker.max.request.partition.size.limit=0",
        ),
        ("topic.compression.gzip.level = 1", "topic.compression.gzip.level=10"),
    ] {
        assert_ne!(fingerprint(text), fingerprint(""), "{text}");
        assert!(Scenario::parse("s.toml", "", &[invalid.into()]).is_err(), "{invalid}");
    }
}

#[test]
fn an_unknown_name_gets_a_suggestion() {
    for (text, expected) in [
        ("producer.lingre.ms = 1", "did you mean \"linger.ms\"?"),
        ("producer.bootstrap.server = \"a\"", "did you mean \"bootstrap.servers\"?"),
        ("producer.message.timeout.ms = 1", "librdkafka's name for \"delivery.timeout.ms\""),
        ("producer.group.id = \"a\"", "this is a consumer setting"),
        ("topic.replication.factor = 2", "set replication-factor in [[topics]]"),
        ("topic.num.partitions = 2", "set partitions in [[topics]]"),
        ("topic.log.retention.ms = 1", "for a topic, use \"retention.ms\""),
        ("broker.min.insync.replica = 1", "did you mean \"min.insync.replicas\"?"),
    ] {
        let error = parse(text).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn an_override_of_either_commit_key_takes_precedence() {
    for (text, set, mode) in [
        ("group.commit = \"auto\"", "consumer.enable.auto.commit=false", CommitMode::Sync),
        ("consumer.enable.auto.commit = true\n[group]", "group.commit=async", CommitMode::Async),
    ] {
        let scenario = Scenario::parse("s.toml", text, &[set.into()]).unwrap();
        assert_eq!(scenario.group.unwrap().commit, mode, "{text}");
    }
}

#[test]
fn files_hide_every_setting_that_a_broker_hides() {
    for setting in seedlog::config::known::of_brokers().filter(|it| it.is_secret()) {
        assert!(seedlog_config_files::is_secret_name(setting.name), "{}", setting.name);
    }
}
