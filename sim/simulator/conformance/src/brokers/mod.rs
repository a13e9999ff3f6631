//! Checks a broker as a process: its startup and shutdown, its files, and the content, timing and
//! connection of its requests to other servers.
//!
//! The models receive the broker's inputs and effects. Periodically, a `probe` runs clones of the
//! broker and the models through rare situations.

mod controller_requests;
mod coordinators;
mod creations;
mod fetchers;
mod files;
mod forwards;
mod incarnation;
mod links;
mod markers;
mod peers;
mod probe;
mod shutdown;
mod verifications;
mod waits;

use seedlog::broker::Broker;
use seedlog::config::BrokerConfig;
use seedlog::ids::LogId;
use seedlog::machine::{Input, Machine as _};
use seedlog::time::Instant;
use seedlog_world::Disk;

use self::controller_requests::ControllerRequests;
use self::coordinators::Shards;
use self::creations::Creations;
use self::fetchers::Fetchers;
use self::files::Files;
use self::incarnation::Incarnation;
use self::links::Links;
use self::markers::Markers;
use self::probe::ProbeSchedule;
use self::shutdown::Shutdown;
use self::verifications::Verifications;
use self::waits::Waits;
use super::context::{CheckContext, Step};
use super::requests::Requests;

const METADATA_LOG: LogId = LogId(0);

/// The reference model of one incarnation of a broker.
#[derive(Clone, Default)]
pub struct Server {
    incarnation: Incarnation,
    shutdown: Shutdown,
    files: Files,
    links: Links,
    controller_requests: ControllerRequests,
    creations: Creations,
    fetchers: Fetchers,
    shards: Shards,
    markers: Markers,
    verifications: Verifications,
    probes: ProbeSchedule,
    waits: Waits,
}

/// A step, with the state of the broker after it.
#[derive(Clone, Copy)]
pub struct StepView<'a> {
    pub step: &'a Step<'a>,
    pub broker: &'a Broker,
    pub requests: &'a Requests,
}

impl<'a> StepView<'a> {
    fn now(self) -> Instant {
        self.step.now.mono
    }

    fn config(self) -> &'a BrokerConfig {
        &self.broker.setup().broker
    }

    fn is_woken(self) -> bool {
        matches!(self.step.input, Input::Wake)
    }

    fn wakes_by(self, latest: Instant) -> bool {
        self.broker.deadline().is_some_and(|deadline| deadline <= latest)
    }
}

impl Server {
    /// Checks the first step of an incarnation. Its effects have not reached the disk yet.
    pub fn starts(&mut self, at: StepView<'_>, disk: &Disk, cx: &mut CheckContext<'_>) {
        self.incarnation = Incarnation::begin(at, disk, cx);
        self.files = Files::begin(at, disk);
    }

    pub fn step(&mut self, at: StepView<'_>, disk: &Disk, cx: &mut CheckContext<'_>) {
        self.judge(at, cx);
        self.shards.try_loads(at, disk, cx);
        if self.probes.should_run(at) {
            probe::probe_clone(self, at, cx);
        }
    }

    pub fn has_left(&self) -> bool {
        self.shutdown.has_left()
    }

    /// Checks the last step of an incarnation.
    pub fn halts(&mut self, at: StepView<'_>, cx: &mut CheckContext<'_>) {
        self.shutdown.step(at, &self.incarnation, cx);
    }

    fn judge(&mut self, at: StepView<'_>, cx: &mut CheckContext<'_>) {
        // A request that is only queued triggers no work in the broker, not even overdue work.
        if matches!(at.step.input, Input::Request { .. }) && at.step.begun.is_empty() {
            return;
        }
        self.controller_requests.step(at.step, at.requests, cx);
        self.shutdown.step(at, &self.incarnation, cx);
        let has_left = self.shutdown.has_left();
        self.links.step(at, self.controller_requests.controller(), has_left, cx);
        self.incarnation.step(at, &self.links, has_left, cx);
        self.files.step(at, &self.incarnation, &self.shutdown, cx);
        self.waits.step(at, has_left, cx);
        if has_left {
            return;
        }
        if let Some(deadline) = self.controller_requests.heartbeat_deadline()
            && at.step.is_audit
        {
            rule!(
                cx,
                JustController,
                at.wakes_by(deadline),
                "has no wake-up scheduled for its next heartbeat"
            );
        }
        self.creations.step(at, &self.links, cx);
        self.fetchers.step(at, &self.links, cx);
        self.shards.step(at, cx);
        self.markers.step(at, &self.shards, &mut self.links, cx);
        self.verifications.step(at, &mut self.links, cx);
        if !self.verifications.is_untracked() {
            self.links.attribute(at);
        }
    }
}
