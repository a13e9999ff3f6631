//! A recorded run as one TOML file: its scenario, its decisions and its result.

use std::fmt::Write as _;
use std::sync::Arc;

use seedlog::time::{Duration, Instant, millis};
use seedlog_cluster::cluster::Cluster;
use seedlog_cluster::scenario::read::Table;
use seedlog_cluster::scenario::script::{Action, Names, action};
use seedlog_cluster::scenario::text::Text;
use seedlog_cluster::scenario::{Error, Scenario};
use seedlog_world::Chances;

use super::chance;

/// A recorded run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recording {
    /// The scenario's file name and its text.
    pub file: String,
    pub text: String,
    pub overrides: Vec<String>,
    /// The settings that the seed drew.
    pub drawn: Vec<(String, String)>,
    /// The seed for everything that is not recorded: normal delays and the random numbers of
    /// processes.
    pub seed: u64,
    /// A separate seed for time-based delays, if any. See
    /// [`set_timed_delays`](seedlog_world::World::set_timed_delays).
    pub delays: Option<u64>,
    /// Whether the fault budget was enabled.
    pub has_fault_budget: bool,
    /// Faults and sends.
    pub decisions: Vec<(Instant, Action)>,
    /// The random outcomes for single messages, disks and records.
    pub chances: Arc<Chances>,
    /// Digests, each with the number of events up to it.
    pub checkpoints: Vec<(u64, String)>,
    /// The name of the verdict.
    pub verdict: String,
    /// The codes of the violated invariants, without duplicates.
    pub broken: Vec<String>,
    pub digest: String,
    pub events: u64,
}

const HEADING: &str = "# A recorded run: `sim replay` carries it out again.\n";

fn quoted(text: &str) -> String {
    toml::Value::from(text).to_string()
}

impl Recording {
    /// Returns whether a text is a recording rather than a scenario.
    #[must_use]
    pub fn is_one(text: &str) -> bool {
        text.lines().next() == HEADING.lines().next()
    }

    /// Returns the processes of the recorded run.
    ///
    /// # Panics
    /// Panics if the recorded scenario cannot be parsed.
    #[must_use]
    pub fn cluster(&self) -> Cluster {
        let scenario = Scenario::parse(&self.file, &self.text, &self.overrides);
        Cluster::of(&scenario.expect("the scenario was parsed before"))
    }

    /// Formats the decisions for display: each fault and operation with its time, then the message
    /// faults.
    #[must_use]
    pub fn lines(&self) -> Vec<String> {
        let decisions = self.decisions.iter().map(|(at, act)| {
            let ms = millis(at.since(Instant::ZERO));
            format!("{:>4}.{:03} s  {act}", ms / 1_000, ms % 1_000)
        });
        let mut chances = (*self.chances).clone();
        chances.retain(|key, _| key.subject.is_of_messages());
        decisions.chain(chance::lines(&chances, &self.cluster())).collect()
    }

