//! WebSocket subscriptions. Each message of a topic is delivered as a JSON object.

use std::pin::pin;
use std::sync::Arc;

use axum::body::Bytes;
use axum::extract::ws::{CloseFrame, Message, WebSocket, WebSocketUpgrade, close_code};
use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::response::Response;
use seedlog::ids::Offset;
use seedlog::op::{ConsumedRecord, SeekTo};
use seedlog_runtime::Consumer;
use serde::Deserialize;

use crate::Gateway;
use crate::error::ApiError;
use crate::hub::Subscription;
use crate::message::text;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SubscribeParams {
    topic: String,
    /// `latest` (the default), `earliest`, or an offset that applies to every partition.
    from: Option<String>,
    /// Joins this consumer group and resumes from its committed offsets.
    group: Option<String>,
    /// Delivers only messages with this key. All members of a group must use the same key.
    key: Option<String>,
    /// Already checked by the authentication middleware.
    #[serde(rename = "token")]
    _token: Option<String>,
}

/// The source of a subscription's messages.
enum Source {
    /// The topic's shared consumer, which starts at the latest offset.
    Hub(Subscription),
    Dedicated(Consumer),
    Group(Consumer),
}

impl Source {
    async fn open(
        gateway: &Gateway,
        params: SubscribeParams,
        from: Option<Offset>,
    ) -> Result<Self, String> {
        let config = &gateway.config;
        let topic = params.topic;
        if let Some(group) = params.group {
            return Ok(Source::Group(Consumer::in_group(config, &group, &[topic.into()])?));
        }
        match from {
            Some(from) => {
                let consumer = Consumer::of_topic(config, &topic, SeekTo::Offset(from)).await;
                consumer.map(Source::Dedicated)
            }
            None => {
                gateway.hubs.join(config, topic, params.key.map(Bytes::from)).await.map(Source::Hub)
            }
        }
    }
}

pub async fn subscribe(
    State(gateway): State<Arc<Gateway>>,
    Query(params): Query<SubscribeParams>,
    upgrade: WebSocketUpgrade,
) -> Result<Response, ApiError> {
    let bad_request = |reason: &str| Err((StatusCode::BAD_REQUEST, reason.to_owned()));
    let from = match params.from.as_deref() {
        None | Some("latest") => None,
        Some("earliest") => Some(Offset::ZERO),
        Some(offset) => match offset.parse() {
            Ok(offset @ 0..) => Some(Offset(offset)),
            Ok(_) | Err(_) => return bad_request("from must be latest, earliest or an offset"),
        },
    };
    if params.group.is_some() && from.is_some() {
        return bad_request("from cannot be used with group: a group resumes from its offsets");
    }
    gateway.find(&params.topic).await?;
    let key = params.key.clone().map(Bytes::from);
    // If `from` is past the end of a partition, the consumer resets its position. Skip the earlier
    // records.
    let matches_key = move |record: &ConsumedRecord| {
        from.is_none_or(|from| record.offset >= from) && (key.is_none() || record.key == key)
    };
    let source = Source::open(&gateway, params, from).await;
    let mut source = source.map_err(|reason| (StatusCode::SERVICE_UNAVAILABLE, reason))?;
    // Subscribers send little data, and the read buffer is zeroed on every read, so keep it small.
    Ok(upgrade.read_buffer_size(1 << 10).on_upgrade(async move |mut socket| {
        let mut end = gateway.end.subscribe();
        let deliver = async {
            match &mut source {
                Source::Hub(subscription) => forward(subscription, &mut socket).await,
                Source::Dedicated(consumer) => {
                    read(consumer, false, matches_key, &mut socket).await
                }
                Source::Group(consumer) => read(consumer, true, matches_key, &mut socket).await,
            }
        };
        let reason = tokio::select! {
            reason = deliver => reason,
            _ = end.changed() => Some("the gateway is shutting down; reconnect".to_owned()),
        };
        if let Source::Group(consumer) = source {
            consumer.close().await;
        }
        if let Some(reason) = reason {
            let frame = CloseFrame { code: close_code::AGAIN, reason: reason.into() };
            let _ = socket.send(Message::Close(Some(frame))).await;
        }
    }))
}

/// Awaits a future. Returns `None` if the subscriber disconnects first.
async fn next<T>(socket: &mut WebSocket, future: impl Future<Output = T>) -> Option<T> {
    let mut future = pin!(future);
    loop {
        tokio::select! {
            next = &mut future => return Some(next),
            frame = socket.recv() => drop(frame?.ok()?),
        }
    }
}

/// Forwards messages from the hub. Returns the close reason, or `None` if the subscriber
/// disconnected.
async fn forward(subscription: &mut Subscription, socket: &mut WebSocket) -> Option<String> {
    while let Some((text, _permit)) = next(socket, subscription.messages.recv()).await? {
        socket.send(Message::Text(text)).await.ok()?;
    }
    Some("subscriber too slow, or topic unreadable; reconnect from the next offset".into())
}

/// Forwards messages from a dedicated consumer. In a group, the subscriber acknowledges each
/// message with any text frame. Acknowledged messages are committed. The others are redelivered,
/// possibly to another member.
async fn read(
    consumer: &mut Consumer,
    in_group: bool,
    matches_key: impl Fn(&ConsumedRecord) -> bool,
    socket: &mut WebSocket,
) -> Option<String> {
    loop {
        let records = match next(socket, consumer.poll()).await? {
            Ok(records) => records,
            Err(error) => return Some(format!("cannot read the topic: {error}")),
        };
        let matching = records.iter().enumerate().filter(|(_, record)| matches_key(record));
        let matching: Vec<usize> = matching.map(|(index, _)| index).collect();
        for index in &matching {
            socket.send(Message::Text(text(&records[*index]))).await.ok()?;
        }
        if !in_group {
            continue;
        }
        let mut acknowledged = 0;
        let is_disconnected = loop {
            if acknowledged == matching.len() {
                break false;
            }
            match socket.recv().await {
                Some(Ok(frame)) => acknowledged += usize::from(matches!(frame, Message::Text(_))),
                Some(Err(_)) | None => break true,
            }
        };
        let done = matching.get(acknowledged).copied().unwrap_or(records.len());
        // If the commit fails after a rebalance, the new owners receive the messages again.
        let _ = consumer.commit(&records[..done]).await;
        if is_disconnected {
            return None;
        }
    }
}
