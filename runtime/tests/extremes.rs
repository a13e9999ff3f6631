//! Valid requests with extreme names and sizes, and too few file descriptors: no broker stops, and
//! no record is lost.

use std::collections::BTreeMap;
use std::net::TcpStream;
use std::process::{Command, Stdio};

use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use kafka_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::{
    CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest, FindCoordinatorRequest,
    IncrementalAlterConfigsRequest, InitProducerIdRequest, JoinGroupRequest, OffsetCommitRequest,
};
use proptest::prelude::*;
use proptest::sample::select;

use crate::data::{Directory, consumed_from, up};
use crate::protocol::{send_request, send_request_as, text};
use crate::support::{SEEDLOG, TestProcess, free_ports, run_client, start_cluster};

#[derive(Clone, Debug)]
enum Action {
    /// Creates a topic with this many partitions and one setting, and writes to it.
    Create(String, i32, (&'static str, &'static str)),
    AddPartitions(String, i32),
    Delete(String),
    /// Uses a string of this length as group, member, client and transactional ID, and as a value.
    LongStrings(usize),
    Restart {
        is_clean: bool,
    },
}

fn action() -> impl Strategy<Value = Action> {
    let long = [230, 248, 249, 250].map(|length| "t".repeat(length));
    let odd = ["...", "-", "a-0", "a-delete", "format", "checkpoints", "__cluster_metadata"];
    let name = || select([long.to_vec(), odd.map(str::to_owned).to_vec()].concat());
    let count = || select(vec![1, 1, 2, 11, 101, 10_001, i32::MAX]);
    let setting = select(vec![
        ("segment.bytes", "1048576"),
        ("segment.bytes", "2147483647"),
        ("segment.ms", "1"),
        ("segment.ms", "9223372036854775807"),
        ("retention.ms", "9223372036854775807"),
        ("retention.bytes", "9223372036854775807"),
        ("max.message.bytes", "2147483647"),
        ("flush.messages", "1"),
    ]);
    prop_oneof![
        6 => (name(), count(), setting).prop_map(|it| Action::Create(it.0, it.1, it.2)),
        2 => (name(), count()).prop_map(|(name, count)| Action::AddPartitions(name, count)),
        4 => name().prop_map(Action::Delete),
        1 => select(vec![256, 32_767, 32_768, 70_000]).prop_map(Action::LongStrings),
        1 => any::<bool>().prop_map(|is_clean| Action::Restart { is_clean }),
    ]
}

struct Harness {
    data: Directory,
    cluster: TestProcess,
    bootstrap: String,
    /// The records of each topic.
    topics: BTreeMap<String, Vec<String>>,
    written: usize,
}

impl Harness {
    fn start(data: &Directory) -> (TestProcess, String) {
        let settings = [
            "auto.create.topics.enable=false",
            "group.initial.rebalance.delay.ms=0",
            "offsets.topic.num.partitions=1",
            "transaction.state.log.num.partitions=1",
        ];
        let settings = settings.map(|setting| ["--set", setting]).concat();
        up(&data.0, free_ports(2), &[&["--brokers", "2"], &settings[..]].concat())
    }

    fn act(&mut self, action: &Action) {
        match action {
            Action::Create(name, count, (setting, value)) => {
                let config = CreatableTopicConfig::default().with_name(text(setting));
                let topic = CreatableTopic::default()
                    .with_name(text(name).into())
                    .with_num_partitions(*count)
                    .with_replication_factor(2)
                    .with_configs(vec![config.with_value(Some(text(value)))]);
                let request = CreateTopicsRequest::default().with_topics(vec![topic]);
                if send_request(&self.bootstrap, 7, &request).topics[0].error_code == 0 {
                    assert!(self.topics.insert(name.clone(), Vec::new()).is_none());
                }
                self.write(name);
            }
            Action::AddPartitions(name, count) => {
                let topic = CreatePartitionsTopic::default().with_name(text(name).into());
                let topic = topic.with_count(*count).with_assignments(None);
                // Up to 10,000 further partitions are valid, but would make the test slow.
                let request =
                    CreatePartitionsRequest::default().with_validate_only(*count == 10_001);
                send_request(&self.bootstrap, 3, &request.with_topics(vec![topic]));
                self.write(name);
            }
            Action::Delete(name) => {
                let request =
                    DeleteTopicsRequest::default().with_topic_names(vec![text(name).into()]);
                let error = send_request(&self.bootstrap, 5, &request.with_timeout_ms(20_000))
                    .responses[0]
                    .error_code;
                assert_eq!(error == 0, self.topics.remove(name).is_some(), "{error}");
            }
            Action::LongStrings(length) => self.send_long_strings(&"s".repeat(*length)),
            Action::Restart { is_clean } => {
                self.cluster.assert_serving(2);
                if *is_clean {
                    self.cluster.quit();
                } else {
                    self.cluster.kill();
                }
                (self.cluster, self.bootstrap) = Harness::start(&self.data);
            }
        }
    }

    fn write(&mut self, topic: &str) {
        let Some(records) = self.topics.get_mut(topic) else { return };
        self.written += 1;
        records.push(format!("{:04}", self.written));
        let line = format!("produce --topic={topic}");
        run_client(&self.bootstrap, &line, &format!("{:04}\n", self.written));
    }

