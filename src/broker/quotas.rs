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
        let (message, entries) = (Some(message), Vec::new());
        return DescribeClientQuotasResponse { error, message, entries };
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
    let (error, message) = (ErrorCode::None, None);
    DescribeClientQuotasResponse { error, message, entries: entries.collect() }
}

fn is_bound(entity: &QuotaEntity, filter: &QuotaFilter) -> bool {
    let Some(name) = entity.get(&filter.kind) else { return false };
    match &filter.names {
        QuotaNames::One(wanted) => name.as_ref() == Some(wanted),
        QuotaNames::Default => name.is_none(),
        QuotaNames::Any => true,
        QuotaNames::Invalid => false,
    }
}

fn check(filters: &[QuotaFilter]) -> Result<(), (ErrorCode, String)> {
    let wrong = |message: String| Err((ErrorCode::InvalidRequest, message));
    for (at, QuotaFilter { kind, names }) in filters.iter().enumerate() {
        if filters[..at].iter().any(|other| other.kind == *kind) {
            return wrong(format!("two filters for {kind:?}"));
        }
        if kind.is_empty() || *names == QuotaNames::Invalid {
            return wrong(format!(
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
        return wrong("an ip filter cannot be combined with user or client-id filters".into());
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
            let (name, value) = ("producer_byte_rate".into(), Some("5".into()));
            image.apply(&MetadataRecord::Quota { entity, name, value }, Offset(offset));
        }
        let ask = |filters: &[(&str, QuotaNames)], strict| {
            let filters = filters.iter();
            let filters = filters
                .map(|(kind, names)| QuotaFilter { kind: (*kind).into(), names: names.clone() });
            let asked = DescribeClientQuotasRequest { filters: filters.collect(), strict };
            let answer = describe(&image, &asked);
            let place = |found: &QuotaEntity| all.iter().position(|each| each == found);
            let mut found: Vec<usize> =
                answer.entries.iter().filter_map(|(entity, _)| place(entity)).collect();
            found.sort_unstable();
            (answer.error, found)
        };
        let ann = ("user", QuotaNames::One("ann".into()));
        let (good, bad) = (ErrorCode::None, ErrorCode::InvalidRequest);
        assert_eq!(ask(&[], false), (good, [0, 1, 2, 3].into()));
        assert_eq!(ask(slice::from_ref(&ann), false), (good, [0, 2].into()));
        assert_eq!(ask(slice::from_ref(&ann), true), (good, [0].into()));
        assert_eq!(ask(&[("user", QuotaNames::Default)], false), (good, [1].into()));
        assert_eq!(ask(&[("client-id", QuotaNames::Any)], false), (good, [2].into()));
        assert_eq!(ask(&[ann.clone(), ann.clone()], false), (bad, [].into()));
        assert_eq!(ask(&[ann, ("ip", QuotaNames::Any)], false), (bad, [].into()));
        assert_eq!(ask(&[("user", QuotaNames::Invalid)], false), (bad, [].into()));
        assert_eq!(
            ask(&[("shoe", QuotaNames::Any)], false),
            (ErrorCode::UnsupportedVersion, [].into())
        );
    }
}
