//! The help of `sim test`: one screen for `-h`, and every option for `--help`.

use std::ffi::OsString;

use clap::{Args as _, Command};
use seedlog_runner::ContainerOptions;

pub const WIDTH: usize = 80;
/// The indentation of the description of an option.
const INDENT: usize = 10;

pub const SHORT: &str = "\
Find the fault after which your application loses or duplicates records.

Usage: sim test [OPTIONS] -- COMMAND   Test a command, such as python billing.py
       sim test [OPTIONS] [FILE]       Run a test file [default: seedlog.toml]
       sim init -- COMMAND             Write seedlog.toml for a command

  --try              Send one input, and show what it causes
  --input TOPIC      What it reads; also --output [default: discovered]
  --value TEMPLATE   A valid input with a unique ID, such as '{\"id\":\"{token}\"}'
  --schema FILE      The Avro, Protobuf or JSON Schema of the inputs
  --image NAME       Run it in its container image
  --env NAME=VALUE   Set a variable, such as 'BROKERS={bootstrap}'
  --postgres [FILE]  Give it a database; or --mysql, --mongodb, --redis, --s3
  --http NAME        Give it a stub of an API, at the URL {NAME}
  --claim CLAIMS     What must hold, as in lost=0,reordered=0 [default: no harm]
  --budget TIME      How long to search, or `full` for all faults [default: 2m]
  --faults CLASSES   The faults to test, such as deploys,crashes [default: all]
  --replay FILE      Repeat a saved failure; with --debug, in your debugger

See sim test --help for reports and other options, and sim describe for causes.
Exit codes: 0 held, 1 violated, 2 invalid usage, 3 undecided
";

const DETAILS: &str = "\
Essential faults:
  A plan has more faults than a short search can try. The essential ones are the
  minimum for a pass, such as a crash just after a commit. They run first, and a
  test that misses one is undecided. A few random chains of several faults run
  with them. The other faults and further chains use the rest of the budget.
  With --quick, a test can pass without the essential faults that do not fit.

Your own rules:
  A test file can also have steps, such as two withdrawals at the same time, and
  invariants, which are SQL queries that must return no row. They have no
  options. See docs/how-to/test-your-own-rules.md.

Identifiers:
  `sim describe` lists the faults and causes that --skip takes, and the reasons
  for an undecided test. `sim describe ID` explains one.

Exit codes:
  0    held: no fault that was tested broke a claim
  1    violated: a fault broke a claim, and did so again in a rerun
  2    an option, a file or the command is invalid
  3    undecided: the test could not tell; its first line says why
  130  interrupted

Examples:
  sim test -- python billing.py
  sim test --mysql schema.sql --redis -- java -jar shop.jar
  sim test --input orders --check './list-paid {dir}/db' -- ./pay {dir}/db
  sim test billing.toml --faults load,deploys --claim lost=0,duplicated=0
  sim test --replay billing-1.toml";

/// The options for one task.
struct Group {
    heading: &'static str,
    /// Their long names, separated by spaces.
    options: &'static str,
}

/// The groups of `--help`, in the order in which users need them.
const GROUPS: &[Group] = &[
    Group {
        heading: "Start the application",
        options: "try image env env-file template setup instances liveness writable no-isolation",
    },
    Group {
        heading: "Describe its inputs",
        options: "input value event-type key header schema key-schema input-records input-file \
                  input-http preload count",
    },
    Group {
        heading: "Give it databases and APIs",
        options: "postgres mysql mongodb redis s3 http",
    },
    Group { heading: "State what must hold", options: "claim output output-file check reset" },
    Group {
        heading: "State what is intended",
        options: "filtered diverted allow-duplicates allow-filtered identical-outputs",
    },
    Group {
        heading: "Choose the faults",
        options: "budget quick faults skip fail-fast keep-going upgrade grace-period seed",
    },
    Group { heading: "Repeat a failure", options: "replay debug exact kafka" },
    Group { heading: "Write reports", options: "verbose html json junit lcov record" },
    Group {
        heading: "Ignore what is not an output",
        options: "ignore-topic ignore-table ignore-field ignore-call ignore-file ignore-process \
                  ignore-error",
    },
    Group {
        heading: "Less common: inputs",
        options: "input-command send-command token-field framing time-step",
    },
    Group {
        heading: "Less common: connections",
        options: "host port tcp scram-password password-file idempotency-header http-failure \
                  allow-remote",
    },
    Group {
        heading: "Less common: images",
        options: "entrypoint user workdir hostname volume stop-signal init",
    },
    Group {
        heading: "Less common: the search",
        options: "jobs shard resume reruns idle setup-timeout clock plain-start set",
    },
];

