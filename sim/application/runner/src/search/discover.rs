//! Starts the application up to three times to discover its topics.

use std::sync::Mutex;

use super::{Console, SearchError, advice, fallback, scheduler, topic_names};
use crate::clock::ClockKind;
use crate::conclusion::Undecided;
use crate::discovery::{FirstRun, Given, MAX_STARTS, Plan, TopicChoice};
use crate::inputs::Inputs;
use crate::obstacle::{Failure, Obstacle};
use crate::spec::{Framing, Test};
use crate::trial::{Context, Finished, run_for_discovery};

/// One start of the application.
struct Start {
    plan: Plan,
    inputs: Inputs,
    trial: Finished,
    run: FirstRun,
}

pub struct Discovered {
    /// The test with the chosen topics.
    pub test: Test,
    pub choice: TopicChoice,
    pub run: FirstRun,
    pub starts: usize,
    pub trial: Finished,
    pub inputs: Inputs,
}

impl Discovered {
    /// Says why the inputs had no outputs.
    pub fn obstacle(&self) -> Obstacle {
        let mut obstacle = advice::obstacle(&self.test, &self.trial, Failure::Unfinished);
        self.choice.explain(&self.run, &mut obstacle);
        obstacle
    }

    pub fn failure(&self) -> Undecided {
        advice::undecided(&self.obstacle(), &self.trial)
    }
}

fn given(test: &Test) -> Given {
    Given {
        inputs: (!test.spec.lacks_inputs()).then(|| test.spec.input.clone()),
        outputs: test.spec.output.clone(),
        preloaded: test.filled_topics().map(ToString::to_string).collect(),
        ignored: test.spec.ignore_topic.clone(),
        has_check: test.has_sink(),
    }
}

/// Returns inputs in the other framing, or else inputs that close windows.
fn other_form(inputs: &Inputs, is_rejected: bool) -> Inputs {
    match inputs.guessed_framing().filter(|_| is_rejected) {
        Some(Framing::Plain) => inputs.with_framing(Framing::Registry),
        Some(Framing::Registry) => inputs.with_framing(Framing::Plain),
        None => inputs.fixed(),
    }
}

struct Runner<'a> {
    context: &'a Context<'a>,
    console: &'a Console<'a>,
    clock: ClockKind,
    /// Whether the application starts only without the probes.
    needs_plain_start: bool,
    starts: usize,
}