    /// Returns the number of recorded decisions.
    #[must_use]
    pub fn len(&self) -> u64 {
        u64::try_from(self.decisions.len() + self.chances.len()).expect("a count fits")
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the scenario with the values that the run drew.
    ///
    /// # Errors
    /// Fails if the recorded scenario cannot be parsed.
    pub fn scenario(&self) -> Result<Arc<Scenario>, Error> {
        let mut scenario = Scenario::parse(&self.file, &self.text, &self.overrides)?;
        scenario.fix(&self.drawn).map_err(|message| Error {
            place: self.file.clone(),
            key: "drawn".into(),
            what: message,
            fix: "record the run again".into(),
        })?;
        Ok(Arc::new(scenario))
    }

    /// Serializes the recording as TOML.
    ///
    /// # Panics
    /// Panics if the recorded scenario cannot be parsed.
    #[must_use]
    pub fn print(&self) -> String {
        let cluster = self.cluster();
        let list = |texts: &[String]| {
            let texts: Vec<String> = texts.iter().map(|text| quoted(text)).collect();
            texts.join(", ")
        };
        let mut out = String::from(HEADING);
        let _ = writeln!(out, "file = {}", quoted(&self.file));
        let _ = writeln!(out, "seed = {}", quoted(&self.seed.to_string()));
        if let Some(delays) = self.delays {
            let _ = writeln!(out, "delays = {}", quoted(&delays.to_string()));
        }
        let _ = writeln!(out, "atlas = {}", self.has_fault_budget);
        let _ = writeln!(out, "set = [{}]", list(&self.overrides));
        let drawn = self.drawn.iter().map(|(key, value)| format!("{key}={value}"));
        let _ = writeln!(out, "drawn = [{}]", list(&drawn.collect::<Vec<String>>()));
        let _ = writeln!(out, "verdict = {}", quoted(&self.verdict));
        let _ = writeln!(out, "broken = [{}]", list(&self.broken));
        let _ = writeln!(out, "digest = {}", quoted(&self.digest));
        let _ = writeln!(out, "events = {}", self.events);
        let _ = writeln!(out, "text = {}", quoted(&self.text));
        let checkpoints = self.checkpoints.iter().map(|(at, digest)| format!("{at} {digest}"));
        array(&mut out, "checkpoints", checkpoints);
        array(&mut out, "chances", chance::lines(&self.chances, &cluster).into_iter());
        let decisions = self.decisions.iter();
        array(&mut out, "decisions", decisions.map(|(at, act)| format!("{} {act}", at.as_nanos())));
        out
    }

    /// Parses a recording.
    ///
    /// # Errors
    /// Returns the first problem and its location.
    pub fn parse(file: &str, text: &str) -> Result<Recording, Error> {
        let text = Text::parse(file, text, &[])?;
        let mut root = Table::root(&text);
        let mut string = |key: &'static str| {
            let location = root.place_of(key);
            let found = root.string(key)?;
            found.ok_or_else(|| root.error(key, location, "is missing", "record the run again"))
        };
        let scenario_file = string("file")?;
        let scenario_text = string("text")?;
        let seed = string("seed")?;
        let verdict = string("verdict")?;
        let digest = string("digest")?;
        let number = |root: &Table<'_>, key: &'static str, text: &str| {
            let invalid =
                |_| root.error(key, root.place(), "is not a number", "record the run again");
            text.parse::<u64>().map_err(invalid)
        };
        let seed = number(&root, "seed", &seed)?;
        let delays = root.string("delays")?;
        let delays = delays.map(|text| number(&root, "delays", &text)).transpose()?;
        let mut strings = |key: &'static str| -> Result<Vec<String>, Error> {
            Ok(root.strings(key)?.into_iter().map(|(_, text)| text).collect())
        };
        let overrides = strings("set")?;
        let broken = strings("broken")?;
        let pair = |text: String| {
            let (key, value) = text.split_once('=').unwrap_or((&text, ""));
            (key.to_string(), value.to_string())
        };
        let drawn = strings("drawn")?.into_iter().map(pair).collect();
        let has_budget = root.boolean("atlas")?.unwrap_or(true);
        let events = root.number("events", 0, u64::MAX)?.unwrap_or(0);
        let scenario = Scenario::parse(&scenario_file, &scenario_text, &overrides)?;
        let names = Cluster::of(&scenario).names();
        let recording = Recording {
            file: scenario_file,
            text: scenario_text,
            overrides,
            drawn,
            seed,
            delays,
            has_fault_budget: has_budget,
            decisions: decisions(&mut root, &names)?,
            chances: Arc::new(chances(&mut root, &names, &Cluster::of(&scenario))?),
            checkpoints: checkpoints(&mut root)?,
            verdict,
            broken,
            digest,
            events,
        };
        root.end()?;
        Ok(recording)
    }
}

/// Writes an array of strings, one per line.
fn array(out: &mut String, key: &str, lines: impl Iterator<Item = String>) {
    let _ = writeln!(out, "{key} = [");
    for line in lines {
        let _ = writeln!(out, "  {},", quoted(&line));
    }
    out.push_str("]\n");
}

fn checkpoints(root: &mut Table<'_>) -> Result<Vec<(u64, String)>, Error> {
    let mut list = Vec::new();
    for (location, line) in root.strings("checkpoints")? {
        let parsed = line
            .split_once(' ')
            .and_then(|(events, digest)| Some((events.parse().ok()?, digest.to_string())));
        let invalid = || root.error("checkpoints", location, "cannot be read", "EVENTS DIGEST");
        list.push(parsed.ok_or_else(invalid)?);
    }
    Ok(list)
}

fn decisions(root: &mut Table<'_>, names: &Names) -> Result<Vec<(Instant, Action)>, Error> {
    let mut list = Vec::new();
    for (location, line) in root.strings("decisions")? {
        let invalid =
            |message: String| root.error("decisions", location, message, "NANOSECONDS ACTION");
        let Some((at, words)) = line.split_once(' ') else {
            return Err(invalid("cannot be read".into()));
        };
        let nanos = at.parse().map_err(|_| invalid("has no time".into()))?;
        let action = action::action(names, words).map_err(invalid)?;
        list.push((Instant::ZERO + Duration::from_nanos(nanos), action));
    }
    Ok(list)
}

fn chances(root: &mut Table<'_>, names: &Names, cluster: &Cluster) -> Result<Chances, Error> {
    let mut all = Chances::new();
    for (location, line) in root.strings("chances")? {
        let Some(chances) = chance::parse(&line, names, cluster) else {
            let message = format!("cannot read {line:?}");
            return Err(root.error("chances", location, message, "SUBJECT: NUMBER DECISION; .."));
        };
        all.extend(chances);
    }
    Ok(all)
}
