//! DescribeClientQuotas (48) and AlterClientQuotas (49).

use std::sync::Arc;

use kafka_protocol::messages as wire;
use kafka_protocol::messages::alter_client_quotas_request::{EntryData as Altered, OpData};
use kafka_protocol::messages::alter_client_quotas_response::EntryData as AlterResult;
use kafka_protocol::messages::describe_client_quotas_request::ComponentData;
use kafka_protocol::messages::describe_client_quotas_response::{EntryData, ValueData};
use seedlog::collections::CollectTree as _;
use seedlog::error::ErrorCode;
use seedlog::message::quota::{
    AlterClientQuotasRequest, AlterClientQuotasResponse, DescribeClientQuotasRequest,
    DescribeClientQuotasResponse, QuotaChange, QuotaEntity, QuotaFilter, QuotaNames, Quotas,
};

use super::convert::{Wire, fields, tuple};
use super::shape::{F64, I8, Shape, TEXT, list};

/// Implements the conversion for each wire type of a quota entity.
macro_rules! entities {
    ($($part:path),*) => {$(
        impl Wire<Vec<$part>> for QuotaEntity {
            fn to_wire(&self, version: i16) -> Vec<$part> {
                let part = |(kind, name): (&Arc<str>, &Option<Arc<str>>)| {
                    let mut part = <$part>::default();
                    part.entity_type = kind.to_wire(version);
                    part.entity_name = name.as_ref().map(|name| name.to_wire(version));
                    part
                };
                self.iter().map(part).collect()
            }
            fn from_wire(wire: Vec<$part>, version: i16) -> Self {
                let part = |part: $part| {
                    let name = part.entity_name.map(|name| Wire::from_wire(name, version));
                    (Wire::from_wire(part.entity_type, version), name)
                };
                wire.into_iter().map(part).collect_tree()
            }
        }
    )*};
}
entities!(
    wire::alter_client_quotas_request::EntityData,
    wire::alter_client_quotas_response::EntityData,
    wire::describe_client_quotas_response::EntityData
);

pub const DESCRIBE_CLIENT_QUOTAS: Shape = &[list(&[TEXT, I8, TEXT]), I8];
fields!(DescribeClientQuotasRequest = wire::DescribeClientQuotasRequest {
    filters = components, strict = strict,
});
impl Wire<ComponentData> for QuotaFilter {
    fn to_wire(&self, version: i16) -> ComponentData {
        let (kind, name) = match &self.names {
            QuotaNames::One(name) => (0, Some(name.to_wire(version))),
            QuotaNames::Default => (1, None),
            QuotaNames::Any => (2, None),
            QuotaNames::Invalid => (-1, None),
        };
        let out = ComponentData::default().with_entity_type(self.kind.to_wire(version));
        out.with_match_type(kind).with_match(name)
    }
    fn from_wire(wire: ComponentData, version: i16) -> Self {
        let names = match (wire.match_type, wire._match) {
            (0, Some(name)) => QuotaNames::One(Wire::from_wire(name, version)),
            (1, None) => QuotaNames::Default,
            (2, None) => QuotaNames::Any,
            _ => QuotaNames::Invalid,
        };
        QuotaFilter { kind: Wire::from_wire(wire.entity_type, version), names }
    }
}
fields!(DescribeClientQuotasResponse = wire::DescribeClientQuotasResponse {
    error = error_code, message = error_message, entries = entries,
});
impl Wire<Option<Vec<EntryData>>> for Vec<(QuotaEntity, Quotas)> {
    fn to_wire(&self, version: i16) -> Option<Vec<EntryData>> {
        Some(self.to_wire(version))
    }
    fn from_wire(wire: Option<Vec<EntryData>>, version: i16) -> Self {
        Wire::from_wire(wire.unwrap_or_default(), version)
    }
}
tuple! {
    (QuotaEntity, Quotas) = EntryData { 0 = entity, 1 = values };
    (Arc<str>, Arc<str>) = ValueData { 0 = key, 1 = value };
}
/// The core has no floating point, so it stores the exact decimal representation.
impl Wire<f64> for Arc<str> {
    fn to_wire(&self, _version: i16) -> f64 {
        self.parse().unwrap_or(f64::NAN)
    }
    fn from_wire(wire: f64, _version: i16) -> Self {
        wire.to_string().into()
    }
}

pub const ALTER_CLIENT_QUOTAS: Shape = &[list(&[list(&[TEXT, TEXT]), list(&[TEXT, F64, I8])]), I8];
fields!(AlterClientQuotasRequest = wire::AlterClientQuotasRequest {
    entries = entries, validate_only = validate_only,
});
tuple! {
    (QuotaEntity, Vec<QuotaChange>) = Altered { 0 = entity, 1 = ops };
    (QuotaEntity, ErrorCode, Option<String>) = AlterResult {
        0 = entity, 1 = error_code, 2 = error_message,
    };
}
impl Wire<OpData> for QuotaChange {
    fn to_wire(&self, version: i16) -> OpData {
        let out = OpData::default().with_key(self.name.to_wire(version));
        let value = self.value.as_ref().map_or(0.0, |value| value.to_wire(version));
        out.with_value(value).with_remove(self.value.is_none())
    }
    fn from_wire(wire: OpData, version: i16) -> Self {
        let value = (!wire.remove).then(|| Wire::from_wire(wire.value, version));
        QuotaChange { name: Wire::from_wire(wire.key, version), value }
    }
}
fields!(AlterClientQuotasResponse = wire::AlterClientQuotasResponse { entries = entries });
