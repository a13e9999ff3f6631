//! Reads of a clock that do not go through the vDSO.

use super::arch::numbers;
use super::call::{Call, Treatment};
use super::procfs::Memory;
use super::sys;
use super::time::{self, Format, MILLISECOND, Nanos, SECOND};

/// The unit of times(2).
const CLOCK_TICK: Nanos = 10 * MILLISECOND;

pub fn enter(call: &Call, memory: &Memory, offset: Nanos) -> Treatment {
    let wall = time::read(libc::CLOCK_REALTIME) + offset;
    match call.number {
        libc::SYS_clock_gettime => match sys::read_clock(call.int(0)) {
            Ok(real) if time::is_simulated(call.int(0)) => {
                memory.set_words(call.arguments[1], Format::Timespec.encode(real + offset));
                Treatment::Return(0)
            }
            _ => Treatment::Run,
        },
        libc::SYS_gettimeofday => {
            memory.set_words(call.arguments[0], Format::Timeval.encode(wall));
            memory.set_words(call.arguments[1], [0]);
            Treatment::Return(0)
        }
        numbers::TIME => {
            memory.set_words(call.arguments[0], [wall / SECOND]);
            Treatment::Return(wall / SECOND)
        }
        _ => Treatment::RunAndStop,
    }
}

/// Corrects the uptime of `times` and `sysinfo`. Returns the result of the call.
pub fn exit(call: &Call, result: i64, memory: &Memory, offset: Nanos) -> i64 {
    if call.number == libc::SYS_times {
        return result + offset / CLOCK_TICK;
    }
    if let Some([uptime]) = memory.words(call.arguments[0]) {
        memory.set_words(call.arguments[0], [uptime + offset / SECOND]);
    }
    result
}
