//! Accounts over HTTP: a request goes through Kafka to the store, which does it once and whole.
//!
//! `cargo run --release -p seedlog-services --bin ledger` starts all of it. Then:
//!
//! ```text
//! curl -d '{"id": "1", "kind": "fund", "account": "ann", "amount": 9}' 127.0.0.1:8080/transaction
//! curl -d '{"id": "2", "kind": "spend", "account": "ann", "amount": 4}' 127.0.0.1:8080/transaction
//! curl 127.0.0.1:8080/balance/ann
//! ```
//!
//! With `?wait=10` the answer says within ten seconds whether the request was done. An id stands
//! for one request: whoever sends another one with it is told what became of the first.
//!
//! `KAFKA_BROKERS` names other brokers, and `REDIS_URL` a store that outlives this process.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::Router;
use axum::body::Bytes;
use axum::extract::{Path, Query, State};
use axum::http::StatusCode;
use axum::response::Json;
use axum::routing::{get, post};
use seedlog::client::app::format::Format;
use seedlog::client::app::ledger::format::{Action, Formats, LedgerRequest, Receipt};
use seedlog::client::app::ledger::{Design, EXTERNAL, Ledger, LedgerSetup, TRANSIT, balance_key};
use seedlog::defect::Defects;
use seedlog::message::store::{StoreRequest, StoreResponse};
use seedlog::op::{SeekTo, SendRecord};
use seedlog_runtime::{Brokers, Consumer, Producer, Redis, Service, Store, Topics};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::oneshot;

/// Where the service listens, unless `LISTEN` says otherwise.
const LISTEN: &str = "127.0.0.1:8080";
const PARTITIONS: i32 = 6;
/// Of money: every balance stays a number that any store keeps exactly.
const MOST: i64 = 1_000_000_000_000;
/// Bytes of a name.
const LONGEST: usize = 200;

/// What is simulated, and what is deployed.
fn ledger(design: Design) -> Ledger {
    Ledger::new(LedgerSetup {
        design,
        formats: Formats::json(),
        requests: "requests".into(),
        postings: "postings".into(),
        receipts: Some("receipts".into()),
        limit: 0,
        defects: Defects::NONE,
    })
}

/// Those who wait for the receipt of a request: one that is sent twice has two.
type Waiting = Arc<Mutex<BTreeMap<String, Vec<oneshot::Sender<bool>>>>>;

#[derive(Clone)]
struct Desk {
    producer: Producer,
    store: Arc<dyn Store>,
    waiting: Waiting,
}

#[tokio::main]
async fn main() -> Result<(), String> {
    seedlog_runtime::open_log()?;
    let (_brokers, config) = Brokers::at_hand().await?;
    let topics = Topics::of(&config)?;
    for topic in ["requests", "receipts"] {
        // Whoever has made it before has said how many partitions it has.
        let _ = topics.create(topic, Some(PARTITIONS), None).await;
    }
    let store = Redis::at_hand()?;
    let waiting = Waiting::default();
    let receipts = Consumer::of_topic(&config, "receipts", SeekTo::Latest).await?;
    tokio::spawn(hand_out(receipts, Arc::clone(&waiting)));
    let desk = Desk { producer: Producer::start(&config)?, store: Arc::clone(&store), waiting };
    let service = Service::new("ledger", ledger(Design::AtomicApply)).input("requests");
    let running = service.config(config).store(store).start()?;
    let pages = Router::new()
        .route("/transaction", post(transact))
        .route("/balance/{account}", get(balance))
        .with_state(desk);
    let listen = std::env::var("LISTEN").unwrap_or_else(|_| LISTEN.to_owned());
    println!("ledger: http://{listen}");
    running.serve(&listen, pages).await
}

