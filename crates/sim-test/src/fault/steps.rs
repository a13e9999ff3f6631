//! How a fault is injected: the rule that starts it, and the steps that follow.

use std::time::Duration;

use nix::sys::signal::Signal;
use seedlog::error::ErrorCode;
use seedlog::message::Api;
use seedlog::time::Instant;
use seedlog_sim_live::{ClientEffect, ClientRule, Control};

use super::{Effect, Extent, Failure, ParsedFault, Trigger, When};
use crate::call::CallError;
use crate::history::{EventKind, History};

const OVERTAKEN_ERROR: ErrorCode = ErrorCode::NotEnoughReplicas;

/// What follows once the rule of a fault has fired.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    Apply(Control),
    Signal(Signal),
    Sleep(Duration),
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
    RecoverRegistry,
    /// Closes all connections of the process to the dependency.
    Disconnect,
}

const fn sleep(millis: u64) -> Step {
    Step::Sleep(Duration::from_millis(millis))
}

/// Lets a resumed instance run for a moment before it learns that it has been replaced.
fn delay_heartbeat(rule: &str, instance: &str, api: Api) -> Step {
    let effect = ClientEffect::Delay(Duration::from_millis(300));
    Step::Apply(Control::AddRule(ClientRule::new(rule.into(), instance.into(), api, effect)))
}

impl ParsedFault {
    /// Returns the Kafka error that the application must receive for the fault to have its effect.
    pub fn error(&self) -> Option<ErrorCode> {
        if let Some(Failure::Kafka(ClientEffect::Error(error))) = self.effect.failure() {
            return Some(error);
        }
        (self.effect == Effect::Overtake).then_some(OVERTAKEN_ERROR)
    }

    /// Returns when an instance received the fault's Kafka or SQL error.
    pub fn received_errors(
        &self,
        history: &History,
        instance: &str,
        since: Instant,
    ) -> Vec<Instant> {
        if let Some(code) = self.effect.failure().and_then(Failure::sql_state) {
            let expected = CallError::SqlState(code.into());
            let calls = history.calls.iter().filter(|call| *call.by == *instance);
            let mut times: Vec<Instant> = calls
                .filter_map(|call| call.failure.as_ref())
                .filter(|failure| failure.at >= since && failure.error == expected)
                .map(|failure| failure.at)
                .collect();
            // The statements of a transaction fail together.
            times.sort();
            times.dedup();
            return times;
        }
        let Some(api) = self.trigger.api() else { return Vec::new() };
        let Some(error) = self.error() else { return Vec::new() };
        let events = history.events_of(instance, since);
        events
            .filter(|event| event.kind == EventKind::Error(api, error))
            .map(|event| event.at)
            .collect()
    }

    /// Returns the cluster's rule with this name, if the fault fires at a Kafka request.
    pub fn rule(&self, name: &str) -> Option<ClientRule> {
        let Trigger::Request { api, when, topic, partition } = &self.trigger else { return None };
        let effect = match self.effect.failure() {
            Some(Failure::Kafka(effect)) => effect,
            Some(_) | None => ClientEffect::Hold,
        };
        let mut rule = ClientRule::new(name.into(), format!("{}#*", self.process), *api, effect);
        rule.is_response = *when == When::After;
        rule.topic.clone_from(topic);
        rule.partition = *partition;
        rule.times = self.effect.max_messages();
        Some(rule)
    }

    /// Returns the steps that follow once the rule has fired for an instance and a broker.
    pub fn steps(&self, rule: &str, instance: &str, broker: u32) -> Vec<Step> {
        let release = Step::Apply(Control::Release(rule.into()));
        let drop = Step::Apply(Control::Drop(rule.into()));
        let crash = Step::Apply(Control::CrashBroker(broker));
        let restart = Step::Apply(Control::StartBroker(broker));
        let kill = Step::Signal(Signal::SIGKILL);
        let terminate = Step::Signal(Signal::SIGTERM);
        let is_after = self.trigger.when() == When::After;
        match self.effect {
            Effect::Kill if self.trigger == Trigger::EarlyCommit => vec![kill],
            // The application begins to process the records.
            Effect::Kill if self.trigger.api() == Some(Api::Fetch) => {
                vec![release, sleep(10), kill]
            }
            Effect::Kill => vec![kill, drop],
            Effect::Terminate if is_after => vec![release, sleep(10), terminate, Step::Exit],
            Effect::Terminate => vec![terminate, release, Step::Exit],
            Effect::Pause | Effect::LongPause => vec![
                Step::Signal(Signal::SIGSTOP),
                Step::Takeover,
                release,
                delay_heartbeat(rule, instance, Api::Heartbeat),
                delay_heartbeat(rule, instance, Api::ConsumerGroupHeartbeat),
                Step::Signal(Signal::SIGCONT),
                sleep(400),
                Step::Rejoin,
            ],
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
            Effect::HoldOne | Effect::HoldAll => vec![Step::Hold],
            Effect::HoldAndKill(time) => vec![Step::Sleep(time), kill, drop],
            Effect::Fail(_, Extent::Once) => vec![sleep(50)],
            Effect::Fail(_, Extent::Attempts(count)) => vec![Step::Attempts(count), release],
            Effect::Fail(Failure::Disconnect, Extent::Period(time)) => {
                vec![Step::Disconnect, Step::Sleep(time), release]
            }
            Effect::Fail(Failure::RegistryUnavailable, Extent::Period(time)) => {
                vec![Step::Sleep(time), Step::RecoverRegistry]
            }
            Effect::Fail(_, Extent::Period(time)) | Effect::SlowResponse(time) => {
                vec![Step::Sleep(time), release]
            }
        }
    }
}
