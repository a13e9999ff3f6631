//! A driver that runs a model application. Its time jumps from one deadline to the next.

use std::collections::{BTreeMap, VecDeque};
use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;
use std::time::Duration;

use nix::sys::signal::Signal;
use seedlog::message::Api;
use seedlog::time::Instant;
use seedlog_serve::{ClientEffect, ClientRule, Control};

use super::application::{Broker, Model, Operation, Process};
use crate::cluster::{ClusterStatus, Firing, OpenTransaction};
use crate::event::EventKind;
use crate::history::Submission;
use crate::instance::Instance;
use crate::sink::Snapshot;
use crate::trial::error::Stop;
use crate::trial::machine::{Action, Event, Evidence, Port, Status, Trial};
use crate::trial::{Finished, Job};

const REQUEST_TIME: Duration = Duration::from_millis(2);
const RETRY_TIME: Duration = Duration::from_millis(50);
const MAX_TIME: Duration = Duration::from_mins(90);
/// The timeouts with the simulated clock.
const SESSION_TIMEOUT: Duration = Duration::from_secs(45);
pub const TRANSACTION_TIMEOUT: Duration = Duration::from_mins(15);

/// What a trial has requested from its driver.
#[derive(Clone, Copy, Debug, Default)]
pub struct Cost {
    pub polls: usize,
    pub reads: usize,
    pub real_time: Duration,
    /// From when the end of the budget would not have aborted it.
    pub suspected_at: Option<Instant>,
}

/// Every rule holds its message. A model exits if the rule has an error.
#[derive(Default)]
struct Rules {
    active: Vec<ClientRule>,
    times_fired: BTreeMap<String, u64>,
    firings: Vec<Firing>,
}

impl Rules {
    fn hold(&mut self, process: &mut Process, api: Option<Api>, is_response: bool, at: Instant) {
        let found = self.active.iter().find(|rule| {
            let is_used_up = rule.times.is_some() && self.times_fired.contains_key(&rule.name);
            Some(rule.api) == api && rule.is_response == is_response && !is_used_up
        });
        let Some(rule) = found.map(|rule| rule.name.clone()) else { return };
        if found.is_some_and(|rule| matches!(rule.effect, ClientEffect::Error(_))) {
            process.exit_code = Some(1);
        }
        *self.times_fired.entry(rule.clone()).or_default() += 1;
        process.held_by = Some(rule.clone());
        let instance = process.id.clone();
        self.firings.push(Firing { rule, instance, broker: 1, sent: at, at });
    }
}

pub struct World<'a> {
    trial: Trial<'a>,
    deadline: Option<Instant>,
    model: Model<'a>,
    /// The cases after the first.
    pub jobs: VecDeque<Job>,
    /// How long a session takes to expire, as on a real cluster.
    pub session_timeout: Duration,
    /// Whether only the first replacement does the model's restart, and later ones its start.
    pub recovers: bool,
    expiring_until: Instant,
    stopped: BTreeMap<Instance, Instant>,
    skipped: Duration,
    cost: Cost,
    broker: Broker,
    rules: Rules,
    processes: BTreeMap<Instance, Process>,
}

