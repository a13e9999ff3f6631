//! Metrics in the Prometheus text format. The names match those of Kafka's exported metrics.

use std::collections::BTreeMap;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric, text};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::Registry;
use seedlog::broker::Broker;
use seedlog::controller::Controller;
use seedlog::log::Log;

type Labels = Vec<(&'static str, String)>;

/// A per-log metric: its name, its help text, and a function that returns its value.
type LogMetric = (&'static str, &'static str, fn(&Log) -> i64);

const LOGS: [LogMetric; 3] = [
    ("kafka_log_log_logstartoffset", "Log start offset of the partition", |log| {
        log.start_offset().0
    }),
    ("kafka_log_log_logendoffset", "Log end offset of the partition", |log| log.end_offset().0),
    ("kafka_log_log_size", "Size of the partition on this broker, in bytes", |log| {
        i64::try_from(log.size()).unwrap_or(i64::MAX)
    }),
];

/// All samples of one metric.
#[derive(Debug)]
struct Family {
    name: &'static str,
    help: &'static str,
    is_counter: bool,
    samples: Vec<(Labels, u64)>,
}

/// A topic name and a partition index.
type TopicPartition = (String, i32);

/// A snapshot of a node's metric families and histograms.
#[derive(Debug, Default)]
pub struct Metrics(Vec<Family>, Vec<(&'static str, &'static str, Histogram)>);

impl Metrics {
    fn gauge(&mut self, name: &'static str, help: &'static str, value: usize) {
        let samples = vec![(Vec::new(), u64::try_from(value).expect("a count should fit in u64"))];
        self.0.push(Family { name, help, is_counter: false, samples });
    }

    /// Adds a counter.
    pub fn count(&mut self, name: &'static str, help: &'static str, value: u64) {
        self.0.push(Family { name, help, is_counter: true, samples: vec![(Vec::new(), value)] });
    }

    /// Adds a gauge with one sample per partition.
    pub fn of_partitions(
        &mut self,
        name: &'static str,
        help: &'static str,
        partitions: impl Iterator<Item = (TopicPartition, u64)>,
    ) {
        let samples = partitions.map(|((topic, partition), value)| {
            (vec![("topic", topic), ("partition", partition.to_string())], value)
        });
        let samples = samples.collect();
        self.0.push(Family { name, help, is_counter: false, samples });
    }

    /// Merges another node's metrics, summing the samples that both have.
    pub fn merge(&mut self, other: Metrics) {
        for family in other.0 {
            let Some(existing) = self.0.iter_mut().find(|existing| existing.name == family.name)
            else {
                self.0.push(family);
                continue;
            };
            for (labels, value) in family.samples {
                match existing.samples.iter_mut().find(|(known, _)| *known == labels) {
                    Some((_, sum)) => *sum += value,
                    None => existing.samples.push((labels, value)),
                }
            }
        }
    }

    /// Adds a histogram.
    pub fn observe(&mut self, name: &'static str, help: &'static str, times: Histogram) {
        self.1.push((name, help, times));
    }

    /// Adds the number of connections, and the number of requests by API.
    pub fn add_traffic(&mut self, connections: usize, requests: &BTreeMap<&'static str, u64>) {
        self.gauge(
            "kafka_server_socketservermetrics_connection_count",
            "Open connections",
            connections,
        );
        let count = |(api, count): (&&str, &u64)| (vec![("request", (*api).to_owned())], *count);
        self.0.push(Family {
            name: "kafka_network_requestmetrics_requests",
            help: "Requests received",
            is_counter: true,
            samples: requests.iter().map(count).collect(),
        });
    }

    pub fn of_broker(broker: &Broker) -> Self {
        let image = broker.image();
        let node = broker.setup().server.node;
        let led = || image.partitions().filter(|(_, partition)| partition.leader == node);
        let behind = led().filter(|(_, partition)| partition.isr.len() < partition.replicas.len());
        let mut metrics = Metrics::default();
        metrics.gauge(
            "kafka_server_replicamanager_partitioncount",
            "Replicas on this broker",
            broker.replicas().count(),
        );
        metrics.gauge(
            "kafka_server_replicamanager_leadercount",
            "Partitions that this broker leads",
            led().count(),
        );
        metrics.gauge(
            "kafka_server_replicamanager_underreplicatedpartitions",
            "Partitions led by this broker that are under-replicated",
            behind.count(),
        );
        for (name, help, number) in LOGS {
            let partitions = broker.replicas().filter_map(|(id, replica)| {
                let topic = image.topics.get(&id.topic)?.name.to_string();
                Some(((topic, id.partition), u64::try_from(number(replica.log())).ok()?))
            });
            metrics.of_partitions(name, help, partitions);
        }
        metrics
    }

    pub fn of_controller(controller: &Controller) -> Self {
        let image = controller.image();
        let fenced = image.brokers.values().filter(|broker| broker.fenced).count();
        let leaderless = image.partitions().filter(|(_, partition)| partition.leader.0 < 0);
        let mut metrics = Metrics::default();
        for (name, help, value) in [
            (
                "kafka_controller_kafkacontroller_activecontrollercount",
                "1 if this is the active controller",
                usize::from(controller.is_active()),
            ),
            (
                "kafka_controller_kafkacontroller_activebrokercount",
                "Unfenced brokers",
                image.brokers.len() - fenced,
            ),
            ("kafka_controller_kafkacontroller_fencedbrokercount", "Fenced brokers", fenced),
            ("kafka_controller_kafkacontroller_globaltopiccount", "Topics", image.topics.len()),
            (
                "kafka_controller_kafkacontroller_globalpartitioncount",
                "Partitions",
                image.partitions().count(),
            ),
            (
                "kafka_controller_kafkacontroller_offlinepartitionscount",
                "Partitions without a leader",
                leaderless.count(),
            ),
        ] {
            metrics.gauge(name, help, value);
        }
        metrics
    }

    /// Renders the body of `/metrics`.
    pub fn page(mut self) -> String {
        let mut registry = Registry::default();
        for (name, help, times) in std::mem::take(&mut self.1) {
            registry.register(name, help, times);
        }
        registry.register_collector(Box::new(self));
        let mut page = String::new();
        text::encode(&mut page, &registry).expect("writing to a String cannot fail");
        page
    }
}

impl Collector for Metrics {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> std::fmt::Result {
        for Family { name, help, is_counter, samples } in &self.0 {
            let kind = if *is_counter { MetricType::Counter } else { MetricType::Gauge };
            let mut family = encoder.encode_descriptor(name, help, None, kind)?;
            for (labels, value) in samples {
                let sample = family.encode_family(labels)?;
                if *is_counter {
                    ConstCounter::new(*value).encode(sample)?;
                } else {
                    ConstGauge::new(*value).encode(sample)?;
                }
            }
        }
        Ok(())
    }
}
