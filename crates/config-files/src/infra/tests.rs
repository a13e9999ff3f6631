use crate::{ConfigFile, ContentKind, Edit, Error, Input, Options, Scope, Value};

const MIN_ISR: &str = "min.insync.replicas";

/// Reads files, each a name and a text. One whose name starts with `+` can only be loaded.
fn read(files: &[[&str; 2]]) -> Result<Vec<ConfigFile>, Error> {
    let input = |[name, text]: &[&str; 2]| crate::tests::input(name, text.as_bytes());
    let inputs: Vec<Input> = files.iter().filter(|it| !it[0].starts_with('+')).map(input).collect();
    let options =
        Options { variables: [("GIVEN".into(), "5".into())].into(), ..Options::default() };
    let load = |name: &str| Ok(files.iter().find(|it| it[0][1..] == *name).map(|it| it[1].into()));
    crate::read(&inputs, &options, &load)
}

fn first(name: &str, text: &str) -> ConfigFile {
    read(&[[name, text]]).expect("a valid file").remove(0)
}

fn facts(file: &ConfigFile) -> Vec<String> {
    let mut facts = Vec::from_iter(file.part.clone());
    for it in &file.entries {
        let value = if let Value::Text(text) = &it.value { text } else { "?" };
        facts.push(format!("{}={value}", it.name));
    }
    facts.extend(file.topics.iter().map(|it| format!("{}*{}", it.name, it.replicas.unwrap_or(0))));
    if let Some(it) = &file.brokers {
        facts.push(format!("brokers={}", it.count.unwrap_or(0)));
        facts.extend(it.ephemeral.iter().map(|_| "!ephemeral".to_owned()));
    }
    facts.extend(file.notes.iter().filter_map(|it| Some(format!("!{}", it.unread.as_ref()?))));
    facts
}

/// Checks comma-separated facts. Those that start with `!` must all be listed.
#[track_caller]
fn check(files: &[[&str; 2]], expected: &str) {
    let facts: Vec<String> = read(files).expect("valid files").iter().flat_map(facts).collect();
    let expected: Vec<String> = expected.split(", ").map(str::to_owned).collect();
    assert!(expected.iter().all(|it| facts.contains(it)), "{expected:?}: {facts:?}");
    assert!(facts.iter().all(|it| !it.starts_with('!') || expected.contains(it)), "{facts:?}");
}

/// Applies an edit. An addition goes under each line that starts with the last key of its path.
fn apply(text: &str, edit: &Edit) -> String {
    let mut lines: Vec<String> = text.lines().map(str::to_owned).collect();
    let indented = |line: &str| " ".repeat(line.len() - line.trim_start().len()) + &edit.text;
    let parent = edit.under.as_ref().and_then(|it| it.rsplit('.').next());
    for index in (0..lines.len()).rev() {
        if edit.line == u32::try_from(index + 1).ok() {
            lines[index] = indented(&lines[index]);
        } else if parent == lines[index].trim().split([' ', ':']).next() {
            let next = lines[index + 1..].iter().find(|it| !it.is_empty()).expect("a child");
            lines.insert(index + 1, indented(next));
        }
    }
    lines.extend((edit.line.is_none() && parent.is_none()).then(|| edit.text.clone()));
    lines.join("\n") + "\n"
}

const COMPOSE: &str = "x-common: &common
  KAFKA_MIN_INSYNC_REPLICAS: ${ISR:-2}
services:
  a:
    image: apache/kafka:4.0.0
    environment:
      <<: *common
      KAFKA_NODE_ID: 1
  b:
    image: apache/kafka:4.0.0
    environment:
      <<: *common
      KAFKA_NODE_ID: 2
  controller:
    image: apache/kafka:4.0.0
    environment:
      KAFKA_PROCESS_ROLES: controller
  ui:
    image: provectuslabs/kafka-ui
  init:
    image: apache/kafka:4.0.0
    command: kafka-topics.sh --create --topic orders --replication-factor=2 --config flush.ms=9
";
const BITNAMI: &str = "services:
  kafka:
    image: bitnami/kafka
    environment:
      - KAFKA_CFG_MIN_INSYNC_REPLICAS=2