impl Runner<'_> {
    fn may_start(&self) -> bool {
        self.starts < MAX_STARTS && !(self.console.is_interrupted)()
    }

    /// A JVM that was linked without the module `java.instrument` exits if it gets an agent.
    fn may_lack_agent_support(&self, trial: &Finished) -> bool {
        let has_agent = self.context.probes.is_some_and(|probes| !probes.jvm_packages.is_empty());
        let has_not_started =
            trial.observations.lines.is_empty() && trial.history.clients.is_empty();
        let mentions_agent = trial.log.iter().any(|note| note.message.contains("instrument"));
        has_agent && has_not_started && mentions_agent && !self.needs_plain_start
    }

    fn start(
        &mut self,
        plan: Plan,
        change: impl Fn(&Inputs) -> Inputs,
    ) -> Result<Start, SearchError> {
        let given = self.context.test;
        let mut test = given.clone();
        for topic in plan.declared.iter().map(String::as_str).chain(given.spec.formatted_topics()) {
            // A file that lists its topics in one line cannot get more. The final test says that.
            let _ = test.declare_topic(topic);
        }
        let mut test = test.with_topics(plan.inputs.clone(), given.spec.output.clone())?;
        test.processes.iter_mut().for_each(|process| process.instances = Some(1));
        let mut inputs = change(&crate::inputs::build(&test, self.context.workspace)?);
        inputs.keeps_ids_short = true;
        test.secrets.extend(inputs.secrets());
        let mut result = self.run(&test, &inputs);
        let is_supported =
            result.as_ref().is_ok_and(|trial| trial.observations.clock.unsupported.is_none());
        let is_fatal = result.as_ref().is_err_and(SearchError::is_fatal);
        if !is_supported && !is_fatal && self.clock.is_simulated() && self.may_start() {
            self.clock = ClockKind::Real;
            result = self.run(&test, &inputs);
        }
        let mut trial = result?;
        if self.may_lack_agent_support(&trial) {
            self.needs_plain_start = true;
            let plain = self.run(&test, &inputs)?;
            self.starts -= 1;
            self.needs_plain_start = !plain.history.clients.is_empty();
            if self.needs_plain_start {
                trial = plain;
            }
        }
        let run = FirstRun::with_outputs(&trial, &test.outputs);
        Ok(Start { plan, inputs, trial, run })
    }

    fn run(&mut self, test: &Test, inputs: &Inputs) -> Result<Finished, SearchError> {
        let context = Context {
            test,
            inputs,
            clock: self.clock,
            probes: self.context.probes.filter(|_| !self.needs_plain_start),
            records: false,
            first_write: &Mutex::new(None),
            ..*self.context
        };
        let trial = |_: usize, is_aborted: &dyn Fn() -> bool| {
            run_for_discovery(&context, is_aborted)
                .map_err(|fatal| super::normal::search_error(&context, fatal))
        };
        let activity = if test.sends_one_of_each {
            "waiting for the effects of the inputs"
        } else {
            "discovering the topics of the application"
        };
        let finished = scheduler::run_one(self.console, activity, &trial)?;
        self.starts += 1;
        Ok(finished)
    }

    /// Tries inputs in another form or order, if the application has read some without a result.
    fn vary_inputs(&mut self, first: Start) -> Result<Start, SearchError> {
        let Start { plan, inputs, trial, run } = &first;
        if run.has_outputs() || run.inputs.read == 0 || !self.may_start() {
            return Ok(first);
        }
        let is_rejected =
            run.exit.is_some() || run.inputs.diverted > 0 || advice::rejections(trial) > 0;
        let test = self.context.test;
        let may_help = if is_rejected {
            inputs.guessed_framing().is_some() || run.flows.len() > 1
        } else {
            !inputs.is_fixed && !test.has_sink() && !test.sends_one_of_each
        };
        if !may_help || run.attempts.iter().any(|attempt| attempt.is_obstacle()) {
            return Ok(first);
        }
        let mut second =
            self.start(plan.reversed(run), |inputs| other_form(inputs, is_rejected))?;
        second.run.add_created(run);
        Ok(if second.run.has_outputs() { second } else { first })
    }
}

pub fn discover(context: &Context<'_>, console: &Console<'_>) -> Result<Discovered, SearchError> {
    let test = context.test;
    let given = given(test);
    let can_skip = context.clock.is_simulated() && fallback::check_system(test).is_ok();
    let clock = if can_skip { ClockKind::Simulated } else { ClockKind::Real };
    let mut runner = Runner { context, console, clock, needs_plain_start: false, starts: 0 };
    let mut last = runner.start(Plan::first(&given), Inputs::clone)?;
    while runner.may_start()
        && let Some(plan) =
            last.plan.next(&given, &last.run, || topic_names::guess(test, &last.run))
    {
        tracing::debug!(?plan, "discovery needs another start");
        let mut next = runner.start(plan, Inputs::clone)?;
        next.run.add_created(&last.run);
        last = next;
    }
    let Start { plan, inputs, trial, run } = runner.vary_inputs(last)?;
    let choice = TopicChoice::new(&given, &plan, &run);
    let mut test = test.clone();
    test.spec.plain_start |= runner.needs_plain_start;
    choice.declared.iter().try_for_each(|topic| test.declare_topic(topic))?;
    if choice.is_usable {
        // With the wrong framing, the inputs may go to a dead-letter topic.
        test.spec.framing =
            test.spec.framing.or(inputs.guessed_framing().filter(|_| run.has_outputs()));
    } else {
        context.test.spec.formatted_topics().try_for_each(|topic| test.declare_topic(topic))?;
    }
    let mut test = test.with_topics(choice.inputs.clone(), choice.outputs.clone())?;
    let ignored = choice.ignored.iter().filter(|topic| !given.ignored.contains(topic));
    test.spec.ignore_topic.extend(ignored.cloned());
    test.secrets.extend(inputs.secrets());
    Ok(Discovered { test, choice, run, starts: runner.starts, trial, inputs })
}
