//! One run of the application against a fresh cluster.

mod feeder;
mod injector;
mod judge;
mod supervisor;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use seedlog::time::Instant;
use seedlog_sim_cluster::scenario::claims::ClaimKind;
use seedlog_sim_live::server::Driver;
use seedlog_sim_live::{Output, Stage, checkers};

use crate::baseline::{Baseline, Difference, KINDS};
use crate::fault::{Fault, When};
use crate::history::{History, Name};
use crate::inputs::{Input, Inputs};
use crate::process::{Group, Workspace};
use crate::spec::Test;
use feeder::Feeder;
use injector::{Injection, rule_name};
use judge::Checked;
use supervisor::Instance;

/// The time between two looks at the processes and the logs.
const TICK: Duration = Duration::from_millis(10);

/// What all trials of a test share.
pub struct Context<'a> {
    pub test: &'a Test,
    pub inputs: &'a [Input],
    pub sequence: std::sync::Arc<Inputs>,
    pub workspace: &'a Workspace,
    pub runtime: tokio::runtime::Handle,
    /// Whether trials record their clusters.
    pub records: bool,
    pub trials: AtomicUsize,
}

impl Context<'_> {
    pub fn inputs_file(&self) -> PathBuf {
        self.workspace.directory.join("inputs")
    }
}

/// A line of a timeline.
#[derive(Clone, Debug)]
pub struct Note {
    pub at: Instant,
    /// The instance that printed the line, or nothing for a line of the story.
    pub who: Name,
    pub what: String,
}

impl Note {
    pub(crate) fn new(at: Instant, what: String) -> Note {
        Note { at, who: "".into(), what }
    }
}

#[derive(Clone, Debug)]
pub enum End {
    Judged(Difference),
    /// The trial shows nothing, for this reason.
    Stalled(String),
    /// The search stopped it. The text says how far it had come.
    Aborted(String),
}

/// What a trial can show to be wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Violation {
    Claim(ClaimKind),
    Check,
}

/// A finished trial.
#[derive(Clone, Debug)]
pub struct Finished {
    pub planned: Vec<Fault>,
    /// The faults that fired, each with its instance.
    pub fired: Vec<(Fault, Name)>,
    pub end: End,
    pub check_failure: Option<String>,
    /// The history and its times. They are a baseline only if the trial had no faults.
    pub observed: Baseline,
    /// The faults and the exits.
    pub notes: Vec<Note>,
    pub log: Vec<Note>,
    pub notice: Option<String>,
    /// How long the application was idle at the end.
    pub idle: Duration,
    pub exits: u32,
    pub was_restarted: bool,
    pub recording: Option<PathBuf>,
}

impl Finished {
    pub fn violation(&self, test: &Test) -> Option<Violation> {
        let End::Judged(difference) = &self.end else { return None };
        let claim = KINDS.into_iter().find(|kind| difference.exceeds(test, *kind));
        // A check that failed may not have printed all tokens.
        self.check_failure.as_ref().map(|_| Violation::Check).or(claim.map(Violation::Claim))
    }

    pub fn faults(&self) -> Vec<Fault> {
        self.fired.iter().map(|(fault, _)| fault.clone()).collect()
    }
}

struct Trial<'a> {
    context: &'a Context<'a>,
    baseline: Option<&'a Baseline>,
    /// Whether the trial confirms a failure, and therefore waits longer for late output.
    is_rerun: bool,
    instances: Vec<Instance<'a>>,
    checking: Option<(Instant, Group<'a>)>,
    checked: Option<Checked>,
    driver: Driver,
    /// The brokers for the check and reset commands.
    bootstrap: String,
    directory: PathBuf,
    history: History,
    feeder: Feeder,
    injections: Vec<Injection>,
    notes: Vec<Note>,
    /// The first complaint of the cluster about a client or a command.
    notice: Option<String>,
    now: Instant,
    began: Instant,
    ready: Option<Instant>,
    halfway: Instant,
    next_burst: Instant,
    are_faults_over: bool,
    /// The instances whose sessions end at some time, and the commands that are ending sessions.
    expiring: Vec<(Instant, Name)>,
    expiries: BTreeSet<u32>,
    /// The processes that have exited because they had nothing left to do.
    finished: BTreeSet<String>,
    restart_at: Instant,
    exits: u32,
    /// The number of instances in a row that exited without fetching a record.
    failed_starts: u32,
    was_restarted: bool,
}

/// Runs a trial until it ends or `is_aborted`. Without a baseline, it must have no faults.
///
/// # Errors
/// Returns a one-line message if the test cannot go on.
pub fn run(
    context: &Context<'_>,
    (baseline, is_rerun): (Option<&Baseline>, bool),
    faults: &[Fault],
    is_aborted: &dyn Fn() -> bool,
) -> Result<Finished, String> {
    let _runtime = context.runtime.enter();
    let number = context.trials.fetch_add(1, Ordering::Relaxed);
    let directory = context.workspace.directory.join(format!("trial-{number}"));
    let created = std::fs::create_dir(&directory);
    created.map_err(|error| format!("cannot create {}: {error}", directory.display()))?;
    let recording = context.records.then(|| directory.with_extension("rec"));
    let mut driver = Driver::observed(&context.test.setup, recording.clone())?;
    let bootstrap = driver.listen(0, Some(feeder::CLIENT.into()), 0)?;
    let now = driver.now().0;
    let mut trial = Trial {
        context,
        baseline,
        is_rerun,
        instances: Vec::new(),
        checking: None,
        checked: None,
        driver,
        bootstrap,
        directory,
        history: {
            let mut history = History::new(context.inputs.len());
            history.sequence = Some(context.sequence.clone());
            history
        },
        feeder: Feeder::default(),
        injections: faults.iter().cloned().map(Injection::new).collect(),
        notes: Vec::new(),
        notice: None,
        now,
        began: now,
        ready: None,
        halfway: now,
        next_burst: now,
        are_faults_over: false,
        expiring: Vec::new(),
        expiries: BTreeSet::new(),
        finished: BTreeSet::new(),
        restart_at: now,
        exits: 0,
        failed_starts: 0,
        was_restarted: false,
    };
    let end = trial.run(is_aborted)?;
    Ok(trial.finish(end, recording))
}

