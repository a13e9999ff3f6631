//! How a fault is injected: the rule that starts it, and the steps that follow.

use std::collections::BTreeSet;
use std::time::Duration;

use seedlog::collections::CompactSort as _;
use seedlog::message::Api;
use seedlog::time::Instant;
use seedlog_serve::{ClientEffect, ClientRule, Control};

use super::deploy_steps::{BrokerStep, DeployStep};
use crate::fault::{
    Effect, Extent, Failure, KafkaFailure, OVERTAKEN_ERROR, ParsedFault, RECURRENCE, RecordFault,
    Trigger, When,
};
use crate::history::{EventKind, History};

const KILL: Step = Step::Signal(Signal::Kill);
const TERMINATE: Step = Step::Signal(Signal::Terminate);
/// The instance reads a response, and begins to process it.
const READ: Step = sleep(10);
/// Work queues up behind a write before SIGTERM, and the shutdown has to wait for that write.
const SLOW_WRITE: Step = sleep(400);
/// The application gets inputs that it cannot finish, and begins to retry.
const INTO_OUTAGE: Step = sleep(2_000);
/// The cluster closes a connection this long after it has dropped a message.
const AWAIT_CLOSE: Step = sleep(40_000);

/// A signal that a fault sends to an instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Signal {
    Kill,
    Terminate,
    Stop,
    Continue,
}

/// What follows once the rule of a fault has fired.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    Apply(Control),
    Signal(Signal),
    Sleep(Duration),
    /// Waits for the `seconds` of the fault.
    Period(Duration),
    /// Waits until an input is in the state that the fault aims at.
    State,
    /// No instance of the process starts until `AllowStart`.
    KeepDown,
    AllowStart,
    /// Closes the idle connections to the dependencies. The cluster closes its own.
    CloseIdle,
    /// Waits until the instance has exited.
    Exit,
    /// Waits until the other instances have caught up.
    Takeover,
    /// Waits until the instance has noticed that it was removed from its group.
    Rejoin,
    /// Starts another instance, and waits until it fetches.
    Join,
    /// Waits for some time, and delivers the held requests. Drops them if their instance dies.
    Hold,
    /// Waits until the instance has sent a later request for the same partition.
    Pipeline,
    /// Waits until the rule is used up, or the instance has stopped trying.
    Attempts(u64),
    /// Installs the rule of the fault again.
    Rearm,
    RecoverRegistry,
    /// Waits until the application has finished and acknowledged its inputs.
    Acknowledgment,
    /// Kills the server of a store, and lets it recover.
    CrashStore,
    /// Closes all connections of the process to the dependency.
    Disconnect,
    /// Changes the inputs or their topics, and waits until that is done.
    Records(RecordFault),
    /// Waits until an instance runs, which becomes the one that the fault is about.
    ChooseInstance,
    /// Delays one handler after another.
    Race,
    /// Keeps the inputs of the fault's topic back until `EndLag`.
    BeginLag,
    EndLag,
    /// Checks that the process has another version.
    ChangeVersion,
    Deploy(DeployStep),
    Broker(BrokerStep),
}

pub(super) const fn sleep(millis: u64) -> Step {
    Step::Sleep(Duration::from_millis(millis))
}

pub(super) const fn add_rule(rule: ClientRule) -> Step {
    Step::Apply(Control::AddRule(rule))
}

/// Where a rule has fired, and in which kind of trial.
#[derive(Clone, Copy)]
pub struct Context<'a> {
    pub rule: &'a str,
    pub instance: &'a str,
    pub broker: u32,
    pub brokers: &'a BTreeSet<u32>,
    pub processes: &'a [&'a str],
    /// The number of running instances of the fault's process.
    pub instances: usize,
    /// Whether an earlier round has left one more of them than usual.
    pub has_extra_instance: bool,
    pub is_during_outage: bool,
    /// Whether each step is taken while the application is at rest.
    pub acts_at_rest: bool,
    /// After a pause as long as a real session, a client may discard a response that it has not
    /// read. With this, the application begins to process the records first.
    pub reads_before_pause: bool,
    /// How many requests in a row a delay of all sends must hold to meet each output of an input.
    pub sends_per_input: usize,
}

