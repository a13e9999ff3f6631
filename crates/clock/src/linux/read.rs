//! Reads of a clock that do not go through the vDSO.

use std::sync::LazyLock;
use std::time::Duration;

use super::call::{Call, Treatment};
use super::procfs::Memory;
use super::sys::{self, Registers};
use super::time::{self, Format, MILLISECOND, Nanos, SECOND};

/// The unit of times(2).
const CLOCK_TICK: Nanos = 10 * MILLISECOND;
const RDTSC: &[u8] = &[0x0f, 0x31];
const RDTSCP: &[u8] = &[0x0f, 0x01, 0xf9];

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
        libc::SYS_time => {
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

/// The time-stamp counter and the monotonic clock at the same moment.
struct Sample {
    cycles: u64,
    time: Nanos,
    uncertainty: u64,
}

impl Sample {
    fn take() -> Sample {
        let attempts = (0..8).map(|_| {
            let cycles = sys::read_cycles();
            let time = time::read(libc::CLOCK_MONOTONIC);
            Sample { cycles, time, uncertainty: sys::read_cycles().wrapping_sub(cycles) }
        });
        attempts.min_by_key(|sample| sample.uncertainty).expect("there are attempts")
    }
}

static CYCLES_PER_SECOND: LazyLock<i128> = LazyLock::new(|| {
    let first = Sample::take();
    std::thread::sleep(Duration::from_millis(2));
    let last = Sample::take();
    let cycles = i128::from(last.cycles.wrapping_sub(first.cycles));
    cycles * i128::from(SECOND) / i128::from(last.time - first.time)
});

/// Returns the registers after the current instruction, if that reads the time-stamp counter.
pub fn emulate_counter(mut registers: Registers, memory: &Memory, now: Nanos) -> Option<Registers> {
    let mut code = [0; 3];
    memory.read(registers.rip, &mut code)?;
    let instruction = [RDTSC, RDTSCP].into_iter().find(|known| code.starts_with(known))?;
    let cycles = u64::try_from(i128::from(now) * *CYCLES_PER_SECOND / i128::from(SECOND)).ok()?;
    registers.rax = cycles & u64::from(u32::MAX);
    registers.rdx = cycles >> 32;
    if instruction == RDTSCP {
        // The number of the CPU.
        registers.rcx = 0;
    }
    registers.rip += u64::try_from(instruction.len()).ok()?;
    Some(registers)
}
