//! Rejects the features of Kafka that a scenario may ask for but that are not simulated.

use super::read::Table;
use super::text::{Error, Text};

const MIRROR: &str = "a second cluster and mirroring (MirrorMaker) are not simulated";
const SHARE: &str = "share groups (KIP-932) are not simulated";
const QUOTA: &str = "only producer_byte_rate and consumer_byte_rate are simulated";

/// Keys, each with the table that has it and the reason.
const KEYS: [(Option<&str>, &str, &str); 7] = [
    (None, "mirror", MIRROR),
    (None, "clusters", MIRROR),
    (None, "share", SHARE),
    (None, "share-group", SHARE),
    (Some("quota"), "request_percentage", QUOTA),
    (Some("quota"), "controller_mutation_rate", QUOTA),
    (Some("quota"), "connection_creation_rate", QUOTA),
];

/// Returns an error for the first such feature in the scenario.
pub(super) fn reject_unsimulated(text: &Text) -> Result<(), Error> {
    let fix = "remove it; see docs/reference/limits.md";
    let table = |name: Option<&'static str>| match name {
        Some(name) => Table::root(text).table(name).ok().flatten(),
        None => Some(Table::root(text)),
    };
    for (name, key, reason) in KEYS {
        let Some(mut table) = table(name) else { continue };
        if let Some(value) = table.take(key) {
            return Err(table.error(key, value.place, reason, fix));
        }
    }
    let protocols = table(Some("group")).and_then(|mut group| group.strings("protocols").ok());
    let protocols = protocols.into_iter().flatten().map(|(at, it)| ("group.protocols", at, it));
    let settings = table(Some("consumer")).into_iter().flat_map(Table::settings);
    let settings = settings.filter(|(_, name, _)| name == "group.protocol");
    let mut all = protocols.chain(settings.map(|(at, _, it)| ("consumer.group.protocol", at, it)));
    match all.find(|(.., protocol)| protocol.eq_ignore_ascii_case("share")) {
        Some((key, at, _)) => {
            let fix = "use classic or consumer; see docs/reference/limits.md";
            Err(text.error(at, key, SHARE.into(), fix))
        }
        None => Ok(()),
    }
}
