//! The data of the HTML page. `sim/simulator/commands/src/page/test.js` draws it.

use seedlog::collections::CompactSort as _;
use seedlog::time::{Instant, millis};
use serde_json::{Value, json};

use super::code::{Lead, PLACE};
use super::race::RACE;
use super::rows::describe_case;
use super::{Outcome, Row};
use crate::coverage::{Entry, Status};
use crate::diagnosis::{Fact, FactKind, RequestType, SentRequest};
use crate::fault::Class;
use crate::inputs::token;
use crate::results::Results;
use crate::trial::Note;

/// The most log lines of one trial.
const LOG_LINES: usize = 2_000;

fn rows(rows: &[Row]) -> Value {
    rows.iter().map(|(label, text)| json!({ "label": label, "text": text })).collect()
}

fn time(at: Instant) -> i64 {
    millis(at.since(Instant::ZERO))
}

/// Returns one entry for each planned case.
pub fn grid(results: &Results) -> Value {
    let cell = |Entry { case, status, lacks_kill, .. }: &Entry| {
        // The fault that a case is about comes last, except for a kill after an early commit.
        let faults = case.faults.iter();
        let fault = faults.max_by_key(|fault| {
            (fault.action.class() != Class::Load, !fault.is_optional(), fault.action.is_workload())
        })?;
        let is_needed = case.is_essential && results.findings.is_empty();
        let is_waiting = matches!(status, Status::Waiting | Status::Running);
        let result = if is_waiting && !is_needed { "untried" } else { status.key() };
        let request = (!fault.request.is_none()).then(|| fault.request.name());
        let topic = fault.call.as_ref().map(ToString::to_string).or(fault.topic.clone());
        let faults = describe_case(case, *lacks_kill);
        Some(json!({
            "class": case.class(), "process": fault.process, "request": request, "topic": topic,
            "action": fault.action.name(), "result": result, "detail": status.detail(),
            "description": format!("{} ({})", faults, case.position.text()),
        }))
    };
    results.coverage.planned().filter_map(cell).collect()
}

impl Outcome {
    /// Returns the index of the lead for the request of a fact. Another request of the same type
    /// may come from other code.
    fn lead_of(&self, fact: &Fact) -> Option<usize> {
        self.leads.iter().position(|lead| {
            lead.request.as_ref().is_some_and(|SentRequest { at, by, kind, .. }| {
                let same = self.facts.iter().filter(|other| {
                    other.instance.as_ref() == Some(by) && other.request.as_ref() == Some(kind)
                });
                // A fact may have the time of the response.
                let mut later = same.filter(|other| other.at >= *at);
                later.next().is_some_and(|first| std::ptr::eq(first, fact))
            })
        })
    }

    fn event(&self, fact: &Fact) -> Value {
        let instance = fact.instance.as_deref().map(String::from);
        let destination = fact.location.as_deref().map(String::from);
        let operation = if let Some(RequestType::Call(operation)) = &fact.request {
            Some(operation)
        } else {
            None
        };
        let (lane, to) = match fact.kind {
            FactKind::Fetch if operation.is_none() => (destination, instance),
            FactKind::Fetch | FactKind::Send | FactKind::Commit => (instance, destination),
            FactKind::Write | FactKind::Fault | FactKind::Lifecycle | FactKind::SessionEnd => {
                (instance.or(destination), None)
            }
        };
        let kind = <&str>::from(fact.kind);
        let is_commit = fact.kind == FactKind::Commit;
        let label = match operation {
            Some(_) if is_commit && fact.is_problem => "ROLLBACK",
            Some(_) if is_commit => "COMMIT",
            Some(operation) => &operation.verb,
            None => kind,
        };
        json!({
            "at_ms": time(fact.at), "lane": lane, "to": to, "kind": kind, "label": label,
            "is_problem": fact.is_problem, "text": fact.line(), "place": self.lead_of(fact),
        })
    }