impl<'a> World<'a> {
    pub fn new(trial: Trial<'a>, model: Model<'a>) -> World<'a> {
        World {
            trial,
            deadline: Some(Instant::ZERO),
            model,
            jobs: VecDeque::new(),
            session_timeout: Duration::ZERO,
            recovers: false,
            stopped: BTreeMap::new(),
            skipped: Duration::ZERO,
            cost: Cost::default(),
            expiring_until: Instant::ZERO,
            broker: Broker::default(),
            rules: Rules::default(),
            processes: BTreeMap::new(),
        }
    }

    pub fn run(self) -> Finished {
        self.run_with_cost(&mut Cost::default())
    }

    pub fn run_with_cost(mut self, cost: &mut Cost) -> Finished {
        let stop = self.run_until_settled().err();
        *cost = self.cost;
        self.trial.finish(stop, Evidence::default()).unwrap()
    }

    fn run_until_settled(&mut self) -> Result<(), Stop> {
        while let Some(deadline) = self.deadline {
            let wakeups = self.processes.values().map(|process| process.wakes_at);
            let now = wakeups.filter(|at| *at > self.broker.now).fold(deadline, Instant::min);
            assert!(now < Instant::ZERO + MAX_TIME, "the trial does not end");
            self.advance(now);
            let active = self.trial.history().active;
            let exits = self.run_processes();
            let has_news = !exits.is_empty()
                || !self.rules.firings.is_empty()
                || self.trial.history().active != active;
            if self.is_simulated() && now < deadline && !has_news {
                continue;
            }
            self.cost.polls += 1;
            for exit in exits {
                self.handle(exit)?;
            }
            let status = self.status();
            self.handle(Event::Polled(Box::new(status)))?;
            let suspected_at = self.cost.suspected_at.or(Some(now));
            self.cost.suspected_at = suspected_at.filter(|_| self.trial.suspects_failure());
            assert!(self.deadline.is_none_or(|next| next > now), "the deadline has passed");
        }
        Ok(())
    }

    fn is_simulated(&self) -> bool {
        self.trial.history().clock.is_simulated()
    }

    fn advance(&mut self, now: Instant) {
        let step = now.since(self.broker.now);
        let is_spinning = self.processes.values().any(|process| process.is_spinning);
        if self.is_simulated() && self.trial.may_skip() && !is_spinning {
            self.skipped += step;
        } else {
            self.cost.real_time += step;
        }
        self.broker.now = now;
        let members = self.stopped.iter().filter(|(_, at)| now < **at + SESSION_TIMEOUT);
        self.trial.history_mut().observed.stopped_members =
            members.map(|(id, _)| id.clone()).collect();
        self.broker.transactions.retain(|id, _| {
            self.stopped.get(&**id).is_none_or(|at| now < *at + TRANSACTION_TIMEOUT)
        });
    }

    /// The sink has what the output topic has.
    fn read_sink(&mut self) -> Snapshot {
        self.cost.reads += 1;
        let inputs = self.trial.history().inputs().iter().enumerate();
        let rows = inputs.flat_map(|(input, trace)| trace.outputs().map(move |_| input));
        Snapshot { rows: rows.collect(), ..Snapshot::default() }
    }

    /// Lets each process do one operation, and returns the exits.
    fn run_processes(&mut self) -> Vec<Event> {
        let now = self.broker.now;
        let history = self.trial.history_mut();
        let mut exits = Vec::new();
        for process in self.processes.values_mut().filter(|process| !process.is_paused) {
            if let Some(code) = process.exit_code {
                let instance = process.id.clone();
                let status = ExitStatus::from_raw(code << 8);
                exits.push(Event::Exited { instance, status, has_descendants: false });
                continue;
            } else if process.wakes_at > now || process.held_by.is_some() {
                continue;
            } else if process.operations.is_empty() {
                process.operations.extend(self.model.cycle);
            }
            let next = process.operations[0];
            process.wakes_at = now + REQUEST_TIME;
            if next == Operation::Join && history.stopped_members.iter().any(|id| *id != process.id)
            {
                process.wakes_at = now + RETRY_TIME;
                continue;
            }
            self.rules.hold(process, next.api(), false, now);
            if process.held_by.is_none() && self.broker.execute(history, process, next) {
                process.operations.pop_front();
                self.rules.hold(process, next.api(), true, now);
            } else {
                process.wakes_at = now + RETRY_TIME.max(now.since(history.active) / 50);
            }
        }
        let open = self.broker.transactions.values();
        history.observed.unreadable =
            open.flat_map(|transaction| transaction.inputs.clone()).collect();
        exits
    }

    fn status(&mut self) -> Status {
        let is_expiring = self.broker.now < self.expiring_until;
        let open = self.broker.transactions.keys();
        let open = open.map(|id| OpenTransaction { id: id.clone(), instance: id.clone() });
        Status {
            skipped: self.skipped,
            firings: std::mem::take(&mut self.rules.firings),
            times_fired: self.rules.times_fired.clone(),
            cluster: ClusterStatus {
                is_healthy: true,
                is_expiring,
                awaits_timeout: is_expiring,
                open_transactions: open.collect(),
                ..self.broker.status.clone()
            },
            ..Status::default()
        }
    }

    fn handle(&mut self, event: Event) -> Result<(), Stop> {
        let output = self.trial.handle(self.broker.now, event)?;
        self.deadline = output.deadline;
        let actions = output.actions.into_iter();
        let results: Vec<Event> = actions.filter_map(|action| self.perform(action)).collect();
        results.into_iter().try_for_each(|result| self.handle(result))
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "models have no dependencies")]
    fn perform(&mut self, action: Action) -> Option<Event> {
        let now = self.broker.now;
        match action {
            Action::Start { instance, .. } => self.start(instance),
            Action::Signal { instance, signal } => {
                let process = self.processes.get_mut(&instance).unwrap();
                process.is_paused = signal == Signal::SIGSTOP;
                process.exit_code = (signal == Signal::SIGTERM).then_some(0);
                if signal == Signal::SIGTERM && process.commits_on_shutdown {
                    self.broker.execute(self.trial.history_mut(), process, Operation::Commit);
                }
            }
            Action::Remove(instance) => _ = self.processes.remove(&instance),
            Action::Probe(probes) => {
                let mut instances = probes.into_iter().map(|probe| probe.instance);
                let instance = instances.find(|instance| self.processes[instance].is_listening)?;
                let port = Port { address: ([127, 0, 0, 1], 1).into(), is_own_choice: false };
                return Some(Event::Listening { instance, port });
            }
            Action::CountResources => {}
            Action::ReadSink(_) => return Some(Event::SinkRead(self.read_sink())),
            Action::ExpireSessions(id) if self.is_simulated() => _ = self.stopped.insert(id, now),
            Action::ExpireSessions(_) => self.expiring_until = now + self.session_timeout,
            Action::ExpireTransaction(OpenTransaction { id, instance }) => {
                self.broker.transactions.remove(&id);
                let abort = EventKind::TransactionAborted(id);
                self.trial.history_mut().add_event(now, &Instance::from_label(&instance), abort);
            }
            Action::PrepareInputs => return Some(Event::InputsAllowed),
            Action::Send(inputs) => self.send(inputs.len()),
            Action::Control(Control::AddRule(rule)) => self.rules.active.push(rule),
            Action::Control(Control::Release(name) | Control::Drop(name)) => {
                self.rules.active.retain(|rule| rule.name != name);
                for process in self.processes.values_mut() {
                    process.held_by.take_if(|rule| *rule == name);
                }
            }
            Action::RequestJob(_) => return Some(Event::NextJob(self.jobs.pop_front())),
            Action::Hint(_) => {}
            other => panic!("unexpected {other:?}"),
        }
        None
    }

    fn start(&mut self, id: Instance) {
        let is_first = id == Instance::new(id.process(), 1)
            || (self.recovers && id != Instance::new(id.process(), 2));
        let operations = if is_first { self.model.start } else { self.model.restart };
        let process = Process {
            id: id.clone(),
            operations: operations.iter().copied().collect(),
            batch: 0..0,
            wakes_at: self.broker.now + REQUEST_TIME,
            is_paused: false,
            is_listening: false,
            is_spinning: false,
            commits_on_shutdown: false,
            exit_code: None,
            held_by: None,
        };
        self.processes.insert(id, process);
    }

    /// Of the processes that listen, only `api` has the route.
    fn send(&mut self, count: usize) {
        let server = self.trial.servers().pop();
        let history = self.trial.history_mut();
        let inputs = history.inputs().len() - count..history.inputs().len();
        let Some(server) = server else { return self.broker.append(history, "orders", inputs) };
        let mut submission = Submission::Failed("got status 404".into());
        if server.instance.process() == "api" {
            submission = Submission::Accepted { at: self.broker.now, by: None };
            self.broker.append(history, "invoices", inputs.clone());
        }
        inputs.for_each(|input| history.inputs_mut()[input].submission = Some(submission.clone()));
    }
}
