//! Translates the spellings of a value that Kafka or librdkafka accept into the core's spelling.

use seedlog::config::known::items;

use super::{Resolved, Section};
use crate::scenario::client::Client;

/// "No limit", in milliseconds.
const UNLIMITED: &str = "2147483647";

/// The longest time that a client setting can have in a run: ten years, in milliseconds.
const MAX_MS: u64 = 315_360_000_000;

/// Broker settings that can be zero in Kafka, but not in the core.
const AT_LEAST_ONE: [&str; 5] = [
    "broker.heartbeat.interval.ms",
    "group.min.session.timeout.ms",
    "replica.high.watermark.checkpoint.interval.ms",
    "replica.lag.time.max.ms",
    "request.timeout.ms",
];

/// Translates the `value` of the setting `name`, which is simulated as `target`.
pub(super) fn translate(
    section: Section,
    client: Option<Client>,
    name: &str,
    target: &'static str,
    value: &str,
) -> Resolved {
    let value = value.trim();
    let set = |value: &str| Resolved { setting: Some((target, value.into())), warning: None };
    let is_built_in =
        ["", "LeaderSelector", "RackAwareReplicaSelector"].contains(&class_name(value));
    if target == "replica.selector.class" && !is_built_in {
        let warning = "a custom selector is not simulated; consumers read from the leader";
        return Resolved { warning: Some(warning.into()), ..set(value) };
    }
    if matches!(section, Section::Topic | Section::Broker) {
        // Kafka treats every negative size as "no limit".
        let is_unlimited = target.ends_with("retention.bytes") && value.starts_with('-');
        return set(match value.parse::<i64>() {
            Ok(_) if is_unlimited => "-1",
            Ok(0) if AT_LEAST_ONE.contains(&target) => "1",
            Ok(_) | Err(_) => value,
        });
    }
    if target.ends_with(".id") || target == "client.rack" {
        return if value.is_empty() { Resolved::default() } else { set(value) };
    }
    let replace = |value: &str, reason: &str| Resolved {
        warning: Some(format!("{reason}; {target}={value} is simulated instead")),
        ..set(value)
    };
    let lower = value.to_ascii_lowercase();
    let is_librdkafka = client == Some(Client::Librdkafka);
    match (target, lower.as_str()) {
        ("acks", "-1") => set("all"),
        ("compression.type", "inherit") | ("group.remote.assignor", "") => Resolved::default(),
        ("auto.offset.reset", "smallest" | "beginning") => set("earliest"),
        ("auto.offset.reset", "largest" | "end") => set("latest"),
        ("auto.offset.reset", "none" | "error") => {
            replace("earliest", "a consumer that fails without a committed offset is not simulated")
        }
        ("auto.offset.reset", by) if by.starts_with("by_duration:") => {
            replace("earliest", "by_duration is not simulated")
        }
        ("partition.assignment.strategy", list) => assignor(list).map_or_else(
            || match list.contains('.') {
                true => replace("range", "a custom assignor is not simulated"),
                false => set(list),
            },
            set,
        ),
        ("partitioner", partitioner) => match (name, class_name(partitioner)) {
            ("partitioner.ignore.keys", "false") | ("partitioner.class", "") => Resolved::default(),
            ("partitioner.ignore.keys", "true") | (_, "uniformstickypartitioner") => set("sticky"),
            (_, "roundrobinpartitioner" | "random") => set("roundrobin"),
            // The choice of a hash function does not affect delivery.
            (_, "defaultpartitioner" | "consistent" | "consistent_random" | "murmur2_random")
            | (_, "fnv1a" | "fnv1a_random") => set("murmur2"),
            ("partitioner.class", _) => replace("murmur2", "a custom partitioner is not simulated"),
            _ => set(partitioner),
        },
        ("processing.guarantee", "exactly_once" | "exactly_once_beta") => set("exactly_once_v2"),
        ("buffer.memory", size) if name != target => match size.parse::<u64>() {
            Ok(kilobytes) => set(&kilobytes.saturating_mul(1024).to_string()),
            Err(_) => set(size),
        },
        ("delivery.timeout.ms" | "auto.commit.interval.ms", "0") if is_librdkafka => set(UNLIMITED),
        ("metadata.max.age.ms", "-1") if is_librdkafka => set(UNLIMITED),
        (_, "t" | "1") if is_librdkafka && is_boolean(target) => set("true"),
        (_, "f" | "0") if is_librdkafka && is_boolean(target) => set("false"),
        // With these at zero, simulated time would not advance.
        ("auto.commit.interval.ms" | "default.api.timeout.ms" | "request.timeout.ms", "0")
        | ("delivery.timeout.ms", "0") => set("1"),
        (_, time) if target.ends_with(".ms") => {
            set(&milliseconds(time, is_librdkafka).map_or(value.into(), |ms| ms.to_string()))
        }
        (_, other) => set(other),
    }
}

fn is_boolean(name: &str) -> bool {
    name.starts_with("enable.") || matches!(name, "check.crcs" | "auto.commit.in.background")
}

/// Parses a time, and limits it to [`MAX_MS`]. librdkafka accepts a fraction, which is rounded up.
fn milliseconds(text: &str, has_fraction: bool) -> Option<u64> {
    let (whole, fraction) = text.split_once('.').filter(|_| has_fraction).unwrap_or((text, "0"));
    let rounding = u64::from(fraction.parse::<u64>().ok()? > 0);
    Some(whole.parse::<u64>().ok()?.saturating_add(rounding).min(MAX_MS))
}

/// Returns a Java class name without its package.
fn class_name(class: &str) -> &str {
    class.rsplit('.').next().unwrap_or(class)
}

/// Returns the assignor that a group uses if all members have this list, in lower case.
fn assignor(list: &str) -> Option<&'static str> {
    let known = |class| match class_name(class) {
        "range" | "rangeassignor" => Some("range"),
        "roundrobin" | "roundrobinassignor" => Some("roundrobin"),
        "sticky" | "stickyassignor" => Some("sticky"),
        "cooperative-sticky" | "cooperativestickyassignor" => Some("cooperative-sticky"),
        _ => None,
    };
    let first = known(items(list).next().unwrap_or("range"))?;
    // A consumer rebalances cooperatively only if all of its assignors support that.
    let is_eager = items(list).any(|class| known(class) != Some("cooperative-sticky"));
    Some(if first == "cooperative-sticky" && is_eager { "sticky" } else { first })
}
