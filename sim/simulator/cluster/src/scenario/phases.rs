//! Reads `[phases]`.

use seedlog::time::Duration;

use super::read::{Table, ms};
use super::text::Error;

/// The durations of the phases of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Phases {
    /// The time allowed for the cluster to start and create the topics. If it is exceeded, the run
    /// is undecided.
    pub boot: Duration,
    /// The phase in which faults are injected. With a script, it ends when the script ends.
    pub safety: Duration,
    /// The time allowed for a healed core of the cluster to make progress. Zero skips the phase.
    pub liveness: Duration,
    /// The `stabilization` key: clients then resume work until they have seen no error for this
    /// long. Zero skips the phase.
    pub stabilization: Duration,
}

/// Reads `[phases]`. Also returns whether `liveness` is set. If not, it is derived from timeouts.
pub(super) fn phases(root: &mut Table<'_>) -> Result<(Phases, bool), Error> {
    let mut table = root.table_or_empty("phases")?;
    let boot = table.duration("boot")?.unwrap_or(ms(60_000));
    let safety = table.duration("safety")?.unwrap_or(ms(60_000));
    let liveness = table.duration("liveness")?;
    let stabilization = table.duration("stabilization")?.unwrap_or_default();
    table.end()?;
    Ok((
        Phases { boot, safety, liveness: liveness.unwrap_or_default(), stabilization },
        liveness.is_some(),
    ))
}
