//! Runs the user's own tests with the servers of a trial.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant as RealInstant};

use super::router::TrialRouter;
use super::setup::{MAX_RECORDS, PROGRESS_INTERVAL, with_servers};
use super::{Context, Driver};
use crate::history::describe_duration;
use crate::integration::{
    IntegrationRun, IntegrationTests, Observer, SeenRecord, SeenRows, Servers, VARIABLES,
};
use crate::process::{Client, Group, Parameters, Script, describe, lock};
use crate::trial::error::Fatal;

/// The application has started once it has used less than a tenth of a CPU for this long.
const QUIET_TIME: Duration = Duration::from_secs(2);
const MAX_START_TIME: Duration = Duration::from_secs(90);
const MAX_TIME: Duration = Duration::from_mins(15);
/// The time in which the last records of the tests are replicated.
const REPLICATION_TIME: Duration = Duration::from_millis(300);
/// The databases are saved at the first record of at most this many topics.
const MAX_SAVED_TOPICS: usize = 12;

/// What the run has shown so far.
#[derive(Default)]
struct Seen {
    run: IntegrationRun,
    records: BTreeSet<SeenRecord>,
    topics: BTreeSet<String>,
}

impl Seen {
    fn add(&mut self, record: SeenRecord) {
        if self.records.len() < MAX_RECORDS && self.records.insert(record.clone()) {
            self.run.records.push(record);
        }
    }
}

impl Driver<'_> {
    fn servers(&mut self, router: &TrialRouter, tests: &IntegrationTests) -> Servers {
        let mut servers =
            Servers { loaded_stores: tests.loaded_stores.clone(), ..Servers::default() };
        servers.ports.extend(router.brokers.first().map(|broker| ("kafka", broker.port())));
        servers.ports.insert("registry", self.registry.address().port());
        for (index, product) in self.context.test.products().enumerate() {
            let port = router.proxies.get(product.name).map(|proxy| proxy.address.port());
            servers.ports.extend(port.map(|port| (product.option, port)));
            if product.option == "postgres" {
                servers.postgres = self.stores.sessions.remove(&index);
            }
        }
        servers
    }

    fn save_rows(&self, topic: Option<&str>, run: &mut IntegrationRun) {
        for (store, dump) in self.stores.dumps() {
            match dump {
                Ok(sql) => run.rows.push(SeenRows { store, topic: topic.map(Into::into), sql }),
                Err(error) => run.problems.push(format!("the rows were not saved: {error}")),
            }
        }
    }

    /// Serves the clients for a moment. The tests may delete topics and rows at any time, so it
    /// keeps each new record at once, and the rows that the first record of a topic has found.
    fn serve_and_record(&mut self, seen: &mut Seen) -> Result<(), Fatal> {
        self.serve_briefly()?;
        if seen.records.len() >= MAX_RECORDS {
            return Ok(());
        }
        for topic in self.cluster.stored_topics().into_iter().flatten() {
            let is_first = !topic.records.is_empty() && seen.topics.insert(topic.name.to_string());
            if is_first && seen.topics.len() <= MAX_SAVED_TOPICS {
                self.save_rows(Some(&topic.name), &mut seen.run);
            }
            let records = topic.records.into_iter();
            records.filter_map(|it| SeenRecord::new(&topic.name, it)).for_each(|it| seen.add(it));
        }
        Ok(())
    }

    fn serve_for(&mut self, time: Duration, seen: &mut Seen) -> Result<(), Fatal> {
        let started = RealInstant::now();
        while started.elapsed() < time {
            self.serve_and_record(seen)?;
        }
        Ok(())
    }

    fn await_start(
        &mut self,
        application: &mut Group<'_>,
        seen: &mut Seen,
        progress: &dyn Fn(&str),
    ) -> Result<(), Fatal> {
        let started = RealInstant::now();
        let mut busy_before = Duration::ZERO;
        while application.status().is_none() && started.elapsed() < MAX_START_TIME {
            progress("starting the application for the tests");
            self.serve_for(QUIET_TIME, seen)?;
            let busy = application.busy_time().unwrap_or_default();
            if busy - busy_before < QUIET_TIME / 10 {
                break;
            }
            busy_before = busy;
        }
        Ok(())
    }

    /// Returns how the tests have failed.
    fn await_tests(
        &mut self,
        tests: &mut Group<'_>,
        observer: &Observer,
        seen: &mut Seen,
        progress: &dyn Fn(&str),
    ) -> Result<Option<String>, Fatal> {
        let started = RealInstant::now();
        while started.elapsed() < MAX_TIME {
            if let Some(status) = tests.finish() {
                seen.run.is_not_runnable = matches!(status.code(), Some(126 | 127));
                self.serve_for(REPLICATION_TIME, seen)?;
                return Ok((!status.success()).then(|| describe(status)));
            } else if !lock(&observer.engine.state).requested_stores.is_empty() {
                return Ok(Some("needed another store".into()));
            }
            let count = seen.records.len();
            progress(&format!("running the tests, which have written {count} records"));
            self.serve_for(PROGRESS_INTERVAL, seen)?;
        }
        Ok(Some(format!("did not end within {}", describe_duration(MAX_TIME))))
    }

    fn run_tests(
        &mut self,
        tests: &IntegrationTests,
        progress: &dyn Fn(&str),
    ) -> Result<IntegrationRun, Fatal> {
        let Context { test, workspace, .. } = *self.context;
        let router = self.commands.router.clone().expect("--tests needs isolation");
        let observer = Arc::new(Observer::new(self.servers(&router, tests)));
        let router =
            TrialRouter { client: Client::Setup, observer: Some(observer.clone()), ..router };
        let network = router.into_network()?;
        observer.network.get_or_init(|| Arc::downgrade(&network));
        let mut parameters = Parameters { network: Some(network), ..self.parameters.clone() };
        let mut seen = Seen::default();
        let mut application = None;
        if !tests.has_own_servers {
            let parameters = Parameters { instance: Some(1), ..parameters.clone() };
            let group =
                workspace.start_application(&test.processes[0].command, test, &parameters)?;
            self.await_start(application.insert(group), &mut seen, progress)?;
        }
        parameters.has_own_servers = tests.has_own_servers;
        parameters.variables.extend(VARIABLES.map(str::to_owned));
        let script = Script { test, workspace, command: &tests.command, parameters };
        let mut group = script.start_with_log()?;
        seen.run.failure = self.await_tests(&mut group, &observer, &mut seen, progress)?;
        if let Some(application) = &mut application
            && let Some(status) = application.finish()
        {
            let end = describe(status) + &application.log.cause_suffix();
            seen.run.problems.push(format!("the application beside the tests {end}"));
        }
        self.save_rows(None, &mut seen.run);
        observer.tap.records().into_iter().for_each(|record| seen.add(record));
        let mut run = seen.run;
        let mut engine = lock(&observer.engine.state);
        run.requested_stores = std::mem::take(&mut engine.requested_stores);
        run.problems.append(&mut engine.problems);
        drop(engine);
        if run.failure.is_some() {
            run.problems.extend(self.refusals()?);
        }
        run.log = group.log.lines().into_iter().map(|(_, line)| line).collect();
        run.exchanges = observer.tap.exchanges();
        run.registry = self.registry.contents();
        Ok(run)
    }
}

/// The context must have the real clock, and its test must be isolated.
pub fn run_integration_tests(
    context: &Context<'_>,
    tests: &IntegrationTests,
    progress: &dyn Fn(&str),
) -> Result<IntegrationRun, Fatal> {
    with_servers(context, "tests", |driver| driver.run_tests(tests, progress))
}
