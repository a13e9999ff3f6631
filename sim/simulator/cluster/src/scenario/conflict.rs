//! Detects settings that are valid individually but conflict with each other.
//!
//! A combination that a broker or the Java client would reject is reported before the run.
//! Otherwise it would show up as an application that makes no progress.

use seedlog::config::{
    AcksSetting, BrokerConfig, ConsumerConfig, GroupProtocol, OffsetReset, ProducerConfig,
};
use seedlog::time::Duration;

use super::model::Scenario;
use super::read::Table;
use super::settings::{location_in, setting_location};
use super::text::{Error, Location, Text};

struct Conflict {
    setting: &'static str,
    message: String,
    fix: String,
}

fn conflict(setting: &'static str, message: &str, fix: &str) -> Option<Conflict> {
    Some(Conflict { setting, message: message.into(), fix: fix.into() })
}

/// Checks the scenario for conflicting settings.
///
/// # Errors
/// Returns the first conflict.
pub(super) fn check_conflicts(text: &Text, scenario: &Scenario) -> Result<(), Error> {
    let Scenario { producer, consumer, broker, .. } = scenario;
    let report = |section: &'static str, app: Option<usize>, conflict: Option<Conflict>| {
        let Some(Conflict { setting, message, fix }) = conflict else { return Ok(()) };
        let (location, key) = locate(text, section, app, setting);
        Err(text.error(location, &key, message, &fix))
    };
    report("consumer", None, check_reset(consumer, false))?;
    report("producer", None, check_producer(producer, broker))?;
    if scenario.transactions.is_some() {
        report("producer", None, check_transactions(producer, broker))?;
    }
    if scenario.group.is_some() {
        report("consumer", None, check_member(consumer, broker))?;
    }
    report("broker", None, check_heartbeat(broker))?;
    for (index, app) in scenario.apps.iter().enumerate() {
        report("consumer", Some(index), check_reset(&app.consumer, true))?;
        report("consumer", Some(index), check_member(&app.consumer, broker))?;
        report("producer", Some(index), check_producer(&app.producer, broker))?;
        if app.is_exactly_once() {
            report("producer", Some(index), check_transactions(&app.producer, broker))?;
        }
    }
    Ok(())
}

/// Returns the settings that can conflict with the default of a dotted scenario key.
pub(super) fn conflicting_settings(
    key: &str,
    consumer: &ConsumerConfig,
) -> &'static [&'static str] {
    match key {
        "producer.producer.sequence.max" => &["producer.sequence.max"],
        "producer.transaction.timeout.ms" | "app.0.transaction.timeout.ms" => {
            &["transaction.max.timeout.ms"]
        }
        "consumer.session.timeout.ms" => {
            if consumer.heartbeat_interval >= consumer.session_timeout {
                &["heartbeat.interval.ms"]
            } else {
                &["group.min.session.timeout.ms", "group.max.session.timeout.ms"]
            }
        }
        "broker.group.consumer.heartbeat.interval.ms" => &["group.consumer.session.timeout.ms"],
        _ => &[],
    }
}

/// Returns the location and full name of a setting. An `[[app]]` inherits from `section`.
fn locate(
    text: &Text,
    section: &'static str,
    app: Option<usize>,
    name: &str,
) -> (Location, String) {
    if let Some(index) = app {
        let tables = Table::root(text).tables("app").unwrap_or_default();
        if let Some(location) = tables.into_iter().nth(index).and_then(|it| location_in(it, name)) {
            return (location, format!("app[{index}].{name}"));
        }
    }
    let location = setting_location(text, section, name).unwrap_or(text.root.place);
    (location, format!("{section}.{name}"))
}

/// Checks `auto.offset.reset`. Applications must start at the beginning, because their whole input
/// is checked.
fn check_reset(consumer: &ConsumerConfig, is_app: bool) -> Option<Conflict> {
    let invalid = |message: &str, fix: &str| conflict("auto.offset.reset", message, fix);
    match consumer.auto_offset_reset {
        OffsetReset::Earliest => None,
        OffsetReset::None if !is_app => {
            invalid("none", "consumers would never start reading: use earliest or latest")
        }
        OffsetReset::None => {
            invalid("none", "the application would never start reading: use earliest")
        }
        OffsetReset::Latest if !is_app => None,
        OffsetReset::Latest => {
            let message = "latest would skip input records, and an application is checked against \
                           its whole input";
            invalid(message, "use earliest, which can be set in the [[app]] table")
        }
    }
}

/// Checks the idempotence and timeout settings of a producer.
fn check_producer(producer: &ProducerConfig, broker: &BrokerConfig) -> Option<Conflict> {
    if producer.enable_idempotence && producer.max_in_flight > 5 {
        let message = format!("{} is too many with idempotence", producer.max_in_flight);
        let fix = "use at most 5, the number of batches that a broker remembers per producer";
        return conflict("max.in.flight.requests.per.connection", &message, fix);
    }
    if producer.sequence_max != broker.sequence_max {
        let message = format!("{}, but brokers use {}", producer.sequence_max, broker.sequence_max);
        let fix = "set broker.producer.sequence.max to the same value";
        return conflict("producer.sequence.max", &message, fix);
    }
    // The batches in flight and the five that a broker remembers must not share sequence numbers.
    let numbered = producer.max_in_flight.saturating_add(5);
    if producer.enable_idempotence && producer.sequence_max.unsigned_abs() < numbered - 1 {
        let message = format!("the range 0 to {} is too small", producer.sequence_max);
        let fix = format!(
            "brokers remember 5 batches and {} can be in flight: use at least {}",
            producer.max_in_flight,
            numbered - 1
        );
        return conflict("producer.sequence.max", &message, &fix);
    }
    let min = producer.linger.saturating_add(producer.request_timeout);
    if producer.delivery_timeout < min {
        let fix = "use at least linger.ms + request.timeout.ms";
        return conflict("delivery.timeout.ms", &ms(producer.delivery_timeout), fix);
    }
    None
}

