//! The `sim` command.

mod bench;
mod control;
mod describe;
mod doctor;
mod error;
mod init;
mod log;
mod merge;
mod page;
mod serve;
mod test;
mod test_help;

use std::error::Error;
use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;

use clap::CommandFactory as _;
use clap::error::ErrorKind;
use seedlog_commands::command::{self as simulator, cli, output, progress, sweep};
use seedlog_recording::Origin;
use seedlog_run::print;

use self::cli::{Arguments, Cli, Command, ReplayArgs};
use self::error::{CommandError, RecordingError};
use crate::scenario::starter::read_scenario;

/// The whole program, which has every command.
#[derive(Debug)]
struct Program;

impl Arguments for Program {
    type Check = seedlog_check::CheckArgs;
    type Init = init::InitArgs;
    type Test = test::TestArgs;
    type Doctor = doctor::DoctorArgs;
    type Describe = describe::DescribeArgs;
    type Serve = serve::ServeArgs;
    type Do = control::DoArgs;
}

/// Runs the command line of this process and returns its exit code.
#[expect(clippy::disallowed_methods, reason = "the command line is read here")]
pub fn main() -> ExitCode {
    simulator::exit_code(run(std::env::args_os()))
}

/// Runs a command line and returns its exit code. The first word is the program name.
///
/// # Errors
/// Returns a one-line message if the command line, or a file that it names, is invalid.
pub fn run(words: impl IntoIterator<Item = OsString>) -> Result<u8, String> {
    let words = Vec::from_iter(words);
    match simulator::parse(&words, with_help) {
        Ok(command) => dispatch(&command, &words).map_err(|error| error.to_string()),
        Err(error) if error.kind() == ErrorKind::DisplayHelp && test_help::is_short(&words) => {
            print::out(test_help::SHORT);
            Ok(0)
        }
        Err(error) => simulator::report_usage(&error),
    }
}

fn with_help(sim: clap::Command) -> clap::Command {
    sim.mut_subcommand("test", test_help::with_details)
        .mut_subcommand("init", test_help::with_images)
}

/// Runs a command and returns its exit code.
fn dispatch(command: &Command<Program>, words: &[OsString]) -> Result<u8, Box<dyn Error>> {
    if let Command::Explain(args) = command {
        reject_identifier(&args.selector.scenario)?;
    }
    if let Some(code) = simulator::dispatch(command)? {
        return Ok(code);
    }
    #[expect(clippy::wildcard_enum_match_arm, reason = "the simulator lists every command")]
    Ok(match command {
        Command::Check(args) => seedlog_check::command(args)?,
        Command::Init(args) => {
            log::open();
            init::command(args)?
        }
        Command::Test(args) => {
            log::open();
            test::command(args, words)?
        }
        Command::Describe(args) => describe::command(args)?,
        Command::Doctor(args) => doctor::command(args)?,
        Command::Serve(args) => serve::command(args)?,
        Command::Do(args) => control::command(args)?,
        Command::Merge(args) => merge::command(args)?,
        Command::Replay(args) => replay_served_or_trials(args)?,
        Command::Bench(args) => bench::command(args)?,
        Command::Completions { shell } => {
            let mut script = Vec::new();
            clap_complete::generate(*shell, &mut Cli::<Program>::command(), "sim", &mut script);
            print::out(&String::from_utf8_lossy(&script));
            0
        }
        _ => unreachable!("the simulator has run the other commands"),
    })
}

/// Fails if the scenario of `sim explain` is an identifier that `sim describe` knows.
fn reject_identifier(path: &Path) -> Result<(), CommandError> {
    match path.to_str().filter(|name| describe::is_known(name)) {
        Some(id) if !path.is_file() && read_scenario(path).is_err() => {
            Err(CommandError::ExplainOfIdentifier { id: id.into() })
        }
        _ => Ok(()),
    }
}

