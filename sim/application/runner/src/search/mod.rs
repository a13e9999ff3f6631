//! The phases of a test: the runs without faults (`normal`, with `adapt`, `event_types`,
//! `competition` and `advice`), the search (`explore`, with its `sequence`), and the confirmation
//! of a failure (`examine`, which tells `bugs` apart, and `confirm`).
//!
//! If the `monitor` finds that the simulated clock does not work, they begin again with the real
//! one (`fallback`). A test without topics must first `discover` them, for which it may need
//! `topic_names`.

mod adapt;
mod advice;
mod budget;
mod bugs;
mod competition;
mod confirm;
mod cpu;
mod discover;
mod error;
mod event_types;
mod examine;
mod explore;
mod fallback;
mod fault_free;
mod first_run;
mod kafka;
mod monitor;
mod normal;
mod progress;
mod quick;
mod scheduler;
mod scope;
mod self_test;
mod sequence;
mod shrink;
mod start_cache;
pub(crate) mod thread_race;
mod topic_names;
mod totals;

use std::cell::{Cell, RefCell};
use std::sync::Mutex;
use std::sync::atomic::AtomicUsize;
use std::time::{Duration, Instant};

use seedlog_isolation::{Support, check_containers};

use crate::baseline::Baseline;
use crate::blind_spots::describe_container;
use crate::clock::ClockKind;
use crate::cluster::Kafka;
use crate::conclusion::Undecided;
use crate::coverage::Extent;
use crate::dependency::{PreparedStore, check_services, postgres_server, prepare_stores};
use crate::discovery::TopicChoice;
use crate::fault::Fault;
use crate::plan::validate;
use crate::process::{Workspace, lock};
use crate::recording::record_search;
use crate::report::{Outcome, describe_baseline};
use crate::results::{Results, Settings, Topics};
use crate::secrets::Secrets;
use crate::spec::{DirectServers, Isolation, Test, Totals};
use crate::trial::{Context, Finished, Seed, Shared, run_setup};
use crate::undecided::ReasonId;
pub use error::SearchError;
use fallback::Fallback;
pub use first_run::{
    Discovery, FirstRunError, first_run, image_variables, integration_run, try_inputs,
};
use monitor::Monitor;
use scheduler::Jobs;
pub use scope::Skipped;
pub(crate) use self_test::self_test;

/// Without `--budget`, how long a test may take for its essential faults.
const MAX_ESSENTIAL_TIME: Duration = Duration::from_secs(20 * 60);
/// The same for `--budget full`. No plan takes this long.
const MAX_PLAN_TIME: Duration = Duration::from_hours(365 * 24);

/// The connection of a test to its user.
pub struct Console<'a> {
    /// Shows the current activity. It is called several times a second.
    pub progress: &'a dyn Fn(&str),
    /// Prints a line that stays.
    pub line: &'a dyn Fn(&str),
    /// Prints the result of a trial, if the user wants to see each.
    pub detail: &'a dyn Fn(&str),
    pub is_interrupted: fn() -> bool,
}

struct Search<'a> {
    context: &'a Context<'a>,
    console: &'a Console<'a>,
    skipped: &'a Skipped,
    monitor: &'a Monitor,
    started: Instant,
    /// When the budget is spent.
    soft_deadline: Instant,
    /// When the time for the essential faults is up.
    deadline: Instant,
    /// When reruns are aborted.
    rerun_deadline: Option<Instant>,
    is_replay: bool,
    jobs: Jobs,
}

/// Returns the faults of a replay file.
fn replayed_faults(test: &Test) -> Result<&[Fault], SearchError> {
    let faults = test.spec.fault.as_ref().ok_or(SearchError::NoFaults)?;
    let processes: Vec<&str> = test.processes.iter().map(|it| &*it.name).collect();
    faults.iter().try_for_each(|fault| validate(&processes, fault))?;
    Ok(faults)
}

fn start_dependencies(
    test: &Test,
    console: &Console<'_>,
) -> Result<Vec<PreparedStore>, SearchError> {
    check_services(test)?;
    for note in advice::replaceable_services(test) {
        (console.line)(&format!("note: {note}"));
    }
    prepare_stores(test, console.progress, console.is_interrupted).map_err(SearchError::Store)
}

