//! Carries out what was decided: by scripts, by fault sources, by clients and by recorded runs.

use seedlog::ids::Offset;
use seedlog::time::millis;
use seedlog_sim_check::Decision;
use seedlog_sim_cluster::cluster::Timer;
use seedlog_sim_cluster::scenario::script::{
    Action, ClockAct, LinkAct, MessageHold, NodeExpr, Number, ProcessAct, ProcessSet, Role, Step,
    TransactAct, Unflushed, Who,
};
use seedlog_sim_world::{Fault, PowerLoss, ProcessId};

use super::script::StepDue;
use super::{Run, links, processes};
use crate::fault::{Task, done_with};
use crate::workload::Due;

/// Decisions of fault sources, of the workload and of scripts.
impl Run {
    /// Carries out an action that a source or a workload decided, and records it.
    pub(crate) fn decided(&mut self, action: &Action) {
        self.decisions.note(self.world.now(), action);
        self.perform(action);
    }

    /// Begins the next fault of a source, if one is due.
    pub(super) fn begin_fault(&mut self, source: usize) {
        if !self.faults.is_due(source) {
            return;
        }
        self.refresh_metadata();
        let view = self.metadata.view(&self.scenario, &self.world, &self.watch);
        let task = self.faults.begin_next(source, view);
        self.carry_out(task);
    }

    /// Ends the current fault of a source: its time is over.
    pub(super) fn end_fault(&mut self, source: usize) {
        self.refresh_metadata();
        let view = self.metadata.view(&self.scenario, &self.world, &self.watch);
        if let Some(task) = self.faults.end_last(source, view) {
            self.carry_out(task);
        }
    }

    fn carry_out(&mut self, task: Task) {
        for action in &task.actions {
            self.decided(action);
        }
        if let Some((timer, after)) = task.next {
            let at = self.world.now() + after;
            timer.set(&mut self.world, at);
        }
    }

    /// A producer's timer has fired: it sends a record, or begins or ends a transaction.
    pub(super) fn send_due(&mut self, producer: usize) {
        let settings = &self.scenario.workload;
        let Some(due) = self.workload.due(producer, settings, &self.world) else { return };
        match due {
            _ if self.is_recorded() => {}
            Due::Nothing => {}
            Due::Send => {
                let topic = self.workload.send_anywhere(producer, &mut self.world);
                self.decisions.note_send(self.world.now(), producer, &topic);
                self.tell_checkers();
            }
            Due::Begin => self.transact(producer, TransactAct::Begin),
            Due::End(Decision::Commit) => self.transact(producer, TransactAct::Commit),
            Due::End(Decision::Abort) => self.transact(producer, TransactAct::Abort),
        }
        self.workload.wait_to_send(producer, &mut self.world);
    }

    fn transact(&mut self, producer: usize, act: TransactAct) {
        let number = u32::try_from(producer + 1).expect("few producers");
        let node = NodeExpr::Who(Who { role: Role::Producer, number });
        self.decided(&Action::Transact(act, node));
    }

    /// A feed's timer has fired: it sends, if it has something to send.
    pub(super) fn feed_due(&mut self, feed: usize) {
        let feeder = &self.workload.feeders[feed];
        let is_due = feeder.wants(self.workload.wants_new()) && self.world.is_up(feeder.process);
        if is_due && !self.is_recorded() {
            self.decided(&Action::Feed(self.cluster.node_expr(feeder.process)));
        }
        self.workload.wait_to_feed(feed, &mut self.world);
    }

    /// Carries out every step of the script whose time has come.
    pub(super) fn advance_script(&mut self) {
        while self.script.is_running() {
            let (steps, at) = self.script.position();
            let Some(step) = steps.get(at) else { break };
            let holds = match self.script.due(step, &self.evaluator()) {
                StepDue::Nothing => return,
                StepDue::Act => self.step_acts(step),
                StepDue::Skip => Ok(true),
                StepDue::End => return self.script.end(),
                StepDue::GiveUp(_) if self.deeds.has_spared => self.step_acts(step),
                StepDue::GiveUp(what) => Err(format!("waited in vain for {what:?}")),
            };
            match holds {
                Ok(true) => {}
                Ok(false) => return,
                Err(why) => return self.give_up(format!("{}: {why}", self.place(step))),
            }
            if self.script.is_running() {
                self.script.wait_for(at + 1, &mut self.world);
            }
        }
    }

