//! The result of a test. `classes` has its table, and `rows` words the coverage. `json` and
//! `search_json` have the keys of `--json`, and `page` has the data of the HTML page.

mod accept;
mod bugs;
mod classes;
mod clock;
mod code;
mod conclusion;
mod effects;
mod health;
mod invariants;
mod json;
mod network;
mod page;
mod quick;
mod race;
mod reached;
mod rows;
mod search_json;
mod shards;
mod stores;
#[cfg(test)]
mod tests;
mod writes;

use std::fmt::Write as _;
use std::time::Duration;

use seedlog::collections::CompactSort as _;
use seedlog_judge::lines::Lines;
use seedlog_lines::Reach;
use seedlog_run::delivery::counted;
use seedlog_run::run::{Verdict, shell_word};
use seedlog_serve::{Session, recording};
use serde_json::{Map, Value};

use crate::baseline::Baseline;
use crate::claim::Kind;
use crate::code::Listing;
use crate::conclusion::{Pass, Undecided};
use crate::coverage::{Coverage, Example};
use crate::diagnosis::{Culprit, Diagnosis, Fact, KnownIssue, framework_name, outline};
use crate::fault::{Fault, describe_all};
use crate::history::describe_duration;
use crate::invariant::Condition;
use crate::proposal::propose;
use crate::results::{Finding, Reruns, Results, Settings};
use crate::resume::Resume;
use crate::review::Review;
use crate::secrets::{HIDDEN, Redact, Secrets};
use crate::spec::Test;
use crate::trial::{End, Finished, Note};
use crate::undecided::ReasonId;
use crate::verdict::{Violation, proposed_one_of};
pub use classes::ClassTable;
use code::{CodeReport, Lead};
use conclusion::{Conclusion, help};
pub use effects::{Effects, printable};
use quick::QuickReport;
pub use rows::{describe_baseline, describe_requests, describe_rounds};
pub use shards::{ShardError, merge_shards};

/// The number of log lines in the text of an undecided test.
const LAST_LINES: usize = 10;
const MIN_LABEL_WIDTH: usize = 8;
const COUNTS: &str =
    "the count of a bug is from one trial; the table has the most of any fault in any trial";

const MORE: &str = "the search stopped at its first bug; without --fail-fast it lists the distinct \
    ones, and --verbose shows what was tested";

