//! Subscriptions by WebSocket: each message of a topic as a JSON object.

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
use crate::hub::Subscription;
use crate::message::text;
use crate::refusal::Refusal;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Wanted {
    topic: String,
    /// `latest` unless it says `earliest`, or an offset for every partition.
    from: Option<String>,
    /// Shares the topic with the others of that group, and goes on where they were.
    group: Option<String>,
    /// Only messages with this key. In a group, all want the same one.
    key: Option<String>,
    /// That has been looked at.
    #[serde(rename = "token")]
    _token: Option<String>,
}

/// Where the messages come from.
enum Source {
    /// What is new, for all who want that.
    Hub(Subscription),
    Own(Consumer),
    Group(Consumer),
}

impl Source {
    async fn open(gateway: &Gateway, wanted: Wanted, from: Option<Offset>) -> Result<Self, String> {
        let (config, topic) = (&gateway.config, wanted.topic);
        if let Some(group) = wanted.group {
            return Consumer::in_group(config, &group, &[topic.into()]).map(Source::Group);
        }
        match from {
            Some(from) => {
                let consumer = Consumer::of_topic(config, &topic, SeekTo::Offset(from)).await;
                consumer.map(Source::Own)
            }
            None => {
                gateway.hubs.join(config, topic, wanted.key.map(Bytes::from)).await.map(Source::Hub)
            }
        }
    }
}

pub async fn subscribe(
    State(gateway): State<Arc<Gateway>>,
    Query(wanted): Query<Wanted>,
    upgrade: WebSocketUpgrade,
) -> Result<Response, Refusal> {
    let wrong = |why: &str| Err((StatusCode::BAD_REQUEST, why.to_owned()));
    let from = match wanted.from.as_deref() {
        None | Some("latest") => None,
        Some("earliest") => Some(Offset::ZERO),
        Some(offset) => match offset.parse() {
            Ok(offset @ 0..) => Some(Offset(offset)),
            Ok(_) | Err(_) => return wrong("from is latest, earliest or an offset"),
        },
    };
    if wanted.group.is_some() && from.is_some() {
        return wrong("a group goes on where it was, not from elsewhere");
    }
    gateway.find(&wanted.topic).await?;
    let key = wanted.key.clone().map(Bytes::from);
    // A partition that is shorter than that begins anew: what is before is not wanted.
    let is_wanted = move |record: &ConsumedRecord| {
        from.is_none_or(|from| record.offset >= from) && (key.is_none() || record.key == key)
    };
    let source = Source::open(&gateway, wanted, from).await;
    let mut source = source.map_err(|why| (StatusCode::SERVICE_UNAVAILABLE, why))?;
    // Subscribers say little, and a buffer is cleared with each look at what they say.
    Ok(upgrade.read_buffer_size(1 << 10).on_upgrade(async move |mut socket| {
        let mut end = gateway.end.subscribe();
        let talk = async {
            match &mut source {
                Source::Hub(subscription) => pass_on(subscription, &mut socket).await,
                Source::Own(consumer) => read(consumer, false, is_wanted, &mut socket).await,
                Source::Group(consumer) => read(consumer, true, is_wanted, &mut socket).await,
            }
        };
        let why = tokio::select! {
            why = talk => why,
            _ = end.changed() => Some("the gateway ends: come again".to_owned()),
        };
        if let Source::Group(consumer) = source {
            consumer.close().await;
        }
        if let Some(why) = why {
            let frame = CloseFrame { code: close_code::AGAIN, reason: why.into() };
            let _ = socket.send(Message::Close(Some(frame))).await;
        }
    }))
}

/// Waits for something, unless the subscriber leaves before.
async fn next<T>(socket: &mut WebSocket, comes: impl Future<Output = T>) -> Option<T> {
    let mut comes = pin!(comes);
    loop {
        tokio::select! {
            next = &mut comes => return Some(next),
            said = socket.recv() => drop(said?.ok()?),
        }
    }
}

/// Ends with a reason, or when the subscriber leaves.
async fn pass_on(subscription: &mut Subscription, socket: &mut WebSocket) -> Option<String> {
    while let Some((text, _room)) = next(socket, subscription.messages.recv()).await? {
        socket.send(Message::Text(text)).await.ok()?;
    }
    Some("too slow, or the topic cannot be read: come again, from the next offset".into())
}

/// In a group the subscriber answers each message, with any text. What is answered is committed;
/// the rest comes again, to him or to another one.
async fn read(
    consumer: &mut Consumer,
    in_group: bool,
    is_wanted: impl Fn(&ConsumedRecord) -> bool,
    socket: &mut WebSocket,
) -> Option<String> {
    loop {
        let records = match next(socket, consumer.poll()).await? {
            Ok(records) => records,
            Err(error) => return Some(format!("the topic cannot be read: {error}")),
        };
        let wanted = records.iter().enumerate().filter(|(_, record)| is_wanted(record));
        let wanted: Vec<usize> = wanted.map(|(place, _)| place).collect();
        for place in &wanted {
            socket.send(Message::Text(text(&records[*place]))).await.ok()?;
        }
        if !in_group {
            continue;
        }
        let mut answered = 0;
        let is_gone = loop {
            if answered == wanted.len() {
                break false;
            }
            match socket.recv().await {
                Some(Ok(said)) => answered += usize::from(matches!(said, Message::Text(_))),
                Some(Err(_)) | None => break true,
            }
        };
        let done = wanted.get(answered).copied().unwrap_or(records.len());
        // If others have the partitions now, they get the messages again.
        let _ = consumer.commit(&records[..done]).await;
        if is_gone {
            return None;
        }
    }
}
