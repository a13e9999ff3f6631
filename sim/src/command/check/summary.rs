//! Arranges the results of `sim check` as labeled rows and a table, for every output format.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use super::analysis::{Analysis, Risk, Row};
use super::failures::Needs;
use super::is_one_file;
use crate::command::cli::CheckArgs;
use crate::command::output::{Cell, Labeled};
use crate::command::shrink::word;
use crate::delivery::{Statement, counted, seconds, thousands};
use crate::run::Verdict;
use crate::scenario::catalog::librdkafka_name;
use crate::scenario::claims::{Claim, ClaimKind};
use crate::scenario::deployment::{Deployment, Source, Unread, UnreadKind};
use crate::value::print_duration;

/// The columns of the table between the failure and its longest stall.
const COLUMNS: [(&str, &[ClaimKind]); 3] = [
    ("loss", &[ClaimKind::Lost, ClaimKind::Skipped, ClaimKind::Unflushed, ClaimKind::Failed]),
    ("duplicates", &[ClaimKind::Doubled, ClaimKind::Repeated, ClaimKind::Aborted]),
    ("reordering", &[ClaimKind::Reordered, ClaimKind::Misordered]),
];

pub struct Summary<'a> {
    pub deployment: &'a Deployment,
    pub analyses: Vec<Analysis>,
    pub args: &'a CheckArgs,
    /// Whether any application that is checked with it has a consumer.
    pub has_consumer: bool,
    /// The start of the names of its saved scenarios.
    pub prefix: String,
}

/// The result of one claim for one failure.
pub struct ClaimResult {
    pub claim: String,
    pub failure: &'static str,
    pub verdict: Verdict,
    /// Empty if the claim held.
    pub reason: String,
}

impl<'a> Summary<'a> {
    pub fn unread(&self) -> Vec<&Unread> {
        let mut all = Vec::new();
        for unread in self.analyses.iter().flat_map(|analysis| analysis.deployment.unread()) {
            if !all.contains(&unread) {
                all.push(unread);
            }
        }
        all
    }

    pub fn is_ignored(&self, unread: &Unread) -> bool {
        self.args.ignore_key.iter().any(|it| [&unread.key, &unread.warning.key].contains(&it))
    }

    fn unread_rows(&self) -> impl Iterator<Item = Labeled> {
        self.unread().into_iter().map(|it| {
            (if self.is_ignored(it) { "ignored" } else { "not read" }, it.warning.to_string())
        })
    }

    /// Returns the keys that are not read, or else why claims are undecided.
    pub fn undecided_rows(&self) -> Vec<Labeled> {
        let mut rows: Vec<Labeled> = self.unread_rows().collect();
        if self.unread().iter().all(|unread| self.is_ignored(unread)) {
            let claim_results =
                self.analyses.iter().flat_map(|analysis| self.claim_results(analysis));
            let first = claim_results.filter(|it| it.verdict == Verdict::Undecided).take(1);
            rows.extend(first.map(|it| ("undecided", format!("{}: {}", it.claim, it.reason))));
        }
        rows
    }

    /// Returns the files, and the settings in them that are not simulated as given.
    pub fn inputs(&self) -> Vec<Labeled> {
        let files = self.deployment.files().into_iter();
        let mut rows: Vec<Labeled> =
            files.map(|(name, it)| ("read", format!("{name} ({it})"))).collect();
        rows.extend(self.unread_rows());
        let mut warnings = self.warnings();
        warnings.retain(|warning| rows.iter().all(|(_, text)| text != warning));
        rows.extend(warnings.into_iter().map(|warning| ("warning", warning)));
        let irrelevant: Vec<&str> = self.irrelevant().into_iter().collect();
        if !irrelevant.is_empty() {
            rows.push(("no effect", irrelevant.join(", ")));
        }
        rows
    }

    pub fn irrelevant(&self) -> BTreeSet<&str> {
        self.analyses.iter().flat_map(|it| &it.notes.irrelevant).map(String::as_str).collect()
    }

