//! Carries out and retries the steps that are requests, statements or commands.

use std::collections::VecDeque;
use std::time::{Duration, Instant as RealInstant};

use seedlog::time::Instant;
use seedlog_proxy::http1::find;
use seedlog_stores::{QueryError, ResultSet, ValueKind};
use serde_json::Value;

use super::balancer::Balancer;
use super::http::{Outcome, Request, encode};
use super::{Connector, Server};
use crate::cluster::Cluster;
use crate::dependency::TrialStores;
use crate::history::{History, Observation, StepEvent, StepResult, Submission};
use crate::inputs::{Captures, InputError, Inputs, StepId, entity_number};
use crate::process::{COMMAND_TIMEOUT, Group, Script, describe};
use crate::spec::{EntityStep, StepAction};

/// No further step begins while so many requests and commands run. Its copies begin together.
const MAX_RUNNING: usize = 4;
/// The longest time for which statements keep the cluster waiting.
const MAX_BLOCKING_TIME: Duration = Duration::from_millis(50);
const MIN_BACKOFF: Duration = Duration::from_millis(200);
const MAX_BACKOFF: Duration = Duration::from_secs(30);
/// So many attempts outlast the longest fault.
const ATTEMPTS_WITH_FAULTS: u32 = 60;
const ATTEMPTS_WITHOUT_FAULTS: u32 = 4;

#[derive(Debug)]
pub struct Task {
    pub id: StepId,
    pub captures: Captures,
}

pub struct StepDone {
    pub entity: usize,
    /// The values that it has captured, or why its entity cannot rely on it.
    pub result: Result<Captures, StepEvent>,
}

pub struct StepContext<'s> {
    pub cluster: &'s dyn Cluster,
    pub stores: &'s mut TrialStores,
    pub history: &'s mut History,
    pub servers: &'s [Server],
    pub named_servers: &'s [Server],
}

impl<'s> StepContext<'s> {
    fn servers_of(&self, step: &EntityStep) -> Vec<&'s Server> {
        let Some(process) = &step.process else { return self.servers.iter().collect() };
        self.named_servers.iter().filter(|server| server.instance.process() == process).collect()
    }
}

struct Attempt {
    task: Task,
    number: u32,
    due: Instant,
}

enum Work<'a> {
    Request(Request),
    Command { group: Box<Group<'a>>, deadline: Instant },
}

/// How an attempt has ended.
enum Ending {
    /// The document has what `capture` can name. A rejection also completes a step.
    Completed {
        submission: Submission,
        document: Value,
        headers: Vec<seedlog_proxy::Header>,
    },
    /// It has had no effect, so it can always be repeated.
    NotSent(String),
    /// It may have had its effect or not.
    Failed(String),
    Impossible(String),
}

pub struct StepRunner<'a> {
    script: Script<'a>,
    inputs: &'a Inputs,
    connector: Option<Connector>,
    balancer: Balancer,
    max_attempts: u32,
    queued: VecDeque<Attempt>,
    delayed: Vec<Attempt>,
    running: Vec<Running<'a>>,
    requests: usize,
    pub finished: Vec<StepDone>,
    /// Whether a statement has run since this was last cleared.
    pub has_written: bool,
}

struct Running<'a> {
    attempt: Attempt,
    work: Work<'a>,
}

fn document_of(bytes: &[u8]) -> Value {
    serde_json::from_slice(bytes).unwrap_or_else(|_| String::from_utf8_lossy(bytes).trim().into())
}

/// Returns whether a number keeps its value, as an integer or with the 15 digits of a float.
fn is_exact_in_json(number: &[u8]) -> bool {
    !document_of(number).is_f64()
        || number.iter().filter(|byte| byte.is_ascii_digit()).count() <= 15
}

fn first_row(result: &ResultSet) -> Value {
    let cells = result.columns.iter().zip(result.rows.first().into_iter().flatten());
    cells
        .filter_map(|(column, value)| {
            let value = value.as_ref()?;
            let value = if column.kind == ValueKind::Number && is_exact_in_json(value) {
                document_of(value)
            } else {
                String::from_utf8_lossy(value).into()
            };
            Some((column.name.clone(), value))
        })
        .collect()
}

/// Returns a field such as `order.id`, `items[0].id` or `headers.location`.
fn field(path: &str, document: &Value, headers: &[seedlog_proxy::Header]) -> Option<Value> {
    if let Some(value) =
        path.strip_prefix("headers.").and_then(|name| find(headers, &name.to_lowercase()))
    {
        return Some(String::from_utf8_lossy(value).into());
    }
    let mut names =
        path.trim_start_matches('$').split(['.', '[', ']']).filter(|name| !name.is_empty());
    let value = names.try_fold(document, |parent, name| {
        parent.get(name).or_else(|| parent.get(name.parse::<usize>().ok()?))
    })?;
    (!value.is_null()).then(|| value.clone())
}

