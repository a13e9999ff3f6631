//! The meaning and the description of each [`Workload`].

use std::time::Duration;

use super::{Action, Fault, InvalidFault};

const DEFAULT_SECONDS: u64 = 60;
const DEFAULT_INPUTS: usize = 2_000;
const MAX_INPUTS: usize = 1_000_000;
const MAX_RECORD_BYTES: usize = 100_000;
const MAX_PARTITIONS: usize = 64;
/// The limit of all padded records of a backlog, which the cluster keeps in memory.
const MAX_BYTES: usize = 256_000_000;

/// How the inputs of a round arrive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Workload {
    /// Inputs arrive without a gap for this time, and then until the later faults are over.
    Steady(Duration),
    /// Inputs arrive at once. Each is padded to `record_bytes`.
    Backlog { inputs: usize, record_bytes: usize },
}

fn check_range(key: &'static str, value: Option<usize>, max: usize) -> Result<(), InvalidFault> {
    if value.is_some_and(|value| !(1..=max).contains(&value)) {
        return Err(InvalidFault::Range { key, min: 1, max });
    }
    Ok(())
}

impl Workload {
    pub(super) fn parse(fault: &Fault) -> Result<Workload, InvalidFault> {
        check_range("inputs", fault.inputs, MAX_INPUTS)?;
        let max_bytes = MAX_BYTES / fault.inputs.unwrap_or(DEFAULT_INPUTS);
        check_range("record-bytes", fault.record_bytes, max_bytes.min(MAX_RECORD_BYTES))?;
        let partitions = fault.partitions.map(|count| usize::try_from(count).unwrap_or(0));
        check_range("partitions", partitions, MAX_PARTITIONS)?;
        Ok(Workload::of(fault))
    }

    fn of(fault: &Fault) -> Workload {
        if fault.action == Action::SteadyInput {
            return Workload::Steady(Duration::from_secs(fault.seconds.unwrap_or(DEFAULT_SECONDS)));
        }
        Workload::Backlog {
            inputs: fault.inputs.unwrap_or(DEFAULT_INPUTS),
            record_bytes: fault.record_bytes.unwrap_or(0),
        }
    }
}

pub(super) fn describe(fault: &Fault, name: &str) -> String {
    let mut text = match Workload::of(fault) {
        Workload::Steady(time) => format!("{name} got steady input for {} s", time.as_secs()),
        Workload::Backlog { inputs: 1, .. } => format!("{name} got a backlog of 1 input"),
        Workload::Backlog { inputs, .. } => format!("{name} got a backlog of {inputs} inputs"),
    };
    text.extend(fault.record_bytes.map(|bytes| format!(" of {bytes} bytes")));
    text.extend(fault.partitions.map(|count| format!(" in {count} partitions")));
    text
}
