//! Says why a run without faults has failed: what was seen, and the one next `step`.
//!
//! The rules in `servers` and `records` are tried in a fixed order. `project` has names from the
//! application's files.

mod project;
mod records;
mod servers;
mod step;
#[cfg(test)]
mod tests;

use std::fmt::{self, Display, Formatter};

use seedlog::collections::CompactSort as _;
use seedlog::message::Api;
use seedlog::time::Instant;
use seedlog_judge::trial::{End, Finished};

pub use self::project::Project;
pub use self::servers::{failed_login, instance_conflict, unused_dependency};
use self::step::Given;
pub use self::step::{Setting, Step};
use crate::logged_error::symptom::Symptom;
use crate::logged_error::{self, LoggedError};
use crate::secrets::{Redact, Secrets};
use crate::spec::Test;
use crate::undecided::{ReasonId, UndecidedReason};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ObstacleKind {
    /// The application needs a server that the test does not have.
    MissingServer,
    /// It does not use the address of a server that the test has.
    WrongAddress,
    /// It reached a server, and could not use it.
    Protocol,
    PortInUse,
    MissingVariable,
    MissingTable,
    MissingSchema,
    /// It reads or writes other topics than those of the test.
    Topics,
    /// It rejects or ignores the inputs.
    Input,
    /// Its outputs have no tokens.
    NoToken,
    /// Runs affect each other.
    SharedState,
    OutOfTime,
    Unknown,
}

/// Why a run without faults cannot be the basis of a test.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Obstacle {
    pub kind: ObstacleKind,
    pub seen: String,
    /// The application's own error.
    pub error: Option<String>,
    pub step: Step,
    /// The identifier of what was seen.
    pub id: ReasonId,
}

/// What is wrong with a run.
pub enum Failure {
    /// It did not settle, or had no output.
    Unfinished,
    /// It settled, and this was seen.
    Untestable(UndecidedReason),
    /// The brokers rejected a request that the application may depend on.
    Rejected(String),
    NoTokens,
    /// It differs from another run in this way.
    Differs {
        seen: String,
        shared_files: Option<String>,
    },
}

/// The result of a rule.
struct Advice {
    kind: ObstacleKind,
    step: Step,
}

impl ObstacleKind {
    const fn with(self, step: Step) -> Advice {
        Advice { kind: self, step }
    }
}

/// What the rules know.
struct Facts<'a> {
    test: &'a Test,
    run: &'a Finished,
    project: &'a Project,
    given: Given,
    error: Option<LoggedError>,
}

/// Returns the errors since some time. The lines of each instance stay together.
fn errors_since(run: &Finished, start: Instant) -> Vec<LoggedError> {
    let notes = run.log.iter().filter(|note| note.at >= start && !note.process.is_empty());
    let mut notes = Vec::from_iter(notes);
    notes.compact_sort_by_key(|note| &note.process);
    logged_error::errors(&Vec::from_iter(notes.iter().map(|note| note.message.as_str())))
}

/// Returns the number of lines in which the application rejects an input.
pub fn rejections(run: &Finished) -> usize {
    let Some(first) = run.history.inputs().first() else { return 0 };
    let notes = run.log.iter().filter(|note| note.at >= first.written);
    let symptoms = notes.filter_map(|note| LoggedError::parse(&note.message)?.symptom);
    symptoms.filter(|symptom| symptom.is_about_input()).count()
}

impl Obstacle {
    pub fn of(test: &Test, run: &Finished, failure: Failure, project: &Project) -> Obstacle {
        // An application that has started has got over its earlier errors.
        let start = run.history.inputs().first().map_or(Instant::ZERO, |first| first.written);
        let error = logged_error::main_error(&errors_since(run, start));
        let facts = Facts { test, run, project, given: Given::of(test), error };
        let error = facts.error.as_ref().map(LoggedError::quotation);
        if let Some(obstacle) = facts.failed_connection() {
            return Obstacle { error, ..obstacle };
        }
        let failure = match (failure, facts.rejected_fetch()) {
            (Failure::Unfinished, Some(seen)) => Failure::Rejected(seen),
            (failure, _) => failure,
        };
        let Advice { kind, step } = match &failure {
            Failure::Unfinished | Failure::Untestable(_) => facts.advice(),
            Failure::Rejected(_) => ObstacleKind::Protocol.with(Step::plain(
                "upgrade its Kafka client, or set a newer protocol version in it; like Kafka 4, \
                 the brokers reject the oldest versions of requests",
            )),
            Failure::NoTokens => facts.logged_problem().unwrap_or_else(|| facts.no_token()),
            Failure::Differs { shared_files, .. } => {
                facts.port_in_use().unwrap_or_else(|| facts.shared_state(shared_files.as_deref()))
            }
        };
        let UndecidedReason { id, text: seen } = match (failure, &run.end) {
            (Failure::Untestable(reason), _) => reason,
            (Failure::Rejected(seen), _) => ReasonId::RequestRejected.with(seen),
            (Failure::Differs { seen, .. }, _) => ReasonId::NotRepeatable.with(seen),
            (Failure::NoTokens, _) => ReasonId::NoToken
                .with("no table keeps the tokens of the inputs, and no record or call has them"),
            (Failure::Unfinished, End::Stalled(reason)) => reason.clone(),
            (Failure::Unfinished, End::Aborted(reason)) => {
                ReasonId::OutOfTime.with(format!("the time ran out: {reason}"))
            }
            (Failure::Unfinished, End::Settled) => {
                ReasonId::NoOutput.with("no input had an output")
            }
        };
        Obstacle { kind, seen, error, step, id }
    }

