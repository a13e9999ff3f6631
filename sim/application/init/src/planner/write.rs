//! Writes the test file for the next run, and the one for the user.

use seedlog_runner::{ConnectionAttempt, Discovery, Question};
use serde_json::json;

use super::Planner;
use crate::draft::{Draft, ENV, HOSTS, Line, Table, key_text};
use crate::feed::{Attempt, COUNT, Feed, OPTION, Outputs, Proposal};
use crate::input::Encoding;
use crate::log::{Log, last_lines};
use crate::options::Options;
use crate::recorded::ORIGIN;
use crate::text::distinct;

const ROW_STEP: &str = "If the input refers to a row, add that to the file of the database, or \
    create it in a [[test.step]] or a [[test.process]].";
const INPUT_STEP: &str = "Write a real record, with {token} in a field that reaches the output, \
    and add the `key`, `header` or `schema` that it needs.";

const CHANGED: &str = "Changed: a field that looks like a password or a key is now \"test\".";

/// Returns where a new file with some name goes.
type PathFor<'a> = &'a dyn Fn(&str) -> String;

fn write_encoding(table: &mut Table, encoding: &Encoding) {
    table.set_list("key", encoding.key.as_slice());
    table.set_list("header", &encoding.headers);
    table.set_list("schema", encoding.schema.as_slice());
    table.set_list("framing", encoding.framing.map(str::to_owned).as_slice());
}

fn write_value<'a>(table: &'a mut Table, proposal: &Proposal, options: &Options) -> &'a mut Line {
    write_encoding(table, &proposal.candidate.encoding);
    let given = options.value.as_ref().filter(|_| proposal.candidate.origin == OPTION);
    let line = table.set("value", given.unwrap_or(&proposal.value).as_str());
    line.comment(format!("From {}.", proposal.candidate.origin));
    line.comments.extend(proposal.candidate.had_secret.then(|| CHANGED.into()));
    line
}

/// Writes the records of a feed with several types, in the format of `kcat -C -J`.
fn write_records(draft: &mut Draft, feed: &Feed, is_alone: bool, path_for: PathFor<'_>) {
    let lines = feed.current.iter().map(|Proposal { candidate, value }| {
        let headers = candidate.encoding.headers.iter().filter_map(|it| it.split_once('='));
        let headers = Vec::from_iter(headers.flat_map(<[&str; 2]>::from));
        let line = json!({ "key": candidate.encoding.key, "headers": headers, "payload": value });
        format!("{line}\n")
    });
    let path = path_for(&format!("{}.jsonl", feed.name()));
    draft.files.insert(path.clone(), lines.collect());
    let table = table_of(draft, feed, is_alone);
    let encoding = &feed.current[0].candidate.encoding;
    write_encoding(table, &Encoding { key: None, headers: Vec::new(), ..encoding.clone() });
    let line = table.set("input-records", path);
    line.comment(format!("Records of different types from {ORIGIN}."));
    let had_secret = feed.current.iter().any(|proposal| proposal.candidate.had_secret);
    line.comments.extend(had_secret.then(|| CHANGED.into()));
}

/// Writes the value of a feed that does not work, and marks it. A guess is left out.
fn mark_value<'a>(table: &'a mut Table, feed: &Feed, options: &Options) -> &'a mut Line {
    let line = match feed.kept() {
        Some(proposal) => write_value(table, proposal, options),
        None => table.set("value", ""),
    };
    match &feed.best {
        Some(best) => line.mark([input_step(best), seen(best)]),
        None => line.mark([format!("No input could be tried. {INPUT_STEP}")]),
    }
    line
}

fn table_of<'a>(draft: &'a mut Draft, feed: &Feed, is_alone: bool) -> &'a mut Table {
    if is_alone || feed.is_http() {
        return &mut draft.test;
    }
    draft.table(&format!("[test.topic.{}]", key_text(feed.name())))
}

fn write_origins<'a>(draft: &'a mut Draft, feeds: &[&Feed], options: &Options) -> &'a mut Line {
    let origins: Vec<String> = feeds.iter().map(|feed| feed.origin.clone()).collect();
    match feeds.iter().find(|feed| feed.is_http()) {
        Some(feed) => draft
            .test
            .set("input-http", options.input_http.as_ref().unwrap_or(&feed.origin).as_str()),
        None => draft.test.set_list("input", &origins),
    }
}

