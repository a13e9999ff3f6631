//! The lines of a timeline that are about calls.

use std::collections::{BTreeMap, BTreeSet};

use seedlog::collections::{CollectTree as _, CompactSort as _};

use super::RequestType;
use super::dependency::{is_command, outbox_removal};
use super::race::Race;
use super::timeline::{Fact, FactKind};
use crate::call::{Access, Call, CallError, Protocol, Replication};
use crate::history::{History, describe_duration, names_only_entity};
use crate::instance::Instance;
use crate::tokens::token;

fn fact(call: &Call, text: &str) -> Fact {
    // A delayed read shows the state at the time of its response.
    let at = call.executed.filter(|_| call.is_read()).unwrap_or(call.at);
    let kind = if call.is_read() { FactKind::Fetch } else { FactKind::Send };
    Fact {
        location: Some(call.operation.dependency.clone()),
        request: Some(RequestType::Call(call.operation.clone())),
        is_problem: call.failure.is_some() || (!call.is_read() && call.committed.is_none()),
        ..Fact::new(at, kind, &call.by, format!("{} {text}", call.by))
    }
}

fn failure(call: &Call) -> Option<String> {
    Some(match &call.failure.as_ref()?.error {
        CallError::Status(status) => format!("got status {status}"),
        CallError::Disconnected => "lost its connection".into(),
        CallError::FailureResponse => "got a response that reported a failed item".into(),
        CallError::Store { code, .. } => {
            let product = call.operation.product()?;
            match product.error_with_code(code) {
                Some(error) => format!("got {}", error.description),
                None => format!("got {} {}", product.words.error_code, code.escape_debug()),
            }
        }
    })
}

fn row_noun(call: &Call) -> &'static str {
    call.operation.product().map_or("row", |product| product.words.row)
}

/// Says which command an instance sent, and what came of it.
fn command(call: &Call, subject: Option<&str>) -> String {
    let subject = subject.map(|subject| format!(" for {subject}")).unwrap_or_default();
    let result = match call.expiry {
        _ if call.failure.is_some() => String::new(),
        _ if call.rows == Some(0) && call.is_read() => ", which found nothing".into(),
        _ if call.rows == Some(0) => ", which changed nothing".into(),
        Some(expiry) => format!(", to expire in {}", describe_duration(expiry)),
        None => String::new(),
    };
    let mode = if call.is_unacknowledged { " without asking for a response" } else { "" };
    let verb = if call.is_nested { "ran" } else { "sent" };
    format!("{verb} {}{subject}{mode}{result}", call.operation)
}

/// Says what a statement did to `a` or `that` row, or with `None` to the row of the input.
fn statement(call: &Call, row: Option<&str>) -> String {
    let subject = row.map_or("it".into(), |article| format!("{article} {}", row_noun(call)));
    if call.replication == Some(Replication::Confirmation) && call.executed.is_some() {
        return format!("confirmed a position after {subject} to the replication slot");
    } else if call.replication == Some(Replication::Change) && call.failure.is_none() {
        return format!("read {subject} from the replication slot");
    } else if is_command(call) {
        return command(call, (row != Some("a")).then_some(&subject));
    }
    let table = call.operation.local_object();
    let is_empty = call.rows == Some(0) && call.failure.is_none();
    let is_tried = call.executed.is_none() || call.rows == Some(0);
    match call.operation.access {
        Access::Read if is_empty => format!("did not find {subject} in {table}"),
        Access::Read if call.failure.is_some() => format!("sent {}", call.operation),
        Access::Read if call.returned.is_empty() && row.is_none() => {
            format!("looked it up in {table}")
        }
        Access::Read => format!("read {subject} from {table}"),
        Access::Write if &*call.operation.verb == "CALL" => format!("called {table}"),
        Access::Write => format!("sent {}", call.operation),
        Access::Insert | Access::Update | Access::Delete if is_empty => {
            format!("sent {}, which changed no row", call.operation)
        }
        Access::Insert | Access::Update | Access::Delete if is_tried => {
            format!("sent {}", call.operation)
        }
        Access::Insert => format!("inserted {subject} into {table}"),
        Access::Update => format!("updated {subject} in {table}"),
        Access::Delete => format!("deleted {subject} from {table}"),
    }
}