/// Checks the settings of a transactional producer. In Kafka, the producer rejects the first three
/// conflicts and the broker rejects the last.
fn check_transactions(producer: &ProducerConfig, broker: &BrokerConfig) -> Option<Conflict> {
    if !producer.enable_idempotence {
        let fix = "transactions require idempotence: remove the key";
        return conflict("enable.idempotence", "false conflicts with transactions", fix);
    }
    if producer.acks != AcksSetting::All {
        let fix = "set acks = \"all\"";
        return conflict("acks", "transactions require acks from all in-sync replicas", fix);
    }
    if producer.retries == 0 {
        let fix = "transactions require idempotence, which requires retries: remove the key";
        return conflict("retries", "0 conflicts with transactions", fix);
    }
    if producer.transaction_timeout > broker.transaction_max_timeout {
        let message = format!(
            "{}, but brokers allow at most {}",
            ms(producer.transaction_timeout),
            ms(broker.transaction_max_timeout)
        );
        let fix = "lower it, or raise broker.transaction.max.timeout.ms";
        return conflict("transaction.timeout.ms", &message, fix);
    }
    None
}

/// Checks the settings of a classic group member. In Kafka, the client rejects the first conflict
/// and the coordinator rejects the others.
fn check_member(consumer: &ConsumerConfig, broker: &BrokerConfig) -> Option<Conflict> {
    if consumer.group_protocol != GroupProtocol::Classic {
        return None;
    }
    let session = consumer.session_timeout;
    if consumer.heartbeat_interval >= session {
        let interval = ms(consumer.heartbeat_interval);
        let message =
            format!("{} is not longer than the heartbeat interval of {interval}", ms(session));
        let fix = "raise it, or lower heartbeat.interval.ms (typically to a third of it)";
        return conflict("session.timeout.ms", &message, fix);
    }
    let min = broker.group_min_session_timeout;
    let max = broker.group_max_session_timeout;
    if session < min || session > max {
        let message = format!("{}, but brokers allow {} to {}", ms(session), ms(min), ms(max));
        let fix = "change it, or change broker.group.min.session.timeout.ms or \
             broker.group.max.session.timeout.ms";
        return conflict("session.timeout.ms", &message, fix);
    }
    None
}

/// Checks the heartbeat settings that brokers send to KIP-848 members.
fn check_heartbeat(broker: &BrokerConfig) -> Option<Conflict> {
    let interval = broker.group_consumer_heartbeat_interval;
    let session = broker.group_consumer_session_timeout;
    let message =
        format!("{} is not shorter than the session timeout of {}", ms(interval), ms(session));
    let fix = "use less than group.consumer.session.timeout.ms";
    if interval < session {
        return None;
    }
    conflict("group.consumer.heartbeat.interval.ms", &message, fix)
}

fn ms(duration: Duration) -> String {
    format!("{} ms", duration.as_millis())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error(text: &str, set: &[&str]) -> String {
        let set: Vec<String> = set.iter().map(ToString::to_string).collect();
        let text = format!(
            "# A.\n[[topics]]\nname = \"in\"\n[[topics]]\nname = \"out\"\n[workload]\n\
             producers = 0\n[[feed]]\nkind = \"messages\"\ntopic = \"in\"\n[[app]]\n\
             kind = \"copy\"\ninput = \"in\"\noutput = \"out\"\ndelivery = \"exactly-once\"\n{text}"
        );
        Scenario::parse("s.toml", &text, &set).map_or_else(|error| error.to_string(), |_| "".into())
    }

    #[test]
    fn conflicts_are_reported_with_location_and_fix() {
        let valid: [&[&str]; 4] = [
            &[],
            &["app.0.session.timeout.ms=6000"],
            &["app.0.session.timeout.ms=100", "app.0.group.protocol=consumer"],
            &["app.0.delivery=at-least-once", "app.0.acks=1"],
        ];
        for set in valid {
            assert_eq!(error("", set), "", "{set:?}");
        }
        let table: [(&[&str], &str); 9] = [
            (
                &["app.0.session.timeout.ms=100"],
                "app[0].session.timeout.ms: 100 ms is not longer than the heartbeat interval of \
                 3000 ms",
            ),
            (
                &["app.0.session.timeout.ms=5000"],
                "app[0].session.timeout.ms: 5000 ms, but brokers allow 6000 ms to 1800000 ms",
            ),
            (&["app.0.enable.idempotence=false"], "app[0].enable.idempotence: false"),
            (&["producer.acks=1"], "producer.acks: transactions require acks from all"),
            (
                &["app.0.transaction.timeout.ms=1000000"],
                "app[0].transaction.timeout.ms: 1000000 ms, but brokers allow at most 900000 ms",
            ),
            (&["app.0.auto.offset.reset=none"], "app[0].auto.offset.reset: none"),
            (&["app.0.auto.offset.reset=latest"], "app[0].auto.offset.reset: latest"),
            (&["consumer.auto.offset.reset=latest"], "consumer.auto.offset.reset: latest"),
            (
                &["broker.group.consumer.session.timeout.ms=5000"],
                "broker.group.consumer.heartbeat.interval.ms: 5000 ms is not shorter",
            ),
        ];
        for (set, expected) in table {
            let error = error("", set);
            assert!(error.contains(expected), "{set:?}: {error}");
        }
        let placed = error("acks = \"1\"\n", &[]);
        assert!(
            placed.starts_with("s.toml:16: app[0].acks: transactions require acks from all"),
            "{placed}"
        );
    }
}
