//! Starts and terminates instances as an orchestrator does, while the application has work.

use std::time::Duration;

use seedlog::message::Api;
use seedlog::time::Instant;
use seedlog_serve::{ClientEffect, ClientRule, Control};

use super::deploy_steps::DeployStep;
use super::{Injection, apply};
use crate::cluster::session_timeout;
use crate::event::EventKind;
use crate::fault::{Action, DEPLOY_GRACE, Fault};
use crate::instance::Instance;
use crate::trial::machine::app::App;
use crate::trial::record::Miss;

/// The longest delay of a slow write.
const WRITE_DELAY: Duration = Duration::from_millis(500);
/// The longest time for which writes are slow in one step.
const MAX_SLOW_TIME: Duration = Duration::from_secs(8);
/// A little longer than the default intervals of commits and heartbeats.
const TIMER_INTERVAL: Duration = Duration::from_secs(6);

#[derive(Default)]
pub struct Deployment {
    pub started: Option<Instance>,
    terminated: Option<Instance>,
    /// When an instance was last started or terminated.
    changed_at: Instant,
    are_writes_slow: bool,
    hold: Option<Hold>,
    holds: usize,
}

/// A rule that holds writes.
struct Hold {
    rule: String,
    until: Instant,
}

/// Returns a delay that stays well within the timeouts of an instance.
fn tolerated_delay(app: &App<'_>, instance: &Instance) -> Duration {
    let client = app.history.clients.get(instance).into_iter();
    let timeouts = client
        .flat_map(|client| client.transaction_timeouts.values().chain(&client.max_poll_interval));
    let for_session = session_timeout(&app.history, instance) / 3;
    timeouts.map(|timeout| *timeout / 6).fold(for_session, Duration::min)
}

fn has_joined_since(app: &App<'_>, instance: &Instance, since: Instant) -> bool {
    app.history.events_of(instance, since).any(|event| event.kind == EventKind::Joined)
}

impl Injection {
    /// Returns whether the step is done. One that runs out of time leaves it to the round to judge
    /// an application that does not recover.
    pub(super) fn deploy(&mut self, app: &mut App<'_>, step: DeployStep) -> bool {
        let waited = app.clock.waited(self.waiting_since);
        let is_late = waited >= app.limits.stall + TIMER_INTERVAL;
        let running = app.supervisor.running_of(&self.fault.process);
        let running: Vec<Instance> = running.map(|instance| instance.id.clone()).collect();
        match step {
            DeployStep::SlowWrites => self.deployment.are_writes_slow = true,
            DeployStep::NormalWrites => self.deployment.are_writes_slow = false,
            DeployStep::SlowRebalance => self.delay_rejoin(app, running.first()),
            DeployStep::Start => return self.start_instance(app, waited),
            DeployStep::Rebalance => {
                return waited >= TIMER_INTERVAL || self.is_noticed(app, &running);
            }
            DeployStep::Assignment => return is_late || self.has_assignment(app),
            DeployStep::Work => return waited >= app.limits.hold.min(TIMER_INTERVAL),
            DeployStep::TerminateOldest => self.terminate(app, running.first()),
            DeployStep::TerminateNewest => self.terminate(app, running.last()),
            DeployStep::Exit => {
                return self.deployment.terminated.iter().all(|id| !app.supervisor.is_alive(id));
            }
            DeployStep::Reassignment => return is_late || self.is_reassigned(app, &running),
        }
        true
    }

    /// Releases the held writes at intervals, and holds the next ones while writes are slow.
    pub(super) fn delay_writes(&mut self, app: &mut App<'_>, victim: &Instance) {
        let is_slow = self.deployment.are_writes_slow
            && !self.planned.request.is_none()
            && app.now() < self.since + tolerated_delay(app, victim).min(MAX_SLOW_TIME);
        let ended =
            self.deployment.hold.take_if(|hold| !is_slow || app.clock.has_reached(hold.until));
        if is_slow && self.deployment.hold.is_none() {
            self.deployment.holds += 1;
            let rule = format!("{}-writes-{}", self.rule, self.deployment.holds);
            app.actions.extend(self.trigger_action(&rule));
            let until = app.now() + WRITE_DELAY;
            app.clock.has_reached(until);
            self.deployment.hold = Some(Hold { rule, until });
        }
        if let Some(hold) = ended {
            app.control(Control::Release(hold.rule));
        }
    }

    fn delay_rejoin(&self, app: &mut App<'_>, instance: Option<&Instance>) {
        if let Some(instance) = instance
            && app.history.has_sent(instance.process(), Api::JoinGroup)
        {
            let delay = ClientEffect::Delay(tolerated_delay(app, instance).min(TIMER_INTERVAL));
            let name = format!("{}-rejoin", self.rule);
            let rule = ClientRule::new(name, instance.to_string(), Api::JoinGroup, delay);
            apply(app, instance, &Control::AddRule(rule));
        }
    }

    fn start_instance(&mut self, app: &mut App<'_>, waited: Duration) -> bool {
        let process = &self.fault.process;
        let deployment = &mut self.deployment;
        if deployment.started.is_none() {
            // A server may have a queue in its files, which its replacement must take over.
            if app.status.has_files && !app.history.is_member(process) {
                return true;
            }
            deployment.changed_at = app.now();
        }
        let started = deployment.started.get_or_insert_with(|| app.start(process));
        let is_ready = app.supervisor.find(started).is_some_and(|found| app.has_started(found));
        if is_ready || has_joined_since(app, started, Instant::ZERO) {
            return true;
        }
        let has_failed = waited >= app.limits.start || !app.supervisor.is_alive(started);
        self.miss = self.miss.or(has_failed.then_some(Miss::NoTakeover));
        has_failed
    }

    fn is_noticed(&self, app: &App<'_>, running: &[Instance]) -> bool {
        let Deployment { started, changed_at, .. } = &self.deployment;
        let mut others = running.iter().filter(|instance| Some(*instance) != started.as_ref());
        !app.history.has_sent(&self.fault.process, Api::JoinGroup)
            || others.any(|instance| has_joined_since(app, instance, *changed_at))
    }

    /// It may never get a partition.
    fn has_assignment(&self, app: &App<'_>) -> bool {
        let Some(started) = &self.deployment.started else { return true };
        !app.supervisor.is_alive(started)
            || !app.history.is_member(started.process())
            || app.history.clients.get(started).is_some_and(|client| !client.positions.is_empty())
    }

    fn terminate(&mut self, app: &mut App<'_>, instance: Option<&Instance>) {
        self.deployment.started = None;
        self.deployment.terminated = instance.cloned();
        self.deployment.changed_at = app.now();
        let Some(instance) = instance else {
            self.miss = Some(Miss::SignalNotReceived);
            return;
        };
        let fault = Fault::without_request(Action::Terminate, instance.process());
        app.add_event(instance, EventKind::Fault(fault));
        app.terminate(instance, Some(DEPLOY_GRACE));
    }

    fn is_reassigned(&self, app: &App<'_>, running: &[Instance]) -> bool {
        let clients = &app.history.clients;
        let terminated = self.deployment.terminated.as_ref().and_then(|id| clients.get(id));
        let fetches = terminated.into_iter().flat_map(|client| &client.last_fetches);
        let mut subscribed =
            fetches.filter(|(partition, _)| app.history.subscriptions.contains(&partition.topic));
        app.have_all_started()
            && subscribed.all(|(partition, last)| {
                let mut others = running.iter().filter_map(|instance| clients.get(instance));
                others.any(|client| client.last_fetches.get(partition) > Some(last))
            })
    }
}
