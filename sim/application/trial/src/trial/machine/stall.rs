//! Says how far an application has come that did not finish.

use std::collections::BTreeSet;

use seedlog::collections::CollectTree as _;
use seedlog::message::Api;

use super::app::App;
use super::progress::{awaits_topics, has_output, silent_member};
use crate::call::TableName;
use crate::history::{EventKind, StepResult, Trace};
use crate::trial::error::Stall;
use crate::trial::record::{Note, Observations};
use crate::undecided::{ReasonId, UndecidedReason};

/// What Kafka's clients print if the brokers lack a protocol, and what the user can do.
struct Unsupported {
    patterns: [&'static str; 2],
    id: ReasonId,
    text: &'static str,
}

const UNSUPPORTED: [Unsupported; 2] = [
    Unsupported {
        patterns: ["SHARE_GROUP_HEARTBEAT", "share group protocol"],
        id: ReasonId::ShareGroup,
        text: "it uses a share group (KIP-932), which seedlog does not support",
    },
    Unsupported {
        patterns: ["STREAMS_GROUP_HEARTBEAT", "STREAMS group protocol"],
        id: ReasonId::StreamsProtocol,
        text: "it uses group.protocol=streams (KIP-1071), which seedlog does not support; set \
               group.protocol=classic",
    },
];

fn list<T: ToString>(items: impl IntoIterator<Item = T>) -> String {
    let all: BTreeSet<String> = items.into_iter().map(|item| item.to_string()).collect_tree();
    all.into_iter().take(8).collect::<Vec<String>>().join(", ")
}

/// What only the driver has seen of the application.
#[derive(Default)]
pub struct Evidence {
    pub log: Vec<Note>,
    pub observations: Observations,
    /// Why a connection that did not speak Kafka's protocol was closed.
    pub protocol_error: Option<String>,
}

impl Evidence {
    fn unsupported_protocol(&self) -> Option<UndecidedReason> {
        let lines = self.log.iter().map(|note| &note.message);
        lines.filter(|line| line.contains("support")).find_map(|line| {
            let mentions = |patterns: &[&str]| patterns.iter().any(|mark| line.contains(mark));
            let protocol = UNSUPPORTED.iter().find(|protocol| mentions(&protocol.patterns))?;
            Some(protocol.id.with(protocol.text))
        })
    }
}

impl App<'_> {
    pub fn explain(&self, stall: Stall, evidence: &Evidence) -> UndecidedReason {
        match stall {
            Stall::NoCoordinators => {
                ReasonId::NoCoordinators.with("the cluster did not get its coordinators")
            }
            Stall::SinkNotEmpty => {
                ReasonId::SinkNotEmpty.with("the sink has tokens before any input")
            }
            Stall::NoProgress => self.stall_reason(evidence),
            Stall::NeverIdle => ReasonId::NeverIdle.with(format!(
                "the application did not come to rest: {}",
                self.stall_reason(evidence)
            )),
            Stall::Invariant => ReasonId::InvariantNotConfirmed.with("an invariant was violated"),
            Stall::KeepsExiting => self.exit_reason(evidence),
            Stall::Queued(table) => ReasonId::QueuedInputs
                .with(format!("inputs stay in {}, and have no output", TableName::parse(&table))),
            Stall::AbortedTooEarly(instance) => ReasonId::AbortedTooEarly.with(format!(
                "{instance} tried to commit the transaction of a stopped instance after the test \
                 had aborted it; raise --idle, or use --kafka"
            )),
            Stall::Unreadable(reason) => ReasonId::UnreadableData.with(reason),
        }
    }

    /// Says how the inputs failed, and at which of several processes.
    fn explain_rejection(&self, reason: &str) -> String {
        let mut text = format!("no input was accepted: {} {reason}", list(self.test.origins()));
        if let Some(role) = self.history.server.as_ref().filter(|_| self.test.processes.len() > 1) {
            text += &format!(" at {}", role.process);
        }
        for wrong in self.wrong_servers {
            let failure = wrong.failure.as_deref().unwrap_or("had no effect");
            text += &format!(", and {failure} at {}", wrong.process);
        }
        text
    }

    fn exit_reason(&self, evidence: &Evidence) -> UndecidedReason {
        let last = self.history.events.iter().rev().find_map(|event| {
            let EventKind::Exited(how) = &event.kind else { return None };
            Some(format!("{} {how}", event.instance))
        });
        let exit = ReasonId::KeepsExiting.with(last.unwrap_or_default());
        let reason = evidence.unsupported_protocol().unwrap_or(exit);
        let has_read = self.history.inputs().iter().any(|trace| !trace.fetches.is_empty());
        let when = if has_read { "finishes" } else { "reads" };
        reason.prefixed(&format!("the application keeps exiting before it {when} a record: "))
    }