/// Chooses how to isolate the commands, and loads their images.
fn with_isolation(
    test: &Test,
    workspace: &Workspace,
    console: &Console<'_>,
) -> Result<Test, SearchError> {
    let mut test = test.clone();
    let scratch = workspace.directory.join("check");
    if test.spec.has_images() {
        check_containers(&scratch).map_err(SearchError::NoContainers)?;
        test.deployments = test.load_images(console.progress, &console.is_interrupted)?;
        test.add_file_secrets();
        for note in test.deployments.values().filter_map(|deployment| deployment.describe_signal())
        {
            (console.line)(&note);
        }
    }
    if test.is_isolated() {
        let support = Support::detect(&scratch).map_err(SearchError::NoIsolation)?;
        test.isolation = Some(Isolation::new(&test, support.method)?);
    }
    Ok(test)
}

/// Shows the progress. After an interruption, names the databases that a second one would leave.
fn progress_with_cleanup(console: &Console<'_>, databases: Option<String>) -> impl Fn(&str) {
    let unannounced = Cell::new(databases);
    move |activity| {
        if (console.is_interrupted)()
            && let Some(names) = unannounced.take()
        {
            (console.line)(&format!(
                "dropping the PostgreSQL databases {names}; a second Ctrl-C leaves them until the \
                 next test"
            ));
        }
        (console.progress)(activity);
    }
}

/// Shows the progress, and the warnings of running trials.
fn progress_with_warnings(console: &Console<'_>, shared: &Shared) -> impl Fn(&str) {
    let printed = Cell::new(0);
    move |activity| {
        let warnings = lock(&shared.warnings).clone();
        for warning in &warnings[printed.replace(warnings.len())..] {
            (console.line)(&format!("warning: {warning}"));
        }
        (console.progress)(activity);
    }
}

/// Tests an application. A replay runs only the faults of its scenario. With `keeps_cluster`,
/// the outcome has the cluster of one trial.
///
/// # Errors
/// Returns a one-line message if a command or an input is invalid.
pub fn search(
    test: &Test,
    is_replay: bool,
    keeps_cluster: bool,
    console: &Console<'_>,
) -> Result<Outcome, String> {
    // The inputs and the database add their secrets later.
    let secrets = RefCell::new(test.secrets.clone());
    let redact = |text: &str| secrets.borrow().redact(text.to_owned());
    let console = Console {
        progress: &|text| (console.progress)(&redact(text)),
        line: &|text| (console.line)(&redact(text)),
        detail: &|text| (console.detail)(&redact(text)),
        is_interrupted: console.is_interrupted,
    };
    match run_on_cluster(test, is_replay, keeps_cluster, &console, &secrets) {
        Ok(outcome) => Ok(secrets.borrow().redact(outcome).into_inner()),
        Err(error) => Err(redact(&error.to_string()).into_inner()),
    }
}

/// Records the results of a test, and returns their report.
fn conclude(
    test: &Test,
    results: Results,
    is_replay: bool,
    time: Duration,
) -> Result<Outcome, SearchError> {
    record_search(test, &results, is_replay, time);
    Ok(Outcome::new(&Settings::of(test), results, is_replay, time)?)
}

fn lacks_topics(test: &Test) -> bool {
    test.spec.lacks_inputs() || test.spec.lacks_outputs()
}

fn run_on_cluster(
    test: &Test,
    is_replay: bool,
    keeps_cluster: bool,
    console: &Console<'_>,
    secrets: &RefCell<Secrets>,
) -> Result<Outcome, SearchError> {
    let skipped = &Skipped::parse(&test.spec.skip)?;
    let replayed = is_replay.then(|| replayed_faults(test)).transpose()?;
    if test.spec.exact && (!is_replay || test.spec.trial.is_none()) {
        return Err(SearchError::NoRecordedTrial);
    } else if test.spec.exact && test.spec.clock == Some(ClockKind::Real) {
        return Err(SearchError::ExactOnRealClock);
    } else if test.debugger.is_some() && test.spec.clock == Some(ClockKind::Real) {
        return Err(SearchError::DebugOnRealClock);
    }
    let mode = Mode { skipped, replayed, kafka: None, records: keeps_cluster, secrets };
    let Some(options) = &test.kafka else { return run(test, mode, console) };
    if lacks_topics(test) {
        return Err(SearchError::NoTopics);
    }
    kafka::with_cluster(options, console, |cluster, console| {
        let undecided = kafka::impossible_fault(cluster, replayed.unwrap_or_default());
        if let Some(undecided) = undecided.or_else(|| kafka::ignored_tables(test)) {
            let results = Results { undecided: vec![undecided], ..Results::default() };
            return conclude(test, results, is_replay, Duration::ZERO);
        }
        run(test, Mode { kafka: Some(cluster), records: false, ..mode }, console)
    })
}

