//! `sim test`: the options, the progress and the files of a search.

use std::cell::Cell;
use std::ffi::OsString;
use std::fmt::Write as _;
use std::fs::File;
use std::io::{ErrorKind, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Once;

use clap::Args;
use seedlog_recording::{Origin, is_recording};
use seedlog_runner::{
    Console, Effects, Note, Outcome, Resume, Shard, Spec, StoreOption, Test, search, try_inputs,
};

use super::cli::{ShardChoice, shard};
use super::error::{CommandError, RecordingError};
use super::output::{Case, CommandReport, FileKind, Output, Suite, check_files, warn};
use super::sweep::fleet;
use super::{page, print, progress};
use crate::run::{Recording, Verdict};
use crate::scenario::text::read_file;

/// The file that `sim init` writes.
pub const DEFAULT_FILE: &str = "seedlog.toml";
/// The seconds between two lines of progress when stderr is not a terminal.
const PROGRESS_INTERVAL: u64 = 15;

#[derive(Args, Debug)]
pub struct TestArgs {
    /// A file whose `[test]` table has these options. Those of the command line take precedence
    /// [default: seedlog.toml if it exists, also with a command or an image].
    #[arg(value_name = "FILE")]
    pub scenario: Option<PathBuf>,
    /// Repeat the faults of a failure that an earlier test wrote to this file.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["scenario", "faults"])]
    pub replay: Option<PathBuf>,
    /// Stop the replay shortly before the harmed input arrives, and wait for a debugger of the JVM,
    /// Python or Node.js. No simulated time passes at a breakpoint.
    #[arg(long, requires = "replay", conflicts_with_all = ["kafka", "exact", "is_try", "record"])]
    pub debug: bool,
    /// Start the application, send one input of each kind, and show what each has caused. It
    /// injects no faults, and gives no verdict.
    #[arg(long = "try", conflicts_with_all = ["kafka", "junit", "html", "lcov", "record", "shard"])]
    pub is_try: bool,
    /// Check a pull request: run the committed replay files, and then search for two minutes or
    /// --budget. The faults at the code that differs from BASE come first, and the others vary with
    /// the commit. The test passes on what it has tested [default: HEAD^].
    #[arg(long, value_name = "BASE", num_args = 0..=1, require_equals = true)]
    #[arg(conflicts_with_all = ["replay", "is_try", "shard", "resume"])]
    pub quick: Option<Option<String>>,
    /// Run against a real cluster, through a proxy that injects the faults. The test creates and
    /// deletes its topics and groups there, and stops if one of them exists.
    #[arg(long, value_name = "HOST:PORT")]
    pub kafka: Option<String>,
    /// Print the result of every fault, and how many were covered at each request. After a
    /// violation, also print the table of classes.
    #[arg(long, short)]
    pub verbose: bool,
    /// Print the result as one JSON object.
    #[arg(long)]
    pub json: bool,
    /// Write the result as JUnit XML.
    #[arg(long, value_name = "FILE")]
    pub junit: Option<PathBuf>,
    /// Write an HTML page that follows an affected record, or shows what was tested.
    #[arg(long, value_name = "FILE")]
    pub html: Option<PathBuf>,
    /// Write which lines of the application have run, in the format of LCOV.
    #[arg(long, value_name = "FILE")]
    pub lcov: Option<PathBuf>,
    /// Save the trials without their secrets. `sim replay FILE` then prints the report without the
    /// application.
    #[arg(long, value_name = "FILE")]
    pub record: Option<PathBuf>,
    #[command(flatten)]
    pub spec: Spec,
    /// Run only part I of N of the plan, counted from 1, such as `2/8`. `auto` works as in a sweep.
    #[arg(long, value_name = "I/N", value_parser = shard, conflicts_with = "replay")]
    pub shard: Option<ShardChoice>,
    /// Continue an interrupted search without the faults that it has tested. The search prints
    /// this value. Start without it after you change the application.
    #[arg(long, value_name = "PROGRESS", conflicts_with_all = ["replay", "is_try", "shard"])]
    pub resume: Option<Resume>,
}

/// Writes a log to the current directory, and returns its new name without the extension.
fn save_log<'a>(name: &str, notes: impl IntoIterator<Item = &'a Note>) -> std::io::Result<String> {
    let mut text = String::new();
    for Note { at, process, message } in notes {
        let at = print::seconds(seedlog::time::millis(at.since(seedlog::time::Instant::ZERO)));
        let process = if process.is_empty() { "sim" } else { process };
        let _ = writeln!(text, "{at:>9} {process} | {message}");
    }
    let mut number = 0;
    loop {
        number += 1;
        let stem = format!("{name}-{number}");
        if Path::new(&format!("{stem}.toml")).exists() {
            continue;
        }
        match File::create_new(format!("{stem}.log")) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
            created => return created?.write_all(text.as_bytes()).map(|()| stem),
        }
    }
}

