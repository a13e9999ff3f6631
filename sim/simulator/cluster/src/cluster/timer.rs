//! The timers of the run itself, encoded as control events of the world.

use seedlog::time::Instant;
use seedlog_world::{ProcessId, World};

use super::Process;

/// The purpose of a timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Timer {
    Boot,
    /// Checks whether the current phase is over.
    Tick,
    /// A script step begins or times out.
    Script,
    ScriptTick,
    /// The producer with this index sends a record.
    Send(usize),
    /// The fault source with this index starts its next fault.
    FaultBegins(usize),
    /// The current fault of a source ends.
    FaultEnds(usize),
    /// A stalled disk resumes.
    DiskResumes(ProcessId),
    /// A process that halted itself is restarted.
    Supervise(ProcessId),
    /// A timer that a workload client has requested.
    Client(ProcessId),
    /// The feed with this index sends a record.
    Feed(usize),
    /// The next decision of a recorded run.
    Replay,
}

const SHIFT: u32 = 32;

impl Timer {
    /// Schedules the timer at `at`, or now if `at` is in the past.
    pub fn set(self, world: &mut World<Process>, at: Instant) {
        world.control(at, self.encode());
    }

    #[must_use]
    pub fn encode(self) -> u64 {
        let of = |kind: u64, index: usize| {
            (kind << SHIFT) | u64::try_from(index).expect("an index fits u64")
        };
        let of_process = |kind: u64, process: ProcessId| (kind << SHIFT) | u64::from(process.0);
        match self {
            Timer::Boot => of(0, 0),
            Timer::Tick => of(1, 0),
            Timer::Script => of(2, 0),
            Timer::ScriptTick => of(3, 0),
            Timer::Send(index) => of(4, index),
            Timer::FaultBegins(index) => of(5, index),
            Timer::FaultEnds(index) => of(6, index),
            Timer::DiskResumes(process) => of_process(7, process),
            Timer::Supervise(process) => of_process(8, process),
            Timer::Replay => of(9, 0),
            Timer::Client(process) => of_process(10, process),
            Timer::Feed(index) => of(11, index),
        }
    }

    /// Decodes a control token.
    ///
    /// # Panics
    /// If the token does not encode a timer.
    #[must_use]
    pub fn decode(token: u64) -> Self {
        let index = usize::try_from(token & u64::from(u32::MAX)).expect("32 bits fit usize");
        let process = ProcessId(u32::try_from(index).expect("masked to 32 bits"));
        match token >> SHIFT {
            0 => Timer::Boot,
            1 => Timer::Tick,
            2 => Timer::Script,
            3 => Timer::ScriptTick,
            4 => Timer::Send(index),
            5 => Timer::FaultBegins(index),
            6 => Timer::FaultEnds(index),
            7 => Timer::DiskResumes(process),
            8 => Timer::Supervise(process),
            9 => Timer::Replay,
            10 => Timer::Client(process),
            11 => Timer::Feed(index),
            other => panic!("{other} is not a timer kind"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timers_round_trip() {
        let all = [
            Timer::Boot,
            Timer::Tick,
            Timer::Script,
            Timer::ScriptTick,
            Timer::Send(7),
            Timer::FaultBegins(3),
            Timer::FaultEnds(3),
            Timer::DiskResumes(ProcessId(9)),
            Timer::Supervise(ProcessId(9)),
            Timer::Replay,
            Timer::Client(ProcessId(9)),
            Timer::Feed(2),
        ];
        for token in all {
            assert_eq!(Timer::decode(token.encode()), token);
        }
    }
}
