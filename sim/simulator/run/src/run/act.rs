//! Executes the actions of scripts, fault sources, the workload and recordings.

use seedlog::ids::Offset;
use seedlog::time::millis;
use seedlog_cluster::cluster::{self, Timer};
use seedlog_cluster::scenario::script::{
    Action, ClockAct, LinkAct, MessageHold, Number, ProcessAct, ProcessSet, Role, Step,
    TransactAct, Unflushed,
};
use seedlog_invariants::{Decision, Property};
use seedlog_world::{Fault, PowerLoss, ProcessId};

use super::script::StepDue;
use super::{Run, links, processes};
use crate::fault::{DELAY_PREFIX, Task, deletable_offset};
use crate::workload::Due;

/// Decisions of fault sources, of the workload and of scripts.
impl Run {
    /// Records and executes an action that a fault source or the workload chose.
    pub(crate) fn decided(&mut self, action: &Action) {
        self.decisions.note(self.world.now(), action);
        self.perform(action);
    }

    /// Starts the next fault of a source, if one is due.
    pub(super) fn begin_fault(&mut self, source: usize) {
        if self.has_served_all_faults() || !self.faults.is_due(source) {
            return;
        }
        self.refresh_metadata();
        let view = self.metadata.view(&self.scenario, &self.world, &self.watch);
        let task = self.faults.begin_next(source, view);
        self.run_task(task, &[]);
    }

    /// Ends the current fault of a source when its duration has elapsed.
    pub(super) fn end_fault(&mut self, source: usize) {
        self.refresh_metadata();
        let view = self.metadata.view(&self.scenario, &self.world, &self.watch);
        let recovering = self.faults.sources[source].away.clone();
        if let Some(task) = self.faults.end_last(source, view) {
            self.run_task(task, &recovering);
        }
    }

    /// Executes the task of a source. `recovering` has the targets of the fault that it ends.
    pub(super) fn run_task(&mut self, task: Task, recovering: &[ProcessId]) {
        for action in &task.actions {
            self.decided(action);
        }
        if let Some((Timer::FaultBegins(source), pause)) = task.next {
            self.schedule_fault(source, pause, recovering);
        } else if let Some((timer, after)) = task.next {
            let at = self.world.now() + after;
            timer.set(&mut self.world, at);
        }
    }

    /// Handles a producer's timer: sends a record, or begins or ends a transaction.
    pub(super) fn on_send_timer(&mut self, producer: usize) {
        let settings = &self.scenario.workload;
        let Some(next) = self.workload.due(producer, settings, &self.world) else { return };
        match next {
            _ if self.is_recorded() => {}
            Due::Nothing => {}
            Due::Send => {
                let topic = self.workload.send_anywhere(producer, &mut self.world);
                self.decisions.note_send(self.world.now(), producer, &topic);
                self.notify_checkers();
            }
            Due::Begin => self.transact(producer, TransactAct::Begin),
            Due::End(Decision::Commit) => self.transact(producer, TransactAct::Commit),
            Due::End(Decision::Abort) => self.transact(producer, TransactAct::Abort),
        }
        self.workload.wait_to_send(producer, &mut self.world);
    }

    fn transact(&mut self, producer: usize, act: TransactAct) {
        let node = self.cluster.node_expr(self.workload.producers[producer].process);
        self.decided(&Action::Transact(act, node));
    }

    /// Handles a feed's timer: sends a record if the feed has one.
    pub(super) fn on_feed_timer(&mut self, feed: usize) {
        let feeder = &self.workload.feeders[feed];
        let is_ready = feeder.wants(self.workload.wants_new()) && self.world.is_up(feeder.process);
        if is_ready && !self.is_recorded() {
            self.decided(&Action::Feed(self.cluster.node_expr(feeder.process)));
        }
        self.workload.wait_to_feed(feed, &mut self.world);
    }