/// Writes the log of a trial. Writes its replay file too, unless the trial was a replay.
fn save(test: &Test, outcome: &mut Outcome, replayed: Option<&Path>) -> std::io::Result<()> {
    let Some(scenario) = &outcome.replay else { return Ok(()) };
    let stem = save_log(test.name(), outcome.timeline())?;
    let replay = replayed.map_or(format!("{stem}.toml"), |path| path.display().to_string());
    if replayed.is_none() {
        File::create_new(&replay)?.write_all(scenario.as_bytes())?;
    }
    outcome.set_files(&replay, Some(&format!("{stem}.log")));
    Ok(())
}

/// Writes the application's output to a file, if it has printed anything, and names that.
pub fn add_log(effects: &mut Effects) {
    if effects.log.iter().any(|note| !note.process.is_empty()) {
        match save_log(&effects.name, &effects.log) {
            Ok(stem) => effects.add_row("log", format!("{stem}.log")),
            Err(error) => {
                warn(&format!("sim: cannot write the log to the current directory: {error}"))
            }
        }
    }
}

/// Shows what one input of each kind causes. The exit code says whether a search can begin.
fn try_once(test: &Test, args: &TestArgs, output: &Output<'_>) -> Result<u8, CommandError> {
    let mut effects = match with_console(args.verbose, |console| try_inputs(test, console)) {
        Err(_) if progress::is_interrupted() => {
            warn("sim: interrupted");
            return Ok(progress::INTERRUPTED);
        }
        result => result.map_err(|error| CommandError::Test(error.to_string()))?,
    };
    add_log(&mut effects);
    let is_ready = effects.has_outputs && !effects.has_rule_problem;
    if is_ready {
        effects.add_row("next", "this is no verdict; to test with faults, leave out --try".into());
    }
    let verdict = if is_ready { Verdict::Held } else { Verdict::Undecided };
    Ok(output.write(CommandReport::new(verdict, effects.text(), effects.json()))?)
}

fn report(name: &str, mut outcome: Outcome, has_page: bool) -> CommandReport {
    let case = |name: String, outcome: &Outcome| Case {
        name,
        verdict: outcome.verdict,
        message: outcome.summary.clone(),
        detail: outcome.text(),
    };
    let mut cases = vec![case(name.into(), &outcome)];
    let findings = outcome.further.iter().filter(|it| it.verdict == Verdict::Violated);
    for (number, finding) in (2..).zip(findings) {
        cases.push(case(format!("{name} (finding {number})"), finding));
    }
    CommandReport {
        suites: vec![Suite { name: "sim test".into(), cases }],
        page: has_page.then(|| page::page_of_test(name, &mut outcome)),
        ..CommandReport::new(outcome.verdict, outcome.text(), outcome.json())
    }
}

/// Installs the Ctrl-C handler, and lets SIGTERM and SIGHUP stop the work as the first Ctrl-C does.
/// A second one does not exit, because `timeout` and a closing terminal send theirs twice.
fn catch_ctrl_c_and_termination() {
    static ONCE: Once = Once::new();
    progress::catch_ctrl_c();
    ONCE.call_once(|| {
        seedlog_runner::catch_termination(|| {
            progress::interrupt();
        });
    });
}

