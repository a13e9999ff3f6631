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
    pub calm: Duration,
}

/// Reads `[phases]`. Also returns whether `liveness` is set. If not, it is derived from timeouts.
pub(super) fn phases(root: &mut Table<'_>) -> Result<(Phases, bool), Error> {
    let mut phases = Phases {
        boot: ms(60_000),
        safety: ms(60_000),
        liveness: Duration::ZERO,
        calm: Duration::ZERO,
    };
    let Some(mut table) = root.table("phases")? else { return Ok((phases, false)) };
    phases.boot = table.duration("boot")?.unwrap_or(phases.boot);
    phases.safety = table.duration("safety")?.unwrap_or(phases.safety);
    let liveness = table.duration("liveness")?;
    phases.liveness = liveness.unwrap_or(phases.liveness);
    phases.calm = table.duration("stabilization")?.unwrap_or(phases.calm);
    table.end()?;
    Ok((phases, liveness.is_some()))
}