    /// Executes every script step that is due.
    pub(super) fn advance_script(&mut self) {
        while self.script.is_running() {
            let (steps, at) = self.script.position();
            let Some(step) = steps.get(at) else { break };
            let holds = match self.script.due(step, &self.evaluator()) {
                StepDue::Nothing => return,
                StepDue::Act => self.execute_step(step),
                StepDue::Skip => Ok(true),
                StepDue::End => return self.script.end(),
                StepDue::GiveUp(_) if self.action_filter.has_spared => self.execute_step(step),
                StepDue::GiveUp(text) => Err(format!("timed out waiting for {text:?}")),
            };
            match holds {
                Ok(true) => {}
                Ok(false) => return,
                Err(reason) => return self.give_up(format!("{}: {reason}", self.location(step))),
            }
            if self.script.is_running() {
                self.script.wait_for(at + 1, &mut self.world);
            }
        }
    }

    /// Executes one step: binds names, checks `expect` and `assert`, then runs the actions. Returns
    /// false if an `assert` fails.
    ///
    /// # Errors
    /// Fails if an `expect` does not hold, or an expression matches no process (for example, a
    /// partition has no leader). The script then did not reach the state that it tests.
    fn execute_step(&mut self, step: &Step) -> Result<bool, String> {
        for (name, binding) in &step.bind {
            let value = self.evaluator().bind(binding);
            let value = value
                .ok_or_else(|| format!("cannot bind {name:?}: the expression has no value"))?;
            self.script.bind(name, value);
        }
        let now = self.evaluator();
        if let Some(missed) = step.expect.iter().find(|expect| !now.holds(&expect.what))
            && !self.action_filter.has_spared
        {
            return Err(format!("expected {:?}", missed.text));
        }
        if let Some(broken) = step.assert.iter().find(|assert| !now.holds(&assert.what)) {
            let detail = format!("{}: {:?} does not hold", self.location(step), broken.text);
            self.violate(Property::Script, detail);
            return Ok(false);
        }
        for action in &step.act {
            if !self.perform(&action.what) && !self.action_filter.has_spared {
                return Err(format!("no process can perform {:?}", action.text));
            }
        }
        Ok(true)
    }

    fn location(&self, step: &Step) -> String {
        let name = if step.name.is_empty() { String::new() } else { format!(" ({})", step.name) };
        format!("{}:{}{name}", self.scenario.file, step.line)
    }
}

/// Decisions of a recorded run.
impl Run {
    /// Returns whether the recording currently controls the clients. A recording ends at its
    /// violation, or earlier if it was shrunk. A replay that gets further must make progress like
    /// any run, so clients finish their work once the cluster heals.
    fn is_recorded(&self) -> bool {
        self.decisions.is_replaying()
            && (self.faults.are_active || !self.decisions.is_exhausted(self.world.now()))
    }

    /// Returns whether recorded faults are still pending. This happens at the end of the safety
    /// phase if the cluster booted faster than in the recording. The phase must wait for them,
    /// because nothing would heal them later.
    pub(super) fn has_faults_left(&self) -> bool {
        self.decisions.left().any(|action| self.deciding_timer(action).is_none())
    }

    /// Executes the recorded decisions that are due.
    pub(super) fn replay_decisions(&mut self) {
        while let Some(mut action) = self.decisions.next_action(self.world.now()) {
            // Among simultaneous events, a decision keeps the position of the timer that made it.
            if self
                .deciding_timer(&action)
                .is_some_and(|it| self.world.has_control_now(it.encode()))
            {
                return;
            }
            self.decisions.advance();
            self.refresh_metadata();
            // The recorded trim kept the records that applications had not read. They may have read
            // fewer in this replay.
            if let Action::Trim(part, Number::Literal(to)) = &mut action {
                *to = deletable_offset(self.view(), part, Offset(*to)).0;
            }
            self.perform(&action);
        }
    }

