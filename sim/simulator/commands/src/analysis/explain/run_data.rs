//! The data that the HTML page shows for one run: its timeline, events, messages and replicas.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use seedlog::time::Instant;
use seedlog_cluster::cluster::Setup;
use serde::Serialize;

use crate::analysis::execute;
use crate::check::Family;
use crate::run::diagram::{Fact, Kind, Replica, Row};
use crate::run::{Diagram, Finding, Line, Moment, Report, Run, Verdict};
use crate::scenario::script::Role;

/// The maximum number of partitions whose replicas are shown.
const MAX_PARTITIONS: usize = 4;

#[derive(Serialize)]
struct TimelineLine {
    /// The index of the line's row.
    event: usize,
    ms: i64,
    #[serde(rename = "who")]
    process: String,
    #[serde(rename = "what")]
    text: String,
}

#[derive(Serialize)]
struct ShownViolation {
    id: &'static str,
    code: &'static str,
    name: &'static str,
    claim: String,
    detail: String,
}

#[derive(Serialize)]
struct Column {
    name: String,
    role: &'static str,
}

#[derive(Serialize)]
pub struct RunData {
    verdict: &'static str,
    broken: Option<ShownViolation>,
    /// The number of events in the run. The page may show fewer.
    total: usize,
    end: Option<usize>,
    #[serde(rename = "story")]
    timeline: Vec<TimelineLine>,
    happened: Vec<String>,
    processes: Vec<Column>,
    events: Vec<Row>,
    messages: Vec<(usize, Option<usize>, &'static str)>,
    replicas: Vec<Replica>,
    facts: Vec<Fact>,
}

const fn role(role: Role) -> &'static str {
    match role {
        Role::Broker => "broker",
        Role::Controller => "controller",
        Role::Producer => "producer",
        Role::Consumer => "consumer",
        Role::Admin => "admin",
        Role::Store => "store",
        Role::Feed => "feed",
        Role::App => "application",
    }
}

impl RunData {
    /// Executes the run and collects its data. `timeline` is given if it is already known.
    /// `focus` is the finding whose partitions are shown.
    pub fn of(mut run: Run, timeline: Option<&[Line]>, focus: Option<&Finding>) -> RunData {
        run.narrate();
        run.watch.diagram = Some(Diagram::new(run.cluster.clone()));
        let report = execute::advance(&mut run, |_| true);
        RunData::of_ended(run, &report, timeline, focus)
    }

    /// Collects the data of a run that was narrated and has a diagram.
    pub fn of_ended(
        run: Run,
        report: &Report,
        timeline: Option<&[Line]>,
        focus: Option<&Finding>,
    ) -> RunData {
        let data = RunData::new(run, report.verdict, report.findings.first(), timeline, focus);
        RunData { happened: happened(report), ..data }
    }

    /// Collects the same data without a delivery report.
    pub fn new(
        mut run: Run,
        verdict: Verdict,
        finding: Option<&Finding>,
        lines: Option<&[Line]>,
        focus: Option<&Finding>,
    ) -> RunData {
        let diagram = run.watch.diagram.take().expect("it was set before the run");
        let timeline = run.watch.timeline.as_ref().expect("it was set before the run");
        let named = |text: String| run.watch.names.apply(text);
        let name = run.cluster.everybody().map(|process| run.cluster.who(process));
        let mut shown = RunData {
            verdict: verdict.name(),
            broken: finding.map(|finding| ShownViolation {
                id: finding.property.id(),
                code: finding.property.code(),
                name: finding.property.name(),
                claim: finding.claim(),
                detail: finding.detail.clone(),
            }),
            total: diagram.rows.len(),
            end: finding.and(diagram.rows.len().checked_sub(1)),
            timeline: Vec::new(),
            happened: Vec::new(),
            processes: name
                .map(|name| Column { name: name.to_string(), role: role(name.role) })
                .collect(),
            messages: diagram.messages(),
            replicas: chosen(diagram.tracks.replicas(named), focus),
            facts: diagram.tracks.facts(named),
            events: diagram.rows,
        };
        for line in timeline.lines() {
            let row = shown.row_of(line);
            shown.events[row].notes.push(named(line.what.clone()));
        }
        let select = || run.failure_timeline(finding, &[], execute::TIMELINE_LINES);
        for line in lines.map_or_else(select, <[Line]>::to_vec) {
            let event = shown.row_of(&line);
            let Line { at, who: name, what: text, .. } = line;
            shown.timeline.push(TimelineLine { event, ms: at.ms(), process: name, text });
        }
        if let Some(finding) = finding {
            shown.mark_past(&timeline.events_about(finding, &named));
        }
        if run.cluster.everybody().any(|it| matches!(run.world.config(it), Setup::External)) {
            // A served run has spare brokers and spare processes for its clients.
            let used: Vec<bool> =
                run.cluster.everybody().map(|it| run.world.incarnation(it) > 0).collect();
            shown.keep_processes(&used);
        }
        shown
    }

    /// Removes the columns of the other processes.
    fn keep_processes(&mut self, kept: &[bool]) {
        let column = |old: u32| (0..old).zip(kept).map(|(_, is_kept)| u32::from(*is_kept)).sum();
        self.events.iter_mut().for_each(|row| row.p = row.p.map(column));
        self.replicas.iter_mut().for_each(|replica| replica.p = column(replica.p));
        let mut kept = kept.iter();
        self.processes.retain(|_| kept.next() == Some(&true));
    }

