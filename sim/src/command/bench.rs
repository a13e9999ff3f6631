//! `sim bench`: measures the speed of the simulator on this machine.

use std::io::stdout;

use super::cli::BenchArgs;
use super::error::{CommandError, OptionError};
use crate::bench;

/// Runs `sim bench`.
pub fn command(args: &BenchArgs) -> Result<u8, CommandError> {
    if let Some(unknown) = args
        .workloads
        .iter()
        .find(|filter| !bench::workloads().any(|workload| workload.contains(filter.as_str())))
    {
        let known: Vec<&str> = bench::workloads().collect();
        return Err(OptionError::UnknownWorkload { name: unknown.clone(), known }.into());
    }
    bench::run(&args.workloads, args.json, &mut stdout()).map_err(CommandError::Stdout)?;
    Ok(0)
}