    pub fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        for warning in self.analyses.iter().flat_map(|it| &it.notes.warnings) {
            if !warnings.contains(&warning.to_string()) {
                warnings.push(warning.to_string());
            }
        }
        warnings
    }

    pub fn assumptions(&self, analysis: &Analysis) -> Vec<String> {
        let mut assumptions = analysis.notes.assumptions.clone();
        assumptions.push("one producer sends records with keys".into());
        if analysis
            .rows
            .iter()
            .any(|it| it.failure.needs == Needs::PollLoop && !it.reports.is_empty())
        {
            let time = print_duration(self.args.processing_time);
            assumptions
                .push(format!("a slow consumer needs {time} per record (--processing-time)"));
        }
        assumptions.push("the controllers stay available".into());
        assumptions
    }

    /// Returns the rows above the table.
    pub fn heading(&self, analysis: &Analysis) -> Vec<Labeled> {
        let pairs = |table: Option<&toml::Value>| -> Vec<String> {
            let table = table.and_then(toml::Value::as_table).into_iter().flatten();
            let text = |value: &toml::Value| value.as_str().map_or(value.to_string(), String::from);
            let given = table.filter(|(name, _)| !name.ends_with("log.num.partitions"));
            let given = given.filter(|(name, _)| *name != "offsets.topic.num.partitions");
            given
                .map(|(name, value)| format!("{}={}", librdkafka_name(name), text(value)))
                .collect()
        };
        let (settings, (partitions, replicas)) = (&analysis.settings, analysis.layout);
        let first = |key: &str| settings.get(key).and_then(|tables| tables.get(0));
        let mut topic = vec![
            format!("{}: {}", analysis.topics[0], counted(partitions.into(), "partition")),
            counted(replicas.into(), "replica"),
        ];
        topic.extend(pairs(first("topics").and_then(|topic| topic.get("config"))));
        let mut consumer = Vec::new();
        if let Some(group) = settings.get("group") {
            let key = |key: &str| group.get(key).and_then(toml::Value::as_str).unwrap_or_default();
            let members =
                settings["workload"]["consumers"].as_integer().unwrap_or(0).unsigned_abs();
            consumer.push(format!("group {} with {}", key("id"), counted(members, "member")));
            consumer.push(format!("enable.auto.commit={}", key("commit") == "auto"));
        }
        consumer.extend(pairs(settings.get("consumer")));
        let lists = [
            ("check", Vec::from_iter(analysis.deployment.part())),
            ("topic", topic),
            ("and topics", analysis.topics[1..].to_vec()),
            ("broker", pairs(settings.get("broker"))),
            ("producer", pairs(settings.get("producer"))),
            ("consumer", consumer),
            ("Streams", pairs(first("app")).into_iter().filter(|it| is_streams_key(it)).collect()),
        ];
        let lists = lists.into_iter().filter(|(_, list)| !list.is_empty());
        let assumptions = self.assumptions(analysis).into_iter().map(|it| ("assumed", it));
        let sources = analysis.deployment.sources(&analysis.topics[0]).into_iter();
        let sources = sources.map(|Source { section, name, value, origin, .. }| {
            ("source", format!("{section} {name}={value} ({origin})"))
        });
        lists
            .map(|(label, list)| (label, list.join(", ")))
            .chain(sources)
            .chain(assumptions)
            .collect()
    }

    /// Returns the rows below the table: what it shows, and the runs that are incomplete.
    pub fn legend(&self, analysis: &Analysis) -> Vec<Labeled> {
        let seeds = counted(self.args.seeds, "seed");
        let mut rows = vec![("counts", format!("records in the worst of {seeds} per failure"))];
        let skipped = analysis.rows.iter().filter(|row| row.reports.is_empty());
        let skipped = skipped.filter(|row| row.failure.needs != Needs::ThreeReplicas);
        let skipped: Vec<&str> = skipped.map(|row| row.failure.name).collect();
        if !skipped.is_empty() {
            let reason = match analysis.deployment.has_consumer() {
                true => "not simulated for Kafka Streams",
                false if self.deployment.has_consumer() => "this part has no consumer",
                false => "no file configures a consumer",
            };
            rows.push(("not run", format!("{}: {reason}", skipped.join(", "))));
        }
        for row in &analysis.rows {
            let name = row.failure.name;
            rows.extend(
                row.incomplete_reason()
                    .map(|(seed, reason)| ("incomplete", format!("{name}, seed {seed}: {reason}"))),
            );
        }
        rows
    }

    /// Returns the rows that describe one finding.
    pub fn finding(&self, analysis: &Analysis, risk: &Risk) -> Vec<Labeled> {
        let (index, seed) = risk.seen[0];
        let failure = analysis.rows[index].failure;
        let mut rows = vec![
            (risk.statement.harm.key(), risk.statement.what.clone()),
            ("when", format!("{} ({}, seed {seed})", failure.description, failure.name)),
        ];
        let others: Vec<&str> =
            risk.seen[1..].iter().map(|it| analysis.rows[it.0].failure.name).collect();
        if !others.is_empty() {
            rows.push(("also in", others.join("; ")));
        }
        rows.push(("cause", risk.statement.why.clone()));
        match &risk.fix {
            Some(remedy) => {
                rows.extend(remedy.changes.iter().map(|change| ("fix", change.to_string())));
                let rare = "; the failure is rare, and the seed above also passes with it";
                let rare = if remedy.verified.without == 0 { rare } else { "" };
                rows.push(("verified", format!("{}{rare}", remedy.verified)));
                let cost = &remedy.verified.fix.cost;
                if !cost.is_empty() {
                    rows.push(("trade-off", cost.clone()));
                }
                rows.extend(
                    remedy.side_effects.iter().map(|effect| ("side effect", effect.clone())),
                );
            }
            None => rows.push(("no fix", without_fix(risk.statement.harm).into())),
        }
        let command = |file: PathBuf| format!("sim explain {} --seed {seed}", word(&file));
        rows.extend(self.saved_as(analysis, index).map(|file| ("reproduce", command(file))));
        rows
    }

    /// Returns the file to which `--write` saves the scenario of a row, if it does.
    pub fn saved_as(&self, analysis: &Analysis, index: usize) -> Option<PathBuf> {
        let (path, row) = (self.args.write.as_ref()?, &analysis.rows[index]);
        if is_one_file(path) {
            let found = self.analyses.iter().find_map(|it| Some((it, it.risks.first()?.seen[0].0)));
            let (chosen, chosen_row) = found.unwrap_or((&self.analyses[0], 0));
            return (std::ptr::eq(chosen, analysis) && chosen_row == index).then(|| path.clone());
        }
        let topic = match self.analyses.len() > 1 {
            true if let Some(part) = analysis.deployment.part() => {
                slug(&format!("{part} {}", analysis.topics[0]))
            }
            true if analysis.settings.contains_key("app") => {
                format!("streams-{}-", analysis.topics[0])
            }
            true => format!("{}-", analysis.topics[0]),
            false => String::new(),
        };
        (!row.reports.is_empty())
            .then(|| path.join(format!("{}{topic}{}.toml", self.prefix, row.failure.slug())))
    }

    fn judge(&self, claim: &Claim, row: &Row, analysis: &Analysis) -> (Verdict, String) {
        let is_of_consumers = CONSUMER_CLAIMS.contains(&claim.harm);
        let reads = is_of_consumers
            || claim.harm == ClaimKind::Blocked
            || analysis.settings.contains_key("app");
        let unread =
            analysis.deployment.unread().iter().filter(|it| {
                !self.is_ignored(it) && (reads || it.kind != UnreadKind::SimilarConsumer)
            });
        let reasons =
            unread.map(|Unread { key, kind, .. }| match *kind == UnreadKind::UnknownValue {
                true => format!("the value of {key} is not known"),
                false => format!("{key} is not simulated"),
            });
        if let Some((seed, reason)) = row.violation(claim, &analysis.claims) {
            (Verdict::Violated, format!("seed {seed}: {reason}"))
        } else if is_of_consumers && !self.has_consumer {
            (Verdict::Undecided, "no file configures a consumer".into())
        } else if let Some(reason) = reasons.reduce(|all, next| format!("{all}; {next}")) {
            (Verdict::Undecided, reason)
        } else if let Some((seed, reason)) = row.incomplete_reason() {
            (Verdict::Undecided, format!("seed {seed}: {reason}"))
        } else {
            (Verdict::Held, String::new())
        }
    }

    /// Returns the result of every claim for every failure.
    pub fn claim_results(&self, analysis: &Analysis) -> Vec<ClaimResult> {
        let mut claim_results = Vec::new();
        for claim in &analysis.claims {
            for row in analysis.rows.iter().filter(|row| !row.reports.is_empty()) {
                let (mut verdict, mut reason) = self.judge(claim, row, analysis);
                if verdict == Verdict::Violated
                    && let Some(key) = self.deciding_unknown(claim, analysis)
                {
                    verdict = Verdict::Undecided;
                    reason = format!("it depends on {key}, whose value is not known");
                }
                claim_results.push(ClaimResult {
                    claim: claim.to_string(),
                    failure: row.failure.name,
                    verdict,
                    reason,
                });
            }
        }
        claim_results
    }

    /// Returns a key with an unknown value, if changing only that key prevents every violation.
    fn deciding_unknown<'b>(&self, claim: &Claim, analysis: &'b Analysis) -> Option<&'b str> {
        let letters = |text: &str| text.replace(['.', '_', '-'], "").to_lowercase();
        let risks =
            Vec::from_iter(analysis.risks.iter().filter(|it| it.statement.harm == claim.harm));
        let is_only_fix = |key: &&str| {
            !risks.is_empty()
                && risks.iter().all(|risk| {
                    let Some([change]) = risk.fix.as_ref().map(|it| &it.changes[..]) else {
                        return false;
                    };
                    change
                        .under
                        .iter()
                        .chain([&change.text])
                        .any(|it| letters(it).contains(&letters(key)))
                })
        };
        let unread = analysis.deployment.unread().iter();
        let unknown =
            unread.filter(|it| it.kind == UnreadKind::UnknownValue && !self.is_ignored(it));
        unknown.map(|it| it.key.as_str()).find(is_only_fix)
    }

    /// Returns the worst result of any claim, or `None` if there are no claims.
    pub fn verdict(&self) -> Option<Verdict> {
        worst(self.analyses.iter().flat_map(|it| self.claim_results(it)).map(|it| it.verdict))
    }

    /// Returns one row for each claim.
    pub fn claims(&self, analysis: &Analysis) -> Vec<Labeled> {
        let claim_results = self.claim_results(analysis);
        let row = |claim_results: &[ClaimResult]| {
            let verdict =
                worst(claim_results.iter().map(|it| it.verdict)).expect("a chunk is not empty");
            let (claim, mut same) =
                (&claim_results[0].claim, claim_results.iter().filter(|it| it.verdict == verdict));
            let text = match verdict {
                Verdict::Held => claim.clone(),
                Verdict::Undecided => {
                    format!("{claim}: {}", same.next().map_or("", |it| &it.reason))
                }
                Verdict::Violated | Verdict::Panicked => {
                    format!(
                        "{claim}, in: {}",
                        same.map(|it| it.failure).collect::<Vec<_>>().join("; ")
                    )
                }
            };
            (verdict.name(), text)
        };
        claim_results.chunk_by(|one, other| one.claim == other.claim).map(row).collect()
    }

    /// Returns the last rows: what to do next.
    pub fn closing(&self) -> Vec<Labeled> {
        let mut rows = Vec::new();
        if let (Some(verdict), [_, _, ..]) = (self.verdict(), &self.analyses[..]) {
            rows.push((
                "overall",
                format!("{}, as the worst of {} checks", verdict.name(), self.analyses.len()),
            ));
        }
        if let Some(unread) = self.unread().into_iter().find(|it| !self.is_ignored(it))
            && self.verdict() == Some(Verdict::Undecided)
        {
            let key = word(unread.key.as_ref());
            rows.push(("next", format!("if a key does not matter, accept it: --ignore-key {key}")));
        }
        if self.analyses.iter().any(|it| !it.risks.is_empty()) && self.args.write.is_none() {
            let text = "add --write DIR to save these scenarios for `sim run` and `sim explain`";
            rows.push(("next", text.into()));
        }
        rows
    }
}

