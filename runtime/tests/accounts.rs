//! The ledger as two processes over one Redis. They and their brokers are killed throughout, while
//! users repeat whatever has no answer: every account holds what was accepted, once.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use seedlog::client::app::ledger::format::{Action, LedgerRequest, Receipt};

use crate::applications::{Replace, create, member, storm};
use crate::data::{Directory, seedlog};
use crate::pages::try_request;
use crate::processes::{Nodes, REPLICAS};
use crate::storm::chosen;
use crate::support::{BRISK, Talker, free_ports, skipped, succeeds};
use crate::transactions::Over;

const ACCOUNTS: [&str; 5] = ["ann", "bob", "cid", "dan", "eve"];
const USERS: u32 = 8;
const LEDGERS: u16 = 2;
const TIMEOUT: Duration = Duration::from_secs(120);

/// A Redis that keeps nothing on disk.
fn redis(room: &Directory) -> Option<(Talker, String)> {
    if !succeeds("redis-server", &["--version"]) {
        skipped("no redis-server");
        return None;
    }
    fs::create_dir(&room.0).expect("it is new");
    let port = free_ports(1).to_string();
    let mut redis = Command::new("redis-server");
    redis.args(["--bind", "127.0.0.1", "--port", &port, "--save", "", "--dir"]).arg(&room.0);
    let mut redis = Talker::start(redis.stderr(Stdio::null()));
    while !redis.next().contains("Ready to accept connections") {}
    Some((redis, format!("redis://127.0.0.1:{port}")))
}

/// What a user asks for next.
fn wish(id: String, chance: &mut u32) -> LedgerRequest {
    let mut account = || ACCOUNTS[chosen(chance, ACCOUNTS.len())].to_owned();
    let (account, other) = (account(), account());
    let amount = i64::try_from(chosen(chance, 100)).expect("below a hundred") + 1;
    let action = match chosen(chance, 3) {
        0 => Action::Fund { account, amount },
        1 if account != other => Action::Transfer { from: account, to: other, amount },
        _ => Action::Spend { account, amount, funding: None },
    };
    LedgerRequest { id, action }
}

/// Sends a request until somebody says what became of it: whether it was accepted.
fn insist(port: u16, body: &str, chance: &mut u32) -> bool {
    let patience = Instant::now() + TIMEOUT;
    loop {
        let ledger = u16::try_from(chosen(chance, LEDGERS.into())).expect("there are few");
        match try_request(port + ledger, "POST /transaction?wait=5", body) {
            Ok((200, _)) => return true,
            Ok((409, _)) => return false,
            Ok((202 | 503, _)) | Err(_) => thread::sleep(Duration::from_millis(50)),
            Ok(answer) => panic!("{body}: {answer:?}"),
        }
        assert!(Instant::now() < patience, "{body} has an answer");
    }
}

/// Sends one request after the other, and some of them again when they are done. Gives all of them,
/// each with whether it was accepted.
fn use_ledger(port: u16, user: u32, over: &AtomicBool) -> Vec<(LedgerRequest, bool)> {
    let (mut done, mut chance) = (Vec::new(), std::process::id() ^ (user << 16));
    while !over.load(Ordering::Relaxed) {
        let request = wish(format!("{user}-{}", done.len()), &mut chance);
        let body = serde_json::to_string(&request).expect("it can be written");
        let accepted = insist(port, &body, &mut chance);
        if accepted && chosen(&mut chance, 4) == 0 {
            assert!(insist(port, &body, &mut chance), "{body} stays accepted");
        }
        done.push((request, accepted));
    }
    done
}

/// The requests that were accepted, by their receipts.
fn accepted(bootstrap: &str) -> BTreeSet<String> {
    let mut consumer = seedlog();
    consumer.args(["consume", "--topic", "receipts", "--from-beginning", "--idle-seconds", "3"]);
    let output = consumer.args(["--bootstrap", bootstrap]).output().expect("it starts").stdout;
    let receipts = String::from_utf8(output).expect("text");
    let receipt = |line: &str| {
        let (_, value) = line.rsplit_once('\t').expect("a value comes last");
        let receipt: Receipt = serde_json::from_str(value).expect("a receipt");
        receipt.accepted.then_some(receipt.request)
    };
    receipts.lines().filter_map(receipt).collect()
}

/// What each account has after these.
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
    let told: serde_json::Value = serde_json::from_str(&text).expect("JSON");
    told["balance"].as_i64()
}

/// Moves money while brokers and ledgers are killed.
pub fn accounts_hold_what_was_accepted(bootstrap: &str, replace: Replace<'_>) {
    if member("ledger", bootstrap, 0).is_none() {
        return;
    }
    let room = Directory::new("redis");
    let Some((_redis, url)) = redis(&room) else { return };
    create(bootstrap, &["requests", "receipts"]);
    let port = free_ports(LEDGERS);
    let start = |number: usize| {
        let mut ledger = member("ledger", bootstrap, number).expect("it is there");
        let at = port + u16::try_from(number).expect("there are few");
        Talker::start(ledger.env("REDIS_URL", &url).env("LISTEN", format!("127.0.0.1:{at}")))
    };
    let mut ledgers: Vec<Talker> = (0..LEDGERS.into()).map(start).collect();
    let over = AtomicBool::new(false);
    let (kills, done) = thread::scope(|scope| {
        let until = Over(&over);
        let work = |user| {
            scope.spawn({
                let over = &over;
                move || use_ledger(port, user, over)
            })
        };
        let users: Vec<_> = (0..USERS).map(work).collect();
        let kills = storm(replace, &mut ledgers, start);
        drop(until);
        let done = users.into_iter().flat_map(|user| user.join().expect("all have answers"));
        (kills, done.collect::<Vec<_>>())
    });
    let patience = Instant::now() + TIMEOUT;
    loop {
        // What was refused may wait there once more, and be paid for by now.
        let accepted = accepted(bootstrap);
        let has_receipt = |request: &LedgerRequest| accepted.contains(&request.id);
        let lost = done.iter().find(|(request, accepted)| *accepted && !has_receipt(request));
        assert_eq!(lost, None, "it has a receipt");
        let requests = done.iter().map(|(request, _)| request).filter(|it| has_receipt(it));
        let expected = sums(requests);
        let found = ACCOUNTS.iter().filter_map(|account| Some((*account, balance(port, account)?)));
        let found: BTreeMap<&str, i64> = found.collect();
        assert!(found.values().all(|balance| *balance >= 0), "{found:?}");
        if found == expected {
            break;
        }
        assert!(Instant::now() < patience, "accounts have {found:?}, accepted was {expected:?}");
    }
    let [brokers, members] = kills;
    println!("{} requests, {brokers} brokers and {members} ledgers killed", done.len());
}

#[test]
fn accounts_hold_what_was_accepted_whichever_brokers_and_ledgers_are_killed() {
    let nodes = Nodes::new("accounts");
    let settings = [BRISK, REPLICAS].concat();
    let _controller = nodes.controller(&settings);
    let mut brokers = nodes.brokers(&settings);
    let bootstrap = nodes.bootstrap();
    accounts_hold_what_was_accepted(&bootstrap, &mut |index| {
        nodes.replace(index, &mut brokers[index], &settings);
    });
}
