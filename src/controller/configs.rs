//! Changes topic, broker and group configs (IncrementalAlterConfigs, KIP-339).

use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::config::known::{self, Reach, items};
use crate::config::{Known, TopicConfig};
use crate::controller::rules::{Draft, Rules};
use crate::error::ErrorCode;
use crate::ids::{NodeId, PartitionId};
use crate::message::admin::{
    AlterConfig, AlterConfigsRequest, AlterConfigsResponse, ConfigChange, ConfigResource,
};
use crate::message::quota::ByteRate;
use crate::metadata::record::PartitionChange;
use crate::metadata::{Image, MetadataRecord};

const MIN_ISR: &str = "min.insync.replicas";

/// Validates a topic setting.
///
/// # Errors
/// Returns a one-line message for the user.
pub(super) fn validate_topic_config(name: &str, value: &str) -> Result<(), String> {
    TopicConfig::default().set(name, value)?;
    if name == "remote.storage.enable"
        && known::of_topic(name).is_some_and(|it| it.shown(value) == "true")
    {
        return Err(format!("{name} = {value:?}: tiered storage is not supported"));
    }
    Ok(())
}

/// Returns the name of the setting in a record if seedlog does not implement it.
pub(super) fn without_effect(record: &MetadataRecord) -> Option<Arc<str>> {
    if let MetadataRecord::Quota { name, value: Some(_), .. } = record {
        return ByteRate::ALL.iter().all(|it| it.name() != &**name).then(|| name.clone());
    }
    let MetadataRecord::Config { resource, name, value: Some(_) } = record else { return None };
    let is_applied = match resource {
        ConfigResource::Topic(_) => known::topic_applies(name),
        ConfigResource::Broker(_) => known::running_broker_heeds(name),
        ConfigResource::Group(_)
        | ConfigResource::ClientMetrics(_)
        | ConfigResource::Logger(_)
        | ConfigResource::Other(..) => false,
    };
    (!is_applied).then(|| name.clone())
}

/// Changes settings, atomically per resource.
pub(super) fn alter_configs(
    draft: &mut Draft<'_>,
    rules: Rules<'_>,
    request: &AlterConfigsRequest,
) -> AlterConfigsResponse {
    let twice = |resource: &ConfigResource| {
        request.resources.iter().filter(|(other, _)| other == resource).count() > 1
    };
    let resources = request.resources.iter().map(|(resource, changes)| {
        let planned = if twice(resource) {
            Err((ErrorCode::InvalidRequest, "the request names the resource twice".into()))
        } else {
            plan(draft.state(), rules, resource, changes)
        };
        match planned {
            Ok(_) if request.validate_only => (resource.clone(), ErrorCode::None, None),
            Ok(records) => {
                for record in records {
                    let forgets = rules.config.eligible_leader_replicas
                        && is_new_min_isr(draft.state(), resource, &record);
                    draft.push(record);
                    if forgets {
                        forget_eligible(draft, resource);
                    }
                }
                (resource.clone(), ErrorCode::None, None)
            }
            Err((error, message)) => (resource.clone(), error, Some(message)),
        }
    });
    let resources = resources.collect();
    AlterConfigsResponse { resources }
}

/// Returns whether a record changes `min.insync.replicas`. As in Kafka, setting the same value
/// again counts as a change for a broker setting.
fn is_new_min_isr(image: &Image, resource: &ConfigResource, record: &MetadataRecord) -> bool {
    let MetadataRecord::Config { name, value, .. } = record else { return false };
    let old = image.configs.get(resource).and_then(|configs| configs.get(name));
    let topic = matches!(resource, ConfigResource::Topic(_));
    &**name == MIN_ISR && !(topic && old == value.as_ref())
}

/// Clears the ELR and the last known leader of the affected partitions (KIP-966). A replica that
/// left the ISR under a different `min.insync.replicas` may lack records that were committed since.
fn forget_eligible(draft: &mut Draft<'_>, resource: &ConfigResource) {
    let image = draft.state();
    let topic = match resource {
        ConfigResource::Topic(name) => image.names.get(name).copied(),
        ConfigResource::Broker(_)
        | ConfigResource::Group(_)
        | ConfigResource::ClientMetrics(_)
        | ConfigResource::Logger(_)
        | ConfigResource::Other(..) => None,
    };
    let eligible = image.partitions().filter(|(id, partition)| {
        topic.is_none_or(|topic| id.topic == topic)
            && !(partition.elr.is_empty() && partition.last_known_elr.is_empty())
    });
    let ids: Vec<PartitionId> = eligible.map(|(id, _)| id).collect();
    for id in ids {
        let elr = Some(Vec::new());
        let last_known_elr = Some(Vec::new());
        let change = PartitionChange { elr, last_known_elr, ..PartitionChange::default() };
        draft.push(MetadataRecord::PartitionChange { id, change });
    }
}

