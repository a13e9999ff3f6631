//! Drives a session as a client would, in simulated time.

use seedlog::error::ErrorCode;
use seedlog::ids::{NodeId, TopicRef};
use seedlog::message::metadata::MetadataRequest;
use seedlog::message::produce::{Acks, ProducePartition, ProduceRequest};
use seedlog::message::transaction::TransactionVersion;
use seedlog::message::{Records, Request, Response};
use seedlog::record::Builder;
use seedlog_run::run::Verdict;
use seedlog_wire as wire;

use super::*;

/// A date long after the one on which simulated worlds start.
const NOW: Timestamp = Timestamp(1_900_000_000_000);
/// The newest version of Produce that names its topics.
const VERSION: i16 = 12;
/// An ApiVersions response that offers Produce and Metadata up to that version.
const VERSIONS: &[u8] = &[0, 0, 0, 0, 0, 0, 0, 0, 0, 2, 0, 0, 0, 0, 0, 12, 0, 3, 0, 0, 0, 12];

struct Client {
    session: Session,
    now: Instant,
    conn: u32,
    /// The requests without a response.
    pending: Vec<Request>,
}

/// What a client gets for a write: the offset or error of each partition, or a closed connection.
#[derive(Debug, PartialEq)]
enum WriteResult {
    Results(Vec<Result<i64, ErrorCode>>),
    Closed,
}

fn written(offset: i64) -> WriteResult {
    WriteResult::Results(vec![Ok(offset)])
}

impl Client {
    /// Boots a cluster in which b1 leads both partitions of `orders`, and connects to b1.
    fn new(overrides: &[&str]) -> Client {
        let overrides = overrides.iter().map(ToString::to_string).collect();
        let mut setup = Setup { overrides, ..Setup::default() };
        setup.add_topic("orders", 2).expect("a valid topic");
        let session = Session::boot(&setup, NOW, false).expect("the cluster boots");
        let mut client = Client { now: session.run.world.now(), session, conn: 0, pending: vec![] };
        for partition in ["orders-0", "orders-1"] {
            client.command(&format!("reassign {partition} to [b1, b2, b3]"));
            client.command(&format!("elect {partition}"));
        }
        client.connect();
        client
    }

    fn connect(&mut self) {
        self.conn += 1;
        self.pending = Vec::new();
        self.session.input(self.now, Input::Open { conn: self.conn, broker: 1, client: None });
    }

    fn send(&mut self, acks: Acks, values: &[&str]) {
        let partitions = (0..).zip(values).map(|(partition, value)| {
            let mut batch = Builder::new();
            batch.append(NOW, None, Some(value.as_bytes()));
            let topic = TopicRef::Name("orders".into());
            ProducePartition { topic, partition, records: Records::Inline(vec![batch.build()]) }
        });
        self.send_request(Request::Produce(ProduceRequest {
            transactional_id: None,
            version: TransactionVersion::V2,
            acks,
            timeout: Duration::from_secs(30),
            partitions: partitions.collect(),
            client_id: None,
        }));
    }

    fn send_request(&mut self, request: Request) {
        let versions = wire::decode_versions_response(Bytes::from_static(VERSIONS), false);
        let versions = versions.expect("it decodes");
        let (frame, _) = wire::encode_request(&versions, 7, "app", &request).expect("it encodes");
        self.pending.push(request);
        self.session.input(self.now, Input::Frame { conn: self.conn, frame: frame.slice(4..) });
    }

    fn wait(&mut self, millis: u64) -> Vec<WriteResult> {
        self.now += Duration::from_millis(millis);
        self.session.advance(self.now, &mut |_| {});
        let seen = self.session.take_outputs().into_iter().filter_map(|output| match output {
            Output::Reply { bytes, .. } => {
                let decoded =
                    wire::decode_response(&self.pending.remove(0), VERSION, bytes.slice(4..));
                let Ok(Response::Produce(response)) = decoded else { panic!("{decoded:?}") };
                let each = response.partitions.iter();
                let each =
                    each.map(|it| it.error.is_ok().then_some(it.base_offset.0).ok_or(it.error));
                Some(WriteResult::Results(each.collect()))
            }
            Output::Close { .. } => Some(WriteResult::Closed),
            Output::Done { result, .. } => result.map(|_| None).expect("the command succeeds"),
            Output::Notice(_) | Output::Observed(..) => None,
        });
        seen.collect()
    }

