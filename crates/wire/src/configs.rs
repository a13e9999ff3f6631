//! DescribeConfigs (32), IncrementalAlterConfigs (44) and AlterConfigs (33).

use std::sync::Arc;

use bytes::Bytes;
use kafka_protocol::messages as wire;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsResult, DescribeConfigsSynonym,
};
use kafka_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use kafka_protocol::messages::incremental_alter_configs_response::AlterConfigsResourceResponse;
use kafka_protocol::protocol::StrBytes;
use seedlog::config::known::Kind;
use seedlog::error::ErrorCode;
use seedlog::ids::NodeId;
use seedlog::message::admin::{
    AlterConfig, AlterConfigsRequest, AlterConfigsResponse, ConfigChange, ConfigDetail,
    ConfigEntry, ConfigResource, ConfigSynonym, DescribeConfigsRequest, DescribeConfigsResponse,
    DescribedConfigs, replacing,
};

use super::convert::{Extras, SEEDLOG_TAG, Wire, fields, string};
use super::shape::{I8, Shape, TEXT, TEXTS, list, since};

/// Returns the type code and name of a resource.
pub fn type_and_name(resource: &ConfigResource) -> (i8, StrBytes) {
    let name = match resource {
        ConfigResource::Broker(None) => StrBytes::new(),
        ConfigResource::Broker(Some(node)) => string(&node.0.to_string()),
        ConfigResource::Topic(name)
        | ConfigResource::Logger(name)
        | ConfigResource::ClientMetrics(name)
        | ConfigResource::Group(name)
        | ConfigResource::Other(_, name) => string(name),
    };
    (resource.kind(), name)
}

pub fn resource(kind: i8, name: &str) -> ConfigResource {
    match (kind, name.parse().ok().map(NodeId)) {
        (ConfigResource::TOPIC, _) => ConfigResource::Topic(name.into()),
        (ConfigResource::BROKER, None) if name.is_empty() => ConfigResource::Broker(None),
        (ConfigResource::BROKER, Some(node)) => ConfigResource::Broker(Some(node)),
        (ConfigResource::LOGGER, _) => ConfigResource::Logger(name.into()),
        (ConfigResource::CLIENT_METRICS, _) => ConfigResource::ClientMetrics(name.into()),
        (ConfigResource::GROUP, _) => ConfigResource::Group(name.into()),
        _ => ConfigResource::Other(kind, name.into()),
    }
}

pub const DESCRIBE_CONFIGS: Shape = &[list(&[I8, TEXT, TEXTS]), I8, since(3, I8)];
fields!(DescribeConfigsRequest = wire::DescribeConfigsRequest {
    resources = resources,
} extras |wire| {
    let synonyms = wire.include_synonyms;
    let documentation = wire.include_documentation;
    Extras { synonyms, documentation, ..Extras::default() }
});
type RequestedConfigs = (ConfigResource, Option<Vec<Arc<str>>>);
impl Wire<DescribeConfigsResource> for RequestedConfigs {
    fn to_wire(&self, version: i16) -> DescribeConfigsResource {
        let (kind, name) = type_and_name(&self.0);
        let keys = |keys: &Vec<Arc<str>>| keys.iter().map(|key| key.to_wire(version)).collect();
        let out = DescribeConfigsResource::default().with_resource_type(kind);
        out.with_resource_name(name).with_configuration_keys(self.1.as_ref().map(keys))
    }
    fn from_wire(wire: DescribeConfigsResource, version: i16) -> Self {
        let keys = |keys: Vec<StrBytes>| {
            keys.into_iter().map(|key| Wire::from_wire(key, version)).collect()
        };
        let resource = resource(wire.resource_type, &wire.resource_name);
        (resource, wire.configuration_keys.map(keys))
    }
}
fields!(DescribeConfigsResponse = wire::DescribeConfigsResponse {
    resources = results,
} fills |out, extras| {
    for config in out.results.iter_mut().flat_map(|result| &mut result.configs) {
        if !extras.synonyms {
            config.synonyms.clear();
        }
        config.documentation.take_if(|_| !extras.documentation);
    }
});
impl Wire<DescribeConfigsResult> for DescribedConfigs {
    fn to_wire(&self, version: i16) -> DescribeConfigsResult {
        let (kind, name) = type_and_name(&self.resource);
        DescribeConfigsResult::default()
            .with_resource_type(kind)
            .with_resource_name(name)
            .with_error_code(self.error.to_wire(version))
            .with_error_message(self.message.to_wire(version))
            .with_configs(self.configs.to_wire(version))
    }
    fn from_wire(wire: DescribeConfigsResult, version: i16) -> Self {
        DescribedConfigs {
            resource: resource(wire.resource_type, &wire.resource_name),
            error: Wire::from_wire(wire.error_code, version),
            message: Wire::from_wire(wire.error_message, version),
            configs: Wire::from_wire(wire.configs, version),
        }
    }
}
impl Wire<DescribeConfigsResourceResult> for ConfigEntry {
    fn to_wire(&self, version: i16) -> DescribeConfigsResourceResult {
        let ConfigDetail { is_null, read_only, sensitive, kind, synonyms, documentation } =
            &self.detail;
        let mut out = DescribeConfigsResourceResult::default()
            .with_name(self.name.to_wire(version))
            .with_value((!is_null).then(|| self.value.to_wire(version)))
            .with_read_only(*read_only)
            .with_config_source(self.source.to_wire(version))
            .with_is_sensitive(*sensitive)
            .with_synonyms(synonyms.to_wire(version));
        if version >= 3 {
            out.config_type = kind.map_or(0, number);
            out.documentation = documentation.as_ref().map(|text| text.to_wire(version));
        }
        out
    }
    fn from_wire(wire: DescribeConfigsResourceResult, version: i16) -> Self {
        ConfigEntry {
            name: Wire::from_wire(wire.name, version),
            source: Wire::from_wire(wire.config_source, version),
            detail: ConfigDetail {
                is_null: wire.value.is_none(),
                read_only: wire.read_only,
                sensitive: wire.is_sensitive,
                kind: KINDS.iter().copied().find(|kind| number(*kind) == wire.config_type),
                synonyms: Wire::from_wire(wire.synonyms, version),
                documentation: (wire.documentation.filter(|_| version >= 3))
                    .map(|text| Wire::from_wire(text, version)),
            },
            value: Wire::from_wire(wire.value, version),
        }
    }
}
fields!(ConfigSynonym = DescribeConfigsSynonym { name = name, value = value, source = source });