impl Context<'_> {
    pub(super) fn release(self) -> Step {
        Step::Apply(Control::Release(self.rule.into()))
    }

    fn discard(self) -> Step {
        Step::Apply(Control::Drop(self.rule.into()))
    }

    /// Keeps the instance from getting past its next request to Kafka, however fast it is.
    fn hold_requests(self) -> Step {
        add_rule(ClientRule::hold_all(self.rule.into(), self.instance.into()))
    }

    /// Lets a resumed instance run for a moment before it learns that it has been replaced.
    fn delay_heartbeat(self, api: Api) -> Step {
        let effect = ClientEffect::Delay(Duration::from_millis(300));
        add_rule(ClientRule::new(self.rule.into(), self.instance.into(), api, effect))
    }
}

/// Returns when an instance received the fault's error from Kafka or a store.
pub fn received_errors(
    fault: &ParsedFault,
    history: &History,
    instance: &str,
    since: Instant,
) -> Vec<Instant> {
    if let expected @ Some(Failure::Store(_)) = fault.effect.failure() {
        let calls = history.calls().iter().filter(|call| *call.by == *instance);
        let mut times: Vec<Instant> = calls
            .filter_map(|call| call.failure.as_ref())
            .filter(|failure| failure.at >= since && Failure::of(&failure.error) == expected)
            .map(|failure| failure.at)
            .collect();
        // The statements of a transaction fail together.
        times.compact_sort();
        times.dedup();
        return times;
    }
    let Some(api) = fault.trigger.api() else { return Vec::new() };
    let Some(error) = fault.error() else { return Vec::new() };
    let events = history.events_of(instance, since);
    events
        .filter(|event| event.kind == EventKind::Error(api, error))
        .map(|event| event.at)
        .collect()
}

/// Returns the cluster's rule with this name, if the fault fires at a Kafka request.
pub fn rule(fault: &ParsedFault, name: &str) -> Option<ClientRule> {
    let Trigger::Request { api, when, topic, partition } = &fault.trigger else { return None };
    let effect = match fault.effect.failure() {
        Some(Failure::Kafka(failure)) => client_effect(failure),
        None if matches!(fault.effect, Effect::KafkaOutage(_)) => ClientEffect::Close,
        None if let Effect::Slow { latency, .. } = fault.effect => ClientEffect::Delay(latency),
        None if let Effect::Throttle { time, .. } = fault.effect => ClientEffect::Throttle(time),
        Some(_) | None => ClientEffect::Hold,
    };
    let mut rule = ClientRule::new(name.into(), clients(fault), *api, effect);
    rule.is_response = *when == When::After;
    rule.topic.clone_from(topic);
    rule.partition = *partition;
    rule.times = fault.effect.max_messages();
    Some(rule)
}

/// Returns the steps that follow once the rule has fired.
pub fn steps(fault: &ParsedFault, context: Context<'_>) -> Vec<Step> {
    let mut steps = effect_steps(fault, context);
    if fault.trigger == Trigger::Inputs {
        steps.retain(|step| *step != context.release() && *step != context.discard());
        if matches!(fault.effect, Effect::Kill | Effect::Terminate | Effect::Join) {
            let wait = context.is_during_outage.then_some(INTO_OUTAGE);
            steps.splice(..0, wait.into_iter().chain([Step::ChooseInstance]));
        }
    }
    steps
}

