//! What is judged in a directory. No test here runs a simulation.

use std::fs;
use std::path::PathBuf;

use super::*;
use crate::scenario::claims::ClaimKind;

const SPRING: &str = "src/main/resources/application.yml";
const BROKER: &str = "services:\n  kafka:\n    image: apache/kafka\n";

/// Files in a temporary directory, whose name has the word `test`.
struct Directory {
    root: PathBuf,
    paths: Vec<PathBuf>,
}

impl Directory {
    #[expect(clippy::disallowed_methods, reason = "the scan reads real files")]
    fn new(name: &str, files: &[[&str; 2]]) -> Directory {
        let root = std::env::temp_dir().join(format!("scan-test-{}-{name}", std::process::id()));
        let paths = Vec::from_iter(files.iter().map(|[name, _]| root.join(name)));
        for (path, [_, text]) in paths.iter().zip(files) {
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        Directory { root, paths }
    }

    fn scan_with(&self, scan: &ScanOptions) -> Repository {
        Repository::scan(&self.paths, &Options::default(), scan, &|_| {})
    }

    fn scan(&self) -> Repository {
        self.scan_with(&ScanOptions { roots: vec![self.root.clone()], ..ScanOptions::default() })
    }

    fn parts(&self, subject: Subject) -> Vec<Deployment> {
        let chosen = self.scan().applications.into_iter().filter(|found| found.subject == subject);
        let variants = chosen.flat_map(|application| application.variants);
        variants.flat_map(|variant| variant.deployment.unwrap().applications()).collect()
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        fs::remove_dir_all(&self.root).unwrap();
    }
}

/// Returns the value of a setting for each group of topics of each part.
fn values(parts: &[Deployment], setting: &str) -> Vec<String> {
    let mut sources = Vec::new();
    for part in parts {
        sources.extend(part.topic_groups().iter().flat_map(|topics| part.sources(&topics[0])));
    }
    sources
        .into_iter()
        .filter(|source| source.setting == setting)
        .map(|source| source.value)
        .collect()
}

fn parts_of(name: &str, text: &str) -> Vec<Deployment> {
    let mut deployment = Deployment::default();
    deployment.add(name, text.as_bytes(), &Options::default()).unwrap();
    deployment.applications()
}

fn topic(replicas: u32, config: &str) -> String {
    format!(
        "kind: KafkaTopic\nmetadata: {{name: a}}\nspec:\n  replicas: {replicas}\n  \
         config: {{{config}}}\n"
    )
}

#[test]
fn an_application_and_its_cluster_are_judged_apart() {
    let client = "spring.kafka.producer.acks: 1\nspring.kafka.template.default-topic: b";
    let files = [[SPRING, client], ["server.properties", "broker.id=1"], ["a.yml", &topic(3, "")]];
    let directory = Directory::new("apart", &files);
    let application = directory.parts(Subject::Application);
    assert_eq!(values(&application, "acks"), ["1"]);
    assert_eq!(values(&application, "replicas"), ["3"]);
    let cluster = directory.parts(Subject::Cluster);
    assert_eq!(values(&cluster, "acks"), ["all", "all"]);
    // The brokers create the topic that only the application names.
    assert_eq!(values(&cluster, "replicas"), ["3", "1"]);
}

#[test]
fn a_broker_is_for_development_only_with_evidence() {
    let volume = "    volumes: ['data:/var/lib/kafka/data']\n";
    let local = "    environment: {KAFKA_ADVERTISED_LISTENERS: 'A://localhost:9092'}\n";
    let remote = &local.replace("9092", "9092,B://kafka.shop.example:9093");
    for (name, rest, is_development) in [
        ("compose.yml", volume, false),
        ("compose.dev.yml", volume, true),
        ("devices/compose.yml", volume, false),
        ("compose.yml", local, true),
        ("compose.prod.yml", local, false),
        ("compose.yml", remote, false),
        ("compose.yml", "  shop: {build: .}\n", true),
        ("compose.yml", "  shop: {image: shop, environment: {BROKERS: kafka}}\n", false),
    ] {
        let directory = Directory::new("evidence", &[[name, &format!("{BROKER}{rest}")]]);
        assert_eq!(
            directory.scan().development.len(),
            usize::from(is_development),
            "{name} {rest}"
        );
        assert_eq!(directory.parts(Subject::Cluster).is_empty(), is_development);
        let named = ScanOptions { roots: directory.paths.clone(), ..ScanOptions::default() };
        assert_eq!(directory.scan_with(&named).development, []);
    }
}

#[test]
fn topics_next_to_a_development_broker_are_judged() {
    let files = [["compose.dev.yml", BROKER], ["test-results.yml", &topic(1, "")]];
    assert_eq!(
        values(&Directory::new("topics", &files).parts(Subject::Cluster), "replicas"),
        ["1"]
    );
}

#[test]
fn a_guess_is_the_safe_value_and_keeps_the_claim_from_holding() {
    let parts = parts_of("a.yml", &topic(3, ""));
    assert_eq!(values(&parts, "min.insync.replicas"), ["2"]);
    let guess = &parts[0].unread()[0];
    assert_eq!(guess.kind, UnreadKind::Guessed);
    assert!(guess.affects(ClaimKind::Lost) && guess.is_decisive() && guess.fix.is_some());
    assert!(parts_of("a.yml", &topic(2, ""))[0].guess_decides("a", ClaimKind::Blocked));
    assert_eq!(parts_of("a.yml", &topic(1, ""))[0].unread(), []);
}

#[test]
fn only_some_keys_can_lose_acknowledged_records() {
    for (line, can_lose) in [
        ("shop.kafka.max-poll-records: 1", false),
        ("shop.kafka.linger-ms: 1", false),
        ("spring.cloud.stream.bindings.a-in-0.destination: a", false),
        ("shop.kafka.consumer.retry.acks: 1", true),
        ("shop.kafka.heartbeat.async: true", true),
        ("spring.config.import: 'configserver:'", true),
    ] {
        let parts = parts_of("application.yml", &format!("spring.kafka.client-id: a\n{line}"));
        assert_eq!(parts[0].unread()[0].affects(ClaimKind::Lost), can_lose, "{line}");
    }
    let parts = parts_of("a.yml", &topic(1, "max.compaction.lag.ms: 9"));
    let lag = &parts[0].unread()[0];
    assert!(lag.affects(ClaimKind::Skipped) && !lag.affects(ClaimKind::Lost) && !lag.is_decisive());
}

#[test]
fn the_file_of_a_profile_is_judged_if_it_is_named() {
    let files = [
        ["application.yml", "spring.kafka.producer.acks: all"],
        ["application-eu.yml", "spring.kafka.producer.acks: 0"],
    ];
    let directory = Directory::new("profile", &files);
    let parts = Deployment::read(&directory.paths, &Options::default()).unwrap().applications();
    assert_eq!(values(&parts, "acks"), ["all", "0"]);
}

#[test]
fn an_old_client_has_its_own_defaults() {
    for [setting, acks] in [["retries: 5", "1"], ["properties.enable.idempotence: true", "all"]] {
        let text = format!("spring.kafka.producer.{setting}");
        let files = [[SPRING, &text], ["gradle.properties", "springBootVersion=2.4.1"]];
        assert_eq!(
            values(&Directory::new("old", &files).parts(Subject::Application), "acks"),
            [acks]
        );
    }
}

#[test]
fn unusual_files_are_read() {
    let template = "kind: Template\napiVersion: v1\nparameters: [{name: A, value: '0'}]\nobjects:\n\
                    - {kind: App, spec: {env: [{name: KAFKA_ACKS, value: '${A}'}]}}";
    let nested =
        "out:\n  rdkafkaConf: {metadata.broker.list: a}\n  topicConf: {request.required.acks: 1}";
    let topics = "kafka:\n  topics:\n  - {name: a, replicationFactor: 1}";
    let chart = "broker:\n  replicaCount: 2\n  config: {default.replication.factor: 2}";
    let worker = "services:\n  a:\n    command: run --auto-offset-reset latest\n    \
                  environment: {KAFKA_GROUP_ID: g}";
    for [text, setting, value] in [
        [template, "acks", "0"],
        [nested, "acks", "1"],
        [topics, "replicas", "1"],
        [chart, "replicas", "2"],
        [worker, "auto.offset.reset", "latest"],
    ] {
        assert_eq!(values(&parts_of("a.yml", text), setting), [value], "{text}");
    }
}

#[test]
fn a_variable_in_an_unknown_structure_is_not_dropped() {
    let parts = parts_of("a.yml", "kind: App\nspec:\n  variables: {KAFKA_ACKS: 0}");
    assert!(parts[0].unread()[0].affects(ClaimKind::Lost));
}

#[test]
fn a_stream_is_one_part() {
    let text = "kafka.bootstrap.servers: a\nkafka.streams.default.application.id: a";
    assert_eq!(parts_of("application.yml", text).len(), 1);
}

#[test]
fn the_only_voter_is_the_only_broker() {
    let text = "KAFKA_PROCESS_ROLES=controller,broker\nKAFKA_CONTROLLER_QUORUM_VOTERS=1@a:9093";
    assert_eq!(parts_of(".env", text)[0].scenario(None).0["cluster"]["brokers"], 1.into());
}

#[test]
fn a_manifest_is_read_with_only_the_config_maps_that_it_lacks() {
    let pod = "kind: Pod\nspec:\n  containers: [{name: a, envFrom: [{configMapRef: {name: a}}]}]";
    let map = |name| format!("apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: {name}}}");
    let directory = Directory::new(
        "maps",
        &[
            ["pod.yml", &format!("apiVersion: v1\n{pod}")],
            ["a.yml", &map("a")],
            ["b.yml", &map("b")],
        ],
    );
    let all = survey::Survey::of(
        &directory.paths,
        &Options::default(),
        &ScanOptions::default(),
        &mut Cache::default(),
        &|_| {},
    );
    assert!(matches!(&all.found[0].context[..], [only] if only.name.ends_with("a.yml")));
}

#[test]
fn what_serves_only_a_development_broker_is_not_judged() {
    let worker = "  worker: {image: connect, environment: {CONNECT_BOOTSTRAP_SERVERS: kafka}}";
    let compose = format!("{BROKER}{worker}");
    let image = ["Dockerfile", "ENV KAFKA_CFG_MIN_INSYNC_REPLICAS=1"];
    for (name, judged) in [("compose.dev.yml", 0), ("compose.prod.yml", 3)] {
        let repository = Directory::new("serves", &[[name, &compose], image]).scan();
        assert_eq!(repository.applications.len(), judged);
        assert_eq!(repository.development.len(), 3 - judged);
    }
}

#[test]
fn a_node_that_states_a_default_agrees_with_the_others() {
    for (value, differences) in [(1, 0), (2, 1)] {
        let text =
            format!("broker:\n  replicaCount: 1\n  config: {{min.insync.replicas: {value}}}");
        assert_eq!(parts_of("values.yaml", &text)[0].unread().len(), differences);
    }
}

#[test]
fn the_defaults_of_brokers_are_unknown_without_their_config_map() {
    let brokers = "kind: StatefulSet\nspec:\n  replicas: 3\n  template:\n    spec:\n      \
                   containers: [{name: a, image: kafka}]\n      volumes: [{configMap: {name: a}}]";
    let map = "kind: ConfigMap\napiVersion: v1\nmetadata: {name: a}\ndata:\n  \
               server.properties: |\n    default.replication.factor=2\n";
    let alone = parts_of("a.yml", brokers);
    assert_eq!(values(&alone, "replicas"), ["3"]);
    assert!(alone[0].unread()[0].is_decisive());
    let both = Directory::new("mounted", &[["a.yml", brokers], ["b.yml", map]]);
    assert_eq!(values(&both.parts(Subject::Cluster), "replicas")[0], "2");
}

#[test]
fn source_code_that_cannot_be_read_is_listed() {
    let mut directory = Directory::new("source", &[["large.go", &" ".repeat(MAX_BYTES + 1)]]);
    directory.paths.push(directory.root.join("missing.go"));
    let subjects = Vec::from_iter(directory.scan().applications.iter().map(|file| file.subject));
    assert_eq!(subjects, [Subject::NotRead; 2]);
}

#[test]
fn a_framework_does_not_hide_a_client_in_another_language() {
    let code = "using Confluent.Kafka;\nvar config = new ProducerConfig { Acks = Acks.None };\n\
                var producer = new ProducerBuilder<int, int>(config).Build();";
    let files = [
        ["shop/application.yml", "spring.kafka.producer.acks: all"],
        ["mail/Mail.csproj", "<PackageReference Include=\"Confluent.Kafka\" Version=\"2.3.0\" />"],
        ["mail/Mail.cs", code],
        ["audit/go.mod", "module audit\nrequire github.com/IBM/sarama v1.43.0\n"],
    ];
    let directory = Directory::new("languages", &files);
    assert_eq!(directory.scan().applications.len(), 3);
    assert!(values(&directory.parts(Subject::Application), "acks").contains(&"0".into()));
}

#[test]
fn a_file_with_only_custom_keys_does_not_hide_beans() {
    let code = "import org.apache.kafka.clients.producer.ProducerConfig;\nclass Beans {\n\
                @Bean ProducerFactory<String, String> factory() {\n\
                Map<String, Object> config = new HashMap<>();\n\
                config.put(ProducerConfig.ACKS_CONFIG, \"0\");\n\
                return new DefaultKafkaProducerFactory<>(config);\n}\n}";
    let files = [
        [SPRING, "spring.application.name: shop\nkafka.consumer.maxPollIntervalMs: 9"],
        ["pom.xml", "<artifactId>spring-kafka</artifactId>"],
        ["src/main/java/Beans.java", code],
    ];
    let applications = Directory::new("beans", &files).scan().applications.into_iter();
    let variants = applications.flat_map(|application| application.variants);
    let read = Vec::from_iter(variants.flat_map(|variant| variant.deployment));
    assert_eq!(values(&read, "acks"), ["0"]);
}

#[test]
fn what_may_not_exist_is_not_taken_as_a_fact() {
    let quarkus = "quarkus.application.name=a\nkafka.bootstrap.servers=a";
    assert_eq!(parts_of("application.properties", quarkus)[0].unread()[0].key, "acks");
    let chart = "kind: Kafka\nspec:\n  kafka:\n    replicas: {{ .Values.count }}\n";
    assert!(parts_of("a.yml", chart)[0].unread().iter().any(|key| key.key == "broker.count"));
    let copy = "kind: ConfigMap\napiVersion: v1\ndata:\n  clusterConfigs.json: |\n    \
                {\"min.insync.replicas\": 1}\n";
    assert!(Directory::new("copy", &[["a.yml", copy]]).scan().clusters.is_empty());
}

#[test]
fn dot_net_settings_with_only_names_belong_to_dot_net_code() {
    let map = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\ndata:\n  \
               appsettings.json: |\n    {\"Kafka\": \
               {\"BootstrapServers\": \"a\", \"GroupId\": \"a\"}}\n";
    let dot_net = "using Confluent.Kafka;\n\
                   var c = new ConsumerConfig { EnableAutoCommit = false };\n\
                   new ConsumerBuilder<int, int>(c).Build();";
    let python = "from confluent_kafka import Producer\nProducer({})";
    for (code, applications) in [(["a/A.cs", dot_net], 1), (["a/a.py", python], 2)] {
        let directory = Directory::new("names", &[["deploy/a.yml", map], code]);
        assert_eq!(directory.scan().applications.len(), applications, "{}", code[0]);
    }
}