    /// A broker may reject these requests or close their connections.
    fn send_long_strings(&self, long: &str) {
        let client = &long[..long.len().min(32_767)];
        let partitions =
            vec![OffsetCommitRequestPartition::default().with_committed_metadata(Some(text("m")))];
        let topics = self.topics.keys().map(|name| {
            OffsetCommitRequestTopic::default()
                .with_name(text(name).into())
                .with_partitions(partitions.clone())
        });
        let commit = OffsetCommitRequest::default()
            .with_group_id(text(long).into())
            .with_topics(topics.collect());
        let join = JoinGroupRequest::default()
            .with_group_id(text(&long[1..]).into())
            .with_session_timeout_ms(6_000)
            .with_group_instance_id(Some(text(long)))
            .with_protocol_type(text(long))
            .with_protocols(vec![JoinGroupRequestProtocol::default().with_name(text(long))]);
        let init = InitProducerIdRequest::default().with_transactional_id(Some(text(long).into()));
        let init = init.with_transaction_timeout_ms(1_000);
        let config = AlterableConfig::default().with_name(text("consumer.session.timeout.ms"));
        let group =
            AlterConfigsResource::default().with_resource_type(32).with_resource_name(text(long));
        let group = group.with_configs(vec![config.with_value(Some(text("50000")))]);
        send_request_as(
            &self.bootstrap,
            client,
            1,
            &IncrementalAlterConfigsRequest::default().with_resources(vec![group]),
        );
        for kind in [0, 1] {
            let find = FindCoordinatorRequest::default().with_key(text("any")).with_key_type(kind);
            while send_request(&self.bootstrap, 3, &find).error_code != 0 {
                std::thread::sleep(std::time::Duration::from_millis(50));
            }
        }
        for broker in self.bootstrap.split(',') {
            send_request_as(broker, client, 8, &commit);
            send_request_as(broker, client, 9, &join);
            send_request_as(broker, client, 4, &init);
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { max_shrink_iters: 20, ..ProptestConfig::with_cases(4) })]

    #[test]
    fn extreme_admin_requests_stop_no_broker_and_lose_nothing(
        actions in prop::collection::vec(action(), 30),
        is_clean: bool,
    ) {
        let data = Directory::new("extremes");
        let (cluster, bootstrap) = Harness::start(&data);
        let mut harness = Harness { data, cluster, bootstrap, topics: BTreeMap::new(), written: 0 };
        actions.iter().for_each(|action| harness.act(action));
        harness.act(&Action::Restart { is_clean });
        for (topic, records) in &harness.topics {
            let mut kept = consumed_from(&harness.bootstrap, topic, records.len());
            kept.sort_unstable();
            prop_assert_eq!(&kept, records, "{}", topic);
        }
        harness.cluster.assert_serving(2);
    }
}

#[test]
fn one_request_creates_at_most_10000_partitions() {
    let data = Directory::new("many");
    let (_cluster, bootstrap) = up(&data.0, free_ports(1), &["--brokers", "1"]);
    let topic = CreatableTopic::default().with_num_partitions(10_000).with_replication_factor(1);
    let topics = (0..999).map(|number| topic.clone().with_name(text(&number.to_string()).into()));
    let response =
        send_request(&bootstrap, 7, &CreateTopicsRequest::default().with_topics(topics.collect()));
    assert!(response.topics.iter().all(|topic| topic.error_code == 44), "POLICY_VIOLATION");
}

#[test]
fn more_segments_and_connections_than_descriptors_stop_no_broker() {
    let data = Directory::new("descriptors");
    let port = free_ports(3).to_string();
    let start = || {
        let mut command = Command::new("sh");
        command.args(["-c", "ulimit -n 200 && exec \"$0\" \"$@\"", SEEDLOG, "up", "--port", &port]);
        start_cluster(command.arg("--data").arg(&data.0).stderr(Stdio::piped()))
    };
    let (mut cluster, bootstrap) = start();
    run_client(&bootstrap, "topic create wide --partitions 300", "");
    let args = ["produce", "--topic", "wide", "--json", "--bootstrap", &bootstrap];
    let mut producer = TestProcess::start(Command::new(SEEDLOG).args(args));
    let mut send = |partitions: std::ops::Range<i32>| {
        partitions
            .for_each(|it| producer.send_line(&format!(r#"{{"partition": {it}, "value": "x"}}"#)));
    };
    send(0..30);
    assert_eq!(consumed_from(&bootstrap, "wide", 30).len(), 30);
    let first = bootstrap.split(',').next().expect("an address");
    let idle: Vec<TcpStream> = (0..250).filter_map(|_| TcpStream::connect(first).ok()).collect();
    send(30..300);
    assert!(producer.close().success());
    cluster.assert_serving(3);
    drop(idle);
    cluster.send_line("quit");
    let log = cluster.read_stderr();
    assert!(log.contains("limit of 200 open files; raise it with `ulimit -n`"), "{log}");
    let (_cluster, bootstrap) = start();
    assert_eq!(consumed_from(&bootstrap, "wide", 300).len(), 300);
}
