//! Executes commands, and evaluates conditions.

use seedlog::config::suggestion;
use seedlog::error::ErrorCode;
use seedlog::message::Api;
use seedlog_cluster::cluster::as_configured;
use seedlog_cluster::scenario::script::action::{action, has_unknown_verb};
use seedlog_cluster::scenario::script::condition::condition;
use seedlog_cluster::scenario::script::lex::{Token, tokens};
use seedlog_cluster::scenario::script::{Action, Condition, Number};
use seedlog_run::delivery::counted;

use super::error::CommandError;
use super::exchange::Gate;
use super::{Output, Session};
use crate::rule::{self, Command, Job, ParseError, Rule, RuleEffect};
use crate::traffic::checkers;

/// The maximum number of rules in the life of a cluster.
const MAX_RULES: usize = 10_000;
/// The prefix that turns `held(NAME)` into `fired(NAME)` for the parser of the scenario language.
const FIRED: &str = "fired:";

/// Replaces each `client(ID)` in a line with the name that `process_of` returns. An ID can have
/// characters that no token has, so this comes before the line is split into tokens.
fn replace_clients(
    line: &str,
    mut process_of: impl FnMut(&str) -> Result<String, CommandError>,
) -> Result<String, CommandError> {
    let mut replaced = String::new();
    let mut rest = line;
    while let Some((before, after)) = rest.split_once('(') {
        let function = tokens(before).ok().and_then(|mut all| all.pop());
        if function == Some(Token::Word("client".into()))
            && let Some(kept) = before.strip_suffix("client")
        {
            let (id, tail) = after.split_once(')').ok_or(CommandError::UnclosedClient)?;
            let process = process_of(id.trim().trim_matches('"'))?;
            replaced.extend([kept, process.as_str()]);
            rest = tail;
        } else {
            replaced.extend([before, "("]);
            rest = after;
        }
    }
    Ok(replaced + rest)
}

/// Replaces each `fired(NAME)` in a line with `held(fired:NAME)`.
fn replace_fired(line: &str) -> Result<String, CommandError> {
    let mut tokens = tokens(line).map_err(CommandError::Script)?;
    for at in 0..tokens.len() {
        if let [Token::Word(function), Token::Sign("("), rest @ ..] = &mut tokens[at..]
            && function.as_str() == "fired"
        {
            *function = "held".into();
            if let Some(Token::Word(name)) = rest.first_mut() {
                name.insert_str(0, FIRED);
            }
        }
    }
    let words = tokens.iter().map(|token| match token {
        Token::Word(word) => word.as_str(),
        Token::Sign(sign) => *sign,
    });
    Ok(words.collect::<Vec<&str>>().join(" "))
}

impl Session {
    pub(super) fn command(&mut self, id: u32, command: Result<Command, ParseError>) {
        let result = command.map_err(CommandError::Parse).and_then(|command| match command {
            Command::Reject(name, error) => self.reject_held(&name, error).map(Some),
            Command::Rule(rule) => self.add_rule(id, *rule),
            Command::Remove(name) => self.remove(&name, Gate::Open).map(Some),
            Command::Action(line) => self.act(id, line),
        });
        // A command without a result yet has become a procedure, which reports it.
        let result = result.map_err(String::from);
        self.outputs.extend(result.transpose().map(|result| Output::Done { id, result }));
    }

    fn add_rule(&mut self, id: u32, mut rule: Rule) -> Result<Option<String>, CommandError> {
        if self.rules.len() == MAX_RULES {
            return Err(CommandError::TooManyRules { max: MAX_RULES });
        }
        if let RuleEffect::Do(Job::Action(line)) = &rule.effect {
            self.parse_action(line)?;
        }
        let number = self.rules.len();
        if rule.name.is_empty() {
            rule.name = format!("rule-{}", number + 1);
        }
        let (Some(filter), name) = (&rule.filter, &rule.name) else {
            let RuleEffect::Do(job) = rule.effect.clone() else { return Ok(None) };
            rule.triggered = 1;
            rule.first = Some((self.run.world.now(), "once".into()));
            self.run.note_fault(&format!("an operator injects {}", rule.text));
            self.rules.push(rule);
            self.begin(&job, Some(number), Some(id), None);
            return Ok(None);
        };
        let apis: Vec<String> = filter.apis.iter().map(|api| format!("{} ", api.name())).collect();
        let side = if filter.is_response { "response" } else { "request" };
        let result = format!("{name} waits for a matching {}{side}", apis.join("or "));
        self.rules.push(rule);
        Ok(Some(result))
    }

