//! Runs two ledger processes on one Redis while they and the brokers are killed repeatedly. Users
//! retry requests that get no response. Each accepted request must be applied exactly once.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use seedlog::client::app::ledger::format::{Action, LedgerRequest, Receipt};

use crate::applications::{Replace, create, kill_repeatedly, member, on_seedlog};
use crate::broker_kills::random_index;
use crate::data::{Directory, seedlog};
use crate::pages::try_request;
use crate::support::{TestProcess, capture, free_ports, skipped_without, succeeds};
use crate::transactions::SetOnDrop;

const ACCOUNTS: [&str; 5] = ["ann", "bob", "cid", "dan", "eve"];
const USERS: u32 = 8;
const LEDGERS: u16 = 2;
const TIMEOUT: Duration = Duration::from_secs(120);

/// Starts a Redis server without persistence.
fn redis(dir: &Directory) -> Option<(TestProcess, String)> {
    if !succeeds("redis-server", &["--version"]) {
        skipped_without("redis-server");
        return None;
    }
    fs::create_dir(&dir.0).expect("the directory should be created");
    let port = free_ports(1).to_string();
    let mut redis = Command::new("redis-server");
    redis.args(["--bind", "127.0.0.1", "--port", &port, "--save", "", "--dir"]).arg(&dir.0);
    let mut redis = TestProcess::start(redis.stderr(Stdio::null()));
    while !redis.next().contains("Ready to accept connections") {}
    Some((redis, format!("redis://127.0.0.1:{port}")))
}

/// Generates a random request.
fn random_request(id: String, rng: &mut u32) -> LedgerRequest {
    let mut account = || ACCOUNTS[random_index(rng, ACCOUNTS.len())].to_owned();
    let (account, other) = (account(), account());
    let amount = i64::try_from(random_index(rng, 100)).expect("the amount should fit") + 1;
    let action = match random_index(rng, 3) {
        0 => Action::Fund { account, amount },
        1 if account != other => Action::Transfer { from: account, to: other, amount },
        _ => Action::Spend { account, amount, funding: None },
    };
    LedgerRequest { id, action }
}

/// Retries a request until it has a definite outcome. Returns whether it was accepted.
fn send_until_decided(port: u16, body: &str, rng: &mut u32) -> bool {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let ledger =
            u16::try_from(random_index(rng, LEDGERS.into())).expect("the index should fit");
        match try_request(port + ledger, "POST /transaction?wait=5", body) {
            Ok((200, _)) => return true,
            Ok((409, _)) => return false,
            Ok((202 | 503, _)) | Err(_) => thread::sleep(Duration::from_millis(50)),
            Ok(response) => panic!("{body}: {response:?}"),
        }
        assert!(Instant::now() < deadline, "no outcome for {body}");
    }
}

/// Sends requests one at a time, and repeats some after they complete. Returns each request and
/// whether it was accepted.
fn use_ledger(port: u16, user: u32, over: &AtomicBool) -> Vec<(LedgerRequest, bool)> {
    let mut done = Vec::new();
    let mut rng = std::process::id() ^ (user << 16);
    while !over.load(Ordering::Relaxed) {
        let request = random_request(format!("{user}-{}", done.len()), &mut rng);
        let body = serde_json::to_string(&request).expect("the write should succeed");
        let accepted = send_until_decided(port, &body, &mut rng);
        if accepted && random_index(&mut rng, 4) == 0 {
            assert!(send_until_decided(port, &body, &mut rng), "{body} was rejected when repeated");
        }
        done.push((request, accepted));
    }
    done
}

/// Returns the IDs of the requests that have an accepted receipt.
fn accepted(bootstrap: &str) -> BTreeSet<String> {
    let mut consumer = seedlog();
    consumer.args(["consume", "--topic", "receipts", "--from-beginning", "--idle-seconds", "3"]);
    let (_, receipts, _) = capture(consumer.args(["--bootstrap", bootstrap]));
    let receipt = |line: &str| {
        let (_, value) = line.rsplit_once('\t').expect("a value comes last");
        let receipt: Receipt = serde_json::from_str(value).expect("a receipt");
        receipt.accepted.then_some(receipt.request)
    };
    receipts.lines().filter_map(receipt).collect()
}

