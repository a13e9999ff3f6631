//! Merges the results of all checks into distinct findings, with the most important one first.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use seedlog_run::cause::Cause;

use super::analysis::Analysis;
use super::ignored::{is_ignored, is_ordinary};
use super::names::PROCESS_NAMES;
use super::outcome::{Outcome, Unreadable};
use super::results::{Risk, SEVERITY, rank};
use super::verdict::{Basis, ClaimResult, Doubt, Summary};
use super::{causes, rules, saved};
use seedlog_cluster::scenario::Error;
use seedlog_cluster::scenario::claims::{Claim, ClaimKind};
use seedlog_cluster::scenario::deployment::{
    Change, Exposure, KnownIssue, Place, Question, Source, Unread, UnreadKind,
};
use seedlog_commands::command::output::Labeled;
use seedlog_commands::command::shrink::word;

#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// It violates a claim.
    Error,
    /// It keeps a claim from holding.
    Undecided,
    #[default]
    Warning,
    /// It happens with correct settings too, or is unlikely to matter.
    Note,
}

impl Level {
    pub const fn name(self) -> &'static str {
        match self {
            Level::Error => "error",
            Level::Undecided => "undecided",
            Level::Warning => "warning",
            Level::Note => "note",
        }
    }
}

/// One of the places that share a finding.
#[derive(Clone, Default)]
pub struct Occurrence {
    pub place: Option<Place>,
    /// The responsible setting, with its value and the owner of a default.
    pub setting: Option<String>,
    pub changes: Vec<Change>,
    /// The line that selects the version of the client, if the setting is that version's default.
    pub version: Option<Place>,
    /// What would decide the claims, if this place leaves them undecided.
    pub question: Option<Question>,
}

impl Occurrence {
    /// Returns the rows that say why the place matters.
    pub fn evidence(&self) -> Vec<Labeled> {
        let version =
            self.version.iter().map(|place| ("version", format!("{place} selects that version")));
        version
            .chain(self.question.iter().map(|question| ("risk", question.risk.clone())))
            .collect()
    }

    /// Returns the value of the `--assume` that settles it.
    pub fn assumption(&self) -> Option<String> {
        let Question { place, statements, .. } = self.question.as_ref()?;
        Some(format!("{place}:{statements}"))
    }
}

/// Returns an option with its value as one word, which is never split between two lines.
pub fn option(name: &str, value: &str) -> String {
    let plain = value.replace([':', '=', ','], "");
    match word(plain.as_ref()) == plain {
        true => format!("{name}={value}"),
        false => format!("{name}={}", word(value.as_ref())),
    }
}

#[derive(Default)]
pub struct Finding {
    pub level: Level,
    /// The ID of the cause, or of the reason why a claim is undecided.
    pub rule: &'static str,
    pub message: String,
    /// The simulated problems, most serious first. Empty if something could not be simulated.
    pub kinds: Vec<ClaimKind>,
    /// There is at least one.
    pub occurrences: Vec<Occurrence>,
    /// The rows before the fix, and those after it.
    pub explanation: Vec<Labeled>,
    pub advice: Vec<Labeled>,
    /// The key, if the report may suggest it for `--ignore-key`.
    pub ignorable_key: Option<String>,
    /// Whether it is a bug of a client library, which the simulation cannot show.
    pub is_known_issue: bool,
    /// The position in [`SEVERITY`] of the worst problem that it can cause.
    rank: usize,
    is_of_servers: bool,
}

/// What the places of one finding have in common.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Identity {
    level: Level,
    rule: &'static str,
    message: String,
    lacks_fix: bool,
}

impl Finding {
    fn new(level: Level, rule: &'static str, message: String, place: Option<Place>) -> Finding {
        let occurrences = vec![Occurrence { place, ..Occurrence::default() }];
        Finding { level, rule, message, occurrences, rank: SEVERITY.len(), ..Finding::default() }
    }

    fn with_help(mut self, help: &str) -> Finding {
        if !help.is_empty() {
            self.advice.push(("help", help.into()));
        }
        self
    }