    fn has_rule(&self, name: &str) -> bool {
        self.rules.iter().any(|rule| rule.name == name)
    }

    fn unknown_rule(&self, name: &str) -> CommandError {
        let rules = self.rules.iter().map(|rule| &rule.name);
        let known: Vec<&str> = rules.chain(&self.holds).map(String::as_str).collect();
        match known.is_empty() {
            true => CommandError::NoRules { name: name.to_string() },
            false => {
                CommandError::UnknownRule { name: name.to_string(), hint: suggestion(name, &known) }
            }
        }
    }

    /// Ends the rules with this name, and the faults that they have begun. Their held messages get
    /// `gate`.
    fn remove(&mut self, name: &str, gate: Gate) -> Result<String, CommandError> {
        if !self.has_rule(name) {
            return Err(self.unknown_rule(name));
        }
        self.rules
            .iter_mut()
            .filter(|rule| rule.name == name)
            .for_each(|rule| rule.is_removed = true);
        let verb = if gate == Gate::Open { "released" } else { "dropped" };
        Ok(match self.release(name, u64::MAX, gate) {
            0 => format!("{name} has ended"),
            count => format!("{name} has ended; {verb} {}", counted(count, "message")),
        })
    }

    /// Ends the rules with this name, and responds to the requests that they hold with an error.
    fn reject_held(&mut self, name: &str, error: ErrorCode) -> Result<String, CommandError> {
        let mut filters = self
            .rules
            .iter()
            .filter(|rule| rule.name == name)
            .filter_map(|rule| rule.filter.as_ref());
        if filters.any(|filter| {
            let fits = |api: &Api| rule::can_reject(*api, error);
            filter.is_response || filter.apis.is_empty() || !filter.apis.iter().all(fits)
        }) {
            return Err(CommandError::CannotReject { name: name.to_string(), code: error });
        }
        let mut connections = std::mem::take(&mut self.connections);
        for (conn, connection) in &mut connections {
            let Some((client, _)) = &connection.client else { continue };
            for exchange in &mut connection.exchanges {
                if let (Gate::Held(rule), Some(request)) = (exchange.gate, &exchange.request)
                    && self.rules[rule].name == name
                    && let Some(filter) = &self.rules[rule].filter
                    && let Some(subject) =
                        filter.select(client, request, None, checkers(&self.run).image())
                {
                    exchange.subject = subject;
                    if self.reject(exchange, error) == Gate::Closing {
                        exchange.gate = Gate::Closing;
                        self.wakeups.insert((self.run.world.now(), *conn));
                    }
                }
            }
        }
        self.connections = connections;
        self.remove(name, Gate::Open)
    }

    /// Returns how often the rules with this name have taken effect.
    #[must_use]
    pub fn times_fired(&self, name: &str) -> u64 {
        self.rules.iter().filter(|rule| rule.name == name).map(|rule| rule.fired).sum()
    }

    /// Parses an action of the scenario language, in which `client(ID)` is a process.
    pub(super) fn parse_action(&mut self, line: &str) -> Result<Action, CommandError> {
        let line = replace_clients(line, |id| {
            let (_, process) = self.client(id);
            Ok(self.run.world.name(process).to_string())
        })?;
        action(&self.run.cluster.names(), &line).map_err(|error| match has_unknown_verb(&line) {
            true => CommandError::UnknownVerb { reason: error },
            false => CommandError::Script(error),
        })
    }

    fn act(&mut self, id: u32, line: String) -> Result<Option<String>, CommandError> {
        let action = self.parse_action(&line)?;
        if let Some(result) = self.act_on_rule(&action) {
            return result.map(Some);
        }
        self.begin(&Job::Action(line), None, Some(id), None);
        Ok(None)
    }

