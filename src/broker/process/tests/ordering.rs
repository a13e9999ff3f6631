//! Tests that the requests on one connection complete in order, regardless of what each waits for.

use alloc::collections::VecDeque;

use proptest::prelude::*;

use super::rig::*;
use super::*;
use crate::message::transaction::{AddPartitionsToTxnResponse, AddedTransaction};

#[derive(Clone, Copy, Debug)]
enum ClientRequest {
    Produce(Acks),
    /// A transactional produce, which waits for the coordinator and then for the follower.
    InTransaction,
    /// A fetch that waits for more bytes than are available.
    Fetch,
    Metadata,
}

fn any_request() -> impl Strategy<Value = ClientRequest> {
    prop_oneof![
        Just(ClientRequest::Produce(Acks::None)),
        Just(ClientRequest::Produce(Acks::Leader)),
        Just(ClientRequest::Produce(Acks::All)),
        Just(ClientRequest::InTransaction),
        Just(ClientRequest::InTransaction),
        Just(ClientRequest::Fetch),
        Just(ClientRequest::Metadata),
    ]
}

/// An event in the broker's environment.
#[derive(Clone, Copy, Debug)]
enum Action {
    ClientSends,
    PeerResponds,
    FollowerFetches,
    TimePasses,
}

fn turn() -> impl Strategy<Value = Action> {
    prop_oneof![
        3 => Just(Action::ClientSends),
        1 => Just(Action::PeerResponds),
        1 => Just(Action::FollowerFetches),
        1 => Just(Action::TimePasses),
    ]
}

struct Harness {
    broker: Broker,
    now: Now,
    /// In-flight inputs from broker 2, the transaction coordinator.
    peer_inputs: VecDeque<Input>,
    /// The error code that the coordinator returns for AddPartitionsToTxn.
    verdict: ErrorCode,
    sequence: i32,
    /// The number of the follower's latest connection.
    others: u32,
    /// The appended batches, in order.
    appended: Vec<Bytes>,
    done: Vec<u32>,
}

impl Harness {
    fn new() -> Self {
        let mut image = image_with(1, 0, BOTH);
        let mut coordinators = image_with(2, 0, BOTH).topics[&TOPIC].clone();
        coordinators.name = "__transaction_state".into();
        image.names.insert(coordinators.name.clone(), Uuid([8; 4]));
        image.topics.insert(Uuid([8; 4]), coordinators);
        Harness {
            broker: broker(image),
            now: now(),
            peer_inputs: VecDeque::new(),
            verdict: ErrorCode::None,
            sequence: 0,
            others: 1_000,
            appended: Vec::new(),
            done: Vec::new(),
        }
    }

    fn request(&mut self, number: u32, request: ClientRequest) -> Request {
        let value = number.to_be_bytes();
        let mut builder = Builder::new();
        let mut transactional_id = None;
        let acks = match request {
            ClientRequest::Produce(acks) => acks,
            ClientRequest::InTransaction => {
                transactional_id = Some("t".into());
                let producer = (ProducerId(5), ProducerEpoch(0));
                builder = builder.producer(producer.0, producer.1, self.sequence).transactional();
                self.sequence += 1;
                Acks::All
            }
            ClientRequest::Fetch => {
                let Request::Fetch(mut fetch) = fetch(None, 0, 0) else {
                    panic!("expected a Fetch request")
                };
                fetch.min_bytes = 1 << 20;
                return Request::Fetch(fetch);
            }
            ClientRequest::Metadata => {
                let topics = None;
                let request = MetadataRequest { topics, allow_auto_topic_creation: false };
                return Request::Metadata(request);
            }
        };
        builder.append(Timestamp(900), None, Some(&value));
        let Request::Produce(mut produce) = produce(acks, "t") else {
            panic!("expected a Produce request")
        };
        produce.transactional_id = transactional_id;
        produce.partitions[0].records = Records::Inline(vec![builder.build()]);
        Request::Produce(produce)
    }

