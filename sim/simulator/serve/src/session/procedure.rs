//! Executes jobs that take time, step by step: actions, waits, and requests to coordinators.

use std::collections::VecDeque;
use std::sync::Arc;

use seedlog::error::ErrorCode;
use seedlog::ids::{CallId, ConnId, CorrelationId};
use seedlog::machine::{Effect, Input};
use seedlog::message::coordinator::CoordinatorKind;
use seedlog::message::{Request, Response};
use seedlog::op::Outcome;
use seedlog::time::{Duration, Instant};
use seedlog_cluster::scenario::script::Condition;
use seedlog_run::run::refused;
use seedlog_world::ProcessId;

use super::connection::SPACE;
use super::error::CommandError;
use super::exchange::Gate;
use super::{Output, Session};
use crate::rule::requests::COORDINATOR_NOT_READY;
use crate::rule::{Job, Subject};

/// The time in which a job must take effect.
const TIMEOUT: Duration = Duration::from_secs(20);
const RETRY_DELAY: Duration = Duration::from_millis(20);

/// The message at which a rule fired.
#[derive(Clone, Debug)]
pub struct Trigger {
    pub message: (u32, CorrelationId),
    pub request: Arc<Request>,
    pub client: Arc<str>,
    pub broker: ProcessId,
    pub subject: Subject,
}

/// A request to the coordinator of a group or a transactional ID.
#[derive(Clone, Debug)]
pub struct Call {
    pub to: (CoordinatorKind, Arc<str>),
    pub request: Arc<Request>,
    /// Whether the next step waits for the response.
    pub is_blocking: bool,
}

#[derive(Clone, Debug)]
pub enum JobStep {
    /// Executes an action, and waits for the response if it is an admin request.
    Act(String),
    Wait(String),
    Sleep(Duration),
    Call(Call),
    /// Removes the members of a group, or those of one client.
    RemoveMembers(Arc<str>, Option<Arc<str>>),
    /// Lets the triggering request pass, and waits until its client has the response.
    Pass,
    /// Answers the triggering request with an error.
    Reject(ErrorCode),
}

/// The steps of a job.
#[derive(Debug, Default)]
pub struct Plan {
    pub steps: Vec<JobStep>,
    /// The steps that end the fault, and the time until then. They also follow a failure.
    pub undo: (Duration, Vec<JobStep>),
    /// What only one fault at a time may change, because the end of one would end the other.
    pub subject: Option<String>,
}

/// What a procedure is waiting for.
#[derive(Debug)]
enum Waiting {
    Nothing,
    Admin(CallId, String),
    Condition(Condition, String),
    Until(Instant),
    /// The end of the fault, which removing its rule brings forward.
    End(Instant),
    Call(ConnId, Call),
    Response,
    Failed(CommandError),
}

#[derive(Debug)]
pub struct Procedure {
    steps: VecDeque<JobStep>,
    /// `None` once the job has taken effect or has failed.
    undo: Option<(Duration, Vec<JobStep>)>,
    subject: Option<String>,
    waiting: Waiting,
    deadline: Instant,
    rule: Option<usize>,
    command: Option<u32>,
    trigger: Option<Trigger>,
    /// The connections of the calls that were not awaited.
    detached: Vec<ConnId>,
}

impl Session {
    /// Starts a job for a rule, a command or both.
    pub(super) fn begin(
        &mut self,
        job: &Job,
        rule: Option<usize>,
        command: Option<u32>,
        trigger: Option<Trigger>,
    ) {
        let plan = match job {
            Job::Action(line) => {
                Ok(Plan { steps: vec![JobStep::Act(line.clone())], ..Plan::default() })
            }
            Job::Fault(fault) => self.plan(fault, trigger.as_ref()),
        };
        let (plan, waiting) = match plan {
            Ok(Plan { subject: Some(planned), .. })
                if self
                    .procedures
                    .iter()
                    .any(|procedure| procedure.subject.as_ref() == Some(&planned)) =>
            {
                (
                    Plan::default(),
                    Waiting::Failed(CommandError::StillInEffect { fault: planned.to_string() }),
                )
            }
            Ok(plan) => (plan, Waiting::Nothing),
            Err(reason) => (Plan::default(), Waiting::Failed(reason)),
        };
        self.procedures.push(Procedure {
            steps: plan.steps.into(),
            undo: Some(plan.undo),
            subject: plan.subject,
            waiting,
            deadline: self.run.world.now() + TIMEOUT,
            rule,
            command,
            trigger,
            detached: Vec::new(),
        });
    }