/// Adds the user's own options, which take precedence.
fn write_options(draft: &mut Draft, options: &Options) {
    let mut keys = options.keys();
    // With Compose, the line of a draft has the given files too.
    keys.retain(|key, _| key != "env-file" || options.compose.is_empty() || !draft.test.has(key));
    for (key, value) in keys {
        draft.test.set(&key, value);
    }
    for (name, value) in options.env.iter().filter_map(|given| given.split_once('=')) {
        draft.table(ENV).set(name, value);
    }
    for given in &options.hosts {
        let parts = given.split_once('=').unwrap_or((given, ""));
        draft.table(HOSTS).set(parts.0, parts.1);
    }
}

fn new_draft(options: &Options) -> Draft {
    let mut draft = Draft::default();
    draft.notes.push("`sim test` runs this file, and checks that no fault harms an input.".into());
    draft.test.set_list("command", &options.command);
    let count = draft.test.set("count", u32::try_from(COUNT).unwrap_or(u32::MAX));
    count.comment(
        "The number of inputs. Each has a unique number in place of {token} or in {uuid}.",
    );
    draft
}

/// Quotes what the application has printed after an input.
pub fn seen(attempt: &Attempt) -> String {
    match &attempt.last_line {
        Some(line) if attempt.error.is_none() => format!("The application's last line: {line}"),
        Some(_) | None => quote(attempt.error.as_ref()),
    }
}

pub fn quote(error: Option<&String>) -> String {
    error.map_or("The application logged no error.".into(), |error| {
        format!("The application's error: {error}")
    })
}