/// Returns some text as the start of a file name.
pub fn slug(text: &str) -> String {
    let words = text.split(|it: char| !it.is_ascii_alphanumeric()).filter(|it| !it.is_empty());
    words.map(|word| format!("{word}-")).collect()
}

const CONSUMER_CLAIMS: [ClaimKind; 4] =
    [ClaimKind::Skipped, ClaimKind::Repeated, ClaimKind::Aborted, ClaimKind::Misordered];

/// Returns a higher number for a worse verdict.
pub const fn severity(verdict: Verdict) -> u8 {
    match verdict {
        Verdict::Held => 0,
        Verdict::Undecided | Verdict::Panicked => 1,
        Verdict::Violated => 2,
    }
}

pub fn worst(verdicts: impl Iterator<Item = Verdict>) -> Option<Verdict> {
    verdicts.max_by_key(|verdict| severity(*verdict))
}

/// Returns whether a key of the simulated application comes from a Kafka Streams setting.
fn is_streams_key(pair: &str) -> bool {
    ["delivery=", "group=", "commit.interval.ms="].iter().any(|key| pair.starts_with(key))
}

fn without_fix(kind: ClaimKind) -> &'static str {
    match kind == ClaimKind::Repeated {
        true => {
            "no setting that was tried prevents this; at-least-once processing must tolerate a \
             record that it has seen before"
        }
        false => "no setting that was tried prevents this",
    }
}