    fn stall_reason(&self, evidence: &Evidence) -> UndecidedReason {
        let App { test, history, .. } = self;
        let done = history.inputs().iter().filter(|trace| has_output(test, trace)).count();
        let rejected = history.inputs().iter().filter_map(|trace| trace.failure());
        if test.transport.needs_server() && history.server.is_none() {
            let ports = list(&evidence.observations.ports);
            let others = if ports.is_empty() { ports } else { format!("; it listens on {ports}") };
            ReasonId::NotListening.with(format!(
                "the application did not listen on the port in PORT, SERVER_PORT and \
                 {{http-port}}{others}"
            ))
        } else if let Some(event) =
            history.steps.first_event(StepResult::Failed).filter(|_| self.baseline.is_none())
        {
            ReasonId::StepFailed.with(&event.text)
        } else if !history.inputs().iter().any(Trace::is_accepted)
            && let Some(reason) = rejected.min()
        {
            ReasonId::NoInputAccepted.with(self.explain_rejection(reason))
        } else if history.clients.is_empty() {
            self.explain_no_connection(evidence)
        } else if !self.has_fetched_from_inputs() && !test.inputs.is_empty() {
            self.explain_no_fetch(evidence)
        } else if !self.have_all_started() {
            ReasonId::InstanceNotStarted.with("an instance did not start")
        } else if let Some(partition) = self.unread(false) {
            ReasonId::UnreadPartition
                .with(format!("the application did not read {partition} to its end"))
        } else if !history.unreadable.is_empty() {
            ReasonId::TransactionLeftOpen.with("the application left a transaction open")
        } else if self.status.has_calls_in_flight {
            ReasonId::WaitingForLock
                .with("a statement or an HTTP call got no response; it may be waiting for a lock")
        } else if test.has_stores()
            && self.status.tables_read_at.is_none()
            && self.clock.idle() >= test.idle
        {
            ReasonId::WaitingForLock
                .with("the tables could not be read, because the application keeps them locked")
        } else if let Some(rows) = history.rest_failure().filter(|_| done > 0) {
            ReasonId::InvariantNotConfirmed.with(format!(
                "the invariant {:?} still had a row with {}",
                test.queries[rows.invariant].invariant.name, rows.rows[0]
            ))
        } else if let Some(failure) = history.check_failure() {
            ReasonId::CheckFailed.with(format!("the check command {failure}"))
        } else if let Some(process) = silent_member(test, history).filter(|_| done > 0) {
            ReasonId::UncommittedInputs
                .with(format!("{process} is a member of a group, and has not committed an offset"))
        } else if (done == 0 || awaits_topics(test, history)) && !test.has_sink() {
            self.explain_no_output()
        } else if done == history.inputs().len() || (done == 0 && !history.checks.is_empty()) {
            ReasonId::UncommittedInputs.with("the application had not committed all inputs")
        } else if history.offsets.is_empty() {
            ReasonId::UnprovenLoss.with(format!(
                "{done} of {} inputs have an output; the application commits no offsets and \
                 delivered no later input, so a loss cannot be proven",
                history.inputs().len()
            ))
        } else {
            let all = history.inputs().len();
            ReasonId::UncommittedInputs.with(format!(
                "{done} of {all} inputs have an output, and no commit has passed the others"
            ))
        }
    }

    fn explain_no_fetch(&self, evidence: &Evidence) -> UndecidedReason {
        let inputs = list(self.test.inputs.iter().map(|topic| &topic.name));
        let text = format!("the application never fetched from {inputs}");
        let fetches = self.history.requests.keys().filter(|kind| kind.api == Api::Fetch);
        let others = list(fetches.filter_map(|kind| kind.topic.as_ref()));
        match evidence.unsupported_protocol() {
            Some(reason) => reason.prefixed(&format!("{text}: ")),
            None if others.is_empty() => ReasonId::NeverFetched.with(text),
            None => ReasonId::NeverFetched.with(format!("{text}; it fetched from {others}")),
        }
    }

    fn explain_no_connection(&self, evidence: &Evidence) -> UndecidedReason {
        match &evidence.protocol_error {
            Some(error) => {
                ReasonId::NeverConnected.with(format!("the application never connected; {error}"))
            }
            None if self.supervisor.is_busy => ReasonId::SlowStart
                .with("the application was still using the CPU, and had not connected yet"),
            None => ReasonId::NeverConnected.with("the application never connected to Kafka"),
        }
    }

    fn explain_no_output(&self) -> UndecidedReason {
        let App { test, history, .. } = self;
        let written = history
            .logs
            .iter()
            .filter(|(_, log)| log.end > 0)
            .map(|(partition, _)| &partition.topic);
        let (outputs, others): (Vec<_>, Vec<_>) = written
            .filter(|topic| !test.is_input(topic) && !history.preloaded.contains(*topic))
            .partition(|topic| test.outputs.contains(topic));
        let named = if test.outputs.is_empty() {
            "a topic, a database or an API".into()
        } else {
            list(&test.outputs)
        };
        if !outputs.is_empty() {
            ReasonId::NoToken.with(format!("no record in {named} contains the token of an input"))
        } else if others.is_empty()
            && let Some(batch) = history.batches.iter().find(|batch| test.is_input(&batch.to.topic))
        {
            let topic = &batch.to.topic;
            ReasonId::NoOutput.with(format!("the application wrote only to its input {topic}"))
        } else if others.is_empty() {
            ReasonId::NoOutput.with(format!("the application produced nothing in {named}"))
        } else {
            ReasonId::NoOutput.with(format!(
                "the application produced nothing in {named}; it wrote to {}",
                list(others)
            ))
        }
    }
}
