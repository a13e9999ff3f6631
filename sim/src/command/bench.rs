//! `sim bench`: measures the speed of the simulator on this machine.

use std::io::stdout;

use super::cli::BenchArgs;
use crate::bench;

/// Runs `sim bench`.
///
/// # Errors
/// Returns a one-line message for the user.
pub fn command(args: &BenchArgs) -> Result<u8, String> {
    if let Some(unknown) = args
        .workloads
        .iter()
        .find(|filter| !bench::workloads().any(|workload| workload.contains(filter.as_str())))
    {
        let known: Vec<&str> = bench::workloads().collect();
        return Err(format!("unknown workload {unknown:?}; one of: {}", known.join(", ")));
    }
    bench::run(&args.workloads, args.json, &mut stdout()).map_err(|error| error.to_string())?;
    Ok(0)
}