/// Describes some statements of one transaction.
fn transaction(calls: &[&Call]) -> Fact {
    let mut parts: Vec<String> = Vec::new();
    for call in calls {
        let part = statement(call, if call.has_tokens() { None } else { Some("a") });
        if !parts.contains(&part) {
            parts.push(part);
        }
    }
    let failed_item = calls.iter().find(|call| call.is_bulk_item && call.failure.is_some());
    let main = failed_item.or(calls.iter().find(|call| call.is_change())).unwrap_or(&calls[0]);
    let end = match (failure(main), main.is_change(), main.committed) {
        (reason, true, committed) if is_command(main) && !main.is_in_transaction => {
            let reason = reason.map(|reason| format!(", and {reason}")).unwrap_or_default();
            reason + if committed.is_some() { "; it took effect" } else { "; it had no effect" }
        }
        (Some(reason), true, Some(_)) => format!(", and {reason}; the transaction was committed"),
        (Some(reason), true, None) => format!(", and {reason}; the transaction was rolled back"),
        (Some(reason), false, _) if main.is_in_transaction => {
            format!(" in a transaction that {reason}")
        }
        (Some(reason), false, _) => format!(", and {reason}"),
        (None, true, Some(_)) => ", and committed the transaction".into(),
        (None, true, None) => "; the transaction was never committed".into(),
        (None, false, _) => String::new(),
    };
    let mut whole = fact(main, &(parts.join(", ") + &end));
    if let Some(last) = ending(main) {
        whole.parts = calls.iter().map(|call| beginning(call)).chain([last]).collect();
    }
    whole
}

/// Describes a write without its commit.
fn beginning(call: &Call) -> Fact {
    if call.is_in_transaction {
        return fact(
            call,
            &format!("{} in a transaction", statement(call, (!call.has_tokens()).then_some("a"))),
        );
    }
    fact(
        call,
        &format!("sent {}{}", call.operation, if call.has_tokens() { " for it" } else { "" }),
    )
}

/// Describes the commit or the failure of a write.
fn ending(call: &Call) -> Option<Fact> {
    let at = call
        .committed
        .or(call.failure.as_ref().map(|failure| failure.at))
        .filter(|_| call.is_change())?;
    let operation = &call.operation;
    let text = match (failure(call), call.committed) {
        (Some(reason), Some(_)) => format!("{reason}; its {operation} took effect"),
        (Some(reason), None) => format!("{reason}; its {operation} had no effect"),
        (None, _) if call.is_in_transaction => {
            format!("committed the transaction with {operation}")
        }
        (None, _) => format!("completed {operation}, which took effect"),
    };
    Some(Fact { at, ..fact(call, &text) })
}

fn request(call: &Call, earlier: &[&Call]) -> Fact {
    let mut same = earlier.iter().filter(|other| other.operation == call.operation);
    let is_write = call.operation.protocol == Protocol::Http && !call.is_read();
    let key = match (call.idempotency_key, same.next_back()) {
        _ if !is_write || call.is_bulk_item => "",
        _ if call.has_key_conflict => " with the idempotency key of a different request",
        (None, _) => " without an idempotency key",
        (key, Some(other)) if key == other.idempotency_key => " with the same idempotency key",
        (Some(_), Some(_)) => " with a different idempotency key",
        (Some(_), None) => " with an idempotency key",
    };
    let failure = failure(call).map(|reason| format!(", and {reason}")).unwrap_or_default();
    let effect = match call.committed {
        None if call.executed.is_none() => "; no response came from the server",
        Some(_) if is_write && call.is_change() => "; it took effect",
        Some(_) if is_write && call.idempotency_key.is_none() => "; the repeat had no effect",
        Some(_) if is_write => "; the key had been used, so it had no effect",
        Some(_) if call.failure.is_some() => "; the server had handled it",
        Some(_) | None => "",
    };
    let operation = &call.operation;
    let to = &call.operation.dependency;
    let subject = if call.has_tokens() { " for it" } else { "" };
    let sent = format!("sent {operation}{subject} to {to}{key}");
    let parts = ending(call).filter(|_| is_write).map(|last| vec![fact(call, &sent), last]);
    Fact { parts: parts.unwrap_or_default(), ..fact(call, &format!("{sent}{failure}{effect}")) }
}