    /// Returns the timer that makes this kind of decision, if that timer also runs in a replay.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the timers of faults are not replayed")]
    fn deciding_timer(&self, action: &Action) -> Option<Timer> {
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
    /// Executes an action. Returns false if that is impossible, for example because a partition has
    /// no leader or a producer has no open transaction.
    pub fn perform(&mut self, action: &Action) -> bool {
        if !self.action_filter.admit(action) {
            return true;
        }
        if let Some(trace) = &mut self.watch.trace {
            trace.action(&self.world, &action.to_string());
        }
        if self.watch.timeline.is_some() || self.watch.diagram.is_some() {
            let action = &self.evaluator().named(action);
            let text = self.script.resolve(action.to_string(), &self.cluster);
            // The lifecycle event of the process adds the row for a start.
            let is_start = matches!(action, Action::Process(ProcessAct::Start, _));
            if !is_start && let Some(diagram) = &mut self.watch.diagram {
                diagram.action(&self.world, action.doing(), &text);
            }
            // After a crash of the sender, a delay has nothing to release.
            let is_void = matches!(action, Action::Release(name, _)
                if name.starts_with(DELAY_PREFIX) && self.held.count(name, &self.world) == 0);
            if !is_void && let Some(timeline) = &mut self.watch.timeline {
                timeline.action(&self.world, action, text);
            }
        }
        if let Action::Elect(part, true) = action {
            let id = self.view().id(part);
            if let (Some(id), Some(checkers)) = (id, &mut self.watch.checkers) {
                checkers.allow_unclean(id);
            }
        }
        self.perform_named(action).unwrap_or(false)
    }

    /// Returns `None` if an expression matches no process, and `Some(false)` if the process cannot
    /// perform the action.
    fn perform_named(&mut self, action: &Action) -> Option<bool> {
        let now = self.evaluator();
        match action {
            Action::Process(act, group) => {
                now.members(group)?.into_iter().for_each(|process| self.process_act(*act, process));
            }
            Action::Reconfigure(act, group, settings) => {
                for process in now.members(group)? {
                    cluster::reconfigure(&self.scenario, &mut self.world, process, settings)
                        .ok()?;
                    self.process_act(*act, process);
                }
            }
            Action::Unregister(group) => {
                return Some(now.members(group)?.into_iter().all(|it| self.unregister(it)));
            }
            Action::Power(group, unflushed) => {
                for process in now.members(group)? {
                    self.world.power_loss(process, power_loss(*unflushed), &mut self.watch);
                }
            }
            Action::Link(act, from, to, both) => self.link_act(act, from, to, *both)?,
            Action::HealAll => self.heal_everything(),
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
                    self.disks.act(process, act, &mut self.world, &mut self.watch);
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
                self.administer(action, request);
            }
        }
        Some(true)
    }

    fn heal_everything(&mut self) {
        if let Some(delivery) = &mut self.watch.delivery {
            delivery.healed(self.world.now());
        }
        self.links.heal_all(&self.faults.gone, &self.cluster, &mut self.world);
    }

    /// Executes an action of a producer, consumer or feed.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the caller passes only client actions")]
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
                let producer = now.producer(producer)?;
                let member = now.member(consumer)?;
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
            other => unreachable!("{other} is not a client action"),
        };
        self.notify_checkers();
        Some(done)
    }

    fn process_act(&mut self, act: ProcessAct, process: ProcessId) {
        if matches!(act, ProcessAct::Start | ProcessAct::Restart) {
            self.faults.add_broker(process);
        }
        let world = &mut self.world;
        let watch = &mut self.watch;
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

    /// Changes the links between two process sets. The delivery report treats named processes that
    /// are cut from a whole class (such as `all` or `brokers`) as isolated.
    fn link_act(
        &mut self,
        act: &LinkAct,
        from: &ProcessSet,
        to: &ProcessSet,
        both: bool,
    ) -> Option<()> {
        let senders = self.evaluator().group(from)?;
        let receivers = self.evaluator().group(to)?;
        let is_all = |group: &ProcessSet| !matches!(group, ProcessSet::Nodes(_));
        let cut_off: &[ProcessId] = match (is_all(from), is_all(to)) {
            (false, true) => &senders,
            (true, false) => &receivers,
            (true, true) | (false, false) => &[],
        };
        match act {
            LinkAct::Cut => self.watch.cut_off(cut_off, true, &self.world),
            LinkAct::Heal => self.watch.cut_off(cut_off, false, &self.world),
            LinkAct::Clog | LinkAct::Lag(_) => {}
        }
        let links = links::between(&senders, &receivers, both);
        self.links.act(act, &links, &self.faults.gone, &mut self.world);
        Some(())
    }

    fn hold(&mut self, hold: &MessageHold) -> Option<bool> {
        let now = self.evaluator();
        let ends = |group: &ProcessSet| match *group == ProcessSet::Everybody {
            true => Some(vec![None]),
            false => Some(now.group(group)?.into_iter().map(Some).collect()),
        };
        let from = ends(&hold.from)?;
        let to = ends(&hold.to)?;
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
