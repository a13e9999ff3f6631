//! Conformance check D3: a broker forwards a request to the controller only while a client waits
//! for it. It requests the creation of a missing topic once, if a client needs the topic and the
//! settings allow it.

use std::sync::Arc;

use seedlog::collections::CompactSort as _;
use seedlog::ids::{TopicName, TopicRef, topic_name_fault};
use seedlog::machine::Effect;
use seedlog::message::Request;
use seedlog::message::admin::CreatableTopic;
use seedlog::message::coordinator::CoordinatorKind;

use super::StepView;
use super::links::{CONTROLLER, Links, Purpose, RequestId};
use crate::context::CheckContext;

/// The topics with an automatic creation request in flight.
#[derive(Clone, Default)]
pub struct Creations(Vec<(RequestId, TopicName)>);

impl Creations {
    pub fn step(&mut self, at: StepView<'_>, links: &Links, cx: &mut CheckContext<'_>) {
        self.0.retain(|(id, _)| !links.has_response(*id) && !links.is_lost(*id));
        let needed: Vec<_> = at.step.begun.iter().flat_map(|it| missing(it, at)).collect();
        for effect in at.step.effects {
            let Effect::Send { conn, correlation, request } = effect else { continue };
            let is_for_client = conn.space() == CONTROLLER
                && Purpose::of(request) == Purpose::Work
                && !matches!(**request, Request::AllocateProducerIds(_));
            if !is_for_client || at.requests.waiting().any(|(_, it)| Arc::ptr_eq(it, request)) {
                continue;
            }
            let topic = needed.iter().find(|topic| creates(request, topic) && !self.has(topic));
            rule!(cx, TrueAnswer, topic.is_some(), "sent {request:?}, which no client needs");
            self.0.extend(topic.map(|topic| ((*conn, *correlation), topic.name.clone())));
        }
        for topic in &needed {
            let is_allowed = self.has(topic) || links.ready(Purpose::Work).next().is_none();
            rule!(cx, TrueAnswer, is_allowed, "did not request the creation of {}", topic.name);
        }
    }

    fn has(&self, topic: &CreatableTopic) -> bool {
        self.0.iter().any(|(_, name)| *name == topic.name)
    }
}

fn creates(request: &Request, topic: &CreatableTopic) -> bool {
    let Request::CreateTopics(request) = request else { return false };
    let mut topics = request.topics.clone();
    topics.iter_mut().for_each(|topic| topic.configs.compact_sort());
    !request.validate_only && topics == std::slice::from_ref(topic)
}

/// Returns the missing topics that a request needs and that may be created automatically.
fn missing(request: &Request, at: StepView<'_>) -> Vec<CreatableTopic> {
    let config = at.config();
    let mut needed = Vec::new();
    if let Request::FindCoordinator(find) = request {
        needed.extend(find.kind.map(|kind| internal(kind, at)));
    } else if let Request::Metadata(metadata) = request
        && metadata.allow_auto_topic_creation
        && config.auto_create_topics
    {
        for topic in metadata.topics.iter().flatten() {
            let TopicRef::Name(name) = topic else { continue };
            needed.push(CreatableTopic {
                name: name.clone(),
                num_partitions: config.num_partitions,
                replication_factor: config.default_replication_factor,
                assignments: Vec::new(),
                configs: Vec::new(),
            });
        }
    }
    let names = &at.broker.image().names;
    needed.retain(|it| !names.contains_key(&it.name) && topic_name_fault(&it.name).is_none());
    needed
}

/// Returns the definition of an internal topic, with its configs sorted by name.
fn internal(kind: CoordinatorKind, at: StepView<'_>) -> CreatableTopic {
    let config = at.config();
    let mut settings = vec![("cleanup.policy", "compact".to_string())];
    let (num_partitions, replication_factor) = match kind {
        CoordinatorKind::Group => {
            settings.push(("segment.bytes", config.offsets_topic_segment_bytes.to_string()));
            (config.offsets_topic_partitions, config.offsets_topic_replication_factor)
        }
        CoordinatorKind::Transaction => {
            settings.push(("min.insync.replicas", config.transaction_log_min_isr.to_string()));
            settings.push(("segment.bytes", config.transaction_log_segment_bytes.to_string()));
            (config.transaction_log_partitions, config.transaction_log_replication_factor)
        }
    };
    let configs = settings.into_iter().map(|(name, value)| (name.into(), Some(value.into())));
    CreatableTopic {
        name: kind.topic().into(),
        num_partitions,
        replication_factor,
        assignments: Vec::new(),
        configs: configs.collect(),
    }
}
