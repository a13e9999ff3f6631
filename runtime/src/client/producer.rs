//! A producer for programs of one's own.

use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::sync::Arc;

use seedlog::client::{Producer as Machine, ProducerSetup, SPACE};
use seedlog::defect::Defects;
use seedlog::error::ErrorCode;
use seedlog::ids::{CallId, Offset};
use seedlog::op::{Op, Outcome, SendRecord};
use seedlog::record::Compression;
use tokio::sync::{mpsc, oneshot};

use super::Client;
use crate::config::Config;
use crate::entropy::seed;
use crate::security::{CLIENT_ID, Connectors};
use crate::socket::ConnectionContext;

/// Sends records. Its clones are the same producer; it ends with the last of them.
#[derive(Clone)]
pub struct Producer(mpsc::UnboundedSender<(SendRecord, oneshot::Sender<Outcome>)>);

/// Where a record is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sent {
    pub partition: i32,
    pub offset: Offset,
}

/// A record that was not acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Unsent {
    pub error: ErrorCode,
    /// It may be in the topic all the same.
    pub is_doubtful: bool,
}

impl Display for Unsent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let doubt = if self.is_doubtful { ", and it may be there all the same" } else { "" };
        write!(f, "the record was not acknowledged: {}{doubt}", self.error)
    }
}

impl std::error::Error for Unsent {}

impl Producer {
    /// Connects when there is something to send.
    ///
    /// # Errors
    /// What is wrong with the settings.
    pub fn start(config: &Config) -> Result<Self, String> {
        let resolved = config.resolve()?;
        let compression = Some(Compression::from(resolved.producer.compression_type));
        let connectors = Connectors::of_client(resolved.connector);
        let client_id = resolved.client_id.clone();
        let context = ConnectionContext {
            connectors,
            compression,
            client_id,
            ..ConnectionContext::default()
        };
        let setup = Arc::new(ProducerSetup {
            client_id: resolved.client_id.unwrap_or_else(|| CLIENT_ID.into()),
            bootstrap: resolved.bootstrap,
            config: resolved.producer,
            defects: Defects::NONE,
            partitioner: None,
            transactional_id: None,
            space: SPACE,
        });
        let start = move |now, out: &mut _| Machine::start(&setup, seed(), now, out);
        let client = Client::run_in(context, start);
        let (asker, asks) = mpsc::unbounded_channel();
        tokio::spawn(carry(client, asks));
        Ok(Producer(asker))
    }

    /// Sends a record, after all that were sent before, and returns what waits until as many
    /// replicas have it as `acks` says. Whoever has many sends them first, and waits then.
    ///
    /// # Errors
    /// It was not acknowledged.
    pub fn send(
        &self,
        record: SendRecord,
    ) -> impl Future<Output = Result<Sent, Unsent>> + Send + use<> {
        let (answer, answered) = oneshot::channel();
        let _ = self.0.send((record, answer));
        async {
            match answered.await {
                Ok(Outcome::Sent { partition, offset, .. }) => Ok(Sent { partition, offset }),
                Ok(Outcome::Unknown(error)) => Err(Unsent { error, is_doubtful: true }),
                Ok(Outcome::Failed(error)) => Err(Unsent { error, is_doubtful: false }),
                Ok(
                    Outcome::Done
                    | Outcome::Polled(_)
                    | Outcome::Rebalanced(_)
                    | Outcome::Committed(_)
                    | Outcome::Answered(_),
                ) => panic!("a producer sends or fails"),
                Err(_) => Err(Unsent { error: ErrorCode::RequestTimedOut, is_doubtful: true }),
            }
        }
    }
}

/// Brings each outcome to whoever waits for it.
async fn carry(
    mut client: Client,
    mut asks: mpsc::UnboundedReceiver<(SendRecord, oneshot::Sender<Outcome>)>,
) {
    let mut waiting: BTreeMap<CallId, oneshot::Sender<Outcome>> = BTreeMap::new();
    let mut farewell = None;
    loop {
        tokio::select! {
            ask = asks.recv(), if farewell.is_none() => match ask {
                Some((record, answer)) => {
                    waiting.insert(CallId(client.calls), answer);
                    client.send(Op::Send(record));
                }
                None => {
                    farewell = Some(CallId(client.calls));
                    client.send(Op::Close);
                }
            },
            (call, outcome) = client.outcome() => {
                if let Some(answer) = waiting.remove(&call) {
                    let _ = answer.send(outcome);
                } else if farewell == Some(call) {
                    return;
                }
            }
        }
    }
}