    fn write(&mut self, values: &[&str]) -> Vec<WriteResult> {
        self.send(Acks::All, values);
        self.wait(1_500)
    }

    fn command(&mut self, text: &str) -> Vec<WriteResult> {
        self.session.input(self.now, Input::Command { id: 1, text: text.into() });
        self.wait(1_500)
    }

    fn is_true(&self, condition: &str) -> bool {
        self.session.is_true(&self.session.parse_condition(condition).expect("a valid condition"))
    }

    fn total(&mut self, key: &str) -> serde_json::Value {
        self.session.report("").json["totals"][key].take()
    }
}

#[test]
fn a_held_request_stops_later_ones_until_it_is_released() {
    let mut client = Client::new(&[]);
    client.command("on Produce value=b name=slow hold");
    let seen = ["a", "b", "c"].map(|value| client.write(&[value]));
    assert_eq!(seen, [vec![written(0)], vec![], vec![]]);
    assert!(client.is_true("held(slow) == 1") && client.is_true("leo(orders-0, b1) == 1"));
    assert!(client.is_true("fired(slow) == 1") && client.is_true("acked(client(app)) == 1"));
    assert_eq!(client.command("release slow"), [written(1), written(2)]);
}

#[test]
fn a_throttled_write_succeeds_and_the_next_request_waits() {
    let mut client = Client::new(&[]);
    client.command("on Produce throttle 4s");
    assert_eq!([client.write(&["a"]), client.write(&["b"])], [vec![written(0)], vec![]]);
    assert!(client.is_true("leo(orders-0, b1) == 1"));
    assert_eq!(client.wait(1_500), [written(1)]);
}

#[test]
fn a_stranded_leader_acknowledges_a_write_that_is_then_lost() {
    let mut client = Client::new(&[]);
    client.command(&Control::StrandBroker(1).to_string());
    client.wait(5_000);
    assert!(client.is_true("leader(orders-0) != b1"));
    client.send(Acks::Leader, &["a"]);
    assert_eq!(client.wait(100), [written(0)]);
    client.command(&Control::ReconnectBroker(1).to_string());
    client.wait(10_000);
    assert!(client.is_true("leo(orders-0, b1) == 0"));
}

#[test]
fn a_delayed_request_arrives_after_its_client_has_left() {
    let mut client = Client::new(&[]);
    client.command("on Produce delay 5s");
    assert_eq!(client.write(&["a"]), []);
    client.session.input(client.now, Input::Close { conn: client.conn });
    assert!(client.is_true("leo(orders-0, b1) == 0"));
    client.wait(5_000);
    assert!(client.is_true("leo(orders-0, b1) == 1"));
}

#[test]
fn only_a_request_that_took_effect_makes_its_retry_a_duplicate() {
    for (side, copies) in [("request", 0), ("response", 1)] {
        let mut client = Client::new(&["claims.duplicated=0"]);
        client.command(&format!("on Produce {side} drop"));
        assert_eq!(client.write(&["a"]), []);
        assert_eq!(client.wait(40_000), [WriteResult::Closed]);
        client.connect();
        assert_eq!(client.write(&["a"]), [written(copies)]);
        // An application may send the same value again on purpose.
        assert_eq!(client.write(&["a"]), [written(copies + 1)]);
        assert_eq!(client.total("duplicated"), copies);
        assert_eq!(client.session.report("").report.verdict == Verdict::Violated, copies == 1);
    }
}

#[test]
fn an_error_rejects_only_the_matching_partition() {
    let mut client = Client::new(&[]);
    client.command("on Produce partition=1 error NOT_ENOUGH_REPLICAS");
    let rejected = WriteResult::Results(vec![Ok(0), Err(ErrorCode::NotEnoughReplicas)]);
    assert_eq!(client.write(&["a", "b"]), [rejected]);
    assert_eq!(client.write(&["c", "b"]), [WriteResult::Results(vec![Ok(1), Ok(0)])]);
    assert_eq!((client.total("acknowledged"), client.total("duplicated")), (3.into(), 0.into()));
}

