//! Decides from each run what the next one needs.

mod gaps;
mod write;

use std::collections::{BTreeSet, VecDeque};

use seedlog_runner::{DiscoveredRole, Discovery, Effects, FirstRun, FirstRunError, Question};

pub use self::gaps::{Gap, TypedInput};
use crate::feed::{Feed, OPTION};
use crate::hints::migrations::Script;
use crate::input::{Candidate, Catalog};
use crate::log::Log;
use crate::recorded::{MockResponse, ORIGIN};
use crate::setup::{Context, Response, Setup};
use crate::text::{distinct, has_word};

/// Bounds the time for an application that accepts no input.
const MAX_RUNS: usize = 16;
/// The runs without a hint after which a topic or a route is given up.
const MAX_FAILURES: usize = 4;
/// The same if another one works, or may work.
const MAX_FAILURES_OF_ALTERNATIVE: usize = 2;

const MAX_UNSET: usize = 30;

pub struct Planner<'a> {
    context: Context<'a>,
    catalog: Catalog<'a>,
    setup: Setup<'a>,
    /// The input for topics that are not yet known.
    unnamed: Feed,
    /// The topics, or one route.
    feeds: Vec<Feed>,
    /// What is tried if the feeds have no outputs.
    routes: VecDeque<Feed>,
    abandoned: Vec<Feed>,
    /// What the topics' inputs have caused, which says more than a route that was guessed later.
    topic_effects: Option<Effects>,
    /// The topics that must exist.
    declared: BTreeSet<String>,
    /// The doubts of the run that has named the topics.
    questions: Vec<Question>,
    /// The last run, unless an earlier one had more outputs.
    result: Discovery,
    /// What has kept a run after the first from starting.
    last_error: Option<FirstRunError>,
    /// Whether the last run has listened for requests, and lacked only a valid input.
    accepts_requests: bool,
    skipped: Vec<Gap>,
    runs: usize,
    /// The number of the run after which it gives up.
    last_run: usize,
}

