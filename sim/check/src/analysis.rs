//! Runs the failures on one topic, and finds a verified fix for each problem that they cause.

use std::sync::Arc;

use seedlog_run::cause::Cause;
use toml::{Table, Value};

use super::cache::{Cache, SettingsKey};
use super::clients::{Clients, KAFKAJS_IDEMPOTENCE};
use super::error::CheckError;
use super::failures::{Conditions, FAILURES, Needs};
use super::names::Names;
use super::progress::Progress;
use super::remedy::{Editor, FILE, Trials};
use super::results::{Results, Risk, Row, risks};
use crate::CheckArgs;
use seedlog_cluster::scenario::claims::{Claim, ClaimKind, Scope};
use seedlog_cluster::scenario::deployment::{Deployment, POLL_LOOP_ASSUMPTION, Source, Unread};
use seedlog_cluster::scenario::{Notes, Scenario};
use seedlog_commands::analysis::parallel;
use seedlog_commands::command::progress::is_interrupted;

const EMPTY_DISKS: &str =
    "the pod of a broker that stops or crashes is replaced, which erases its ephemeral storage";

/// What to run.
pub struct Plan<'a> {
    pub deployment: &'a Arc<Deployment>,
    /// Topics with equivalent settings. The first one is simulated.
    pub topics: Vec<String>,
    /// `--claim`, as keys of `[claims]` with their values.
    pub claims: &'a Table,
    pub args: &'a CheckArgs,
    pub progress: &'a Progress,
    pub cache: &'a Cache,
}

/// The results for a list of topics with equivalent settings.
pub struct Analysis {
    pub deployment: Arc<Deployment>,
    /// The keys of the scenario that the files give.
    pub settings: Table,
    pub sources: Vec<Source>,
    /// The first one was simulated.
    pub topics: Vec<String>,
    pub partitions: u32,
    pub replicas: u32,
    pub notes: Notes,
    /// The unread keys that apply to these topics.
    pub unread: Vec<Unread>,
    /// The kinds of problem that may occur only because a value was guessed.
    pub guessed: Vec<ClaimKind>,
    pub claims: Vec<Claim>,
    /// What the placeholders in the reports of `rows` stand for.
    pub names: Names,
    pub rows: Arc<[Row]>,
    pub risks: Vec<Risk>,
}