    /// Carries out one step: binds names, checks `expect` and `assert`, then acts. False if an
    /// `assert` does not hold.
    ///
    /// # Errors
    /// If an `expect` does not hold, or an expression names a process that does not exist now (a
    /// partition has no leader, ..): the script did not reach the state that it is about.
    fn step_acts(&mut self, step: &Step) -> Result<bool, String> {
        for (name, binding) in &step.bind {
            let value = self.evaluator().bind(binding);
            let value = value.ok_or_else(|| format!("nothing to bind {name:?} to"))?;
            self.script.bind(name, value);
        }
        let now = self.evaluator();
        if let Some(missed) = step.expect.iter().find(|expect| !now.holds(&expect.what))
            && !self.deeds.has_spared
        {
            return Err(format!("expected {:?}", missed.text));
        }
        if let Some(broken) = step.assert.iter().find(|assert| !now.holds(&assert.what)) {
            let detail = format!("{}: {:?} does not hold", self.place(step), broken.text);
            self.violate("S1", "Script", "what a script asserts is true", detail);
            return Ok(false);
        }
        for action in &step.act {
            if !self.perform(&action.what) && !self.deeds.has_spared {
                return Err(format!("nobody to do {:?} with", action.text));
            }
        }
        Ok(true)
    }

    fn place(&self, step: &Step) -> String {
        let name = if step.name.is_empty() { String::new() } else { format!(" ({})", step.name) };
        format!("{}:{}{name}", self.scenario.file, step.line)
    }
}

/// Decisions of a recorded run.
impl Run {
    /// Whether a recording says what clients do now. It ends where its promise was broken, and a
    /// shrunk one earlier. A replay that gets further is judged by its progress like any run, so
    /// once the cluster heals, clients finish what they have begun.
    fn is_recorded(&self) -> bool {
        self.decisions.is_replaying()
            && (self.faults.are_active || !self.decisions.have_ended(self.world.now()))
    }

    /// Whether recorded faults are still to come. So it is at the end of their phase if the cluster
    /// has booted sooner than it did then, and nobody would heal them later.
    pub(super) fn has_faults_left(&self) -> bool {
        self.decisions.left().any(|action| self.maker(action).is_none())
    }

    /// Carries out the recorded decisions whose time has come.
    pub(super) fn replay_due(&mut self) {
        while let Some(mut action) = self.decisions.due(self.world.now()) {
            // Among the events of one instant, it keeps the place of the timer that has made it.
            if self.maker(&action).is_some_and(|it| self.world.has_control_now(it.encode())) {
                return;
            }
            self.decisions.advance();
            self.refresh_metadata();
            // It spared what applications had still to read, and now they may have read less.
            if let Action::Trim(part, Number::Literal(to)) = &mut action {
                *to = done_with(self.view(), part, Offset(*to)).0;
            }
            self.perform(&action);
        }
    }

    /// The timer that makes such a decision, if it runs in a replay too.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the timers of faults are not replayed")]
    fn maker(&self, action: &Action) -> Option<Timer> {
        let now = self.evaluator();
        match action {
            Action::Send(producer, ..) | Action::Transact(_, producer) => {
                now.producer(producer).map(Timer::Send)
            }
            Action::Feed(feed) => {
                let process = now.node(feed)?;
                self.workload.feeders.iter().position(|it| it.process == process).map(Timer::Feed)
            }
            Action::Process(ProcessAct::Start, group) => {
                now.group(group)?.first().copied().map(Timer::Supervise)
            }
            _ => None,
        }
    }
}

