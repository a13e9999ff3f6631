//! Checks a broker as a process: its startup and shutdown, its files, and the content, timing and
//! connection of its requests to other servers.
//!
//! The models receive the broker's inputs and effects. Periodically, a `probe` runs clones of the
//! broker and the models through rare situations.

mod coordinators;
mod creations;
mod deliveries;
mod enrolments;
mod errands;
mod fetchers;
mod files;
mod forwards;
mod life;
mod links;
mod peers;
mod shutdown;
mod trial;
mod waits;

use seedlog::broker::Broker;
use seedlog::config::BrokerConfig;
use seedlog::ids::LogId;
use seedlog::machine::{Input, Machine as _};
use seedlog::time::Instant;
use seedlog_sim_world::Disk;

use self::coordinators::Shards;
use self::creations::Creations;
use self::deliveries::Deliveries;
use self::enrolments::Enrolments;
use self::errands::Errands;
use self::fetchers::Fetchers;
use self::files::Files;
use self::life::Life;
use self::links::Links;
use self::shutdown::Shutdown;
use self::trial::Trials;
use self::waits::Waits;
use super::court::{Court, Step};
use super::requests::Requests;

const METADATA_LOG: LogId = LogId(0);

/// The reference model of one incarnation of a broker.
#[derive(Clone, Default)]
pub struct Server {
    life: Life,
    shutdown: Shutdown,
    files: Files,
    links: Links,
    errands: Errands,
    creations: Creations,
    fetchers: Fetchers,
    shards: Shards,
    deliveries: Deliveries,
    enrolments: Enrolments,
    trials: Trials,
    waits: Waits,
}

/// A step, with the state of the broker after it.
#[derive(Clone, Copy)]
pub struct Moment<'a> {
    pub step: &'a Step<'a>,
    pub broker: &'a Broker,
    pub requests: &'a Requests,
}

impl<'a> Moment<'a> {
    fn now(self) -> Instant {
        self.step.now.mono
    }

    fn config(self) -> &'a BrokerConfig {
        &self.broker.setup().broker
    }

    fn is_woken(self) -> bool {
        matches!(self.step.input, Input::Wake)
    }

    fn wakes_by(self, due: Instant) -> bool {
        self.broker.deadline().is_some_and(|deadline| deadline <= due)
    }
}

impl Server {
    /// Checks the first step of an incarnation. Its effects have not reached the disk yet.
    pub fn starts(&mut self, at: Moment<'_>, disk: &Disk, court: &mut Court<'_>) {
        self.life = Life::begin(at, disk, court);
        self.files = Files::begin(at, disk);
    }

    pub fn step(&mut self, at: Moment<'_>, disk: &Disk, court: &mut Court<'_>) {
        self.judge(at, court);
        self.shards.try_loads(at, disk, court);
        if self.trials.is_due(at) {
            trial::try_on_copy(self, at, court);
        }
    }

    pub fn has_left(&self) -> bool {
        self.shutdown.has_left()
    }

    /// Checks the last step of an incarnation.
    pub fn halts(&mut self, at: Moment<'_>, court: &mut Court<'_>) {
        self.shutdown.step(at, &self.life, court);
    }

    fn judge(&mut self, at: Moment<'_>, court: &mut Court<'_>) {
        // A request that is only queued triggers no work in the broker, not even overdue work.
        if matches!(at.step.input, Input::Request { .. }) && at.step.begun.is_empty() {
            return;
        }
        self.errands.step(at.step, at.requests, court);
        self.shutdown.step(at, &self.life, court);
        let has_left = self.shutdown.has_left();
        self.links.step(at, self.errands.controller(), has_left, court);
        self.life.step(at, &self.links, has_left, court);
        self.files.step(at, &self.life, &self.shutdown, court);
        self.waits.step(at, has_left, court);
        if has_left {
            return;
        }
        if let Some(due) = self.errands.next_report().filter(|_| at.step.is_audit) {
            rule!(
                court,
                JustController,
                at.wakes_by(due),
                "has no wake-up scheduled for its next heartbeat"
            );
        }
        self.creations.step(at, &self.links, court);
        self.fetchers.step(at, &self.links, court);
        self.shards.step(at, court);
        self.deliveries.step(at, &self.shards, &mut self.links, court);
        self.enrolments.step(at, &mut self.links, court);
        if !self.enrolments.is_blind() {
            self.links.attribute(at);
        }
    }
}
