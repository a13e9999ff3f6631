//! Runs a trial in a fork of this process, under the seeded scheduler.
//!
//! The driver, the cluster and the proxies then take turns with the application. The search stays
//! outside, and responds to the trial's messages while no simulated time passes.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::io::{self, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant, SystemTime};

use seedlog::collections::CollectTree as _;
use seedlog::time::{Timestamp, millis};
use seedlog_logins::Tls;
use seedlog_scheduler::{Controller, Error, ForkBlocker, Running, Settings};
use seedlog_trial_bytes::PackedTrial;
use serde::{Deserialize, Serialize};

use super::context::{Activity, Caller, Context};
use super::driver::drive;
use super::error::{Fatal, Forwarded};
use super::machine::{Hint, Purpose};
use super::record::{Finished, State};
use crate::clock::Conditions;
use crate::history::ObservationLog;
use crate::inputs::generate;
use crate::process::parent::{self, LOG_VARIABLE, QUERY, Query, REPORT, frame, read_frame};
use crate::process::{lock, port};
use crate::queries::Columns;
use crate::spec::Test;
use crate::transcript::Transcript;

const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// A trial is killed if it takes this long to end after an abort.
const ABORT_TIMEOUT: Duration = Duration::from_secs(60);
/// Successive variants start this far apart, so that no field with a time looks like a constant.
const STAGGER: Duration = Duration::from_millis(1_237);
/// With a fixed sequence, every other run without faults starts this much later. A field with the
/// minute or the hour then differs between them, as it does in a trial with long faults.
const LONG_STAGGER: Duration = Duration::from_secs(3 * 3_600 + 7 * 60 + 11);
/// Stores choose the first IDs of a copy by its number modulo this.
const STORE_VARIANTS: usize = 20;
/// It is above the numbers of copies on the real clock, and gives all paths the same length.
const FIRST_COPY: usize = 10_000_000;
const USES_HOST: &str =
    "trials use the network and the time of this machine, and new random numbers";

#[derive(Deserialize, Serialize)]
enum Report {
    /// The response is the job, if there is one.
    NextJob(State),
    Hint(Hint),
    Warning(String),
    SuspectsFailure(bool),
    End(Box<Ending>),
}

/// The result of a trial, and what it has changed in its copy of the shared state.
#[derive(Deserialize, Serialize)]
struct Ending {
    result: Result<Option<PackedTrial>, Forwarded>,
    uses_tls: bool,
    needs_copy: bool,
    live_processes: BTreeSet<String>,
    known_columns: Columns,
}

fn report(message: &Report) {
    parent::exchange::<()>(REPORT, message);
}

/// Keeps the columns that are known, and adds others.
fn merge_columns(known: &mut Columns, new: Columns) {
    for (store, tables) in new {
        for (table, columns) in tables {
            let names = known.entry(store).or_default().entry(table).or_default();
            for column in columns {
                if !names.iter().any(|name| name.eq_ignore_ascii_case(&column)) {
                    names.push(column);
                }
            }
        }
    }
}

fn answer(test: &Test, query: Query) -> Vec<u8> {
    match query {
        Query::Generator { number, request } => {
            frame(&generate(number, request).map_err(|error| error.to_string()))
        }
        Query::Debugger(sent) => {
            frame(&test.debugger.as_ref().and_then(|debugger| debugger.exchange(&sent)))
        }
    }
}

pub struct Fork<'a> {
    pub context: &'a Context<'a>,
    pub purpose: &'a Purpose<'a>,
    pub caller: &'a Caller<'a>,
    pub root: &'a Path,
    /// It is unique among the trials of the test.
    pub number: usize,
}

