//! The produce endpoints. A request completes once all in-sync replicas have its messages.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use axum::body::Bytes;
use axum::extract::{Extension, State};
use axum::http::StatusCode;
use axum::response::Json;
use seedlog::op::SendRecord;
use seedlog_runtime::Sent;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::Gateway;
use crate::error::{ApiError, JsonResponse, kafka_error, read};
use crate::guard::SharedCaller;
use crate::message::Message;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Batch {
    topic: Option<String>,
    messages: Vec<Message>,
}

pub async fn one(
    State(gateway): State<Arc<Gateway>>,
    Extension(caller): Extension<SharedCaller>,
    body: Bytes,
) -> Result<JsonResponse, ApiError> {
    let batch = Batch { topic: None, messages: vec![read(&body)?] };
    Ok(gateway.send(&caller, batch).await?.remove(0))
}

/// Produces a batch and returns one result per message, in order. The response has the highest of
/// their statuses.
pub async fn batch(
    State(gateway): State<Arc<Gateway>>,
    Extension(caller): Extension<SharedCaller>,
    body: Bytes,
) -> Result<JsonResponse, ApiError> {
    let responses = gateway.send(&caller, read(&body)?).await?;
    let worst = responses.iter().map(|(status, _)| *status).max().unwrap_or(StatusCode::CREATED);
    let results: Vec<Value> = responses.into_iter().map(|(_, Json(result))| result).collect();
    Ok((worst, Json(json!({ "results": results }))))
}

impl Gateway {
    /// Sends the messages in order. Sends nothing if any message is invalid.
    async fn send(
        &self,
        caller: &SharedCaller,
        batch: Batch,
    ) -> Result<Vec<JsonResponse>, ApiError> {
        caller.take(batch.messages.len())?;
        let mut records = Vec::new();
        for message in batch.messages {
            let topic = message.topic.clone().or_else(|| batch.topic.clone());
            let topic = topic.ok_or((StatusCode::BAD_REQUEST, "topic is required".to_owned()))?;
            self.find(&topic).await?;
            self.guard.validate(&topic, &message.value)?;
            records.push(message.record(&topic));
        }
        let send = |record: SendRecord| (record.topic.clone(), self.producer.send(record));
        let sends: Vec<_> = records.into_iter().map(send).collect();
        let mut responses = Vec::new();
        for (topic, sent) in sends {
            responses.push(match sent.await {
                Ok(Sent { partition, offset }) => {
                    self.published.fetch_add(1, Ordering::Relaxed);
                    let position = json!({
                        "topic": &*topic, "partition": partition, "offset": offset.0
                    });
                    (StatusCode::CREATED, Json(position))
                }
                Err(unsent) => {
                    let (status, reason) = kafka_error(unsent.error, unsent);
                    (status, Json(json!({ "error": reason })))
                }
            });
        }
        Ok(responses)
    }
}
