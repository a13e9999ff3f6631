//! Runs the queries of the invariants during a trial.
//!
//! A query goes to a SQL database, or to the embedded `sqlite`, which is a `mirror` of all stores.
//! It runs on the thread of the trial, so the cluster stands still meanwhile, and the gate lets no
//! commit begin. A query over several systems therefore reads a state that has really existed.

mod mirror;
mod probing;
mod rows;
mod sqlite;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant as RealInstant};

use seedlog::time::Instant;
use seedlog_clock::Clock;
use seedlog_stores::{QueryError, ResultSet};

use self::mirror::Mirror;
pub use self::mirror::{Columns, KnownColumns};
use self::rows::{MAX_ROWS, bad_rows};
use self::sqlite::query_error;
use crate::cluster::{Cluster, ClusterError};
use crate::dependency::{CommitGate, TrialStores, Waiting};
use crate::history::{BadRows, Evaluations, History, RestCheck};
use crate::inputs::Finder;
use crate::invariant::Condition;
use crate::spec::{Query, Test};

/// Under load, the pause after the queries is this many times as long as they took.
const SAMPLING_FACTOR: u32 = 9;
/// Computing takes no simulated time, so the cost of a sample is estimated.
const SIMULATED_COST_PER_INPUT: Duration = Duration::from_micros(10);
/// A state that lasts this long is always read, such as one in the middle of a fault.
const LASTING_STATE: Duration = Duration::from_millis(600);

/// The query of an invariant cannot run.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{place}: the query of the invariant {name:?} failed in {engine}: {source}{hint}")]
pub struct BadQuery {
    place: String,
    name: String,
    engine: &'static str,
    source: QueryError,
    hint: String,
}

/// What the queries read.
pub struct Systems<'s, 'c> {
    pub cluster: &'s mut (dyn Cluster + 'c),
    pub stores: &'s mut TrialStores,
    pub gate: &'s CommitGate,
    pub history: &'s mut History,
    pub clock: &'s Clock,
}

impl Systems<'_, '_> {
    fn now(&self) -> Instant {
        self.cluster.time_of(self.clock.now())
    }
}

/// Why the queries run.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Occasion {
    /// No input has been sent, and every query is tried once.
    Start,
    /// Each commit waits for the queries.
    LightTraffic,
    /// Only some states are read.
    Load,
    /// The application may have finished its inputs.
    Rest,
}

impl Occasion {
    /// Returns whether the `never-at-rest` queries run too.
    const fn is_full(self) -> bool {
        matches!(self, Occasion::Start | Occasion::Rest)
    }
}

pub struct Checker<'a> {
    test: &'a Test,
    finder: &'a Finder,
    mirror: Option<Mirror<'a>>,
    /// Whether a store may differ from its copy in the mirror.
    is_stale: bool,
    /// What the runs without faults have found, which this trial need not look for.
    normal: Evaluations,
    /// The invariants whose query has returned a row, and the probes that have timed out.
    with_rows: BTreeSet<usize>,
    slow_probes: BTreeSet<usize>,
    /// When the state last changed, if the queries have not read it since.
    unread_since: Option<Instant>,
    next_sample: RealInstant,
    /// Whether the violation may be due to a commit whose response had not arrived.
    is_violation_early: bool,
    failing_since: Option<Instant>,
    /// A missing table is forgotten once it exists. Any other error ends the trial.
    errors: BTreeMap<usize, BadQuery>,
}