    fn add(&mut self, new: Occurrence) {
        let Some(known) = self.occurrences.iter_mut().find(|known| known.place == new.place) else {
            return self.occurrences.push(new);
        };
        known.question = known.question.take().or(new.question);
        for change in new.changes {
            if !known.changes.contains(&change) {
                known.changes.push(change);
            }
        }
    }
}

pub fn collect(outcome: &Outcome<'_>) -> Vec<Finding> {
    let mut all = Vec::new();
    for summary in &outcome.summaries {
        for analysis in &summary.analyses {
            all.extend(of_risks(summary, analysis));
            all.extend(of_doubts(outcome, summary, analysis));
            all.extend(analysis.deployment.known_issues().into_iter().map(of_known_issue));
        }
    }
    all.extend(outcome.unreadable().flat_map(|file| of_unreadable(outcome, file)));
    all.extend(of_assumptions(outcome));
    let is_explained = all.iter().any(|finding| finding.level == Level::Undecided);
    if !outcome.has_simulations() && !is_explained {
        let level = if outcome.claims.is_empty() { Level::Warning } else { Level::Undecided };
        let message = "no application or production cluster could be read".into();
        let place = outcome.development.first().map(|broker| broker.place.clone());
        let help = "name the files that have the settings, or run the application with `sim test`";
        all.push(Finding::new(level, "nothing-checked", message, place).with_help(help));
    }
    let mut findings = merged(all);
    widen_questions(&mut findings);
    for finding in &mut findings {
        let place = finding.occurrences[0].place.as_ref();
        if let Some(source) = place.and_then(|place| outcome.source_of(place)) {
            let text = format!("that line is generated; change {source}, or a file that it uses");
            finding.advice.insert(0, ("source", text));
        }
    }
    findings.sort_by_key(|finding| {
        let Finding { level, rank, is_of_servers, rule, .. } = *finding;
        // Only acks=0 loses records without the failure of a broker.
        let is_rarer = rule != Cause::Acks0.id();
        let places = Reverse(finding.occurrences.len());
        (level, rank, finding.kinds.is_empty(), is_of_servers, is_rarer, places)
    });
    findings
}

/// Asks one question about a whole file if all of its many unknown lines have the same one.
fn widen_questions(findings: &mut [Finding]) {
    const LEAST_LINES: usize = 3;
    let occurrences = findings.iter_mut().flat_map(|finding| &mut finding.occurrences);
    let mut files: BTreeMap<String, Vec<&mut Question>> = BTreeMap::new();
    for question in occurrences.filter_map(|occurrence| occurrence.question.as_mut()) {
        files.entry(question.place.file.clone()).or_default().push(question);
    }
    for questions in files.values_mut().filter(|questions| questions.len() >= LEAST_LINES) {
        if questions.iter().all(|question| question.statements == questions[0].statements) {
            questions.iter_mut().for_each(|question| question.place.line = None);
        }
    }
}

fn merged(all: Vec<Finding>) -> Vec<Finding> {
    let mut distinct: BTreeMap<Identity, Finding> = BTreeMap::new();
    for mut finding in all {
        let occurrences = std::mem::take(&mut finding.occurrences);
        let Finding { level, rule, .. } = finding;
        let lacks_fix = occurrences[0].changes.is_empty();
        let identity = Identity { level, rule, message: finding.message.clone(), lacks_fix };
        let known = distinct.entry(identity).or_insert(finding);
        occurrences.into_iter().for_each(|occurrence| known.add(occurrence));
    }
    for finding in distinct.values_mut() {
        finding.occurrences.sort_by(|one, other| one.place.cmp(&other.place));
    }
    distinct.into_values().collect()
}

/// A simulated problem that the report shows.
struct Problem<'a> {
    risk: &'a Risk,
    level: Level,
    doubt: Option<Doubt<'a>>,
}

