//! Runs the commands of `--reset` and `--setup`, while no instance runs.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant as RealInstant};

use seedlog_stores::TrialStore;

use super::{Caller, Context, Driver, POLL_INTERVAL, with_tls_restart};
use crate::cluster::ClusterError;
use crate::history::describe_duration;
use crate::process::{Client, Group, ProcessError, Script, SocketThread, describe};
use crate::spec::{Fixtures, SetupJob, StoredTopic};
use crate::trial::error::{Fatal, Stop};
use crate::trial::machine::{Purpose, Setup, Trial};

pub(super) const PROGRESS_INTERVAL: Duration = Duration::from_millis(250);
/// How long the last records of the command may take to be replicated.
const REPLICATION_TIME: Duration = Duration::from_secs(10);
/// Each trial writes them again.
pub(super) const MAX_RECORDS: usize = 10_000;

pub struct Preparation<'a> {
    pub client: Client,
    pub group: Group<'a>,
    started: RealInstant,
    /// It keeps the private network of the command.
    _script: Script<'a>,
}

/// What the command of `--setup` has left.
pub struct SetupResult {
    pub fixtures: Fixtures,
    /// They are in the order of the test's stores.
    pub servers: Vec<Box<dyn TrialStore>>,
}

fn failure(reason: impl Into<String>) -> Fatal {
    Fatal::Preparation { client: Client::Setup, reason: reason.into() }
}

impl<'a> Driver<'a> {
    pub(super) fn start_preparation(
        &mut self,
        client: Client,
        command: &'a str,
    ) -> Result<(), Fatal> {
        let script = self.commands.script(client.clone(), command)?;
        let group = script.start_with_log()?;
        let started = RealInstant::now();
        self.preparation = Some(Preparation { client, group, started, _script: script });
        Ok(())
    }

    fn start_job(&mut self, job: &SetupJob) -> Result<(), Fatal> {
        let Context { test, workspace, .. } = *self.context;
        let mut script = self.commands.script(Client::Setup, "")?;
        let parameters = &mut script.parameters;
        parameters.variables.extend_from_slice(&job.env);
        let owner = job.name.as_str().into();
        parameters.image = self.instances.containers.prepare(&job.name, &owner, parameters)?;
        let group = workspace.start_application(&job.command, test, parameters)?;
        let started = RealInstant::now();
        self.preparation =
            Some(Preparation { client: Client::Setup, group, started, _script: script });
        Ok(())
    }

    /// Describes what the commands have tried in vain.
    pub(super) fn refusals(&mut self) -> Result<Vec<String>, Fatal> {
        self.instances.record_attempts(self.trial.history_mut())?;
        if self.lacks_copy() {
            return Ok(Vec::new());
        }
        Ok(self.trial.history().refusals().map(|reason| reason.to_string()).collect())
    }

    /// Returns whether the command has just succeeded.
    pub(super) fn poll_preparation(&mut self) -> Result<bool, Fatal> {
        let Some(Preparation { client, group, started, .. }) = &mut self.preparation else {
            return Ok(false);
        };
        let client = client.clone();
        let timeout = self.context.test.setup_timeout;
        let reason = match group.finish() {
            Some(status) if status.success() => {
                self.preparation = None;
                self.proxies.check()?;
                if client == Client::Setup {
                    for refusal in self.refusals()? {
                        self.context.shared.warn(refusal);
                    }
                }
                return Ok(true);
            }
            Some(status) => describe(status) + &group.log.cause_suffix(),
            None if started.elapsed() <= timeout => return Ok(false),
            None => format!(
                "did not end within {}{}; to wait longer, set setup-timeout",
                describe_duration(timeout),
                group.log.error_suffix()
            ),
        };
        let mut reasons = vec![reason];
        reasons.extend(self.refusals()?.into_iter().next());
        Err(Fatal::Preparation { client, reason: reasons.join("; ") })
    }

