//! The result of a test, as text and as JSON.

use std::fmt::Write as _;
use std::time::Duration;

use seedlog_sim_live::{Session, recording};
use seedlog_sim_run::delivery::counted;
use seedlog_sim_run::run::{self, shell_word};
use serde_json::{Value, json};

use crate::baseline::KINDS;
use crate::coverage::Coverage;
use crate::diagnosis::{Cause, Diagnosis};
use crate::fault::Fault;
use crate::spec::Test;
use crate::trial::{Finished, Note};

/// The number of log lines in the text of an undecided test.
const LAST_LINES: usize = 10;

/// A failure with its reruns.
#[derive(Clone, Debug)]
pub struct Finding {
    pub diagnosis: Diagnosis,
    pub trial: Finished,
    pub faults: Vec<Fault>,
    pub reproduced: usize,
    pub reruns: usize,
    pub found_after: Duration,
}

/// The end of a search, with a trial to show.
pub enum Verdict {
    Held(Finished),
    Undecided(String, Option<Finished>),
    Found(Box<Finding>),
}

/// The result of a test.
pub struct Outcome {
    pub verdict: run::Verdict,
    /// What held or was violated, or why that is undecided.
    pub summary: String,
    pub story: Vec<Note>,
    /// The cause, the fix and the coverage.
    pub rows: Vec<(&'static str, String)>,
    /// The output of the application in the trial that is shown.
    pub log: Vec<Note>,
    /// The cluster of that trial, if it was asked for.
    pub session: Option<Session>,
    /// The scenario that repeats a failure.
    pub replay: Option<String>,
    json: Value,
}

impl Outcome {
    pub(crate) fn new(
        test: &Test,
        verdict: Verdict,
        coverage: &Coverage,
        time: Duration,
    ) -> Result<Outcome, String> {
        let mut rows = coverage.rows(test, matches!(verdict, Verdict::Found(_)));
        let covered = coverage.by_request().into_iter().map(|((process, request), (run, planned))| {
            json!({ "process": process, "request": request, "run": run, "planned": planned })
        });
        let seen: serde_json::Map<String, Value> = KINDS
            .iter()
            .zip(coverage.seen)
            .map(|(kind, it)| (kind.key().into(), it.0.into()))
            .collect();
        let mut json = json!({
            "trials": coverage.trials, "stalled": coverage.stalled.0, "seconds": time.as_secs(),
            "coverage": covered.collect::<Vec<Value>>(), "trials_with": seen, "cause": null,
        });
        let (mut story, mut replay) = (Vec::new(), None);
        let (verdict, summary, trial) = match verdict {
            Verdict::Held(trial) => {
                let mut claims: Vec<String> = test.claims.iter().map(ToString::to_string).collect();
                if coverage.is_check_only {
                    claims = vec!["the check passes".into()];
                }
                (
                    run::Verdict::Held,
                    format!(
                        "{} in {}",
                        claims.join(", "),
                        counted(coverage.trials - coverage.stalled.0, "trial")
                    ),
                    Some(trial),
                )
            }
            Verdict::Undecided(why, trial) => (run::Verdict::Undecided, why, trial),
            Verdict::Found(finding) => {
                let Finding { diagnosis, trial, faults, reproduced, reruns, found_after } =
                    *finding;
                let Diagnosis { summary, kind, count, cause: Cause(id, cause, fix), .. } =
                    diagnosis;
                let waited = format!(
                    "the application was then idle for {} s; if it can deliver later than that, \
                     raise --idle",
                    trial.idle.as_secs()
                );
                rows.splice(..0, matches!(kind, "lost" | "check").then_some(("waited", waited)));
                rows.splice(..0, [("cause", cause.into()), ("fix", fix.into())]);
                (story, replay) = (diagnosis.story, Some(test.replay_file(&faults)));
                let more = json!({
                    "kind": kind, "count": count, "cause": id, "explanation": cause, "fix": fix,
                    "faults": faults, "reproduced": reproduced, "reruns": reruns,
                    "found_after_ms": seedlog::time::millis(found_after),
                });
                more.as_object()
                    .into_iter()
                    .flatten()
                    .for_each(|(key, value)| json[key] = value.clone());
                let verdict =
                    if reproduced > 0 { run::Verdict::Violated } else { run::Verdict::Undecided };
                (
                    verdict,
                    format!("{summary} (reproduced {reproduced} of {reruns} times)"),
                    Some(trial),
                )
            }
        };
        let recording = trial.as_ref().and_then(|trial| trial.recording.as_ref());
        let session =
            recording.map(|path| recording::replay(path, true)).transpose()?.map(|it| it.session);
        let (notes, log) = trial.map(|trial| (trial.notes, trial.log)).unwrap_or_default();
        if story.is_empty() && verdict == run::Verdict::Undecided {
            story = notes.into_iter().take(LAST_LINES).collect();
        }
        Ok(Outcome { verdict, summary, story, rows, log, session, replay, json })
    }

    /// Adds the files that were written for a failure.
    pub fn set_files(&mut self, replay: &str, log: Option<&str>) {
        let rerun = ("rerun", format!("sim test --replay {}", shell_word(replay)));
        self.rows.splice(2..2, [rerun].into_iter().chain(log.map(|it| ("log", it.into()))));
        (self.json["replay"], self.json["log"]) = (replay.into(), log.into());
    }

    /// Returns the story and the application's output, in the order of their times.
    #[must_use]
    pub fn timeline(&self) -> Vec<&Note> {
        let mut all: Vec<&Note> = self.story.iter().chain(&self.log).collect();
        all.sort_by_key(|note| note.at);
        all
    }

    #[must_use]
    pub fn text(&self) -> String {
        let mut text = format!("{}: {}\n", self.verdict.name(), self.summary);
        for (number, note) in (1..).zip(&self.story) {
            let _ = writeln!(text, "  {number}. {}", note.what);
        }
        for (label, row) in &self.rows {
            let _ = writeln!(text, "{:<9}{row}", format!("{label}:"));
        }
        if self.verdict == run::Verdict::Undecided && self.replay.is_none() && !self.log.is_empty()
        {
            text += "the application's last output:\n";
            for Note { who, what, .. } in &self.log[self.log.len().saturating_sub(LAST_LINES)..] {
                let _ = writeln!(text, "  {who} | {what}");
            }
        }
        text
    }

    #[must_use]
    pub fn json(&self) -> Value {
        let mut json = self.json.clone();
        (json["verdict"], json["summary"]) =
            (self.verdict.name().into(), self.summary.clone().into());
        json["story"] = self.story.iter().map(|note| note.what.clone()).collect();
        json["text"] = self.text().into();
        json
    }
}
