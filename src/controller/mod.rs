//! The controller: a voter in the metadata quorum that, as leader, manages the cluster metadata.
//!
//! The active controller evaluates a request against the speculative image, appends the resulting
//! records, and responds when they are committed (see [`crate::metadata::timeline`]). Every
//! controller applies the committed records and takes snapshots, so any of them can take over.
//! There is one file per concern:
//!
//! | File | Concern |
//! |---|---|
//! | `registration` | which incarnation of a broker is registered |
//! | `heartbeat`, `session` | fencing, unfencing and controlled shutdown |
//! | `election` | the ISR, ELR and leader that result from a change |
//! | `recovery` | the leader of a partition whose last leader has lost records |
//! | `isr` | validation of a leader's ISR proposals |
//! | `topics`, `placement`, `configs` | topics, replica placement and settings |
//! | `reassignment`, `leaders`, `balance` | reassignment, leader election and rebalancing |
//! | `producer_ids` | allocation of producer id blocks to brokers |
//!
//! Decisions are functions of an image and a request. Only this file, `active` and `response` hold
//! state.

mod access;
mod active;
mod balance;
mod configs;
mod coverage;
mod election;
#[cfg(test)]
mod fixture;
mod guard;
mod heartbeat;
mod isr;
mod leaders;
mod placement;
mod producer_ids;
mod quotas;
mod reassignment;
mod recovery;
mod registration;
mod response;
mod rules;
mod session;
#[cfg(test)]
mod tests;
mod topics;

use alloc::sync::Arc;

use crate::channel::RequestQueues;
use crate::config::{ControllerConfig, ServerConfig};
use crate::controller::guard::Guard;
use crate::controller::response::PendingResponse;
use crate::controller::rules::Rules;
use crate::controller::session::Sessions;
use crate::event::Event;
use crate::format;
use crate::ids::{BrokerEpoch, LogId, NodeId, Offset};
use crate::machine::{Effect, Effects, FileKey, Input, LogName, Machine, Survived};
use crate::message::raft::ReplicaKey;
use crate::metadata::timeline::Timeline;
use crate::metadata::{Image, LocalNode, MetadataRecord};
use crate::raft::{Raft, RaftEvent};
use crate::rng::Rng;
use crate::time::{Instant, Now, Timers, earliest};

/// The startup configuration of a controller.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ControllerSetup {
    pub server: ServerConfig,
    pub controller: ControllerConfig,
    /// Whether all brokers start together with the controller. If so, all earlier registrations
    /// belong to stopped brokers.
    pub with_brokers: bool,
}

/// The active controller's periodic tasks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Timer {
    /// Write a NoOp record if the cluster is idle (KIP-835).
    NoOp,
    /// Move leadership back to preferred replicas.
    Balance,
    /// Hold unclean elections, in topics that allow them.
    Unclean,
    /// Spread replicas evenly over the brokers.
    Replicas,
}

/// A controller process.
#[derive(Clone, Debug)]
pub struct Controller {
    setup: Arc<ControllerSetup>,
    turns: RequestQueues,
    raft: Raft,
    timeline: Timeline<Image, PendingResponse>,
    /// A hash of the committed image.
    digest: u64,
    sessions: Sessions,
    /// Brokers with an older epoch are known to have stopped.
    oldest: BrokerEpoch,
    timers: Timers<Timer>,
    rng: Rng,
    guard: Guard,
    halted: bool,
}

impl Controller {
    /// Starts a controller from the contents of its disk.
    #[must_use]
    pub fn start(
        setup: &Arc<ControllerSetup>,
        seed: [u8; 32],
        now: Now,
        disk: Survived,
        out: &mut Effects,
    ) -> Self {
        let mut rng = Rng::new(seed);
        let raft_rng = Rng::from_number(rng.next_u64());
        let server = &setup.server;
        let file = disk.file(FileKey::MetaProperties);
        let (directory, file) = format::identity(file, &server.cluster_id, server.node, &mut rng);
        if let Some(value) = file {
            out.push(Effect::Save { file: FileKey::MetaProperties, value });
        }
        let key = ReplicaKey { node: server.node, directory };
        let logs = disk.logs.iter();
        let log = logs.filter(|log| *log.name == LogName::Metadata).map(|log| log.log).next();
        let log = log.unwrap_or(LogId(0));
        let server = Arc::new(setup.server.clone());
        let raft = Raft::start(&server, key, raft_rng, now, &disk, log, out);
        let oldest =
            if setup.with_brokers { BrokerEpoch(raft.end_offset().0) } else { BrokerEpoch::NONE };
        let local_node = LocalNode { node: server.node, given: setup.controller.others.clone() };
        let image = Image::default().at(&Arc::new(local_node));
        let mut controller = Controller {
            setup: Arc::clone(setup),
            turns: RequestQueues::default(),
            raft,
            digest: image.digest(),
            timeline: Timeline::new(image, Offset::ZERO),
            sessions: Sessions::default(),
            oldest,
            timers: Timers::default(),
            rng,
            guard: Guard::new(setup.controller.authorizer()),
            halted: false,
        };
        controller.drain(now, out);
        controller
    }

    /// Returns the committed metadata that this controller has applied.
    #[must_use]
    pub fn image(&self) -> &Arc<Image> {
        self.timeline.committed()
    }

    /// Returns the metadata including uncommitted records, or `None` if this controller is not
    /// active.
    #[must_use]
    pub fn speculative(&self) -> Option<&Arc<Image>> {
        self.timeline.speculative()
    }

