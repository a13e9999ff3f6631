//! The output of `sim test --json`. The names of the fields are released keys.

use seedlog::time::millis;
use serde::Serialize;
use serde_json::{Map, Value};

use super::Outcome;
use super::code::{Lead, LeadJson};
use crate::code::Place;
use crate::diagnosis::{Cause, Culprit, KnownIssue};
use crate::digest::Digest;
use crate::fault::{Class, Fault};
use crate::results::Finding;
use crate::undecided::ReasonId;
use crate::verdict::Violation;

#[derive(Serialize)]
struct TestJson<'a> {
    #[serde(flatten)]
    search: &'a Map<String, Value>,
    /// It comes second, so the digest of a finding replaces that of the search.
    #[serde(flatten)]
    trial: TrialJson<'a>,
    further: Vec<TrialJson<'a>>,
    text: String,
}

#[derive(Serialize)]
struct TrialJson<'a> {
    verdict: &'a str,
    summary: &'a str,
    #[serde(rename = "story")]
    timeline: Vec<&'a str>,
    cause: Option<&'static str>,
    reason_id: Option<&'static str>,
    #[serde(flatten)]
    files: Option<FilesJson<'a>>,
    #[serde(flatten)]
    finding: Option<FindingJson<'a>>,
}

#[derive(Serialize)]
struct FilesJson<'a> {
    replay: &'a str,
    log: Option<&'a str>,
}

#[derive(Serialize)]
struct FindingJson<'a> {
    kind: &'static str,
    count: u64,
    invariant: Option<&'a str>,
    accept: Option<&'a str>,
    intent: Option<&'a str>,
    place: Option<&'a Place>,
    places: Vec<LeadJson<'a>>,
    rows: Option<&'a [String]>,
    explanation: &'a str,
    class: Class,
    fix: &'a str,
    culprit: Option<&'static str>,
    client: Option<&'a str>,
    faults: &'a [Fault],
    reproduced: usize,
    reruns: usize,
    reruns_without_result: usize,
    reruns_with_same_input: usize,
    repeats_exactly: bool,
    digest: Option<Digest>,
    trial_seed: Option<u32>,
    known_issue: Option<String>,
    found_after_ms: i64,
}

impl Outcome {
    #[must_use]
    pub fn json(&self) -> Value {
        let json = TestJson {
            search: &self.totals.json,
            trial: self.trial_json(),
            further: self.further.iter().map(Outcome::trial_json).collect(),
            text: self.text(),
        };
        serde_json::to_value(json).expect("all keys are strings")
    }

    fn trial_json(&self) -> TrialJson<'_> {
        let log = self.log_path.as_deref();
        TrialJson {
            verdict: self.label,
            summary: &self.summary,
            timeline: self.steps.iter().map(|note| &*note.message).collect(),
            cause: self.finding.as_ref().map(|finding| finding.diagnosis.cause).map(Cause::id),
            reason_id: self.reason.map(ReasonId::name),
            files: self.replay_path.as_deref().map(|replay| FilesJson { replay, log }),
            finding: self.finding.as_ref().map(|finding| self.finding_json(finding)),
        }
    }

    fn finding_json<'a>(&'a self, finding: &'a Finding) -> FindingJson<'a> {
        let Finding { diagnosis, faults, reruns, found_after, trial, .. } = finding;
        let clock = &trial.observations.clock;
        FindingJson {
            kind: match diagnosis.violation {
                Violation::Check => "check",
                Violation::Invariant(_) => "invariant",
                Violation::Copies => "copies",
                Violation::Recovery => "recovery",
                Violation::Claim(kind) => kind.key(),
            },
            count: diagnosis.count,
            invariant: self.invariant.as_deref(),
            accept: self.entry.as_deref(),
            intent: self.intent.as_deref(),
            place: self.leads.iter().find_map(|lead| lead.place.as_ref()),
            places: self.leads.iter().map(Lead::json).collect(),
            rows: diagnosis.bad_rows.as_ref().map(|bad| &bad.rows[..]),
            explanation: &diagnosis.explanation,
            class: Class::of(faults),
            fix: &diagnosis.fix,
            culprit: diagnosis.culprit.map(Culprit::key),
            client: diagnosis.library.as_deref(),
            faults,
            reproduced: reruns.reproduced,
            reruns: reruns.count,
            reruns_without_result: reruns.without_result,
            reruns_with_same_input: reruns.with_same_input,
            repeats_exactly: reruns.is_exact,
            digest: clock.digest,
            trial_seed: clock.conditions.map(|conditions| conditions.seed),
            known_issue: KnownIssue::find(diagnosis.software, diagnosis.cause)
                .map(KnownIssue::link),
            found_after_ms: millis(*found_after),
        }
    }
}