impl Trial<'_> {
    fn run(&mut self, is_aborted: &dyn Fn() -> bool) -> Result<End, String> {
        let Context { test, workspace, .. } = self.context;
        if let Some(reset) = &test.spec.reset {
            workspace.run("reset", reset, test, &self.parameters(&self.bootstrap))?;
        }
        if let (Some(check), None, true) = (&test.spec.check, self.baseline, test.is_shared()) {
            let found = workspace.run("check", check, test, &self.parameters(""));
            if self.context.sequence.tokens(&found.unwrap_or_default()).next().is_some() {
                return Ok(End::Stalled(
                    "the sink has tokens before any input; clear it with --reset".into(),
                ));
            }
        }
        let groups = self.baseline.iter().flat_map(|it| &it.history.groups);
        let groups =
            groups.flat_map(|((_, topic), groups)| groups.iter().map(move |it| (it, topic)));
        self.feeder.prepare(&self.driver, groups);
        self.turn();
        self.began = self.now;
        while !self.feeder.is_done() {
            if self.now.since(self.began) > Duration::from_secs(20) || is_aborted() {
                return Ok(End::Aborted("the cluster did not get its coordinators".into()));
            }
            self.turn();
        }
        self.arm(0);
        let mut next_tick = self.now;
        loop {
            if self.turn() || self.now >= next_tick {
                next_tick = self.now + TICK;
                let checkers = checkers(&self.driver.session.run);
                if self.driver.session.has_panicked() || !checkers.violations().is_empty() {
                    let detail =
                        checkers.violations().first().map_or("it panicked", |it| &it.detail);
                    return Ok(End::Stalled(format!(
                        "the simulated cluster failed, which is a bug in seedlog: {detail}"
                    )));
                }
                self.history.read_logs(checkers, self.now);
                self.inject()?;
                self.supervise()?;
                self.feed();
                if let Some(end) = self.judge()? {
                    return Ok(end);
                } else if is_aborted() {
                    return Ok(End::Aborted(self.why_unfinished()));
                }
            }
        }
    }

    /// Lets the cluster run for a moment. Returns whether a fault has fired.
    fn turn(&mut self) -> bool {
        self.feeder.poll(&mut self.driver);
        self.driver.turn(TICK);
        self.now = self.driver.now().0;
        let mut has_fired = false;
        for output in std::mem::take(&mut self.driver.unclaimed) {
            match output {
                Output::Reply { conn, bytes } => {
                    self.feeder.finish(&mut self.driver, conn, Some(bytes))
                }
                Output::Close { conn } => self.feeder.finish(&mut self.driver, conn, None),
                Output::Done { id, result } => {
                    if let (false, Err(why)) = (self.expiries.remove(&id), result) {
                        self.notice.get_or_insert(why);
                    }
                }
                Output::Notice(text) if text.contains("closed a connection") => {
                    self.notice.get_or_insert(text);
                }
                Output::Observed(seen, Stage::Fired(rule, broker)) => {
                    let broker = self.driver.session.run.world.name(broker).to_string();
                    if let Some(index) =
                        (0..self.injections.len()).find(|it| rule_name(*it) == rule)
                    {
                        let is_before = self.injections[index].fault.when == When::Before;
                        self.fire(
                            index,
                            (&seen.client, &broker),
                            if is_before { seen.sent } else { seen.at },
                        );
                        has_fired = true;
                    }
                }
                Output::Observed(seen, stage) if &*seen.client != feeder::CLIENT => {
                    self.history.observe(&seen, &stage, checkers(&self.driver.session.run).image());
                }
                Output::Observed(..) | Output::Notice(_) => {}
            }
        }
        has_fired
    }

    fn finish(mut self, end: End, recording: Option<PathBuf>) -> Finished {
        self.driver.end_recording();
        let mut log = Vec::new();
        for instance in self.instances.drain(..) {
            let lines = instance.log.lines().into_iter();
            log.extend(lines.map(|(at, what)| Note {
                at: self.driver.time_of(at),
                who: instance.name.clone(),
                what,
            }));
        }
        log.sort_by_key(|line| line.at);
        self.checking = None;
        let _ = std::fs::remove_dir_all(&self.directory);
        // The next trial needs the same ports.
        if self.context.test.spec.port.is_some() {
            drop(self.driver);
            std::thread::sleep(TICK * 5);
        }
        let (startup, duration) =
            (self.ready.unwrap_or(self.now).since(self.began), self.now.since(self.began));
        Finished {
            planned: self.injections.iter().map(|it| it.fault.clone()).collect(),
            fired: self
                .injections
                .into_iter()
                .filter_map(|it| Some((it.fault, it.victim?)))
                .collect(),
            end,
            idle: self.now.since(self.history.active),
            check_failure: self.checked.and_then(|checked| checked.failure),
            observed: Baseline::new(self.history, self.halfway, startup, duration),
            notes: self.notes,
            log,
            notice: self.notice,
            exits: self.exits,
            was_restarted: self.was_restarted,
            recording,
        }
    }
}