type ApiError = (ErrorCode, String);

/// Validates changes to one resource's settings, and returns the records that apply them.
pub(super) fn plan(
    image: &Image,
    rules: Rules<'_>,
    resource: &ConfigResource,
    changes: &[AlterConfig],
) -> Result<Vec<MetadataRecord>, ApiError> {
    let mut records = Vec::with_capacity(changes.len());
    let mut push = |name: &Arc<str>, value| {
        let resource = resource.clone();
        let name = name.clone();
        records.push(MetadataRecord::Config { resource, name, value });
    };
    for (at, change) in changes.iter().enumerate() {
        let name = &change.name;
        if changes[..at].iter().any(|other| other.name == *name) {
            return Err((ErrorCode::InvalidRequest, format!("{name} is changed twice")));
        }
        let value = match &change.change {
            ConfigChange::DeleteOthers => {
                let old = image.configs.get(resource).into_iter().flatten().map(|(name, _)| name);
                for other in old.filter(|old| changes.iter().all(|change| change.name != **old)) {
                    push(other, None);
                }
                continue;
            }
            ConfigChange::Delete => None,
            ConfigChange::Invalid => {
                return Err((ErrorCode::InvalidRequest, format!("{name} has no value")));
            }
            ConfigChange::Set(value) => Some(value.clone()),
            ConfigChange::Append(item) => Some(edit_list(image, resource, name, item, true)?),
            ConfigChange::Subtract(item) => Some(edit_list(image, resource, name, item, false)?),
        };
        if let Some(value) = &value {
            check(image, resource, name, value)?;
        }
        push(name, value);
    }
    if rules.config.eligible_leader_replicas {
        records.iter().try_for_each(check_minimum)?;
    }
    check_resource(image, resource)?;
    // Logger levels are not stored in the metadata.
    if matches!(resource, ConfigResource::Logger(_)) {
        records.clear();
    }
    Ok(records)
}

fn check_resource(image: &Image, resource: &ConfigResource) -> Result<(), ApiError> {
    let invalid = |message: &str| Err((ErrorCode::InvalidRequest, message.into()));
    match resource {
        ConfigResource::Topic(name) if name.is_empty() => invalid("a topic has a name"),
        ConfigResource::Topic(name) if !image.names.contains_key(name) => {
            Err((ErrorCode::UnknownTopicOrPartition, format!("no topic {name:?}")))
        }
        ConfigResource::Broker(Some(node)) if !image.brokers.contains_key(node) => {
            invalid(&format!("no broker {node}"))
        }
        ConfigResource::Group(name) | ConfigResource::ClientMetrics(name) if name.is_empty() => {
            invalid("the resource name must not be empty")
        }
        ConfigResource::Logger(name)
            if !name.parse().is_ok_and(|id| image.brokers.contains_key(&NodeId(id))) =>
        {
            invalid(&format!("no broker {name:?}"))
        }
        ConfigResource::Other(kind, name) => {
            invalid(&format!("{name:?}: resource type {kind} has no settings"))
        }
        ConfigResource::Topic(_)
        | ConfigResource::Broker(_)
        | ConfigResource::Group(_)
        | ConfigResource::ClientMetrics(_)
        | ConfigResource::Logger(_) => Ok(()),
    }
}

/// KIP-966: with eligible leader replicas, `min.insync.replicas` must be the same on all brokers
/// and cannot be removed.
fn check_minimum(record: &MetadataRecord) -> Result<(), ApiError> {
    let MetadataRecord::Config { resource: ConfigResource::Broker(node), name, value } = record
    else {
        return Ok(());
    };
    let refuse = |reason: &str| {
        let message = format!("{name} {reason} while there are eligible leader replicas");
        Err((ErrorCode::InvalidConfig, message))
    };
    match (node, value) {
        _ if **name != *MIN_ISR => Ok(()),
        (Some(_), _) => refuse("cannot be set for one broker"),
        (None, None) => refuse("cannot be removed from the cluster-wide settings"),
        (None, Some(_)) => Ok(()),
    }
}