impl Fork<'_> {
    fn settings(&self) -> Settings {
        let Context { test, inputs, seed, .. } = *self.context;
        let variant = seed.variant() % STORE_VARIANTS;
        let log_name = format!("seed-{}-trial-{}.log", seed.0, self.number);
        let mut settings = Settings {
            seed: seed.0.into(),
            start_time: test.start_time() + STAGGER * u32::try_from(variant).unwrap_or(0),
            copy_number: FIRST_COPY + self.number * STORE_VARIANTS + variant,
            log: std::env::var_os(LOG_VARIABLE)
                .map(|directory| PathBuf::from(directory).join(log_name)),
            // A JVM that prepares an archive looks at every jar again for each class.
            has_real_file_times: self.context.fills_cache(),
            own_directory: Some(self.root.into()),
            ..Settings::default()
        };
        let is_second_run =
            matches!(self.purpose, Purpose::Normal { .. }) && inputs.is_fixed && variant % 2 == 1;
        if !self.context.is_self_contained() {
            let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
            settings.uses_host_network = true;
            settings.start_time = if is_second_run { now + STAGGER } else { now };
            // An outside server may still have the random IDs of an earlier trial.
            settings.entropy_salt = now.as_nanos().try_into().unwrap_or(u64::MAX);
            return settings;
        } else if is_second_run {
            settings.start_time += LONG_STAGGER;
        }
        settings.directory = Some(self.root.into());
        settings
    }

    /// Is like [`drive`], but returns the log of the history.
    pub fn run(&self) -> Result<Option<Finished<ObservationLog>>, Fatal> {
        let failure = |source| Fatal::Directory { path: self.root.into(), source };
        std::fs::create_dir_all(self.root).map_err(failure)?;
        let cache = self.context.start_cache;
        cache.map_or(Ok(()), |cache| cache.copy_to(self.root)).map_err(failure)?;
        let reserved_ports = port::reserve();
        let settings = &self.settings();
        let work = |scheduler: &'static Controller| {
            let has_own_ports =
                !settings.uses_host_network && scheduler.usage().disturbances.is_empty();
            port::continue_at(if has_own_ports {
                port::position_for(self.context.seed.0)
            } else {
                reserved_ports
            });
            let start = if settings.uses_host_network {
                settings.start_time
            } else {
                self.context.test.start_time()
            };
            parent::START_TIME.get_or_init(|| Timestamp(millis(start)));
            self.run_inside(scheduler, settings);
        };
        let running = ForkBlocker::allow_forks(|| seedlog_scheduler::start(settings, &work))?;
        let ending = self.serve(&running).map_err(Error::from)?;
        ForkBlocker::allow_forks(|| running.wait())?;
        if let Some(cache) = cache.filter(|cache| cache.is_filling) {
            cache.fill_from(self.root).map_err(failure)?;
        }
        self.keep(*ending.ok_or_else(|| Error::Ended("no result".into()))?)
    }

    fn run_inside(&self, scheduler: &Controller, settings: &Settings) {
        let Context { test, shared, .. } = *self.context;
        let suspects_failure = Cell::new(false);
        let sent_warnings = Cell::new(lock(&shared.warnings).len());
        let send_warnings = || {
            let warnings = lock(&shared.warnings);
            for warning in &warnings[sent_warnings.replace(warnings.len())..] {
                report(&Report::Warning(warning.clone()));
            }
        };
        let caller = Caller {
            is_aborted: &|activity| {
                send_warnings();
                if suspects_failure.replace(activity.suspects_failure) != activity.suspects_failure
                {
                    report(&Report::SuspectsFailure(activity.suspects_failure));
                }
                scheduler.is_aborted()
            },
            next_job: &|state| parent::exchange(REPORT, &Report::NextJob(state)).flatten(),
            hint: &|hint| report(&Report::Hint(hint)),
        };
        // Another trial may have changed it between the choice of the settings and the fork.
        shared.uses_host.store(settings.uses_host_network, Ordering::Relaxed);
        let mut test = test.clone();
        // Its key then comes from the seed. The setup may have stored the certificate of the test.
        if !settings.uses_host_network && !test.spec.has_setup() && test.tls.is_used() {
            test.tls = Tls::default();
            test.tls.set_used();
        }
        let context = &Context { test: &test, ..*self.context };
        let root = scheduler.fixed_path().map_or(self.root.into(), |path| path.join("seedlog"));
        let result =
            drive(context, self.purpose.clone(), &caller, &root, context.recording(self.root));
        send_warnings();
        let ending = Report::End(Box::new(Ending {
            result: result
                .map(|trial| trial.map(|trial| PackedTrial(self.to_log(trial, settings))))
                .map_err(Fatal::forward),
            uses_tls: test.tls.is_used(),
            needs_copy: shared.needs_copy.load(Ordering::Relaxed),
            live_processes: lock(&shared.live_processes).clone(),
            known_columns: lock(&shared.known_columns).clone(),
        }));
        report(&ending);
        // The process exits now.
        std::mem::forget(ending);
    }

    fn to_log(&self, mut trial: Finished, settings: &Settings) -> Finished<ObservationLog> {
        let Context { test, seed, .. } = *self.context;
        let usage = &mut trial.observations.clock;
        let is_rerun = self.purpose.is_rerun();
        usage.conditions =
            Some(Conditions { seed: seed.0, is_rerun, repeats_loss: test.repeats_loss });
        usage.digest = Some(Transcript::of(&trial.history).digest());
        if settings.uses_host_network && usage.disturbances.is_empty() {
            usage.disturbances.push(USES_HOST.into());
        }
        // JSON has no form for other paths.
        let files =
            trial.observations.files.iter().map(|path| path.to_string_lossy().into_owned().into());
        trial.observations.files = files.collect_tree();
        let log = trial.history.take_log().expect("a simulated trial keeps its log");
        std::mem::ManuallyDrop::new(trial).with_history(log)
    }

    /// Responds to the messages of the trial until it ends.
    fn serve(&self, running: &Running) -> io::Result<Option<Box<Ending>>> {
        let mut channel = running.channel();

        let mut job = if let Purpose::Faults { first, .. } = self.purpose {
            Some(first.clone())
        } else {
            None
        };
        let mut suspects_failure = false;
        let mut aborted_at = None;
        let mut ending = None;
        while ending.is_none() {
            if aborted_at.is_some()
                || (self.caller.is_aborted)(Activity { job: job.as_ref(), suspects_failure })
            {
                running.abort();
                if aborted_at.get_or_insert_with(Instant::now).elapsed() > ABORT_TIMEOUT {
                    return Err(io::Error::other("the trial did not end when it was aborted"));
                }
            }
            let mut kind = [0];
            channel.set_read_timeout(Some(POLL_INTERVAL))?;
            match ForkBlocker::allow_forks(|| channel.read_exact(&mut kind)) {
                Ok(()) => {}
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => continue,
                Err(_) => break,
            }
            channel.set_read_timeout(None)?;
            let mut response = frame(&());
            if kind == [QUERY] {
                response = answer(self.context.test, read_frame(channel)?);
            } else {
                match read_frame(channel)? {
                    Report::NextJob(state) => {
                        let next = (self.caller.next_job)(state);
                        response = frame(&next);
                        job = next.or(job);
                    }
                    Report::Hint(hint) => (self.caller.hint)(hint),
                    Report::Warning(text) => self.context.shared.warn(text),
                    Report::SuspectsFailure(value) => suspects_failure = value,
                    Report::End(result) => ending = Some(result),
                }
            }
            channel.write_all(&response)?;
        }
        Ok(ending)
    }

    fn keep(&self, ending: Ending) -> Result<Option<Finished<ObservationLog>>, Fatal> {
        let Context { test, shared, .. } = *self.context;
        if ending.uses_tls {
            test.tls.set_used();
        }
        shared.needs_copy.fetch_or(ending.needs_copy, Ordering::Relaxed);
        // A trial with faults must not change the others, which may run before or after it.
        if !matches!(self.purpose, Purpose::Faults { .. }) {
            lock(&shared.live_processes).extend(ending.live_processes);
            merge_columns(&mut lock(&shared.known_columns), ending.known_columns);
        }
        Ok(ending.result?.map(|trial| trial.0))
    }
}