/// The config types, ordered by their Kafka codes, which start at 1.
const KINDS: [Kind; 9] = [
    Kind::Boolean,
    Kind::String,
    Kind::Int,
    Kind::Short,
    Kind::Long,
    Kind::Double,
    Kind::List,
    Kind::Class,
    Kind::Password,
];
fn number(kind: Kind) -> i8 {
    (1..).zip(KINDS).find(|(_, known)| *known == kind).map_or(0, |(number, _)| number)
}

pub const INCREMENTAL_ALTER_CONFIGS: Shape = &[list(&[I8, TEXT, list(&[TEXT, I8, TEXT])]), I8];
fields!(AlterConfigsRequest = wire::IncrementalAlterConfigsRequest {
    resources = resources, validate_only = validate_only,
});
impl Wire<AlterConfigsResource> for (ConfigResource, Vec<AlterConfig>) {
    fn to_wire(&self, version: i16) -> AlterConfigsResource {
        let (kind, name) = type_and_name(&self.0);
        let out = AlterConfigsResource::default().with_resource_type(kind);
        out.with_resource_name(name).with_configs(self.1.to_wire(version))
    }
    fn from_wire(wire: AlterConfigsResource, version: i16) -> Self {
        let resource = resource(wire.resource_type, &wire.resource_name);
        (resource, Wire::from_wire(wire.configs, version))
    }
}
impl Wire<AlterableConfig> for AlterConfig {
    fn to_wire(&self, version: i16) -> AlterableConfig {
        let (operation, value) = match &self.change {
            ConfigChange::Set(value) => (0, Some(value)),
            ConfigChange::Delete => (1, None),
            ConfigChange::Append(value) => (2, Some(value)),
            ConfigChange::Subtract(value) => (3, Some(value)),
            ConfigChange::DeleteOthers | ConfigChange::Invalid => (-1, None),
        };
        let mut out = AlterableConfig::default()
            .with_name(self.name.to_wire(version))
            .with_config_operation(operation)
            .with_value(value.map(|value| value.to_wire(version)));
        // Marks an AlterConfigs request that a broker converted and forwards to the controller.
        if self.change == ConfigChange::DeleteOthers {
            out.unknown_tagged_fields.insert(SEEDLOG_TAG, Bytes::new());
        }
        out
    }
    fn from_wire(wire: AlterableConfig, version: i16) -> Self {
        let has_value = wire.value.is_some();
        let value: Arc<str> = Wire::from_wire(wire.value, version);
        let change = match wire.config_operation {
            1 => ConfigChange::Delete,
            0 if has_value => ConfigChange::Set(value),
            2 if has_value => ConfigChange::Append(value),
            3 if has_value => ConfigChange::Subtract(value),
            -1 if wire.unknown_tagged_fields.contains_key(&SEEDLOG_TAG) => {
                ConfigChange::DeleteOthers
            }
            _ => ConfigChange::Invalid,
        };
        AlterConfig { name: Wire::from_wire(wire.name, version), change }
    }
}
/// The API key, highest version and shape of AlterConfigs. Its responses in versions 1 and 2 are
/// byte-identical to those of IncrementalAlterConfigs in versions 0 and 1.
pub const ALTER_CONFIGS: (i16, i16, Shape) = (33, 2, &[list(&[I8, TEXT, list(&[TEXT, TEXT])]), I8]);
pub fn from_legacy_alter(wire: wire::AlterConfigsRequest, version: i16) -> AlterConfigsRequest {
    let resources = wire.resources.into_iter().map(|wire| {
        let resource = resource(wire.resource_type, &wire.resource_name);
        let named = wire.configs.into_iter();
        let named = named
            .map(|set| (Wire::from_wire(set.name, version), Wire::from_wire(set.value, version)));
        replacing(resource, named.collect())
    });
    AlterConfigsRequest { resources: resources.collect(), validate_only: wire.validate_only }
}
fields!(AlterConfigsResponse = wire::IncrementalAlterConfigsResponse { resources = responses });
impl Wire<AlterConfigsResourceResponse> for (ConfigResource, ErrorCode, Option<String>) {
    fn to_wire(&self, version: i16) -> AlterConfigsResourceResponse {
        let (kind, name) = type_and_name(&self.0);
        AlterConfigsResourceResponse::default()
            .with_resource_type(kind)
            .with_resource_name(name)
            .with_error_code(self.1.to_wire(version))
            .with_error_message(self.2.to_wire(version))
    }
    fn from_wire(wire: AlterConfigsResourceResponse, version: i16) -> Self {
        let resource = resource(wire.resource_type, &wire.resource_name);
        let error = Wire::from_wire(wire.error_code, version);
        (resource, error, Wire::from_wire(wire.error_message, version))
    }
}