#[derive(Clone, Copy)]
struct Mode<'a> {
    skipped: &'a Skipped,
    /// The faults to inject instead of a search.
    replayed: Option<&'a [Fault]>,
    kafka: Option<&'a Kafka>,
    records: bool,
    secrets: &'a RefCell<Secrets>,
}

fn run(test: &Test, mode: Mode<'_>, console: &Console<'_>) -> Result<Outcome, SearchError> {
    let Mode { kafka, records, secrets, .. } = mode;
    let shares_data = test.has_common_places() && test.may_use_earlier_data();
    if shares_data && test.spec.port.is_none() && test.spec.reset.is_none() {
        (console.line)(
            "warning: trials share data outside {dir}, and there is no --reset that clears it",
        );
    }
    if let Some(command) = test.container_command() {
        (console.line)(&format!("warning: {}", describe_container(&command)));
    }
    let started = Instant::now();
    with_context(test, kafka, secrets, console, |context, console| {
        let context = &Context { records, ..*context };
        if lacks_topics(test) {
            discover_and_test(context, mode, console, started)
        } else {
            test_topics(context, mode, console, started, None)
        }
    })
}

/// Prepares what all trials share, and removes it after some work.
fn with_context<T>(
    test: &Test,
    kafka: Option<&Kafka>,
    secrets: &RefCell<Secrets>,
    console: &Console<'_>,
    work: impl FnOnce(&Context<'_>, &Console<'_>) -> Result<T, SearchError>,
) -> Result<T, SearchError> {
    let workspace = Workspace::new(console.is_interrupted)?;
    let mut test = with_isolation(test, &workspace, console)?;
    let mut stores = start_dependencies(&test, console)?;
    let postgres = postgres_server(&stores);
    let brokers = kafka.iter().flat_map(|kafka| kafka.brokers.values().chain(&kafka.bootstrap));
    let brokers = Vec::from_iter(brokers.copied());
    let original = postgres.map(seedlog_postgres::Server::address);
    let direct = DirectServers::new(&test, &brokers, original);
    test.isolation.iter_mut().for_each(|isolation| isolation.direct = direct.clone());
    // The inputs may need what the setup command creates.
    let first = if test.spec.has_setup() { &Test::without_options()? } else { &test };
    let mut inputs = crate::inputs::build(first, &workspace)?;
    let databases = postgres.and_then(seedlog_postgres::Server::created_databases);
    let console = &Console { progress: &progress_with_cleanup(console, databases), ..*console };
    let shared = &Shared::default();
    let console = &Console { progress: &progress_with_warnings(console, shared), ..*console };
    test.secrets.extend(postgres.iter().map(|server| server.password().into()));
    secrets.replace(test.secrets.clone());
    let without_stores = Context {
        test: &test,
        inputs: &inputs.clone(),
        workspace: &workspace,
        clock: test.spec.clock.unwrap_or(ClockKind::Simulated),
        seed: Seed::default(),
        stores: &[],
        kafka: None,
        start_cache: None,
        probes: None,
        shared,
        records: false,
        starting: &AtomicUsize::new(0),
        first_write: &Mutex::new(None),
    };
    let mut test = test.clone();
    if test.spec.has_setup() {
        test = set_up(&without_stores, &mut stores, console)?;
        inputs = crate::inputs::build(&test, &workspace)?;
    }
    test.secrets.extend(inputs.secrets());
    secrets.replace(test.secrets.clone());
    let probes = test.records_lines().then(|| test.sources.probes());
    let probes = probes.as_ref();
    work(
        &Context { test: &test, inputs: &inputs, stores: &stores, kafka, probes, ..without_stores },
        console,
    )
}