/// Shows the progress of some work on stderr.
pub fn with_console<T>(verbose: bool, work: impl FnOnce(&Console<'_>) -> T) -> T {
    catch_ctrl_c_and_termination();
    let bar = progress::bar(0, "{elapsed:>4} {wide_msg}");
    let next = Cell::new(PROGRESS_INTERVAL);
    let show = |activity: &str| {
        let seconds = bar.elapsed().as_secs();
        if !bar.is_hidden() {
            bar.set_message(activity.to_owned());
        } else if seconds >= next.get() {
            next.set(seconds + PROGRESS_INTERVAL);
            warn(&format!("{seconds} s: {activity}"));
        }
    };
    let line = |line: &str| bar.suspend(|| warn(line));
    let console = Console {
        progress: &show,
        line: &line,
        detail: if verbose { &line } else { &|_| {} },
        is_interrupted: progress::is_interrupted,
    };
    let outcome = work(&console);
    bar.finish_and_clear();
    outcome
}

/// Returns the file of a test: the one that the command line names, or else the default one.
fn test_file(args: &TestArgs, spec: &mut Spec) -> Result<Option<PathBuf>, CommandError> {
    let named = args.scenario.clone().or(args.replay.clone()).or_else(|| spec.take_scenario());
    let default = Path::new(DEFAULT_FILE);
    // A broken link is an error, because the test would otherwise run without its claims.
    let has_default = default.symlink_metadata().is_ok();
    if named.is_some() {
        return Ok(named);
    }
    let replaced = match (spec.command.is_empty(), spec.container.image.is_none()) {
        (true, true) if has_default => return Ok(Some(default.into())),
        (true, true) => return Err(CommandError::NoTestFile { file: DEFAULT_FILE }),
        _ if !has_default => return Ok(None),
        (false, true) => "command",
        (true, false) => "image",
        (false, false) => "image and command",
    };
    if has_process_tables(default) {
        return Err(CommandError::DefaultHasProcesses { file: DEFAULT_FILE, replaced });
    }
    warn(&format!("applying {DEFAULT_FILE}, with the {replaced} from the command line"));
    Ok(Some(default.into()))
}

/// Returns whether a file has `[[test.process]]`. The test itself reports an invalid file.
fn has_process_tables(path: &Path) -> bool {
    let has_tables = |root: toml::Table| {
        let tables = root.get("test").and_then(|test| test.get("process")?.as_array());
        tables.is_some_and(|tables| !tables.is_empty())
    };
    path.is_file() && read_file(path, "").is_ok_and(|text| text.parse().is_ok_and(has_tables))
}

/// Returns the paths that a test may read: its file, those of its options, and the words of its
/// commands.
fn input_files(file: Option<&Path>, test: &Test) -> Vec<PathBuf> {
    let Test { spec, processes, directory, .. } = test;
    let mut paths = Vec::from_iter(spec.input_file.iter().chain(&spec.input_records).cloned());
    let lists = [&spec.schema, &spec.key_schema, &spec.preload, &spec.template];
    let lists = lists.into_iter().chain([&spec.env_file, &spec.password_file]);
    let mut arguments = Vec::from_iter(lists.flatten().chain(&spec.postgres));
    for format in spec.topic.values() {
        paths.extend(format.input_file.iter().chain(&format.input_records).cloned());
        arguments.extend(format.schema.iter().chain(&format.key_schema));
    }
    for store in [&spec.mysql, &spec.mongodb, &spec.redis] {
        if let Some(StoreOption::File(file)) = store {
            arguments.push(file);
        }
    }
    arguments.extend(processes.iter().flat_map(|process| &process.command));
    for argument in arguments {
        // An argument can be `TOPIC=FILE`, `FILE#MESSAGE`, or a line for the shell.
        paths.extend(argument.split(['=', '#', ' ']).chain([&**argument]).map(PathBuf::from));
    }
    let files = file.into_iter().chain(test.test_file()).map(Path::to_owned);
    paths.iter().map(|path| directory.join(path)).chain(files).collect()
}

/// Fails if a file is for `sim replay`.
fn reject_recording(path: &Path) -> Result<(), RecordingError> {
    // Reading from a pipe would consume its content.
    let is_simulation = || std::fs::read_to_string(path).is_ok_and(|text| Recording::is_one(&text));
    if path.is_file() && (Origin::of(path).is_some() || is_recording(path) || is_simulation()) {
        return Err(RecordingError::NotATest { file: path.display().to_string() });
    }
    Ok(())
}

/// Prints the commands that a file runs, and the remote servers that it allows.
fn announce(file: &Path, test: &Test, args: &TestArgs) -> Result<(), CommandError> {
    match test.test_file().filter(|named| *named != file) {
        Some(named) => {
            seedlog_init::check_edited(named)?;
            warn(&format!("{} with {} runs these commands:", file.display(), named.display()));
        }
        None => warn(&format!("{} runs these commands:", file.display())),
    }
    test.commands().iter().for_each(|command| warn(&format!("  {command}")));
    let servers = test.servers();
    if test.spec.allow_remote && !args.spec.allow_remote && !servers.is_empty() {
        warn(&format!(
            "warning: {} sets allow-remote, so the test may write to these servers even on other \
             machines:",
            test.test_file().unwrap_or(file).display()
        ));
        servers.iter().for_each(|server| warn(&format!("  {server}")));
    }
    Ok(())
}

/// The test that decides the verdict of the command.
struct Tested {
    test: Test,
    outcome: Outcome,
    /// Its replay file, unless it is a search.
    replayed: Option<PathBuf>,
}

fn run_one(
    mut test: Test,
    replayed: Option<PathBuf>,
    args: &TestArgs,
) -> Result<Tested, CommandError> {
    args.record.iter().try_for_each(|path| seedlog_runner::start_recording(&mut test, path))?;
    let outcome = with_console(args.verbose, |console| {
        search(&test, replayed.is_some(), args.html.is_some(), console)
    });
    Ok(Tested { outcome: outcome.map_err(CommandError::Test)?, test, replayed })
}

/// Runs a test. With `--quick`, the first saved replay that does not hold is the result instead.
/// `given` has the options of the command line.
fn run(mut test: Test, given: &Spec, args: &TestArgs) -> Result<Tested, CommandError> {
    if let Some(base) = &args.quick {
        for file in test.use_quick(base.as_deref(), given).map_err(CommandError::Test)? {
            let replay = test.saved_replay(&file, given).map_err(CommandError::Test)?;
            announce(&file, &replay, args)?;
            let tested = run_one(replay, Some(file.clone()), args)?;
            let verdict = tested.outcome.verdict;
            warn(&format!("the replay of {}: {}", file.display(), verdict.name()));
            if verdict != Verdict::Held {
                return Ok(tested);
            }
        }
    }
    run_one(test, args.replay.clone(), args)
}

/// Prints the report of a recorded test, and returns the exit code of its verdict.
pub fn replay(path: &Path, html: Option<&Path>, json: bool) -> Result<u8, CommandError> {
    let output = Output { json, junit: None, html };
    output.check(&[path])?;
    let outcome = seedlog_runner::judge_recording(path)?;
    let name = outcome.name().to_owned();
    Ok(output.write(report(&name, outcome, html.is_some()))?)
}

/// Tests an application, and returns the exit code of the verdict. `words` are the command line.
pub fn command(args: &TestArgs, words: &[OsString]) -> Result<u8, CommandError> {
    let mut spec = args.spec.clone();
    let file = test_file(args, &mut spec)?;
    let file = file.as_deref();
    file.map_or(Ok(()), reject_recording)?;
    file.map_or(Ok(()), seedlog_init::check_edited)?;
    let mut test = Test::new(file, spec.clone()).map_err(CommandError::Test)?;
    let default = Path::new(DEFAULT_FILE);
    if let Some(used) = test.test_file().or(file)
        && default.symlink_metadata().is_ok()
        && used.canonicalize().ok() != default.canonicalize().ok()
    {
        warn(&format!("using {} instead of {DEFAULT_FILE}", used.display()));
    }
    test.warnings().for_each(|warning| warn(&warning));
    if let Some(bootstrap) = &args.kafka {
        test.use_kafka(bootstrap.clone(), args.spec.allow_remote);
    }
    if args.debug {
        test.use_debugger();
    }
    test.resume.clone_from(&args.resume);
    if let Some(choice) = args.shard {
        let shard = fleet::shard(choice)?;
        test.shard = Shard::new(shard.index, shard.count);
    }
    let output =
        Output { json: args.json, junit: args.junit.as_deref(), html: args.html.as_deref() };
    let recording = FileKind::TestRecording.at_option(args.record.as_ref());
    let lcov = FileKind::Lcov.at_option(args.lcov.as_ref());
    check_files(output.files().chain(recording).chain(lcov.clone()), &input_files(file, &test))?;
    file.map_or(Ok(()), |file| announce(file, &test, args))?;
    if args.is_try {
        return try_once(&test, args, &output);
    }
    let Tested { mut test, mut outcome, replayed } = match run(test, &spec, args) {
        Err(_) if progress::is_interrupted() => {
            warn("sim: interrupted");
            return Ok(progress::INTERRUPTED);
        }
        result => result?,
    };
    let replayed = replayed.as_deref();
    let saved = save(&test, &mut outcome, replayed).and_then(|()| {
        outcome.further.iter_mut().try_for_each(|further| save(&test, further, replayed))
    });
    if let Err(error) = saved {
        warn(&format!("sim: cannot write the replay file to the current directory: {error}"));
    }
    // `sim merge` needs the result of every fault of a shard, and a quick search is short.
    if args.shard.is_none() && args.quick.is_none() {
        let arguments = words.iter().skip(2).map(|word| word.to_string_lossy().into_owned());
        outcome.add_resume_command(&test, &Vec::from_iter(arguments));
    }
    if args.verbose {
        outcome.show_classes();
    }
    let recorded = seedlog_runner::finish_recording(&mut test, &outcome);
    let lines_written = lcov.map(|file| file.write(&outcome.lcov())).transpose();
    let exit_code = output.write(report(test.name(), outcome, args.html.is_some()))?;
    recorded?;
    lines_written?;
    Ok(if progress::is_interrupted() { progress::INTERRUPTED } else { exit_code })
}