fn succeeded(at: Instant, document: Value) -> Ending {
    Ending::Completed {
        submission: Submission::Accepted { at, by: None },
        document,
        headers: Vec::new(),
    }
}

impl Running<'_> {
    fn poll(&mut self, context: &mut StepContext<'_>) -> Option<Ending> {
        let now = context.cluster.now();
        Some(match &mut self.work {
            Work::Request(request) => match request.poll(now)? {
                Outcome::NotConnected => Ending::NotSent("could not connect".into()),
                Outcome::Failed(reason) => Ending::Failed(reason),
                Outcome::Responded { response, .. }
                    if matches!(response.status, 408 | 425 | 429 | 500..) =>
                {
                    Ending::Failed(response.describe())
                }
                Outcome::Responded { at, response } => Ending::Completed {
                    submission: response.submission(
                        context.history,
                        self.attempt.task.id.input,
                        context.cluster.time_of(at),
                        request.to.clone(),
                    ),
                    document: document_of(&response.body),
                    headers: response.headers,
                },
            },
            Work::Command { group, deadline } => match group.output() {
                Some((status, stdout)) if status.success() => succeeded(now, document_of(&stdout)),
                Some((status, _)) => Ending::Failed(describe(status) + &group.log.error_suffix()),
                None if now < *deadline => return None,
                None => Ending::Failed("did not end within 30 s".into()),
            },
        })
    }
}