impl<'a> Problem<'a> {
    fn of(summary: &Summary<'_>, analysis: &'a Analysis, risk: &'a Risk) -> Option<Problem<'a>> {
        if risk.is_routine(&analysis.claims) {
            return None;
        }
        let doubt = match summary.basis(analysis, risk) {
            Basis::Known => None,
            Basis::OtherClient | Basis::Uncertain(Doubt::Unread(_)) => return None,
            Basis::Uncertain(Doubt::NoClient(_)) if risk.fix.is_none() => return None,
            Basis::Uncertain(doubt) => Some(doubt),
        };
        let mut claims = analysis.claims.iter().filter(|claim| claim.kind == risk.statement.kind);
        let exceeds_claim = claims.any(|claim| {
            let mut rows = risk.seen.iter().map(|run| &analysis.rows[run.row]);
            rows.any(|row| row.violation(claim, &analysis.claims).is_some())
        });
        let level = match exceeds_claim {
            true if doubt.is_none() => Level::Error,
            true => Level::Undecided,
            false if risk.fix.is_none() && risk.statement.kind == ClaimKind::Reprocessed => {
                Level::Note
            }
            false => Level::Warning,
        };
        Some(Problem { risk, level, doubt })
    }

    fn is_covered_by(&self, other: &Problem<'_>) -> bool {
        let fixes = self.risk.fix.as_ref().zip(other.risk.fix.as_ref());
        fixes.is_some_and(|(own, other)| {
            own.changes.iter().all(|change| other.changes.contains(change))
        })
    }
}

/// Returns one finding for all problems that one fix covers.
fn of_risks(summary: &Summary<'_>, analysis: &Analysis) -> Vec<Finding> {
    let problems = analysis.risks.iter().filter_map(|risk| Problem::of(summary, analysis, risk));
    let mut problems = Vec::from_iter(problems);
    problems.sort_by_key(|problem| problem.level);
    let mut findings = Vec::new();
    while !problems.is_empty() {
        let first = problems.remove(0);
        let mut finding = of_problem(summary, analysis, &first);
        let others = problems.extract_if(.., |other| other.is_covered_by(&first));
        finding.kinds.extend(others.map(|other| other.risk.statement.kind));
        finding.kinds.dedup();
        findings.push(finding);
    }
    findings
}

fn of_problem(summary: &Summary<'_>, analysis: &Analysis, problem: &Problem<'_>) -> Finding {
    let risk = problem.risk;
    let kind = risk.statement.kind;
    let mut explanation = vec![
        ("when", analysis.rows[risk.seen[0].row].failure.description.into()),
        ("cause", causes::text(risk.statement.cause).into()),
    ];
    if problem.doubt == Some(Doubt::Guess) {
        let text = "no file states the deciding value; add the output of `kafka-topics --describe`";
        explanation.push(("assumed", text.into()));
    } else if let Some(Doubt::NoClient(client)) = problem.doubt {
        let name = client.name();
        explanation.push(("assumed", format!("a default {name}; name both clients' files")));
    }
    let mut advice = risk.verification();
    advice.extend(saved::reproduction(summary, analysis, risk));
    Finding {
        level: problem.level,
        rule: risk.statement.cause,
        message: causes::effect(kind).into(),
        kinds: vec![kind],
        occurrences: occurrences(analysis, risk),
        explanation,
        advice,
        ignorable_key: None,
        is_known_issue: false,
        rank: rank(kind),
        is_of_servers: !analysis.deployment.has_producer() && !analysis.deployment.has_consumer(),
    }
}

fn main_file(analysis: &Analysis) -> Option<Place> {
    let files = analysis.deployment.files();
    files.first().map(|(name, _)| Place { file: (*name).into(), line: None })
}

/// Returns the place of the first change that is in one of the user's files.
fn changed_place(analysis: &Analysis, changes: &[Change]) -> Option<Place> {
    let files = analysis.deployment.files();
    let change = changes.iter().find(|change| {
        change.line.is_some() || files.iter().any(|(name, _)| *name == change.file)
    })?;
    Some(Place { file: change.file.clone(), line: change.line })
}

/// Returns the line of a setting. A default gets the first line that configures the same client.
fn source_place(analysis: &Analysis, source: &Source) -> Option<Place> {
    let place = source.place.as_ref()?;
    let others = analysis.sources.iter().filter(|other| other.section == source.section);
    let others = others.flat_map(|other| &other.place).filter(|other| other.file == place.file);
    let line = place.line.or_else(|| others.filter_map(|other| other.line).min());
    Some(Place { file: place.file.clone(), line })
}

fn describe(source: &Source) -> String {
    let Source { name, value, origin, place, .. } = source;
    match place.as_ref().is_some_and(|place| place.to_string() == *origin) {
        true => format!("{name}={value}"),
        false => format!("{name}={value} ({origin})"),
    }
}

/// Returns the place of the responsible setting, and those of the other topics that need a change.
fn occurrences(analysis: &Analysis, risk: &Risk) -> Vec<Occurrence> {
    let changed = risk.changed_settings();
    let mut settings = causes::setting(risk.statement.cause).into_iter().chain(changed);
    let source = settings
        .find_map(|setting| analysis.sources.iter().find(|source| source.setting == setting));
    let changes = risk.fix.as_ref().map(|fix| fix.changes.clone()).unwrap_or_default();
    let place = source.and_then(|source| source_place(analysis, source));
    let place = place.or_else(|| changed_place(analysis, &changes)).or_else(|| main_file(analysis));
    let version = source.and_then(|source| source.version.clone());
    let first =
        Occurrence { place, setting: source.map(describe), changes, version, question: None };
    let mut all = vec![first.clone()];
    let Some(fix) = &risk.fix else { return all };
    for topic in &analysis.topics[1..] {
        let mut changes =
            analysis.deployment.changes(topic, &fix.verified.fix.set).unwrap_or_default();
        changes.retain(|change| !first.changes.contains(change));
        let place = changed_place(analysis, &changes).or_else(|| first.place.clone());
        all.push(Occurrence { place, changes, ..first.clone() });
    }
    all
}

/// Returns a finding for everything that an analysis could not take into account.
fn of_doubts(outcome: &Outcome<'_>, summary: &Summary<'_>, analysis: &Analysis) -> Vec<Finding> {
    let results = summary.claim_results(analysis);
    let mut findings = Vec::new();
    for unread in analysis.unread.iter().filter(|unread| !summary.is_ignored(unread)) {
        let matters = results.iter().any(|result| result.doubts.contains(&Doubt::Unread(unread)));
        findings.push(of_unread(outcome, unread, matters, main_file(analysis)));
    }
    for doubt in results.iter().flat_map(|ClaimResult { doubts, .. }| doubts) {
        if matches!(doubt, Doubt::NoClient(client) if !summary.roles.has(*client)) {
            let place = main_file(analysis);
            let finding = Finding::new(Level::Undecided, "no-client", doubt.to_string(), place);
            findings.push(finding.with_help("name its files too, or remove the claim about it"));
        }
    }
    for row in analysis.rows.iter() {
        let Some(run) = row.incomplete_reason() else { continue };
        let level = if results.is_empty() { Level::Warning } else { Level::Undecided };
        let message = "a simulation could not finish with these settings".into();
        let mut finding = Finding::new(level, "incomplete", message, main_file(analysis));
        finding.explanation.push(("when", row.failure.description.into()));
        finding.explanation.push(("cause", analysis.names.fill_in(&run.reason)));
        finding.explanation.push(("names", PROCESS_NAMES.into()));
        findings.push(finding.with_help("fix the other findings first; -v shows every such run"));
    }
    findings
}

/// Returns the text of an error without its place and its fix.
fn message(Error { key, what, .. }: &Error) -> String {
    if key.is_empty() { what.clone() } else { format!("{key}: {what}") }
}

fn unread_level(unread: &Unread, claims: &[Claim], affects_claim: bool) -> Level {
    match affects_claim {
        true => Level::Undecided,
        false if claims.is_empty() && (unread.is_decisive() || unread.affects(ClaimKind::Lost)) => {
            Level::Warning
        }
        false => Level::Note,
    }
}

fn unread_rule(kind: UnreadKind) -> &'static str {
    const RULES: [(UnreadKind, &str); 5] = [
        (UnreadKind::UnknownValue, "unknown-value"),
        (UnreadKind::Guessed, "guessed-value"),
        (UnreadKind::Overlay, "unread-overlay"),
        (UnreadKind::TopicInCode, "topic-in-code"),
        (UnreadKind::KnownIssue, "kafkajs-concurrent-sends"),
    ];
    RULES.iter().find(|(known, _)| *known == kind).map_or("unread-key", |(_, rule)| rule)
}

