//! Conformance checks D6 and D8: a broker reports correctly whether its previous incarnation shut
//! down cleanly (KIP-966). It does not act on metadata from before its registration, and it opens
//! its port once it is unfenced (KIP-631).

use seedlog::broker::Broker;
use seedlog::event::Event;
use seedlog::ids::BrokerEpoch;
use seedlog::machine::{Effect, Effects, FileKey, Input, Machine as _, Survived};
use seedlog::message::admin::ConfigResource;
use seedlog::message::{Request, Response};
use seedlog::record;
use seedlog::time::Duration;
use seedlog_world::Disk;

use super::links::{Links, Purpose};
use super::{METADATA_LOG, StepView};
use crate::context::CheckContext;
use crate::replicas::is_registered;

#[derive(Clone, Default)]
pub struct Incarnation {
    /// The broker epoch of the previous incarnation, if it shut down cleanly.
    clean_epoch: Option<BrokerEpoch>,
    /// Whether a log was corrupted after that shutdown.
    is_damaged: bool,
    /// Whether the broker found logs from an unclean shutdown.
    has_crashed: bool,
    /// Whether the broker has applied metadata that contains its registration.
    pub is_published: bool,
    /// Whether a heartbeat response has ever reported the broker as unfenced.
    was_unfenced: bool,
    /// Whether the broker is unfenced according to its own events.
    is_unfenced: bool,
}

impl Incarnation {
    pub fn begin(at: StepView<'_>, disk: &Disk, cx: &mut CheckContext<'_>) -> Self {
        let file = disk.file(FileKey::CleanShutdown);
        let deletes = at.step.effects.contains(&Effect::Delete { file: FileKey::CleanShutdown });
        let is_allowed = deletes || file.is_none();
        rule!(cx, LogKeeping, is_allowed, "did not delete the clean shutdown marker at startup");
        formats_blank_disk(at, cx);
        let logs = || disk.logs().map(|(log, _)| log).filter(|log| *log != METADATA_LOG);
        let mut batches = logs().flat_map(|log| disk.batches(log));
        let epoch = file.and_then(|file| std::str::from_utf8(file).ok()?.parse().ok());
        Incarnation {
            clean_epoch: epoch.map(BrokerEpoch),
            is_damaged: file.is_some() && batches.any(|(_, it)| record::verify(it).is_err()),
            has_crashed: file.is_none() && logs().next().is_some(),
            ..Incarnation::default()
        }
    }

    /// Returns whether the broker has recovered all logs after an unclean shutdown.
    pub fn is_recovered(&self) -> bool {
        self.is_published || !self.has_crashed
    }

    pub fn step(
        &mut self,
        at: StepView<'_>,
        links: &Links,
        has_left: bool,
        cx: &mut CheckContext<'_>,
    ) {
        if let Some((_, Response::BrokerHeartbeat(reply))) = at.step.received() {
            self.was_unfenced |= reply.error.is_ok() && !reply.fenced;
            let is_allowed = at.broker.listens() == self.was_unfenced;
            rule!(
                cx,
                JustController,
                is_allowed,
                "did not open its port exactly when it was unfenced"
            );
        }
        if let Input::Lost { .. } | Input::LostFile { .. } = at.step.input {
            rule!(cx, LogKeeping, false, "kept running after its disk failed");
        }
        if !self.is_published {
            self.registers(at, cx);
        }
        if !at.step.applies_metadata() || has_left {
            return;
        }
        if !is_registered(at.broker) {
            let epoch = at.broker.epoch();
            let node = at.broker.setup().server.node;
            let newest = at.broker.image().brokers.get(&node).map_or(epoch, |it| it.epoch);
            let is_allowed = epoch == BrokerEpoch::NONE || newest <= epoch;
            rule!(
                cx,
                JustController,
                is_allowed,
                "kept running after another broker registered with its id"
            );
            let is_allowed = self.is_published || at.broker.replicas().next().is_none();
            return rule!(
                cx,
                JustReplica,
                is_allowed,
                "acted on metadata that does not contain its registration"
            );
        }
        if !std::mem::replace(&mut self.is_published, true) {
            let is_silent = links.ready(Purpose::Reports).any(|link| link.in_flight.is_empty());
            rule!(
                cx,
                JustController,
                !is_silent,
                "did not report to the controller that it caught up"
            );
        }
        self.notes_fencing(at, cx);
        has_settings(at, cx);
    }

    fn registers(&self, at: StepView<'_>, cx: &mut CheckContext<'_>) {
        for request in at.step.sent() {
            let Request::BrokerRegistration(request) = request else { continue };
            let named = request.previous_epoch;
            let expected = self.clean_epoch;
            let is_valid = named == expected.unwrap_or(BrokerEpoch::NONE)
                || (self.is_damaged && named == BrokerEpoch::NONE);
            rule!(
                cx,
                JustController,
                is_valid,
                "registered with {named} as its previous broker epoch; expected {expected:?}"
            );
        }
    }

    fn notes_fencing(&mut self, at: StepView<'_>, cx: &mut CheckContext<'_>) {
        let is_unfenced = !at.broker.image().brokers[&at.broker.setup().server.node].fenced;
        let has_changed = std::mem::replace(&mut self.is_unfenced, is_unfenced) != is_unfenced;
        let expected = has_changed.then_some(Event::Fenced { fenced: !is_unfenced });
        let noted = at.step.notes().find(|note| matches!(note, Event::Fenced { .. }));
        rule!(
            cx,
            JustController,
            noted == expected.as_ref(),
            "emitted the event {noted:?}; expected {expected:?}"
        );
    }
}

/// Checks that the broker's logs use the configs from the metadata immediately.
fn has_settings(at: StepView<'_>, cx: &mut CheckContext<'_>) {
    let image = at.broker.image();
    let this_node = Some(at.broker.setup().server.node);
    let set = [this_node, None].into_iter().find_map(|node| {
        image.configs.get(&ConfigResource::Broker(node))?.get("producer.id.expiration.ms")
    });
    let set = set.and_then(|millis| millis.parse().ok()).map(Duration::from_millis);
    let expiration = set.unwrap_or(at.config().producer_id_expiration);
    for (id, replica) in at.broker.replicas() {
        let config = replica.log().config();
        let has = Some(&config.topic) == image.topic_config(id.topic)
            && config.producer_id_expiration == expiration
            && config.codecs.is_some();
        rule!(cx, LogKeeping, has, "has a config for {id} that differs from its metadata");
    }
}

/// Probes a start on a blank disk, which does not occur in a run.
fn formats_blank_disk(at: StepView<'_>, cx: &mut CheckContext<'_>) {
    let out = &mut Effects::new();
    drop(Broker::start(at.broker.setup(), [0; 32], at.step.now, Survived::default(), out));
    let is_identity =
        |it: &Effect| matches!(it, Effect::Save { file: FileKey::MetaProperties, .. });
    let saves = out.as_slice().iter().any(is_identity);
    rule!(
        cx,
        LogKeeping,
        saves,
        "failed a probe: a start on a blank disk did not write meta.properties"
    );
}
