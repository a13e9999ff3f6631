use std::collections::BTreeMap;

use crate::{Client, Doubt, Input, Key, Value, scan};

/// Scans files that each start with a line `--- NAME`.
fn clients(files: &str) -> Vec<Client> {
    let named = files.split("--- ").filter_map(|file| file.split_once('\n'));
    let inputs = named.map(|(name, text)| Input { name: name.into(), text: text.into() });
    scan(&inputs.collect::<Vec<_>>(), &BTreeMap::new()).clients
}

/// Lists a setting of all clients. `?` is unknown, and `-` is left to the preset or the framework.
fn values(files: &str, key: Key) -> String {
    let all = clients(files);
    let relevant = all.iter().filter(|client| client.role.keys().contains(&key));
    let values = relevant.map(|client| {
        client.settings.get(&key).map_or("-", |setting| setting.value.text().unwrap_or("?"))
    });
    values.collect::<Vec<_>>().join(" ")
}

/// Checks pairs of a result and the code that replaces `CODE` in some files.
fn check(key: Key, files: &str, cases: &[[&str; 2]]) {
    let mut wrong = Vec::new();
    for [expected, code] in cases {
        let text = files.replace("CODE", code);
        let found = values(&text, key);
        if found != *expected {
            wrong.push(format!("{found:?} instead of {expected:?}: {code:?}"));
        }
        // Incomplete code must not cause a panic.
        for (end, _) in code.match_indices(['(', '{', '.', '"', '=']) {
            clients(&files.replace("CODE", &code[..=end]));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn sarama() {
    let files = "--- a.go\nimport s \"github.com/IBM/sarama\"\n\
        func weaken(x *s.Config) { x.Producer.Retry.Max = 1 }\n\
        func run() {\nc := s.NewConfig()\nCODE\np, err := s.NewSyncProducer(b, c)\n}";
    check(
        Key::Acks,
        files,
        &[
            ["1", "// c.Producer.RequiredAcks = s.WaitForAll"],
            ["all", "c.Producer.RequiredAcks = s.WaitForAll\nweaken(c)"],
            ["0", "c.Producer.RequiredAcks = s.RequiredAcks(0)"],
            ["?", "if safe {\nc.Producer.RequiredAcks = s.WaitForAll\n}"],
            ["?", "other.Producer.RequiredAcks = s.WaitForAll"],
            ["?", "c.Producer.RequiredAcks = cfg.RequiredAcks"],
            ["?", "c.Producer.RequiredAcks = -1\nfor _, option := range all {\noption(c)\n}"],
            ["?", "c.Producer.RequiredAcks = -1\nshared.TuneProducer(c)"],
            ["?", "c = shared.NewConfig()"],
        ],
    );
    check(Key::Retries, files, &[["1", "weaken(c)"]]);
}

#[test]
fn kafka_go_and_franz_go() {
    let files = "--- c.yml\nkafka:\n  acks: 1\n--- a.go\nimport (\n\
        \"github.com/segmentio/kafka-go\"\n\"github.com/twmb/franz-go/pkg/kgo\"\n)\n\
        const level = -1\nfunc run() *kafka.Writer {\nCODE\nc.Produce(r)\n}";
    check(
        Key::Acks,
        files,
        &[
            ["0", "w := &kafka.Writer{Topic: t}"],
            ["0", "w := new(kafka.Writer)"],
            ["?", "w := &kafka.Writer{RequiredAcks: -1, Async: true}"],
            ["all", "w := &kafka.Writer{RequiredAcks: level}"],
            ["1", "w := &kafka.Writer{RequiredAcks: kafka.RequiredAcks(cfg.Kafka.Acks)}"],
            ["all", "w := &kafka.Writer{}\nw.RequiredAcks = kafka.RequireAll"],
            ["all", "w := kafka.NewWriter(kafka.WriterConfig{RequiredAcks: 0})"],
            ["all 0", "a := kafka.Writer{RequiredAcks: -1}\nb := kafka.Writer{}"],
            ["all ?", "kafka.Writer{RequiredAcks: -1}\nkafka.Writer{RequiredAcks: o.RequiredAcks}"],
            ["all", "c, _ := kgo.NewClient(kgo.SeedBrokers(b...))"],
            [
                "0",
                "o := []kgo.Opt{}\no = append(o, kgo.RequiredAcks(kgo.NoAck()))\n\
                 kgo.NewClient(o...)",
            ],
            ["?", "kgo.NewClient(more...)"],
        ],
    );
    check(
        Key::AutoCommit,
        files,
        &[
            ["true", "r := kafka.NewReader(kafka.ReaderConfig{GroupID: g})\nr.ReadMessage(x)"],
            ["false", "r := kafka.NewReader(kafka.ReaderConfig{GroupID: g})\nr.FetchMessage(x)"],
            ["?", "r := kafka.NewReader(kafka.ReaderConfig{})"],
        ],
    );
}

#[test]
fn python() {
    let files = "--- a.py\nfrom confluent_kafka import Producer as P\nCODE\n";
    check(
        Key::Acks,
        files,
        &[
            ["all", "'''P({'acks': 0})'''\nP({'a': b})\n--- tests/b.py\nc = {'acks': 0}"],
            ["1", "C = {'acks': 1}\ndef f():\n  return P({'a': b, **C})"],
            ["0", "def f():\n  c = {}\n  c['acks'] = 0\n  return c\nP(f())"],
            ["0", "c = dict(acks=0)\nP(c)"],
            ["1", "class A:\n  def __init__(self, c):\n    self.p = P(c)\nA({'acks': 1})"],
            ["?", "def f(c):\n  P(c)\nf({'acks': 1})\nf({})"],
            ["?", "def f(**more):\n  P({'acks': 'all', **more})"],
            ["all", "P({**json.load(f), 'acks': 'all'})"],
            ["?", "c = {}\nfor k, v in more:\n  c[k] = v\nP(c)"],
            ["?", "c = {}\nif fast:\n  c.update({'acks': 0})\nP(c)"],
            ["?", "c = {'acks': 0}\nif safe: c['acks'] = -1\nP(c)"],
            ["all", "c = {}\nif tls:\n  c.update({'ssl.ca': x})\nP(c)"],
            ["?", "class Mine(P):\n  pass"],
            ["1", "P({'acks': os.getenv('ACKS', '1')})"],
            ["?", "P({'acks': os.environ['ACKS']})"],
            ["0", "P({'acks': os.getenv('A', 'all')})\n--- d.yml\n- name: A\n  value: '0'"],
            ["?", "P({'acks': os.getenv('A', 'all')})\n--- d.yml\n- name: A\n  valueFrom:"],
            ["1", "P({'acks': os.getenv('A', 'all')})\n--- d.yml\n- A=${A:-1}"],
            ["?", "P({'acks': os.getenv('A', '0')})\n--- compose.yml\n- A=all"],
            ["1", "P({'acks': s.level})\n--- b.py\nclass S(Base):\n  level: str = '1'"],
            ["?", "c = yaml.load(f)\nP(c['kafka'])\nother = {'kafka': {'up': True}}"],
        ],
    );
}

#[test]
fn defaults_depend_on_the_version() {
    check(
        Key::Acks,
        "--- a.py\nimport kafka\nkafka.KafkaProducer()\n--- CODE\n",
        &[
            ["1", "requirements.txt\nkafka-python==2.0.2"],
            ["all", "requirements.txt\nkafka-python==3.0.0"],
            ["?", "requirements.txt\nkafka-python>=2.0"],
            ["1", "uv.lock\nname = \"kafka-python\"\nversion = \"2.3.0\""],
        ],
    );
    check(
        Key::Acks,
        "--- A.kt\nval p = KafkaProducer<A, B>(Properties())\n--- CODE\n",
        &[
            ["1", "build.gradle\napi 'org.apache.kafka:kafka-clients:2.8.1'"],
            ["all", "build.gradle\nkafkaVersion = '3.6.0'\napi \"o:kafka-clients:$kafkaVersion\""],
            ["1", "pom.xml\n<k.v>2.4.0</k.v>kafka-clients<version>${k.v}"],
            ["1", "build.sbt\n\"org.apache.kafka\" % \"kafka-clients\" % \"6.2.0-ccs\""],
        ],
    );
}

#[test]
fn node() {
    let files = "--- a.ts\nimport { Kafka } from 'kafkajs'\nconst k = new Kafka({ b })\nCODE";
    check(
        Key::Acks,
        files,
        &[
            ["all", "const producer = k.producer()\nproducer.send({ topic })"],
            ["0 all", "k.producer()\nproducer.send({ acks: 0 })\nproducer.send({ topic })"],
            ["1", "k.producer()\nconst acks = Number(process.env.A ?? 1)\np.send({ acks })"],
            ["?", "k.producer()\nqueue.push({ acks: 0 })"],
            ["?", "k.producer()\nproducer.send({ topic, ...require('./options.json') })"],
            [
                "1",
                "ClientsModule.add({ transport: Transport.KAFKA, options: { send: { acks: 1 } } })",
            ],
        ],
    );
    check(
        Key::Acks,
        "--- a.js\nconst K = require('node-rdkafka')\nCODE",
        &[
            ["1", "new K.Producer({}, { 'request.required.acks': 1 })"],
            ["?", "new K.Producer(config.get('kafka'))"],
            ["?", "const c = {}\nall.map(c => new K.Producer(c))"],
        ],
    );
}

#[test]
fn jvm() {
    let files = "--- build.gradle\napi 'o:kafka-clients:3.6.0'\n--- p.properties\nacks=0\n\
        --- A.java\nclass A {\n@Value(\"${a.b:1}\")\nprivate String level;\n\
        Object make() {\nMap<String, Object> p = new HashMap<>();\nCODE\n\
        return new DefaultKafkaProducerFactory<>(p);\n}\n}";
    check(
        Key::Acks,
        files,
        &[
            ["all", "p.put(ProducerConfig.CLIENT_ID_CONFIG, id);"],
            ["1", "p.put(ProducerConfig.ACKS_CONFIG, level);"],
            ["0", "p.putAll(Map.of(\"a\", b, \"acks\", \"0\"));"],
            ["-", "p.putAll(properties.buildProducerProperties(null));"],
            ["0", "p.load(open(\"p.properties\"));"],
            ["?", "p.load(open(path));"],
            ["?", "more.forEach(p::put);"],
            ["?", "if (fast) p.put(\"acks\", \"0\");"],
        ],
    );
    check(
        Key::Acks,
        "--- CODE",
        &[
            [
                "0",
                "A.kt\nfun f() = KafkaProducer<A, B>(Properties().apply { put(\"acks\", \"0\") })",
            ],
            ["1", "A.kt\nval c = mapOf(ACKS_CONFIG to \"1\")\nval p = KafkaProducer<A, B>(c)"],
            [
                "?",
                "A.kt\n@ConfigurationProperties\nclass A {\nval c = mapOf(\"acks\" to 1)\n}\n\
                 val p = KafkaProducer<A, B>(a.c)",
            ],
            ["1", "A.scala\nnew KafkaProducer[A, B](Map(\"acks\" -> \"1\").asJava)"],
            ["0", "A.java\nreturn f -> f.updateConfigs(Map.of(ACKS_CONFIG, \"0\"));"],
            ["?", "A.java\nnew KafkaTemplate<>(f, Map.of(ACKS_CONFIG, \"0\"));"],
        ],
    );
}

#[test]
fn other_languages() {
    check(
        Key::Acks,
        "--- A.cs\nusing Confluent.Kafka;\nCODE\nnew ProducerBuilder<A, B>(c);",
        &[
            ["1", "var c = new ProducerConfig\n{\nAcks = Acks.Leader\n};"],
            ["0", "ProducerConfig c = new() { A = b };\nc.Acks = Acks.None;"],
            ["0", "var c = new Dictionary<string, string> { { \"acks\", \"0\" } };"],
            ["-", "var c = new ProducerConfig();\nsection.Bind(c);"],
        ],
    );
    check(
        Key::Acks,
        "--- a.rs\nuse rdkafka::X;\nfn f<'a>() -> FutureProducer {\nCODE\n}",
        &[
            ["1", "ClientConfig::new()\n.set(\"acks\", \"1\")\n.create()"],
            ["?", "let mut c = ClientConfig::new();\nfor (k, v) in m { c.set(k, v); }\nc.create()"],
            [
                "all",
                "ClientConfig::new().create()\n}\n#[cfg(test)]\nmod t { c.set(\"acks\", \"0\");",
            ],
        ],
    );
    check(
        Key::Acks,
        "--- Gemfile\ngem CODE",
        &[
            ["1", "'ruby-kafka'\n--- a.rb\nkafka.producer(required_acks: 1)"],
            ["1", "'ruby-kafka'\n--- a.rb\nkafka.producer required_acks: 1"],
            ["0", "'rdkafka'\n--- a.rb\nc = { :\"acks\" => 0 }\nRdkafka::Config.new(c).producer"],
            [
                "1",
                "'karafka'\n--- a.rb\nclass A < Karafka::App\n \
                 setup do |c|\n  c.kafka = { acks: 1 }",
            ],
        ],
    );
    check(
        Key::Acks,
        "--- a.php\n$c = new \\RdKafka\\Conf();\nCODE\nnew \\RdKafka\\Producer($c);",
        &[
            ["all", "# $c->set('acks', '0');"],
            ["0", "$c->set('acks', '0');"],
            ["?", "$topic->set('request.required.acks', '0');"],
        ],
    );
}

#[test]
fn a_library_that_is_not_read_is_unknown() {
    check(
        Key::Acks,
        "--- CODE",
        &[
            ["?", "go.mod\nmodule a\nrequire github.com/IBM/sarama v1.45.0"],
            ["?", "go.mod\nmodule a\nrequire example.com/kafkakit v1.0.0"],
            ["", "go.mod\nmodule example.com/kafkakit"],
            ["?", "package.json\n{\"dependencies\": {\"no-kafka\": \"^3.0.0\"}}"],
            ["", "package.json\n{\"name\": \"kafka-demo\"}"],
            ["?", "a.py\nimport faust"],
            ["?", "mix.exs\n{:brod, \"~> 3.0\"}"],
        ],
    );
}

#[test]
fn a_setting_has_a_place_and_a_fix_but_no_source_text() {
    let all = clients(
        "--- a.py\nimport aiokafka\naiokafka.AIOKafkaProducer(\n\
        acks=0, transactional_id='hunter2', enable_idempotence='hunter2')",
    );
    let acks = &all[0].settings[&Key::Acks];
    assert_eq!(acks.value, Value::Written("0".into()));
    assert_eq!(acks.place.to_string(), "a.py:3");
    assert_eq!(all[0].fix(Key::Acks, "all").unwrap(), "set acks to \"all\"");
    assert!(!format!("{all:?}").contains("hunter2"));
}

#[test]
fn a_version_has_its_line_and_is_not_guessed() {
    check(
        Key::Acks,
        "--- a.py\nimport kafka\nkafka.KafkaProducer()\n--- requirements.txt\nkafka-pythonCODE\n",
        &[["1", "<2.0.4"], ["1", "<3"], ["1", ">=1.4,<2.1"], ["?", "<4"], ["all", ">=3.0,<4"]],
    );
    let files = "--- A.kt\nval p = KafkaProducer<A, B>(Properties())\n--- build.gradle\nCODE\n";
    check(
        Key::Acks,
        files,
        &[
            ["?", "api 'o:kafka-clients:2.8.1'\napi 'o:kafka-clients:3.7.1'"],
            ["all", "api 'o:opentelemetry-kafka-clients-2.6:2.9'\nspringBootVersion = '3.3.0'"],
            ["all", "springBootVersion = '3.2.5'\ntestImplementation 'o:kafka_2.13:2.8.1'"],
            ["?", "springBootVersion = '2.5.0'\napi 'o:spring-kafka:2.9.0'"],
        ],
    );
    let all = clients(&files.replace("CODE", "\nv = '2.8.1'\napi \"o:kafka-clients:$v\""));
    assert_eq!(all[0].version_place.as_ref().unwrap().to_string(), "build.gradle:2");
}

#[test]
fn a_subclass_may_change_a_setting() {
    let files = "--- base.js\nconst K = require('node-rdkafka')\nclass Base {\n\
        open() { new K.Producer({}, { acks: this.level() }) }\nlevel() { return 'all' }\n}\n\
        --- other/a.js\nCODE";
    let weak = "{\nlevel() { return 1 }\n}";
    let indirect = format!("class A extends Base {{}}\n--- b.js\nclass B extends A {weak}");
    check(
        Key::Acks,
        files,
        &[
            ["?", &format!("class A extends Base {weak}")],
            ["?", &format!("const P = require('../base')\nclass A extends P {weak}")],
            ["?", &indirect],
            ["all", &format!("class A extends Other {weak}")],
            ["all", "class A extends Base {\nlevel() { return 'all' }\n}"],
        ],
    );
    let getter = format!("class A extends Base {weak}").replace("level", "getLevel");
    check(Key::Acks, &files.replace("level", "getLevel"), &[["?", &getter]]);
    check(
        Key::Acks,
        "--- a.py\nfrom confluent_kafka import Producer\nclass A:\n  level = 'all'\n  \
         def __init__(self, more={}):\n    Producer({'acks': self.level})\n--- b.py\nCODE",
        &[
            ["?", "class B(\n  Other,\n  A,\n):\n  level = 1"],
            ["?", "from a import A as Base\nclass B(Base):\n  level = 1"],
            ["all", "class B:\n  level = 1"],
        ],
    );
    check(
        Key::Acks,
        "--- A.kt\nopen class A {\nopen fun level() = \"all\"\n\
         fun open() = KafkaProducer<K, V>(mapOf(\"acks\" to level()))\n}\n--- B.kt\nCODE",
        &[
            ["?", "class B(\nval n: Int,\n) : A() {\noverride fun level() = \"1\"\n}"],
            ["all", "class B(val a: A) {\nfun level() = \"1\"\n}"],
        ],
    );
}

#[test]
fn a_field_that_other_code_changes_has_no_certain_default() {
    let files = "--- build.gradle\napi 'o:kafka-clients:2.8.1'\n--- S.java\nclass S {\n\
        Properties own;\nS() {\nthis.own = new Properties();\n}\n\
        Properties getOwn() {\nreturn this.own;\n}\nCODE\n}\n\
        --- A.java\nclass A {\nvoid run(S s) {\nnew KafkaProducer<A, B>(s.getOwn());\n}\n}";
    check(
        Key::Acks,
        files,
        &[
            ["1", "void name() {\nthis.own.put(\"client.id\", id);\n}"],
            ["?", "void read() {\nthis.own.put(key, value);\n}"],
            ["?", "}\n--- B.java\nclass B {\nvoid f(S s) {\ns.getOwn().putAll(more);\n}"],
        ],
    );
}

#[test]
fn a_copy_of_a_receiver_has_its_settings() {
    let files = "--- A.kt\nfun base() = Properties().apply { put(\"acks\", \"CODE\") }\n\
        fun Properties.named(): Properties = Properties().also { it.putAll(this) }\n\
        val p = KafkaProducer<A, B>(base().named())";
    check(Key::Acks, files, &[["all", "all"], ["0", "0"]]);
}

#[test]
fn a_topic_in_code_is_reported_unless_it_is_safe() {
    for [expected, name, code] in [
        ["replicas=1", "A.java", "TopicBuilder.name(n).replicas(1).build();"],
        ["", "A.java", "TopicBuilder.name(n).replicas(3).build();"],
        ["", "A.java", "int COPIES = 3;\nTopicBuilder.name(n).replicas(COPIES);"],
        ["replicas=?", "A.java", "TopicBuilder.name(n).replicas(settings.copies());"],
        ["replicas=2", "A.java", "new NewTopic(n, 3, (short) 2);"],
        ["", "A.java", "new NewTopic(n, Optional.empty(), Optional.empty());"],
        [
            "min.insync.replicas=1",
            "A.java",
            "TopicBuilder.config(MIN_IN_SYNC_REPLICAS_CONFIG, \"1\");",
        ],
        ["replicas=1", "a.py", "NewTopic(n, num_partitions=3, replication_factor=1)"],
        ["", "a.py", "NewTopic(n, 3, -1)"],
        ["replicas=1", "a.js", "admin.createTopics({ topics: [{ topic, replicationFactor: 1 }] })"],
        ["", "a.js", "deploy({ replicas: 1 })"],
        ["replicas=?", "a.js", "admin.createTopics({ topics: [{ topic, replicationFactor }] })"],
        ["", "a.js", "createTopics([{ name: 'min.insync.replicas', value: '2' }])"],
        ["replicas=?", "A.java", "int N = 3;\nTopicBuilder.name(n).replicas(small ? 1 : N);"],
        ["replicas=?", "A.java", "int N = 3;\nTopicBuilder.name(n).replicas(Math.min(n, N));"],
        ["", "A.java", "@Value(\"${a.n:3}\")\nint n;\nTopicBuilder.name(t).replicas(n);"],
        ["replicas=1", "a.go", "admin.CreateTopics(ctx, 3, 1, nil, topic)"],
        ["replicas=1", "a.py", "run(['kafka-topics', '--replication-factor', '1'])"],
        ["replicas=1", "Makefile", "rpk topic create ${t#*/} -r 1"],
        ["", "a.sh", "list | xargs -r rpk topic create"],
        ["replicas=2", "a.ps1", "kafka-topics --replica-assignment 1:2,2:3"],
        ["min.insync.replicas=1", "alter", "kafka-configs --add-config a=b,min.insync.replicas=1"],
        ["replicas=1", "a.sh", "kafka-topics --create \\\n  --replication-factor=1"],
        ["replicas=?", "a.sh", "kafka-topics --create --replication-factor \"$COPIES\""],
        ["", "a.sh", "# --replication-factor 1\nkafka-topics --replication-factor 3"],
    ] {
        let input = Input { name: name.into(), text: format!("{code}\nkafka\n") };
        let risks = scan(&[input], &BTreeMap::new()).topic_risks.into_iter();
        let found = risks.map(|risk| format!("{}={}", risk.setting, risk.value.unwrap_or("?")));
        assert_eq!(String::from_iter(found), expected, "{code}");
    }
}

#[test]
fn an_unknown_library_is_named_and_a_metrics_plugin_is_none() {
    let files = "--- package.json\n{\"dependencies\": {\"CODE\": \"^3.0.0\"}}";
    check(Key::Acks, files, &[["", "node-rdkafka-prometheus"]]);
    let client = &clients(&files.replace("CODE", "no-kafka"))[0];
    assert!(client.explanation(Key::Acks, Doubt::UnknownLibrary).unwrap().contains("no-kafka"));
}