/// Returns the balance of each account after these requests.
fn sums<'a>(requests: impl Iterator<Item = &'a LedgerRequest>) -> BTreeMap<&'a str, i64> {
    let mut sums = BTreeMap::new();
    for request in requests {
        let (from, to, amount) = match &request.action {
            Action::Fund { account, amount } | Action::Credit { account, amount } => {
                (None, Some(account), amount)
            }
            Action::Spend { account, amount, .. } => (Some(account), None, amount),
            Action::Transfer { from, to, amount } => (Some(from), Some(to), amount),
        };
        for (account, delta) in [(from, -amount), (to, *amount)] {
            if let Some(account) = account {
                *sums.entry(account.as_str()).or_default() += delta;
            }
        }
    }
    sums
}

fn balance(port: u16, account: &str) -> Option<i64> {
    let (_, text) = try_request(port, &format!("GET /balance/{account}"), "").ok()?;
    let body: serde_json::Value = serde_json::from_str(&text).expect("JSON");
    body["balance"].as_i64()
}

/// Moves money between accounts while brokers and ledgers are killed.
pub fn balances_match_accepted_requests(bootstrap: &str, replace: Replace<'_>) {
    if member("ledger", bootstrap, 0).is_none() {
        return;
    }
    let dir = Directory::new("redis");
    let Some((_redis, url)) = redis(&dir) else { return };
    create(bootstrap, &["requests", "receipts"]);
    let port = free_ports(LEDGERS);
    let start = |number: usize| {
        let mut ledger = member("ledger", bootstrap, number).expect("it should exist");
        let at = port + u16::try_from(number).expect("the index should fit");
        TestProcess::start(ledger.env("REDIS_URL", &url).env("LISTEN", format!("127.0.0.1:{at}")))
    };
    let mut ledgers: Vec<TestProcess> = (0..LEDGERS.into()).map(start).collect();
    let over = AtomicBool::new(false);
    let (kills, done) = thread::scope(|scope| {
        let until = SetOnDrop(&over);
        let work = |user| {
            scope.spawn({
                let over = &over;
                move || use_ledger(port, user, over)
            })
        };
        let users: Vec<_> = (0..USERS).map(work).collect();
        let kills = kill_repeatedly(replace, &mut ledgers, start);
        drop(until);
        let done =
            users.into_iter().flat_map(|user| user.join().expect("no user thread should panic"));
        (kills, done.collect::<Vec<_>>())
    });
    let deadline = Instant::now() + TIMEOUT;
    loop {
        // A rejected request may have a duplicate in the topic that is accepted later.
        let accepted = accepted(bootstrap);
        let has_receipt = |request: &LedgerRequest| accepted.contains(&request.id);
        let lost = done.iter().find(|(request, accepted)| *accepted && !has_receipt(request));
        assert_eq!(lost, None, "an accepted request has no receipt");
        let requests = done.iter().map(|(request, _)| request).filter(|it| has_receipt(it));
        let expected = sums(requests);
        let found = ACCOUNTS.iter().filter_map(|account| Some((*account, balance(port, account)?)));
        let found: BTreeMap<&str, i64> = found.collect();
        assert!(found.values().all(|balance| *balance >= 0), "{found:?}");
        if found == expected {
            break;
        }
        assert!(Instant::now() < deadline, "balances are {found:?}, expected {expected:?}");
    }
    let [brokers, members] = kills;
    println!("{} requests, {brokers} brokers and {members} ledgers killed", done.len());
}

#[test]
fn balances_match_accepted_requests_whichever_brokers_and_ledgers_are_killed() {
    on_seedlog("accounts", balances_match_accepted_requests);
}
