//! Adds the application's log lines to a timeline, and says where in its code a failure is.

use std::fmt::Write as _;

use serde::Serialize;

use super::Row;
use crate::code::{Excerpt, InvolvedLine, Logged, Origin, Part, Place, Sender, TrialLog};
use crate::diagnosis::{Fact, RequestType, SentRequest, insert_logged};
use crate::results::Finding;
use crate::secrets::{Redact, Secrets};
use crate::trial::Note;

pub const PLACE: &str = "place";

/// A line of the project, or a library, and its part in a failure.
#[derive(Clone)]
pub struct Lead {
    pub place: Option<Place>,
    /// A sentence, which begins with the place if there is one.
    text: String,
    excerpt: Option<Excerpt>,
    pub request: Option<SentRequest>,
    stack: Vec<String>,
}

#[derive(Serialize)]
pub struct LeadJson<'a> {
    file: Option<&'a str>,
    line: Option<u32>,
    text: &'a str,
    source: Option<SourceJson<'a>>,
    stack: &'a [String],
}

#[derive(Serialize)]
struct SourceJson<'a> {
    first_line: u32,
    lines: &'a [String],
}

impl Lead {
    fn at(place: &Place, what: &str, finding: &Finding) -> Lead {
        let excerpt = finding.code.excerpts.iter().find(|excerpt| excerpt.place == *place);
        Lead {
            place: Some(place.clone()),
            text: format!("{place}{what}"),
            excerpt: excerpt.cloned(),
            request: None,
            stack: Vec::new(),
        }
    }

    fn of_line(InvolvedLine { place, part }: &InvolvedLine, finding: &Finding) -> Lead {
        let what = match part {
            Part::Handler => " handles the error, and ran only with the fault".into(),
            Part::EarlierHandler => {
                " handled an earlier error, and may instead be what dropped this input".into()
            }
            Part::Send(topic) => format!(" sends to {topic}"),
            Part::Commit => " lets the offset be committed".into(),
            Part::Write => " writes to the database".into(),
            Part::Setting(name) => format!(" is where {name} is set, or left at its default"),
        };
        Lead::at(place, &what, finding)
    }

    fn of_sender(Sender { request, origin, stack }: &Sender, finding: &Finding) -> Lead {
        let sent = Lead {
            place: None,
            text: String::new(),
            excerpt: None,
            request: Some(request.clone()),
            stack: stack.clone(),
        };
        let (place, callers) = match origin {
            Origin::Library(text) => return Lead { text: text.clone(), ..sent },
            Origin::Project { place, callers } => (place, callers),
        };
        let mut what = match &request.kind {
            RequestType::Commit => " commits the offset".to_owned(),
            RequestType::Send(topic) => format!(" waits for the send to {topic}"),
            RequestType::Call(operation) => format!(" sends {operation}"),
        };
        if !callers.is_empty() {
            let callers = Vec::from_iter(callers.iter().map(|Place { file, line }| {
                if *file == place.file {
                    return format!("line {line}");
                }
                format!("{}:{line}", file.rsplit('/').next().unwrap_or(file))
            }));
            let _ = write!(what, " (called from {})", callers.join(", "));
        }
        Lead { request: sent.request, stack: sent.stack, ..Lead::at(place, &what, finding) }
    }

    /// Returns its sentence, and the statement below it.
    fn row(&self) -> Row {
        let lines = self.excerpt.as_ref().map(Excerpt::statement).unwrap_or_default();
        let indentation = lines.first().map_or(0, |line| line.len() - line.trim_start().len());
        let mut text = self.text.clone();
        for line in lines {
            let is_indented = line.get(..indentation).is_some_and(|start| start.trim().is_empty());
            let _ = write!(text, "\n| {}", if is_indented { &line[indentation..] } else { line });
        }
        (PLACE, text)
    }

    pub fn json(&self) -> LeadJson<'_> {
        let Lead { place, text, excerpt, stack, .. } = self;
        LeadJson {
            file: place.as_ref().map(|place| &*place.file),
            line: place.as_ref().map(|place| place.line),
            text,
            source: (excerpt.as_ref()).map(|excerpt| SourceJson {
                first_line: excerpt.first_line,
                lines: &excerpt.lines,
            }),
            stack,
        }
    }
}

impl Redact for Lead {
    fn hide(&mut self, secrets: &Secrets) {
        let source = self.excerpt.iter_mut().flat_map(|excerpt| &mut excerpt.lines);
        source.chain(&mut self.stack).chain([&mut self.text]).for_each(|text| text.hide(secrets));
    }
}

pub struct CodeReport {
    pub timeline: Vec<Fact>,
    /// An error handler, a logged error or a blocked thread comes before the senders of requests.
    pub leads: Vec<Lead>,
    pub rows: Vec<Row>,
    /// The stacks of those senders, for the log.
    pub notes: Vec<Note>,
}

impl CodeReport {
    pub fn new(finding @ Finding { diagnosis, trial, threads, code, .. }: &Finding) -> CodeReport {
        let logged = diagnosis.input.map(|input| TrialLog::new(trial).about(input));
        let Logged { lines, place } = logged.unwrap_or_default();
        let mut timeline = diagnosis.relevant_facts();
        lines.iter().for_each(|note| insert_logged(&mut timeline, note));
        let mut leads = Vec::new();
        if let Some(place) = &place {
            leads.push(Lead::at(place, ", from the logged error", finding));
        } else if let Some(place) = &threads.blocked {
            leads.push(Lead::at(place, ", where a thread is blocked", finding));
        }
        let place = place.or_else(|| threads.blocked.clone());
        let mut notes = Vec::new();
        for sender @ Sender { request, stack, .. } in &code.senders {
            let lead = Lead::of_sender(sender, finding);
            leads.retain(|other| other.request.is_some() || other.place != lead.place);
            if leads.iter().all(|other| other.text != lead.text) {
                leads.push(lead);
            }
            notes.extend(stack.iter().map(|line| Note {
                at: request.at,
                process: format!("{} in a rerun", request.by).into(),
                message: line.clone(),
            }));
        }
        for line in &code.lines {
            let is_known = leads.iter().any(|lead| lead.place.as_ref() == Some(&line.place));
            // The handler is the line to change.
            let position = if line.part == Part::Handler { 0 } else { leads.len() };
            leads.splice(position..position, (!is_known).then(|| Lead::of_line(line, finding)));
        }
        let mut rows = Vec::from_iter(leads.iter().map(Lead::row));
        if threads.places.iter().any(|other| Some(other) != place.as_ref()) {
            let places = Vec::from_iter(threads.places.iter().map(Place::to_string)).join(", ");
            rows.push(("threads", format!("at {places} during the hang; the log has the dump")));
        }
        CodeReport { timeline, leads, rows, notes }
    }
}
