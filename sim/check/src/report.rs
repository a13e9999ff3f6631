//! The report for people: the verdict, each finding once, and the next step.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use super::findings::{Finding, Level, Occurrence, option};
use super::outcome::Outcome;
use super::render::Rendered;
use super::verdict::{Basis, severity};
use super::{causes, ignored};
use seedlog_cluster::scenario::claims::{Claim, ClaimKind};
use seedlog_cluster::scenario::deployment::{Place, Subject};
use seedlog_commands::command::output::{Block, Labeled};
use seedlog_commands::command::shrink::word;
use seedlog_run::delivery::counted;
use seedlog_run::run::Verdict;

/// The lines after which a short report gives only the title of a finding.
const LINES_IN_FULL: usize = 38;
/// The most lines that the findings of a short report take.
const MAX_LINES: usize = 44;
/// The most items that a list in a short report names.
const MAX_ITEMS: usize = 3;
/// The most changes that a short report shows for one finding.
const MAX_CHANGES: usize = 6;

/// The ways in which records go missing without being `lost`.
const OTHER_LOSSES: [ClaimKind; 3] = [ClaimKind::Skipped, ClaimKind::Unflushed, ClaimKind::Failed];

pub struct Report<'a> {
    pub outcome: &'a Outcome<'a>,
    pub findings: &'a [Finding],
    /// Whether it shows every finding and every place.
    pub is_full: bool,
}

fn count(number: usize, noun: &str) -> String {
    counted(u64::try_from(number).expect("a length fits u64"), noun)
}

/// Returns what happens at one place, and with which setting.
pub fn headline(finding: &Finding, occurrence: &Occurrence) -> String {
    match &occurrence.setting {
        Some(setting) => format!("{} with {setting}", finding.message),
        None => finding.message.clone(),
    }
}

fn title(finding: &Finding) -> String {
    let first = &finding.occurrences[0];
    let place = first.place.as_ref().map(|place| format!("{place}: ")).unwrap_or_default();
    let title = format!("{place}{}[{}]: ", finding.level.name(), finding.rule);
    match finding.occurrences.len() {
        1 => title + &headline(finding, first),
        places => format!("{title}{} ({places} places)", headline(finding, first)),
    }
}

