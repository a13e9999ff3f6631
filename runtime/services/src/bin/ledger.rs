//! An HTTP ledger. Each request goes through Kafka to a store, which applies it atomically and
//! exactly once.
//!
//! `cargo run --release -p seedlog-services --bin ledger` starts the service with embedded brokers
//! and an in-memory store. Then:
//!
//! ```text
//! curl -d '{"id": "1", "kind": "fund", "account": "ann", "amount": 9}' 127.0.0.1:8080/transaction
//! curl -d '{"id": "2", "kind": "spend", "account": "ann", "amount": 4}' 127.0.0.1:8080/transaction
//! curl 127.0.0.1:8080/balance/ann
//! ```
//!
//! With `?wait=10`, the response waits up to ten seconds for the outcome. The `id` is an
//! idempotency key: a later request with the same id gets the outcome of the first.
//!
//! Pass `--brokers` to use an existing cluster, and `--redis-url` to keep the balances in Redis.

use std::collections::BTreeMap;
use std::process::ExitCode;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::Router;
use axum::body::Bytes;
use axum::extract::{Path, Query, State};
use axum::http::StatusCode;
use axum::response::Json;
use axum::routing::{get, post};
use clap::Parser;
use seedlog::client::app::format::Format;
use seedlog::client::app::ledger::format::{Action, Formats, LedgerRequest, Receipt};
use seedlog::client::app::ledger::{Design, EXTERNAL, Ledger, LedgerSetup, TRANSIT, balance_key};
use seedlog::defect::Defects;
use seedlog::message::store::{StoreRequest, StoreResponse};
use seedlog::op::{SeekTo, SendRecord};
use seedlog_runtime::args::{ProcessorArgs, exit_code};
use seedlog_runtime::{Consumer, Producer, Redis, Service, Store, Topics};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::oneshot;

/// The default listen address.
const LISTEN: &str = "127.0.0.1:8080";
const PARTITIONS: i32 = 6;
/// The largest amount per request.
const MAX_AMOUNT: i64 = 1_000_000_000_000;
/// The maximum length of a request id or account name, in bytes.
const MAX_NAME_BYTES: usize = 200;

/// Returns the processor that both the simulation and the deployed service run.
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

/// HTTP handlers that wait for a receipt, by request id. A request that is sent twice has two.
type Waiting = Arc<Mutex<BTreeMap<String, Vec<oneshot::Sender<bool>>>>>;

#[derive(Clone)]
struct AppState {
    producer: Producer,
    store: Arc<dyn Store>,
    waiting: Waiting,
}

/// Keeps accounts behind an HTTP API, which listens on 127.0.0.1:8080 by default.
#[derive(Parser)]
#[command(name = "ledger", version)]
struct Cli {
    #[command(flatten)]
    args: ProcessorArgs,
    /// Redis server of the store. Without it, the store is in memory [env: REDIS_URL]
    #[arg(long, value_name = "URL")]
    redis_url: Option<String>,
}

#[tokio::main]
async fn main() -> ExitCode {
    exit_code(run(Cli::parse()).await)
}

async fn run(cli: Cli) -> Result<(), String> {
    let (_brokers, config) = cli.args.connect().await?;
    let topics = Topics::of(&config)?;
    for topic in ["requests", "receipts"] {
        // If the topic already exists, it keeps its partition count.
        let _ = topics.create(topic, Some(PARTITIONS), None).await;
    }
    let store = Redis::at(cli.redis_url.as_deref())?;
    let waiting = Waiting::default();
    let receipts = Consumer::of_topic(&config, "receipts", SeekTo::Latest).await?;
    tokio::spawn(dispatch_receipts(receipts, Arc::clone(&waiting)));
    let state =
        AppState { producer: Producer::start(&config)?, store: Arc::clone(&store), waiting };
    let service = Service::new("ledger", ledger(Design::AtomicApply)).input("requests");
    let running = service.config(config).store(store).start()?;
    let router = Router::new()
        .route("/transaction", post(transact))
        .route("/balance/{account}", get(balance))
        .with_state(state);
    let listen = cli.args.service.listen().unwrap_or_else(|| LISTEN.to_owned());
    println!("ledger: http://{listen}");
    running.serve(&listen, router).await
}

/// Delivers each receipt to the HTTP handlers that wait for it.
async fn dispatch_receipts(mut receipts: Consumer, waiting: Waiting) {
    let format = Format::<Receipt>::json();
    loop {
        let Ok(records) = receipts.poll().await else {
            // Back off, because the next poll may also fail immediately.
            tokio::time::sleep(Duration::from_secs(1)).await;
            continue;
        };
        for record in &*records {
            let Ok(receipt) = format.decode(record.value.as_ref()) else { continue };
            let waits = waiting.lock().expect("the lock is not poisoned").remove(&receipt.request);
            for waits in waits.into_iter().flatten() {
                let _ = waits.send(receipt.accepted);
            }
        }
    }
}

type JsonResponse = (StatusCode, Json<Value>);