/// Returns whether a command line that asks for help asks for that of `sim test -h`.
pub fn is_short(words: &[OsString]) -> bool {
    let mut options = words.iter().take_while(|word| *word != "--");
    words.get(1).is_some_and(|word| word == "test") && !options.any(|word| word == "--help")
}

/// Breaks the lines of a text at spaces.
pub fn wrap(text: &str, width: usize) -> String {
    let mut lines = Vec::new();
    for mut line in text.lines() {
        while line.len() > width
            && let Some(end) = line[..line.floor_char_boundary(width + 1)].rfind(' ')
        {
            lines.push(&line[..end]);
            line = &line[end + 1..];
        }
        lines.push(line);
    }
    lines.join("\n")
}

/// Completes the text of `--help`.
pub fn with_details(command: Command) -> Command {
    let about = command.get_long_about().map(ToString::to_string).unwrap_or_default();
    let mut command = command.long_about(wrap(&about, WIDTH)).after_long_help(DETAILS);
    command = command.mut_args(|option| {
        let help = option.get_long_help().or(option.get_help()).map(ToString::to_string);
        option.long_help(wrap(&help.unwrap_or_default(), WIDTH - INDENT))
    });
    for Group { heading, options } in GROUPS {
        for (order, name) in options.split(' ').enumerate() {
            let option = command.get_arguments().find(|option| option.get_long() == Some(name));
            let id = option.expect("each option of a group exists").get_id().clone();
            // This moves the option to the end, and headings appear in the order of the options.
            command =
                command.mut_arg(id, |option| option.help_heading(*heading).display_order(order));
        }
    }
    command
}

/// Lists the options about images under their own heading.
pub fn with_images(command: Command) -> Command {
    let images = ContainerOptions::augment_args(Command::new("images"));
    command.mut_args(|option| {
        let is_listed = images.get_arguments().any(|other| other.get_id() == option.get_id());
        if is_listed { option.help_heading("Images and deploys") } else { option }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::test::TestArgs;

    #[test]
    fn the_short_help_fits_one_screen_and_has_only_real_options() {
        assert!(SHORT.lines().count() < 24 && SHORT.lines().all(|line| line.len() <= WIDTH));
        let mut command = with_details(TestArgs::augment_args(Command::new("test")));
        let long = command.render_long_help().to_string();
        for option in SHORT.split([' ', ',', '\n']).filter(|word| word.starts_with("--")) {
            assert!(long.contains(option), "{option}");
        }
    }

    #[test]
    fn each_option_is_in_a_group_and_the_groups_are_in_order() {
        let mut command = with_details(TestArgs::augment_args(Command::new("test")));
        let is_listed = |option: &&clap::Arg| !option.is_positional() && !option.is_hide_set();
        for option in command.get_arguments().filter(is_listed) {
            assert!(option.get_help_heading().is_some(), "add {option:?} to GROUPS");
        }
        let long = command.render_long_help().to_string();
        let starts = GROUPS.iter().map(|group| long.find(&format!("\n{}:\n", group.heading)));
        assert!(starts.map(Option::unwrap).is_sorted(), "{long}");
    }
}
