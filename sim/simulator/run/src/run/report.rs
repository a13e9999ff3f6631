//! The result of a run: its verdict, and everything that is reported with it.

use std::fmt::{self, Display, Formatter};

pub use seedlog_catalog::text::shell_word;
use serde_json::{Value, json};

use seedlog::event::CoveragePoint;
use seedlog::time::{Duration, Instant, millis};
use seedlog_cluster::scenario::claims::{Claim, ClaimKind};
use seedlog_cluster::scenario::require::is_counter;
use seedlog_cluster::scenario::{Limit, Requirement, Scenario};
use seedlog_invariants::{Check, Checkers, Count, Family, KnownIssue, Property, Subject};
use seedlog_world::Fault;

use super::{Ending, RunView, Stop, cause};
use crate::cause::Cause;
use crate::delivery::{self, DeliveryReport, Fix, Note, Percentiles, Reason, Statement, Summary};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verdict {
    Held,
    Undecided,
    Violated,
    /// The core or the simulator panicked.
    Panicked,
}

impl Verdict {
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Verdict::Held => "held",
            Verdict::Violated | Verdict::Panicked => "violated",
            Verdict::Undecided => "undecided",
        }
    }

    #[must_use]
    pub const fn exit_code(self) -> u8 {
        match self {
            Verdict::Held => 0,
            Verdict::Violated => 1,
            Verdict::Undecided => 3,
            Verdict::Panicked => 101,
        }
    }
}

/// A claim or a limit of the scenario.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Bound {
    Claim(Claim),
    Limit(Limit),
}

impl Display for Bound {
    /// Formats the bound in scenario syntax, such as `lost = 0`.
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Bound::Claim(claim) => claim.fmt(f),
            Bound::Limit(Limit { name, at_most }) => write!(f, "{name} <= {at_most}"),
        }
    }
}

/// One violation of an invariant or claim.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    #[doc(hidden)]
    pub property: Property,
    /// The exceeded bound, if the property is [`Property::Claims`].
    #[doc(hidden)]
    pub bound: Option<Bound>,
    /// The simulated time of the violation.
    pub at_ms: i64,
    /// The number of the event after which the violation was detected.
    pub event: u64,
    /// What was observed.
    pub detail: String,
    /// The processes, partitions, groups and records that the finding concerns.
    #[doc(hidden)]
    pub subject: Subject,
}

#[doc(hidden)]
impl Finding {
    /// Creates a finding that no checker reports, so that only `detail` names its subject.
    #[must_use]
    pub fn new(property: Property, at_ms: i64, event: u64, detail: String) -> Self {
        let subject = Subject::from_text(&detail);
        Finding { property, bound: None, at_ms, event, detail, subject }
    }

    /// Returns what should have held, as a sentence.
    #[must_use]
    pub fn claim(&self) -> String {
        match &self.bound {
            Some(bound) => format!("the scenario claims {bound}"),
            None => self.property.claim().into(),
        }
    }

    /// Returns whether both findings violate the same invariant, regardless of time and place.
    #[must_use]
    pub fn is_like(&self, other: &Finding) -> bool {
        self.property == other.property && self.bound == other.bound
    }

    /// Returns whether the finding violates a claim or a limit of the scenario.
    #[must_use]
    pub fn is_of_claims(&self) -> bool {
        self.property == Property::Claims
    }

    /// Returns whether the finding violates a claim of this kind.
    #[must_use]
    pub fn violates(&self, kind: ClaimKind) -> bool {
        matches!(&self.bound, Some(Bound::Claim(claim)) if claim.kind == kind)
    }

    /// Returns whether a conformance check reports the finding, which need not break any guarantee.
    #[must_use]
    pub fn is_deviation(&self) -> bool {
        self.property.family() == Family::Conformance
    }

    /// Returns the label under which reports print the finding.
    #[must_use]
    pub fn label(&self) -> &'static str {
        if self.is_deviation() { "deviation" } else { "violated" }
    }

    /// Returns whether the finding concerns applications, so that the application timeline explains
    /// it.
    #[must_use]
    pub fn is_of_applications(&self) -> bool {
        matches!(self.property.family(), Family::Application | Family::Ledger | Family::User)
            || matches!(self.property, Property::Progress | Property::Claims | Property::UserPanic)
    }
}

/// The command that reproduces a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Repro {
    /// `sim run` with these arguments, which `sim explain` and other commands accept too.
    Run(String),
    /// Another command line, such as that of a replay or a user's test.
    Other(String),
}