/// Actions.
impl Run {
    /// Carries out an action. False if that was impossible: a partition has no leader, a producer
    /// has no transaction to end, ..
    pub fn perform(&mut self, action: &Action) -> bool {
        if !self.deeds.admit(action) {
            return true;
        }
        if let Some(trace) = &mut self.watch.trace {
            trace.action(&self.world, &action.to_string());
        }
        if self.watch.chronicle.is_some() || self.watch.diagram.is_some() {
            let action = &self.evaluator().named(action);
            let what = self.script.resolve(action.to_string(), &self.cluster);
            if let Some(diagram) = &mut self.watch.diagram {
                diagram.action(&self.world, action.doing(), &what);
            }
            if let Some(chronicle) = &mut self.watch.chronicle {
                chronicle.action(&self.world, action, what);
            }
        }
        if let Action::Elect(part, true) = action {
            let id = self.view().id(part);
            let checkers = self.watch.checkers.as_mut();
            id.into_iter().zip(checkers).for_each(|(id, checkers)| checkers.allow_unclean(id));
        }
        self.perform_named(action).unwrap_or(false)
    }

    /// None if an expression names a process that does not exist now, false if the process could
    /// not do it.
    fn perform_named(&mut self, action: &Action) -> Option<bool> {
        let now = self.evaluator();
        match action {
            Action::Process(act, group) => {
                now.group(group)?.into_iter().for_each(|process| self.process_act(*act, process));
            }
            Action::Power(group, unflushed) => {
                for process in now.group(group)? {
                    self.world.power_loss(process, power_loss(*unflushed), &mut self.watch);
                }
            }
            Action::Link(act, from, to, both) => {
                let (one, other) = (now.group(from)?, now.group(to)?);
                self.link_act(act, (from, &one), (to, &other), *both);
            }
            Action::HealAll => {
                if let Some(account) = &mut self.watch.account {
                    account.healed(self.world.now());
                }
                self.links.heal_all(&self.faults.gone, &self.cluster, &mut self.world);
            }
            Action::Isolate(group) => {
                let inside = now.group(group)?;
                self.watch.cut_off(&inside, true, &self.world);
                links::isolate(&inside, &self.cluster, &mut self.world);
            }
            Action::Hold(hold) => return self.hold(hold),
            Action::Release(name, count) => self.held.release(name, *count, &mut self.world),
            Action::Drop(name) => self.held.discard(name, &mut self.world),
            Action::Clock(node, act) => {
                let process = now.node(node)?;
                self.watch.doubt_clocks();
                self.clock_act(process, *act);
            }
            Action::Disk(group, act) => {
                for process in now.group(group)? {
                    self.disks.act(process, act, &mut self.world);
                }
            }
            Action::End => self.script.end(),
            Action::Send(..)
            | Action::Flush(_)
            | Action::Transact(..)
            | Action::SendOffsets(..)
            | Action::Member(..)
            | Action::Feed(_)
            | Action::Workload(_) => return self.client_act(action),
            Action::Reassign(..)
            | Action::CancelReassignment(_)
            | Action::Elect(..)
            | Action::Create(..)
            | Action::Delete(_)
            | Action::Grow(..)
            | Action::SetConfig(..)
            | Action::Tool(_)
            | Action::Trim(..) => {
                let request = now.admin_request(action)?;
                if let Action::Tool(_) = action {
                    self.world.count(Fault::Tool);
                }
                self.workload.admin.ask(&mut self.world, request);
            }
        }
        Some(true)
    }

    /// Actions of producers, consumers and feeds.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the caller passes acts of clients only")]
    fn client_act(&mut self, action: &Action) -> Option<bool> {
        let now = self.evaluator();
        let done = match action {
            Action::Send(producer, topic, partition, records) => {
                let producer = now.producer(producer)?;
                self.workload.send(producer, (topic, *partition), *records, &mut self.world);
                true
            }
            Action::Flush(producer) => {
                let producer = now.producer(producer)?;
                self.workload.producers[producer].flush(&mut self.world);
                true
            }
            Action::Transact(act, producer) => {
                let producer = now.producer(producer)?;
                self.workload.transact(producer, *act, &mut self.world)
            }
            Action::SendOffsets(producer, consumer) => {
                let (producer, member) = (now.producer(producer)?, now.member(consumer)?);
                self.workload.send_offsets(producer, member, &mut self.world)
            }
            Action::Member(act, consumer) => {
                let member = now.member(consumer)?;
                self.workload.act(member, *act, &mut self.world)
            }
            Action::Feed(feed) => {
                let process = now.node(feed)?;
                self.workload.feed(process, &mut self.world)
            }
            Action::Workload(on) => {
                let is_replay = self.decisions.is_replaying();
                self.workload.set_sending(*on, is_replay, &mut self.world);
                true
            }
            other => unreachable!("{other} is no act of a client"),
        };
        self.tell_checkers();
        Some(done)
    }

