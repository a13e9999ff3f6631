//! Replays a recorded run and compares it with the recording.

use crate::execute;
use crate::run::{Recording, Report, Run, Verdict};

/// The result of a replay.
pub struct Replayed {
    pub report: Report,
    /// If the replay diverged from the recording: the two events between which it did.
    pub parted: Option<(u64, u64)>,
    /// The number of recorded decisions that were applied.
    pub carried_out: u64,
}

impl Replayed {
    /// Returns whether the replay applied the decisions of `recording`. Up to a fifth may be left,
    /// because a run with different events does not send every message that had a fault. A run
    /// that holds has always applied the faults that were recorded with a time.
    #[must_use]
    pub fn has_applied(&self, recording: &Recording) -> bool {
        self.carried_out * 5 >= recording.len() * 4
    }

    /// Returns the exit code for a replay that must be exact: that of the verdict, except that a
    /// run that holds but diverges from the recording counts as undecided.
    #[must_use]
    pub fn exit_code(&self) -> u8 {
        match (self.report.verdict, self.parted) {
            (Verdict::Held, Some(_)) => Verdict::Undecided.exit_code(),
            (verdict, _) => verdict.exit_code(),
        }
    }
}

/// Runs to the end, and compares the digest with the recording at every checkpoint.
#[must_use]
pub fn replay(mut run: Run, recording: &Recording) -> Replayed {
    let mut diverged = None;
    let mut last = 0;
    let mut checkpoints = recording.checkpoints.iter();
    let mut next = checkpoints.next();
    let report = execute::report_after(&mut run, |run| {
        while run.step() {
            let Some((events, digest)) = next else { continue };
            if run.world.events() < *events {
                continue;
            }
            let same = run.world.events() == *events && run.world.digest().to_string() == *digest;
            if !same && diverged.is_none() {
                diverged = Some((last, *events));
            }
            last = *events;
            next = checkpoints.next();
        }
    });
    let same = report.digest == recording.digest && report.verdict.name() == recording.verdict;
    if diverged.is_none() && !same {
        diverged = Some((last, recording.events.max(report.events)));
    }
    Replayed { report, parted: diverged, carried_out: run.replayed() }
}
