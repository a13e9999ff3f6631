//! D6, D8: a broker reports correctly whether its previous incarnation shut down cleanly (KIP-966).
//! It does not act on metadata from before its registration, and it opens its port once it is
//! unfenced (KIP-631).

use seedlog::broker::Broker;
use seedlog::event::Event;
use seedlog::ids::BrokerEpoch;
use seedlog::machine::{Effect, Effects, FileKey, Input, Machine as _, Survived};
use seedlog::message::admin::ConfigResource;
use seedlog::message::{Request, Response};
use seedlog::record;
use seedlog::time::Duration;
use seedlog_sim_world::Disk;

use super::links::{Links, Purpose};
use super::{METADATA_LOG, Moment};
use crate::court::Court;
use crate::replicas::is_registered;

#[derive(Clone, Default)]
pub struct Life {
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

impl Life {
    pub fn begin(at: Moment<'_>, disk: &Disk, court: &mut Court<'_>) -> Self {
        let file = disk.file(FileKey::CleanShutdown);
        let deletes = at.step.effects.contains(&Effect::Delete { file: FileKey::CleanShutdown });
        let may = deletes || file.is_none();
        rule!(court, LogKeeping, may, "did not delete the clean shutdown marker at startup");
        formats_blank_disk(at, court);
        let logs = || disk.logs().map(|(log, _)| log).filter(|log| *log != METADATA_LOG);
        let mut batches = logs().flat_map(|log| disk.batches(log));
        let epoch = file.and_then(|file| std::str::from_utf8(file).ok()?.parse().ok());
        Life {
            clean_epoch: epoch.map(BrokerEpoch),
            is_damaged: file.is_some() && batches.any(|(_, it)| record::verify(it).is_err()),
            has_crashed: file.is_none() && logs().next().is_some(),
            ..Life::default()
        }
    }

    /// Returns whether the broker has recovered all logs after an unclean shutdown.
    pub fn is_recovered(&self) -> bool {
        self.is_published || !self.has_crashed
    }

    pub fn step(&mut self, at: Moment<'_>, links: &Links, has_left: bool, court: &mut Court<'_>) {
        if let Some((_, Response::BrokerHeartbeat(told))) = at.step.heard() {
            self.was_unfenced |= told.error.is_ok() && !told.fenced;
            let may = at.broker.listens() == self.was_unfenced;
            rule!(court, JustController, may, "did not open its port exactly when it was unfenced");
        }
        if let Input::Lost { .. } | Input::LostFile { .. } = at.step.input {
            rule!(court, LogKeeping, false, "kept running after its disk failed");
        }
        if !self.is_published {
            self.registers(at, court);
        }
        if !at.step.applies_metadata() || has_left {
            return;
        }
        if !is_registered(at.broker) {
            let (own, node) = (at.broker.epoch(), at.broker.setup().server.node);
            let newest = at.broker.image().brokers.get(&node).map_or(own, |it| it.epoch);
            let may = own == BrokerEpoch::NONE || newest <= own;
            rule!(
                court,
                JustController,
                may,
                "kept running after another broker registered with its id"
            );
            let may = self.is_published || at.broker.replicas().next().is_none();
            return rule!(
                court,
                JustReplica,
                may,
                "acted on metadata that does not contain its registration"
            );
        }
        if !std::mem::replace(&mut self.is_published, true) {
            let is_silent = links.ready(Purpose::Reports).any(|link| link.asked.is_empty());
            rule!(
                court,
                JustController,
                !is_silent,
                "did not report to the controller that it caught up"
            );
        }
        self.notes_fencing(at, court);
        has_settings(at, court);
    }

    fn registers(&self, at: Moment<'_>, court: &mut Court<'_>) {
        for request in at.step.sent() {
            let Request::BrokerRegistration(request) = request else { continue };
            let (named, due) = (request.previous_epoch, self.clean_epoch);
            let is_true = named == due.unwrap_or(BrokerEpoch::NONE)
                || (self.is_damaged && named == BrokerEpoch::NONE);
            rule!(
                court,
                JustController,
                is_true,
                "registered with {named} as its previous broker epoch; expected {due:?}"
            );
        }
    }

    fn notes_fencing(&mut self, at: Moment<'_>, court: &mut Court<'_>) {
        let is_unfenced = !at.broker.image().brokers[&at.broker.setup().server.node].fenced;
        let has_changed = std::mem::replace(&mut self.is_unfenced, is_unfenced) != is_unfenced;
        let due = has_changed.then_some(Event::Fenced { fenced: !is_unfenced });
        let noted = at.step.notes().find(|note| matches!(note, Event::Fenced { .. }));
        rule!(
            court,
            JustController,
            noted == due.as_ref(),
            "emitted the event {noted:?}; expected {due:?}"
        );
    }
}

/// Checks that the broker's logs use the configs from the metadata immediately.
fn has_settings(at: Moment<'_>, court: &mut Court<'_>) {
    let image = at.broker.image();
    let own = Some(at.broker.setup().server.node);
    let set = [own, None].into_iter().find_map(|node| {
        image.configs.get(&ConfigResource::Broker(node))?.get("producer.id.expiration.ms")
    });
    let set = set.and_then(|millis| millis.parse().ok()).map(Duration::from_millis);
    let expiration = set.unwrap_or(at.config().producer_id_expiration);
    for (id, own) in at.broker.replicas() {
        let config = own.log().config();
        let has = Some(&config.topic) == image.topic_config(id.topic)
            && config.producer_id_expiration == expiration
            && config.codecs.is_some();
        rule!(court, LogKeeping, has, "has a config for {id} that differs from its metadata");
    }
}

/// Probes a start on a blank disk, which does not occur in a run.
fn formats_blank_disk(at: Moment<'_>, court: &mut Court<'_>) {
    let out = &mut Effects::new();
    drop(Broker::start(at.broker.setup(), [0; 32], at.step.now, Survived::default(), out));
    let is_identity =
        |it: &Effect| matches!(it, Effect::Save { file: FileKey::MetaProperties, .. });
    let saves = out.as_slice().iter().any(is_identity);
    rule!(
        court,
        LogKeeping,
        saves,
        "failed a probe: a start on a blank disk did not write meta.properties"
    );
}
