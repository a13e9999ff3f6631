//! How inputs reach the application.

use std::ops::Range;
use std::time::Duration;

use seedlog::ids::TopicName;
use seedlog::time::Instant;

use crate::cluster::Cluster;
use crate::history::{History, Name, Partition, Trace};
use crate::inputs::{Input, Inputs};

/// How long the inputs wait for instances that get no partition.
const READY_TIMEOUT: Duration = Duration::from_secs(5);

pub trait Source {
    /// Returns whether the running instances would receive an input now.
    fn is_ready(&mut self, history: &History, running: &[&Name], now: Instant) -> bool;

    /// Begins to send the inputs with these numbers, and adds them to the history.
    fn send(&mut self, cluster: &mut dyn Cluster, history: &mut History, numbers: Range<usize>);

    /// Returns whether all inputs so far have arrived.
    fn is_done(&self, cluster: &dyn Cluster, history: &History) -> bool;
}

/// Writes the inputs to a topic.
pub struct TopicSource<'a> {
    inputs: &'a Inputs,
    topic: TopicName,
    /// When the application first fetched from the topic.
    first_fetch: Option<Instant>,
}

impl<'a> TopicSource<'a> {
    pub const fn new(inputs: &'a Inputs, topic: TopicName) -> TopicSource<'a> {
        TopicSource { inputs, topic, first_fetch: None }
    }
}

impl Source for TopicSource<'_> {
    /// Waits until every partition is read, so that a consumer that starts at the latest offset
    /// misses nothing.
    fn is_ready(&mut self, history: &History, running: &[&Name], now: Instant) -> bool {
        let is_read = |partition: &Partition| {
            history.clients.values().any(|client| client.positions.contains_key(partition))
        };
        let partitions = || history.logs.keys().filter(|partition| partition.topic == self.topic);
        if !partitions().any(is_read) {
            return false;
        }
        let is_fetching =
            |name: &&Name| history.clients.get(*name).is_some_and(|it| !it.positions.is_empty());
        (partitions().all(is_read) && running.iter().all(is_fetching))
            || now >= *self.first_fetch.get_or_insert(now) + READY_TIMEOUT
    }

    fn send(&mut self, cluster: &mut dyn Cluster, history: &mut History, numbers: Range<usize>) {
        let records: Vec<Input> = numbers.map(|number| self.inputs.get(number)).collect();
        for Input { key, partition, .. } in &records {
            history.inputs.push(Trace {
                written: cluster.now(),
                key: key.as_deref().map(Name::from),
                partition: Partition { topic: self.topic.clone(), index: *partition },
                records: Vec::new(),
                rows: Vec::new(),
                most_rows: 0,
                fetches: Vec::new(),
                batches: Vec::new(),
            });
        }
        cluster.write(&self.topic, &records);
    }

    fn is_done(&self, cluster: &dyn Cluster, history: &History) -> bool {
        !cluster.is_writing() && history.inputs.last().is_none_or(|it| !it.records.is_empty())
    }
}
