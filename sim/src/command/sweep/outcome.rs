//! How the runs of a sweep have ended, for people and for CI systems. It is all told from their
//! JSON, so that `sim merge` tells the same as one sweep would.

use std::fmt::Write as _;

use serde::Deserialize;

use super::plan::Place;
use crate::command::cli::Leeway;
use crate::run::Verdict;

/// What is needed of a run's JSON.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Outcome {
    pub scenario: String,
    pub seed: u64,
    verdict: String,
    why: String,
    digest: String,
    events: u64,
    acked: u64,
    violations: Vec<Broken>,
    repro: String,
    pub sweep: Place,
    /// Few enough runs of its scenario are undecided.
    #[serde(skip)]
    is_within_leeway: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
struct Broken {
    code: String,
    name: String,
    detail: String,
}

impl Outcome {
    /// What it means for the sweep. A script of the zoo need not come about with every seed.
    pub fn counts_as(&self) -> Verdict {
        match self.verdict.as_str() {
            "held" => Verdict::Held,
            "undecided" if self.sweep.zoo || self.is_within_leeway => Verdict::Held,
            "undecided" => Verdict::Undecided,
            _ if self.violations.first().is_some_and(|it| it.code == "panic") => Verdict::Panicked,
            _ => Verdict::Violated,
        }
    }

    pub fn fails(&self) -> bool {
        self.counts_as() != Verdict::Held
    }

    /// A run that is not held, in two lines. The second is the command that repeats it.
    pub fn red(&self) -> String {
        let Outcome { scenario, seed, verdict, repro, .. } = self;
        let told = |Broken { code, name, detail }: &Broken| format!("{code} {name}: {detail}");
        let what = self.violations.first().map_or_else(|| self.why.clone(), told);
        format!("{scenario} seed {seed}: {verdict}: {what}\n{repro}\n")
    }
}

/// Lets the undecided runs of a scenario pass, if they are few enough.
pub fn grant(leeway: Leeway, outcomes: &mut [Outcome]) {
    for mine in outcomes.chunk_by_mut(|one, other| one.scenario == other.scenario) {
        let undecided = mine.iter().filter(|it| it.counts_as() == Verdict::Undecided).count();
        let are_few = 100 * undecided <= usize::from(leeway.undecided) * mine.len();
        mine.iter_mut().for_each(|it| it.is_within_leeway = are_few);
    }
}

pub fn worst(outcomes: &[Outcome]) -> Verdict {
    outcomes.iter().map(Outcome::counts_as).max().unwrap_or(Verdict::Held)
}

/// One line a scenario, and one for all of the zoo.
pub fn summary(outcomes: &[Outcome]) -> String {
    fn name(outcome: &Outcome) -> &str {
        if outcome.sweep.zoo { "the zoo without its bugs" } else { &outcome.scenario }
    }
    let mut text = String::new();
    for mine in outcomes.chunk_by(|one, other| name(one) == name(other)) {
        let count = |verdict: &str| mine.iter().filter(|it| it.verdict == verdict).count();
        let events: u64 = mine.iter().map(|outcome| outcome.events).sum();
        let acked: u64 = mine.iter().map(|outcome| outcome.acked).sum();
        let _ = writeln!(
            text,
            "{}: {} runs, {} held, {} violated, {} undecided; {events} events, {acked} acknowledged",
            name(&mine[0]),
            mine.len(),
            count("held"),
            count("violated"),
            count("undecided"),
        );
    }
    text
}

/// A JUnit report: a suite for each scenario, and in it a case for each seed. `gap` says why there
/// are fewer than there should be, and is a case that fails.
pub fn junit(outcomes: &[Outcome], gap: Option<&str>) -> String {
    let escape = |text: &str| {
        let legal = |c: &char| !c.is_control();
        let text: String = text.chars().filter(legal).collect();
        text.replace('&', "&amp;").replace('<', "&lt;").replace('"', "&quot;")
    };
    let counts = |some: &[Outcome], gaps: usize| {
        let failures = some.iter().filter(|outcome| outcome.fails()).count() + gaps;
        format!("tests=\"{}\" failures=\"{failures}\"", some.len() + gaps)
    };
    let mut text = String::from("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n");
    let _ = writeln!(text, "<testsuites {}>", counts(outcomes, gap.iter().len()));
    for mine in outcomes.chunk_by(|one, other| one.scenario == other.scenario) {
        let name = escape(&mine[0].scenario);
        let _ = writeln!(text, "  <testsuite name=\"{name}\" {}>", counts(mine, 0));
        for outcome in mine {
            let seed = outcome.seed;
            let _ = write!(text, "    <testcase classname=\"{name}\" name=\"seed {seed}\"");
            if !outcome.fails() {
                text.push_str("/>\n");
                continue;
            }
            let kind = outcome.counts_as().name();
            let message = escape(outcome.red().lines().next().unwrap_or_default());
            let _ = writeln!(text, "><failure type=\"{kind}\" message=\"{message}\">");
            let _ = writeln!(text, "{}</failure></testcase>", escape(&outcome.repro));
        }
        text.push_str("  </testsuite>\n");
    }
    if let Some(message) = gap.map(escape) {
        let _ = writeln!(text, "  <testsuite name=\"sweep\" {}>", counts(&[], 1));
        text.push_str("    <testcase classname=\"sweep\" name=\"all runs were made\">");
        let _ = writeln!(text, "<failure type=\"undecided\" message=\"{message}\"/></testcase>");
        text.push_str("  </testsuite>\n");
    }
    text.push_str("</testsuites>\n");
    text
}