/// Gives each receipt to whoever waits for it.
async fn hand_out(mut receipts: Consumer, waiting: Waiting) {
    let format = Format::<Receipt>::json();
    loop {
        let Ok(records) = receipts.poll().await else {
            // The next poll may fail as soon.
            tokio::time::sleep(Duration::from_secs(1)).await;
            continue;
        };
        for record in &*records {
            let Ok(receipt) = format.decode(record.value.as_ref()) else { continue };
            let waits = waiting.lock().expect("no panic while held").remove(&receipt.request);
            for waits in waits.into_iter().flatten() {
                let _ = waits.send(receipt.accepted);
            }
        }
    }
}

type Answer = (StatusCode, Json<Value>);

fn refuse(status: StatusCode, why: impl ToString) -> Answer {
    (status, Json(json!({ "error": why.to_string() })))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Patience {
    /// Seconds to wait for the outcome.
    #[serde(default)]
    wait: u64,
}

/// What is wrong with a request, if anything.
fn fault(request: &LedgerRequest) -> Option<String> {
    let (names, amount) = match &request.action {
        Action::Fund { account, amount } | Action::Spend { account, amount, .. } => {
            (vec![account], *amount)
        }
        Action::Transfer { from, to, .. } if from == to => {
            return Some("a transfer needs two accounts".into());
        }
        Action::Transfer { from, to, amount } => (vec![from, to], *amount),
        Action::Credit { .. } => return Some("kind is one of: fund, spend, transfer".into()),
    };
    let is_wrong = |name: &&String| name.is_empty() || name.len() > LONGEST;
    if !(1..=MOST).contains(&amount) {
        return Some(format!("amount is a number from 1 to {MOST}"));
    }
    if names.iter().chain([&&request.id]).any(is_wrong) {
        return Some(format!("id and account have 1 to {LONGEST} bytes"));
    }
    let taken = names.into_iter().find(|name| [EXTERNAL, TRANSIT].contains(&name.as_str()));
    taken.map(|name| format!("{name:?} is no account"))
}

async fn transact(
    State(desk): State<Desk>,
    Query(Patience { wait }): Query<Patience>,
    body: Bytes,
) -> Answer {
    let request: LedgerRequest = match serde_json::from_slice(&body) {
        Ok(request) => request,
        Err(why) => return refuse(StatusCode::BAD_REQUEST, why),
    };
    if let Some(fault) = fault(&request) {
        return refuse(StatusCode::BAD_REQUEST, fault);
    }
    let (waits, outcome) = oneshot::channel();
    if wait > 0 {
        let mut waiting = desk.waiting.lock().expect("no panic while held");
        waiting.entry(request.id.clone()).or_default().push(waits);
    }
    let record = SendRecord {
        topic: "requests".into(),
        partition: None,
        key: Some(request.account().to_owned().into()),
        value: Some(body),
        headers: Vec::new(),
        timestamp: None,
    };
    if let Err(unsent) = desk.producer.send(record).await {
        // With the same id it is done once, however often it is sent.
        return refuse(StatusCode::SERVICE_UNAVAILABLE, format!("{unsent}; send it again"));
    }
    let outcome = tokio::time::timeout(Duration::from_secs(wait.min(60)), outcome).await;
    if outcome.is_err() {
        // Others may still wait.
        let mut waiting = desk.waiting.lock().expect("no panic while held");
        let others = waiting.get_mut(&request.id);
        if others.is_some_and(|others| {
            others.retain(|waits| !waits.is_closed());
            others.is_empty()
        }) {
            waiting.remove(&request.id);
        }
    }
    match outcome {
        Ok(Ok(true)) => (StatusCode::OK, Json(json!({ "id": request.id, "accepted": true }))),
        Ok(Ok(false)) => refuse(StatusCode::CONFLICT, "the account has not enough money"),
        Ok(Err(_)) | Err(_) => (StatusCode::ACCEPTED, Json(json!({ "id": request.id }))),
    }
}

async fn balance(State(desk): State<Desk>, Path(account): Path<String>) -> Answer {
    match desk.store.ask(StoreRequest::Get { key: balance_key(&account) }).await {
        Ok(StoreResponse::Value(Some(balance))) => {
            (StatusCode::OK, Json(json!({ "account": account, "balance": balance })))
        }
        Ok(_) => refuse(StatusCode::NOT_FOUND, format!("{account:?} has had no money yet")),
        Err(why) => refuse(StatusCode::SERVICE_UNAVAILABLE, why),
    }
}

#[cfg(test)]
mod tests {
    use seedlog_sim::Simulation;
    use seedlog_sim::check::{Invariant, Visible};

    use super::*;

    const SCENARIO: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios/ledger.toml");

    /// What was accepted has been paid for.
    #[derive(Clone, Default)]
    struct PaidFor {
        requests: BTreeMap<String, Action>,
        accepted: BTreeMap<String, Action>,
    }

    impl Invariant for PaidFor {
        fn name(&self) -> &str {
            "PaidFor"
        }

        fn visible(&mut self, visible: &Visible<'_>) -> Result<(), String> {
            let value = visible.record.value.as_ref();
            if **visible.topic == *"requests" {
                let request = Formats::json().requests.decode(value).map_err(|_| "no request")?;
                self.requests.insert(request.id, request.action);
            } else if **visible.topic == *"receipts" {
                let receipt = Formats::json().receipts.decode(value).map_err(|_| "no receipt")?;
                if receipt.accepted {
                    let action = self.requests.get(&receipt.request).ok_or("nobody asked")?;
                    self.accepted.insert(receipt.request, action.clone());
                }
            }
            Ok(())
        }

        fn ended(&mut self) -> Result<(), String> {
            let mut balances: BTreeMap<&str, i64> = BTreeMap::new();
            for action in self.accepted.values() {
                let (from, to, amount) = match action {
                    Action::Fund { account, amount } | Action::Credit { account, amount } => {
                        (None, Some(account), amount)
                    }
                    Action::Spend { account, amount, .. } => (Some(account), None, amount),
                    Action::Transfer { from, to, amount } => (Some(from), Some(to), amount),
                };
                for (account, delta) in [(from, -amount), (to, *amount)] {
                    if let Some(account) = account {
                        *balances.entry(account).or_default() += delta;
                    }
                }
            }
            match balances.iter().find(|(_, balance)| **balance < 0) {
                Some((account, balance)) => Err(format!("{account} was left with {balance}")),
                None if balances.is_empty() => Err("nothing was accepted".into()),
                None => Ok(()),
            }
        }

        fn clone_box(&self) -> Box<dyn Invariant> {
            Box::new(self.clone())
        }
    }

    fn simulation(design: Design) -> Simulation {
        Simulation::of(SCENARIO)
            .processor("accounts", move |_| ledger(design))
            .invariant(PaidFor::default())
    }

    #[test]
    fn whatever_was_accepted_was_paid_for() {
        simulation(Design::AtomicApply).check(0..20);
    }

    #[test]
    fn a_ledger_that_reads_before_it_writes_is_found_out() {
        let report = simulation(Design::CheckThenAct).first_failure(0..200);
        assert_eq!(report.expect("within 200 seeds").broken(), ["U1"]);
    }

    #[test]
    fn a_wrong_request_is_refused_with_the_reason() {
        for (request, why) in [
            (r#"{"id": "1", "kind": "spend", "account": "ann", "amount": 0}"#, "amount is"),
            (r#"{"id": "", "kind": "spend", "account": "ann", "amount": 1}"#, "id and account"),
            (r#"{"id": "1", "kind": "fund", "account": "transit", "amount": 1}"#, "is no account"),
            (r#"{"id": "1", "kind": "credit", "account": "ann", "amount": 1}"#, "kind is one of"),
            (
                r#"{"id": "1", "kind": "transfer", "from": "a", "to": "a", "amount": 1}"#,
                "needs two",
            ),
        ] {
            let request = serde_json::from_str(request).expect("it is a request");
            let fault = fault(&request).expect("it is wrong");
            assert!(fault.contains(why), "{fault}");
        }
    }
}