/// Returns the calls for an input, and those without tokens that follow them or have failed.
pub fn of(history: &History, input: Option<usize>) -> Vec<Fact> {
    let mut calls: Vec<&Call> = input.iter().flat_map(|input| history.calls_of(*input)).collect();
    let removal = input.and_then(|input| outbox_removal(history, input));
    let transactions = Vec::from_iter(calls.iter().chain(&removal).map(|call| call.transaction));
    let attributed = history.calls().iter().filter(|call| !call.inputs.is_empty());
    let mut of_others: BTreeSet<u64> = attributed.map(|call| call.transaction).collect_tree();
    of_others.retain(|transaction| input.is_some() && !transactions.contains(transaction));
    let mut latest = BTreeMap::new();
    calls.extend(history.calls_since_first_input().filter(|call| {
        if call.has_tokens() {
            latest.insert(&call.by, &call.inputs);
        }
        let follows =
            latest.get(&call.by).zip(input).is_some_and(|(inputs, input)| **inputs == [input]);
        let is_related = call.is_change() && (follows || transactions.contains(&call.transaction));
        !call.has_tokens()
            && !of_others.contains(&call.transaction)
            && (is_related || call.failure.is_some())
    }));
    calls.compact_sort_by_key(|call| (call.transaction, call.at));
    let stores: BTreeSet<&str> =
        calls.iter().filter_map(|call| Some(call.operation.product()?.name)).collect_tree();
    let mut facts = Vec::new();
    let mut done = 0;
    let is_together =
        |a: &&Call, b: &&Call| (a.transaction, a.is_read()) == (b.transaction, b.is_read());
    for group in calls.chunk_by(is_together) {
        facts.push(match group[0].operation.protocol {
            Protocol::Store if stores.len() > 1 => {
                let fact = transaction(group);
                Fact {
                    text: format!("in {}, {}", group[0].operation.dependency, fact.text),
                    ..fact
                }
            }
            Protocol::Store => transaction(group),
            Protocol::Http | Protocol::Tcp => request(group[0], &calls[..done]),
        });
        done += group.len();
    }
    facts
}

/// Gives each statement and each commit its own line, because several handlers may interleave.
pub fn of_entity(calls: &[&Call]) -> Vec<Fact> {
    let mut facts: Vec<Fact> = Vec::new();
    let mut ended = BTreeSet::new();
    // The lines of the instances that wait for a lock, each since its first refused write.
    let mut waiting: BTreeMap<&Instance, Vec<usize>> = BTreeMap::new();
    for (index, call) in calls.iter().enumerate() {
        let subject = match call.inputs[..] {
            [input] if !names_only_entity(&call.sent, input) => {
                format!(" for input {}", token(input))
            }
            _ => String::new(),
        };
        if call.operation.protocol != Protocol::Store {
            let anonymous = Call { inputs: Vec::new(), ..(*call).clone() };
            facts.push(request(&anonymous, &calls[..index]));
            continue;
        }
        let mut text = statement(call, Some("a")) + &subject;
        if call.is_in_transaction && call.is_change() {
            if ended.insert(call.transaction) {
                facts.extend(end_of_transaction(call));
            }
        } else if let Some(reason) =
            failure(call).filter(|_| !call.is_in_transaction || call.executed.is_none())
        {
            text += &format!(", and {reason}");
        }
        if call.has_effect() && !call.is_in_transaction {
            text += "; it took effect";
        }
        // A statement may wait for a lock, and then takes effect at the time of its response.
        let line = Fact { at: call.executed.unwrap_or(call.at), ..fact(call, &text) };
        if call.is_change() {
            waiting.remove(&call.by);
        } else if !call.is_read() || waiting.contains_key(&call.by) {
            let lines = waiting.entry(&call.by).or_default();
            if let Some(&first) = lines.iter().find(|first| facts[**first].text == line.text) {
                facts[first].times += 1;
                facts[first].span = line.at.since(facts[first].at);
                continue;
            }
            lines.push(facts.len());
        }
        facts.push(line);
    }
    facts
}

fn end_of_transaction(call: &Call) -> Option<Fact> {
    let at = call.committed.or(call.failure.as_ref().map(|failure| failure.at))?;
    let text = match (failure(call), call.committed) {
        (Some(reason), Some(_)) => format!("{reason}; its transaction was committed"),
        (Some(reason), None) => format!("{reason}; its transaction was rolled back"),
        (None, _) => "committed its transaction".into(),
    };
    Some(Fact { at, kind: FactKind::Commit, ..fact(call, &text) })
}

pub fn of_race(&Race { read, other, write }: &Race<'_>) -> Vec<Fact> {
    let is_same = write.operation.has_same_object(&read.operation);
    let last = statement(write, Some(if is_same { "that" } else { "a" }));
    let last =
        format!("{last} and committed, without reading {} again", read.operation.local_object());
    let committed = |call: &Call, text: &str| Fact {
        at: call.committed.unwrap_or(call.at),
        ..fact(call, text)
    };
    vec![
        fact(read, &statement(read, Some("a"))),
        committed(other, &format!("{} and committed", statement(other, Some("that")))),
        Fact { is_problem: true, ..committed(write, &last) },
    ]
}