impl Repro {
    /// Returns the arguments of `sim run`, if that reproduces the run.
    #[must_use]
    pub fn run_arguments(&self) -> Option<&str> {
        match self {
            Repro::Run(arguments) => Some(arguments),
            Repro::Other(_) => None,
        }
    }
}

impl Display for Repro {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Repro::Run(arguments) => write!(f, "sim run {arguments}"),
            Repro::Other(command) => f.write_str(command),
        }
    }
}

/// The result of a run. The same run always produces the same report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    pub scenario: String,
    pub claim: String,
    pub seed: u64,
    pub verdict: Verdict,
    /// The reason for an undecided verdict.
    pub why: String,
    pub digest: String,
    pub events: u64,
    pub simulated_ms: i64,
    pub ok: u64,
    pub fail: u64,
    pub info: u64,
    pub acked: u64,
    pub consumed: u64,
    pub leaders: u64,
    pub controllers: u64,
    /// Counters of coordinators and applications, by the names that `require` uses.
    pub counters: Vec<(String, u64)>,
    /// The settings that were drawn from the seed.
    pub drawn: Vec<(String, String)>,
    /// Whether the fault budget was enforced. If not, only safety was checked.
    pub has_fault_budget: bool,
    pub faults: Vec<(String, u64)>,
    /// The number of permanent faults that were blocked because they would exceed the fault budget.
    pub held_back: u64,
    /// How often each check was evaluated and violated. Empty if the checkers were disabled.
    #[doc(hidden)]
    pub checks: Vec<(Check, Count)>,
    pub sometimes: Vec<(String, u64)>,
    /// The known Kafka issues that occurred, with their counts.
    #[doc(hidden)]
    pub known_issues: Vec<(KnownIssue, u64)>,
    pub findings: Vec<Finding>,
    /// The delivery report.
    #[doc(hidden)]
    pub statements: Vec<Statement>,
    /// The lines of the delivery report that no claim limits.
    #[doc(hidden)]
    pub notes: Vec<Note>,
    /// The longest time in which a client had work but made no progress, however short. It
    /// excludes the wait for the first assignment of a group.
    pub longest_stall: Duration,
    /// The check code or claim key of the first finding, and its cause.
    #[doc(hidden)]
    pub diagnosis: Option<(String, Reason)>,
    /// Send latencies and end-to-end latencies.
    #[doc(hidden)]
    pub latencies: Vec<(&'static str, Percentiles)>,
    /// The command that reproduces this run.
    #[doc(hidden)]
    pub repro: Repro,
    /// Whether the scenario has a script.
    #[doc(hidden)]
    pub is_scripted: bool,
}

