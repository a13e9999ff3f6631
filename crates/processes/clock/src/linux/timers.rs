//! The timers that send signals: `alarm`, `setitimer` and POSIX timers.
//!
//! No other process can change them, so the tracer keeps them in place of the kernel.

use std::collections::BTreeMap;

use super::arch::numbers;
use super::call::{Call, Treatment};
use super::procfs::{self, Memory};
use super::sys;
use super::time::{self, Format, MICROSECOND, Nanos, SECOND, Setting};

#[derive(Default)]
struct Timer {
    next: Option<Nanos>,
    interval: Nanos,
}

impl Timer {
    fn setting(&self, now: Nanos) -> Setting {
        let value = self.next.map_or(0, |next| (next - now).max(MICROSECOND));
        Setting { value, interval: self.interval }
    }

    /// The value of the setting counts from `origin`.
    fn set(&mut self, setting: Setting, origin: Nanos) {
        self.next = (setting.value > 0).then_some(origin + setting.value);
        self.interval = setting.interval;
    }

    /// If it is due, returns the number of intervals that have passed since.
    fn expire(&mut self, now: Nanos) -> Option<i64> {
        let due = self.next.take_if(|next| *next <= now)?;
        let overruns = (now - due).checked_div(self.interval);
        self.next = overruns.map(|overruns| due + (overruns + 1) * self.interval);
        Some(overruns.unwrap_or(0))
    }
}

struct PosixTimer {
    timer: Timer,
    clock: i32,
    /// The start of its `struct sigevent`: two halves of the value, the signal, the kind of
    /// notification, and the thread.
    event: [i32; 5],
    overruns: i32,
}

/// The timers of one process. A fork does not copy them.
#[derive(Default)]
pub struct Timers {
    alarm: Timer,
    posix: BTreeMap<i32, PosixTimer>,
}

fn read_ints<const N: usize>(memory: &Memory, address: u64) -> Option<[i32; N]> {
    let mut bytes = [[0; 4]; N];
    memory.read(address, bytes.as_flattened_mut())?;
    Some(bytes.map(i32::from_ne_bytes))
}

impl Timers {
    /// Returns `None` for a timer of CPU time, and for arguments that the kernel will reject.
    pub fn enter(&mut self, call: &Call, memory: &Memory, now: Nanos) -> Option<Treatment> {
        let [_, second, third, _, _, _] = call.arguments;
        let old = self.alarm.setting(now);
        match call.number {
            numbers::ALARM => {
                let value = Nanos::from(call.int(0).cast_unsigned()) * SECOND;
                self.alarm.set(Setting { value, interval: 0 }, now);
                let seconds = (old.value + SECOND / 2) / SECOND;
                return Some(Treatment::Return(seconds.max(old.value.signum())));
            }
            libc::SYS_getitimer | libc::SYS_setitimer if call.int(0) != libc::ITIMER_REAL => {
                return None;
            }
            libc::SYS_getitimer => memory.set_words(second, old.encode(Format::Timeval)),
            libc::SYS_setitimer => {
                let words = if second == 0 { [0; 4] } else { memory.words(second)? };
                self.alarm.set(Setting::decode(Format::Timeval, words)?, now);
                memory.set_words(third, old.encode(Format::Timeval));
            }
            libc::SYS_timer_create => {
                return time::is_simulated(call.int(0)).then_some(Treatment::RunAndStop);
            }
            libc::SYS_timer_delete => return self.posix.remove(&call.int(0)).and(None),
            _ => return self.posix.get_mut(&call.int(0))?.enter(call, memory, now),
        }
        Some(Treatment::Return(0))
    }

    /// Adds the timer of a successful `timer_create`.
    pub fn add(&mut self, process: i32, call: &Call, memory: &Memory) {
        let Some([id]) = read_ints(memory, call.arguments[2]) else { return };
        let default = [id, 0, libc::SIGALRM, libc::SIGEV_SIGNAL, 0];
        let mut event = read_ints(memory, call.arguments[1]).unwrap_or(default);
        if let [_, _, _, libc::SIGEV_THREAD_ID, thread] = &mut event {
            *thread = procfs::outer_thread(process, *thread).unwrap_or(*thread);
        }
        let timer = PosixTimer { timer: Timer::default(), clock: call.int(0), event, overruns: 0 };
        self.posix.insert(id, timer);
    }

    pub fn after_exec(self) -> Timers {
        Timers { alarm: self.alarm, posix: BTreeMap::new() }
    }

    pub fn deadline(&self) -> Option<Nanos> {
        self.posix.values().filter_map(|posix| posix.timer.next).chain(self.alarm.next).min()
    }

    /// Sends the signals that are due.
    pub fn expire(&mut self, process: i32, now: Nanos) {
        if self.alarm.expire(now).is_some() {
            sys::kill(process, libc::SIGALRM);
        }
        for (id, posix) in &mut self.posix {
            let Some(overruns) = posix.timer.expire(now) else { continue };
            posix.overruns = i32::try_from(overruns).unwrap_or(i32::MAX);
            let [low, high, signal, kind, thread] = posix.event;
            let fields = [signal, 0, libc::SI_TIMER, 0, *id, posix.overruns, low, high];
            let mut info = [0; 32];
            info[..fields.len()].copy_from_slice(&fields);
            if kind != libc::SIGEV_NONE {
                sys::queue_signal(
                    process,
                    (kind == libc::SIGEV_THREAD_ID).then_some(thread),
                    &info,
                );
            }
        }
    }
}

impl PosixTimer {
    fn enter(&mut self, call: &Call, memory: &Memory, now: Nanos) -> Option<Treatment> {
        let old = self.timer.setting(now).encode(Format::Timespec);
        match call.number {
            libc::SYS_timer_getoverrun => return Some(Treatment::Return(self.overruns.into())),
            libc::SYS_timer_gettime => memory.set_words(call.arguments[1], old),
            _ => {
                let setting = Setting::decode(Format::Timespec, memory.words(call.arguments[2])?)?;
                let is_absolute = call.int(1) & libc::TIMER_ABSTIME != 0;
                let origin = if is_absolute { time::to_monotonic(self.clock, 0) } else { now };
                self.timer.set(setting, origin);
                memory.set_words(call.arguments[3], old);
            }
        }
        Some(Treatment::Return(0))
    }
}