    /// Continues all procedures as far as they can go. Returns whether any did something.
    pub(super) fn poll_procedures(&mut self) -> bool {
        let mut has_moved = false;
        for mut procedure in std::mem::take(&mut self.procedures) {
            let is_over = loop {
                let Some(result) = self.poll_step(&procedure) else { break false };
                has_moved = true;
                if let Waiting::Call(conn, _) =
                    std::mem::replace(&mut procedure.waiting, Waiting::Nothing)
                {
                    procedure.detached.push(conn);
                }
                let step = result.map(|()| procedure.steps.pop_front());
                match step {
                    Ok(Some(step)) => {
                        let waiting = self.start_step(&mut procedure, step);
                        procedure.waiting = waiting.unwrap_or_else(Waiting::Failed);
                    }
                    Ok(None) | Err(_) if procedure.undo.is_some() => {
                        self.finish_job(&mut procedure, step.err())
                    }
                    Ok(None) => break true,
                    // The other steps may still repair something.
                    Err(_) => procedure.deadline = self.run.world.now() + TIMEOUT,
                }
            };
            if !is_over {
                self.procedures.push(procedure);
            }
        }
        has_moved
    }

    /// Returns the result of the current step, or `None` if it is still waiting.
    fn poll_step(&self, procedure: &Procedure) -> Option<Result<(), CommandError>> {
        let now = self.run.world.now();
        let (is_done, awaited) = match &procedure.waiting {
            Waiting::Nothing => return Some(Ok(())),
            Waiting::Failed(reason) => return Some(Err(reason.clone())),
            Waiting::Until(at) => return (now >= *at).then_some(Ok(())),
            Waiting::End(at) => {
                let is_removed = procedure.rule.is_some_and(|rule| self.rules[rule].is_removed);
                return (now >= *at || is_removed).then_some(Ok(()));
            }
            Waiting::Admin(..) => (false, "a response from the controller"),
            Waiting::Call(..) => (false, "a response from the coordinator"),
            Waiting::Condition(condition, text) => (self.run.evaluator().holds(condition), &**text),
            Waiting::Response => {
                let (conn, correlation) = procedure.trigger.as_ref()?.message;
                let mut pending = self
                    .connections
                    .get(&conn)
                    .into_iter()
                    .flat_map(|connection| &connection.exchanges);
                (
                    !pending.any(|exchange| exchange.correlation == correlation),
                    "the response to the request",
                )
            }
        };
        let late = || {
            Err(CommandError::Timeout { seconds: TIMEOUT.as_secs(), awaited: awaited.to_string() })
        };
        if is_done { Some(Ok(())) } else { (now >= procedure.deadline).then(late) }
    }

