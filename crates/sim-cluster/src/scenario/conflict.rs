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

/// The name of a setting, the problem with its value, and a suggested fix.
type Conflict = (&'static str, String, String);

/// The table that a setting belongs to.
#[derive(Clone, Copy)]
enum SettingOwner {
    /// `[producer]`, `[consumer]` or `[broker]`.
    Section(&'static str),
    /// The `[[app]]` with this index, which inherits from the named section.
    App(usize, &'static str),
}

/// Checks the scenario for conflicting settings.
///
/// # Errors
/// Returns the first conflict.
pub(super) fn check_conflicts(text: &Text, scenario: &Scenario) -> Result<(), Error> {
    let Scenario { producer, consumer, broker, .. } = scenario;
    let section =
        |name, wrong: Option<Conflict>| wrong.map(|wrong| (SettingOwner::Section(name), wrong));
    let transactional = scenario.transactions.as_ref().map(|_| producer);
    let member = scenario.group.as_ref().map(|_| consumer);
    let of_sections = section("consumer", reset(consumer, false))
        .or_else(|| section("producer", check_producer(producer, broker)))
        .or_else(|| {
            section("producer", transactional.and_then(|own| check_transactions(own, broker)))
        })
        .or_else(|| section("consumer", member.and_then(|own| check_member(own, broker))))
        .or_else(|| section("broker", group(broker)));
    let of_apps = || {
        scenario.apps.iter().enumerate().find_map(|(index, app)| {
            let exact = app.is_exactly_once().then_some(&app.producer);
            let consumes =
                reset(&app.consumer, true).or_else(|| check_member(&app.consumer, broker));
            let produces = || {
                check_producer(&app.producer, broker)
                    .or_else(|| exact.and_then(|producer| check_transactions(producer, broker)))
            };
            let consumes = consumes.map(|wrong| (SettingOwner::App(index, "consumer"), wrong));
            consumes
                .or_else(|| produces().map(|wrong| (SettingOwner::App(index, "producer"), wrong)))
        })
    };
    match of_sections.or_else(of_apps) {
        Some((owner, (name, what, fix))) => {
            let (place, key) = place_of(text, owner, name);
            Err(text.error(place, &key, what, &fix))
        }
        None => Ok(()),
    }
}

/// Returns the location of a setting and its full name.
fn place_of(text: &Text, owner: SettingOwner, name: &str) -> (Location, String) {
    let (section, index) = match owner {
        SettingOwner::Section(section) => (section, None),
        SettingOwner::App(index, section) => (section, Some(index)),
    };
    if let Some(index) = index {
        let tables = Table::root(text).tables("app").unwrap_or_default();
        let own = tables.into_iter().nth(index).and_then(|table| location_in(table, name));
        if let Some(place) = own {
            return (place, format!("app[{index}].{name}"));
        }
    }
    let at = setting_location(text, section, name).unwrap_or(text.root.place);
    (at, format!("{section}.{name}"))
}

/// Checks `auto.offset.reset`. Applications must start at the beginning, because their whole input
/// is checked.
fn reset(consumer: &ConsumerConfig, is_app: bool) -> Option<Conflict> {
    let wrong = |what: &str, fix: &str| Some(("auto.offset.reset", what.into(), fix.into()));
    match consumer.auto_offset_reset {
        OffsetReset::Earliest => None,
        OffsetReset::None if !is_app => {
            wrong("none", "consumers would never start reading: use earliest or latest")
        }
        OffsetReset::None => {
            wrong("none", "the application would never start reading: use earliest")
        }
        OffsetReset::Latest if !is_app => None,
        OffsetReset::Latest => {
            let what = "latest would skip input records, and an application is checked against its \
                 whole input";
            wrong(what, "use earliest, which can be set in the [[app]] table")
        }
    }
}

/// Checks the idempotence and timeout settings of a producer.
fn check_producer(producer: &ProducerConfig, broker: &BrokerConfig) -> Option<Conflict> {
    if producer.enable_idempotence && producer.max_in_flight > 5 {
        let what = format!("{} is too many with idempotence", producer.max_in_flight);
        let fix =
            "use at most 5, the number of batches that a broker remembers per producer".into();
        return Some(("max.in.flight.requests.per.connection", what, fix));
    }
    if producer.sequence_max != broker.sequence_max {
        let what = format!("{}, but brokers use {}", producer.sequence_max, broker.sequence_max);
        let fix = "set broker.producer.sequence.max to the same value".into();
        return Some(("producer.sequence.max", what, fix));
    }
    // The batches in flight and the five that a broker remembers must not share sequence numbers.
    let numbered = producer.max_in_flight.saturating_add(5);
    if producer.enable_idempotence && producer.sequence_max.unsigned_abs() < numbered - 1 {
        let what = format!("the range 0 to {} is too small", producer.sequence_max);
        let fix = format!(
            "brokers remember 5 batches and {} can be in flight: use at least {}",
            producer.max_in_flight,
            numbered - 1
        );
        return Some(("producer.sequence.max", what, fix));
    }
    let least = producer.linger.saturating_add(producer.request_timeout);
    if producer.delivery_timeout < least {
        let fix = "use at least linger.ms + request.timeout.ms".into();
        return Some(("delivery.timeout.ms", ms(producer.delivery_timeout), fix));
    }
    None
}

/// Checks the settings of a transactional producer. In Kafka, the producer rejects the first three
/// conflicts and the broker rejects the last.
fn check_transactions(producer: &ProducerConfig, broker: &BrokerConfig) -> Option<Conflict> {
    if !producer.enable_idempotence {
        let fix = "transactions require idempotence: remove the key".into();
        return Some(("enable.idempotence", "false conflicts with transactions".into(), fix));
    }
    if producer.acks != AcksSetting::All {
        let fix = "set acks = \"all\"".into();
        return Some(("acks", "transactions require acks from all in-sync replicas".into(), fix));
    }
    if producer.retries == 0 {
        let fix = "transactions require idempotence, which requires retries: remove the key".into();
        return Some(("retries", "0 conflicts with transactions".into(), fix));
    }
    if producer.transaction_timeout > broker.transaction_max_timeout {
        let what = format!(
            "{}, but brokers allow at most {}",
            ms(producer.transaction_timeout),
            ms(broker.transaction_max_timeout)
        );
        let fix = "lower it, or raise broker.transaction.max.timeout.ms".into();
        return Some(("transaction.timeout.ms", what, fix));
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
        let what =
            format!("{} is not longer than the heartbeat interval of {interval}", ms(session));
        let fix = "raise it, or lower heartbeat.interval.ms (typically to a third of it)".into();
        return Some(("session.timeout.ms", what, fix));
    }
    let (least, most) = (broker.group_min_session_timeout, broker.group_max_session_timeout);
    if session < least || session > most {
        let what = format!("{}, but brokers allow {} to {}", ms(session), ms(least), ms(most));
        let fix = "change it, or change broker.group.min.session.timeout.ms or \
             broker.group.max.session.timeout.ms"
            .into();
        return Some(("session.timeout.ms", what, fix));
    }
    None
}

/// Checks the heartbeat settings that brokers send to KIP-848 members.
fn group(broker: &BrokerConfig) -> Option<Conflict> {
    let (interval, session) =
        (broker.group_consumer_heartbeat_interval, broker.group_consumer_session_timeout);
    let what =
        || format!("{} is not shorter than the session timeout of {}", ms(interval), ms(session));
    let fix = "use less than group.consumer.session.timeout.ms";
    (interval >= session).then(|| ("group.consumer.heartbeat.interval.ms", what(), fix.into()))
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
