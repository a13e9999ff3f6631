//! An async consumer for applications.

use std::collections::BTreeMap;
use std::sync::Arc;

use seedlog::client::GroupSetup;
use seedlog::error::ErrorCode;
use seedlog::ids::{CallId, LeaderEpoch, Offset, TopicName};
use seedlog::op::{ConsumedRecord, Op, Outcome, Position, SeekTo};
use seedlog::time::Duration;

use super::topics::Topics;
use super::{Client, connection_context};
use crate::config::Config;
use crate::error::SettingError;

/// Maximum number of records per poll.
const MAX_POLL_RECORDS: usize = 500;
/// The timeout of one poll. Empty polls are repeated.
const POLL_TIMEOUT: Duration = Duration::from_secs(1);

/// Consumes records. When dropped, it leaves its group in the background.
pub struct Consumer {
    client: Client,
    /// The poll in progress.
    poll: Option<CallId>,
    /// The outcome of a poll that completed while another call was awaited.
    polled: Option<Outcome>,
}

impl Consumer {
    /// Subscribes to topics as a member of a group. Starts at the group's committed offsets, or at
    /// `auto.offset.reset` if there are none.
    ///
    /// # Errors
    /// Returns an error if the settings are invalid.
    pub fn in_group(
        config: &Config,
        group: &str,
        topics: &[TopicName],
    ) -> Result<Self, SettingError> {
        let mut consumer = Consumer::start(config, Some(group))?;
        consumer.client.send(Op::Subscribe(topics.to_vec()));
        Ok(consumer)
    }

    /// Reads all partitions of a topic without a group, starting at `from`. With `SeekTo::Latest`,
    /// it receives every record that is sent after this call returns.
    ///
    /// # Errors
    /// Returns an error if the settings are invalid or the topic does not exist.
    pub async fn of_topic(config: &Config, topic: &str, from: SeekTo) -> Result<Self, String> {
        let topics = Topics::of(config)?;
        let to_error = |error: ErrorCode| format!("topic {topic:?}: {error}");
        let found = topics.find(topic).await.map_err(to_error)?;
        let positions: Vec<(i32, SeekTo)> = if from == SeekTo::Latest {
            let ends = topics.ends(&found).await.map_err(to_error)?.into_iter();
            ends.map(|(partition, end)| (partition, SeekTo::Offset(end))).collect()
        } else {
            (0..).take(found.partitions).map(|partition| (partition, from)).collect()
        };
        let mut consumer = Consumer::start(config, None)?;
        let partitions = positions.iter().map(|(partition, _)| (found.name.clone(), *partition));
        consumer.client.send(Op::Assign(partitions.collect()));
        for (partition, to) in positions {
            consumer.client.send(Op::Seek { topic: found.name.clone(), partition, to });
        }
        Ok(consumer)
    }

    fn start(config: &Config, group: Option<&str>) -> Result<Self, SettingError> {
        let resolved = config.resolve()?;
        let mut settings = resolved.consumer;
        // The application commits explicitly.
        settings.enable_auto_commit = false;
        let group = group.map(|id| GroupSetup { id: id.into(), instance: None, assignor: None });
        let mut context = connection_context(resolved.connector);
        context.client_id = resolved.client_id;
        let client = Client::consumer(&resolved.bootstrap, settings, group, context);
        Ok(Consumer { client, poll: None, polled: None })
    }

    /// Waits for the next records, which are ordered within each partition. This method is cancel
    /// safe.
    ///
    /// # Errors
    /// Returns an error if consuming cannot continue, for example because an offset is out of
    /// range.
    pub async fn poll(&mut self) -> Result<Arc<[ConsumedRecord]>, ErrorCode> {
        loop {
            let outcome = match self.polled.take() {
                Some(polled) => polled,
                None => {
                    let op = Op::Poll { max_records: MAX_POLL_RECORDS, timeout: POLL_TIMEOUT };
                    let poll = *self.poll.get_or_insert_with(|| self.client.send(op));
                    self.outcome(poll).await
                }
            };
            self.poll = None;
            match outcome {
                Outcome::Polled(records) if records.is_empty() => {}
                Outcome::Polled(records) => return Ok(records),
                Outcome::Failed(error) | Outcome::Unknown(error) => return Err(error),
                Outcome::Rebalanced(_)
                | Outcome::Done
                | Outcome::Sent { .. }
                | Outcome::Committed(_)
                | Outcome::Answered(_) => {}
            }
        }
    }

    /// Commits these records and all earlier ones in their partitions.
    ///
    /// # Errors
    /// Returns an error if the commit fails, for example because the partitions were reassigned.
    pub async fn commit(&mut self, done: &[ConsumedRecord]) -> Result<(), ErrorCode> {
        let next = done
            .iter()
            .map(|record| ((record.topic.clone(), record.partition), record.offset.next()));
        // The map keeps the last offset of each partition.
        let next: BTreeMap<(TopicName, i32), Offset> = next.collect();
        let position = |((topic, partition), offset)| Position {
            topic,
            partition,
            offset,
            leader_epoch: LeaderEpoch::NONE,
            metadata: None,
        };
        let call = self.client.send(Op::Commit(Some(next.into_iter().map(position).collect())));
        match self.outcome(call).await {
            Outcome::Failed(error) | Outcome::Unknown(error) => Err(error),
            Outcome::Done
            | Outcome::Polled(_)
            | Outcome::Rebalanced(_)
            | Outcome::Sent { .. }
            | Outcome::Committed(_)
            | Outcome::Answered(_) => Ok(()),
        }
    }

    /// Leaves the group, if any, so that its partitions are reassigned immediately.
    pub async fn close(mut self) {
        let call = self.client.send(Op::Close);
        let _ = self.outcome(call).await;
    }

    /// Waits for the outcome of a call. Saves the outcome of a poll that completes first.
    async fn outcome(&mut self, of: CallId) -> Outcome {
        loop {
            let (call, outcome) = self.client.outcome().await;
            if call == of {
                return outcome;
            }
            if Some(call) == self.poll {
                self.polled = Some(outcome);
            }
        }
    }
}

impl Drop for Consumer {
    fn drop(&mut self) {
        self.client.send(Op::Close);
    }
}