impl Report<'_> {
    /// Returns the verdict, the findings, some details, and the next steps.
    pub fn blocks(&self, details: Vec<Block>) -> Vec<Block> {
        let mut blocks = vec![Block::Rows([self.verdicts(), self.scope()].concat())];
        let findings = self.finding_blocks();
        let omitted = self.findings.len() - findings.len();
        blocks.extend(findings);
        blocks.extend(details);
        blocks.push(Block::Rows(self.next_steps(omitted)));
        blocks
    }

    fn listed(&self, items: &[String]) -> String {
        match items.split_at_checked(MAX_ITEMS) {
            Some((shown, rest @ [_, ..])) if !self.is_full => {
                format!("{} and {} more", shown.join(", "), rest.len())
            }
            Some(_) | None => items.join(", "),
        }
    }

    fn verdicts(&self) -> Vec<Labeled> {
        if self.outcome.claims.is_empty() {
            let warnings = self.findings.iter().filter(|finding| finding.level == Level::Warning);
            let warnings = count(warnings.count(), "warning");
            let hint = "add --claim lost=0 to fail if records can be lost";
            return vec![("found", format!("{warnings}; {hint}"))];
        }
        let mut claims = Vec::from_iter(&self.outcome.claims);
        claims.sort_by_cached_key(|claim| Reverse(severity(self.outcome.verdict_of(claim))));
        claims.into_iter().map(|claim| self.verdict(claim)).collect()
    }

    fn verdict(&self, claim: &Claim) -> Labeled {
        let verdict = self.outcome.verdict_of(claim);
        let mut text = claim.to_string();
        let losses = Vec::from_iter(OTHER_LOSSES.into_iter().filter(|kind| self.occurs(*kind)));
        if verdict == Verdict::Held && claim.kind == ClaimKind::Lost && !losses.is_empty() {
            let effects = Vec::from_iter(losses.iter().copied().map(causes::effect)).join(" and ");
            let claims = Vec::from_iter(losses.iter().map(|kind| format!("{}=0", kind.key())));
            text += &format!(", but {effects} (--claim {})", claims.join(","));
        }
        if verdict == Verdict::Held
            && claim.kind == ClaimKind::Lost
            && self.findings.iter().any(|finding| finding.is_known_issue)
        {
            text += "; a known bug of the client library can still lose records";
        }
        (verdict.name(), text)
    }

    fn occurs(&self, kind: ClaimKind) -> bool {
        self.outcome.summaries.iter().any(|summary| {
            summary.analyses.iter().any(|analysis| {
                let mut risks = analysis.risks.iter().filter(|risk| risk.statement.kind == kind);
                risks.any(|risk| matches!(summary.basis(analysis, risk), Basis::Known))
            })
        })
    }

    fn checked(&self, subject: &Subject) -> usize {
        let all = self.outcome.applications.iter();
        let read = all.filter(|checked| checked.results.iter().any(Result::is_ok));
        read.filter(|checked| checked.application.subject == *subject).count()
    }

    /// Returns what the verdict covers, and what it leaves out.
    fn scope(&self) -> Vec<Labeled> {
        let mut rows = Vec::new();
        if let number @ 1.. = self.checked(&Subject::Application) {
            let applications = count(number, "application");
            rows.push(("checked", format!("{applications}, assuming safe brokers and topics")));
        }
        if let number @ 1.. = self.checked(&Subject::Cluster) {
            rows.push(("checked", format!("{}, assuming safe clients", count(number, "cluster"))));
        }
        let development = self.outcome.development;
        let shown = if self.is_full { development.len() } else { 1 };
        for broker in development.iter().take(shown) {
            let mut text = format!("{} is for development: {}", broker.name, broker.reason);
            if let others @ 1.. = development.len() - shown {
                text += &format!("; {} too", count(others, "other"));
            }
            rows.push(("not checked", text + " (add --include-dev)"));
        }
        if !self.outcome.applications.is_empty() && !self.outcome.args.exclude.is_empty() {
            rows.push(("excluded", self.listed(&self.outcome.args.exclude)));
        }
        let rendered = self.outcome.rendered.iter().map(|Rendered { name, command, .. }| {
            ("rendered", format!("{} is the output of `{command}`", name.display()))
        });
        rows.extend(rendered.take(if self.is_full { usize::MAX } else { MAX_ITEMS }));
        let assumptions = Vec::from_iter(self.outcome.assumptions.used());
        for same in assumptions.chunk_by(|one, other| one.place == other.place) {
            let statements = Vec::from_iter(same.iter().map(|assumption| assumption.statement()));
            rows.push(("assumed", format!("{}:{}", same[0].place, statements.join(","))));
        }
        let ignored = Vec::from_iter(self.outcome.ignored_keys().into_iter().map(String::from));
        if !ignored.is_empty() {
            rows.push(("ignored", self.listed(&ignored)));
        }
        rows
    }

    fn finding_blocks(&self) -> Vec<Block> {
        let mut blocks = Vec::new();
        let mut lines = 0;
        let mut has_space = true;
        let important = self.findings.partition_point(|finding| finding.level != Level::Note);
        let notes =
            if self.is_full { self.findings.len() } else { MAX_ITEMS.saturating_sub(important) };
        for finding in self.findings.iter().take(important + notes) {
            let mut block = Block::Titled { title: title(finding), rows: self.rows(finding) };
            has_space &= self.is_full || lines == 0 || lines + block.lines() < LINES_IN_FULL;
            if !has_space {
                if lines >= MAX_LINES {
                    break;
                }
                block = Block::Titled { title: title(finding), rows: self.assumptions(finding) };
            }
            lines += block.lines() + usize::from(has_space);
            blocks.push(block);
        }
        blocks
    }

    fn rows(&self, finding: &Finding) -> Vec<Labeled> {
        let mut rows = finding.explanation.clone();
        let mut effects = Vec::from_iter(finding.kinds.iter().copied().map(causes::effect));
        effects.dedup();
        if let [_, others @ ..] = &effects[..]
            && !others.is_empty()
        {
            rows.push(("also", others.join("; ")));
        }
        rows.extend(finding.occurrences[0].evidence());
        rows.extend(self.fixes(finding));
        rows.extend(finding.advice.iter().cloned());
        rows.extend(self.assumptions(finding));
        if !self.is_full {
            let first_effect = rows.iter().position(|(label, _)| *label == "side effect");
            if let Some(first) = first_effect {
                let others = rows.extract_if(first + 1.., |(label, _)| *label == "side effect");
                if let others @ 1.. = others.count() {
                    rows[first].1 += &format!(" (and {others} more)");
                }
            }
            let is_unclaimed = finding.level == Level::Warning && !self.outcome.claims.is_empty();
            if finding.level == Level::Note {
                rows.retain(|(label, _)| ["when", "no fix"].contains(label));
            } else if is_unclaimed {
                rows.retain(|(label, _)| !["verified", "trade-off", "also"].contains(label));
            }
        }
        rows
    }

    /// Returns the options that settle an undecided finding.
    fn assumptions(&self, finding: &Finding) -> Vec<Labeled> {
        let shown = finding.occurrences.iter().filter(|_| finding.level == Level::Undecided);
        let options = shown.filter_map(Occurrence::assumption);
        let mut rows = Vec::from_iter(options.map(|value| ("assume", option("--assume", &value))));
        rows.dedup();
        if let Some(question) = &finding.occurrences[0].question
            && let Some((_, first)) = rows.first_mut()
        {
            *first = format!("{}: {first}", question.condition);
        }
        if let omitted @ 1.. = rows.len().saturating_sub(MAX_CHANGES)
            && !self.is_full
        {
            rows.truncate(MAX_CHANGES);
            rows.push(("assume", format!("and {omitted} more, which -v lists")));
        }
        rows
    }

    /// Returns the changes for as many places as fit, and names the other places.
    fn fixes(&self, finding: &Finding) -> Vec<Labeled> {
        let limit = if self.is_full { usize::MAX } else { MAX_CHANGES };
        let mut rows: Vec<Labeled> = Vec::new();
        let mut others = Vec::new();
        for (index, Occurrence { place, changes, .. }) in finding.occurrences.iter().enumerate() {
            let changes = changes.iter().map(|change| ("fix", change.to_string()));
            let new = Vec::from_iter(changes.filter(|row| !rows.contains(row)));
            let fits = rows.len() + new.len() <= limit && (self.is_full || index < MAX_ITEMS);
            if index == 0 || fits && !new.is_empty() {
                rows.extend(new);
            } else if finding.level != Level::Undecided
                || finding.occurrences[index].question.is_none()
            {
                others.extend(place.as_ref().map(Place::to_string));
            }
        }
        if let omitted @ 1.. = rows.len().saturating_sub(limit) {
            rows.truncate(limit);
            rows.push(("fix", format!("and {omitted} more, which -v lists")));
        }
        if !others.is_empty() {
            rows.push(("also at", self.listed(&others)));
        }
        rows
    }

    fn next_steps(&self, omitted: usize) -> Vec<Labeled> {
        let mut steps = Vec::new();
        // The suggestion covers only keys that the reader has seen.
        let shown = &self.findings[..self.findings.len() - omitted];
        let keys = shown.iter().filter_map(|finding| finding.ignorable_key.as_deref());
        let keys = Vec::from_iter(keys.collect::<BTreeSet<_>>());
        if !keys.is_empty() {
            let patterns = word(ignored::covering(&keys).as_ref());
            steps.push(format!(
                "to accept keys that do not affect delivery: --ignore-key {patterns}"
            ));
        }
        if shown.iter().any(|finding| !self.assumptions(finding).is_empty()) {
            steps.push(
                "a comment such as `seedlog: assume acks=all` above a line works like --assume"
                    .into(),
            );
        }
        let has_failed = shown.first().is_some_and(|finding| finding.level < Level::Warning);
        if has_failed && !self.outcome.applications.is_empty() {
            steps
                .push("--exclude PATTERN leaves out files that do not matter in production".into());
        }
        if omitted > 0 {
            let findings = count(omitted, "more finding");
            steps.push(format!("-v shows {findings}, and every place, setting and assumption"));
        } else if !self.is_full {
            steps.push("-v shows every place, setting, assumption and run".into());
        } else if self.outcome.args.write.is_none() && self.outcome.has_simulations() {
            steps.push("--write DIR saves the scenarios for `sim run` and `sim explain`".into());
        }
        steps.push("`sim test` runs your code, to check how it commits and handles errors".into());
        steps.into_iter().map(|step| ("next", step)).collect()
    }
}
