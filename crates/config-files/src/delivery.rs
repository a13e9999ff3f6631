//! Tells from its words whether a key may affect delivery.

use seedlog_text::{contains_any, is_listed, letters, words};

/// A key with one of these words is about security, logging or monitoring.
const OTHER_SUBJECTS: &str = "ssl tls sasl jaas oauth oauthbearer kerberos security log4j logging \
    logger loggers loglevel appender serilog metrics jmx health healthcheck accesslog";
/// A key that ends with one of these words has an address, a name or a format.
const NAMES: &str = "topic topics name servers server brokers host port url uri address dir dirs \
    path serializer deserializer serde converter password secret version sha hash";
const WORDS: &str = "ack acks nack retry commit commits isr linger flush poll rf eos sync async \
    transactional heartbeat rebalance";
/// These are found in a key without separators too.
const STEMS: &str = "requiredack ackmode acknowledg retries idempot autocommit commitinterval \
    offsetreset resetoffset startoffset initialoffset offsetstore offsetstrategy frombeginning \
    replica insync unclean inflight isolation guarantee exactlyonce atmostonce atleastonce \
    transactionalid transactionid transactiontimeout deliverytimeout messagetimeout requesttimeout \
    sessiontimeout sockettimeout maxpoll maxblock lingerms buffermemory queuebuffering retention \
    cleanuppolicy failurestrategy errorstrategy errorstolerance maxattempts groupinstanceid \
    assignmentstrategy";
/// Programs other than Kafka's clients and brokers rarely have these.
const KAFKA_STEMS: &str = "requiredacks enableidempotence autooffsetreset enableautocommit \
    enableautooffsetstore mininsyncreplicas uncleanleaderelection processingguarantee";

/// Returns whether a key, in any spelling, may affect the delivery of records.
pub fn may_affect_delivery(key: &str) -> bool {
    let words = words(key);
    let is_name = match &words[..] {
        [.., last] if is_listed(NAMES, last) => true,
        [.., topic, last] => is_listed("topic topics", topic) && last == "retry",
        _ => false,
    };
    let joined = words.concat();
    // A channel or a client may be named `metrics`.
    let is_certain = words.last().is_some_and(|last| last == "acks")
        || KAFKA_STEMS.split(' ').any(|stem| joined.ends_with(stem));
    is_certain
        || !is_name
            && !words.iter().any(|word| is_listed(OTHER_SUBJECTS, word))
            && (words.iter().any(|word| is_listed(WORDS, word)) || contains_any(&joined, STEMS))
}

/// Returns whether a key may affect delivery, and is about Kafka wherever it stands.
pub fn is_kafka_delivery(key: &str) -> bool {
    let joined = letters(key);
    (joined.contains("kafka") || joined.ends_with("acks") || contains_any(&joined, KAFKA_STEMS))
        && may_affect_delivery(key)
}
