//! Runs parts of a bulk write, and builds the response to the whole.

use std::io::{self, ErrorKind::ConnectionAborted};

use super::bson::{Document, Value, document};
use super::client::Client;
use super::operation::{is_ordered, items_field};
use super::outcome::{ITEM_COUNTS, failures};
use super::wire::Message;

/// Runs any command. The server reports only the totals of a bulk write, so its items run one by
/// one if they may or may not add to a value. The response then has [`ITEM_COUNTS`].
pub fn run(server: &mut Client, message: &Message) -> io::Result<Message> {
    let items = message.body.get("updates").items();
    if items.len() < 2 || !items.iter().any(may_add) {
        return server.exchange(message);
    }
    let mut single = message.clone();
    let mut responses = Vec::new();
    let mut ids = message.body.get("stmtIds").items().iter().cloned();
    let is_in_transaction = message.body.has("autocommit");
    for (index, item) in (0_i32..).zip(items) {
        single.body.set("updates", vec![item.clone()].into());
        if single.body.has("txnNumber") && !is_in_transaction {
            single.body.set("stmtIds", vec![ids.next().unwrap_or(index.into())].into());
        }
        let response = server.exchange(&single)?;
        if !response.body.get("ok").is_true() {
            return Ok(response);
        }
        let has_failed = response.body.has("writeErrors");
        responses.push(response.body);
        if has_failed && (is_in_transaction || is_ordered(&message.body)) {
            break;
        }
        single.body.remove("startTransaction");
        single.body.remove("readConcern");
    }
    Ok(message.response(merged(&responses)))
}

fn may_add(item: &Value) -> bool {
    let Some(change) = item.get("u").document() else { return true };
    let adds = ["$inc", "$mul", "$push"].iter().any(|operator| change.has(operator));
    change.has("$addToSet") || (adds && !item.get("upsert").is_true())
}

/// Combines the responses to consecutive single updates.
fn merged(responses: &[Document]) -> Document {
    let mut whole = responses.last().cloned().unwrap_or_default();
    for name in ["n", "nModified"] {
        let total: i64 = responses.iter().filter_map(|single| single.get(name).integer()).sum();
        whole.set(name, i32::try_from(total).unwrap_or(i32::MAX).into());
    }
    for name in ["upserted", "writeErrors", "retriedStmtIds"] {
        let entries = (0_i32..).zip(responses).filter_map(|(index, single)| {
            let entry = single.get(name).items().first()?;
            let moved = entry.document().map(|entry| entry.clone().with("index", index));
            Some(moved.map_or_else(|| entry.clone(), Value::from))
        });
        let entries = Vec::from_iter(entries);
        if !entries.is_empty() {
            whole.set(name, entries.into());
        }
    }
    let counts =
        (0_i32..).zip(responses).map(|(index, single)| single.clone().with("index", index));
    whole.with(ITEM_COUNTS, Vec::from_iter(counts.map(Value::from)))
}

/// Runs a bulk write without one item. An ordered write ends there.
pub fn fail_item(server: &mut Client, message: &Message, index: usize) -> io::Result<Message> {
    let body = &message.body;
    let field = items_field(body).ok_or(ConnectionAborted)?;
    let failing = i32::try_from(index).map_err(io::Error::other)?;
    let mut items = Vec::new();
    let mut ids = Vec::new();
    for (id, item) in (0_i32..).zip(body.get(field).items()) {
        if id < failing || (id > failing && !is_ordered(body)) {
            items.push(item.clone());
            ids.push(Value::from(id));
        }
    }
    let mut response = if items.is_empty() {
        message.response(empty_result(body))
    } else {
        let mut reduced = message.clone();
        reduced.body.set(field, items.into());
        // A retry of the whole command must skip exactly these items.
        if body.has("txnNumber") {
            reduced.body.set("stmtIds", ids.into());
        }
        run(server, &reduced)?
    };
    let has_stopped = is_ordered(body) && !failures(body, index, &response.body).is_empty();
    if response.body.get("ok").is_true() && !has_stopped {
        add_item_error(&mut response.body, failing);
    }
    Ok(response)
}

/// Gives an item the error that it gets in a sharded cluster when its shard cannot be reached.
/// The server has not seen that item, so the indexes of the later ones are moved.
pub fn add_item_error(response: &mut Document, index: i32) {
    let error = document!("code" => 6, "errmsg" => "the host of this write is unreachable");
    if let Some(Value::Document(mut cursor)) = response.remove("cursor") {
        let entry = error.with("ok", Value::Double(0)).with("idx", index).with("n", 0);
        let entries = shifted(cursor.get("firstBatch"), "idx", index, Some(entry));
        cursor.set("firstBatch", entries);
        response.set("cursor", cursor.into());
        let count = response.get("nErrors").integer().and_then(|count| count.try_into().ok());
        response.set("nErrors", Value::Int32(count.unwrap_or(0) + 1));
        return;
    }
    let entry = Some(error.with("index", index));
    response.set("writeErrors", shifted(response.get("writeErrors"), "index", index, entry));
    for list in ["upserted", ITEM_COUNTS] {
        if response.has(list) {
            response.set(list, shifted(response.get(list), "index", index, None));
        }
    }
}

/// Increments a field in the entries in which it is at least `first`, and inserts a new entry.
fn shifted(entries: &Value, field: &str, first: i32, new: Option<Document>) -> Value {
    let mut entries = Vec::from_iter(entries.items().iter().filter_map(Value::document).cloned());
    for entry in &mut entries {
        if let Value::Int32(index) = *entry.get(field)
            && index >= first
        {
            entry.set(field, index.saturating_add(1).into());
        }
    }
    let position = entries.partition_point(|entry| *entry.get(field) < Value::Int32(first));
    entries.splice(position..position, new);
    Value::Array(entries.into_iter().map(Value::from).collect())
}

/// Returns the response to a bulk write that has run none of its items.
fn empty_result(command: &Document) -> Document {
    let mut response = document!("ok" => Value::Double(1_f64.to_bits()), "nModified" => 0);
    if command.first_name() != "bulkWrite" {
        return response.with("n", 0);
    }
    for count in ["nInserted", "nUpserted", "nMatched", "nDeleted"] {
        response.set(count, 0.into());
    }
    response.with("cursor", document!("id" => 0_i64, "ns" => "admin.$cmd.bulkWrite"))
}
