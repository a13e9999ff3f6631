//! The settings, assumptions and runs behind the findings.

use std::collections::BTreeSet;

use toml::Value;

use super::analysis::Analysis;
use super::failures::Needs;
use super::names::{GROUP, PLACEHOLDERS, PROCESS_NAMES, TOPIC};
use super::results::{Risk, Row};
use super::saved;
use super::verdict::{ClaimResult, Summary, worst};
use seedlog_cluster::scenario::Error;
use seedlog_cluster::scenario::catalog::librdkafka_name;
use seedlog_cluster::scenario::claims::ClaimKind;
use seedlog_cluster::scenario::deployment::{Source, Unread};
use seedlog_commands::command::output::{Block, Cell, Labeled};
use seedlog_run::delivery::{counted, seconds, thousands};
use seedlog_run::run::Verdict;
use seedlog_world::value::print_duration;

/// The columns of the table between the failure and its longest stall.
const COLUMNS: [(&str, &[ClaimKind]); 3] = [
    ("loss", &[ClaimKind::Lost, ClaimKind::Skipped, ClaimKind::Unflushed, ClaimKind::Failed]),
    ("duplicates", &[ClaimKind::Duplicated, ClaimKind::Reprocessed, ClaimKind::Aborted]),
    ("reordering", &[ClaimKind::Reordered, ClaimKind::Misordered]),
];

impl Summary<'_> {
    /// Returns the files, and the settings and the table of each check. `is_full` adds the runs.
    pub fn details(&self, is_full: bool) -> Vec<Block> {
        let mut blocks = vec![Block::Rows(self.inputs(is_full))];
        for analysis in &self.analyses {
            blocks.push(Block::Rows(self.heading(analysis)));
            blocks.push(Block::Table(table(analysis)));
            blocks.push(Block::Rows(self.legend(analysis, is_full)));
            if is_full {
                let problems = analysis.risks.iter().map(|risk| self.problem(analysis, risk));
                blocks.extend(problems.map(Block::Rows));
                let results = self.claim_results(analysis);
                let claims = results.chunk_by(|one, other| one.claim == other.claim);
                blocks.push(Block::Rows(claims.map(claim_row).collect()));
            }
        }
        blocks.retain(|block| !matches!(block, Block::Rows(rows) if rows.is_empty()));
        blocks
    }

    pub fn unread(&self) -> Vec<&Unread> {
        let mut known = BTreeSet::new();
        let all = self.analyses.iter().flat_map(|analysis| &analysis.unread);
        all.filter(|unread| known.insert(identity(&unread.warning))).collect()
    }

    pub fn warnings(&self) -> Vec<&Error> {
        let mut known = BTreeSet::new();
        let all = self.analyses.iter().flat_map(|analysis| &analysis.notes.warnings);
        all.filter(|warning| known.insert(identity(warning))).collect()
    }

    pub fn irrelevant(&self) -> BTreeSet<&str> {
        let names = self.analyses.iter().flat_map(|analysis| &analysis.notes.irrelevant);
        names.map(String::as_str).collect()
    }

    /// Returns the files, and the notes on them that are not findings.
    fn inputs(&self, is_full: bool) -> Vec<Labeled> {
        let files = self.deployment.files().into_iter();
        let mut rows: Vec<Labeled> =
            files.map(|(name, kind)| ("read", format!("{name} ({kind})"))).collect();
        let unread = self.unread();
        let ignored = unread.iter().filter(|unread| is_full && self.is_ignored(unread));
        rows.extend(ignored.map(|unread| ("ignored", unread.warning.to_string())));
        let reported = BTreeSet::from_iter(unread.iter().map(|unread| identity(&unread.warning)));
        let mut texts = BTreeSet::new();
        for warning in self.warnings() {
            if !reported.contains(&identity(warning))
                && (texts.insert([&warning.key, &warning.what]) || is_full)
            {
                rows.push(("note", warning.to_string()));
            }
        }
        let irrelevant = Vec::from_iter(self.irrelevant());
        if !irrelevant.is_empty() {
            rows.push(("no effect", irrelevant.join(", ")));
        }
        rows
    }

    pub fn assumptions(&self, analysis: &Analysis) -> Vec<String> {
        let mut assumptions = analysis.notes.assumptions.clone();
        assumptions.push("one producer sends records with keys".into());
        let mut rows = analysis.rows.iter().filter(|row| !row.reports.is_empty());
        if rows.any(|row| row.failure.needs == Needs::PollLoop) {
            let time = print_duration(self.args.processing_time);
            assumptions
                .push(format!("a slow consumer needs {time} per record (--processing-time)"));
        }
        assumptions.push("the controllers stay available".into());
        assumptions
    }

    /// Returns the rows above the table.
    fn heading(&self, analysis: &Analysis) -> Vec<Labeled> {
        let settings = &analysis.settings;
        let mut streams = pairs(settings.get("app").and_then(|apps| apps.get(0)));
        streams.retain(|pair| is_streams_key(pair));
        let lists = [
            ("check", Vec::from_iter(analysis.deployment.part())),
            ("topic", topic(analysis)),
            ("and topics", analysis.topics[1..].to_vec()),
            ("broker", pairs(settings.get("broker"))),
            ("producer", pairs(settings.get("producer"))),
            ("consumer", consumer(analysis)),
            ("Streams", streams),
        ];
        let lists = lists.into_iter().filter(|(_, list)| !list.is_empty());
        let mut rows = Vec::from_iter(lists.map(|(label, list)| (label, list.join(", "))));
        for Source { section, name, value, origin, .. } in &analysis.sources {
            rows.push(("source", format!("{section} {name}={value} ({origin})")));
        }
        rows.extend(self.assumptions(analysis).into_iter().map(|text| ("assumed", text)));
        rows
    }

    /// Returns the rows below the table: what it shows, and the runs that are incomplete.
    fn legend(&self, analysis: &Analysis, is_full: bool) -> Vec<Labeled> {
        let seeds = counted(self.args.seeds, "seed");
        let mut rows = vec![("counts", format!("records in the worst of {seeds} per failure"))];
        for (kind, meaning) in [
            (ClaimKind::Reordered, "written after a later record of the same producer"),
            (ClaimKind::Misordered, "processed after a later record with the same key"),
        ] {
            if analysis.rows.iter().any(|row| row.worst(kind) > 0) {
                rows.push(("counts", format!("{}: {meaning}", kind.key())));
            }
        }
        let skipped = analysis.rows.iter().filter(|row| row.reports.is_empty());
        let skipped = skipped.filter(|row| !matches!(row.failure.needs, Needs::Replicas(_)));
        let skipped: Vec<&str> = skipped.map(|row| row.failure.name).collect();
        if !skipped.is_empty() {
            let reason = match analysis.deployment.has_consumer() {
                true => "not simulated for Kafka Streams",
                false if self.deployment.has_consumer() => "this part has no consumer",
                false => "no file configures a consumer",
            };
            rows.push(("not run", format!("{}: {reason}", skipped.join(", "))));
        }
        if is_full {
            rows.push(("names", format!("{PROCESS_NAMES}; {PLACEHOLDERS}")));
            for row in analysis.rows.iter() {
                let Some(run) = row.incomplete_reason() else { continue };
                let reason = analysis.names.fill_in(&run.reason);
                let text = format!("{}, seed {}: {reason}", row.failure.name, run.seed);
                rows.push(("incomplete", text));
            }
        }
        rows
    }

    /// Returns the rows that describe the first run with a problem.
    fn problem(&self, analysis: &Analysis, risk: &Risk) -> Vec<Labeled> {
        let run = risk.seen[0];
        let failure = analysis.rows[run.row].failure;
        let mut rows = vec![
            (risk.statement.kind.key(), risk.statement.what.clone()),
            ("when", format!("{} ({}, seed {})", failure.description, failure.name, run.seed)),
        ];
        let others: Vec<&str> =
            risk.seen[1..].iter().map(|other| analysis.rows[other.row].failure.name).collect();
        if !others.is_empty() {
            rows.push(("also in", others.join("; ")));
        }
        rows.push(("cause", risk.statement.why.clone()));
        let changes = risk.fix.iter().flat_map(|fix| &fix.changes);
        rows.extend(changes.map(|change| ("fix", change.to_string())));
        rows.extend(risk.verification());
        rows.extend(saved::reproduction(self, analysis, risk));
        rows
    }
}

