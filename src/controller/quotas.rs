//! Changes client quotas (KIP-546). Brokers enforce the byte rates. The others are only stored.

use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;

use crate::config::known;
use crate::controller::rules::Draft;
use crate::error::ErrorCode;
use crate::message::quota::{
    AlterClientQuotasRequest, AlterClientQuotasResponse, IP, KINDS, QuotaChange, QuotaEntity,
};
use crate::metadata::MetadataRecord;

/// Changes quotas, atomically per entity.
pub(super) fn alter_quotas(
    draft: &mut Draft<'_>,
    request: &AlterClientQuotasRequest,
) -> AlterClientQuotasResponse {
    let entries = request.entries.iter().map(|(entity, changes)| {
        let twice = request.entries.iter().filter(|(other, _)| other == entity).count() > 1;
        let checked = if twice {
            Err("the request names the entity twice".into())
        } else {
            check(entity, changes)
        };
        if let Err(message) = checked {
            return (entity.clone(), ErrorCode::InvalidRequest, Some(message));
        }
        if !request.validate_only {
            for QuotaChange { name, value } in changes {
                let old = draft.state().quotas.get(entity).and_then(|quotas| quotas.get(name));
                if old != value.as_ref() {
                    let entity = entity.clone();
                    let name = name.clone();
                    let value = value.clone();
                    draft.push(MetadataRecord::Quota { entity, name, value });
                }
            }
        }
        (entity.clone(), ErrorCode::None, None)
    });
    AlterClientQuotasResponse { entries: entries.collect() }
}

fn check(entity: &QuotaEntity, changes: &[QuotaChange]) -> Result<(), String> {
    let unknown = entity.keys().find(|kind| !KINDS.contains(&&***kind));
    if let Some(kind) = unknown {
        return Err(format!("unknown quota entity type {kind:?}"));
    }
    if entity.is_empty() || entity.values().flatten().any(|name| name.is_empty()) {
        return Err("a quota needs an entity, and entity names must not be empty".into());
    }
    let by_address = entity.contains_key(IP);
    if by_address && entity.len() > 1 {
        return Err("an ip entity cannot be combined with user or client-id".into());
    }
    for (at, QuotaChange { name, value }) in changes.iter().enumerate() {
        if changes[..at].iter().any(|other| other.name == *name) {
            return Err(format!("{name} is changed twice"));
        }
        if let Some(value) = value {
            check_value(by_address, name, value)?;
        }
    }
    Ok(())
}

fn check_value(by_address: bool, name: &Arc<str>, value: &str) -> Result<(), String> {
    let known = known::of_quota(by_address, name);
    let known = known.ok_or_else(|| format!("unknown quota {name:?}"))?;
    known.check(value).map_err(|expected| format!("{name} = {value:?}: expected {expected}"))?;
    let positive = !value.starts_with('-') && value.contains(|digit| ('1'..='9').contains(&digit));
    positive.then_some(()).ok_or_else(|| format!("{name} = {value:?}: expected more than 0"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::controller::fixture;
    use crate::ids::Offset;

    #[test]
    fn quotas_are_validated_stored_and_removed() {
        let mut image = fixture::image(&[1]);
        let entity = |parts: &[(&str, &str)]| -> QuotaEntity {
            let part = |(kind, name): &(&str, &str)| {
                (Arc::from(*kind), (*name != "*").then(|| Arc::from(*name)))
            };
            parts.iter().map(part).collect()
        };
        let all = [("user", "*"), ("client-id", "*")];
        let user = [("user", "ann")];
        let good = ErrorCode::None;
        let bad = ErrorCode::InvalidRequest;
        type Row<'a> = (&'a [(&'a str, &'a str)], &'a str, Option<&'a str>, ErrorCode);
        let table: [Row<'_>; 12] = [
            (&user, "producer_byte_rate", Some("1024"), good),
            (&user, "producer_byte_rate", Some("0.5"), bad),
            (&user, "request_percentage", Some("0.5"), good),
            (&user, "request_percentage", Some("0"), bad),
            (&user, "request_percentage", Some("-1"), bad),
            (&user, "connection_creation_rate", Some("5"), bad),
            (&all, "consumer_byte_rate", Some("7"), good),
            (&[("ip", "127.0.0.1")], "connection_creation_rate", Some("5"), good),
            (&[("ip", "*"), ("user", "*")], "connection_creation_rate", Some("5"), bad),
            (&[("shoe", "42")], "producer_byte_rate", Some("5"), bad),
            (&[], "producer_byte_rate", Some("5"), bad),
            (&user, "request_percentage", None, good),
        ];
        for (parts, name, value, error) in table {
            let change = QuotaChange { name: name.into(), value: value.map(Into::into) };
            let entries = [(entity(parts), [change].into())].into();
            let request = AlterClientQuotasRequest { validate_only: false, entries };
            let mut draft = Draft::over(&mut image, Offset(100));
            let response = alter_quotas(&mut draft, &request);
            assert_eq!(response.entries[0].1, error, "{parts:?} {name} {value:?}");
        }
        let of_user = &image.quotas[&entity(&user)];
        assert_eq!(
            of_user.iter().map(|(name, value)| (&**name, &**value)).collect::<alloc::vec::Vec<_>>(),
            [("producer_byte_rate", "1024")]
        );
        assert_eq!(image.quotas.len(), 3);
    }
}