impl<'a> Checker<'a> {
    pub fn new(
        test: &'a Test,
        finder: &'a Finder,
        known: &'a KnownColumns,
        normal: Evaluations,
    ) -> Checker<'a> {
        Checker {
            test,
            finder,
            mirror: Mirror::new(test, known),
            is_stale: true,
            normal,
            with_rows: BTreeSet::new(),
            slow_probes: BTreeSet::new(),
            unread_since: None,
            next_sample: RealInstant::now(),
            is_violation_early: false,
            failing_since: None,
            errors: BTreeMap::new(),
        }
    }

    /// Returns an error. Before the end of a run, the application may still create a table.
    pub fn error(&self, is_at_end: bool) -> Option<&BadQuery> {
        self.errors
            .values()
            .find(|error| is_at_end || !matches!(error.source, QueryError::Undefined(_)))
    }

    /// Notes that a store has changed without a commit at a proxy.
    pub const fn invalidate(&mut self, now: Instant) {
        self.is_stale = true;
        self.unread_since = Some(now);
    }

    /// Returns the invariants whose query or whose probes must run.
    fn indexes(&self, history: &History, is_full: bool) -> Vec<usize> {
        let indexes = (0..self.test.queries.len()).filter(|index| {
            match self.test.queries[*index].invariant.condition {
                Condition::Never => true,
                Condition::NeverAtRest => is_full || self.awaits_data(*index, history),
                Condition::Sometimes => {
                    !self.normal.seen.contains(index) && !history.evaluations.seen.contains(index)
                }
            }
        });
        indexes.collect()
    }

    fn reads_records(&self, index: usize) -> bool {
        let query = &self.test.queries[index];
        query.store.is_none() && query.invariant.mentions.tables.contains("records")
    }

    fn add_error(&mut self, index: usize, source: QueryError) {
        let Query { invariant, store, place, .. } = &self.test.queries[index];
        let product = store.and_then(|store| self.test.products().nth(store));
        let hint = match (&source, self.mirror.as_mut().filter(|_| store.is_none())) {
            (QueryError::Undefined(_), Some(mirror)) => {
                let names = Vec::from_iter(
                    mirror.table_names().iter().take(20).map(|name| format!("{name:?}")),
                );
                mirror.forget_relations();
                self.is_stale = true;
                format!("; the tables are {}", names.join(", "))
            }
            (QueryError::Undefined(_), None) => {
                "; check the spelling, or set store = \"all\" to read records, calls or another \
                 store"
                    .into()
            }
            (QueryError::Timeout, _) => "; add an index, or join with = on plain columns".into(),
            _ => String::new(),
        };
        let engine = product.map_or("SQLite", |product| product.name);
        self.errors.insert(
            index,
            BadQuery { place: place.clone(), name: invariant.name.clone(), engine, source, hint },
        );
    }

    /// Runs a query in the database of an invariant.
    fn select(
        &mut self,
        index: usize,
        sql: &str,
        limit: u8,
        systems: &mut Systems<'_, '_>,
    ) -> Result<ResultSet, QueryError> {
        if self.error(false).is_some() {
            return Err(QueryError::Unavailable);
        }
        let store = self.test.queries[index].store;
        match (store.and_then(|store| systems.stores.sessions.get_mut(&store)), &mut self.mirror) {
            (Some(session), _) => session.query(sql, limit.into()),
            (None, Some(mirror)) => {
                if self.is_stale {
                    mirror.copy(systems.stores)?;
                }
                self.is_stale = false;
                mirror.sqlite.query(sql, limit.into()).map_err(query_error)
            }
            (None, None) => unreachable!("every query has a store or the mirror"),
        }
    }

    fn query(
        &mut self,
        index: usize,
        systems: &mut Systems<'_, '_>,
    ) -> Result<Option<BadRows>, QueryError> {
        let result = self.select(index, &self.test.queries[index].sql, MAX_ROWS + 1, systems)?;
        self.errors.remove(&index);
        Ok(bad_rows(self.test, self.finder, index, &result, systems.now()))
    }

    fn add_result(
        &mut self,
        index: usize,
        found: Option<BadRows>,
        systems: &mut Systems<'_, '_>,
        is_quiet: bool,
    ) {
        let now = systems.now();
        let evaluations = &mut systems.history.observed.evaluations;
        if self.test.queries[index].invariant.condition == Condition::Sometimes {
            return evaluations.seen.extend(found.map(|_| index));
        }
        match &mut evaluations.violation {
            Some(first) if first.invariant == index && first.repaired_at.is_none() => {
                if found.is_none_or(|rows| {
                    !rows.has_more
                        && !rows.rows.contains(&first.rows[0])
                        && rows.inputs != first.inputs
                }) {
                    first.repaired_at = Some(now);
                } else if std::mem::take(&mut self.is_violation_early) {
                    first.at = now;
                }
            }
            Some(_) => {}
            None => {
                evaluations.violation = found;
                self.is_violation_early = !is_quiet;
            }
        }
    }

    /// Runs some queries on the current state. `is_quiet` says that no commit is in progress.
    fn read_state(
        &mut self,
        indexes: &[usize],
        occasion: Occasion,
        systems: &mut Systems<'_, '_>,
        is_quiet: bool,
    ) {
        // A real cluster goes on while it is read.
        let is_behind = systems.cluster.committed().is_behind
            || (self.test.kafka.is_some() && occasion != Occasion::Rest);
        let mut is_available = true;
        let mut failure = None;
        // The probes come last, so that they delay no query.
        let mut has_row = BTreeMap::new();
        for &index in indexes {
            let query = &self.test.queries[index];
            let is_consistent =
                query.store.is_some() || (is_quiet && !(is_behind && self.reads_records(index)));
            if query.invariant.condition == Condition::NeverAtRest && !occasion.is_full() {
                has_row.extend(is_consistent.then_some((index, false)));
                continue;
            }
            let result = if is_consistent {
                self.query(index, systems)
            } else {
                Err(QueryError::Unavailable)
            };
            has_row.extend(result.as_ref().map(|rows| (index, rows.is_some())));
            match result {
                Ok(rows) if query.invariant.condition == Condition::NeverAtRest => {
                    failure = failure.or(rows)
                }
                Ok(rows) => self.add_result(index, rows, systems, is_quiet),
                Err(QueryError::Unavailable) => is_available = false,
                Err(error) => self.add_error(index, error),
            }
        }
        for (index, has_row) in has_row {
            self.run_probes(index, occasion, has_row, systems);
        }
        if occasion == Occasion::Start {
            systems.history.observed.evaluations.record_start();
        }
        self.unread_since = (!is_available).then(|| systems.now());
        if occasion == Occasion::Rest && is_available {
            self.add_rest_check(failure, systems.cluster.now(), systems.history);
        }
    }

    fn add_rest_check(&mut self, failure: Option<BadRows>, at: Instant, history: &mut History) {
        if history.rest_failure().is_none() {
            self.failing_since = None;
        }
        if failure.is_some() {
            self.failing_since.get_or_insert(at);
        } else if let Some(since) = self.failing_since.take() {
            history.observed.evaluations.longest_repair =
                history.evaluations.longest_repair.max(at.since(since));
        }
        history.observed.evaluations.at_rest =
            Some(RestCheck { at, inputs: history.inputs().len(), failure });
    }

    fn update_mirror(&mut self, update: impl FnOnce(&mut sqlite::Sqlite) -> rusqlite::Result<()>) {
        if let Some(Err(error)) = self.mirror.as_mut().map(|mirror| update(&mut mirror.sqlite)) {
            let index = self.test.queries.iter().position(|query| query.store.is_none());
            self.add_error(index.unwrap_or(0), query_error(error));
        }
    }

    fn is_due(&self, occasion: Occasion, has_commits: bool, now: Instant) -> bool {
        match (occasion, self.unread_since) {
            (Occasion::Start | Occasion::Rest, _) => true,
            (Occasion::LightTraffic, _) if has_commits => true,
            (_, since) => since.is_some_and(|since| {
                RealInstant::now() >= self.next_sample || now >= since + LASTING_STATE
            }),
        }
    }

    /// Reads the states since the last call, as far as that is due, and lets the commits go on.
    pub fn run(
        &mut self,
        occasion: Occasion,
        systems: &mut Systems<'_, '_>,
    ) -> Result<(), ClusterError> {
        let is_full = occasion.is_full();
        let indexes = self.indexes(systems.history, is_full);
        let reads_records = indexes.iter().any(|index| self.reads_records(*index));
        let gate = systems.gate;
        let is_awaited = gate.lock().waiters > 0;
        let needs_quiet = indexes.iter().any(|index| self.test.queries[*index].store.is_none());
        let mut state = if needs_quiet && (is_awaited || is_full) {
            gate.lock_between_commits()
        } else {
            gate.lock()
        };
        if reads_records {
            systems.cluster.read(systems.history)?;
        }
        let started = RealInstant::now();
        let is_quiet = state.in_flight == 0;
        let mut commits = std::mem::take(&mut state.commits);
        self.is_stale |= commits > 0 || is_full;
        for call in state.calls.drain(..) {
            self.update_mirror(|sqlite| sqlite.add_call(&call));
        }
        // Without a change of the stores among them, the state after each of these has existed.
        let reads_each = occasion == Occasion::LightTraffic
            && reads_records
            && commits == 0
            && self.unread_since.is_none();
        for records in systems.cluster.committed().take() {
            self.update_mirror(|sqlite| sqlite.add_records(&records));
            if reads_each {
                self.read_state(&indexes, occasion, systems, is_quiet);
                self.count(1, systems.history);
            } else {
                commits += u64::from(reads_records);
            }
        }
        if commits > 0 {
            self.unread_since = Some(systems.now());
        }
        if self.is_due(occasion, commits > 0, systems.now()) {
            self.read_state(&indexes, occasion, systems, is_quiet);
            let mut cost = started.elapsed();
            if systems.history.clock.is_simulated() {
                cost += SIMULATED_COST_PER_INPUT
                    * u32::try_from(systems.history.inputs().len()).unwrap_or(u32::MAX);
            }
            self.next_sample = RealInstant::now() + cost * SAMPLING_FACTOR;
        }
        self.count(commits, systems.history);
        state.waiting = match occasion {
            Occasion::Start | Occasion::Rest => state.waiting,
            Occasion::LightTraffic if reads_records => Waiting::BeforeAndAfter,
            Occasion::LightTraffic if !indexes.is_empty() => Waiting::AfterCommit,
            Occasion::LightTraffic | Occasion::Load => Waiting::Never,
        };
        gate.release(&mut state);
        Ok(())
    }

    /// Counts some commits, of which the queries have read at most the last.
    fn count(&self, commits: u64, history: &mut History) {
        history.observed.evaluations.commits += commits;
        history.observed.evaluations.checked_commits +=
            u64::from(commits > 0 && self.unread_since.is_none() && self.errors.is_empty());
    }
}
