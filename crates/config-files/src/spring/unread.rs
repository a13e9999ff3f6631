//! Reports Spring's keys that no client has read.

use seedlog_text::letters;

use super::environment::{Environment, Property};
use super::key::{is_under, recognizes, words};
use crate::delivery::may_affect_delivery;
use crate::found::Found;
use crate::secret::quotable;

/// The ends of keys whose effect is not simulated, each with its harmless values.
const UNSIMULATED: [(&str, &[&str]); 12] = [
    ("resetoffsets", &["false"]),
    ("autorebalanceenabled", &["true"]),
    ("autocommitoffset", &["true"]),
    ("autocommitonerror", &["false"]),
    ("ackeachrecord", &["false"]),
    ("reactiveatmostonce", &["false"]),
    ("reactiveautocommit", &["false"]),
    ("transactionmanager", &[]),
    ("commonerrorhandlerbeanname", &[]),
    ("retrytopicenabled", &["false"]),
    ("deserializationexceptionhandler", &["logandfail", "sendtodlq"]),
    ("serdeerror", &["logandfail", "sendtodlq"]),
];

/// The starts of keys that do not affect delivery while listeners throw no exceptions.
const IGNORED: &str = "ssl jaas security admin retry.topic cleanup auto-startup max-attempts \
    back-off retryable-exceptions default-retryable enable-dlq dlq-name dlq-partitions sync \
    dlq-producer-properties batch-mode partitioned partition-key-expression poller poll-timeout \
    partition-key-extractor-name partition-selector-name partition-selector-expression \
    back-off-initial-interval back-off-max-interval back-off-multiplier auto-add-partitions \
    auto-alter-topics auto-create-topics min-partition-count partition-count required-groups \
    binding-retry-interval state-store-retry error-channel-enabled health-timeout metrics \
    consider-down-when-any-partition-has-no-leader auth-exception-retry-interval \
    authorization-exception-retry-interval no-poll-threshold idle-partition-event-interval \
    destination content-type group concurrency";

pub fn report(environment: &Environment, found: &mut Found) {
    for (path, property) in environment.properties.iter().filter(|it| it.1.text() != Some("")) {
        let parts: Vec<&str> = words(path).collect();
        let is_kafkas = parts.contains(&"kafka") || is_under(path, "spring.cloud.stream.bindings");
        if path.contains(".environment.spring.config.") || path.contains(".environment.spring.prof")
        {
            property.unread(found, "is not read");
        } else if is_kafkas && recognizes(path) && !property.is_read.get() {
            classify(property, &parts, found);
        }
    }
}

fn classify(property: &Property, parts: &[&str], found: &mut Found) {
    // The names of bindings, binders and functions say nothing about a key.
    let named = parts.iter().rposition(|it| ["bindings", "binders", "functions"].contains(it));
    let start = named.map_or(2, |at| at + 2).min(parts.len());
    let rest = words(&property.key).skip(start).collect::<Vec<_>>().join(".");
    let is_parent = |word: &str| {
        let parents = "kafka producer consumer streams listener properties binder configuration";
        parents.split(' ').any(|it| it == word)
    };
    let is_harmless = (start..parts.len()).any(|at| is_under(&parts[at..].join("."), IGNORED));
    let value = property.text().map(letters);
    if let Some((_, harmless)) = UNSIMULATED.iter().find(|it| letters(&rest).ends_with(it.0)) {
        if !value.is_some_and(|it| harmless.contains(&&*it)) {
            property.unread(found, "has an effect that is not simulated");
        }
    } else if parts.last().is_some_and(|it| is_parent(it)) {
        property.unread(found, "needs `name: value` under it, with a space after `:`");
    } else if is_harmless || is_under(&rest, "bootstrap-servers") {
        // These need no note.
    } else if parts.get(1) == Some(&"kafka") && !is_under(&rest, "listener template") {
        let key = Some(quotable(&property.written)).filter(|it| !it.is_empty());
        let note = format!(
            "skipped: Spring Boot does not pass {} to Kafka; \
            put Kafka's own names under `properties`",
            key.unwrap_or("this key")
        );
        found.skip(&property.location.origin, &property.written, note);
    } else if may_affect_delivery(&rest) || parts.contains(&"replicasassignments") {
        property.unread(found, "is not read");
    }
}