fn of_unread(
    outcome: &Outcome<'_>,
    unread: &Unread,
    affects_claim: bool,
    fallback: Option<Place>,
) -> Finding {
    let is_guess = unread.kind == UnreadKind::Guessed;
    let level = unread_level(unread, &outcome.claims, affects_claim);
    let place = unread.place.clone().or(fallback);
    let mut finding =
        Finding::new(level, unread_rule(unread.kind), message(&unread.warning), place);
    if level != Level::Note {
        let claims = Vec::from_iter(outcome.claims.iter().map(|claim| claim.kind));
        finding.occurrences[0].question = outcome.assumptions.question(unread, &claims);
    }
    finding.occurrences[0].changes.extend(unread.fix.clone());
    finding.is_of_servers = is_guess;
    if !is_ordinary(unread) {
        let worst = SEVERITY.iter().position(|kind| unread.affects(*kind));
        finding.rank = worst.unwrap_or(finding.rank);
    } else if level == Level::Undecided && unread.kind != UnreadKind::UnknownValue {
        finding.ignorable_key = Some(unread.key.clone());
    }
    if let Some(place) = unread.place.as_ref().filter(|_| unread.kind == UnreadKind::TopicInCode) {
        let unused = option("--assume", &format!("{}:no-effect", place.file));
        finding = finding.with_help(&format!("if production does not use these topics: {unused}"));
    }
    finding.with_help(&unread.warning.fix)
}