    fn race(&self) -> Option<Value> {
        let race = self.finding.as_ref()?.diagnosis.interleaving.as_ref()?;
        let requests = race.requests.iter().map(|request| {
            let is_its_lead =
                |lead: &Lead| lead.request.is_some() && lead.request == request.request;
            let place = self.leads.iter().position(is_its_lead);
            json!({ "handler": request.handler, "text": request.text, "place": place })
        });
        Some(json!({ "handlers": race.handlers, "requests": requests.collect::<Value>() }))
    }

    fn lanes(&self) -> Vec<Value> {
        let mut lanes: Vec<Value> =
            self.inputs.iter().map(|name| json!({ "name": name, "kind": "input" })).collect();
        let mut instances: Vec<_> =
            self.facts.iter().filter_map(|fact| Some(fact.instance.as_ref()?.name())).collect();
        instances.extend(
            self.log
                .iter()
                .map(|line| &line.process)
                .find(|name| !name.is_empty())
                .filter(|_| self.facts.is_empty()),
        );
        instances.compact_sort_by_key(|name| (name.len(), *name));
        let instances =
            instances.iter().map(|name| json!({ "name": name.to_string(), "kind": "instance" }));
        let outputs =
            self.facts.iter().filter_map(|fact| fact.location.as_deref().map(String::from));
        let outputs = self
            .dependencies
            .iter()
            .cloned()
            .chain(outputs)
            .filter(|name| !self.inputs.contains(name))
            .map(|name| json!({ "name": name, "kind": "output" }));
        for lane in instances.chain(outputs) {
            if !lanes.contains(&lane) {
                lanes.push(lane);
            }
        }
        lanes
    }

    /// Returns the lines of the log that are closest to the events, which may be minutes apart.
    fn nearest_lines(&self) -> impl Iterator<Item = &Note> {
        let facts = self.facts.iter();
        let events: Vec<usize> =
            facts.map(|fact| self.log.partition_point(|line| line.at < fact.at)).collect();
        let mut lines = Vec::from_iter(0..self.log.len());
        lines.compact_sort_by_key(|line| events.iter().map(|event| event.abs_diff(*line)).min());
        lines.truncate(LOG_LINES);
        lines.sort_unstable();
        lines.into_iter().map(|line| &self.log[line])
    }

    fn trial_data(&self) -> Value {
        let log = self.nearest_lines().map(
            |it| json!({ "at_ms": time(it.at), "instance": &*it.process, "text": it.message }),
        );
        let input = self.finding.as_ref().and_then(|finding| finding.diagnosis.input);
        // The page draws these itself.
        let mut own_rows = self.rows.of_trial();
        own_rows.retain(|(label, _)| ![PLACE, RACE].contains(label));
        json!({
            "title": self.summary, "rows": rows(&own_rows), "race": self.race(),
            "places": Vec::from_iter(self.leads.iter().map(Lead::json)),
            "record": input.map(|input| format!("input {}", token(input))), "lanes": self.lanes(),
            "events": self.facts.iter().map(|fact| self.event(fact)).collect::<Value>(),
            "log": log.collect::<Value>(),
        })
    }

    /// Hides the secrets of the test in data about its cluster.
    #[must_use]
    pub fn without_secrets(&self, data: Value) -> Value {
        self.secrets.redact(data).into_inner()
    }

    /// Returns the data of the page. `cluster` is a page with the events of the cluster.
    #[must_use]
    pub fn page_data(&self, name: &str, cluster: Option<&str>) -> Value {
        let all = [self].into_iter().chain(&self.further);
        let shown = all.filter(|it| it.shows_trial);
        json!({
            "name": name, "verdict": self.verdict.name(), "summary": self.summary,
            "rows": rows(&self.rows.search), "grid": self.totals.grid,
            "classes": self.totals.classes.cells(), "cluster": cluster,
            "reached": rows(&self.rows.reached), "listings": self.totals.listings,
            "trials": shown.map(Outcome::trial_data).collect::<Value>(),
        })
    }
}
