//! The topics of a service: whether they are there as it needs them, and how far they go.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use seedlog::error::ErrorCode;
use seedlog::ids::{Offset, TopicName};

use crate::client::topics::Topics;
use crate::log::warn;

/// Between two looks at what is missing.
const PAUSE: Duration = Duration::from_secs(5);
/// A page about the service does not wait longer for brokers.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(1);

/// Where the logs of the inputs end, as their leaders say. A member whose room for records is full
/// reads nothing, and hears of nothing new.
#[derive(Clone, Debug, Default)]
pub struct Ends(Arc<Mutex<BTreeMap<(TopicName, i32), Offset>>>);

impl Ends {
    pub fn of(&self, topic: &TopicName, partition: i32) -> Option<Offset> {
        let ends = self.0.lock().expect("no panic while held");
        ends.get(&(topic.clone(), partition)).copied()
    }
}

#[derive(Clone)]
pub struct ServiceTopics {
    pub topics: Topics,
    pub inputs: Vec<TopicName>,
    pub changelog: Option<TopicName>,
    pub ends: Ends,
}

impl ServiceTopics {
    /// Waits until the service has all that it needs, and says what it lacks.
    pub async fn prepare(self) {
        let mut said = String::new();
        while let Err(missing) = self.look().await {
            if missing != said {
                warn(&missing);
                said = missing;
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    async fn look(&self) -> Result<(), String> {
        for input in &self.inputs {
            let wrong = |error| format!("waits for topic {input:?}: {error}");
            let input = self.topics.find(input).await.map_err(wrong)?;
            let Some(changelog) = &self.changelog else { continue };
            let found = match self.topics.find(changelog).await {
                Ok(found) => found.partitions,
                Err(ErrorCode::UnknownTopicOrPartition) => {
                    let made = self.topics.create_compacted(changelog, input.partitions).await;
                    made.map_err(|error| format!("changelog {changelog:?}: {error}"))?;
                    input.partitions
                }
                Err(error) => return Err(format!("changelog {changelog:?}: {error}")),
            };
            if found < input.partitions {
                return Err(format!(
                    "nothing is read: changelog {changelog:?} has {found} partitions, and needs \
                     the {} of {:?}",
                    input.partitions, input.name
                ));
            }
        }
        Ok(())
    }

    /// Asks how far the inputs go.
    pub async fn refresh(&self) {
        let ask = async {
            for input in &self.inputs {
                let Ok(topic) = self.topics.find(input).await else { return };
                let Ok(ends) = self.topics.ends(&topic).await else { return };
                let ends = ends.into_iter().map(|(at, end)| ((topic.name.clone(), at), end));
                self.ends.0.lock().expect("no panic while held").extend(ends);
            }
        };
        let _ = tokio::time::timeout(REFRESH_TIMEOUT, ask).await;
    }
}