    fn process_act(&mut self, act: ProcessAct, process: ProcessId) {
        let (world, watch) = (&mut self.world, &mut self.watch);
        match act {
            ProcessAct::Crash => processes::crash(process, world, watch),
            ProcessAct::Start => self.shutdowns.start(process, world, watch),
            ProcessAct::Restart => {
                processes::crash(process, world, watch);
                processes::start(process, world, watch);
            }
            ProcessAct::Pause => processes::pause(process, world, watch),
            ProcessAct::Resume => processes::resume(process, world, watch),
            ProcessAct::Wipe => {
                processes::crash(process, world, watch);
                self.disks.replace(process, world, watch);
                if self.cluster.who(process).role == Role::Controller {
                    self.faults.data_loss.lost_voters.push(process);
                }
            }
            ProcessAct::Abandon => self.faults.abandon(process, world),
            ProcessAct::Shutdown => {
                self.shutdowns.begin(process, world, watch, &mut self.workload);
            }
            ProcessAct::Reset => processes::reset(process, world),
        }
    }

    /// Changes the links between two groups, each given with its current processes. Named processes
    /// that are cut from a whole class (`all`, `brokers`, ..) count as cut off in the account.
    fn link_act(
        &mut self,
        act: &LinkAct,
        (from, senders): (&ProcessSet, &[ProcessId]),
        (to, receivers): (&ProcessSet, &[ProcessId]),
        both: bool,
    ) {
        let is_all = |group: &ProcessSet| !matches!(group, ProcessSet::Nodes(_));
        let cut_off = match (is_all(from), is_all(to)) {
            (false, true) => senders,
            (true, false) => receivers,
            (true, true) | (false, false) => &[],
        };
        match act {
            LinkAct::Cut => self.watch.cut_off(cut_off, true, &self.world),
            LinkAct::Heal => self.watch.cut_off(cut_off, false, &self.world),
            LinkAct::Clog | LinkAct::Lag(_) => {}
        }
        let links = links::between(senders, receivers, both);
        self.links.act(act, &links, &self.faults.gone, &mut self.world);
    }

    fn hold(&mut self, hold: &MessageHold) -> Option<bool> {
        let now = self.evaluator();
        let ends = |group: &ProcessSet| match group {
            ProcessSet::Everybody => Some(vec![None]),
            ProcessSet::Nodes(_)
            | ProcessSet::Brokers
            | ProcessSet::Controllers
            | ProcessSet::Servers
            | ProcessSet::Clients
            | ProcessSet::Except(..) => Some(now.group(group)?.into_iter().map(Some).collect()),
        };
        let (from, to) = (ends(&hold.from)?, ends(&hold.to)?);
        self.held.hold(hold, &from, &to, &mut self.world);
        Some(true)
    }

    fn clock_act(&mut self, process: ProcessId, act: ClockAct) {
        match act {
            ClockAct::Forward(by) => self.world.jump_clock(process, millis(by)),
            ClockAct::Back(by) => self.world.jump_clock(process, -millis(by)),
            ClockAct::Freeze => self.world.freeze_clock(process, true),
            ClockAct::Thaw => self.world.freeze_clock(process, false),
        }
    }
}

fn power_loss(unflushed: Unflushed) -> PowerLoss {
    match unflushed {
        Unflushed::Some => PowerLoss::Drawn,
        Unflushed::Lost => PowerLoss::KeepNothing,
        Unflushed::Kept => PowerLoss::KeepAll,
        Unflushed::Torn => PowerLoss::Torn,
    }
}
