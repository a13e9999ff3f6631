//! Reads this machine's shard from the environment variables of schedulers and CI systems.

use crate::command::cli::{Shard, ShardChoice};
use crate::command::error::ShardError;

/// The variables in which a system passes the job index and the number of jobs.
struct Scheduler {
    index: &'static str,
    /// The index of the first job.
    first: u64,
    total: Option<&'static str>,
}

const SLURM: &str = "SLURM_ARRAY_TASK_ID";

/// Schedulers come first, because their jobs can inherit the variables of the CI job that submitted
/// them.
const SCHEDULERS: [Scheduler; 6] = [
    Scheduler { index: SLURM, first: 0, total: Some("SLURM_ARRAY_TASK_COUNT") },
    // Kubernetes, with `completionMode: Indexed`.
    Scheduler { index: "JOB_COMPLETION_INDEX", first: 0, total: None },
    Scheduler { index: "AWS_BATCH_JOB_ARRAY_INDEX", first: 0, total: None },
    Scheduler { index: "CIRCLE_NODE_INDEX", first: 0, total: Some("CIRCLE_NODE_TOTAL") },
    Scheduler {
        index: "BUILDKITE_PARALLEL_JOB",
        first: 0,
        total: Some("BUILDKITE_PARALLEL_JOB_COUNT"),
    },
    // GitLab.
    Scheduler { index: "CI_NODE_INDEX", first: 1, total: Some("CI_NODE_TOTAL") },
];

/// Resolves the value of `--shard`.
#[expect(
    clippy::disallowed_methods,
    reason = "the environment selects runs but does not affect them"
)]
pub fn shard(choice: ShardChoice) -> Result<Shard, ShardError> {
    match choice {
        ShardChoice::Given(shard) => Ok(shard),
        ShardChoice::Auto(total) => of_environment(total, |name| std::env::var(name).ok()),
    }
}

fn of_environment(
    total: Option<u64>,
    get: impl Fn(&str) -> Option<String>,
) -> Result<Shard, ShardError> {
    let get = |name: &str| get(name).filter(|text| !text.is_empty());
    let number = |name: &'static str| {
        let parse = |text: String| {
            text.trim().parse::<u64>().map_err(|_| ShardError::NotANumber { name, text })
        };
        get(name).map(parse).transpose()
    };
    let Some(system) = SCHEDULERS.iter().find(|system| get(system.index).is_some()) else {
        let names = SCHEDULERS.map(|system| system.index).into();
        return Err(ShardError::NoVariable { names });
    };
    let name = system.index;
    let id = number(system.index)?.expect("the variable is set");
    let count = match (total, system.total.map(number).transpose()?.flatten()) {
        (Some(total), Some(reported)) if total != reported => {
            return Err(ShardError::OtherTotal { reported, total });
        }
        (Some(count), _) | (_, Some(count)) => count,
        (None, None) => {
            return Err(ShardError::UnknownTotal { name });
        }
    };
    let mut first = system.first;
    let mut step = 1;
    // A Slurm array can start at any index and have a step: `--array=10-50:10`.
    if name == SLURM {
        first = number("SLURM_ARRAY_TASK_MIN")?.unwrap_or(first);
        step = number("SLURM_ARRAY_TASK_STEP")?.unwrap_or(step).max(1);
        let last = number("SLURM_ARRAY_TASK_MAX")?;
        if last.is_some_and(|last| last.saturating_sub(first) / step >= count) {
            return Err(ShardError::Gaps);
        }
    }
    let index = id.checked_sub(first).map(|id| id / step).filter(|index| *index < count);
    index.map(|index| Shard { index, count }).ok_or(ShardError::OutOfRange {
        name,
        id,
        count,
        first,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shards_are_read_from_each_system_and_invalid_ones_are_rejected() {
        let table = [
            ("@ID=1 @MIN=1 @MAX=4 @COUNT=4 CI_NODE_INDEX=2", None, "0 of 4"),
            ("@ID=30 @MIN=10 @MAX=50 @STEP=10 @COUNT=5", None, "2 of 5"),
            ("@ID=2 @MIN=1 @MAX=7 @STEP=1 @COUNT=3", None, "has gaps"),
            ("JOB_COMPLETION_INDEX=0", Some(8), "0 of 8"),
            ("JOB_COMPLETION_INDEX=0", None, "write it like auto/8"),
            ("AWS_BATCH_JOB_ARRAY_INDEX=8", Some(8), "out of range for 8 jobs"),
            ("CI_NODE_INDEX=3 CI_NODE_TOTAL=3", None, "2 of 3"),
            ("CI_NODE_INDEX=0 CI_NODE_TOTAL=3", None, "numbered from 1"),
            ("CIRCLE_NODE_INDEX=1 CIRCLE_NODE_TOTAL=2", Some(4), "reports 2 jobs"),
            ("BUILDKITE_PARALLEL_JOB=x", None, "not a number"),
            ("CI_NODE_INDEX=", None, "pass the shard explicitly"),
        ];
        for (variables, total, expected) in table {
            let variables = variables.replace('@', "SLURM_ARRAY_TASK_");
            let get = |name: &str| {
                variables
                    .split(' ')
                    .find_map(|it| Some(it.strip_prefix(name)?.strip_prefix('=')?.into()))
            };
            let reported = of_environment(total, get).map_or_else(
                |error| error.to_string(),
                |it| format!("{} of {}", it.index, it.count),
            );
            assert!(reported.contains(expected), "{variables}: {reported}");
        }
    }
}
