//! DescribeClientQuotas (KIP-546): the quotas of users, client ids and IP addresses.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::error::ErrorCode;
use crate::message::quota::{
    DescribeClientQuotasRequest, DescribeClientQuotasResponse, IP, KINDS, QuotaEntity, QuotaFilter,
    QuotaNames,
};
use crate::metadata::Image;

pub(super) fn describe(
    image: &Image,
    request: &DescribeClientQuotasRequest,
) -> DescribeClientQuotasResponse {
    if let Err((error, message)) = check(&request.filters) {
        let message = Some(message);
        return DescribeClientQuotasResponse { error, message, entries: Vec::new() };
    }
    let passes = |entity: &QuotaEntity| {
        let exact = !request.strict || entity.len() == request.filters.len();
        exact && request.filters.iter().all(|filter| is_bound(entity, filter))
    };
    let found = image.quotas.iter().filter(|(entity, _)| passes(entity));
    let entries = found.map(|(entity, quotas)| {
        let quotas = quotas.iter().map(|(name, value)| (name.clone(), value.clone()));
        (entity.clone(), quotas.collect())
    });
    DescribeClientQuotasResponse {
        error: ErrorCode::None,
        message: None,
        entries: entries.collect(),
    }
}

fn is_bound(entity: &QuotaEntity, filter: &QuotaFilter) -> bool {
    let Some(name) = entity.get(&filter.kind) else { return false };
    match &filter.names {
        QuotaNames::One(expected) => name.as_ref() == Some(expected),
        QuotaNames::Default => name.is_none(),
        QuotaNames::Any => true,
        QuotaNames::Invalid => false,
    }
}

fn check(filters: &[QuotaFilter]) -> Result<(), (ErrorCode, String)> {
    let invalid = |message: String| Err((ErrorCode::InvalidRequest, message));
    for (at, QuotaFilter { kind, names }) in filters.iter().enumerate() {
        if filters[..at].iter().any(|other| other.kind == *kind) {
            return invalid(format!("two filters for {kind:?}"));
        }
        if kind.is_empty() || *names == QuotaNames::Invalid {
            return invalid(format!(
                "the filter for {kind:?} has an empty entity type or an invalid match"
            ));
        }
        if !KINDS.contains(&&**kind) {
            return Err((
                ErrorCode::UnsupportedVersion,
                format!("unknown quota entity type {kind:?}"),
            ));
        }
    }
    if filters.len() > 1 && filters.iter().any(|filter| &*filter.kind == IP) {
        return invalid("an ip filter cannot be combined with user or client-id filters".into());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use alloc::sync::Arc;
    use core::slice;

    use super::*;
    use crate::ids::Offset;
    use crate::metadata::MetadataRecord;

    #[test]
    fn quotas_are_filtered_by_entity() {
        let mut image = Image::default();
        let entity = |parts: &[(&str, Option<&str>)]| -> QuotaEntity {
            parts.iter().map(|(kind, name)| (Arc::from(*kind), name.map(Arc::from))).collect()
        };
        let all = [
            entity(&[("user", Some("ann"))]),
            entity(&[("user", None)]),
            entity(&[("user", Some("ann")), ("client-id", Some("c"))]),
            entity(&[("ip", None)]),
        ];
        for (entity, offset) in all.iter().cloned().zip(0..) {
            let value = Some("5".into());
            image.apply(
                &MetadataRecord::Quota { entity, name: "producer_byte_rate".into(), value },
                Offset(offset),
            );
        }
        let query = |filters: &[(&str, QuotaNames)], strict| {
            let filters = filters.iter();
            let filters = filters
                .map(|(kind, names)| QuotaFilter { kind: (*kind).into(), names: names.clone() });
            let request = DescribeClientQuotasRequest { filters: filters.collect(), strict };
            let response = describe(&image, &request);
            let index_of = |found: &QuotaEntity| all.iter().position(|each| each == found);
            let mut found: Vec<usize> =
                response.entries.iter().filter_map(|(entity, _)| index_of(entity)).collect();
            found.sort_unstable();
            (response.error, found)
        };
        let ann = ("user", QuotaNames::One("ann".into()));
        let good = ErrorCode::None;
        let bad = ErrorCode::InvalidRequest;
        assert_eq!(query(&[], false), (good, [0, 1, 2, 3].into()));
        assert_eq!(query(slice::from_ref(&ann), false), (good, [0, 2].into()));
        assert_eq!(query(slice::from_ref(&ann), true), (good, [0].into()));
        assert_eq!(query(&[("user", QuotaNames::Default)], false), (good, [1].into()));
        assert_eq!(query(&[("client-id", QuotaNames::Any)], false), (good, [2].into()));
        assert_eq!(query(&[ann.clone(), ann.clone()], false), (bad, [].into()));
        assert_eq!(query(&[ann, ("ip", QuotaNames::Any)], false), (bad, [].into()));
        assert_eq!(query(&[("user", QuotaNames::Invalid)], false), (bad, [].into()));
        assert_eq!(
            query(&[("shoe", QuotaNames::Any)], false),
            (ErrorCode::UnsupportedVersion, [].into())
        );
    }
}