fn check(
    image: &Image,
    resource: &ConfigResource,
    name: &str,
    value: &str,
) -> Result<(), ApiError> {
    let invalid = |message: String| (ErrorCode::InvalidConfig, message);
    match resource {
        ConfigResource::Topic(_) => validate_topic_config(name, value).map_err(invalid),
        ConfigResource::Broker(node) => check_broker(*node, name, value),
        ConfigResource::Group(_) => check_group(image, name, value).map_err(invalid),
        ConfigResource::ClientMetrics(_) => {
            let interval = value.trim().parse().is_ok_and(|ms| (100..=3_600_000).contains(&ms));
            match name {
                "metrics" | "match" => Ok(()),
                "interval.ms" if interval => Ok(()),
                "interval.ms" => Err(format!("{name} = {value:?}: expected 100 to 3600000")),
                _ => Err(format!("unknown setting {name:?}")),
            }
            .map_err(|message| (ErrorCode::InvalidRequest, message))
        }
        ConfigResource::Logger(_) if name != "root" => Err(invalid(format!("no logger {name:?}"))),
        ConfigResource::Logger(_) => {
            let levels = ["TRACE", "DEBUG", "INFO", "WARN", "ERROR", "FATAL"];
            let known = levels.contains(&value);
            known.then_some(()).ok_or_else(|| invalid(format!("{value:?} is not a log level")))
        }
        ConfigResource::Other(..) => Ok(()),
    }
}

/// Validates a dynamic broker setting. An unknown setting may belong to a plugin, so it is stored
/// but has no effect.
fn check_broker(node: Option<NodeId>, name: &str, value: &str) -> Result<(), ApiError> {
    let refuse = |message: String| Err((ErrorCode::InvalidRequest, message));
    let Some(known) = known::of_broker(name) else { return Ok(()) };
    match known.reach {
        Reach::ReadOnly | Reach::Internal => {
            return refuse(format!("{name} cannot be changed while a broker runs"));
        }
        Reach::PerBroker if name.starts_with("ssl.") => {
            return refuse(format!("{name} can only be changed per listener"));
        }
        Reach::PerBroker if node.is_none() => {
            return refuse(format!("{name} can only be changed per broker"));
        }
        Reach::PerBroker | Reach::Dynamic => {}
    }
    let checked = known.check(value);
    checked.or_else(|expected| refuse(format!("{name} = {value:?}: expected {expected}")))
}

/// Validates a group setting, including the limits that the broker settings impose.
fn check_group(image: &Image, name: &str, value: &str) -> Result<(), String> {
    let known = known::of_group(name).ok_or_else(|| format!("unknown setting {name:?}"))?;
    known.check(value).map_err(|expected| format!("{name} = {value:?}: expected {expected}"))?;
    let Some((kind, rest)) = name.split_once('.') else { return Ok(()) };
    let number = |text: &str| text.trim().parse::<i64>().ok();
    for (word, is_least) in [("min", true), ("max", false)] {
        let bound = format!("group.{kind}.{word}.{rest}");
        let set = image.broker_values(&bound).into_iter().next();
        let default = known::of_broker(&bound).and_then(|bound| bound.default);
        let limit = set.and_then(|(value, _)| number(&value)).or(default.and_then(number));
        let (Some(limit), Some(value)) = (limit, number(value)) else { continue };
        if if is_least { value < limit } else { value > limit } {
            return Err(format!("{name} = {value}: {bound} is {limit}"));
        }
    }
    Ok(())
}