    /// Executes `release` or `drop` unless it names a hold of the scenario language.
    pub(super) fn act_on_rule(&mut self, action: &Action) -> Option<Result<String, CommandError>> {
        let (Action::Release(name, _) | Action::Drop(name)) = action else { return None };
        let mut steps = self.run.scenario.steps.iter().flat_map(|step| &step.act);
        let is_scripted =
            steps.any(|act| matches!(&act.what, Action::Hold(hold) if hold.name == *name));
        if !self.has_rule(name) && (self.holds.contains(name) || is_scripted) {
            return None;
        }
        if let (Action::Release(_, max @ 1..), true) = (action, self.has_rule(name)) {
            let count = self.release(name, *max, Gate::Open);
            return Some(Ok(format!("released {}", counted(count, "message"))));
        }
        let gate = if let Action::Drop(_) = action { Gate::Dropped } else { Gate::Open };
        Some(self.remove(name, gate))
    }

    /// Executes an action of the scenario language.
    pub(super) fn perform(&mut self, action: &Action) -> Result<(), CommandError> {
        let now = self.run.evaluator();
        if let Action::Send(_, topic, partition, _) = action {
            let count = now.view.partitions_of(topic).len();
            if usize::try_from(partition.unwrap_or(0)).is_ok_and(|index| index >= count) {
                return Err(CommandError::NoSuchPartition);
            }
        } else if let Action::Reconfigure(_, set, settings) = action {
            for process in now.members(set).unwrap_or_default() {
                let mut scenario =
                    as_configured(&self.run.scenario, self.run.world.config(process));
                scenario
                    .reconfigure(self.run.cluster.who(process).role, settings)
                    .map_err(CommandError::Script)?;
            }
        } else if let Action::Hold(hold) = action {
            self.holds.insert(hold.name.clone());
        }
        let is_done = self.run.perform(action);
        self.run.settle();
        if is_done { Ok(()) } else { Err(CommandError::NoProcess) }
    }

    /// Parses a condition of the scenario language, which can also use `client(ID)`, and `held` and
    /// `fired` with the name of a rule.
    pub(crate) fn parse_condition(&self, line: &str) -> Result<Condition, CommandError> {
        if line.len() > 4_096 {
            return Err(CommandError::ConditionTooLong);
        }
        let line = replace_clients(line, |id| match self.clients.known.get(id) {
            Some(client) => Ok(self.run.world.name(client.process).to_string()),
            None => Err(CommandError::UnknownClient { id: id.to_string() }),
        })?;
        let mut parsed = condition(&self.run.cluster.names(), &replace_fired(&line)?)
            .map_err(CommandError::Script)?;
        let mut unknown = None;
        for_each_number(&mut parsed, &mut |number| {
            let Number::Held(name) = number else { return };
            let rule = name.strip_prefix(FIRED).unwrap_or(name);
            if !self.has_rule(rule)
                && !self.holds.contains(name)
                && self.run.scenario.steps.is_empty()
            {
                unknown = Some(self.unknown_rule(rule));
            }
        });
        unknown.map_or(Ok(parsed), Err)
    }

    /// Returns whether a condition is true now.
    #[must_use]
    pub fn is_true(&self, condition: &Condition) -> bool {
        let mut condition = condition.clone();
        for_each_number(&mut condition, &mut |number| {
            let Number::Held(name) = number else { return };
            let count = match name.strip_prefix(FIRED) {
                Some(name) => self.times_fired(name),
                None if self.has_rule(name) => u64::try_from(self.held(name)).unwrap_or(0),
                None => return,
            };
            *number = Number::Literal(i64::try_from(count).unwrap_or(i64::MAX));
        });
        self.run.evaluator().holds(&condition)
    }
}

/// Calls `visit` with each number that a condition compares.
fn for_each_number(condition: &mut Condition, visit: &mut dyn FnMut(&mut Number)) {
    match condition {
        Condition::Not(inner) => for_each_number(inner, visit),
        Condition::Any(all) => all.iter_mut().for_each(|inner| for_each_number(inner, visit)),
        Condition::Compare(left, _, right) => {
            for mut number in [left, right] {
                while let Number::Plus(inner, _) = number {
                    number = inner;
                }
                visit(number);
            }
        }
        Condition::Node(..)
        | Condition::Set(..)
        | Condition::Fact(_)
        | Condition::Transaction(..) => {}
    }
}