fn effect_steps(fault: &ParsedFault, context: Context<'_>) -> Vec<Step> {
    let Context { rule, broker, .. } = context;
    let release = context.release();
    let drop = context.discard();
    let crash = Step::Apply(Control::CrashBroker(broker));
    let restart = Step::Apply(Control::StartBroker(broker));
    let is_after = fault.trigger.when() == When::After;
    let is_at_registry = matches!(fault.trigger, Trigger::Registry { .. });
    match fault.effect {
        Effect::Workload(_) => Vec::new(),
        Effect::Records(fault) => vec![Step::Records(fault)],
        Effect::Race => vec![Step::Race],
        Effect::Lag(time) if fault.trigger == Trigger::Inputs => {
            vec![Step::BeginLag, Step::Period(time), Step::EndLag]
        }
        Effect::Lag(time) => vec![Step::Period(time), release],
        Effect::Upgrade | Effect::Rollback => vec![Step::ChangeVersion],
        Effect::Kill => kill_steps(fault, context),
        Effect::Terminate => terminate_steps(fault, context),
        Effect::RollingReplacement => context.rolling_replacement(),
        Effect::ScaleOutAndIn => context.scale_out_and_in(),
        Effect::BrokerRestart { changes_addresses } => context.broker_restart(changes_addresses),
        Effect::StaleBroker(time) => vec![
            Step::Apply(Control::StrandBroker(broker)),
            release,
            Step::Period(time),
            Step::Apply(Control::ReconnectBroker(broker)),
            Step::Broker(BrokerStep::InSync(broker)),
        ],
        Effect::DelayedFailover(time) => {
            context.delayed_failover(fault.trigger.topic().unwrap_or_default(), time)
        }
        Effect::Pause(time) => pause_steps(fault, context, time),
        Effect::LongPause => pause_steps(fault, context, Duration::ZERO),
        Effect::DatabaseCrash => crash_steps(fault, context),
        Effect::BrokerCrash if is_after => vec![crash, drop, sleep(1_500), restart],
        Effect::BrokerCrash => {
            let cut = Step::Apply(Control::CutReplication(broker));
            let heal = Step::Apply(Control::HealReplication(broker));
            vec![cut, release, sleep(150), crash, heal, sleep(1_500), restart]
        }
        Effect::Overtake => {
            let reject = Control::Reject { rule: rule.into(), error: OVERTAKEN_ERROR };
            vec![Step::Pipeline, Step::Apply(reject), sleep(50)]
        }
        Effect::Join => vec![release, Step::Join],
        Effect::HoldOne => vec![Step::Hold],
        Effect::HoldAll => hold_steps(fault, context),
        Effect::HoldAndKill(time) => vec![Step::Period(time), KILL, drop],
        Effect::Downtime(time) => {
            vec![KILL, drop, Step::KeepDown, Step::Period(time), Step::AllowStart]
        }
        Effect::QuietPeriod(time) => {
            vec![release, Step::Period(time), Step::CloseIdle, sleep(1_000)]
        }
        Effect::Fail(_, Extent::Period(time)) | Effect::Silence(time) if is_at_registry => {
            vec![Step::Period(time), Step::RecoverRegistry]
        }
        Effect::Silence(time) if fault.trigger.call().is_some() => {
            vec![Step::Period(time), drop]
        }
        Effect::Silence(time) => vec![Step::Period(time), drop, AWAIT_CLOSE],
        Effect::KafkaSilence(time) => {
            let hold = add_rule(ClientRule::hold_all(rule.into(), clients(fault)));
            vec![hold, Step::Period(time), drop, AWAIT_CLOSE]
        }
        Effect::KafkaOutage(time) => {
            let close = add_rule(ClientRule::close_all(rule.into(), clients(fault)));
            vec![close, Step::Period(time), release]
        }
        Effect::Fail(_, Extent::Once) => vec![sleep(50)],
        Effect::Fail(_, Extent::Recurring(count)) => {
            let period = [Step::Rearm, Step::Sleep(RECURRENCE), release];
            // The rule has already fired in the first period.
            (0..count).flat_map(|_| period.clone()).skip(1).collect()
        }
        Effect::Fail(_, Extent::Attempts(count)) => vec![Step::Attempts(count), release],
        Effect::Fail(Failure::Disconnect, Extent::Period(time)) => {
            vec![Step::Disconnect, Step::Period(time), release]
        }
        Effect::Fail(_, Extent::Period(time))
        | Effect::SlowResponse(time)
        | Effect::Throttle { period: time, .. }
        | Effect::Slow { period: time, .. } => {
            vec![Step::Period(time), release]
        }
    }
}

