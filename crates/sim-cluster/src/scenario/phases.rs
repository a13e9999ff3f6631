//! Reads how long the phases of a run last.

use seedlog::time::Duration;

use super::read::{Table, ms};
use super::text::Error;

/// How long things last.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Phases {
    /// Until the cluster serves and the topics exist; not reached in time: undecided.
    pub boot: Duration,
    /// Faults rage. A script ends this phase when it ends.
    pub safety: Duration,
    /// A core heals and has to make progress; zero: no such phase.
    pub liveness: Duration,
    /// Then clients work again, until nothing has gone wrong for so long; zero: no such phase.
    pub calm: Duration,
}

/// `[phases]`, and whether it says how long the last one is: otherwise timeouts do.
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
    phases.calm = table.duration("calm")?.unwrap_or(phases.calm);
    table.end()?;
    Ok((phases, liveness.is_some()))
}