    fn start_step(
        &mut self,
        procedure: &mut Procedure,
        step: JobStep,
    ) -> Result<Waiting, CommandError> {
        let now = self.run.world.now();
        if procedure.undo.is_none() {
            procedure.deadline = now + TIMEOUT;
        }
        Ok(match step {
            JobStep::Act(line) => {
                let action = self.parse_action(&line)?;
                let before = self.run.workload.admin.latest_call();
                match self.act_on_rule(&action) {
                    Some(result) => drop(result?),
                    None => self.perform(&action).map_err(|reason| CommandError::Action {
                        line: line.clone(),
                        source: Box::new(reason),
                    })?,
                }
                let call = self.run.workload.admin.latest_call();
                if call == before { Waiting::Nothing } else { Waiting::Admin(call, line) }
            }
            JobStep::Wait(line) => Waiting::Condition(self.parse_condition(&line)?, line),
            JobStep::Sleep(time) => {
                self.wake_at(now + time);
                Waiting::Until(now + time)
            }
            JobStep::Call(call) if now >= procedure.deadline => {
                return Err(CommandError::CoordinatorUnavailable { key: call.to.1.to_string() });
            }
            JobStep::Call(call) => self.dial(procedure, call),
            JobStep::RemoveMembers(group, client) => {
                for call in self.leave_group_calls(&group, client.as_deref()) {
                    procedure.steps.push_front(call);
                }
                Waiting::Nothing
            }
            JobStep::Pass => {
                self.open_gate(procedure.trigger.as_ref(), None);
                Waiting::Response
            }
            JobStep::Reject(error) => {
                self.open_gate(procedure.trigger.as_ref(), Some(error));
                Waiting::Nothing
            }
        })
    }

    /// Reports that a job has taken effect or has failed, and schedules the end of its fault.
    fn finish_job(&mut self, procedure: &mut Procedure, failure: Option<CommandError>) {
        let failure = failure.map(String::from);
        let (duration, undo) = procedure.undo.take().unwrap_or_default();
        self.open_gate(procedure.trigger.take().as_ref(), None);
        for conn in std::mem::take(&mut procedure.detached) {
            self.apply_admin_effect(Effect::Close { conn });
        }
        let mut result = Ok("done".to_owned());
        if let Some(rule) = procedure.rule.map(|rule| &mut self.rules[rule]) {
            rule.fired += u64::from(failure.is_none());
            rule.failure.clone_from(&failure);
            // The caller of a failed command has the error, and nothing is left to report.
            rule.is_removed |= failure.is_some() && procedure.command.is_some();
            result = Ok(format!("{} has taken effect", rule.name));
            if let (Some(reason), None) = (&failure, procedure.command) {
                self.outputs.push(Output::Notice(format!("{}: {reason}", rule.name)));
            }
        }
        if failure.is_none() && !undo.is_empty() {
            let at = self.run.world.now() + duration;
            self.wake_at(at);
            procedure.waiting = Waiting::End(at);
        }
        let result = failure.map_or(result, Err);
        self.outputs.extend(procedure.command.map(|id| Output::Done { id, result }));
        procedure.steps = undo.into();
    }

    /// Lets the triggering message pass if it is still waiting, or answers it with an error.
    fn open_gate(&mut self, trigger: Option<&Trigger>, error: Option<ErrorCode>) {
        let Some(Trigger { message: (conn, correlation), .. }) = trigger else { return };
        let Some(mut connection) = self.connections.remove(conn) else { return };
        let mut waiting =
            connection.exchanges.iter_mut().filter(|exchange| exchange.gate == Gate::Busy);
        if let Some(exchange) = waiting.find(|exchange| exchange.correlation == *correlation) {
            exchange.gate = error.map_or(Gate::Open, |error| self.reject(exchange, error));
        }
        self.connections.insert(*conn, connection);
        self.wake(*conn, self.run.world.now());
    }

    /// Applies an effect of the process that sends the requests of named faults.
    fn apply_admin_effect(&mut self, effect: Effect) {
        let operator = self.clients.operator();
        if !self.run.world.is_up(operator) {
            self.run.start_external(operator);
        }
        if !self.run.world.is_paused(operator) {
            self.run.emit(operator, effect);
        }
    }

    /// Connects to the coordinator of a call, or retries later if there is none.
    fn dial(&mut self, procedure: &mut Procedure, call: Call) -> Waiting {
        let Some(broker) = self.run.view().coordinator(call.to.0, &call.to.1) else {
            procedure.retry(call);
            return Waiting::Nothing;
        };
        self.calls += 1;
        let conn = ConnId::outbound(SPACE + 1, self.calls);
        self.apply_admin_effect(Effect::Connect { conn, to: self.run.world.endpoint(broker) });
        Waiting::Call(conn, call)
    }