    pub(super) fn serve_briefly(&mut self) -> Result<(), Fatal> {
        match self.serve(self.cluster.now() + POLL_INTERVAL) {
            Err(Stop::Fatal(fatal)) => Err(fatal),
            _ if (self.context.workspace.is_interrupted)() => Err(failure("was interrupted")),
            Ok(_) | Err(Stop::Stalled(_) | Stop::Aborted) => Ok(self.proxies.check()?),
        }
    }

    fn stored_topics(&mut self) -> Result<Vec<StoredTopic>, Fatal> {
        let deadline = RealInstant::now() + REPLICATION_TIME;
        while RealInstant::now() < deadline {
            self.serve_briefly()?;
            let Some(topics) = self.cluster.stored_topics() else { continue };
            if topics.iter().map(|topic| topic.records.len()).sum::<usize>() > MAX_RECORDS {
                return Err(failure(format!("wrote more than {MAX_RECORDS} records; write fewer")));
            }
            return Ok(topics);
        }
        Err(failure("left a Kafka transaction open; commit or abort it"))
    }

    fn await_preparation(&mut self, name: &str, progress: &dyn Fn(&str)) -> Result<(), Fatal> {
        let mut next_progress = RealInstant::now();
        while !self.poll_preparation()? {
            self.serve_briefly()?;
            if let Some(running) = &self.preparation
                && RealInstant::now() >= next_progress
            {
                progress(&format!("running {name}{}", running.group.log.error_suffix()));
                next_progress = RealInstant::now() + PROGRESS_INTERVAL;
            }
        }
        self.instances.containers.check()
    }

    fn run_setup(&mut self, progress: &dyn Fn(&str)) -> Result<SetupResult, Fatal> {
        let options = &self.context.test.spec;
        for job in &options.setup_jobs {
            self.start_job(job)?;
            let result = self.await_preparation(&format!("the setup job {}", job.name), progress);
            if let Err(Fatal::Preparation { reason, .. }) = result {
                return Err(failure(format!("of {} {reason}", job.name)));
            }
            result?;
        }
        if let Some(command) = &options.setup {
            self.start_preparation(Client::Setup, command)?;
            self.await_preparation("the setup command", progress)?;
        }
        let saved = &self.parameters.directory.with_file_name("changes");
        let files = self.instances.router.as_ref().map(|router| router.networks.files.save(saved));
        let fixtures = Fixtures {
            files: files.transpose().map_err(ProcessError::SetupFiles)?.unwrap_or_default(),
            working_copy: self.parameters.working_copy.clone(),
            topics: self.stored_topics()?,
            registry: self.registry.contents(),
            directory: Some(self.parameters.directory.clone()),
        };
        Ok(SetupResult { fixtures, servers: self.stores.take_servers() })
    }
}

/// Does some work with the servers of a trial, but without its instances and its inputs. `name` is
/// that of its directory. The context must have the real clock.
pub(super) fn with_servers<T>(
    context: &Context<'_>,
    name: &str,
    work: impl Fn(&mut Driver<'_>) -> Result<T, Fatal>,
) -> Result<T, Fatal> {
    let Context { test, inputs, clock, .. } = *context;
    with_tls_restart(test, || {
        loop {
            let sockets = SocketThread::start();
            let sockets = sockets.map_err(|source| ClusterError::Runtime { source })?;
            let _runtime = sockets.enter();
            let root = context.workspace.directory.join(name);
            let _ = seedlog_image::remove(&root);
            let caller = Caller { is_aborted: &|_| false, next_job: &|_| None, hint: &|_| {} };
            let trial = Trial::new(
                Setup { test, inputs, number: 0, clock, acts_at_rest: false },
                Purpose::Discovery,
            );
            let mut driver = Driver::new(context, &caller, trial, &root, None)?;
            let result = work(&mut driver);
            if !driver.lacks_copy() {
                return result;
            }
            context.shared.needs_copy.store(true, Ordering::Relaxed);
        }
    })
}

/// Runs the setup with the servers of a trial. The context must have the real clock.
pub fn run_setup(context: &Context<'_>, progress: &dyn Fn(&str)) -> Result<SetupResult, Fatal> {
    with_servers(context, "setup", |driver| driver.run_setup(progress))
}