impl<'a> Planner<'a> {
    pub fn new(context: Context<'a>) -> Planner<'a> {
        let Context { options, repository, spring, .. } = context;
        let mut planner = Planner {
            context,
            catalog: Catalog::read(repository, spring),
            setup: Setup::new(context),
            unnamed: Feed::new("", &[]),
            feeds: Vec::new(),
            routes: VecDeque::new(),
            abandoned: Vec::new(),
            topic_effects: None,
            declared: BTreeSet::new(),
            questions: Vec::new(),
            result: Discovery::default(),
            last_error: None,
            accepts_requests: false,
            skipped: Vec::new(),
            runs: 0,
            last_run: MAX_RUNS,
        };
        planner.unnamed = planner.topic_feed("");
        planner.feeds = options.input.iter().map(|topic| planner.topic_feed(topic)).collect();
        if options.input.is_empty() {
            let given = options.input_http.as_deref();
            let guesses = planner.catalog.for_routes(given);
            let routes = context.recorded.add_to_routes(guesses, given.is_none()).into_iter();
            planner.routes = routes.map(|all| planner.feed(&all[0].subject.clone(), all)).collect();
        }
        if options.input_http.is_some() {
            planner.feeds.extend(planner.routes.pop_front());
        }
        planner
    }

    fn feed(&self, origin: &str, mut candidates: Vec<Candidate>) -> Feed {
        let options = self.context.options;
        if let Some(value) = &options.value {
            candidates.truncate(1);
            candidates[0].origin = OPTION.into();
            candidates[0].templates = vec![value.clone()];
        }
        for candidate in &mut candidates {
            tracing::debug!(origin, candidate.origin, candidate.score, "a possible input");
            let encoding = &mut candidate.encoding;
            encoding.key.take_if(|_| options.key.is_some());
            encoding.schema.take_if(|_| options.schema.is_some());
        }
        Feed::new(origin, &candidates)
    }

    fn topic_feed(&self, input: &str) -> Feed {
        let topic = input.split(':').next().unwrap_or(input);
        self.feed(input, self.context.recorded.add_to_topic(topic, self.catalog.for_topic(topic)))
    }

    /// Returns whether the next run has variables or servers that the last one lacked.
    pub const fn has_new_setup(&self) -> bool {
        !self.setup.changes.is_empty()
    }

    /// Leaves out what was guessed for the application, because its tests have their own settings.
    pub fn remove_guesses(&mut self) {
        self.setup.remove_guesses();
    }

    pub fn set_store_of_tests(&mut self, key: &'static str, sql: Option<String>) {
        let script = |text| Script { origin: ORIGIN.into(), text, is_verbatim: false };
        self.setup.set_store(key, sql.map(script));
    }

    /// Counts a run, and says what is new in it.
    pub fn begin_run(&mut self) -> String {
        self.runs += 1;
        let mut changes = std::mem::take(&mut self.setup.changes);
        if changes.is_empty() {
            let open = self.feeds.iter().filter(|feed| !feed.is_settled);
            changes.extend(open.map(|feed| match &feed.current[..] {
                [only] => format!("an input for {} from {}", feed.name(), only.candidate.origin),
                several if feed.is_mixed => {
                    format!("{} types of events for {}", several.len(), feed.name())
                }
                several => format!("{} possible inputs for {}", several.len(), feed.name()),
            }));
        }
        let detail = if changes.is_empty() {
            String::new()
        } else {
            format!(", with {}", changes.join(", "))
        };
        format!("run {}{detail}", self.runs)
    }

    /// Takes the result of a run, and returns whether another one is needed.
    pub fn observe(&mut self, mut found: Discovery) -> bool {
        let run = &found.run;
        let log = Log::whole(run);
        self.setup.update(&found, &log);
        self.declared.extend(found.topics.declared.iter().cloned());
        let is_discovery = self.feeds.is_empty();
        if is_discovery {
            self.add_topics(&found);
        }
        self.add_recorded_responses(run);
        if self.setup.changes.is_empty() {
            self.add_responses(run);
        }
        let is_changed = !self.setup.changes.is_empty();
        let waits_for_requests = is_discovery && run.exit.is_none() && !run.listeners.is_empty();
        let is_blocked = (run.flows.is_empty() && !waits_for_requests)
            || self.setup.rejected_response.is_some()
            || (log.lacks_table() && !run.has_outputs() && self.setup.database().is_some());
        if !is_changed {
            self.update_feeds(run, is_discovery);
        }
        let goes_on = is_changed || (!is_blocked && self.feeds.iter().any(|feed| !feed.is_settled));
        self.accepts_requests = !is_blocked && !run.listeners.is_empty();
        if !self.works() || run.inputs.with_output >= self.result.run.inputs.with_output {
            // No types are tried for a file of records, so those of the single record still hold.
            if self.feeds.iter().any(|feed| feed.is_mixed) {
                let earlier = std::mem::take(&mut self.result.event_types);
                found.event_types = distinct(earlier.into_iter().chain(found.event_types));
            }
            self.result = found;
        }
        goes_on && self.runs < self.last_run
    }

    /// Takes back a hint that has kept a run from starting. Returns whether another run is needed.
    pub fn recover(&mut self, error: FirstRunError) -> Result<bool, FirstRunError> {
        let mut sent = self.feeds.iter_mut().chain([&mut self.unnamed]);
        let encoded = sent.find(|feed| {
            !feed.is_settled
                && feed.current.iter().any(|next| next.candidate.encoding.schema.is_some())
        });
        if matches!(error, FirstRunError::Store(_))
            && (self.setup.replace_content() || self.setup.remove_expected_stores())
        {
            return Ok(true);
        } else if matches!(error, FirstRunError::Store(_) | FirstRunError::Interrupted) {
            return Err(error);
        } else if let Some(feed) = encoded.filter(|_| self.runs < self.last_run) {
            feed.advance(false);
            return Ok(true);
        } else if self.result.starts == 0 {
            return Err(error);
        }
        self.last_error = Some(error);
        self.accepts_requests = false;
        Ok(false)
    }

    fn add_topics(&mut self, found: &Discovery) {
        if found.run.flows.is_empty() {
            return;
        }
        let mut inputs = found.topics.inputs.clone();
        let untested =
            found.topics.roles.iter().filter(|topic| *topic.1 == DiscoveredRole::Untested);
        inputs.extend(untested.map(|topic| topic.0.clone()));
        inputs.sort_by_key(|topic| !has_word(topic, "create created new placed"));
        self.feeds = inputs.iter().map(|topic| self.topic_feed(topic)).collect();
        if let [feed] = &mut self.feeds[..]
            && let [sent] = &self.unnamed.current[..]
            && found.run.inputs.with_output == found.run.inputs.sent
            && 2 * sent.candidate.score > feed.current[0].candidate.score
        {
            feed.prefer(sent);
        }
        self.declared.extend(self.feeds.iter().map(|feed| feed.name().to_owned()));
        self.questions.clone_from(&found.topics.questions);
        self.questions.retain(|question| matches!(question, Question::Pattern { .. }));
    }

    /// Gives each call the response of the mock in the user's tests, if there was one.
    fn add_recorded_responses(&mut self, run: &FirstRun) {
        // Calls with and without tokens are listed separately, and the former come last.
        let calls = run.stub_calls.iter().rev().filter(|call| !call.path.contains(['{', ' ']));
        for call in calls {
            let request = format!("{} {}", call.method, call.path);
            let mut known = self.setup.responses.iter();
            if !known.any(|known| known.service == call.service && known.request == request)
                && let Some(MockResponse { status, body }) = self.context.recorded.response(call)
            {
                self.setup.changes.push(format!("the recorded response to {request}"));
                let response = Response::new(&call.service, &request, vec![body]);
                self.setup.responses.push(Response { recorded_status: Some(status), ..response });
            }
        }
    }

    /// Gives a body to the calls after which the application has failed.
    fn add_responses(&mut self, run: &FirstRun) {
        let has_failed = run.inputs.with_output == 0
            || run.flows.iter().any(|flow| Log::after_inputs(run, flow).error().is_some());
        let mut rejected = None;
        let mut seen = BTreeSet::new();
        for call in run.stub_calls.iter().filter(|call| has_failed && !call.is_before_inputs) {
            let request = format!("{} {}", call.method, call.path);
            let responses = &mut self.setup.responses;
            let mut of_service = responses.iter_mut().filter(|known| known.service == call.service);
            match of_service.find(|known| known.request == request) {
                // Calls with and without tokens are listed separately.
                _ if call.path.contains(['{', ' ']) || !seen.insert(request.clone()) => continue,
                // That response is valid, so the input is more likely to be the problem.
                Some(known) if known.recorded_status.is_some() => continue,
                Some(known) if run.has_outputs() || known.attempt == known.bodies.len() => continue,
                Some(known) => {
                    known.attempt += 1;
                    if known.attempt == known.bodies.len() {
                        rejected = rejected.or(call.has_tokens.then_some(request));
                        continue;
                    }
                }
                None => {
                    let bodies = self.catalog.responses(call);
                    responses.push(Response::new(&call.service, &request, bodies));
                }
            }
            self.setup.changes.push(format!("a response to {request}"));
        }
        self.setup.rejected_response = rejected.filter(|_| self.setup.changes.is_empty());
    }

    fn update_feeds(&mut self, run: &FirstRun, is_discovery: bool) {
        // The application writes these itself, so they get their records from another input.
        if self.context.options.input.is_empty() {
            self.feeds.retain(|feed| {
                let mut others = run.flows.iter().filter(|flow| flow.origin != feed.name());
                feed.works() || !others.any(|flow| flow.written.contains(feed.name()))
            });
        }
        for feed in self.feeds.iter_mut().filter(|feed| !feed.is_settled) {
            let flow = run.flows.iter().find(|flow| flow.origin == feed.name());
            let was_sent = !is_discovery
                || self.unnamed.current.iter().any(|sent| sent.is_same(&feed.current[0]));
            match flow {
                Some(flow) if was_sent => {
                    feed.update(flow, &Log::after_inputs(run, flow), run.exit.is_none())
                }
                None if run.exit.is_none() => feed.failures += 1,
                Some(_) | None => {}
            }
        }
        let has_alternative = self.works() || !self.abandoned.is_empty();
        let limit = if has_alternative { MAX_FAILURES_OF_ALTERNATIVE } else { MAX_FAILURES };
        self.feeds.iter_mut().filter(|feed| feed.failures >= limit).for_each(Feed::settle);
        // A bad input may stop the application, so the valid ones come first.
        self.feeds.sort_by_key(|feed| [(!feed.works()).into(), feed.failures]);
    }

    fn has_next_route(&self) -> bool {
        self.accepts_requests
            && !self.works()
            && !self.feeds.iter().any(Feed::is_typed)
            && !self.routes.is_empty()
            && self.runs < self.last_run
    }

    /// Turns to the next route if no input has worked, and returns whether there is one.
    pub fn try_next_route(&mut self) -> bool {
        if !self.has_next_route() {
            return false;
        }
        if self.feeds.iter().any(|feed| !feed.is_http()) {
            self.topic_effects = Some(self.result.effects.clone());
        }
        self.abandoned.append(&mut self.feeds);
        self.feeds.extend(self.routes.pop_front());
        true
    }

    /// Describes the last run if no input has had an output.
    pub fn failed_run(&self) -> Option<Effects> {
        let effects = self.topic_effects.as_ref().unwrap_or(&self.result.effects);
        let mut effects = (!self.works()).then(|| effects.clone())?;
        if let Some(error) = &self.last_error {
            effects.add_row("error", format!("a later run ended early: {error}"));
        }
        let mut unset = self.setup.unset_variables();
        unset.retain(|name| !self.result.preset_variables.contains(&name.as_str()));
        if !unset.is_empty() {
            let rest = unset.split_off(unset.len().min(MAX_UNSET)).len();
            let more = if rest > 0 { format!(", and {rest} more") } else { String::new() };
            effects.add_row("unset", format!("the repository mentions {}{more}", unset.join(", ")));
        }
        Some(effects)
    }

    fn works(&self) -> bool {
        self.feeds.iter().any(Feed::works)
    }
}
