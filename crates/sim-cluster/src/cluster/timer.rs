//! What a run itself has to do at some time: its own events in the world's queue.

use seedlog::time::Instant;
use seedlog_sim_world::{ProcessId, World};

use super::Process;

/// What is due when it goes off.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Timer {
    Boot,
    /// Time to check whether the current phase is over.
    Tick,
    /// A step of the script begins, or has waited as long as it may.
    Script,
    ScriptTick,
    /// A producer sends, by its place among the producers.
    Send(usize),
    /// The next fault of a source begins, by its place among the sources.
    FaultBegins(usize),
    /// The current fault of a source ends.
    FaultEnds(usize),
    /// A stalled disk answers again.
    DiskResumes(ProcessId),
    /// A process that stopped itself is started again.
    Supervise(ProcessId),
    /// A client has something to do at a time that it has asked for.
    Client(ProcessId),
    /// A feed sends, by its place among the feeds.
    Feed(usize),
    /// The next decision of a recorded run.
    Replay,
}

const SHIFT: u32 = 32;

impl Timer {
    /// Goes off at that time, or now if that is past.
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

    /// # Panics
    /// If it is no timer.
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
            other => panic!("{other} names no timer"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timers_survive_their_encoding() {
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