    /// Returns what was seen, with the application's error.
    pub fn summary(&self) -> String {
        match &self.error {
            Some(error) => format!("{}; it printed `{error}`", self.seen),
            None => self.seen.clone(),
        }
    }
}

impl Redact for Obstacle {
    fn hide(&mut self, secrets: &Secrets) {
        self.seen.hide(secrets);
        self.error.iter_mut().for_each(|error| error.hide(secrets));
        self.step.hide(secrets);
    }
}

impl Display for Obstacle {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{}; {}", self.summary(), self.step)
    }
}

impl Facts<'_> {
    fn symptom(&self) -> Option<Symptom> {
        self.error.as_ref()?.symptom
    }

    fn has_read(&self) -> bool {
        let mut inputs = self.run.history.inputs().iter();
        inputs.any(|trace| !trace.fetches.is_empty() || trace.submission.is_some())
    }

    /// Describes a consumer that has subscribed to an input, but whose reads the brokers reject.
    fn rejected_fetch(&self) -> Option<String> {
        let history = &self.run.history;
        let error = self.run.observations.protocol_error.as_ref()?;
        let has_fetched = history.requests.keys().any(|kind| kind.api == Api::Fetch);
        let has_subscribed = history.subscriptions.iter().any(|topic| self.test.is_input(topic));
        (has_subscribed && !has_fetched)
            .then(|| format!("the application never fetched, and {error}"))
    }

    fn logged_problem(&self) -> Option<Advice> {
        self.port_in_use()
            .or_else(|| self.missing_variable())
            .or_else(|| self.missing_table())
            .or_else(|| self.unreachable_store())
            .or_else(|| self.missing_schema())
            .or_else(|| self.rejected_input())
    }

    fn advice(&self) -> Advice {
        self.uncleared_sink()
            .or_else(|| self.output_in_input())
            .or_else(|| self.logged_problem())
            .or_else(|| self.failing_check())
            .or_else(|| self.http_input())
            .or_else(|| self.unreachable_server())
            .or_else(|| self.unread_file())
            .or_else(|| self.other_topic())
            .or_else(|| self.unused_server())
            .or_else(|| self.out_of_time())
            .or_else(|| self.ignored_input())
            .unwrap_or_else(|| self.unknown())
    }

    fn uncleared_sink(&self) -> Option<Advice> {
        let is_unstarted =
            self.run.history.events.is_empty() && matches!(self.run.end, End::Stalled(_));
        (is_unstarted && self.test.spec.check.is_some()).then(|| self.shared_state(None))
    }

    fn unread_file(&self) -> Option<Advice> {
        let history = &self.run.history;
        let has_outputs = history.inputs().iter().any(|trace| trace.has_outputs());
        let mut files = history.files.iter();
        let (path, _) =
            files.find(|(path, file)| path.starts_with("{dir}/") && file.may_be_output(path))?;
        let step = self.given.suggest("if that file is its output", "output-file", path);
        Some(ObstacleKind::NoToken.with(step.filter(|_| !has_outputs && !self.test.has_sink())?))
    }

    fn failing_check(&self) -> Option<Advice> {
        let check = self.run.history.checks.last().filter(|check| check.failure.is_some())?;
        let text = if check.may_be_broken() {
            "the check could not run, so it says nothing about the data; fix that command"
        } else {
            "the check never passed, and may not have run; for wrong data, it must exit with code 1"
        };
        (check.may_be_broken() || check.exit_code != Some(1))
            .then(|| ObstacleKind::Unknown.with(Step::plain(text)))
    }

    fn shared_state(&self, files: Option<&str>) -> Advice {
        let step = match files {
            Some(path) => Step::plain(format!(
                "it writes to {path}, which all trials share; put its state in {{dir}}"
            )),
            None => (self.given)
                .suggest("to clear what it keeps outside {dir}", "reset", "COMMAND")
                .unwrap_or_else(|| Step::plain("make the reset command clear all that it keeps")),
        };
        let has_paths = files.is_none() && !self.test.spec.http.is_empty();
        let routes = Step::plain("if a path has an ID, write that as * in [[test.route]]");
        ObstacleKind::SharedState.with(step.otherwise(has_paths.then_some(routes)))
    }

    fn out_of_time(&self) -> Option<Advice> {
        let step =
            self.given.suggest("for a shorter run", "count", "20").filter(|_| self.has_read());
        let step = step.or_else(|| self.given.suggest("to wait longer", "budget", "1h"));
        let step = step.unwrap_or_else(|| Step::plain("raise the budget"));
        matches!(self.run.end, End::Aborted(_)).then(|| ObstacleKind::OutOfTime.with(step))
    }

    fn unknown(&self) -> Advice {
        let is_simulated = self.test.spec.clock.is_some_and(|clock| clock.is_simulated());
        ObstacleKind::Unknown.with(Step::plain(match self.error {
            Some(_) => "fix that error; the log has the application's output",
            None if is_simulated => "the cause is unknown; compare with a run on the real clock",
            None => "the cause is unknown; look for it in the application's output",
        }))
    }
}