impl<'a> StepRunner<'a> {
    pub fn new(
        script: Script<'a>,
        inputs: &'a Inputs,
        connector: Option<Connector>,
        has_faults: bool,
    ) -> StepRunner<'a> {
        StepRunner {
            script,
            inputs,
            connector,
            balancer: Balancer::default(),
            max_attempts: if has_faults { ATTEMPTS_WITH_FAULTS } else { ATTEMPTS_WITHOUT_FAULTS },
            queued: VecDeque::new(),
            delayed: Vec::new(),
            running: Vec::new(),
            requests: 0,
            finished: Vec::new(),
            has_written: false,
        }
    }

    pub fn add(&mut self, task: Task) {
        self.queued.push_back(Attempt { task, number: 1, due: Instant::ZERO });
    }

    pub fn is_done(&self) -> bool {
        self.queued.is_empty() && self.delayed.is_empty() && self.running.is_empty()
    }

    /// Returns when `poll` is due at the latest.
    pub fn deadline(&self) -> Option<Instant> {
        let running = self.running.iter().map(|running| match &running.work {
            Work::Request(request) => request.deadline,
            Work::Command { deadline, .. } => *deadline,
        });
        running.chain(self.delayed.iter().map(|attempt| attempt.due)).min()
    }

    fn step(&self, id: StepId) -> &'a EntityStep {
        &self.script.test.sequences[id.sequence].steps[id.step]
    }

    fn request(
        &mut self,
        task: &Task,
        method: &str,
        context: &StepContext<'_>,
    ) -> Result<Work<'a>, InputError> {
        let Task { id, captures } = task;
        self.requests += 1;
        let servers = context.servers_of(self.step(*id));
        let server = servers[self.requests % servers.len()];
        let input = self.inputs.get_with(id.input.unwrap_or(id.entity), captures)?;
        let bytes = encode(
            method,
            self.inputs.step_text(*id, captures)?,
            self.inputs.step_format(*id),
            &input,
            server.address,
        );
        Ok(Work::Request(Request::start(
            server,
            self.connector.clone(),
            bytes,
            &self.script.parameters.clock,
            context.cluster.now(),
        )))
    }

    fn command(&self, task: &Task, command: &'a str, now: Instant) -> Result<Work<'a>, InputError> {
        let mut parameters = self.script.parameters.clone();
        parameters.dependencies.extend(self.inputs.step_variables(task.id, &task.captures));
        Ok(Work::Command {
            group: Box::new(Script { command, parameters, ..self.script }.start()?),
            deadline: now + COMMAND_TIMEOUT,
        })
    }

    fn execute(&mut self, task: &Task, store: usize, context: &mut StepContext<'_>) -> Ending {
        let sql = match self.inputs.step_text(task.id, &task.captures) {
            Ok(sql) => sql,
            Err(error) => return Ending::Impossible(error.to_string()),
        };
        self.has_written = true;
        let session = context.stores.sessions.get_mut(&store).expect("a step names a SQL database");
        match session.execute(&String::from_utf8_lossy(&sql)) {
            Ok(result) => succeeded(context.cluster.now(), first_row(&result)),
            Err(QueryError::Unavailable) => Ending::NotSent("found its rows locked".into()),
            Err(error) => Ending::Impossible(error.to_string()),
        }
    }

    fn start(&mut self, attempt: Attempt, context: &mut StepContext<'_>) {
        let work = match &self.step(attempt.task.id).action {
            StepAction::Request { method, .. } => self.request(&attempt.task, method, context),
            StepAction::Command(command) => {
                self.command(&attempt.task, command, context.cluster.now())
            }
            StepAction::Sql { store, .. } => {
                let ending = self.execute(&attempt.task, *store, context);
                return self.finish(attempt, ending, context);
            }
            StepAction::Record | StepAction::Wait(_) => unreachable!("the trial does these itself"),
        };
        match work {
            Ok(work) => self.running.push(Running { attempt, work }),
            Err(error) => self.finish(attempt, Ending::Impossible(error.to_string()), context),
        }
    }

    fn finish(&mut self, attempt: Attempt, ending: Ending, context: &mut StepContext<'_>) {
        let id = attempt.task.id;
        let step = self.step(id);
        let at = context.cluster.time_of(self.script.parameters.clock.now());
        let history = &mut *context.history;
        let event = |result, text: &str| StepEvent {
            at,
            entity: id.entity,
            result,
            text: format!("{} for entity {} {text}", step.origin, entity_number(id.entity)),
        };
        let may_repeat = attempt.number < self.max_attempts
            && (step.retries || matches!(ending, Ending::NotSent(_)));
        let final_submission;
        let result = match ending {
            Ending::NotSent(reason) | Ending::Failed(reason) if may_repeat => {
                history
                    .observed
                    .steps
                    .events
                    .push(event(StepResult::Retried, &format!("{reason}, and was repeated")));
                let backoff =
                    MAX_BACKOFF.min(MIN_BACKOFF * 2_u32.saturating_pow(attempt.number - 1));
                return self.delayed.push(Attempt {
                    number: attempt.number + 1,
                    due: at + backoff,
                    ..attempt
                });
            }
            Ending::NotSent(reason) | Ending::Failed(reason) => {
                final_submission = Submission::Failed(reason.clone());
                Err(event(StepResult::Failed, &reason))
            }
            Ending::Impossible(reason) => {
                final_submission = Submission::Failed(format!("failed: {reason}"));
                Err(StepEvent {
                    text: format!("{}: {} failed: {reason}", step.place, step.label),
                    ..event(StepResult::Impossible, "")
                })
            }
            Ending::Completed { submission, document, headers } => {
                if id.input.is_none() {
                    history.observed.steps.events.push(event(StepResult::Done, "succeeded"));
                }
                let rejection = submission.failure().map(str::to_owned);
                final_submission = submission;
                let values = step.capture.iter().map(|(name, path)| {
                    let value = field(path, &document, &headers).filter(|_| rejection.is_none());
                    let missing = || {
                        event(
                            StepResult::Failed,
                            &rejection
                                .clone()
                                .unwrap_or(format!("returned no {path:?} to capture")),
                        )
                    };
                    Ok((name.clone(), value.ok_or_else(missing)?))
                });
                values.collect()
            }
        };
        if let Some(input) = id.input {
            history.observe(Observation::Submission { input, submission: final_submission });
        }
        history.observed.active = context.cluster.now();
        self.finished.push(StepDone { entity: id.entity, result });
    }

    fn can_start(&self, attempt: &Attempt, context: &StepContext<'_>) -> bool {
        let id = attempt.task.id;
        let servers = context.servers_of(self.step(id));
        let has_room = self.running.len() < MAX_RUNNING || (id.copy > 0 && attempt.number == 1);
        matches!(self.step(id).action, StepAction::Sql { .. })
            || (has_room && !(servers.is_empty() && self.script.test.transport.needs_server()))
    }

    pub fn poll(&mut self, context: &mut StepContext<'_>) {
        if self.script.test.spec.step.iter().any(|step| step.script().is_some()) {
            self.balancer.update(context.servers, &mut self.script.parameters);
        }
        for mut running in std::mem::take(&mut self.running) {
            match running.poll(context) {
                Some(ending) => self.finish(running.attempt, ending, context),
                None => self.running.push(running),
            }
        }
        let now = context.cluster.now();
        self.queued.extend(self.delayed.extract_if(.., |attempt| attempt.due <= now));
        let started = RealInstant::now();
        while started.elapsed() < MAX_BLOCKING_TIME
            && self.queued.front().is_some_and(|next| self.can_start(next, context))
            && let Some(attempt) = self.queued.pop_front()
        {
            self.start(attempt, context);
        }
    }
}
