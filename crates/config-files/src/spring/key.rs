//! The spellings of Spring's keys, and which keys concern Kafka.

use seedlog_text::letters;

use crate::delivery::{is_kafka_delivery, may_affect_delivery};
use crate::mapping::strip;

/// Returns the parts of a key between dots and brackets.
pub fn words(key: &str) -> impl Iterator<Item = &str> {
    key.split(['.', '[', ']']).filter(|it| !it.is_empty())
}

/// Returns the form of a key that is equal for all its spellings in files.
pub fn path(key: &str) -> String {
    words(key).map(letters).collect::<Vec<_>>().join(".")
}

/// Returns the key that a variable sets.
/// Source: Spring Boot 3.5.0, `SystemEnvironmentPropertyMapper`.
pub fn of_variable(name: &str) -> String {
    if name.contains('.') { name.to_owned() } else { name.to_ascii_lowercase().replace('_', ".") }
}

pub fn split_list(list: &str) -> impl Iterator<Item = String> {
    list.split(',').map(str::trim).filter(|it| !it.is_empty()).map(str::to_owned)
}

/// Returns whether a key starts with one of the prefixes, which are separated by spaces.
pub fn is_under(key: &str, prefixes: &str) -> bool {
    prefixes.split(' ').any(|prefix| strip(key, prefix).is_some())
}

/// Returns whether a key or a variable belongs to Spring's support for Kafka.
pub fn recognizes(key: &str) -> bool {
    is_under(key, "spring.kafka spring.cloud.stream")
}

/// Returns whether the application's own code may pass this key to a Kafka client.
pub fn is_custom(key: &str) -> bool {
    let name = letters(key);
    let has = |words: &str| words.split(' ').any(|word| name.contains(word));
    let is_client = has("producer consumer")
        && !has("rabbit amqp jms pulsar rocketmq dubbo sqs kinesis pubsub redis");
    (is_client || is_kafka_delivery(key))
        && !is_under(key, "logging management")
        && !recognizes(key)
        && may_affect_delivery(key)
}

/// Returns whether a key may change the result.
pub fn is_relevant(key: &str) -> bool {
    recognizes(key)
        || is_under(key, "spring.config spring.profiles spring.cloud.function")
        || is_custom(key)
}
