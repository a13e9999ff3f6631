//! `sim trace`: prints the events of a run.

mod perfetto;

use super::cli::{TraceArgs, TraceFormat};
use super::error::{CommandError, OptionError};
use super::{execute, print};
use crate::run::{Format, Run, Trace};

/// Prints the trace while the run executes.
pub fn command(args: &TraceArgs) -> Result<u8, CommandError> {
    let (scenario, seed) = execute::load_selected(&args.selector)?;
    if args.from > args.to {
        return Err(OptionError::EmptyTrace { from: args.from, to: args.to }.into());
    }
    let mut run = Run::new(&scenario, seed, true);
    if let Some(unknown) = args.only.iter().find(|name| run.world.find(name).is_none()) {
        let known: Vec<String> =
            run.cluster.everybody().map(|process| run.cluster.who(process).to_string()).collect();
        return Err(OptionError::UnknownProcess { name: unknown.clone(), known }.into());
    }
    let format = match args.format {
        TraceFormat::Text => Format::Text,
        TraceFormat::Jsonl => Format::Jsonl,
        TraceFormat::Perfetto => return Ok(perfetto::command(run, args)),
    };
    run.watch.trace = Some(Trace::new(args.from, args.to, format, args.only.clone()));
    let report = execute::trace(run, args.to, print::out);
    Ok(report.verdict.exit_code())
}
