//! The phases of a run: the cluster boots, faults are injected, then a core of servers heals and
//! must make progress.

use seedlog::event::AstrayNote;
use seedlog::ids::{CallId, NodeId};
use seedlog::message::coordinator::CoordinatorKind;
use seedlog::time::{Duration, Instant, nanos};
use seedlog_cluster::cluster::{Setup, Timer};
use seedlog_cluster::scenario::script::{Action, Part, Role};
use seedlog_conformance::unsettled;
use seedlog_invariants::{Check, Checkers, Property};
use seedlog_world::Fault;
use seedlog_world::value::print_duration;

use super::boot::{awaits_racks, draw_network, not_served, set_clock};
use super::requests::{create_topics, set_quotas};
use super::{Run, processes};
use crate::fault::draw_order;
use crate::workload::{ProducerClient, created};

/// The current phase of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Phase {
    /// Servers start, and topics are created.
    Boot {
        until: Instant,
        topics: Topics,
    },
    /// Faults are injected, and the script runs.
    Safety {
        until: Instant,
    },
    /// The core is healthy and must make progress.
    Liveness {
        until: Instant,
        probes: Probes,
    },
    /// The stabilization phase: clients keep working, and the cluster must become stable.
    Stabilization {
        until: Instant,
    },
    /// Producers have stopped, and consumers read to the end.
    Drain {
        until: Instant,
    },
    Over,
}

impl Phase {
    /// The phase before the first event.
    pub(super) const BEGIN: Phase = Phase::Boot { until: Instant::FAR, topics: Topics::NotYet };
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Topics {
    NotYet,
    Asked(CallId),
    Made,
}

/// The state of the probe records that demonstrate progress. One is sent to each partition,
/// repeatedly, until each has acknowledged one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Probes {
    /// [`crate::workload::Workload::advance`] when the phase began.
    pub(super) before: Vec<Vec<i64>>,
    /// [`crate::workload::Workload::answered`] when the phase began.
    pub(super) responses: Vec<Vec<i64>>,
    next: Instant,
}

/// The polling interval for conditions that can become true without an event.
pub const TICK: Duration = Duration::from_millis(50);
/// The same interval in a served run, which may be idle for hours.
const SERVED_TICK: Duration = Duration::from_millis(500);
/// The interval between two rounds of probes.
const PROBE: Duration = Duration::from_secs(2);

impl Run {
    /// Starts the servers and the admin client.
    pub(super) fn boot(&mut self) {
        for process in self.cluster.servers() {
            set_clock(process, &self.scenario.clock, &mut self.world);
            if !self.faults.absent.contains(&process) {
                self.world.start(process, &mut self.watch);
            }
        }
        self.world.start(self.cluster.admin(), &mut self.watch);
        let now = self.world.now();
        let until = now + self.scenario.phases.boot;
        self.phase = Phase::Boot { until, topics: Topics::NotYet };
        Timer::Tick.set(&mut self.world, now + TICK);
    }

    /// Advances to the next phase if the current one is over.
    pub(super) fn tick(&mut self) {
        self.refresh_metadata();
        let now = self.world.now();
        self.watch.tidy(now);
        self.admit_brokers();
        self.repair_internal_topics();
        match self.phase.clone() {
            Phase::Boot { until, topics } => self.tick_boot(until, topics),
            Phase::Safety { .. } if self.watch.is_served() => {}
            Phase::Safety { until } => {
                let is_over = match self.script.is_empty() {
                    true => now >= until,
                    false => !self.script.is_running(),
                };
                if is_over && !self.has_faults_left() && !self.is_changing_brokers() {
                    self.end_safety();
                }
            }
            Phase::Liveness { until, probes } => self.tick_liveness(until, probes),
            Phase::Stabilization { until } => self.tick_stabilization(until),
            Phase::Drain { until } => self.tick_drain(until),
            Phase::Over => return,
        }
        if self.phase != Phase::Over {
            let pause =
                if self.watch.is_served() && self.has_booted() { SERVED_TICK } else { TICK };
            Timer::Tick.set(&mut self.world, now + pause);
        }
    }

