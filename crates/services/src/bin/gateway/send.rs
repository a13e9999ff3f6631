//! Messages from callers: each is answered once all replicas in sync have it.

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
use crate::guard::Known;
use crate::message::Message;
use crate::refusal::{Answer, Refusal, read, refused};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Batch {
    topic: Option<String>,
    messages: Vec<Message>,
}

pub async fn one(
    State(gateway): State<Arc<Gateway>>,
    Extension(caller): Extension<Known>,
    body: Bytes,
) -> Result<Answer, Refusal> {
    let batch = Batch { topic: None, messages: vec![read(&body)?] };
    Ok(gateway.send(&caller, batch).await?.remove(0))
}

/// Each message has a result of its own, in their order. The status is the worst of them.
pub async fn batch(
    State(gateway): State<Arc<Gateway>>,
    Extension(caller): Extension<Known>,
    body: Bytes,
) -> Result<Answer, Refusal> {
    let answers = gateway.send(&caller, read(&body)?).await?;
    let worst = answers.iter().map(|(status, _)| *status).max().unwrap_or(StatusCode::CREATED);
    let results: Vec<Value> = answers.into_iter().map(|(_, Json(result))| result).collect();
    Ok((worst, Json(json!({ "results": results }))))
}

impl Gateway {
    /// Sends the messages in their order, or none if one of them is wrong.
    async fn send(&self, caller: &Known, batch: Batch) -> Result<Vec<Answer>, Refusal> {
        caller.take(batch.messages.len())?;
        let mut records = Vec::new();
        for message in batch.messages {
            let topic = message.topic.clone().or_else(|| batch.topic.clone());
            let topic = topic.ok_or((StatusCode::BAD_REQUEST, "name a topic".to_owned()))?;
            self.find(&topic).await?;
            self.guard.fits(&topic, &message.value)?;
            records.push(message.record(&topic));
        }
        let send = |record: SendRecord| (record.topic.clone(), self.producer.send(record));
        let sends: Vec<_> = records.into_iter().map(send).collect();
        let mut answers = Vec::new();
        for (topic, sent) in sends {
            answers.push(match sent.await {
                Ok(Sent { partition, offset }) => {
                    self.published.fetch_add(1, Ordering::Relaxed);
                    let place = json!({
                        "topic": &*topic, "partition": partition, "offset": offset.0
                    });
                    (StatusCode::CREATED, Json(place))
                }
                Err(unsent) => {
                    let (status, why) = refused(unsent.error, unsent);
                    (status, Json(json!({ "error": why })))
                }
            });
        }
        Ok(answers)
    }
}