fn error_response(status: StatusCode, reason: impl ToString) -> JsonResponse {
    (status, Json(json!({ "error": reason.to_string() })))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct WaitParams {
    /// Seconds to wait for the outcome.
    #[serde(default)]
    wait: u64,
}

/// Returns the reason that a request is invalid, or `None` if it is valid.
fn validation_error(request: &LedgerRequest) -> Option<String> {
    let (names, amount) = match &request.action {
        Action::Fund { account, amount } | Action::Spend { account, amount, .. } => {
            (vec![account], *amount)
        }
        Action::Transfer { from, to, .. } if from == to => {
            return Some("a transfer needs two different accounts".into());
        }
        Action::Transfer { from, to, amount } => (vec![from, to], *amount),
        Action::Credit { .. } => return Some("kind must be one of: fund, spend, transfer".into()),
    };
    let is_invalid = |name: &&String| name.is_empty() || name.len() > MAX_NAME_BYTES;
    if !(1..=MAX_AMOUNT).contains(&amount) {
        return Some(format!("amount must be between 1 and {MAX_AMOUNT}"));
    }
    if names.iter().chain([&&request.id]).any(is_invalid) {
        return Some(format!("id and account must be 1 to {MAX_NAME_BYTES} bytes long"));
    }
    let taken = names.into_iter().find(|name| [EXTERNAL, TRANSIT].contains(&name.as_str()));
    taken.map(|name| format!("{name:?} is a reserved account name"))
}

async fn transact(
    State(state): State<AppState>,
    Query(WaitParams { wait }): Query<WaitParams>,
    body: Bytes,
) -> JsonResponse {
    let request: LedgerRequest = match serde_json::from_slice(&body) {
        Ok(request) => request,
        Err(reason) => return error_response(StatusCode::BAD_REQUEST, reason),
    };
    if let Some(reason) = validation_error(&request) {
        return error_response(StatusCode::BAD_REQUEST, reason);
    }
    let (waits, outcome) = oneshot::channel();
    if wait > 0 {
        let mut waiting = state.waiting.lock().expect("the lock is not poisoned");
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
    if let Err(unsent) = state.producer.send(record).await {
        // A retry is safe, because each id is applied at most once.
        return error_response(
            StatusCode::SERVICE_UNAVAILABLE,
            format!("{unsent}; retry with the same id"),
        );
    }
    let outcome = tokio::time::timeout(Duration::from_secs(wait.min(60)), outcome).await;
    if outcome.is_err() {
        // Other handlers may still be waiting for the same id.
        let mut waiting = state.waiting.lock().expect("the lock is not poisoned");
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
        Ok(Ok(false)) => error_response(StatusCode::CONFLICT, "insufficient funds"),
        Ok(Err(_)) | Err(_) => (StatusCode::ACCEPTED, Json(json!({ "id": request.id }))),
    }
}

async fn balance(State(state): State<AppState>, Path(account): Path<String>) -> JsonResponse {
    match state.store.ask(StoreRequest::Get { key: balance_key(&account) }).await {
        Ok(StoreResponse::Value(Some(balance))) => {
            (StatusCode::OK, Json(json!({ "account": account, "balance": balance })))
        }
        Ok(_) => error_response(StatusCode::NOT_FOUND, format!("account {account:?} not found")),
        Err(reason) => error_response(StatusCode::SERVICE_UNAVAILABLE, reason),
    }
}

#[cfg(test)]
mod tests {
    use seedlog_sim::Simulation;
    use seedlog_sim::check::{Invariant, Visible};

    use super::*;

    const SCENARIO: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios/ledger.toml");

    /// Checks that the accepted requests leave no account with a negative balance.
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
                let request =
                    Formats::json().requests.decode(value).map_err(|_| "malformed request")?;
                self.requests.insert(request.id, request.action);
            } else if **visible.topic == *"receipts" {
                let receipt =
                    Formats::json().receipts.decode(value).map_err(|_| "malformed receipt")?;
                if receipt.accepted {
                    let action = self
                        .requests
                        .get(&receipt.request)
                        .ok_or("receipt for an unknown request")?;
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
                Some((account, balance)) => {
                    Err(format!("{account} has a final balance of {balance}"))
                }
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
    fn accepted_requests_never_overdraw_an_account() {
        simulation(Design::AtomicApply).check(0..20);
    }

    #[test]
    fn a_check_then_act_ledger_violates_the_invariant() {
        let report = simulation(Design::CheckThenAct).first_failure(0..200);
        assert_eq!(report.expect("within 200 seeds").broken(), ["U1"]);
    }

    #[test]
    fn an_invalid_request_is_rejected_with_a_reason() {
        for (request, reason) in [
            (r#"{"id": "1", "kind": "spend", "account": "ann", "amount": 0}"#, "amount must"),
            (r#"{"id": "", "kind": "spend", "account": "ann", "amount": 1}"#, "id and account"),
            (r#"{"id": "1", "kind": "fund", "account": "transit", "amount": 1}"#, "is a reserved"),
            (r#"{"id": "1", "kind": "credit", "account": "ann", "amount": 1}"#, "kind must be"),
            (
                r#"{"id": "1", "kind": "transfer", "from": "a", "to": "a", "amount": 1}"#,
                "needs two",
            ),
        ] {
            let request = serde_json::from_str(request).expect("the request parses");
            let error = validation_error(&request).expect("the request is invalid");
            assert!(error.contains(reason), "{error}");
        }
    }
}