    fn tick_boot(&mut self, until: Instant, topics: Topics) {
        let next = match topics {
            Topics::NotYet if awaits_racks(self.view()) => Topics::NotYet,
            Topics::NotYet => {
                if !self.scenario.quotas.is_empty() {
                    self.workload.admin.ask(&mut self.world, set_quotas(&self.scenario.quotas));
                }
                let request = create_topics(&self.scenario.topics);
                Topics::Asked(self.workload.admin.ask_and_wait(&mut self.world, request))
            }
            Topics::Asked(call) => match self.workload.admin.take(call) {
                None => Topics::Asked(call),
                Some(outcome) => match created(&outcome) {
                    Ok(()) => Topics::Made,
                    Err(_) => Topics::NotYet,
                },
            },
            Topics::Made => match not_served(self.view()) {
                None => return self.begin_safety(),
                Some(_) => Topics::Made,
            },
        };
        if self.world.now() >= until {
            let reason = match next {
                Topics::Made => not_served(self.view()).unwrap_or_default(),
                Topics::NotYet | Topics::Asked(_) => "the topics were not created".to_string(),
            };
            return self.give_up(format!("the cluster did not boot: {reason}"));
        }
        self.phase = Phase::Boot { until, topics: next };
    }

    fn begin_safety(&mut self) {
        if let Some(timeline) = &mut self.watch.timeline {
            timeline.booted();
        }
        let network = draw_network(&self.scenario, &mut self.world);
        let duplicates = network.duplicate.numerator > 0;
        self.links.set_baseline(network, &mut self.world);
        self.suppress_message_faults();
        if duplicates
            && self.scenario.producer.max_in_flight > 1
            && let Some(checkers) = &mut self.watch.checkers
        {
            checkers.excuse_second_copies();
        }
        for process in self.cluster.clients() {
            // An external client starts when it first connects.
            if !self.world.is_up(process) && !matches!(self.world.config(process), Setup::External)
            {
                self.world.start(process, &mut self.watch);
            }
        }
        let until = self.world.now() + self.scenario.phases.safety;
        self.phase = Phase::Safety { until };
        let on = self.scenario.workload.automatic;
        let is_replay = self.decisions.is_replaying();
        self.workload.set_sending(on, is_replay, &mut self.world);
        self.begin_faults();
        if !self.script.is_empty() {
            self.script.begin(&mut self.world);
        }
    }

    /// Limits random faults and sends to at most `time` from now. The cluster then heals, and the
    /// usual end-of-run checks apply.
    pub fn heal_within(&mut self, time: Duration) {
        if let Phase::Safety { until } = &mut self.phase {
            *until = (*until).min(self.world.now() + time);
        }
    }

    fn end_safety(&mut self) {
        self.faults.stop();
        self.watch.apps.took(self.scenario.phases.safety, self.world.now());
        let can_heal = self.faults.has_fault_budget && self.survivors().have_quorum();
        if self.scenario.phases.liveness == Duration::ZERO || !can_heal {
            self.phase = Phase::Over;
            return;
        }
        if let Some(timeline) = &mut self.watch.timeline {
            timeline.healed(&self.world);
        }
        self.heal_core();
        let now = self.world.now();
        let before = self.workload.advance().to_vec();
        let responses = self.workload.answered();
        let probes = Probes { before, responses: responses.to_vec(), next: now };
        let until = now + self.scenario.phases.liveness;
        self.workload.sending = false;
        self.phase = Phase::Liveness { until, probes };
    }

    /// Chooses the core, starts its processes and connects them. Disks and clocks are healed on all
    /// servers, so that a server outside the core is either healthy or unreachable.
    pub(super) fn heal_core(&mut self) {
        let order = draw_order(&mut self.world, &self.cluster);
        self.faults.core = self.survivors().choose_core(order);
        self.links.disable_faults(&mut self.world);
        self.held.release_all(&mut self.world);
        self.links.connect(&self.faults.core, &mut self.world, &mut self.watch);
        for process in self.cluster.servers() {
            self.disks.heal(process, &mut self.world);
            self.world.set_capacity(process, None);
            self.world.heal_clock(process);
        }
        // An unregistered broker gets no more metadata, and would hold on to its clients.
        for process in self.faults.absent.iter().copied() {
            processes::crash(process, &mut self.world, &mut self.watch);
        }
        for process in self.faults.core.iter().copied() {
            processes::start(process, &mut self.world, &mut self.watch);
        }
    }

    fn tick_liveness(&mut self, until: Instant, mut probes: Probes) {
        let now = self.world.now();
        let Some(missing) = self.judge().no_progress(&probes) else {
            self.phase = Phase::Drain { until };
            return self.begin_stabilization();
        };
        if now >= until {
            return self.report_stall(missing);
        }
        self.widen_core(until);
        if now >= probes.next {
            // Producers may be blocked on a leaderless partition, so elect a leader even if no
            // producer is free.
            let has_probed = self.send_probes();
            let has_elected = self.repair_declared_topics(until);
            if has_probed || has_elected {
                probes.next = now + PROBE;
            }
        }
        self.phase = Phase::Liveness { until, probes };
    }

