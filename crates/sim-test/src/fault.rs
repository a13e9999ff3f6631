//! The faults of a trial, and the steps that inject each.

use std::fmt::{self, Display, Formatter};
use std::time::Duration;

use nix::sys::signal::Signal;
use serde::{Deserialize, Serialize};
use strum::VariantArray;

/// Replay files store this, so fields and variants can only be added.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Fault {
    pub action: Action,
    pub process: String,
    pub when: When,
    /// The API of the request at which it fires.
    pub request: String,
    pub topic: Option<String>,
    /// It waits until this many inputs are written, and until the fault before it has fired.
    pub after_inputs: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum When {
    /// Before the request takes effect.
    Before,
    /// After it has taken effect, and before the application has the response.
    After,
    /// After a commit that passes an input whose output is not written.
    EarlyCommit,
}

/// The order is that of the search.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize, VariantArray,
)]
#[serde(rename_all = "kebab-case")]
pub enum Action {
    Kill,
    FatalError,
    /// An error that clients do not retry, and after which they keep working.
    ServerError,
    LoseResponse,
    Pause,
    BrokerCrash,
    Terminate,
    /// A retriable error for a request that has later ones behind it.
    Overtake,
    Rebalance,
    RetriableError,
    Join,
    Failover,
    Hold,
    HoldAll,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Runs a command of the served cluster.
    Run(String),
    Signal(Signal),
    Sleep(Duration),
    Note(String),
    /// Waits until the instance has exited.
    Exit,
    /// Waits until the other instances have caught up.
    Takeover,
    /// Starts another instance, and waits until it fetches.
    Join,
    /// Waits for some time, and delivers the held requests. Drops them if their instance dies.
    Hold,
}

const fn sleep(millis: u64) -> Step {
    Step::Sleep(Duration::from_millis(millis))
}

