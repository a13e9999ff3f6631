//! `sim doctor`: says which parts of `sim test` work on this machine.

use clap::Args;
use seedlog_runner::{Capability, capabilities};
use serde_json::{Map, json};

use super::error::CommandError;
use super::output::{CommandReport, Output, warn};
use super::progress;
use super::test::with_console;
use crate::run::Verdict;

#[derive(Args, Debug)]
pub struct DoctorArgs {
    /// Print the result as JSON.
    #[arg(long)]
    pub json: bool,
}

/// Exits with 0 even if parts are missing, because few tests need all of them.
pub fn command(args: &DoctorArgs) -> Result<u8, CommandError> {
    let all = with_console(false, capabilities);
    if progress::is_interrupted() {
        warn("sim: interrupted");
        return Ok(progress::INTERRUPTED);
    }
    let mut text = String::new();
    let mut parts = Map::new();
    for Capability { name, problem, untested, .. } in all {
        let state = match (&problem, &untested) {
            (Some(problem), _) => format!("missing  {problem}"),
            (None, Some(reason)) => format!("untested {reason}"),
            (None, None) => "works".into(),
        };
        text += &format!("{name:<12} {state}\n");
        let part = json!({"works": problem.is_none(), "problem": problem, "untested": untested});
        parts.insert(name.into(), part);
    }
    let output = Output { json: args.json, junit: None, html: None };
    Ok(output.write(CommandReport::new(Verdict::Held, text, parts.into()))?)
}