/// An application may wait for its first send, and commit before the second is acknowledged.
fn hold_steps(fault: &ParsedFault, context: Context<'_>) -> Vec<Step> {
    let mut steps = vec![Step::Hold];
    if let Some(rule) = rule(fault, context.rule) {
        for _ in 1..context.sends_per_input {
            steps.extend([add_rule(rule.clone()), Step::Hold]);
        }
    }
    steps
}

fn kill_steps(fault: &ParsedFault, context: Context<'_>) -> Vec<Step> {
    if fault.trigger == Trigger::EarlyCommit {
        vec![KILL]
    } else if fault.trigger.api() != Some(Api::Fetch) {
        vec![KILL, context.discard()]
    } else if !context.acts_at_rest {
        vec![context.release(), READ, KILL]
    } else if fault.state.is_some() {
        vec![context.release(), Step::State, KILL]
    } else {
        vec![context.release(), context.hold_requests(), READ, KILL, context.discard()]
    }
}

fn terminate_steps(fault: &ParsedFault, context: Context<'_>) -> Vec<Step> {
    let release = context.release();
    if fault.trigger.is_before_write() {
        vec![SLOW_WRITE, TERMINATE, SLOW_WRITE, release, Step::Exit]
    } else if fault.trigger.when() != When::After {
        vec![TERMINATE, release, Step::Exit]
    } else if context.acts_at_rest && fault.trigger.call().is_none() {
        vec![release.clone(), context.hold_requests(), READ, TERMINATE, release, Step::Exit]
    } else {
        vec![release, READ, TERMINATE, Step::Exit]
    }
}

fn crash_steps(fault: &ParsedFault, context: Context<'_>) -> Vec<Step> {
    if fault.trigger == Trigger::Inputs {
        return vec![Step::Acknowledgment, Step::CrashStore, sleep(50)];
    }
    vec![Step::CrashStore, context.release(), sleep(50)]
}

fn pause_steps(fault: &ParsedFault, context: Context<'_>, min_time: Duration) -> Vec<Step> {
    let mut steps = Vec::new();
    if context.reads_before_pause && fault.trigger.api() == Some(Api::Fetch) {
        steps.extend([context.release(), context.hold_requests(), READ]);
    }
    steps.extend([
        Step::Signal(Signal::Stop),
        Step::Sleep(min_time),
        Step::Takeover,
        context.release(),
        context.delay_heartbeat(Api::Heartbeat),
        context.delay_heartbeat(Api::ConsumerGroupHeartbeat),
        Step::Signal(Signal::Continue),
        sleep(400),
        Step::Rejoin,
    ]);
    steps
}

/// Returns the pattern for all instances of its process.
fn clients(fault: &ParsedFault) -> String {
    format!("{}#*", fault.process)
}

const fn client_effect(failure: KafkaFailure) -> ClientEffect {
    match failure {
        KafkaFailure::Error(error) => ClientEffect::Error(error),
        KafkaFailure::Close => ClientEffect::Close,
        KafkaFailure::FenceProducer => ClientEffect::FenceProducer,
        KafkaFailure::ExpireMember => ClientEffect::ExpireMember,
        KafkaFailure::Rebalance => ClientEffect::Rebalance,
        KafkaFailure::MoveLeader => ClientEffect::MoveLeader,
        KafkaFailure::MoveCoordinator => ClientEffect::MoveCoordinator,
    }
}