impl RunView<'_> {
    #[must_use]
    pub fn report(&self, ending: &Ending) -> Report {
        self.report_of(ending, self.summary())
    }

    /// Builds the report around a delivery report.
    pub(super) fn report_of(&self, ending: &Ending, mut summary: Summary) -> Report {
        let scenario = self.view.scenario;
        let world = self.view.world;
        let history = self.workload.history;
        let coverage = &self.watch.marks;
        let faults = world.delivered_faults().iter().filter(|(_, count)| *count > 0);
        let mut report = Report {
            scenario: scenario.name.clone(),
            claim: scenario.claim.clone(),
            seed: world.seed().0,
            verdict: Verdict::Held,
            why: String::new(),
            digest: world.digest().to_string(),
            events: world.events(),
            simulated_ms: millis(world.now().since(Instant::ZERO)),
            ok: history.ok,
            fail: history.fail,
            info: history.info + self.workload.pending(),
            acked: self.workload.acknowledged(),
            consumed: self.workload.consumed(),
            leaders: coverage.leaders,
            controllers: coverage.controllers,
            counters: self.counters(),
            drawn: scenario.drawn.clone(),
            has_fault_budget: self.survivors.faults.has_fault_budget,
            faults: faults.map(|(fault, count)| (fault.name().to_string(), count)).collect(),
            checks: Vec::new(),
            sometimes: coverage.reached().map(|(it, count)| (it.name().into(), count)).collect(),
            held_back: self.survivors.faults.sources.iter().map(|source| source.held_back).sum(),
            known_issues: Vec::new(),
            findings: ending.findings.clone(),
            statements: std::mem::take(&mut summary.statements),
            notes: std::mem::take(&mut summary.notes),
            longest_stall: summary.longest_stall,
            diagnosis: None,
            latencies: self.latencies(),
            repro: self.repro(),
            is_scripted: !scenario.steps.is_empty(),
        };
        if let Some(checkers) = &self.watch.checkers {
            report.known_issues.extend(checkers.known_issues());
            report.checks.extend(Check::ALL.iter().map(|check| (*check, checkers.count(*check))));
            report.findings.extend(checkers.violations().iter().map(|violation| Finding {
                property: Property::Check(violation.check),
                bound: None,
                at_ms: millis(violation.at.since(Instant::ZERO)),
                event: violation.event,
                detail: violation.detail.clone(),
                subject: violation.subject.clone(),
            }));
        }
        self.judge(ending, &summary, &mut report);
        if report.verdict != Verdict::Held || self.watch.is_served() {
            report.notes.retain(|note| !Note::CAVEATS.contains(&note.kind));
        }
        report.diagnosis = self.diagnose(&summary, &report);
        let named = |text| self.watch.names.apply(self.view.name_topics(text));
        for finding in &mut report.findings {
            finding.detail = named(std::mem::take(&mut finding.detail));
            finding.subject.rename(named);
        }
        report
    }

    /// Returns the nonzero counters of coordinators and applications.
    fn counters(&self) -> Vec<(String, u64)> {
        let coordinators = self.view.coordinators;
        let checkers = self.watch.checkers.as_ref();
        let mut list: Vec<(String, u64)> = vec![
            ("reordered".into(), checkers.map_or(0, Checkers::reordered)),
            ("committed".into(), coordinators.committed),
            ("aborted".into(), coordinators.aborted),
            ("fenced".into(), self.workload.fenced()),
            ("refused".into(), checkers.map_or(0, Checkers::refused_commits)),
            ("rebalances".into(), coordinators.rebalances),
            ("rejoins".into(), coordinators.rejoins),
            ("coordinators.group".into(), coordinators.group_takeovers),
        ];
        let takeovers = coordinators.takeovers();
        list.extend(takeovers.map(|(state, count)| (format!("coordinators.{state}"), count)));
        let apps = self.watch.apps.tally.counts();
        list.extend(apps.map(|(name, count)| (name.to_string(), count)));
        list.retain(|(_, count)| *count > 0);
        list
    }

    fn latencies(&self) -> Vec<(&'static str, Percentiles)> {
        let all = self.watch.delivery.iter().flat_map(DeliveryReport::latencies);
        all.filter_map(|(name, percentiles)| Some((name, percentiles?))).collect()
    }

    /// Returns the violated claims and limits of the scenario.
    fn violated_claims(&self, report: &Report) -> Vec<Finding> {
        let Scenario { claims, limits, .. } = self.view.scenario;
        let finding = |bound: Bound, detail: String, at: Option<Instant>| {
            let at_ms = at.map_or(report.simulated_ms, |at| millis(at.since(Instant::ZERO)));
            let finding = Finding::new(Property::Claims, at_ms, report.events, detail);
            Finding { bound: Some(bound), ..finding }
        };
        let mut findings = Vec::new();
        for claim in claims {
            if let Some((detail, at)) = delivery::broken(claim, claims, &report.statements) {
                let mut finding = finding(Bound::Claim(claim.clone()), detail, at);
                finding.subject.is_loss = claim.kind == ClaimKind::Lost;
                findings.push(finding);
            }
        }
        for limit @ Limit { name, at_most } in limits {
            let count = report.count(name);
            if count > *at_most {
                let detail = format!("{name} is {count}, but the limit is {at_most}");
                findings.push(finding(Bound::Limit(limit.clone()), detail, None));
            }
        }
        findings
    }

    /// Returns the check code or claim key of the first finding, and its cause.
    fn diagnose(&self, summary: &Summary, report: &Report) -> Option<(String, Reason)> {
        let scenario = self.view.scenario;
        let finding = report.findings.first()?;
        if !finding.is_of_claims() {
            let reason =
                cause::of_invariant(scenario, report, finding, summary.group_stall.as_ref());
            return Some((finding.property.code().into(), reason));
        }
        let mut claims = scenario.claims.iter();
        Some(
            match claims.find_map(|it| delivery::worst(it, &scenario.claims, &report.statements)) {
                Some(statement) => (statement.kind.key().into(), statement.into()),
                None => (
                    finding.property.code().into(),
                    Reason::new(Cause::Limit, finding.detail.clone()),
                ),
            },
        )
    }

    fn judge(&self, ending: &Ending, summary: &Summary, report: &mut Report) {
        // A violated claim counts even if the script could not continue. It also describes a
        // group that blocks itself better than the lack of progress does.
        let is_stall = |it| summary.group_stall.is_some() && cause::is_liveness(it);
        if report.findings.iter().all(is_stall) {
            let broken = self.violated_claims(report);
            if !broken.is_empty() {
                report.findings = broken;
            }
        }
        if !report.findings.is_empty() {
            report.verdict = Verdict::Violated;
        } else if let Some(reason) =
            self.undecided_reason(ending, report).or(summary.unjudged.clone())
        {
            report.verdict = Verdict::Undecided;
            report.why = reason;
        }
    }

    /// Explains why a run without a violation proves nothing, if that is so.
    fn undecided_reason(&self, ending: &Ending, report: &Report) -> Option<String> {
        let scenario = self.view.scenario;
        if let Some(Stop::Undecided(reason)) = &ending.stop {
            return Some(reason.clone());
        }
        let survivable: &[Requirement] =
            if report.has_fault_budget { &scenario.fault_budget.require } else { &[] };
        for Requirement { name, at_least, .. } in scenario.require.iter().chain(survivable) {
            let count = report.count(name);
            if count < *at_least {
                let mut reason =
                    format!("the scenario requires {name} >= {at_least}, but the run has {count}");
                if let Some(check) = Check::of_counter(name) {
                    reason = format!(
                        "the scenario requires {} of the invariant {} ({}), but the run has \
                         {count}",
                        delivery::counted(*at_least, "check"),
                        check.id(),
                        check.claim()
                    );
                }
                if self.watch.is_served() && !scenario.workload.automatic {
                    reason += "; to run its simulated clients, add --set workload.automatic=true";
                }
                return Some(reason);
            }
        }
        if self.is_idle() && !self.watch.is_served() {
            let reason = "nothing was done: the scenario has no sends, script or faults; set \
                          workload.producers, or add applications, steps or faults";
            return Some(reason.into());
        }
        let missing = scenario.asks_for().into_iter().find(|fault| !self.has_injected(*fault));
        self.idle_app().or_else(|| missing.map(|fault| self.not_injected(fault)))
    }

    /// Returns whether a fault took effect. The delays of an aimed run do not count.
    pub(super) fn has_injected(&self, fault: Fault) -> bool {
        let world = self.view.world;
        world.delivered_faults().get(fault) > if fault == Fault::Hold { world.delayed() } else { 0 }
    }

    /// Explains why a requested fault never took effect.
    fn not_injected(&self, fault: Fault) -> String {
        let mut sources = self.survivors.faults.sources.iter();
        let name = fault.name();
        if sources
            .any(|it| it.was_blocked && it.begun == 0 && it.settings.kind.counted_as() == fault)
        {
            return format!(
                "asked for {name}, but the fault budget blocked it because the cluster would not \
                 survive it; to inject it anyway, add --set fault-budget.on=false"
            );
        }
        format!("asked for {name}, but no such fault was injected")
    }

    /// Returns whether the scenario has no writing clients, script or faults.
    fn is_idle(&self) -> bool {
        let Scenario { workload, apps, feeds, steps, faults, .. } = self.view.scenario;
        workload.producers == 0
            && apps.is_empty()
            && feeds.is_empty()
            && steps.is_empty()
            && faults.is_empty()
    }

    /// Returns the command that reproduces this run.
    fn repro(&self) -> Repro {
        let file = shell_word(&self.view.scenario.file);
        let mut line = format!("{file} --seed {}", self.view.world.seed().0);
        for text in &self.view.scenario.overrides {
            line.push_str(" --set ");
            line.push_str(&shell_word(text));
        }
        Repro::Run(line)
    }
}