    /// Adds a broker to the core if a partition turns out to need it. Requests that were in flight
    /// when the core was chosen may have removed the other replicas from the ISR. This applies only
    /// in the second half of the liveness phase, which ends at `until`.
    fn widen_core(&mut self, until: Instant) {
        if !self.is_in_second_half(until) {
            return;
        }
        if let Some(process) = self.survivors().missed_by_core() {
            self.faults.core.push(process);
            self.links.connect(&self.faults.core, &mut self.world, &mut self.watch);
            processes::start(process, &mut self.world, &mut self.watch);
        }
    }

    fn begin_stabilization(&mut self) {
        let now = self.world.now();
        let phases = self.scenario.phases;
        let is_whole = self.faults.gone.is_empty() && self.faults.data_loss.lost_voters.is_empty();
        if let Some(conformance) = &mut self.watch.conformance
            && is_whole
            && !phases.stabilization.is_zero()
        {
            conformance.instability = Some((now, String::new()));
            let on = self.scenario.workload.automatic;
            let is_replay = self.decisions.is_replaying();
            self.workload.set_sending(on, is_replay, &mut self.world);
            self.phase =
                Phase::Stabilization { until: now + phases.liveness + phases.stabilization };
        }
    }

    fn tick_stabilization(&mut self, until: Instant) {
        let now = self.world.now();
        let phases = self.scenario.phases;
        let last =
            self.watch.conformance.as_ref().and_then(|conformance| conformance.instability.clone());
        let last =
            last.filter(|(at, _)| now.since(*at) < phases.stabilization).map(|(_, text)| text);
        let instability = last.or_else(|| unsettled(self.view()));
        if instability.is_some() && now < until {
            return;
        }
        if let Some(checkers) = &mut self.watch.checkers {
            let stabilization = print_duration(phases.stabilization);
            let within = print_duration(phases.liveness);
            checkers.expect(Check::Stabilization, instability.is_none(), || {
                format!(
                    "the cluster was not stable for {stabilization} at any time within {within}; \
                     last problem: {}",
                    instability.unwrap_or_default()
                )
            });
        }
        self.workload.sending = false;
        self.phase = Phase::Drain { until: now + phases.liveness };
    }

    /// Sends one record from a free producer to each partition that can acknowledge it. Returns
    /// false if no producer is free.
    fn send_probes(&mut self) -> bool {
        let judge = self.judge();
        let written = &self.scenario.workload.topics;
        let takes =
            |part: &Part| judge.survivors.acknowledge(part) && written.contains(&part.topic);
        let mut parts = judge.view.partitions();
        parts.retain(takes);
        let can_send = |producer: &ProducerClient| {
            judge.view.world.is_up(producer.process)
                && producer.is_free()
                && judge.may_probe(producer)
        };
        let Some(producer) = self.workload.producers.iter().position(can_send) else {
            return false;
        };
        let in_transaction = self.workload.probe(producer, &parts, &mut self.world);
        // If the transaction fails, the producer has to abort it before the next round.
        if in_transaction {
            self.workload.wait_to_send(producer, &mut self.world);
        }
        self.notify_checkers();
        true
    }

    /// Returns whether less than half of the liveness phase remains before `until`.
    fn is_in_second_half(&self, until: Instant) -> bool {
        until.since(self.world.now()) < self.scenario.phases.liveness / 2
    }

    /// Elects the missing leaders of the scenario's topics. Returns whether any was missing.
    fn repair_declared_topics(&mut self, until: Instant) -> bool {
        // After a log was damaged, the controller gets half of the phase to elect the longest log.
        let faults = self.world.delivered_faults();
        let is_damaged = faults.get(Fault::CutLog) + faults.get(Fault::LostLog) > 0;
        if is_damaged && !self.is_in_second_half(until) {
            return false;
        }
        self.elect_unclean(self.view().partitions_with_grown())
    }

    /// Elects the missing leaders of the coordinators' topics. A run may not need them, so this
    /// applies only in the second half of a phase, once in each [`PROBE`] interval.
    fn repair_internal_topics(&mut self) {
        let (Phase::Liveness { until, .. }
        | Phase::Stabilization { until }
        | Phase::Drain { until }) = self.phase
        else {
            return;
        };
        let is_due = self.world.now().as_nanos() % nanos(PROBE) < nanos(TICK);
        if is_due && self.is_in_second_half(until) {
            let topics = [CoordinatorKind::Group, CoordinatorKind::Transaction];
            let parts = topics.map(|kind| self.view().partitions_of(&kind.topic().into()));
            self.elect_unclean(parts.concat());
        }
    }