/// Runs the command of `--setup`, and returns the test that starts with its results.
fn set_up(
    context: &Context<'_>,
    stores: &mut [PreparedStore],
    console: &Console<'_>,
) -> Result<Test, SearchError> {
    let test = &context.test.for_setup();
    let setup = Context { test, stores, clock: ClockKind::Real, ..*context };
    let result = run_setup(&setup, console.progress)?;
    for (prepared, server) in stores.iter_mut().zip(result.servers) {
        (console.progress)(&format!("saving the data of {}", prepared.product.name));
        prepared.store.keep(server).map_err(SearchError::Store)?;
    }
    Ok(context.test.with_fixtures(result.fixtures)?)
}

fn with_output_files(test: &Test, files: Vec<String>, console: &Console<'_>) -> Test {
    (console.line)(&format!("judging the files that get every input: {}", files.join(", ")));
    let mut test = test.clone();
    test.spec.output_file = files;
    test
}

fn discover_and_test(
    context: &Context<'_>,
    mode: Mode<'_>,
    console: &Console<'_>,
    started: Instant,
) -> Result<Outcome, SearchError> {
    let mut found = discover::discover(context, console)?;
    let may_add_types = mode.replayed.is_none() && !mode.skipped.event_types;
    let has_discovered_outputs =
        context.test.spec.output.is_empty() && found.choice.is_usable && found.run.has_outputs();
    if may_add_types && has_discovered_outputs {
        event_types::find_after_discovery(context, console, &found)?.add_outputs(&mut found)?;
    }
    let test = &found.test;
    mode.secrets.replace(test.secrets.clone());
    let is_interrupted = (console.is_interrupted)();
    let files = &found.trial.observations.output_files;
    if !is_interrupted && !found.choice.is_usable && !files.is_empty() {
        let test = &with_output_files(context.test, files.clone(), console);
        return discover_and_test(&Context { test, ..*context }, mode, console, started);
    } else if !is_interrupted
        && !found.run.has_outputs()
        && let Some(test) = &event_types::with_missing_field(context.test, &found.trial)
    {
        let value = test.spec.value.as_deref().unwrap_or_default();
        (console.line)(&format!("the code looks for another field; trying --value '{value}'"));
        return discover_and_test(&Context { test, ..*context }, mode, console, started);
    } else if is_interrupted || !found.choice.is_usable {
        let interrupted =
            || Undecided::new(ReasonId::Interrupted.with(FirstRunError::Interrupted.to_string()));
        let undecided = vec![if is_interrupted { interrupted() } else { found.failure() }];
        let results =
            Results { undecided, topics: Some(Topics::of(&found.choice)), ..Results::default() };
        // Its replay file must not turn an unconfirmed choice into options.
        return conclude(context.test, results, mode.replayed.is_some(), started.elapsed());
    }
    found.choice.summary().inspect(|text| (console.line)(&format!("topics: {text}")));
    for question in &found.choice.questions {
        (console.line)(&format!("warning: {question}"));
    }
    let inputs = &crate::inputs::build(test, context.workspace)?;
    let probes = context.probes.filter(|_| test.records_lines());
    let context = &Context { test, inputs, probes, ..*context };
    test_topics(context, mode, console, started, Some(found.choice))
}