/// Replays a recording of `sim serve` or `sim test`.
fn replay_served_or_trials(args: &ReplayArgs) -> Result<u8, CommandError> {
    let file = args.recording.display().to_string();
    let has_other_option = args.trace || args.state_changes || args.delays.is_some();
    if Origin::of(&args.recording) == Some(Origin::Test) {
        if has_other_option || args.exact {
            return Err(RecordingError::OptionOfTrials { file }.into());
        }
        return test::replay(&args.recording, args.html.as_deref(), args.json);
    }
    if has_other_option {
        return Err(RecordingError::TraceOfServed { file }.into());
    }
    serve::replay(&args.recording, args.html.as_deref(), args.json)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Writes a temporary file and returns its path.
    #[expect(clippy::disallowed_methods, reason = "the test needs a temporary directory")]
    fn file(name: &str, content: &[u8]) -> String {
        let path = std::env::temp_dir().join(format!("sim-{}-{name}", std::process::id()));
        std::fs::write(&path, content).expect("the temporary directory is writable");
        path.display().to_string()
    }

    fn sim(line: &str) -> Result<u8, String> {
        run(line.split_whitespace().map(OsString::from))
    }

    #[test]
    fn errors_are_reported_in_one_line() {
        let good = file("good.toml", b"# A claim.\n");
        let bytes = file("bytes.toml", b"# A claim.\nseed = 1\n# \xff\n");
        let empty = file("empty.toml", b" \n");
        let (folder, _) = good.rsplit_once('/').expect("the path has a directory");
        let seed = "expected a whole number from 0 to 18446744073709551615";
        let table = [
            (
                format!("run {good} --seed -1"),
                format!("invalid value '-1' for '--seed <SEED>': {seed}"),
            ),
            (
                format!("run {good} --seed x"),
                format!("invalid value 'x' for '--seed <SEED>': {seed}"),
            ),
            (format!("run {bytes}"), format!("{bytes}:3: is not valid UTF-8; save it as UTF-8")),
            (
                format!("run {empty}"),
                format!(
                    "{empty}: the scenario is empty; start it with a comment that states its \
                     claim"
                ),
            ),
            (
                format!("run {folder}"),
                format!(
                    "{folder}: cannot be read: Is a directory (os error 21); name a scenario \
                     file, or a built-in scenario that `sim new` lists"
                ),
            ),
            (
                format!("run {good} --set seed=x"),
                "--set: seed: expected a whole number from 0 to 18446744073709551615, found \"x\""
                    .into(),
            ),
            (
                format!("run {good} --set defects=truncate-to"),
                "--set: defects: unknown defect \"truncate-to\"; did you mean \"truncate-to-hw\"?"
                    .into(),
            ),
            (
                format!("run {good} --record {folder}/none/such.toml"),
                format!(
                    "{folder}/none/such.toml: cannot be written: No such file or directory (os \
                     error 2); choose a file in a writable directory"
                ),
            ),
            (
                format!("trace {good} --only b1,b9"),
                "--only: unknown process \"b9\"; one of: b1, b2, b3, c1, c2, c3, p1, k1, a1".into(),
            ),
            (
                format!("trace {good} --from 9 --to 3"),
                "--from 9 is after --to 3: nothing to print".into(),
            ),
            (
                format!("sweep {good} --seeds 5..5"),
                "invalid value '5..5' for '--seeds <SEEDS>': \"5..5\" is not a range of seeds; \
                 write it like 0..200"
                    .into(),
            ),
        ];
        for (line, expected) in table {
            assert_eq!(sim(&format!("sim {line}")), Err(expected), "{line}");
        }
    }

    #[test]
    fn a_file_for_another_command_gets_that_command() {
        let good = file("scenario.toml", b"# A claim.\n");
        let test = file("test.toml", b"[test]\ncommand = 'true'\n");
        let replay = file("replay.toml", b"[test]\ncommand = 'true'\nfault = []\n");
        let cut = file("cut.toml", b"digest = '0'\n");
        let log = file("billing.log", b"an error\n");
        let trials = file("test.trials", b"seedlog trials 1\n");
        let released = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/released");
        let table = [
            (
                format!("replay {good}"),
                format!(
                    "{good} is not a recording; if it is a scenario, such as one from `sim \
                     shrink`, run `sim run {good}`"
                ),
            ),
            (format!("replay {test}"), format!("{test} is a test file; run `sim test {test}`")),
            (format!("run {test}"), format!("{test} is a test file; run `sim test {test}`")),
            (
                format!("replay {released}"),
                format!(
                    "{released} is a directory; replay one of its recordings, as in `sim replay \
                     {released}/inbox-1.trials`"
                ),
            ),
            (
                format!("replay {replay} --html page.html"),
                format!(
                    "{replay} is a replay file of `sim test`, which starts your application; run \
                     `sim test --replay {replay}`"
                ),
            ),
            (
                format!("replay {log}"),
                format!("{log}: is not a recording; pass a file that was written with --record"),
            ),
            (
                format!("test --replay {trials}"),
                format!("{trials} is a recording; run `sim replay {trials}`"),
            ),
            (format!("replay {cut}"), format!("{cut}:1: file: is missing; record the run again")),
        ];
        for (line, expected) in table {
            assert_eq!(sim(&format!("sim {line}")), Err(expected), "{line}");
        }
    }

    #[test]
    fn an_unknown_scenario_gets_a_suggestion() {
        let existing = file("there.toml", b"# A claim.\n");
        let unknown = "no such file or built-in scenario";
        let missing = "cannot be read: No such file or directory (os error 2)";
        let table = [
            (
                "sweep slow-network consumer-crsh".into(),
                format!(
                    "consumer-crsh: {unknown}; did you mean \"consumer-crash\"? (`sim new` \
                     describes each one)"
                ),
            ),
            (
                "explain no-output".into(),
                "no-output: no such file or built-in scenario; to look up that identifier, run \
                 `sim describe no-output`"
                    .into(),
            ),
            (
                "run mine.toml".into(),
                format!(
                    "mine.toml: {missing}; name a scenario file, or a built-in scenario that \
                     `sim new` lists"
                ),
            ),
            (
                "run full-disk.toml".into(),
                format!("full-disk.toml: {missing}; create it with `sim new full-disk`"),
            ),
            (
                format!("new consumer-crash {existing}"),
                format!("{existing}: already exists; pass a different file name"),
            ),
        ];
        for (line, expected) in table {
            assert_eq!(sim(&format!("sim {line}")), Err(expected), "{line}");
        }
    }

    #[test]
    fn an_invalid_application_is_reported_in_one_line() {
        let app = file("app.toml", b"# A claim.\n[[app]]\nkind = \"copi\"\n");
        let text = "app[0].kind: unknown application kind \"copi\"; did you mean \"copy\"?";
        assert_eq!(sim(&format!("sim run {app}")), Err(format!("{app}:3: {text}")));
    }

    #[test]
    fn an_unknown_key_or_defect_lists_the_valid_ones() {
        let good = file("known.toml", b"# A claim.\n");
        for (set, known) in [("nokey=1", "workload"), ("defects=foo", "truncate-to-hw")] {
            let message =
                sim(&format!("sim run {good} --set {set}")).expect_err("the name is unknown");
            assert!(message.contains("one of: "), "{message}");
            assert!(message.contains(known), "{message}");
        }
    }

    #[test]
    fn the_command_line_definition_is_valid() {
        Cli::<Program>::command().debug_assert();
    }
}