impl Planner<'_> {
    fn declare_topics(&self, draft: &mut Draft, feeds: &[&Feed], outputs: &[String]) {
        for name in &self.declared {
            if !feeds.iter().any(|feed| feed.name() == name) && !outputs.contains(name) {
                let mut table = Table::new("[[topics]]");
                table.set("name", name.as_str());
                table.set("partitions", 2);
                draft.tables.push(table);
            }
        }
    }

    pub fn next_draft(&self, path_for: PathFor<'_>) -> Draft {
        let options = self.context.options;
        let mut draft = new_draft(options);
        let feeds: Vec<&Feed> = self.feeds.iter().filter(|feed| !feed.current.is_empty()).collect();
        write_origins(&mut draft, &feeds, options);
        if let Some(proposal) = self.unnamed.current.first().filter(|_| feeds.is_empty()) {
            write_value(&mut draft.test, proposal, options);
        }
        for (index, feed) in feeds.iter().enumerate() {
            if feed.is_mixed {
                write_records(&mut draft, feed, false, path_for);
                continue;
            }
            let table = table_of(&mut draft, feed, false);
            if let [only] = &feed.current[..] {
                write_value(table, only, options);
                continue;
            }
            let path = path_for(&format!("inputs-{index}.jsonl"));
            write_encoding(table, &feed.current[0].candidate.encoding);
            table.set("input-file", path.as_str());
            let lines =
                feed.current.iter().cycle().take(COUNT).flat_map(|next| [&next.value, "\n"]);
            draft.files.insert(path, lines.collect());
        }
        self.setup.write(&mut draft, path_for);
        write_options(&mut draft, options);
        self.declare_topics(&mut draft, &feeds, &options.output);
        draft.add_files("schema", &self.context.recorded.schemas, path_for);
        draft
    }

    /// Returns the servers and the variables with which the user's own tests run.
    pub fn draft_for_tests(&self, path_for: PathFor<'_>) -> Draft {
        let options = self.context.options;
        let mut draft = new_draft(options);
        self.setup.write(&mut draft, path_for);
        write_options(&mut draft, options);
        self.declare_topics(&mut draft, &[], &[]);
        draft
    }

    /// Returns the file for the user. `options` are those of the context without their secrets.
    pub fn into_draft(mut self, options: &Options, path_for: PathFor<'_>) -> Draft {
        let mut draft = new_draft(options);
        self.setup.forget_secrets();
        if self.works() {
            self.setup.prune(&self.result.run);
            self.write_working(&mut draft, options, path_for);
        } else {
            self.setup.remove_unread_variables(&Log::whole(&self.result.run));
        }
        self.setup.write(&mut draft, path_for);
        for attempt in self.refused() {
            let step = format!(
                "The test has no server for {attempt}. If the application works without it, and \
                 it gets no outputs, keep \"ignore\". Otherwise, {}.",
                attempt.next_step()
            );
            let error = quote(Log::whole(&self.result.run).error().as_ref());
            draft.table(HOSTS).set(&attempt.to.to_string(), "ignore").mark([step, error]);
        }
        if !self.works() {
            self.write_unfinished(&mut draft, options);
        }
        write_options(&mut draft, options);
        draft.add_files("schema", &self.context.recorded.schemas, path_for);
        draft
    }

    /// A driver tries its default Unix socket if it lacks an address, which a variable gives it.
    fn refused(&self) -> impl Iterator<Item = &ConnectionAttempt> {
        let attempts = self.result.run.attempts.iter().filter(|attempt| attempt.is_obstacle());
        attempts.filter(|attempt| attempt.to.port != 0 || self.works())
    }

    fn write_working(&self, draft: &mut Draft, options: &Options, path_for: PathFor<'_>) {
        let working: Vec<&Feed> = self.feeds.iter().filter(|feed| feed.works()).collect();
        let others = self
            .feeds
            .iter()
            .chain(&self.abandoned)
            .filter(|feed| !feed.works() && !feed.is_http());
        let is_written =
            |name: &str| self.result.run.flows.iter().any(|flow| flow.written.contains(name));
        let untested: Vec<&Feed> = others.filter(|feed| !is_written(feed.name())).collect();
        let is_http = working[0].is_http();
        let input = write_origins(draft, &working, options);
        // With the topics named, the test would hold without a doubt about the others.
        let is_covered = untested.is_empty() && self.questions.is_empty();
        if !is_http && !is_covered {
            input.comment(
                "The test cannot hold while a topic is untested. To leave the \
                 others out, enable this line.",
            );
            input.is_disabled = true;
        }
        draft.notes.extend(self.questions.iter().map(|question| format!("Note: {question}.")));
        let topics = &self.result.topics;
        let output = draft.test.set_list("output", &topics.outputs);
        for question in topics.questions.iter().filter(|_| !is_http) {
            if let Question::MayBeDeadLetters { topic, .. } = question {
                output.comment(format!(
                    "Enable this line if {topic} has results, and not rejected inputs."
                ));
                output.is_disabled = true;
            }
        }
        let outputs = if output.is_disabled { &[][..] } else { &topics.outputs };
        draft.test.set_list("ignore-topic", &topics.ignored);
        for feed in &untested {
            let name = feed.name();
            draft
                .notes
                .push(format!("The topic {name} is not tested: no input there had an output."));
            if !is_http {
                let line = mark_value(table_of(draft, feed, false), feed, options);
                line.comment("To leave this topic out, remove this table, and enable `input`.");
            }
        }
        for feed in &working {
            let name = feed.name();
            let Some(best) = &feed.best else { continue };
            if feed.is_mixed && feed.is_settled {
                write_records(draft, feed, self.feeds.len() == 1, path_for);
                continue;
            }
            let line =
                write_value(table_of(draft, feed, self.feeds.len() == 1), &best.proposal, options);
            line.comments.extend(best.error.iter().map(|error| quote(Some(error))));
            if best.outputs == Outputs::ForSome {
                let count = best.flow.delivered.len();
                draft
                    .notes
                    .push(format!("Only {count} of {COUNT} inputs of {name} had an output."));
            } else if best.error.is_some() {
                draft.notes.push(format!(
                    "The inputs of {name} had outputs, but the \
                     application also logged an error; see `value`."
                ));
            }
        }
        self.write_event_types(draft);
        self.declare_topics(draft, &working, outputs);
    }

    fn write_event_types(&self, draft: &mut Draft) {
        let Discovery { event_types, untested_types, .. } = &self.result;
        let mut event_types = event_types.clone();
        for feed in self.feeds.iter().filter(|feed| feed.is_mixed && feed.is_settled) {
            let topic = if self.feeds.len() == 1 { "".into() } else { format!("{}:", feed.name()) };
            let types = feed.current.iter().filter_map(|it| it.candidate.event_type.as_ref());
            event_types.extend(types.map(|event_type| format!("{topic}{event_type}")));
        }
        if !event_types.is_empty() {
            let line = draft.test.set_list("event-type", &distinct(event_types.clone()));
            line.comment("Each of these types has had an output, and gets its own faults.");
        }
        let omitted = self.feeds.iter().filter(|feed| feed.works()).flat_map(Feed::omitted_types);
        let mut untested = distinct(untested_types.iter().map(String::as_str).chain(omitted));
        let is_tested = |name: &str| {
            event_types.iter().any(|it| it == name || it.ends_with(&format!(":{name}")))
        };
        untested.retain(|name| !is_tested(name));
        if !untested.is_empty() {
            draft.notes.push(format!(
                "These types of events are not tested: {}. Each needs a valid record, and one with \
                 another schema needs its own test file.",
                untested.join(", ")
            ));
        }
    }

    /// Marks the line that the run has shown to be in the way, if there is one.
    fn write_unfinished(&self, draft: &mut Draft, options: &Options) {
        let run = &self.result.run;
        let log = Log::whole(run);
        let feeds = self.abandoned.iter().chain(&self.feeds).filter(|feed| feed.best.is_some());
        let feed = feeds
            .rev()
            .max_by_key(|feed| feed.outputs())
            .or(self.feeds.first())
            .unwrap_or(&self.unnamed);
        let named = if feed.origin.is_empty() { &[][..] } else { &[feed] };
        let topics = self.abandoned.iter().chain(&self.feeds).filter(|feed| !feed.is_http());
        let is_alone = topics.count() <= 1 || feed.is_http();
        write_origins(draft, named, options).is_disabled = !is_alone;
        self.declare_topics(draft, named, &options.output);
        let best = feed.best.as_ref();
        let table = table_of(draft, feed, is_alone);
        // An input that has led to a call is valid so far, and the user's own needs no mark yet.
        let has_call = self.setup.rejected_response.is_some();
        let is_waiting = best.is_none() || log.lacks_table();
        match feed.likeliest().filter(|_| has_call).or(feed.kept().filter(|_| is_waiting)) {
            Some(proposal) => write_value(table, proposal, options),
            None => mark_value(table, feed, options),
        };
        let error = quote(best.map_or_else(|| log.error(), |best| best.error.clone()).as_ref());
        if let Some(key) = self.setup.database().filter(|_| log.lacks_table()) {
            let step = "Name a file of SQL that creates the tables. Or write true, and \
                 add setup = \"YOUR MIGRATION COMMAND\".";
            draft.test.set(key, "schema.sql").mark([step.into(), error]);
        } else if has_call {
            draft.notes.extend(["No input has had an output yet; see `body`.".into(), error]);
        } else if self.refused().next().is_some() {
            draft.notes.push(format!("No input has had an output yet; see {HOSTS}."));
        } else if let Some(name) = self.setup.missing_variable(&log).filter(|_| best.is_none()) {
            draft.table(ENV).set(&name, "").mark(["Set this variable.".into(), error]);
        } else if best.is_none() {
            let step = "The application read no input. Add what it lacks, such as a variable.";
            draft.notes.push(step.into());
            draft.notes.extend(log.error().map(|_| error));
        }
        let output = if run.flows.is_empty() { last_lines(log.0.lines()) } else { Vec::new() };
        draft.notes.extend((!output.is_empty()).then(|| "Its last output:".into()));
        draft.notes.extend(output.iter().map(|line| format!("| {line}")));
    }
}

/// Says what may help besides another input.
pub fn remedy(best: &Attempt) -> Option<&'static str> {
    if best.flow.written.contains(&best.flow.origin) {
        Some("The application wrote to this input topic. An output has to go to another one.")
    } else if best.lacks_row || best.flow.diverted > 0 {
        Some(ROW_STEP)
    } else {
        let totals = "If the outputs are totals, add claim = \"changed=0\".";
        (best.outputs == Outputs::WithoutTokens).then_some(totals)
    }
}

/// Says what became of the best input, and how to correct it.
fn input_step(best: &Attempt) -> String {
    let result = match best.flow.written.first() {
        _ if best.outputs == Outputs::WithoutTokens => "The outputs had no token.".into(),
        Some(topic) if best.flow.diverted > 0 => format!("The inputs went to {topic}."),
        Some(_) | None => "No input had an output.".to_owned(),
    };
    format!("{result} {INPUT_STEP} {}", remedy(best).unwrap_or_default())
}