/// Tests an application whose topics are known.
fn test_topics(
    context: &Context<'_>,
    mode: Mode<'_>,
    console: &Console<'_>,
    started: Instant,
    choice: Option<TopicChoice>,
) -> Result<Outcome, SearchError> {
    context.inputs.warnings.iter().for_each(|text| (console.line)(&format!("warning: {text}")));
    let attempt = run_with_fallback(context, mode, console, started);
    if let Err(SearchError::OutputFiles(files)) = attempt {
        let test = &with_output_files(context.test, files, console);
        return test_topics(&Context { test, ..*context }, mode, console, started, choice);
    } else if let Err(SearchError::Totals(totals)) = attempt {
        (console.line)(if totals == Totals::Compared {
            "some outputs have no token, and may be totals; comparing them, as --claim changed=0 does"
        } else {
            "their values cannot be compared; continuing without that claim"
        });
        let test = &context.test.with_totals(totals);
        let inputs = &crate::inputs::build(test, context.workspace)?;
        return test_topics(&Context { test, inputs, ..*context }, mode, console, started, choice);
    }
    let adapt::Attempt { inputs, mut results, .. } = attempt?;
    if let Some(choice) = choice {
        results.add_topics(choice);
    }
    results.is_interrupted = (console.is_interrupted)();
    results.first_failure = lock(&context.shared.first_failure).take();
    // A replay need not find the form of the inputs again.
    let mut test = context.test.clone();
    if results.baseline.is_some() && inputs.guessed_framing() != context.inputs.guessed_framing() {
        test.spec.framing = inputs.guessed_framing();
    }
    test.spec.plain_start |= results.needs_plain_start;
    test.spec.event_type = inputs.variants.iter().map(ToString::to_string).collect();
    if inputs.is_fixed && !context.inputs.is_fixed {
        test.spec.time_step = Some("100ms".into());
    }
    conclude(&test, results, mode.replayed.is_some(), started.elapsed())
}

/// Runs the phases, and repeats them with the real clock if the default one does not work.
fn run_with_fallback(
    context: &Context<'_>,
    mode: Mode<'_>,
    console: &Console<'_>,
    started: Instant,
) -> Result<adapt::Attempt, SearchError> {
    let preparation = started.elapsed();
    let options = &context.test.spec;
    let mut result = run_with_cache(context, mode, console, started, preparation);
    if matches!(result, Err(SearchError::Clock(Fallback::Differs))) && context.is_self_contained() {
        (console.line)(&format!(
            "using the network and the date of this machine, because {}",
            Fallback::Differs
        ));
        context.shared.use_host();
        result = run_with_cache(context, mode, console, started, preparation);
    }
    match result {
        Err(SearchError::Clock(reason)) if options.clock.is_none() && !options.exact => {
            (console.line)(&format!("using the real clock, because {reason}"));
            let context = Context { clock: ClockKind::Real, ..*context };
            let mut attempt = run_with_cache(&context, mode, console, started, preparation)?;
            attempt.results.fallback = Some(reason.to_string());
            Ok(attempt)
        }
        result => result,
    }
}

/// Runs the phases with one clock, and repeats them if the start cache changes the result. `spent`
/// is the part of the budget that is already used.
fn run_with_cache(
    context: &Context<'_>,
    mode: Mode<'_>,
    console: &Console<'_>,
    started: Instant,
    spent: Duration,
) -> Result<adapt::Attempt, SearchError> {
    if context.clock.is_simulated() {
        fallback::check_system(context.test)?;
    }
    let before = Instant::now();
    let cache = start_cache::prepare(context, console)?;
    let cached = &Context { start_cache: cache.as_ref(), ..*context };
    match run_phases(cached, mode, console, started, spent + before.elapsed()) {
        Err(SearchError::Clock(reason @ Fallback::StartCache)) => {
            (console.line)(&format!("using --plain-start, because {reason}"));
            let mut attempt = run_phases(&context.plain(), mode, console, started, spent)?;
            attempt.results.needs_plain_start = true;
            Ok(attempt)
        }
        result => result,
    }
}