impl Report {
    /// Returns the findings that reports show: the first one, and every violated claim.
    #[doc(hidden)]
    pub fn main_findings(&self) -> impl Iterator<Item = &Finding> {
        let claims = self.findings.iter().skip(1).filter(|it| it.is_of_claims());
        self.findings.first().into_iter().chain(claims)
    }

    /// Returns the total of one kind in the delivery report.
    #[doc(hidden)]
    pub fn total(&self, kind: ClaimKind) -> u64 {
        kind.total(self.statements.iter().filter(|it| it.kind == kind).map(|it| it.count))
    }

    /// Returns the distinct codes of the violated invariants.
    #[must_use]
    pub fn broken(&self) -> Vec<String> {
        let mut codes: Vec<String> =
            self.findings.iter().map(|finding| finding.property.code().into()).collect();
        codes.sort_unstable();
        codes.dedup();
        codes
    }

    /// Returns the cause of the first finding as a sentence, or `None` if there is no finding.
    #[must_use]
    pub fn cause(&self) -> Option<String> {
        self.diagnosis.as_ref().map(|(_, reason)| reason.why.clone())
    }

    /// Returns the identity of the first finding: its check code or claim key, such as `R4` or
    /// `lost`, and the identifier of its cause.
    #[must_use]
    #[doc(hidden)]
    pub fn failure(&self) -> Option<(String, &'static str)> {
        self.diagnosis.as_ref().map(|(key, reason)| (key.clone(), reason.cause))
    }