#[test]
fn a_topic_without_leaders_still_lists_its_partitions() {
    let mut client = Client::new(&[]);
    client.command("on Metadata error LEADER_NOT_AVAILABLE");
    let topics = Some(vec![TopicRef::Name("orders".into()), TopicRef::Name("new".into())]);
    let request = Request::Metadata(MetadataRequest { topics, allow_auto_topic_creation: true });
    client.send_request(request.clone());
    client.session.advance(client.now + Duration::from_secs(1), &mut |_| {});
    let reply = client.session.take_outputs().into_iter().find_map(|output| {
        let Output::Reply { bytes, .. } = output else { return None };
        wire::decode_response(&request, VERSION, bytes.slice(4..)).ok()
    });
    let Some(Response::Metadata(metadata)) = reply else { panic!("{reply:?}") };
    let [orders, new] = &metadata.topics[..] else { panic!("{metadata:?}") };
    assert_eq!(orders.error, ErrorCode::None);
    assert_eq!(orders.partitions.len(), 2);
    for partition in &orders.partitions {
        assert_eq!(partition.error, ErrorCode::LeaderNotAvailable);
        assert_eq!(partition.leader, NodeId::NONE);
    }
    assert_eq!(new.error, ErrorCode::LeaderNotAvailable);
}

#[test]
fn network_faults_apply_to_an_external_client() {
    let mut client = Client::new(&[]);
    client.command("lag client(app) -> b1 by 2s");
    assert_eq!(client.write(&["a"]), []);
    assert_eq!(client.wait(5_000), [written(0)]);
    assert_eq!(client.command("reset client(app)"), [WriteResult::Closed]);
}

#[test]
fn a_write_that_only_a_crashed_leader_had_is_reported_as_lost() {
    let mut client = Client::new(&[]);
    client.command("cut b1 <-> [b2, b3]");
    client.send(Acks::Leader, &["a"]);
    assert_eq!(client.wait(100), [written(0)]);
    client.command("crash b1");
    // The record may still come back while the partition has no other leader.
    assert_eq!(client.total("lost"), 0);
    client.wait(10_000);
    assert_eq!(client.total("lost"), 1);
    assert_eq!(client.session.report("").report.statements[0].cause, "acks-1");
}

#[test]
fn the_checkers_find_a_bug_of_the_brokers() {
    for (defects, verdict) in [("none", Verdict::Held), ("hw-optimistic-shrink", Verdict::Violated)]
    {
        let lag = "broker.replica.lag.time.max.ms=2000";
        let mut client = Client::new(&[&format!("defects={defects}"), lag]);
        client.command("cut b1 <-> servers except b1");
        client.write(&["a"]);
        client.wait(10_000);
        assert_eq!(client.session.report("").report.verdict, verdict);
    }
}

#[test]
fn a_rule_that_never_fires_makes_the_verdict_undecided() {
    let mut client = Client::new(&[]);
    client.command("on Produce nth=2 close");
    client.write(&["a"]);
    let report = client.session.report("").report;
    assert_eq!(report.verdict, Verdict::Undecided);
    assert!(report.why.contains("1 of the required 2 messages matched"), "{}", report.why);
    client.command("remove rule-1");
    assert_eq!(client.session.report("").report.verdict, Verdict::Held);
}

#[test]
fn every_copy_of_a_retried_record_counts() {
    let mut client = Client::new(&[]);
    client.command("on Produce response times=3 error REQUEST_TIMED_OUT");
    (0..3).for_each(|_| drop(client.write(&["a"])));
    assert_eq!(client.total("duplicated"), 2);
    assert_eq!(client.write(&["a"]), [written(3)]);
    client.command("on Produce response error REQUEST_TIMED_OUT");
    (0..2).for_each(|_| drop(client.write(&["a"])));
    assert_eq!(client.total("duplicated"), 4);
}

#[test]
fn an_equal_record_at_the_same_offset_does_not_hide_a_loss() {
    let mut client = Client::new(&[]);
    client.command("unclean-election");
    client.send(Acks::Leader, &["a"]);
    assert_eq!(client.wait(30_000)[0], written(0));
    client.command("elect orders-0");
    client.connect();
    assert_eq!(client.write(&["a"]), [written(0)]);
    assert_eq!(client.total("lost"), 1);
}

#[test]
fn a_lasting_fault_cannot_overlap_itself() {
    let mut client = Client::new(&[]);
    client.command("slow-broker broker=1");
    client.session.input(client.now, Input::Command { id: 2, text: "slow-broker broker=1".into() });
    let result = Err("slow-broker on b1 is still in effect; remove it first".into());
    assert_eq!(client.session.take_outputs(), [Output::Done { id: 2, result }]);
}