/// Returns the value of a list setting after adding or removing items. New items are appended.
fn edit_list(
    image: &Image,
    resource: &ConfigResource,
    name: &str,
    change: &str,
    add: bool,
) -> Result<Arc<str>, ApiError> {
    let known: Option<&Known> = match resource {
        ConfigResource::Topic(_) => known::of_topic(name),
        ConfigResource::Broker(_) => known::of_broker(name),
        ConfigResource::Group(_)
        | ConfigResource::ClientMetrics(_)
        | ConfigResource::Logger(_)
        | ConfigResource::Other(..) => None,
    };
    let Some(known) = known.filter(|known| known.kind == known::Kind::List) else {
        return Err((ErrorCode::InvalidConfig, format!("{name} is not a list setting")));
    };
    let set = image.configs.get(resource).and_then(|configs| configs.get(name));
    let old = set.map_or(known.default.unwrap_or_default(), |value| value);
    let mut list: Vec<&str> = items(old).collect();
    for item in items(change) {
        match list.iter().position(|other| *other == item) {
            None if add => list.push(item),
            Some(at) if !add => {
                list.remove(at);
            }
            None | Some(_) => {}
        }
    }
    Ok(list.join(",").into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::controller::fixture::{self, nodes};
    use crate::controller::leaders::elect_unclean;
    use crate::ids::{NodeId, Offset};

    fn alter(image: &mut Image, change: (&str, ConfigChange)) -> (ErrorCode, Vec<MetadataRecord>) {
        alter_of(image, &ConfigResource::Topic("t".into()), change)
    }

    fn alter_of(
        image: &mut Image,
        resource: &ConfigResource,
        (name, change): (&str, ConfigChange),
    ) -> (ErrorCode, Vec<MetadataRecord>) {
        let config = fixture::config();
        let mut draft = Draft::over(image, Offset(100));
        let change = AlterConfig { name: name.into(), change };
        let resources = [(resource.clone(), [change].into())].into();
        let request = AlterConfigsRequest { validate_only: false, resources };
        let response = alter_configs(&mut draft, fixture::rules(&config), &request);
        assert_eq!(
            response.resources[0].0, *resource,
            "the response identifies the requested resource"
        );
        (response.resources[0].1, draft.finish())
    }

    fn value(image: &Image, name: &str) -> Option<Arc<str>> {
        image.configs.get(&ConfigResource::Topic("t".into()))?.get(name).cloned()
    }

    #[test]
    fn configs_are_validated_set_and_deleted() {
        let mut image = fixture::image(&[1]);
        fixture::topic(&mut image, "t", &[&[1]]);
        let table = [
            ("retention.ms", ConfigChange::Set("5".into()), ErrorCode::None, Some("5")),
            ("retention.ms", ConfigChange::Set("x".into()), ErrorCode::InvalidConfig, Some("5")),
            ("retention.ms", ConfigChange::Append("1".into()), ErrorCode::InvalidConfig, Some("5")),
            ("retention.ms", ConfigChange::Delete, ErrorCode::None, None),
            ("no.such", ConfigChange::Set("5".into()), ErrorCode::InvalidConfig, None),
            ("min.insync.replicas", ConfigChange::Set("0".into()), ErrorCode::InvalidConfig, None),
            (
                "cleanup.policy",
                ConfigChange::Append("compact".into()),
                ErrorCode::None,
                Some("delete,compact"),
            ),
            (
                "cleanup.policy",
                ConfigChange::Subtract("delete".into()),
                ErrorCode::None,
                Some("compact"),
            ),
            ("cleanup.policy", ConfigChange::Subtract("compact".into()), ErrorCode::None, Some("")),
        ];
        for (name, change, error, after) in table {
            assert_eq!(alter(&mut image, (name, change)).0, error);
            assert_eq!(value(&image, name).as_deref(), after);
        }
    }

    #[test]
    fn each_resource_type_validates_its_settings() {
        let mut image = fixture::image(&[1]);
        let all = ConfigResource::Broker(None);
        let one = ConfigResource::Broker(Some(NodeId(1)));
        let other = ConfigResource::Broker(Some(NodeId(2)));
        let group = ConfigResource::Group("g".into());
        let metrics = ConfigResource::ClientMetrics("m".into());
        let logger = ConfigResource::Logger("1".into());
        let good = ErrorCode::None;
        let bad = ErrorCode::InvalidConfig;
        let invalid = ErrorCode::InvalidRequest;
        let table = [
            (&all, "log.retention.ms", "5", good),
            (&all, "log.retention.ms", "x", invalid),
            (&one, "log.cleaner.threads", "2", good),
            (&other, "log.cleaner.threads", "2", invalid),
            (&all, "leader.replication.throttled.rate", "1000", good),
            (&all, "a.plugins.own", "x", good),
            // Read-only.
            (&one, "num.partitions", "3", invalid),
            // Per-broker only.
            (&one, "sasl.enabled.mechanisms", "PLAIN", good),
            (&all, "sasl.enabled.mechanisms", "PLAIN", invalid),
            // Cluster-wide only, when eligible leader replicas are enabled.
            (&all, "min.insync.replicas", "2", good),
            (&one, "min.insync.replicas", "2", bad),
            (&group, "consumer.session.timeout.ms", "50000", good),
            (&group, "consumer.session.timeout.ms", "1", bad),
            (&group, "retention.ms", "1", bad),
            (&metrics, "interval.ms", "1000", good),
            (&metrics, "interval.ms", "1", invalid),
            (&logger, "root", "DEBUG", good),
            (&logger, "root", "LOUD", bad),
            (&ConfigResource::Other(3, "x".into()), "a", "b", invalid),
        ];
        for (resource, name, value, error) in table {
            let change = (name, ConfigChange::Set(value.into()));
            assert_eq!(alter_of(&mut image, resource, change).0, error, "{resource:?} {name}");
        }
        let removed = alter_of(&mut image, &all, ("min.insync.replicas", ConfigChange::Delete));
        assert_eq!(removed.0, bad);
        assert!(image.configs.keys().all(|resource| *resource != logger));
    }

    #[test]
    fn a_setting_without_effect_is_reported() {
        let reported = |resource: ConfigResource, name: &str| {
            let value = Some("1".into());
            without_effect(&MetadataRecord::Config { resource, name: name.into(), value }).is_some()
        };
        let topic = || ConfigResource::Topic("t".into());
        assert!(!reported(topic(), "retention.ms"));
        assert!(reported(topic(), "file.delete.delay.ms"));
        assert!(!reported(ConfigResource::Broker(None), "log.retention.ms"));
        assert!(reported(ConfigResource::Broker(None), "log.cleaner.threads"));
    }

    #[test]
    fn changing_min_isr_clears_the_elr() {
        let set = |value: &str| ConfigChange::Set(value.into());
        for (change, forgets) in [
            (("min.insync.replicas", set("1")), true),
            (("min.insync.replicas", set("3")), true),
            (("min.insync.replicas", ConfigChange::Delete), true),
            (("min.insync.replicas", set("2")), false),
            (("retention.ms", set("2")), false),
        ] {
            let mut image = fixture::image(&[1, 2, 3]);
            let id = fixture::topic(&mut image, "t", &[&[1, 2, 3]]);
            let other = fixture::topic(&mut image, "u", &[&[1, 2, 3]]);
            fixture::set(&mut image, "t", "min.insync.replicas", "2");
            for id in [id, other] {
                fixture::edit(&mut image, id, |p| {
                    p.isr = nodes(&[]).into();
                    p.elr = nodes(&[2]).into();
                    p.leader = NodeId::NONE;
                    p.last_known_elr = nodes(&[1]).into();
                });
            }
            assert_eq!(alter(&mut image, change.clone()).0, ErrorCode::None);
            let empty = |id| {
                let partition = image.partition(id).expect("exists");
                assert_eq!(partition.leader, NodeId::NONE, "no leader is elected");
                (partition.elr.is_empty(), partition.last_known_elr.is_empty())
            };
            assert_eq!(
                (empty(id), empty(other)),
                ((forgets, forgets), (false, false)),
                "{change:?}"
            );
        }
    }

    #[test]
    fn enabling_unclean_elections_takes_effect_at_the_next_periodic_election() {
        let mut image = fixture::image(&[1, 2]);
        let id = fixture::topic(&mut image, "t", &[&[1, 2]]);
        fixture::edit(&mut image, id, |p| {
            p.isr = nodes(&[]).into();
            p.elr = nodes(&[2]).into();
            p.leader = NodeId::NONE;
        });
        fixture::fence(&mut image, 2);
        let allow = ("unclean.leader.election.enable", ConfigChange::Set("true".into()));
        alter(&mut image, allow);
        assert_eq!(image.partition(id).expect("exists").leader, NodeId::NONE);
        let config = fixture::config();
        let mut draft = Draft::over(&mut image, Offset(200));
        elect_unclean(&mut draft, fixture::rules(&config));
        assert_eq!(image.partition(id).expect("exists").leader, NodeId(1));
    }
}