    /// Handles an input of the connection of a call.
    pub(super) fn call_progressed(&mut self, conn: ConnId, input: Input) {
        let is_its =
            |caller: &Procedure| matches!(caller.waiting, Waiting::Call(id, _) if id == conn);
        let Some(index) = self.procedures.iter().position(is_its) else { return };
        let Waiting::Call(_, call) = &self.procedures[index].waiting else { return };
        let call = call.clone();
        let error = if let Input::Opened { .. } = input {
            let request = Arc::clone(&call.request);
            self.apply_admin_effect(Effect::Send { conn, correlation: CorrelationId(0), request });
            if call.is_blocking {
                return;
            }
            None
        } else if let Input::Response { response, .. } = &input {
            first_error(response)
        } else {
            Some(ErrorCode::NotCoordinator)
        };
        let procedure = &mut self.procedures[index];
        procedure.detached.push(conn);
        procedure.waiting = Waiting::Nothing;
        match error {
            None | Some(ErrorCode::UnknownMemberId) => {}
            Some(error) if COORDINATOR_NOT_READY.contains(&error) => procedure.retry(call),
            // A member has joined again.
            Some(ErrorCode::NonEmptyGroup | ErrorCode::GroupSubscribedToTopic) => {
                let group = Arc::clone(&call.to.1);
                procedure.steps.push_front(JobStep::Call(call));
                procedure.steps.push_front(JobStep::RemoveMembers(group, None));
                procedure.steps.push_front(JobStep::Sleep(RETRY_DELAY));
            }
            Some(error) => {
                let api = call.request.api().name();
                procedure.waiting = Waiting::Failed(CommandError::CoordinatorRefused {
                    api,
                    key: call.to.1.to_string(),
                    code: error,
                });
            }
        }
    }

    /// Handles the result of an admin request.
    pub(super) fn admin_returned(&mut self, call: CallId, outcome: &Outcome) {
        let error = if let Outcome::Answered(response) = outcome {
            first_error(response).filter(|error| *error != ErrorCode::ElectionNotNeeded)
        } else if let Outcome::Failed(error) | Outcome::Unknown(error) = outcome {
            Some(*error)
        } else {
            None
        };
        for procedure in &mut self.procedures {
            if let Waiting::Admin(awaited, line) = &procedure.waiting
                && *awaited == call
            {
                procedure.waiting = error.map_or(Waiting::Nothing, |code| {
                    Waiting::Failed(CommandError::ControllerRefused {
                        line: line.to_string(),
                        code,
                    })
                });
                // The brokers apply the change a moment after the controller.
                procedure.steps.push_front(JobStep::Sleep(Duration::from_millis(5)));
            }
        }
    }
}

impl Procedure {
    fn retry(&mut self, call: Call) {
        self.steps.push_front(JobStep::Call(call));
        self.steps.push_front(JobStep::Sleep(RETRY_DELAY));
    }
}

/// Returns the first error in the response to an admin or coordinator request.
fn first_error(response: &Response) -> Option<ErrorCode> {
    let nested: Vec<ErrorCode> = if let Response::ElectLeaders(it) = response {
        it.partitions.iter().map(|(.., error)| *error).collect()
    } else if let Response::AlterPartitionReassignments(it) = response {
        it.partitions.iter().map(|(.., error)| *error).collect()
    } else if let Response::DeleteRecords(it) = response {
        it.partitions.iter().map(|partition| partition.error).collect()
    } else if let Response::DeleteGroups(it) = response {
        it.groups.iter().map(|(_, error)| *error).collect()
    } else if let Response::OffsetDelete(it) = response {
        it.partitions.iter().map(|(.., error)| *error).chain([it.error]).collect()
    } else if let Response::LeaveGroup(it) = response {
        it.members.iter().map(|(_, error)| *error).chain([it.error]).collect()
    } else {
        Vec::new()
    };
    refused(response).or_else(|| nested.into_iter().find(|error| !error.is_ok()))
}
