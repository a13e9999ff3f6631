//! Says what only the user can know, and takes the answers.

use super::write::{quote, remedy, seen};
use super::{MAX_RUNS, Planner};
use crate::feed::{Feed, Outputs, TYPED};
use crate::input::{Candidate, Encoding};
use crate::log::Log;

/// What keeps the inputs from having outputs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Gap {
    /// The tables of the store with this key.
    Tables(&'static str),
    /// The body of the response to this request.
    Response(String),
    Input {
        origin: String,
        is_http: bool,
    },
    Variable(String),
    /// The application has read no input, and its errors name no variable.
    Unknown,
}

impl Gap {
    fn of_feed(feed: &Feed) -> Gap {
        Gap::Input { origin: feed.origin.clone(), is_http: feed.is_http() }
    }
}

#[derive(Default)]
pub struct TypedInput {
    pub templates: Vec<String>,
    pub keys: Vec<String>,
    pub headers: Vec<String>,
}

impl Planner<'_> {
    fn feed_of(&self, origin: &str) -> Option<&Feed> {
        self.feeds.iter().find(|feed| feed.origin == origin)
    }

    /// Returns a topic whose likely inputs have failed. Asking is quicker than trying the others.
    pub fn early_gap(&self) -> Option<Gap> {
        let feeds = self.feeds.iter().filter(|feed| !feed.is_http() && feed.is_guessing());
        feeds.map(Gap::of_feed).find(|gap| !self.skipped.contains(gap))
    }

    /// Returns the first gap that the user has not skipped.
    pub fn next_gap(&self) -> Option<Gap> {
        let log = Log::whole(&self.result.run);
        let mut gaps = Vec::new();
        if !self.works() {
            gaps.extend(self.setup.database().filter(|_| log.lacks_table()).map(Gap::Tables));
            gaps.extend(self.setup.rejected_response.clone().map(Gap::Response));
        }
        // A route is only a guess if the application also reads topics.
        let has_topics = self.abandoned.iter().any(|feed| !feed.is_http());
        if !has_topics {
            let open = self.feeds.iter().filter(|feed| !feed.works() && feed.was_tried());
            gaps.extend(open.map(Gap::of_feed));
        }
        if !self.works() {
            let is_unexplained = gaps.is_empty() && self.result.run.inputs.read == 0;
            let unknown = (is_unexplained && !self.has_next_route()).then_some(Gap::Unknown);
            gaps.extend(self.setup.missing_variable(&log).map(Gap::Variable).or(unknown));
        }
        gaps.into_iter().find(|gap| !self.skipped.contains(gap))
    }

    /// Returns the lines that precede the question.
    pub fn explain(&self, gap: &Gap) -> Vec<String> {
        let error = quote(Log::whole(&self.result.run).error().as_ref());
        let step = match gap {
            Gap::Input { origin, .. } => return self.explain_input(origin),
            Gap::Tables(store) => format!("Name a file of SQL that creates the tables in {store}."),
            Gap::Response(request) => format!(
                "The inputs led to {request}, but to no output. Paste a real response, or name a \
                 file with one."
            ),
            Gap::Variable(name) => format!("Type the value of the variable {name}."),
            Gap::Unknown => {
                "The application read no input. If it needs a variable, name it.".into()
            }
        };
        vec![error, step]
    }

    fn explain_input(&self, origin: &str) -> Vec<String> {
        let best = self.feed_of(origin).and_then(|feed| feed.best.as_ref());
        let mut lines = Vec::from_iter(best.map(seen));
        lines.push(if best.is_some_and(|best| best.outputs == Outputs::WithoutTokens) {
            format!("The inputs of {origin} had outputs, but no token reached them.")
        } else {
            format!("No input of {origin} had an output.")
        });
        lines.extend(best.and_then(remedy).map(str::to_owned));
        lines.push("Paste a real record, or name a file with one. It is saved in the test.".into());
        lines
    }

    pub fn skip(&mut self, gap: Gap) {
        self.skipped.push(gap);
    }

    fn allow_more_runs(&mut self) {
        self.last_run = self.runs + MAX_RUNS;
        self.last_error = None;
    }

    /// Gives the inputs that have failed another chance.
    fn start_again(&mut self) {
        self.allow_more_runs();
        self.feeds.iter_mut().filter(|feed| !feed.works()).for_each(Feed::restart);
    }

    pub fn set_tables(&mut self, store: &'static str, path: String) {
        self.setup.set_tables(store, path);
        self.start_again();
    }

    pub fn set_response(&mut self, request: &str, body: String) {
        self.setup.set_response(request, body);
        self.start_again();
    }

    pub fn set_variable(&mut self, name: &str, value: String) {
        self.setup.set_variable(name, value);
        self.start_again();
    }

    /// Sends a record with each encoding that the repository suggests, and with none.
    pub fn set_input(&mut self, origin: &str, input: &TypedInput) {
        let Some(feed) = self.feeds.iter_mut().find(|feed| feed.origin == origin) else { return };
        let mut encodings = feed.guessed_encodings.clone();
        encodings.push(Encoding::default());
        for encoding in &mut encodings {
            let is_typed = |name: &str| {
                input.headers.iter().any(|typed| typed.split('=').next() == Some(name))
            };
            encoding.headers.retain(|header| !header.split('=').next().is_some_and(is_typed));
            encoding.headers.extend_from_slice(&input.headers);
        }
        let keyed = input.keys.iter().flat_map(|key| {
            encodings.iter().map(|encoding| Encoding { key: Some(key.clone()), ..encoding.clone() })
        });
        let encodings = if input.keys.is_empty() { encodings } else { keyed.collect() };
        let candidates = encodings.into_iter().map(|encoding| {
            Candidate::of_templates(TYPED, origin, encoding, input.templates.clone())
        });
        feed.replace_candidates(&Vec::from_iter(candidates));
        self.allow_more_runs();
    }
}
