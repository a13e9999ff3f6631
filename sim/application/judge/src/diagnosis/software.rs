//! Recognizes the framework or the client of a process. This shapes the wording, never the verdict.

use crate::history::Signature;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Software {
    Streams,
    Connect,
    Spring,
    Reactor,
    Watermill,
    Faust,
    Quix,
    Bytewax,
    Librdkafka,
    KafkaGo,
    Sarama,
    FranzGo,
    KafkaJs,
    Aiokafka,
    Other,
}

impl Software {
    /// Returns the client below a framework, or the software itself.
    pub fn client(self) -> Software {
        use Software::*;
        if matches!(self, Quix | Bytewax) {
            Librdkafka
        } else if self == Watermill {
            Sarama
        } else if self == Faust {
            Aiokafka
        } else {
            self
        }
    }
}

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
    // A framework also has the signature of the client that it uses.
    framework(signature).unwrap_or_else(|| client(signature))
}

fn has_name_with(signature: &Signature, part: &str) -> bool {
    signature.names.iter().any(|name| name.contains(part))
}

fn framework(signature: &Signature) -> Option<Software> {
    let is_java = signature.libraries.contains_key("apache-kafka-java");
    // Kafka Streams comes before Spring, because it can run in a Spring application.
    if is_java && (signature.names.contains("stream") || has_name_with(signature, "-StreamThread-"))
    {
        Some(Software::Streams)
    } else if is_java && has_name_with(signature, "connector-consumer-") {
        Some(Software::Connect)
    } else if is_java && signature.logs_like_spring {
        Some(Software::Spring)
    } else if is_java && signature.logs_like_reactor {
        Some(Software::Reactor)
    } else if signature.names.contains("watermill") {
        Some(Software::Watermill)
    } else if signature.names.contains("faust") || has_name_with(signature, "faust-") {
        Some(Software::Faust)
    } else if signature.logs_like_quix {
        Some(Software::Quix)
    } else if signature.is_librdkafka() && signature.runs_bytewax {
        Some(Software::Bytewax)
    } else {
        None
    }
}

fn client(signature: &Signature) -> Software {
    if signature.is_librdkafka() {
        Software::Librdkafka
    } else if has_name_with(signature, "github.com/segmentio/kafka-go") {
        Software::KafkaGo
    } else if signature.libraries.contains_key("sarama") || signature.names.contains("sarama") {
        Software::Sarama
    } else if signature.libraries.contains_key("kgo") {
        Software::FranzGo
    } else if signature.names.contains("kafkajs") || signature.names.contains("RoundRobinAssigner")
    {
        Software::KafkaJs
    } else if signature.libraries.contains_key("aiokafka") || has_name_with(signature, "aiokafka-")
    {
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

/// Returns the name of some software if it is a framework, and not only a client.
pub const fn framework_name(software: Software) -> Option<&'static str> {
    Some(match software {
        Software::Streams => "Kafka Streams",
        Software::Connect => "Kafka Connect",
        Software::Spring => "Spring for Apache Kafka",
        Software::Reactor => "Reactor Kafka",
        Software::Watermill => "Watermill",
        Software::Faust => "Faust",
        Software::Quix => "Quix Streams",
        Software::Bytewax => "Bytewax",
        Software::Librdkafka
        | Software::KafkaGo
        | Software::Sarama
        | Software::FranzGo
        | Software::KafkaJs
        | Software::Aiokafka
        | Software::Other => return None,
    })
}
