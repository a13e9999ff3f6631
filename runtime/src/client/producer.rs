//! An async producer for applications.

use std::collections::BTreeMap;
use std::fmt::{self, Display};

use seedlog::error::ErrorCode;
use seedlog::ids::{CallId, Offset};
use seedlog::op::{Op, Outcome, SendRecord};
use tokio::sync::{mpsc, oneshot};

use super::{Client, connection_context};
use crate::config::Config;
use crate::error::SettingError;

/// Sends records. Clones share one producer, which closes when the last clone is dropped.
#[derive(Clone)]
pub struct Producer(mpsc::UnboundedSender<(SendRecord, oneshot::Sender<Outcome>)>);

/// The position of an acknowledged record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sent {
    pub partition: i32,
    pub offset: Offset,
}

/// The error for a record that was not acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Unsent {
    pub error: ErrorCode,
    /// Whether the record may have been written despite the error.
    pub is_doubtful: bool,
}

impl Display for Unsent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let caveat = if self.is_doubtful { "; it may still have been written" } else { "" };
        write!(f, "the record was not acknowledged: {}{caveat}", self.error)
    }
}

impl std::error::Error for Unsent {}

impl Producer {
    /// Creates a producer. It connects when the first record is sent.
    ///
    /// # Errors
    /// Returns an error if the settings are invalid.
    pub fn start(config: &Config) -> Result<Self, SettingError> {
        let resolved = config.resolve()?;
        let mut context = connection_context(resolved.connector);
        context.client_id = resolved.client_id;
        let client = Client::producer(&resolved.bootstrap, resolved.producer, context);
        let (sender, requests) = mpsc::unbounded_channel();
        tokio::spawn(dispatch(client, requests));
        Ok(Producer(sender))
    }

    /// Queues a record, and returns a future that completes when the record is acknowledged
    /// according to `acks`. Records are sent in call order. For throughput, queue many records
    /// before awaiting any.
    ///
    /// # Errors
    /// The future returns an error if the record was not acknowledged.
    pub fn send(
        &self,
        record: SendRecord,
    ) -> impl Future<Output = Result<Sent, Unsent>> + Send + use<> {
        let (reply, outcome) = oneshot::channel();
        let _ = self.0.send((record, reply));
        async {
            match outcome.await {
                Ok(Outcome::Sent { partition, offset, .. }) => Ok(Sent { partition, offset }),
                Ok(Outcome::Unknown(error)) => Err(Unsent { error, is_doubtful: true }),
                Ok(Outcome::Failed(error)) => Err(Unsent { error, is_doubtful: false }),
                Ok(
                    Outcome::Done
                    | Outcome::Polled(_)
                    | Outcome::Rebalanced(_)
                    | Outcome::Committed(_)
                    | Outcome::Answered(_),
                ) => panic!("unexpected outcome of a send"),
                Err(_) => Err(Unsent { error: ErrorCode::RequestTimedOut, is_doubtful: true }),
            }
        }
    }
}

/// Passes records to the client, and routes each outcome to its caller.
async fn dispatch(
    mut client: Client,
    mut requests: mpsc::UnboundedReceiver<(SendRecord, oneshot::Sender<Outcome>)>,
) {
    let mut waiting: BTreeMap<CallId, oneshot::Sender<Outcome>> = BTreeMap::new();
    let mut close_call = None;
    loop {
        tokio::select! {
            request = requests.recv(), if close_call.is_none() => match request {
                Some((record, reply)) => {
                    waiting.insert(client.send(Op::Send(record)), reply);
                }
                None => close_call = Some(client.send(Op::Close)),
            },
            (call, outcome) = client.outcome() => {
                if let Some(reply) = waiting.remove(&call) {
                    let _ = reply.send(outcome);
                } else if close_call == Some(call) {
                    return;
                }
            }
        }
    }
}