    /// Returns the untested changes that address the cause of the first finding.
    #[must_use]
    #[doc(hidden)]
    pub fn fixes(&self) -> &[Fix] {
        self.diagnosis.as_ref().map_or(&[], |(_, reason)| &reason.fixes)
    }

    /// Returns [`Self::longest_stall`] in milliseconds.
    #[must_use]
    pub fn longest_stall_ms(&self) -> u64 {
        u64::try_from(self.longest_stall.as_millis()).unwrap_or(u64::MAX)
    }

    /// Returns whether an invariant was violated or the run panicked.
    #[must_use]
    pub fn is_red(&self) -> bool {
        matches!(self.verdict, Verdict::Violated | Verdict::Panicked)
    }

    /// Returns how often a coverage point was reached.
    #[must_use]
    #[doc(hidden)]
    pub fn reached(&self, point: CoveragePoint) -> u64 {
        let known = self.sometimes.iter().find(|(name, _)| name == point.name());
        known.map_or(0, |(_, count)| *count)
    }

    /// Returns a counter by the name that `require` uses.
    #[must_use]
    pub fn count(&self, name: &str) -> u64 {
        let listed = |list: &[(String, u64)], key: &str| {
            list.iter().find(|(name, _)| name == key).map_or(0, |(_, count)| *count)
        };
        match name {
            "acked" => self.acked,
            "consumed" => self.consumed,
            "consumed.percent" => (100 * self.consumed).checked_div(self.acked).unwrap_or(0),
            "leaders" => self.leaders,
            "controllers" => self.controllers,
            _ if is_counter(name) => listed(&self.counters, name),
            _ => {
                if let Some(fault) = name.strip_prefix("fault.") {
                    return listed(&self.faults, fault);
                }
                if let Some(point) = name.strip_prefix("sometimes.") {
                    return listed(&self.sometimes, point);
                }
                let counted = Check::of_counter(name);
                let found = self.checks.iter().find(|(check, _)| Some(*check) == counted);
                found.map_or(0, |(_, count)| count.checked)
            }
        }
    }

    /// Returns the object that `--json` prints.
    #[must_use]
    pub fn json(&self) -> Value {
        let checks = self.checks.iter().map(|(check, Count { checked, violations })| {
            let key = format!("{} {}", check.code(), check.name());
            (key, json!({ "checked": checked, "violations": violations }))
        });
        let violations = self.findings.iter().map(|finding| {
            json!({
                "code": finding.property.code(),
                "name": finding.property.name(),
                "claim": finding.claim(),
                "simulated_ms": finding.at_ms,
                "event": finding.event,
                "detail": finding.detail,
            })
        });
        let latencies = self.latencies.iter().map(|(name, it)| {
            (*name, json!({ "p50_ms": it.p50, "p99_ms": it.p99, "worst_ms": it.worst }))
        });
        let issues = self.known_issues.iter().map(|(issue, count)| (issue.name(), *count));
        let notes = self.notes.iter().map(|it| json!({ "kind": it.kind, "text": it.text }));
        json!({
            "account": Value::from_iter(self.statements.iter().map(Statement::json)),
            "notes": Value::from_iter(notes),
            "cause": self.cause(),
            "longest_stall_ms": self.longest_stall_ms(),
            "held_back": self.held_back,
            "latency": Value::from_iter(latencies),
            "scenario": self.scenario,
            "seed": self.seed,
            "verdict": self.verdict.name(),
            "why": self.why,
            "digest": self.digest,
            "events": self.events,
            "simulated_ms": self.simulated_ms,
            "operations": { "ok": self.ok, "fail": self.fail, "info": self.info },
            "acked": self.acked,
            "consumed": self.consumed,
            "leaders": self.leaders,
            "controllers": self.controllers,
            "counters": Value::from_iter(self.counters.clone()),
            "drawn": Value::from_iter(self.drawn.clone()),
            "atlas": self.has_fault_budget,
            "faults": Value::from_iter(self.faults.clone()),
            "checks": Value::from_iter(checks),
            "sometimes": Value::from_iter(self.sometimes.clone()),
            "holes": Value::from_iter(issues),
            "violations": Value::from_iter(violations),
            "repro": self.repro.to_string(),
        })
    }
}