/// A label and its text.
type Row = (&'static str, String);

pub fn number(count: usize) -> u64 {
    count.try_into().unwrap_or(u64::MAX)
}

/// The recording of a trial's cluster cannot be replayed, for this reason.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct UnreadableCluster(String);

/// What the JSON and the page say about the whole search.
#[derive(Default)]
struct Totals {
    json: Map<String, Value>,
    grid: Value,
    classes: ClassTable,
    lines: Lines,
    listings: Vec<Listing>,
}

impl Totals {
    fn new(test: &Settings, results: &Results, time: Duration) -> Totals {
        let classes = ClassTable::new(test, results);
        let json = search_json::to_map(test, results, &classes, time);
        let (lines, listings) = (results.lines.clone(), results.listings.clone());
        Totals { json, grid: page::grid(results), classes, lines, listings }
    }
}

/// The rows of a result, in the order of its text.
#[derive(Default)]
pub struct Rows {
    /// What a pass has reached in the code.
    reached: Vec<Row>,
    /// The cause and the fix, which come before the timeline.
    diagnosis: Vec<Row>,
    /// Further facts and hints about the trial.
    advice: Vec<Row>,
    /// The commands, the files and the options for another run.
    next_steps: Vec<Row>,
    /// What the whole search has covered.
    pub search: Vec<Row>,
}

impl Rows {
    fn of_trial(&self) -> Vec<Row> {
        [&self.diagnosis[..], &self.advice, &self.next_steps].concat()
    }
}

impl Redact for Rows {
    fn hide(&mut self, secrets: &Secrets) {
        let Rows { reached, diagnosis, advice, next_steps, search } = self;
        for (_, text) in [reached, diagnosis, advice, next_steps, search].into_iter().flatten() {
            text.hide(secrets);
        }
    }
}

/// The result of a test, or one of its further results.
pub struct Outcome {
    pub verdict: Verdict,
    /// What held or was violated, or why that is undecided.
    pub summary: String,
    /// The steps that led to the result.
    pub steps: Vec<Note>,
    pub(crate) rows: Rows,
    /// The output of the application in the trial that is shown.
    pub log: Vec<Note>,
    /// The cluster of that trial, if it was requested.
    pub session: Option<Session>,
    /// The scenario that repeats that trial, if it needs debugging.
    pub replay: Option<String>,
    /// The other findings, and the trials that hung or stalled.
    pub further: Vec<Outcome>,
    /// Those that were hidden. The cluster still has them.
    secrets: Secrets,
    /// Why it is undecided.
    reason: Option<ReasonId>,
    /// The word before the summary.
    label: &'static str,
    /// Whether the log and the replay file are those of a trial that shows a problem.
    shows_trial: bool,
    facts: Vec<Fact>,
    finding: Option<Finding>,
    leads: Vec<Lead>,
    /// The stacks of those leads, for the log file.
    stacks: Vec<Note>,
    /// The table for a test file that accepts the finding.
    entry: Option<String>,
    /// The line for a test file that states the finding as intended.
    intent: Option<String>,
    /// The name of the invariant that the finding violates.
    invariant: Option<String>,
    name: String,
    inputs: Vec<String>,
    dependencies: Vec<String>,
    /// What follows the replay file in the command that repeats the trial.
    rerun_options: String,
    resume: Option<Resume>,
    pub(crate) replay_path: Option<String>,
    pub(crate) log_path: Option<String>,
    totals: Totals,
    /// Whether its text has the table of classes. A search that stops at a bug has tested few.
    shows_classes: bool,
}

impl Outcome {
    fn plain(test: &Settings, conclusion: Conclusion, summary: String) -> Outcome {
        let verdict = conclusion.verdict();
        Outcome {
            verdict,
            summary,
            steps: Vec::new(),
            rows: Rows::default(),
            log: Vec::new(),
            session: None,
            secrets: Secrets::default(),
            replay: None,
            further: Vec::new(),
            reason: conclusion.reason(),
            label: verdict.name(),
            shows_trial: false,
            facts: Vec::new(),
            finding: None,
            leads: Vec::new(),
            stacks: Vec::new(),
            entry: None,
            intent: None,
            invariant: None,
            name: test.name.clone(),
            inputs: test.origins.clone(),
            dependencies: [&test.stores[..], &test.services].concat(),
            rerun_options: test.rerun_options.clone(),
            resume: None,
            replay_path: None,
            log_path: None,
            totals: Totals::default(),
            shows_classes: true,
        }
    }

    /// Adds the timeline, the log and the replay file of a trial.
    fn with_trial(
        mut self,
        test: &Settings,
        trial: &Finished,
        faults: &[Fault],
        facts: Vec<Fact>,
    ) -> Outcome {
        let note = |fact: &Fact| Note { at: fact.at, process: "".into(), message: fact.line() };
        self.steps = facts.iter().map(note).collect();
        self.facts = facts;
        self.log = trial.log.clone();
        self.replay = test.replay_file(faults, Some(trial));
        self.shows_trial = self.verdict != Verdict::Held;
        self
    }

    fn with_round(self, test: &Settings, example: &Example) -> Outcome {
        let mut facts = outline(&example.trial.history, example.time());
        facts.truncate(LAST_LINES);
        self.with_trial(test, &example.trial, example.faults(), facts)
    }

    fn of_finding(test: &Settings, baseline: Option<&Baseline>, finding: &Finding) -> Outcome {
        let Finding { diagnosis, trial, faults, reruns, .. } = finding;
        let Diagnosis { violation, summary, cause, software, .. } = diagnosis;
        let code = CodeReport::new(finding);
        let Reruns { count, reproduced, without_result, .. } = *reruns;
        let mut summary = match count {
            0 => format!("{summary} (not run again"),
            _ if reruns.is_exact && reproduced == count => format!("{summary} (reproduced exactly"),
            _ if reruns.is_exact && reproduced > 0 => {
                format!("{summary} (reproduced exactly, but not with every seed")
            }
            _ => format!("{summary} (reproduced {reproduced} of {count} times"),
        };

        if without_result > 0 {
            let _ = write!(summary, "; {without_result} stalled or missed the fault");
        }
        let conclusion = match reproduced {
            0 => Conclusion::Undecided(ReasonId::NotReproduced),
            _ => Conclusion::Violated,
        };
        // A race that needed no fault gets one, so that its replay does not depend on luck.
        let race = diagnosis.order_fault.as_ref().filter(|_| faults.is_empty());
        let mut outcome = Outcome::plain(test, conclusion, summary + ")").with_trial(
            test,
            trial,
            race.map_or(faults, std::slice::from_ref),
            code.timeline,
        );
        outcome.leads = code.leads;
        outcome.stacks = code.notes;
        outcome.rows.diagnosis.push(("cause", diagnosis.explanation.clone()));
        outcome.rows.diagnosis.extend(code.rows);
        outcome.rows.diagnosis.extend(describe_culprit(diagnosis).map(|text| ("culprit", text)));
        if let Some(issue) = KnownIssue::find(*software, *cause) {
            outcome.rows.diagnosis.push(("known", issue.text()));
        }
        outcome.rows.diagnosis.push(("fix", diagnosis.fix.clone()));
        if !test.output_files.is_empty() {
            let files = test.output_files.join(", ");
            outcome
                .rows
                .advice
                .push(("sink", format!("{files}; if that is no output, pass --ignore-file")));
        }
        outcome.rows.advice.extend(
            diagnosis.bad_rows.iter().filter(|rows| rows.rows.len() > 1).map(invariants::bad_rows),
        );
        if let Violation::Invariant(index) = violation {
            outcome.invariant = test.invariants.get(*index).cloned();
        }
        outcome.rows.advice.extend(diagnosis.interleaving.iter().map(race::row));
        outcome.rows.advice.extend(clock::timing(finding));
        let review = baseline.map(|baseline| Review::new(baseline, trial));
        if let Some(proposal) = review.and_then(|review| propose(&review, diagnosis, faults)) {
            let line = proposal.line();
            let in_file =
                if test.has_file { format!(", or add to [test]: {line}") } else { String::new() };
            outcome.rows.advice.push(("intent", format!("{proposal}{in_file}")));
            outcome.intent = Some(line);
        }
        outcome.rows.advice.push(help(cause.id()));
        outcome.rows.advice.extend(outcome.reason.map(|reason| help(reason.name())));
        if matches!(violation, Violation::Check | Violation::Claim(Kind::Lost)) {
            let text = format!(
                "the application was then idle for up to {}; if it can deliver later than that, \
                 raise --idle",
                describe_duration(finding.waited)
            );
            outcome.rows.next_steps.push(("waited", text));
        }
        if let Some(entry) = accept::entry_for(finding) {
            outcome.entry = Some(entry.to_toml());
            if test.has_file {
                outcome.rows.next_steps.extend(accept::offer(&entry));
            }
        }
        outcome.finding = Some(finding.clone());
        outcome
    }

    fn held(test: &Settings, results: &Results, pass: Pass, is_replay: bool) -> Outcome {
        let sample = &results.sample;
        let trials = counted(pass.trials(), "trial");
        let extent = match QuickReport::new(test, results) {
            Some(quick) => quick.extent(&trials),
            None if is_replay && sample.is_some() => trials,
            None => format!("{trials} with {}", shards::describe_share(pass.share())),
        };
        let mut summary = format!("{} in {extent}", judged_claims(test, results));
        let accepted = (!results.accepted.is_empty())
            .then(|| counted(number(results.accepted.len()), "accepted finding"));
        if let Some(example) = sample.as_ref().filter(|_| is_replay) {
            summary.extend(accepted.map(|findings| format!(", except for {findings}")));
            return Outcome::plain(test, Conclusion::Held(pass), summary).with_round(test, example);
        }
        if test.shard.count > 1 {
            let _ = write!(summary, ", in shard {}/{}", test.shard.index + 1, test.shard.count);
        }
        if test.names_classes && test.quick.is_none() {
            let _ = write!(summary, " ({})", ClassTable::new(test, results).held());
        }
        let exceptions = [&test.skip[..], accepted.as_slice()].concat();
        if !exceptions.is_empty() {
            let _ = write!(summary, ", except for {}", exceptions.join(", "));
        }
        if results.resumed > 0 {
            let _ = write!(summary, "; {} more had passed before --resume", results.resumed);
        }
        Outcome::plain(test, Conclusion::Held(pass), summary)
    }

    /// Returns the trials that did not decide the verdict, but need debugging.
    fn debug_outcomes(test: &Settings, coverage: &Coverage, shows_stall: bool) -> Vec<Outcome> {
        let note = |label, id: ReasonId, summary, example| Outcome {
            label,
            rows: Rows { search: vec![help(id.name())], ..Rows::default() },
            ..Outcome::plain(test, Conclusion::Undecided(id), summary).with_round(test, example)
        };
        let mut notes = Vec::new();
        if let Some(example) = coverage.stalled.as_ref().filter(|_| shows_stall)
            && let End::Stalled(reason) = &example.trial.end
        {
            let trials = counted(coverage.stalled_trials, "trial");
            let faults = describe_all(example.faults());
            notes.push(note(
                "stalled",
                reason.id,
                format!("{trials} without a result; after {faults}, {reason}"),
                example,
            ));
        }
        if let Some(example) = &coverage.restarted {
            let times = counted(coverage.restarts, "fault");
            let faults = describe_all(example.faults());
            let summary =
                format!("the application needed a restart after {times}, first after {faults}");
            notes.push(note("hung", ReasonId::NeededRestart, summary, example));
        }
        notes
    }

    pub(crate) fn new(
        test: &Settings,
        mut results: Results,
        is_replay: bool,
        time: Duration,
    ) -> Result<Outcome, UnreadableCluster> {
        let pass = results.conclude(test);
        let Results { coverage, findings, undecided, sample, .. } = &results;
        let baseline = results.baseline.as_ref();
        let (mut outcome, trial) = match (findings.first(), pass) {
            (Some(finding), _) => {
                (Outcome::of_finding(test, baseline, finding), Some(&finding.trial))
            }
            (None, None) => {
                let first = undecided.first().expect("the judge gives a pass or a reason");
                let conclusion = Conclusion::Undecided(first.reason.id);
                let mut outcome = Outcome::plain(test, conclusion, first.reason.to_string());
                outcome.rows.advice.extend(first.hints.iter().map(|hint| ("hint", hint.clone())));
                outcome.rows.advice.push(help(first.reason.id.name()));
                match &first.example {
                    Some(example) => {
                        let mut outcome = outcome.with_round(test, example);
                        if !first.faults.is_empty() {
                            outcome.replay = test.replay_file(&first.faults, None);
                        }
                        (outcome, Some(&example.trial))
                    }
                    None => {
                        let trial = sample.as_ref().map(|it| &it.trial);
                        outcome.replay = trial.and_then(|_| test.replay_file(&first.faults, None));
                        outcome.log = trial.map(|it| it.log.clone()).unwrap_or_default();
                        (outcome, trial)
                    }
                }
            }
            (None, Some(pass)) => (
                Outcome::held(test, &results, pass, is_replay),
                sample.as_ref().map(|it| &it.trial),
            ),
        };
        if let Some(baseline) = baseline.filter(|_| outcome.may_be_other_outcome())
            && let Some(line) = trial.and_then(|trial| proposed_one_of(baseline, &trial.history))
        {
            let hint =
                format!("the input has another output; if that is right, add {line} to [test]");
            outcome.rows.advice.push(("hint", hint));
        }
        outcome.add_reached(test, &results);
        if findings.is_empty() {
            outcome.rows.advice.extend(health::rows(&results));
        }
        outcome.resume.clone_from(&results.resume);
        outcome.totals = Totals::new(test, &results, time);
        outcome.rows.search.extend(accept::rows(test, &results));
        outcome.rows.search.extend(outcome.totals.classes.left_out());
        let topics = results.topics.as_ref().and_then(|topics| topics.summary.clone());
        outcome.rows.search.extend(topics.map(|text| ("topics", text)));
        outcome.rows.search.extend(rows::overview(test, &results));
        outcome
            .further
            .extend(findings.iter().skip(1).map(|it| Outcome::of_finding(test, baseline, it)));
        if results.has_plan && outcome.verdict == Verdict::Violated && !test.keep_going {
            outcome.rows.search.push(("more", MORE.into()));
            outcome.shows_classes = false;
        }
        if findings.is_empty() || (results.has_plan && test.keep_going) {
            let others = undecided.iter().skip(usize::from(findings.is_empty()));
            // Faults that would repeat a bug are left over with any budget. The table counts them.
            let is_violated = outcome.verdict == Verdict::Violated;
            let others =
                others.filter(|it| !is_violated || it.reason.id != ReasonId::BudgetTooShort);
            for Undecided { reason, .. } in others {
                outcome.rows.search.push(("missed", format!("{reason} [{}]", reason.id.name())));
            }
            outcome.rows.search.extend(outcome.totals.classes.incomplete(results.has_doubts));
            outcome.rows.search.extend(rows::caveats(coverage));
            let is_shown =
                findings.is_empty() && undecided.first().is_some_and(|it| it.example.is_some());
            if !is_replay || !is_shown {
                outcome.further.extend(Outcome::debug_outcomes(test, coverage, !is_shown));
            }
        }
        if let Some(path) = trial.and_then(|trial| trial.recording.as_ref()) {
            outcome.session =
                Some(recording::replay(path, true).map_err(UnreadableCluster)?.session);
        }
        Ok(outcome)
    }

    /// A pass says in its first lines how much of the code it is about.
    fn add_reached(&mut self, test: &Settings, results: &Results) {
        let Some(reached) = results.reached.as_ref().filter(|_| results.has_plan) else { return };
        if self.verdict == Verdict::Held {
            self.rows.reached = reached::code_rows(reached, results.clock);
            self.rows
                .reached
                .extend(QuickReport::new(test, results).iter().flat_map(QuickReport::rows));
            self.rows.reached.extend(reached::type_rows(reached));
        } else {
            self.rows.search.extend(reached::type_rows(reached));
        }
    }

    /// Returns the lines that the trials have run, in the format of LCOV.
    #[must_use]
    pub fn lcov(&self) -> String {
        Reach::lcov(&self.totals.lines)
    }

    fn may_be_other_outcome(&self) -> bool {
        self.verdict != Verdict::Held
            && self
                .finding
                .as_ref()
                .is_none_or(|finding| finding.diagnosis.violation == Violation::Claim(Kind::Lost))
    }

    /// Returns the name of the application.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Adds the files that were written for its trial.
    pub fn set_files(&mut self, replay: &str, log: Option<&str>) {
        let command = |flag: &str| {
            format!("sim test --replay {}{flag}{}", shell_word(replay), self.rerun_options)
        };
        let mut rows = vec![("rerun", command(""))];
        rows.extend(
            self.finding
                .iter()
                .any(Finding::can_be_debugged)
                .then(|| ("debug", command(" --debug"))),
        );
        rows.extend(log.map(|path| ("log", path.into())));
        self.rows.next_steps.splice(..0, rows);
        self.replay_path = Some(replay.into());
        self.log_path = log.map(Into::into);
    }

    /// Adds the command that continues an interrupted search. `arguments` are those of `sim test`.
    pub fn add_resume_command(&mut self, test: &Test, arguments: &[String]) {
        let Some(resume) = &self.resume else { return };
        let command = test.resume_command(resume, arguments);
        self.totals.json.insert("resume".into(), resume.to_string().into());
        let has_hidden =
            command.matches(HIDDEN).count() > arguments.concat().matches(HIDDEN).count();
        let mut rows = vec![("resume", command)];
        rows.extend(
            has_hidden.then(|| ("", format!("first replace each {HIDDEN} with its secret"))),
        );
        self.rows.next_steps.splice(..0, rows);
    }

    /// Returns the timeline and the application's output, in the order of their times.
    #[must_use]
    pub fn timeline(&self) -> Vec<&Note> {
        let mut all: Vec<&Note> = self.steps.iter().chain(&self.log).chain(&self.stacks).collect();
        all.compact_sort_by_key(|note| note.at);
        all
    }

    /// Returns the verdict, the timeline and the rows of its trial.
    fn trial_text(&self, label: &str) -> String {
        let mut text = format!("{label}: {}\n", self.summary);
        let Rows { reached, diagnosis, advice, next_steps, .. } = &self.rows;
        let separator = if diagnosis.is_empty() { "" } else { "\n" };
        text += &rows_text(diagnosis);
        text += separator;
        for (number, note) in (1..).zip(&self.steps).filter(|_| self.verdict != Verdict::Held) {
            let _ = writeln!(text, "  {number}. {}", note.message);
        }
        text += if self.steps.is_empty() { "" } else { separator };
        text + &rows_text(&[&reached[..], advice, next_steps].concat())
    }

    /// Adds the table of classes to the text of a search that has stopped at its first bug.
    pub const fn show_classes(&mut self) {
        self.shows_classes = true;
    }

    #[must_use]
    pub fn text(&self) -> String {
        let (findings, notes): (Vec<&Outcome>, Vec<&Outcome>) =
            self.further.iter().partition(|it| it.finding.is_some());
        let mut text = bugs::text(self, &findings);
        let table = if self.shows_classes { self.totals.classes.text() } else { String::new() };
        if !table.is_empty() {
            let _ = writeln!(text, "\n{table}");
        } else if !findings.is_empty() {
            text.push('\n');
        }
        let mut rows = self.rows.search.clone();
        if self.finding.is_some() && !table.is_empty() {
            rows.insert(0, ("counts", COUNTS.into()));
        }
        for note in notes {
            rows.push((note.label, note.summary.clone()));
            rows.extend(note.rows.of_trial());
            rows.extend_from_slice(&note.rows.search);
        }
        text += &rows_text(&rows);
        let output: Vec<&Note> = self.log.iter().filter(|line| !line.process.is_empty()).collect();
        if self.shows_trial && self.finding.is_none() && !output.is_empty() {
            text += "the application's last output:\n";
            for line in &output[output.len().saturating_sub(LAST_LINES)..] {
                let _ = writeln!(text, "  {} | {}", line.process, line.message);
            }
        }
        text
    }
}

impl Redact for Outcome {
    fn hide(&mut self, secrets: &Secrets) {
        self.secrets = secrets.clone();
        self.summary.hide(secrets);
        let notes = self.steps.iter_mut().chain(&mut self.log).chain(&mut self.stacks);
        notes.for_each(|note| note.message.hide(secrets));
        self.rows.hide(secrets);
        self.further.iter_mut().for_each(|outcome| outcome.hide(secrets));
        self.leads.iter_mut().for_each(|lead| lead.hide(secrets));
        self.facts.iter_mut().for_each(|fact| fact.text.hide(secrets));
        self.inputs.iter_mut().for_each(|origin| origin.hide(secrets));
        self.dependencies.iter_mut().for_each(|text| text.hide(secrets));
        self.entry.iter_mut().chain(&mut self.intent).for_each(|text| text.hide(secrets));
        if let Some(Finding { diagnosis, .. }) = &mut self.finding {
            diagnosis.summary.hide(secrets);
            diagnosis.explanation.hide(secrets);
            diagnosis.fix.hide(secrets);
            if let Some(race) = &mut diagnosis.interleaving {
                let requests = race.requests.iter_mut().map(|request| &mut request.text);
                requests.chain(&mut race.handlers).for_each(|text| text.hide(secrets));
            }
        }
        self.totals.json.values_mut().for_each(|value| value.hide(secrets));
        self.totals.grid.hide(secrets);
    }
}

/// Says where to look, unless the traffic shows no more than that it is the application.
fn describe_culprit(Diagnosis { culprit, software, library, .. }: &Diagnosis) -> Option<String> {
    let library = library.as_ref().map(|name| format!(" ({name})")).unwrap_or_default();
    match (*culprit)? {
        Culprit::Application => None,
        Culprit::Settings => Some("the application's settings".into()),
        Culprit::ClientLibrary => Some(format!("the client library{library}")),
        Culprit::ApplicationOrClient => {
            let framework = framework_name(*software).unwrap_or("a framework that it uses");
            Some(format!("the application, {framework}, or its client library{library}"))
        }
    }
}

/// Lists the claims and the invariants that a pass is about.
fn judged_claims(test: &Settings, results: &Results) -> String {
    let baseline = results.baseline.as_ref();
    let is_check_only = baseline.is_some_and(|baseline| baseline.is_check_only());
    // The other claims need tokens.
    let judged = (test.claims.iter())
        .filter(|claim| !is_check_only || matches!(claim.kind, Kind::Changed | Kind::Stuck));
    let mut claims: Vec<String> = judged.map(ToString::to_string).collect();
    claims.extend((is_check_only && test.has_check).then(|| "the check passes".into()));
    if baseline.is_some_and(|baseline| baseline.scope.intent.forbids_harm) {
        claims.push("no repeated or changed effect".into());
    }
    let recovery = baseline.and_then(|baseline| baseline.scope.max_recovery);
    claims.extend(recovery.map(|time| format!("recovery <= {}", humantime::format_duration(time))));
    let invariants = baseline.into_iter().flat_map(|baseline| &baseline.scope.invariants);
    claims.extend(
        invariants
            .filter(|invariant| invariant.condition != Condition::Sometimes)
            .map(|invariant| format!("{:?}", invariant.name)),
    );
    claims.join(", ")
}

fn rows_text(rows: &[Row]) -> String {
    let width = rows.iter().map(|(label, _)| label.len() + 1).fold(MIN_LABEL_WIDTH, usize::max);
    let lines = rows.iter().map(|(label, text)| {
        let colon = if label.is_empty() { "" } else { ":" };
        let text = text.replace('\n', &format!("\n{:width$} ", ""));
        format!("{:<width$} {text}\n", format!("{label}{colon}"))
    });
    lines.collect()
}