";
const KUBERNETES: &str = "apiVersion: apps/v1
kind: StatefulSet
metadata: {name: kafka}
spec:
  replicas: 3
  template:
    spec:
      volumes: [{name: data, hostPath: {path: /a}}]
      containers:
      - name: kafka
        image: confluentinc/cp-kafka
        volumeMounts: [{name: data, mountPath: /var/lib/kafka}]
        envFrom: [{configMapRef: {name: common}}]
        env:
        - name: KAFKA_MIN_INSYNC_REPLICAS
          value: $(ISR)
---
apiVersion: v1
kind: ConfigMap
metadata: {name: common}
data:
  ISR: '2'
";
const HELM: &str = "kafka:
  controller:
    persistence:
      enabled: true
  extraConfig: |

    min.insync.replicas=2
  provisioning:
    enabled: true
    topics:
    - name: orders
      replicationFactor: 2
    - name: audit
";
const OLD_HELM: &str = "replicaCount: 3
defaultReplicationFactor: 2
extraEnvVars:
- name: KAFKA_CFG_MIN_INSYNC_REPLICAS
  value: '2'
";
const STRIMZI: &str = "kind: Kafka
metadata: {name: a}
spec:
  kafka:
    config:
      min.insync.replicas: 2
";
const POOL: &str = "kind: KafkaNodePool
metadata: {name: pool, labels: {strimzi.io/cluster: a}}
spec:
  replicas: 3
  roles: [broker, controller]
  storage:
    type: jbod
    volumes:
    - id: 0
      type: ephemeral
";
const MSK: &str = r#"variable "isr" { default = 2 }
resource "aws_msk_configuration" "a" {
  server_properties = <<-END
    min.insync.replicas = ${var.isr}
  END
}
resource "aws_msk_cluster" "a" {
  number_of_broker_nodes = 4
  configuration_info { arn = aws_msk_configuration.a.arn }
}
"#;
const TOPICS: &str = r#"locals { topics = { orders = { replicas = 2 }, audit = {} } }
resource "kafka_topic" "all" {
  for_each = local.topics
  name = each.key
  replication_factor = lookup(each.value, "replicas", var.GIVEN)
  config = {
    "min.insync.replicas" = "2"
  }
}
"#;
const SAMPLES: [[&str; 2]; 10] = [
    ["compose.yml", COMPOSE],
    ["compose.yml", BITNAMI],
    [".env", "export KAFKA_MIN_INSYNC_REPLICAS=\"2\" # two\n"],
    ["a.yml", KUBERNETES],
    ["values.yaml", HELM],
    ["values.yaml", OLD_HELM],
    ["values.yaml", "overrideConfiguration:\n  min.insync.replicas: 2\n"],
    ["a.yml", STRIMZI],
    ["a.tf", MSK],
    ["a.tf", TOPICS],
];

#[test]
fn compose_services_form_a_cluster() {
    let name = "compose.yml";
    check(&[[name, COMPOSE]], "brokers=2, min.insync.replicas=2, orders*2, flush.ms=9");
    check(&[[name, COMPOSE], ["+.env", "ISR=$GIVEN"]], "min.insync.replicas=5");
    for [from, to, expected] in [
        [":-2", "", "min.insync.replicas=?"],
        ["NODE_ID: 2", "MIN_INSYNC_REPLICAS: 1", "!min.insync.replicas"],
        ["NODE_ID: ", "ZOOKEEPER_CONNECT: z", "cluster a, cluster b, brokers=1"],
        ["  b:\n", "  b:\n    profiles: [large]\n", "brokers=1"],
        ["  b:\n", "  b:\n    env_file: missing\n", "!env_file"],
        ["orders", "$$topic", "!topic"],
        ["--create", "--alter", "!command"],
        ["kafka-topics.sh", "/init.sh", "!init.sh"],
    ] {
        check(&[[name, &COMPOSE.replace(from, to)]], expected);
    }
}

#[test]
fn compose_layers_have_their_order() {
    let variable = "KAFKA_CFG_MIN_INSYNC_REPLICAS=1";
    let file = format!("{variable}\nKAFKA_NUM_PARTITIONS=4");
    let text = format!("{BITNAMI}    env_file: a.env\n  other:\n    extends: kafka");
    let expected = "brokers=2, min.insync.replicas=2, num.partitions=4";
    check(&[["compose.yml", &text], ["+a.env", &file]], expected);
    let overlay = format!("services:\n  kafka:\n    environment: [{variable}]");
    for name in ["+compose.override.yml", "compose.prod.yml"] {
        check(&[[name, &overlay], ["compose.yml", BITNAMI]], "min.insync.replicas=1");
    }
}