    fn step(&mut self, input: Input) {
        for effect in step(&mut self.broker, self.now, input) {
            if let Effect::Connect { conn, to } = &effect
                && *to == endpoint("b2")
            {
                self.peer_inputs.push_back(Input::Opened { conn: *conn });
            } else if let Effect::Send { conn, correlation, request } = &effect
                && let Request::AddPartitionsToTxn(add) = &**request
            {
                let verdict = self.verdict;
                let verified = |each: &AddedTransaction| {
                    let partitions = each.partitions.iter();
                    let outcome = |(topic, id): &(TopicName, i32)| (topic.clone(), *id, verdict);
                    (Arc::clone(&each.transactional_id), partitions.map(outcome).collect())
                };
                let transactions = add.transactions.iter().map(verified).collect();
                let response = AddPartitionsToTxnResponse { error: ErrorCode::None, transactions };
                let response = Arc::new(Response::AddPartitionsToTxn(response));
                let conn = *conn;
                let correlation = *correlation;
                self.peer_inputs.push_back(Input::Response { conn, correlation, response });
            } else if let Effect::Append { batch, .. } = effect {
                self.appended.push(batch);
            } else if let Effect::Respond { to: CLIENT, correlation, .. }
            | Effect::Served { to: CLIENT, correlation } = effect
            {
                self.done.push(correlation.0);
            }
        }
    }

    fn turn(&mut self, turn: Action, requests: &mut VecDeque<(u32, ClientRequest)>) {
        match turn {
            Action::ClientSends => {
                if let Some((number, request)) = requests.pop_front() {
                    let request = self.request(number, request);
                    self.step(on(CLIENT, number, request));
                }
            }
            Action::PeerResponds => {
                if let Some(response) = self.peer_inputs.pop_front() {
                    self.step(response);
                }
            }
            Action::FollowerFetches => {
                self.others += 1;
                let end = self.broker.replica(P0).expect("hosted").log().end_offset();
                self.step(request(self.others, fetch(FOLLOWER, end.0, 0)));
            }
            Action::TimePasses => {
                self.now.mono += Duration::from_millis(500);
                self.step(Input::Wake);
            }
        }
    }
}

proptest! {
    #[test]
    fn requests_on_one_connection_complete_in_order(
        requests in proptest::collection::vec(any_request(), 1..12),
        turns in proptest::collection::vec(turn(), 0..40),
    ) {
        let count = u32::try_from(requests.len()).expect("few");
        let mut requests: VecDeque<(u32, ClientRequest)> = (0..).zip(requests).collect();
        let mut harness = Harness::new();
        for turn in turns {
            harness.turn(turn, &mut requests);
        }
        for _ in 0..100 {
            for turn in [
                Action::ClientSends,
                Action::PeerResponds,
                Action::FollowerFetches,
                Action::TimePasses,
            ] {
                harness.turn(turn, &mut requests);
            }
        }
        prop_assert_eq!(harness.done, (0..count).collect::<Vec<_>>());
        let values = harness.appended.iter().map(|batch| {
            crate::record::records(batch).expect("whole")[0].value.clone()
        });
        prop_assert!(values.is_sorted());
    }
}

/// The broker briefly retries CONCURRENT_TRANSACTIONS, because the previous transaction may
/// complete in that time (Kafka's `add.partitions.to.txn.retry.backoff.max.ms`).
#[test]
fn concurrent_transactions_is_retried_briefly_and_then_returned() {
    for (verdict, retry_ms) in
        [(ErrorCode::ConcurrentTransactions, 100), (ErrorCode::NotCoordinator, 0)]
    {
        let mut harness = Harness { verdict, ..Harness::new() };
        let request = harness.request(0, ClientRequest::InTransaction);
        harness.step(on(CLIENT, 0, request));
        let began = harness.now.mono;
        while harness.done.is_empty() {
            match harness.peer_inputs.pop_front() {
                Some(response) => harness.step(response),
                None => {
                    harness.now.mono += Duration::from_millis(10);
                    harness.step(Input::Wake);
                }
            }
        }
        let waited = harness.now.mono.since(began);
        assert!(waited >= Duration::from_millis(retry_ms), "{verdict:?} {waited:?}");
        assert!(waited <= Duration::from_millis(retry_ms + 50), "{verdict:?} {waited:?}");
        assert!(harness.appended.is_empty());
    }
}