fn run_phases(
    context: &Context<'_>,
    Mode { skipped, replayed, kafka, .. }: Mode<'_>,
    console: &Console<'_>,
    started: Instant,
    spent: Duration,
) -> Result<adapt::Attempt, SearchError> {
    let test = context.test;
    // The budget in a replay file was chosen for a search, which may have had a faster clock.
    let is_slower = replayed.is_some() && !context.clock.is_simulated();
    let limit = if test.has_time_limit && !is_slower {
        test.budget
    } else {
        test.budget.max(MAX_ESSENTIAL_TIME)
    };
    let runs_alone = test.is_shared() || kafka.is_some();
    let search = Search {
        context,
        console,
        skipped,
        monitor: &Monitor::default(),
        started,
        soft_deadline: Instant::now() + test.budget.saturating_sub(spent),
        deadline: Instant::now() + limit.saturating_sub(spent),
        rerun_deadline: None,
        is_replay: replayed.is_some(),
        jobs: if runs_alone { Jobs::ONE } else { Jobs::new(test.spec.jobs, context.clock) },
    };
    let mut attempt =
        search.run_without_competition().inspect_err(|_| search.note_unexplained_failures())?;
    if replayed.is_none() && search.may_adapt() {
        attempt.check_totals(test)?;
    }
    let normal = attempt.results.sample.as_ref().map(|example| example.trial.clone());
    if let Some(finding) = lock(&search.monitor.finding).take() {
        search.compare_with_record(&finding.trial);
        attempt.results = Results {
            normal_runs: finding.evidence.clone(),
            findings: vec![finding],
            ..Results::default()
        };
    } else if let Some(baseline) = attempt.baseline.take() {
        (console.line)(&format!("without faults: {}", describe_baseline(&baseline)));
        for role in baseline.model.assignments() {
            (console.detail)(&format!("model: {role}"));
        }
        let context = &Context { inputs: &attempt.inputs, ..*context };
        let mut jobs = attempt.jobs;
        if let Some((server, normal)) =
            postgres_server(context.stores).zip(attempt.results.sample.as_ref())
        {
            // A paused instance keeps its connections.
            let instances = baseline.instances.values().max().unwrap_or(&1) + 1;
            let each = instances * normal.trial.observations.connections + 2;
            jobs = jobs.limited_to(server.free_connections() / each);
        }
        let search = Search { context, jobs, ..search };
        search.inject_faults(&baseline, replayed, &mut attempt.results)?;
        attempt.results.baseline = Some(baseline);
    }
    let context = &Context { inputs: &attempt.inputs, ..*context };
    Search { context, jobs: attempt.jobs, ..search }
        .add_code(normal.as_ref(), &mut attempt.results)?;
    attempt.results.clock = context.clock;
    attempt.results.topics_seen = lock(&search.monitor.topics).clone();
    attempt.results.times = lock(&search.monitor.times).clone();
    attempt.results.times.start_time =
        context.is_self_contained().then(|| test.start_time().as_secs());
    Ok(attempt)
}

impl Search<'_> {
    /// Adds the places of the findings, and what the trials have reached. `normal` had no faults.
    fn add_code(
        &self,
        normal: Option<&Finished>,
        results: &mut Results,
    ) -> Result<(), SearchError> {
        let Results { baseline, findings, lines, .. } = results;
        for finding in findings {
            lines.merge(&finding.trial.lines());
            self.inspect(baseline.as_ref(), normal, finding)?;
        }
        let Some(normal) = normal.filter(|_| baseline.is_some()) else { return Ok(()) };
        lines.merge(&normal.lines());
        let reached = self.reached(normal, lines);
        let Test { sources, secrets, .. } = self.context.test;
        let files = reached.reach.files.iter();
        results.listings = files.filter_map(|file| sources.listing(file, secrets)).collect();
        results.reached = Some(reached);
        self.add_changed_lines(results)
    }

    /// Replays some faults, or searches for them.
    fn inject_faults(
        &self,
        baseline: &Baseline,
        replayed: Option<&[Fault]>,
        results: &mut Results,
    ) -> Result<(), SearchError> {
        match replayed {
            Some(faults) => self.replay(baseline, faults, results)?,
            None if baseline.loses_without_faults => {
                self.replay(baseline, &[], results)?;
                let reason =
                    "without faults, some accepted inputs have their output only sometimes";
                results
                    .undecided
                    .insert(0, Undecided::new(ReasonId::OutputOnlySometimes.with(reason)));
            }
            None if self.context.test.extent == Extent::Unlimited => {
                self.explore(baseline, results)?
            }
            None => {
                let deadline = Instant::now() + MAX_PLAN_TIME;
                Search { soft_deadline: deadline, deadline, ..*self }.explore(baseline, results)?
            }
        }
        if let Some(doubt) = lock(&self.monitor.doubt).take() {
            results.undecided.insert(0, doubt);
        }
        for finding in &mut results.findings {
            self.compare_with_real_clock(baseline, finding)?;
            thread_race::withdraw_cause(&mut finding.diagnosis, &finding.trial);
            self.find_container_cause(baseline, finding)?;
        }
        Ok(())
    }
}