    /// Adds lines to the timeline, each with its time, its process and its text.
    pub fn extend_timeline<'a>(
        &mut self,
        lines: impl Iterator<Item = (Instant, &'a str, &'a str)>,
    ) {
        for (time, name, text) in lines {
            let event =
                self.events.partition_point(|row| row.ns <= time.as_nanos()).saturating_sub(1);
            let ms = Moment { event: 0, time }.ms();
            self.timeline.push(TimelineLine { event, ms, process: name.into(), text: text.into() });
        }
        self.mark_past(&BTreeSet::new());
    }

    /// Returns the first row at a moment.
    pub fn row(&self, at: Moment) -> usize {
        let row =
            self.events.partition_point(|it| (it.number, it.ns) < (at.event, at.time.as_nanos()));
        row.min(self.events.len().saturating_sub(1))
    }

    fn row_of(&self, line: &Line) -> usize {
        let first = self.row(line.at);
        let rows = self.events.iter().enumerate();
        let name = |row: &Row| Some(&self.processes.get(usize::try_from(row.p?).ok()?)?.name);
        let found = match line.fault {
            Some(fault) => rows.filter(|(_, row)| row.kind == Kind::Fault).nth(fault),
            None => {
                let mut rows = rows.skip(first).take_while(|(_, row)| row.number == line.at.event);
                rows.find(|(_, row)| name(row).map_or(line.who.is_empty(), |it| *it == line.who))
            }
        };
        found.map_or(first, |(row, _)| row)
    }

    /// Marks the events that concern the violation, and the events whose messages caused them.
    fn mark_past(&mut self, concerning: &BTreeSet<u64>) {
        let pinned: BTreeSet<usize> =
            self.timeline.iter().map(|it| it.event).chain(self.end).collect();
        for (at, row) in self.events.iter_mut().enumerate() {
            row.past = pinned.contains(&at) || concerning.contains(&row.number);
        }
        let causes =
            self.messages.iter().filter(|(_, to, _)| to.is_some_and(|to| self.events[to].past));
        for from in causes.map(|(from, ..)| *from).collect::<Vec<usize>>() {
            self.events[from].past = true;
        }
    }

    /// Removes the least informative data until the JSON is at most `bytes` long.
    pub fn fit(&mut self, bytes: usize) {
        fn size(of: &impl Serialize) -> usize {
            super::page::json(of).len()
        }
        // Remove whole partitions, the last first, because a partial log would show a wrong state.
        while size(&self.replicas) > bytes / 2 {
            let last = self.replicas.last().map(|replica| replica.partition.clone());
            self.replicas.retain(|replica| Some(&replica.partition) != last.as_ref());
        }
        while size(&self.facts) > bytes / 8 {
            self.facts.truncate(self.facts.len() * 3 / 4);
        }
        while size(self) > bytes && self.events.len() > 2 * self.timeline.len() + 2 {
            self.downsample(self.events.len() * 2 / 3);
        }
    }

    /// Keeps `max` rows. Prefers the timeline, then faults and lifecycle changes, then relevant or
    /// annotated rows, and then the rows nearest to the timeline.
    fn downsample(&mut self, max: usize) {
        let pinned: BTreeSet<usize> =
            self.timeline.iter().map(|it| it.event).chain(self.end).collect();
        let mut kept: Vec<usize> = (0..self.events.len()).collect();
        kept.sort_by_cached_key(|at| {
            let row = &self.events[*at];
            let near = pinned.iter().map(|it| it.abs_diff(*at)).min();
            (Reverse((near == Some(0), row.is_news(), row.past, !row.notes.is_empty())), near)
        });
        kept.truncate(max);
        kept.sort_unstable();
        self.events = kept.iter().map(|at| self.events[*at].clone()).collect();
        let new_index = |at: usize| kept.binary_search(&at).ok();
        let messages = self.messages.iter();
        let messages = messages.filter_map(|(from, to, api)| {
            Some((new_index(*from)?, Some(new_index((*to)?)?), *api))
        });
        self.messages = messages.collect();
        // A change in a removed row moves to the next remaining row.
        let replicas = self.replicas.iter_mut().flat_map(|it| &mut it.steps).map(|it| &mut it.at);
        let facts = self.facts.iter_mut().flat_map(|it| &mut it.steps).map(|it| &mut it.at);
        let timeline = self.timeline.iter_mut().map(|line| &mut line.event);
        for at in replicas.chain(facts).chain(timeline).chain(&mut self.end) {
            *at = kept.partition_point(|row| row < at);
        }
    }
}

/// Returns the first lines of the delivery report if the run has no violation.
fn happened(report: &Report) -> Vec<String> {
    const MAX_LINES: usize = 4;
    let statements = report.statements.iter().filter(|_| !report.is_red()).take(MAX_LINES);
    statements.map(|statement| format!("{}: {}", statement.what, statement.why)).collect()
}

/// Returns the replicas of the finding's partitions, or of the first partitions if it has none.
fn chosen(mut replicas: Vec<Replica>, finding: Option<&Finding>) -> Vec<Replica> {
    let is_named = |replica: &Replica| {
        finding.is_some_and(|it| match replica.partition == Replica::METADATA {
            true => it.property.family() == Family::Quorum,
            false => it.subject.has_partition(&replica.partition),
        })
    };
    match replicas.iter().any(is_named) {
        true => replicas.retain(is_named),
        false => replicas.retain(|replica| !replica.partition.starts_with("__")),
    }
    let partitions = replicas.chunk_by(|one, other| one.partition == other.partition);
    partitions.take(MAX_PARTITIONS).flatten().cloned().collect()
}
