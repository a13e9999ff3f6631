//! The text of `sim --help`. clap cannot group commands, so this module lists them.

use std::fmt::Write as _;

use clap::Command;

const ABOUT: &str = "\
Find out whether your Kafka application or configuration loses, duplicates or reorders records.

`sim test` runs your unmodified application through crashes, deploys and outages.
`sim check` tests your configuration files. `sim run` simulates a whole cluster with its clients,
and the same seed always gives the same run.";

const FOOTER: &str = "\
Examples:
  sim test -- python billing.py
  sim check .
  sim run consumer-crash

Run `sim help COMMAND` for the options of a command.

Exit codes: 0 held, 1 violated, 2 invalid usage, 3 undecided, 101 panic, 130 interrupted";

struct Group {
    task: &'static str,
    commands: &'static [&'static str],
}

const GROUPS: [Group; 7] = [
    Group { task: "Test your application", commands: &["test", "init", "doctor"] },
    Group { task: "Check your configuration", commands: &["check"] },
    Group { task: "Look up a message", commands: &["describe"] },
    Group { task: "Simulate a cluster", commands: &["run", "new", "sweep", "merge", "script"] },
    Group {
        task: "Debug a failed simulation",
        commands: &["explain", "shrink", "trace", "replay", "diff", "fork"],
    },
    Group { task: "Inject faults under your own clients", commands: &["serve", "do"] },
    Group { task: "Set up your shell", commands: &["completions"] },
];

/// Replaces the list of commands with one that is grouped by task.
pub fn with_groups(sim: Command) -> Command {
    let header = *sim.get_styles().get_header();
    let literal = *sim.get_styles().get_literal();
    let mut template = format!("{ABOUT}\n\n{{usage-heading}} {{usage}}\n");
    for Group { task, commands } in GROUPS {
        let _ = writeln!(template, "\n{header}{task}:{header:#}");
        for name in commands {
            let about = sim.find_subcommand(name).and_then(Command::get_about);
            let about = about.expect("the command exists and has a description");
            let _ = writeln!(template, "  {literal}{name:<11}{literal:#}  {about}");
        }
    }
    sim.help_template(format!("{template}\n{header}Options:{header:#}\n{{options}}\n\n{FOOTER}"))
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;
    use crate::command::cli::tests::Cli;

    #[test]
    fn every_command_is_listed_once_unless_it_is_hidden() {
        let help = with_groups(Cli::command()).render_long_help().to_string();
        for command in Cli::command().get_subcommands() {
            let row = format!("\n  {} ", command.get_name());
            assert_eq!(help.matches(&row).count(), usize::from(!command.is_hide_set()), "{row}");
        }
        assert!(help.lines().all(|line| line.len() <= 100), "{help}");
    }
}