#[test]
fn variables_depend_on_the_image() {
    let plain = BITNAMI.replace("CFG_", "");
    check(&[["a.yml", &plain]], "!KAFKA_MIN_INSYNC_REPLICAS, offsets.topic.replication.factor=1");
    let text =
        plain.replace("bitnami", "wurstmeister") + "      - KAFKA_CREATE_TOPICS=a:4:1:compact";
    check(&[["a.yml", &text]], "a*1, cleanup.policy=compact");
    assert_eq!(first("a.yml", &text).edit_replicas("a", 3).text, "a:4:3:compact");
    let text = format!("{BITNAMI}    volumes: [./config:/bitnami/kafka/config]");
    let mounted = ["+config/server.properties", "min.insync.replicas=1"];
    check(&[["a.yml", &text], mounted], "min.insync.replicas=1, !KAFKA_CFG_MIN_INSYNC_REPLICAS");
}

#[test]
fn kubernetes_brokers_need_a_persistent_data_directory() {
    check(&[["a.yml", KUBERNETES]], "brokers=3, min.insync.replicas=2");
    for [from, to, expected] in [
        ["hostPath", "emptyDir", "!ephemeral"],
        ["/var/lib/kafka", "/data", "!ephemeral"],
        ["kind: ConfigMap", "kind: Other", "!envFrom, min.insync.replicas=?"],
        ["replicas: 3", "replicas: {{ .Values.count }}", "!replicas"],
    ] {
        check(&[["a.yml", &KUBERNETES.replace(from, to)]], expected);
    }
}

#[test]
fn helm_values_have_the_defaults_of_their_layout() {
    let name = "values.yaml";
    check(&[[name, HELM]], "brokers=3, orders*2, audit*1");
    check(&[[name, OLD_HELM]], "default.replication.factor=2, offsets.topic.replication.factor=1");
    let overlay = "kafka:\n  controller:\n    persistence: {enabled: false}";
    check(&[["values-dev.yaml", overlay], [name, HELM]], "!ephemeral, orders*2");
    for [more, expected] in [
        ["  broker: {replicaCount: 2}", "brokers=5"],
        ["  defaultReplicationFactor: 3", "!defaultReplicationFactor"],
        ["  metrics:\n    rules: |\n      {{ .Values.rules }}", "brokers=3"],
        ["  broker:\n    extraConfig: |\n      {{ .Values.more }}", "!"],
        ["  existingConfigmap: a", "!kafka.existingConfigmap"],
        ["app:\n  kafka: {acks: 0}", "!app.kafka.acks"],
    ] {
        check(&[[name, &format!("{HELM}{more}")]], expected);
    }
}

#[test]
fn strimzi_pools_belong_to_their_cluster() {
    check(&[["a.yml", STRIMZI]], "!KafkaNodePool");
    check(&[["b.yml", POOL], ["a.yml", STRIMZI]], "brokers=3, !ephemeral");
    let edit = first("a.yml", POOL).brokers.and_then(|it| it.ephemeral).expect("an edit");
    check(&[["a.yml", &apply(POOL, &edit)]], "brokers=3");
    check(&[["a.yml", &format!("{POOL}    - type: persistent-claim")]], "!storage");
    let other = STRIMZI.replace("name: a", "name: b") + "    replicas: 1\n";
    let text = [STRIMZI, POOL, &other, "kind: KafkaConnect\nspec: {}"].join("---\n");
    check(&[["a.yml", &text]], "cluster a, cluster b, brokers=1, !ephemeral, !KafkaConnect");
}

