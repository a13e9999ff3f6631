//! Checks a service's input and changelog topics, and tracks the end offsets of the inputs.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use seedlog::error::ErrorCode;
use seedlog::ids::{Offset, TopicName};

use crate::client::topics::Topics;
use crate::log::warn;

/// Why the topics of a service are not ready.
#[derive(Debug, thiserror::Error)]
enum TopicError {
    #[error("waiting for topic {input:?}: {code}")]
    Input { input: TopicName, code: ErrorCode },
    #[error("changelog {changelog:?}: {code}")]
    Changelog { changelog: TopicName, code: ErrorCode },
    #[error(
        "cannot start processing: changelog {changelog:?} has {found} partitions, but needs \
         {needed} to match {input:?}; add partitions to it"
    )]
    TooFewPartitions { changelog: TopicName, found: usize, needed: usize, input: TopicName },
}

/// Interval between checks for missing topics.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// The end offsets of the input partitions. They are fetched separately, because a member with a
/// full buffer stops fetching and would report a stale lag.
#[derive(Clone, Debug, Default)]
pub struct EndOffsets(Arc<Mutex<BTreeMap<(TopicName, i32), Offset>>>);

impl EndOffsets {
    pub fn of(&self, topic: &TopicName, partition: i32) -> Option<Offset> {
        let ends = self.0.lock().expect("the lock should not be poisoned");
        ends.get(&(topic.clone(), partition)).copied()
    }
}

#[derive(Clone)]
pub struct ServiceTopics {
    pub topics: Topics,
    pub inputs: Vec<TopicName>,
    pub changelog: Option<TopicName>,
    pub ends: EndOffsets,
}

impl ServiceTopics {
    /// Waits until all topics exist, and warns about what is missing. Creates the changelog.
    pub async fn prepare(self) {
        let mut last_warning = String::new();
        while let Err(error) = self.check().await {
            let missing = error.to_string();
            if missing != last_warning {
                warn(&missing);
                last_warning = missing;
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }

    async fn check(&self) -> Result<(), TopicError> {
        for input in &self.inputs {
            let to_error = |error| TopicError::Input { input: input.clone(), code: error };
            let input = self.topics.find(input).await.map_err(to_error)?;
            let Some(changelog) = &self.changelog else { continue };
            let found = match self.topics.find(changelog).await {
                Ok(found) => found.partitions,
                Err(ErrorCode::UnknownTopicOrPartition) => {
                    let created = self.topics.create_compacted(changelog, input.partitions).await;
                    created.map_err(|error| TopicError::Changelog {
                        changelog: changelog.clone(),
                        code: error,
                    })?;
                    input.partitions
                }
                Err(error) => {
                    return Err(TopicError::Changelog {
                        changelog: changelog.clone(),
                        code: error,
                    });
                }
            };
            if found < input.partitions {
                return Err(TopicError::TooFewPartitions {
                    changelog: changelog.clone(),
                    found,
                    needed: input.partitions,
                    input: input.name,
                });
            }
        }
        Ok(())
    }

    /// Fetches the end offsets of the inputs. Returns whether a broker responded within `timeout`.
    pub async fn refresh(&self, timeout: Duration) -> bool {
        let mut is_reachable = false;
        let fetch = async {
            for input in &self.inputs {
                let found = self.topics.find(input).await;
                is_reachable |= matches!(found, Ok(_) | Err(ErrorCode::UnknownTopicOrPartition));
                let Ok(topic) = found else { return };
                let Ok(ends) = self.topics.ends(&topic).await else { return };
                let ends = ends.into_iter().map(|(at, end)| ((topic.name.clone(), at), end));
                self.ends.0.lock().expect("the lock should not be poisoned").extend(ends);
            }
        };
        let _ = tokio::time::timeout(timeout, fetch).await;
        is_reachable
    }
}