fn identity(warning: &Error) -> [&str; 3] {
    [&warning.place, &warning.key, &warning.what]
}

/// Returns the settings in a table as `name=value`, without those that only shorten the runs.
fn pairs(table: Option<&Value>) -> Vec<String> {
    let mut pairs = Vec::new();
    for (name, value) in table.and_then(Value::as_table).into_iter().flatten() {
        if !name.ends_with("log.num.partitions") && name != "offsets.topic.num.partitions" {
            let value = value.as_str().map_or(value.to_string(), String::from);
            pairs.push(format!("{}={value}", librdkafka_name(name)));
        }
    }
    pairs
}

fn topic(analysis: &Analysis) -> Vec<String> {
    let partitions = counted(analysis.partitions.into(), "partition");
    let mut items = vec![match analysis.topics[0].as_str() {
        TOPIC => partitions,
        name => format!("{name}: {partitions}"),
    }];
    items.push(counted(analysis.replicas.into(), "replica"));
    items.extend(pairs(analysis.settings["topics"][0].get("config")));
    items
}

fn consumer(Analysis { settings, deployment, .. }: &Analysis) -> Vec<String> {
    let mut items = Vec::new();
    if !deployment.has_consumer() {
        return items;
    }
    if let Some(group) = settings.get("group") {
        let members = settings["workload"]["consumers"].as_integer().unwrap_or(0);
        let members = counted(members.unsigned_abs(), "member");
        items.push(match group["id"].as_str() {
            Some(GROUP) | None => format!("a group with {members}"),
            Some(id) => format!("group {id} with {members}"),
        });
        items.push(format!("enable.auto.commit={}", group["commit"].as_str() == Some("auto")));
    }
    items.extend(pairs(settings.get("consumer")));
    items
}

/// Returns whether a key of the simulated application comes from a Kafka Streams setting.
fn is_streams_key(pair: &str) -> bool {
    ["delivery=", "group=", "commit.interval.ms="].iter().any(|key| pair.starts_with(key))
}

/// Summarizes the results of one claim for all failures.
fn claim_row(results: &[ClaimResult<'_>]) -> Labeled {
    let verdict = worst(results.iter().map(ClaimResult::verdict)).expect("a chunk is not empty");
    let claim = results[0].claim;
    let same = Vec::from_iter(results.iter().filter(|result| result.verdict() == verdict));
    let text = match verdict {
        Verdict::Held => claim.to_string(),
        Verdict::Undecided => format!("{claim}: {}", same[0].reason()),
        Verdict::Violated | Verdict::Panicked => {
            let failures = Vec::from_iter(same.iter().map(|result| result.failure));
            format!("{claim}, in: {}", failures.join("; "))
        }
    };
    (verdict.name(), text)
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
