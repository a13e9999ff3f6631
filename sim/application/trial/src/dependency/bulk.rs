//! The bulk API of Elasticsearch and OpenSearch, whose items fail alone under status 200.

use std::collections::BTreeSet;
use std::ops::Range;

use seedlog_proxy::{Header, StubResponse};
use serde_json::{Map, Value, json};

use crate::fault::ITEM_ERRORS;

/// The status of an item that creates a document which exists.
pub const CONFLICT: u64 = 409;
/// The status of an item for which the queue of a node has no room.
const REJECTED: u64 = 429;

#[derive(Clone, Copy, PartialEq, Eq, strum::EnumString, strum::Display)]
#[strum(serialize_all = "lowercase")]
enum Action {
    Index,
    Create,
    Update,
    Delete,
}

pub struct Item {
    action: Action,
    index: String,
    pub id: Option<String>,
    /// The line after that of the action. A deletion has none.
    pub source: Vec<u8>,
}

impl Item {
    /// Returns the path of its document, without an ID if the server chooses that.
    pub fn path(&self) -> String {
        format!("/{}/{}", self.index, self.id.as_deref().unwrap_or_default())
    }

    /// Returns whether a repetition changes nothing.
    pub fn is_idempotent(&self) -> bool {
        let has_script = self.action == Action::Update
            && serde_json::from_slice::<Value>(&self.source)
                .is_ok_and(|source| source.get("script").is_some());
        self.id.is_some() && !has_script
    }
}

/// Returns the items of a request, or `None` if it is not a valid bulk request.
pub fn parse(path: &str, body: &[u8]) -> Option<Vec<Item>> {
    let default_index = path.trim_end_matches('/').rsplit('/').nth(1).unwrap_or_default();
    let mut lines = body.split(|byte| *byte == b'\n').filter(|line| !line.trim_ascii().is_empty());
    let mut items = Vec::new();
    while let Some(line) = lines.next() {
        let object: Map<String, Value> = serde_json::from_slice(line).ok()?;
        let (action, target) = object.iter().next().filter(|_| object.len() == 1)?;
        let action: Action = action.parse().ok()?;
        let id = target.as_object()?.get("_id").filter(|id| !id.is_null());
        items.push(Item {
            action,
            index: target["_index"].as_str().unwrap_or(default_index).into(),
            id: id.map(|id| id.as_str().map_or_else(|| id.to_string(), String::from)),
            source: if action == Action::Delete { Vec::new() } else { lines.next()?.into() },
        });
    }
    (!items.is_empty()).then_some(items)
}

/// Returns the status of each item of a response that has an error.
pub fn errors(body: &[u8]) -> Vec<Option<u64>> {
    let response: Value = serde_json::from_slice(body).unwrap_or_default();
    let items = response["items"].as_array().into_iter().flatten();
    items.map(error_status).collect()
}

fn error_status(item: &Value) -> Option<u64> {
    let result = item.as_object()?.values().next()?;
    (!result["error"].is_null()).then(|| result["status"].as_u64().unwrap_or(REJECTED))
}

/// Elastic's clients refuse a response without this header.
pub fn product_header() -> Header {
    Header { name: "X-Elastic-Product".into(), value: b"Elasticsearch".into() }
}

/// The documents that a stub has accepted.
#[derive(Default)]
pub struct Documents {
    paths: BTreeSet<String>,
    operations: u64,
}

impl Documents {
    /// Applies all items but the rejected ones, which get the error with some name.
    pub fn respond(
        &mut self,
        items: &[Item],
        rejected: &Range<usize>,
        error: Option<&str>,
    ) -> StubResponse {
        let error = ITEM_ERRORS.iter().find(|it| Some(it.name) == error).unwrap_or(&ITEM_ERRORS[0]);
        let mut results = Vec::new();
        for (position, item) in items.iter().enumerate() {
            self.operations += 1;
            let mut result = if rejected.contains(&position) {
                failure(error.status.into(), error.name, error.reason)
            } else {
                self.apply(item)
            };
            let generated = format!("document-{}", self.operations);
            result["_index"] = json!(item.index);
            result["_type"] = json!("_doc");
            result["_id"] = json!(item.id.as_ref().unwrap_or(&generated));
            results.push(json!({ item.action.to_string(): result }));
        }
        let has_errors = results.iter().any(|result| error_status(result).is_some());
        let body = json!({ "took": 1, "errors": has_errors, "items": results });
        StubResponse { status: 200, headers: vec![product_header()], body: body.to_string().into() }
    }

    /// The stub has no initial data, so it assumes that an updated or deleted document exists.
    fn apply(&mut self, item: &Item) -> Value {
        let is_new = item.id.is_none() || self.paths.insert(item.path());
        match item.action {
            Action::Index | Action::Create if is_new => self.success(201, "created"),
            Action::Index | Action::Update => self.success(200, "updated"),
            Action::Create => {
                failure(CONFLICT, "version_conflict_engine_exception", "document already exists")
            }
            Action::Delete => {
                self.paths.remove(&item.path());
                self.success(200, "deleted")
            }
        }
    }

    fn success(&self, status: u64, result: &str) -> Value {
        json!({
            "status": status,
            "result": result,
            "_version": 1,
            "_seq_no": self.operations,
            "_primary_term": 1,
            "_shards": { "total": 1, "successful": 1, "failed": 0 },
        })
    }
}

fn failure(status: u64, kind: &str, reason: &str) -> Value {
    json!({ "status": status, "error": { "type": kind, "reason": reason } })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    #[test]
    fn any_accepted_request_gets_one_result_for_each_item() {
        let config = ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() };
        let lines =
            r#"((\{"(index|create|delete|x)":(1|\{\}|\{"_id":(1|null|"é")\})\}|\[)\n){0,4}"#;
        proptest!(config, |(body in lines)| {
            if let Some(items) = parse("/_bulk", body.as_bytes()) {
                let errors = errors(&Documents::default().respond(&items, &(0..1), None).body);
                prop_assert_eq!(errors.len(), items.len());
                prop_assert_eq!(errors[0], Some(REJECTED));
            }
        });
    }
}