impl Fault {
    /// Returns the effect of the rule that starts the fault, or `None` if the fault does not apply
    /// to its request.
    pub fn effect(&self) -> Option<&'static str> {
        let (api, is_before) = (self.request.as_str(), self.when == When::Before);
        let is_data = matches!(api, "Produce" | "Fetch" | "ListOffsets");
        let is_lookup = matches!(api, "Metadata" | "FindCoordinator");
        let is_commit = matches!(api, "OffsetCommit" | "TxnOffsetCommit");
        Some(match (self.action, api) {
            // A request that only reads has no effect to come before or after.
            (Action::Kill | Action::Terminate | Action::Pause | Action::BrokerCrash, _)
                if is_before
                    && (is_lookup || matches!(api, "Fetch" | "ListOffsets" | "OffsetFetch")) =>
            {
                return None;
            }
            (Action::Kill | Action::Terminate | Action::Pause | Action::BrokerCrash, _) => "hold",
            (Action::Join, "Fetch") if !is_before => "hold",
            (Action::LoseResponse, _) if !is_before => "close",
            (Action::RetriableError, "Produce") if !is_before => "error REQUEST_TIMED_OUT",
            (Action::RetriableError, "OffsetCommit" | "TxnOffsetCommit" | "EndTxn")
                if !is_before =>
            {
                "error NOT_COORDINATOR"
            }
            _ if !is_before => return None,
            (Action::Hold, _) | (Action::Overtake, "Produce") => "hold",
            (Action::HoldAll, "Produce") => "times=all hold",
            (Action::RetriableError, "Produce") => "error NOT_ENOUGH_REPLICAS",
            (Action::RetriableError, "Metadata") => "error LEADER_NOT_AVAILABLE",
            (Action::RetriableError, _) if is_data => "error NOT_LEADER_OR_FOLLOWER",
            (Action::RetriableError, _) => "error COORDINATOR_NOT_AVAILABLE",
            (Action::ServerError, "Produce") => "error UNKNOWN_SERVER_ERROR",
            (Action::FatalError, "Produce" | "Fetch") => "error TOPIC_AUTHORIZATION_FAILED",
            (Action::FatalError, "EndTxn" | "AddOffsetsToTxn") => "do producer-fenced",
            (Action::FatalError, _) if is_commit || api.ends_with("Heartbeat") => {
                "do member-expired"
            }
            (Action::Rebalance, _) if is_commit => "",
            (Action::Failover, _) if is_data => "do leader-election",
            (Action::Failover, _) if !is_lookup && api != "InitProducerId" => "do coordinator-move",
            _ => return None,
        })
    }

    /// Returns the rule with this name that starts the fault, unless the trial itself does.
    pub fn rule(&self, name: &str) -> Option<String> {
        let Fault { process, request, .. } = self;
        let topic = self.topic.as_ref().map(|topic| format!(" topic={topic}")).unwrap_or_default();
        let filter = format!("client={process}#*{topic} name={name}");
        let side = match self.when {
            When::Before if self.action == Action::Rebalance => {
                return Some(format!("rebalance-during-commit {filter}"));
            }
            When::Before => "request",
            When::After => "response",
            When::EarlyCommit => return None,
        };
        Some(format!("on {request} {side} {filter} {}", self.effect()?))
    }

    /// Returns the steps that follow once the rule has fired for an instance and a broker.
    pub fn steps(&self, rule: &str, instance: &str, broker: &str) -> Vec<Step> {
        let run = |command: &str| {
            Step::Run(
                command.replace("RULE", rule).replace("BROKER", broker).replace("CLIENT", instance),
            )
        };
        let (release, is_after) = (run("release RULE"), self.when == When::After);
        let [kill, term, stop, resume] =
            [Signal::SIGKILL, Signal::SIGTERM, Signal::SIGSTOP, Signal::SIGCONT].map(Step::Signal);
        let restart = [sleep(1_500), run("start BROKER")];
        match self.action {
            Action::Kill if self.when == When::EarlyCommit => vec![kill],
            // The application begins to process the records.
            Action::Kill if self.request == "Fetch" => vec![release, sleep(10), kill],
            Action::Kill => vec![kill, run("drop RULE")],
            Action::Terminate if is_after => vec![release, sleep(10), term, Step::Exit],
            Action::Terminate => vec![term, release, Step::Exit],
            Action::Pause => vec![
                stop,
                Step::Takeover,
                // The instance runs for a moment before it learns that it has been replaced.
                run("on Heartbeat client=CLIENT delay 300ms"),
                run("on ConsumerGroupHeartbeat client=CLIENT delay 300ms"),
                release,
                resume,
                Step::Note(format!(
                    "{instance} continued (SIGCONT), unaware that it had been replaced"
                )),
                sleep(400),
            ],
            Action::BrokerCrash if is_after => {
                [&[run("crash BROKER"), run("drop RULE")], &restart[..]].concat()
            }
            Action::BrokerCrash => {
                let (cut, heal) = (
                    run("cut BROKER <-> brokers except BROKER"),
                    run("heal BROKER <-> brokers except BROKER"),
                );
                [&[cut, release, sleep(150), run("crash BROKER"), heal], &restart[..]].concat()
            }
            Action::Overtake => {
                vec![sleep(300), run("on Produce client=CLIENT error NOT_ENOUGH_REPLICAS"), release]
            }
            Action::Join => vec![release, Step::Join],
            Action::Hold | Action::HoldAll => vec![Step::Hold],
            Action::FatalError
            | Action::ServerError
            | Action::LoseResponse
            | Action::Rebalance
            | Action::RetriableError
            | Action::Failover => vec![sleep(50)],
        }
    }

    /// Describes the fault as something that happened to an instance or a process.
    pub fn describe(&self, who: &str) -> String {
        let topic = self.topic.as_ref().map(|topic| format!(" for {topic}")).unwrap_or_default();
        let request = format!("{} request{topic}", self.request);
        let moment = match self.when {
            When::After if self.request == "Fetch" => {
                format!("as it received records{}", topic.replace("for ", "of "))
            }
            When::Before => format!("before its {request} took effect"),
            When::After => format!("just after its {request} took effect"),
            When::EarlyCommit => "after it had committed past unfinished work".into(),
        };
        let effect = self.effect().unwrap_or_default();
        match self.action {
            Action::Kill => format!("{who} was killed {moment}"),
            Action::Terminate => format!("{who} got SIGTERM {moment}"),
            Action::Pause => {
                format!("{who} was paused (SIGSTOP) {moment}, and another instance started")
            }
            Action::LoseResponse => format!("{who} lost its connection {moment}"),
            Action::Hold => format!("one {request} of {who} was delayed in the network"),
            Action::HoldAll => format!("every {request} of {who} was delayed in the network"),
            Action::Overtake => format!(
                "{who} got NOT_ENOUGH_REPLICAS for one of several Produce requests in flight"
            ),
            Action::Rebalance => format!("{who} got into a rebalance {moment}"),
            Action::Join => format!("another instance started next to {who}"),
            Action::Failover => format!("{who} lost its broker to an election {moment}"),
            Action::BrokerCrash if self.when == When::Before => {
                format!("a broker crashed before it had replicated one {request} of {who}")
            }
            Action::BrokerCrash => format!("{who} lost its broker to a crash {moment}"),
            Action::FatalError | Action::ServerError | Action::RetriableError => {
                match effect.strip_prefix("error ") {
                    Some(error) if self.when == When::Before => {
                        format!("{who} got {error} for one {request}")
                    }
                    Some(error) => format!("{who} got {error} {moment}"),
                    None if effect.ends_with("fenced") => format!("{who} was fenced {moment}"),
                    None => format!("{who} was removed from its group {moment}"),
                }
            }
        }
    }
}

impl Display for Fault {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(&self.describe(&self.process))
    }
}
