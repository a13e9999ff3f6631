//! Recognizes the framework or the client of a process. This shapes the wording, never the verdict.

use super::Software;
use crate::history::Signature;

/// Software whose users change its settings, and not its use of the client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Product {
    Flink,
    ConnectSource,
    SyslogNg,
}

/// Recognizes a product by its client IDs, or by the name of its process.
pub fn product(process: &str, signature: Option<&Signature>) -> Option<Product> {
    let names = &signature?.names;
    if names.iter().any(|name| name.ends_with("-enumerator-admin-client")) {
        Some(Product::Flink)
    } else if signature?.is_source_connector() {
        Some(Product::ConnectSource)
    } else if process == "syslog-ng" {
        Some(Product::SyslogNg)
    } else {
        None
    }
}

/// Returns the framework of a process, or else its client.
pub fn recognize(signature: &Signature) -> Software {
    let is = |name: &str| signature.names.contains(name);
    let has = |part: &str| signature.names.iter().any(|name| name.contains(part));
    let uses = |library: &str| signature.libraries.contains_key(library);
    let is_java = uses("apache-kafka-java");
    let is_librdkafka = signature.is_librdkafka();
    if is_java && (is("stream") || has("-StreamThread-")) {
        Software::Streams
    } else if is_java && has("connector-consumer-") {
        Software::Connect
    } else if is_java && signature.logs_like_spring {
        Software::Spring
    } else if is_java && signature.logs_like_reactor {
        Software::Reactor
    } else if is("watermill") {
        Software::Watermill
    } else if is("faust") || has("faust-") {
        Software::Faust
    } else if signature.logs_like_quix {
        Software::Quix
    } else if is_librdkafka && signature.runs_bytewax {
        Software::Bytewax
    } else if is_librdkafka {
        Software::Librdkafka
    } else if has("github.com/segmentio/kafka-go") {
        Software::KafkaGo
    } else if uses("sarama") || is("sarama") {
        Software::Sarama
    } else if uses("kgo") {
        Software::FranzGo
    } else if is("kafkajs") || is("RoundRobinAssigner") {
        Software::KafkaJs
    } else if uses("aiokafka") || has("aiokafka-") {
        Software::Aiokafka
    } else {
        Software::Other
    }
}

/// Returns the name of the client library, with its version if the client has sent it.
pub fn library(software: Software, signature: &Signature) -> Option<String> {
    if let [(name, version)] = signature.libraries.iter().collect::<Vec<_>>()[..] {
        return Some(format!("{name} {version}"));
    }
    let name = match software {
        Software::KafkaGo => "kafka-go",
        Software::Sarama | Software::Watermill => "Sarama",
        Software::KafkaJs => "KafkaJS",
        Software::Aiokafka | Software::Faust => "aiokafka",
        Software::Streams
        | Software::Connect
        | Software::Spring
        | Software::Reactor
        | Software::Quix
        | Software::Bytewax
        | Software::Librdkafka
        | Software::FranzGo
        | Software::Other => return None,
    };
    Some(name.into())
}