    /// Returns the offset after the last record in [`Controller::image`].
    #[must_use]
    pub fn applied(&self) -> Offset {
        self.timeline.applied()
    }

    /// Returns whether this is the active controller: it is the leader and has applied all records
    /// of earlier leaders.
    #[must_use]
    pub fn is_active(&self) -> bool {
        self.timeline.is_leading()
    }

    /// Returns when a broker's session expires, on this controller's monotonic clock. Returns
    /// `None` if this controller is not active or the broker has no session.
    #[must_use]
    pub fn session_end(&self, node: NodeId) -> Option<Instant> {
        self.sessions.end(node)
    }

    #[must_use]
    pub fn raft(&self) -> &Raft {
        &self.raft
    }

    /// Checks internal invariants. The simulator calls this after every step.
    ///
    /// # Panics
    /// If an invariant is violated.
    pub fn check(&self) {
        self.raft.check();
        self.timeline.check();
        assert!(
            self.timeline.applied() <= self.raft.high_watermark(),
            "uncommitted records were applied"
        );
        assert!(
            self.timeline.is_leading() || self.timers.next().is_none(),
            "a standby controller has timers"
        );
    }

    fn rules(setup: &ControllerSetup) -> Rules<'_> {
        Rules { config: &setup.controller, defects: setup.server.defects }
    }

    fn halt(&mut self, out: &mut Effects) {
        self.halted = true;
        out.push(Effect::Halt);
    }

    /// Handles all pending Raft events.
    fn drain(&mut self, now: Now, out: &mut Effects) {
        while let Some(event) = self.raft.next_event() {
            match event {
                RaftEvent::Leading { .. } => self.lead(now),
                RaftEvent::Resigned { .. } | RaftEvent::Following { .. } => self.resign(out),
                RaftEvent::Committed { last, batch, .. } => self.commit(last, &batch, out),
                RaftEvent::LoadSnapshot { point, state } => self.load(point.offset, &state, out),
            }
        }
        let image = self.timeline.committed();
        let defects = self.setup.server.defects;
        let state = || image.encode(defects);
        self.raft.snapshot_if_due(now, self.timeline.applied(), state, out);
    }

    fn commit(&mut self, last: Offset, batch: &bytes::Bytes, out: &mut Effects) {
        let records =
            MetadataRecord::read_batch(batch).expect("committed metadata records are valid");
        assert_eq!(
            records.last().map(|(offset, _)| *offset),
            Some(last),
            "a committed batch is incomplete"
        );
        for (offset, record) in &records {
            let point = coverage::of_record(self.timeline.committed(), record);
            // Only the active controller reports the coverage point, so that it is counted once.
            if let Some(point) = point.filter(|_| self.timeline.is_leading()) {
                out.note(Event::Sometimes(point));
            }
            if let MetadataRecord::ClusterId { id } = record {
                format::save_cluster_id(id, self.raft.key(), out);
            }
            self.timeline.apply(record, *offset);
        }
        if records.iter().any(|(_, record)| *record != MetadataRecord::NoOp) {
            self.digest = self.timeline.committed().digest();
            self.timeline.committed().check();
        }
        out.note(Event::StateApplied { offset: last, state: self.digest });
        self.send_committed(out);
    }

    fn load(&mut self, end: Offset, state: &[u8], out: &mut Effects) {
        let Ok(image) = Image::decode(state, self.setup.server.defects) else {
            // The checksum is valid but the content is not, so this disk is unusable.
            return self.halt(out);
        };
        let image = image.at(&self.timeline.committed().home);
        image.check();
        self.digest = image.digest();
        self.timeline.load(image, end);
        out.note(Event::StateApplied { offset: end + -1, state: self.digest });
    }

    /// Processes one input.
    fn take(&mut self, now: Now, input: Input, out: &mut Effects) {
        if self.halted {
            return;
        }
        if matches!(input, Input::Lost { .. } | Input::LostFile { .. }) {
            return self.halt(out);
        }
        if !self.guard.admits(self.timeline.committed(), &input, out) {
            return;
        }
        // Raft goes first. A controller that was paused must detect that it lost leadership before
        // it fences brokers whose sessions expired during the pause.
        let taken = self.raft.on_input(now, &input, out);
        self.drain(now, out);
        match input {
            Input::Wake => self.wake(now, out),
            Input::Closed { conn } => self.timeline.retain(|pending| pending.to != conn),
            Input::Request { from, correlation, request } if !taken => {
                self.request(now, from, correlation, request, out);
            }
            Input::Opened { .. }
            | Input::Request { .. }
            | Input::Response { .. }
            | Input::Flushed { .. }
            | Input::Saved { .. }
            | Input::Loaded { .. }
            | Input::Lost { .. }
            | Input::LostFile { .. }
            | Input::Call { .. }
            | Input::Identified { .. } => {}
        }
        self.drain(now, out);
    }
}

impl Machine for Controller {
    fn step(&mut self, now: Now, input: Input, out: &mut Effects) {
        let mut seen = out.len();
        let mut next = self.turns.admit(input);
        while let Some(input) = next {
            self.take(now, input, out);
            next = self.turns.next(out, &mut seen);
        }
    }
    fn deadline(&self) -> Option<Instant> {
        if self.halted {
            return None;
        }
        let raft = self.raft.deadline();
        if !self.timeline.is_leading() {
            return raft;
        }
        earliest([raft, self.timers.next(), self.sessions.deadline()])
    }
}