    /// Triggers an unclean election, as an operator would, for each of these partitions that has no
    /// leader, ISR or ELR. That follows if the last leader loses its disk, or if a change of
    /// `min.insync.replicas` clears the ELR (KIP-966). Returns false if there is no such partition.
    fn elect_unclean(&mut self, parts: Vec<Part>) -> bool {
        let view = self.view();
        let is_abandoned = |part: &Part| {
            view.partition(part).is_some_and(|state| {
                let known = [&state.isr, &state.elr, &state.last_known_elr];
                state.leader == NodeId::NONE && known.iter().all(|nodes| nodes.is_empty())
            })
        };
        let abandoned = Vec::from_iter(parts.into_iter().filter(is_abandoned));
        // This election is a repair, so it must not be suppressed like a fault.
        let spare = std::mem::take(&mut self.action_filter.spare);
        for part in &abandoned {
            self.perform(&Action::Elect(part.clone(), true));
        }
        self.action_filter.spare = spare;
        !abandoned.is_empty()
    }

    /// Reports a lack of progress. If a transaction is hanging, reports that instead, because it is
    /// the cause. A backlog behind a quota violates nothing, and ends the run.
    fn report_stall(&mut self, mut missing: String) {
        if self
            .watch
            .delivery
            .as_ref()
            .is_some_and(|it| it.is_throttling(&self.scenario, self.world.now()))
        {
            return self.final_checks(false);
        }
        let lasts = self.scenario.phases.liveness;
        let needed = self.scenario.recovery_time();
        if lasts < needed {
            let lasts = print_duration(lasts);
            let needed = print_duration(needed);
            missing += &format!(
                " (within phases.liveness = {lasts}; the configured timeouts can take {needed}, \
                 which is the default)"
            );
        }
        let can_end = self.survivors().can_end_transactions();
        let checkers = if can_end { self.watch.checkers.as_ref() } else { None };
        match checkers.and_then(Checkers::hanging_transaction) {
            Some(open) => {
                let detail = format!("{open}; {missing}");
                self.violate(Property::Check(Check::NoHangingTransaction), detail);
            }
            None => self.violate(Property::Progress, missing),
        }
    }

    /// Reports an application that emits to a topic that does not exist, because it would wait
    /// forever.
    #[cold]
    pub(super) fn check_output_topics(&mut self) {
        let Some(note) = self.watch.apps.astray.take() else { return };
        self.refresh_metadata();
        if self.metadata.image.names.contains_key(&note.to) {
            return;
        }
        let app = self.scenario.apps.iter().find(|app| app.group == note.group);
        let name = app.map_or(&*note.group, |app| &*app.name);
        let AstrayNote { topic, partition, offset, to, .. } = &note;
        let detail = format!(
            "application {name} emits a record for {topic}-{partition} offset {offset} to topic \
             {to:?}, which does not exist, so processing can never finish"
        );
        self.violate(Property::Progress, detail);
    }

    fn tick_drain(&mut self, until: Instant) {
        let judge = self.judge();
        let pending = judge.unanswered();
        // Unprocessed input also explains unread output, so it is reported first.
        let missing = judge.unprocessed().or_else(|| judge.unread());
        let missing = missing.or_else(|| judge.poisoned()).or_else(|| judge.unfinished());
        let is_over = self.world.now() >= until;
        if is_over && pending == 0 && judge.unfinished().is_none() && judge.is_only_lagging() {
            return self.final_checks(false);
        }
        // Sends with acks=0 are complete even if the broker has not read them yet.
        let delivery = self.watch.delivery.as_ref();
        if delivery.is_some_and(|it| it.has_muted_sends(self.world.now())) {
            if is_over {
                self.final_checks(false);
            }
            return;
        }
        if pending == 0 && missing.is_none() {
            if is_over || !judge.is_any_member_behind() {
                self.final_checks(true);
            }
            return;
        }
        if is_over {
            let pending = || format!("{pending} sends are still pending");
            return self.report_stall(missing.unwrap_or_else(pending));
        }
        // Probes need no group coordinator, so a missing coordinator shows only in this phase.
        self.widen_core(until);
    }

    /// Ends the run with the checks that hold only at the end. `is_drained` is whether readers had
    /// the time to get all records.
    fn final_checks(&mut self, is_drained: bool) {
        self.phase = Phase::Over;
        let can_do_everything = is_drained && self.survivors().can_do_everything();
        let gone = self.cluster.all(Role::Consumer).filter(|one| self.faults.is_gone(*one));
        let gone: Vec<u32> = gone.map(|process| self.cluster.who(process).number - 1).collect();
        let Some(checkers) = &mut self.watch.checkers else { return };
        checkers.at(self.world.now(), self.world.events());
        for consumer in gone {
            checkers.consumer_gone(consumer);
            checkers.member_gone(consumer);
        }
        match can_do_everything {
            true => checkers.ended(),
            false => checkers.ended_in_part(),
        }
    }
}
