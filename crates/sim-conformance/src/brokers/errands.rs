//! D8, on a broker's side: it registers, reports and leaves as KIP-631 says, with the controller
//! that the quorum has named.

use std::collections::BTreeMap;

use seedlog::event::Event;
use seedlog::ids::{BrokerEpoch, ConnId, NodeId, Offset};
use seedlog::machine::{Effect, FileKey, Input};
use seedlog::message::{Request, Response};
use seedlog::op::Op;
use seedlog::time::{Duration, Instant};

use super::forwards::Forwards;
use super::links::CONTROLLER;
use crate::court::{Court, Step};
use crate::quorum::{backoff, closed, controller_at};
use crate::requests::Requests;

/// The first and the longest pause after a report that has failed.
const RETRY: (Duration, Duration) = (Duration::from_millis(50), Duration::from_secs(2));

#[derive(Clone, Default)]
pub struct Errands {
    /// The last leader of the quorum that it has known.
    controller: Option<NodeId>,
    connections: BTreeMap<ConnId, NodeId>,
    epoch: Option<BrokerEpoch>,
    applied: Option<Offset>,
    reports: Reports,
    /// When it was told to shut down.
    leaves_since: Option<Instant>,
    /// Whether it needs no consent of the controller for that, or no more.
    may_leave: bool,
    forwards: Forwards,
}

/// Registrations and heartbeats.
#[derive(Clone, Default)]
struct Reports {
    /// That of the last one, while it is open.
    conn: Option<ConnId>,
    in_flight_since: Option<Instant>,
    /// The earliest and the latest time for the next one.
    due: (Instant, Instant),
    /// In a row.
    failures: u32,
}

impl Reports {
    fn fails(&mut self, now: Instant) {
        if self.in_flight_since.take().is_some() {
            let (least, most) = backoff(RETRY.0, RETRY.1, self.failures);
            (self.due, self.failures) = ((now + least, now + most), self.failures + 1);
        }
    }

    fn succeeds(&mut self, next: Instant) {
        (self.in_flight_since, self.failures, self.due) = (None, 0, (next, next));
    }
}

impl Errands {
    pub fn step(&mut self, step: &Step<'_>, requests: &Requests, court: &mut Court<'_>) {
        let (now, config) = (step.now.mono, &step.scenario.broker);
        let has_left = self.may_leave;
        self.takes(step);
        for conn in closed(step).filter(|conn| conn.space() == CONTROLLER) {
            self.connections.remove(&conn);
            if self.reports.conn.take_if(|own| *own == conn).is_some() {
                self.reports.fails(now);
            }
        }
        step.effects.iter().for_each(|effect| self.does(effect, step, court));
        let Reports { conn, in_flight_since, due: (_, latest), .. } = self.reports;
        if let Some(since) = in_flight_since {
            let is_late = now.since(since) >= 2 * config.broker_heartbeat_interval;
            let may = !is_late || *step.input != Input::Wake;
            rule!(court, JustController, may, "waits for the controller until its session ends");
        } else {
            let may = conn.is_none() || now < latest;
            rule!(court, JustController, may, "does not report to the controller when it is due");
        }
        if self.leaves_since.is_none() {
            self.forwards.step(step, requests, court);
        }
        let serves = step.answers.iter().any(|answer| answer.waited.is_none());
        rule!(court, JustController, !(has_left && serves), "serves, though it was let go");
    }

    pub fn controller(&self) -> Option<NodeId> {
        self.controller
    }

    /// When it has to report at the latest, unless it waits for a connection or an answer.
    pub fn next_report(&self) -> Option<Instant> {
        let Reports { conn, in_flight_since, due: (_, latest), .. } = self.reports;
        (conn.is_some() && in_flight_since.is_none()).then_some(latest)
    }

    fn is_caught_up(&self) -> bool {
        self.epoch.zip(self.applied).is_some_and(|(epoch, applied)| applied.0 >= epoch.0)
    }

    fn takes(&mut self, step: &Step<'_>) {
        let (now, config) = (step.now.mono, &step.scenario.broker);
        if let Input::Call { op, .. } = step.input
            && **op == Op::Close
            && self.leaves_since.is_none()
        {
            self.leaves_since = Some(now);
            self.may_leave = self.epoch.is_none() || !config.controlled_shutdown;
            if !self.may_leave {
                self.reports.due = (now, now);
            }
        }
        match step.heard().map(|(_, told)| told) {
            Some(Response::BrokerRegistration(told)) if told.error.is_ok() && told.epoch.0 >= 0 => {
                self.epoch = Some(told.epoch);
                self.reports.succeeds(now);
            }
            Some(Response::BrokerHeartbeat(told)) if told.error.is_ok() => {
                self.may_leave |= told.should_shutdown && self.leaves_since.is_some();
                self.reports.succeeds(now + config.broker_heartbeat_interval);
            }
            Some(Response::BrokerRegistration(_) | Response::BrokerHeartbeat(_)) => {
                self.reports.fails(now);
            }
            Some(_) | None => {}
        }
    }

    fn does(&mut self, effect: &Effect, step: &Step<'_>, court: &mut Court<'_>) {
        if let Effect::Note(Event::RoleChanged { leader, .. }) = effect {
            self.controller = Some(*leader).filter(|it| *it != NodeId::NONE).or(self.controller);
        } else if let Effect::Note(Event::MetadataApplied { offset, .. }) = effect {
            let was_behind = !self.is_caught_up();
            self.applied = Some(*offset);
            // It may say at once that it has caught up.
            if was_behind && self.is_caught_up() {
                self.reports.due.0 = step.now.mono;
            }
        } else if let Effect::Connect { conn, to } = effect {
            let to = controller_at(to).filter(|_| conn.space() == CONTROLLER);
            self.connections.extend(to.map(|node| (*conn, node)));
        } else if let Effect::Send { conn, request, .. } = effect
            && let Some(to) = self.connections.get(conn).copied()
        {
            let may = Some(to) == self.controller && self.sends(*conn, request, step);
            rule!(court, JustController, may, "may not send {request:?} to node {to} now");
        } else if let Effect::Save { file: FileKey::CleanShutdown, .. } = effect {
            let waited = self.leaves_since.map(|since| step.now.mono.since(since));
            let may = self.may_leave || waited >= Some(step.scenario.broker.request_timeout);
            rule!(court, JustController, may, "shuts down before the controller lets it go");
        }
    }

    /// Whether it may send that.
    #[expect(clippy::wildcard_enum_match_arm, reason = "it forwards the others")]
    fn sends(&mut self, conn: ConnId, request: &Request, step: &Step<'_>) -> bool {
        let is_true = match request {
            Request::BrokerRegistration(_) => self.epoch.is_none(),
            Request::BrokerHeartbeat(beat) => {
                Some(beat.epoch) == self.epoch
                    && beat.metadata_offset == self.applied.unwrap_or(Offset::NONE)
                    && (beat.want_fence || self.is_caught_up())
                    && (beat.want_shutdown == self.leaves_since.is_some() || self.may_leave)
            }
            Request::AlterPartition(alter) => {
                return Some(alter.broker_epoch) == self.epoch && !alter.partitions.is_empty();
            }
            Request::AllocateProducerIds(allocate) => return Some(allocate.epoch) == self.epoch,
            _ => return true,
        };
        let reports = &mut self.reports;
        reports.conn = Some(conn);
        let is_only = reports.in_flight_since.replace(step.now.mono).is_none();
        is_true && is_only && step.now.mono >= reports.due.0
    }
}