impl Plan<'_> {
    pub fn analyze(mut self) -> Result<Analysis, CheckError> {
        let topic = &self.topics[0];
        let (mut settings, mut notes) = self.deployment.scenario(Some(topic));
        self.add_options(&mut settings, &mut notes);
        let base = self.parse(&settings.to_string())?;
        let warnings = base.notes.warnings.iter().cloned();
        notes.warnings.extend(warnings.map(|warning| self.deployment.locate(topic, warning)));

        let claims_have_names = base.claims.iter().any(|claim| claim.scope != Scope::All);
        let mut shown = Names::in_settings(&settings);
        if !claims_have_names {
            shown = shown.known_to(self.deployment);
        }
        let settings = shown.applied_to(&settings);
        // A saved scenario has the user's names, and must be the one that ran.
        let keeps_names = claims_have_names || self.args.write.is_some();
        let simulated = if keeps_names { shown.clone() } else { Names::placeholders() };
        let names = if keeps_names { Names::placeholders() } else { shown.clone() };
        let Results { rows, mut risks } = self.results(&simulated.applied_to(&settings))?;
        for Risk { statement, .. } in &mut risks {
            statement.what = names.fill_in(&statement.what);
            statement.why = names.fill_in(&statement.why);
        }
        let sources = self.deployment.sources(topic);
        let unread = self.deployment.unread().iter().filter(|unread| {
            unread.topic.as_ref().is_none_or(|name| name.is_empty() || self.topics.contains(name))
        });
        let unread = unread.cloned().collect();
        let kinds = risks.iter().map(|risk| risk.statement.kind);
        let guessed = kinds.filter(|kind| self.deployment.guess_decides(topic, *kind)).collect();
        self.topics[0] = shown.topic;
        Ok(Analysis {
            deployment: Arc::clone(self.deployment),
            settings,
            sources,
            topics: self.topics,
            partitions: base.topics[0].partitions,
            replicas: base.topics[0].replication_factor,
            notes,
            unread,
            guessed,
            claims: base.claims,
            names,
            rows,
            risks,
        })
    }

    fn add_options(&self, settings: &mut Table, notes: &mut Notes) {
        if let Some(workers) = self.args.workers
            && self.deployment.has_consumer()
            && let Some(Value::Table(group)) = settings.get_mut("group")
        {
            group.insert("workers".into(), i64::from(workers).into());
            notes.assumptions.retain(|assumption| assumption != POLL_LOOP_ASSUMPTION);
            let assumption = format!("each consumer passes its records to {workers} threads");
            notes.assumptions.push(assumption);
        }
        if !self.claims.is_empty() {
            settings.insert("claims".into(), self.claims.clone().into());
        }
        if self.conditions().is_ephemeral {
            notes.assumptions.push(EMPTY_DISKS.into());
        }
    }

    fn conditions(&self) -> Conditions {
        Conditions {
            per_record: self.args.processing_time,
            is_ephemeral: self.deployment.ephemeral_storage().is_some(),
            commits_on_assignment: self.deployment.commits_on_assignment(),
        }
    }

    fn parse(&self, text: &str) -> Result<Scenario, CheckError> {
        Scenario::parse(FILE, text, &[]).map_err(|error| {
            CheckError::of_claim(&error).unwrap_or_else(|| {
                CheckError::Settings(self.deployment.locate(&self.topics[0], error))
            })
        })
    }

    /// Returns the results of equal settings if their fixes apply to these files, or else new ones.
    fn results(&self, settings: &Table) -> Result<Results, CheckError> {
        let clients = Clients(settings);
        let editor = Editor { deployment: self.deployment, topic: &self.topics[0], clients };
        let key = SettingsKey {
            text: settings.to_string(),
            conditions: self.conditions(),
            has_consumer: self.deployment.has_consumer(),
        };
        let results = match self.cache.results(&key).and_then(|known| editor.adopt(known)) {
            Some(results) => results,
            None => self.simulate(settings, editor)?,
        };
        if is_interrupted() {
            return Err(CheckError::Interrupted);
        }
        self.cache.insert(key, results.clone());
        Ok(results)
    }

    /// Returns a row without reports for each failure.
    fn rows(&self, settings: &Table, base: &Scenario, conditions: Conditions) -> Vec<Row> {
        let rows = FAILURES.iter().map(|failure| {
            let applies = match failure.needs {
                Needs::Nothing => true,
                Needs::Replicas(count) => base.topics[0].replication_factor >= count,
                Needs::Consumer => self.deployment.has_consumer(),
                Needs::PollLoop => self.deployment.has_consumer() && base.group.is_some(),
            };
            let text =
                if applies { failure.scenario(settings, base, conditions) } else { String::new() };
            Row { failure, text, reports: Vec::new() }
        });
        rows.collect()
    }

    /// Runs the failures, and finds their problems and the fixes.
    fn simulate(&self, settings: &Table, editor: Editor<'_>) -> Result<Results, CheckError> {
        let base = &self.parse(&settings.to_string())?;
        let conditions = self.conditions();
        let rows = self.rows(settings, base, conditions);
        let mut runs = 0;
        for row in rows.iter().filter(|row| !row.text.is_empty()) {
            self.parse(&row.text)?;
            runs += self.args.seeds;
        }
        self.progress.stage(format!("running {runs} simulations"));
        let mut trials = Trials {
            editor,
            base,
            seeds: self.args.seeds,
            threads: self.args.jobs.map_or_else(parallel::cores, usize::from),
            cache: self.cache,
            rows,
            persistent: self.rows(settings, base, Conditions { is_ephemeral: false, ..conditions }),
        };
        trials.run_failures().ok_or(CheckError::Interrupted)?;
        let mut risks = risks(&trials.rows, &base.claims);
        // Searches that find nothing take the longest, and only the details show their results.
        let has_details = self.args.is_full() || self.args.json || self.args.html.is_some();
        let shown = risks.iter_mut().filter(|risk| has_details || !risk.is_routine(&base.claims));
        let shown = Vec::from_iter(shown);
        let count = shown.len();
        for (number, risk) in (1..).zip(shown) {
            self.progress.stage(format!("testing fixes for problem {number} of {count}"));
            risk.fix = trials.remedy(risk);
            if editor.clients.avoids_idempotence()
                && risk.statement.cause == Cause::NoIdempotence.id()
            {
                risk.without_fix = KAFKAJS_IDEMPOTENCE;
            }
        }
        Ok(Results { rows: trials.rows.into(), risks })
    }
}