#[test]
fn terraform_is_evaluated_or_unread() {
    let defaults = "brokers=4, default.replication.factor=2, unclean.leader.election.enable=true";
    check(&[["a.tf", MSK]], defaults);
    check(&[["a.tf", MSK], ["+terraform.tfvars", "isr = 1"]], "min.insync.replicas=1");
    check(&[["a.tf", &MSK.replace("var.isr", "var.isr - 1")]], "min.insync.replicas=?");
    check(&[["a.tf", &MSK.replace(".a.arn", ".b.arn")]], "!configuration_info");
    check(&[["a.tf", TOPICS]], "orders*2, audit*5");
    check(&[["a.tf", &TOPICS.replace("GIVEN", "other")]], "!replication_factor");
    check(&[["a.tf", &TOPICS.replace("local.topics", "file(\"a\")")]], "!for_each");
    let cloud = r#"resource "confluent_kafka_topic" "a" { topic_name = "a" }"#;
    check(&[["a.tf", cloud]], "a*3, min.insync.replicas=2");
}

#[test]
fn edits_give_their_value() {
    for [name, text] in SAMPLES {
        let file = first(name, text);
        let scope = if text == TOPICS { Scope::Topic("orders".into()) } else { Scope::Broker };
        for [key, value] in [[MIN_ISR, "3"], ["unclean.leader.election.enable", "false"]] {
            let edit = file.edit(&scope, key, value);
            assert_eq!(edit.line.is_some(), key == MIN_ISR, "{edit:?}");
            let edited = apply(text, &edit);
            let unread = if text == STRIMZI { ", !KafkaNodePool" } else { "" };
            check(&[[name, &edited]], &format!("{key}={value}{unread}"));
        }
        if [HELM, TOPICS].contains(&text) {
            check(&[[name, &apply(text, &file.edit_replicas("orders", 3))]], "orders*3");
        }
    }
}

#[test]
fn a_survey_names_the_parts_to_read() {
    let text = format!("{BITNAMI}  app:\n    build: app\n    environment: [KAFKA_ACKS=0]");
    let contents = crate::survey("a.yml", text.as_bytes()).expect("a valid file");
    assert_eq!(contents.len(), 2);
    for content in contents {
        let parts = Some(Vec::from_iter(content.part));
        let input = Input { name: "a.yml".into(), bytes: text.as_bytes().into(), parts };
        let files = crate::read(&[input], &Options::default(), &|_| Ok(None)).expect("a part");
        assert_eq!(files.len(), 1);
        assert_eq!(files[0].brokers.is_some(), content.kind == ContentKind::Cluster);
    }
}

#[test]
fn secrets_are_not_returned() {
    for [name, text] in [
        ["a.yml", &COMPOSE.replace("ISR:-2", "PASSWORD:-hunter2")],
        ["a.yml", &COMPOSE.replace("flush.ms=9", "ssl.key.password=hunter2")],
        ["a.yml", &KUBERNETES.replace("ISR", "TOKEN").replace("'2'", "hunter2")],
        ["a.tf", &MSK.replace("default = 2", "\ndefault = \"hunter2\"\nsensitive = true\n")],
        ["a.tf", &format!("{MSK}password = \"hunter2")],
        [".env", "KAFKA_NODE_ID=1\nKAFKA_SSL_KEY='a\nKAFKA_B=hunter2'"],
    ] {
        assert!(!format!("{:?}", read(&[[name, text]])).contains("hunter2"), "{text}");
    }
}

#[test]
fn deep_and_growing_input_is_refused() {
    for [name, text, cause] in [
        ["a.tf", &format!("{MSK}a = {}", "[".repeat(9999)), "deeply"],
        ["a.tf", &format!("{MSK}a = {}", "\"${".repeat(9999)), "deeply"],
        ["a.tf", &format!("{MSK}a = {}", "f({a=".repeat(9999)), "deeply"],
        ["a.tf", &TOPICS.replace("{}", "local.topics"), "itself"],
        ["a.yml", &format!("{BITNAMI}    extends: {{file: a.yml, service: kafka}}"), "itself"],
        [".env", &format!("A=a\n{}", "A=$A$A\n".repeat(99)), "too large"],
    ] {
        let error = read(&[[name, text]]).expect_err(cause);
        assert!(error.message.contains(cause), "{error:?}");
    }
}

#[test]
fn damaged_files_do_not_panic() {
    for [name, text] in SAMPLES {
        for at in (0..text.len()).step_by(3) {
            let damage = ["é", "${", "\"", "\n", ":"][at % 5];
            drop(read(&[[name, &[&text[..at], damage, &text[at + 1..]].concat()]]));
        }
    }
}