/// Returns the cells of the table, with its header.
pub fn table(analysis: &Analysis) -> Vec<Vec<Cell>> {
    let header =
        ["failure"].into_iter().chain(COLUMNS.map(|(name, _)| name)).chain(["longest stall"]);
    let cells = |row: &Row| {
        let cell = |kinds: &[ClaimKind]| {
            let found = kinds.iter().filter(|kind| row.worst(**kind) > 0);
            let found = found.map(|kind| format!("{} {}", thousands(row.worst(*kind)), kind.key()));
            match found.reduce(|all, next| format!("{all}, {next}")) {
                None if row.incomplete_reason().is_none() => Cell::plain("-"),
                text => Cell { text: text.unwrap_or_else(|| "?".into()), is_problem: true },
            }
        };
        let counts = COLUMNS.map(|(_, kinds)| cell(kinds));
        let stall = Cell::plain(seconds(row.longest_stall_ms()));
        [Cell::plain(row.failure.name)].into_iter().chain(counts).chain([stall]).collect()
    };
    let rows = analysis.rows.iter().filter(|row| !row.reports.is_empty()).map(cells);
    [header.map(Cell::plain).collect()].into_iter().chain(rows).collect()
}

/// Returns the scenario of a row as a file. Without `--claim`, it claims the absence of the
/// problems that the row has, or else of loss, so that `sim explain` has something to explain.
pub fn saved_text(analysis: &Analysis, index: usize) -> String {
    let row = &analysis.rows[index];
    let seen = |risk: &'_ Risk| risk.seen.iter().find(|(row, _)| *row == index).map(|it| it.1);
    let risks: Vec<&Risk> = analysis.risks.iter().filter(|risk| seen(risk).is_some()).collect();
    let seed = risks.first().and_then(|risk| seen(risk)).unwrap_or(1);
    let (comment, rest) = row.text.split_once('\n').expect("a scenario starts with a comment");
    let mut text = format!("{comment}\nseed = {seed}\n{rest}");
    if analysis.claims.is_empty() {
        let mut bounds = BTreeMap::new();
        for Statement { harm: kind, count, .. } in risks.iter().map(|risk| &risk.statement) {
            let stall = (*kind == ClaimKind::Blocked).then(|| format!("\"{}ms\"", count * 3 / 4));
            bounds.entry(kind.key()).or_insert_with(|| stall.unwrap_or_else(|| "0".into()));
        }
        if bounds.is_empty() {
            bounds.insert(ClaimKind::Lost.key(), "0".into());
        }
        text.push_str("\n[claims]\n");
        text.extend(bounds.iter().map(|(key, bound)| format!("{key} = {bound}\n")));
    }
    text
}