fn of_unreadable(outcome: &Outcome<'_>, file: &Unreadable<'_>) -> Vec<Finding> {
    if file.unread.is_empty() {
        let level = if outcome.claims.is_empty() { Level::Warning } else { Level::Undecided };
        let finding = Finding::new(level, "not-read", message(&file.error), file.place.clone());
        let exclusion = file.place.as_ref().filter(|_| level == Level::Undecided).map(|place| {
            format!("if production does not use the file: {}", option("--exclude", &place.file))
        });
        return vec![finding.with_help(&file.error.fix).with_help(&exclusion.unwrap_or_default())];
    }
    let open = file.unread.iter().filter(|unread| !is_ignored(&outcome.args.ignore_key, unread));
    let findings = open.map(|unread| {
        let matters = outcome.claims.iter().any(|claim| unread.affects(claim.kind));
        of_unread(outcome, unread, matters, file.place.clone())
    });
    findings.collect()
}

fn of_known_issue(Exposure { issue, place, workaround, .. }: Exposure) -> Finding {
    let id = match issue == KnownIssue::LibrdkafkaFirstBatch {
        true => "librdkafka-first-batch",
        false => "kafkajs-leader-move",
    };
    let rule = rules::find(id).expect("each known issue has a rule");
    let mut finding = Finding::new(Level::Warning, id, rule.summary.into(), place);
    finding.is_known_issue = true;
    finding.rank = rank(ClaimKind::Lost);
    if workaround.is_none() {
        finding.advice.push(("fix", rule.fix.trim_end_matches('.').to_lowercase()));
    }
    finding.occurrences[0].changes.extend(workaround);
    finding
}

/// Returns the options that matched nothing, and the comments that cannot be read.
fn of_assumptions(outcome: &Outcome<'_>) -> Vec<Finding> {
    let unused = outcome.assumptions.unused().map(|assumption| {
        let message = format!("--assume {assumption} matches nothing that is unknown");
        Finding::new(Level::Warning, "unused-assumption", message, None)
    });
    let invalid = outcome.assumptions.invalid().map(|(place, error)| {
        Finding::new(Level::Warning, "invalid-assumption", error.to_string(), Some(place.clone()))
    });
    unused.chain(invalid).map(|finding| Finding { rank: 0, ..finding }).collect()
}
