//! Alarms, POSIX timers and timerfds. Timers that count CPU time never expire.

use std::fs::File;
use std::io::{self, Write as _};

use seedlog_ptrace::call::Call;
use seedlog_ptrace::sys::queue_signal;
use seedlog_ptrace::time::{Format, SECOND, Setting, is_simulated};
use seedlog_ptrace::{numbers, procfs};

use super::{Handled, Outcome, SUCCESS, invalid_argument, read_int, read_words};
use crate::platform::descriptors::{Substituted, drain};
use crate::platform::state::{Expiry, Timer, TimerName, Tracer};
use crate::platform::sys;
use crate::policy::{Precision, round_up};

/// Returns the `siginfo_t` of a timer. `value` is the two halves of its `sigval`.
fn signal_info(signal: i32, timer: i32, value: [i32; 2]) -> [i32; 32] {
    let mut info = [0; 32];
    info[..8].copy_from_slice(&[signal, 0, libc::SI_TIMER, 0, timer, 0, value[0], value[1]]);
    info
}

impl Tracer {
    fn find_timer(&self, name: TimerName) -> Option<i32> {
        self.timers.iter().find(|(_, timer)| timer.name == name).map(|(timer, _)| *timer)
    }

    fn timer(&mut self, timer: i32) -> &mut Timer {
        self.timers.get_mut(&timer).expect("the timer exists")
    }

    fn add_timer(&mut self, creator: i32, name: TimerName, clock: i32, expiry: Expiry) -> i32 {
        let timer = self.timers.keys().next().map_or(-1, |lowest| lowest - 1);
        self.timers.insert(timer, Timer { name, clock, expiry, due: None, interval: 0, count: 0 });
        let key = self.thread(creator).thread_keys.draw();
        self.policy.add(timer, self.threads[&creator].class, key);
        timer
    }

    fn delete_timers_if(&mut self, condition: impl Fn(&Timer) -> bool) {
        for (timer, _) in self.timers.extract_if(.., |_, timer| condition(timer)) {
            self.policy.remove(timer);
        }
    }

    pub fn delete_posix_timers(&mut self, owner: i32) {
        self.delete_timers_if(
            |timer| matches!(timer.name, TimerName::Posix { process, .. } if process == owner),
        );
    }

    pub fn delete_timers(&mut self, process: i32) {
        self.delete_posix_timers(process);
        self.delete_timers_if(|timer| timer.name == TimerName::Alarm { process });
        self.delete_closed_timer_files();
    }

    fn delete_closed_timer_files(&mut self) {
        self.delete_timers_if(|timer| match &timer.expiry {
            Expiry::Readable(pipe) => sys::is_ready(&pipe.writer, 0, 0),
            Expiry::Nothing | Expiry::Signal { .. } => false,
        });
    }

    fn setting_of(&self, timer: i32) -> Setting {
        let Timer { due, interval, .. } = self.timers[&timer];
        Setting { value: due.map_or(0, |due| (due - self.now()).max(1)), interval }
    }

    fn set_timer(&mut self, id: i32, setting: Setting, is_absolute: bool) {
        let clock = self.timer(id).clock;
        let time = if is_absolute {
            self.readings.to_monotonic(clock, setting.value)
        } else {
            self.now() + setting.value
        };
        let due = (setting.value != 0 && is_simulated(clock)).then_some(time);
        let timer = self.timer(id);
        timer.due = due;
        timer.interval = setting.interval;
        timer.count = 0;
        self.policy.wait(id, due, Precision::MayBeLate);
    }

    pub fn expire_timer(&mut self, id: i32) {
        let now = self.now();
        let timer = self.timers.get_mut(&id).expect("the policy knows only existing timers");
        let due = timer.due.expect("only a timer that is set can expire");
        let interval = timer.interval;
        assert!(due <= now, "a timer does not expire early");
        let count = 1 + (now - due).checked_div(interval).unwrap_or(0);
        timer.due = (interval > 0).then(|| due + count * interval);
        timer.count += count;
        self.policy.wait(id, timer.due, Precision::MayBeLate);
        match timer.expiry {
            Expiry::Nothing => {}
            Expiry::Readable(ref pipe) => {
                if (&pipe.writer).write(&[0]).is_err() {
                    self.delete_closed_timer_files();
                }
            }
            Expiry::Signal { process, thread, ref info } => {
                queue_signal(process, thread, info);
                match thread {
                    Some(thread) => self.deliver_thread_signals(thread),
                    None => self.deliver_signals(process),
                }
            }
        }
    }

    fn read_setting(&self, id: i32, address: u64, format: Format) -> io::Result<Setting> {
        let words = if address == 0 { [0; 4] } else { read_words(&self.memory(id), address)? };
        Setting::decode(format, words).ok_or_else(invalid_argument)
    }

    pub(super) fn use_alarm(&mut self, id: i32, call: Call) -> Handled {
        let process = self.thread(id).process;
        let name = TimerName::Alarm { process };
        let timer = self.find_timer(name).unwrap_or_else(|| {
            let info = signal_info(libc::SIGALRM, 0, [0; 2]);
            self.add_timer(
                id,
                name,
                libc::CLOCK_MONOTONIC,
                Expiry::Signal { process, thread: None, info },
            )
        });
        let mut old = self.setting_of(timer);
        if call.number == numbers::ALARM {
            let [seconds, ..] = call.ints();
            let value = i64::from(seconds.cast_unsigned()) * SECOND;
            self.set_timer(timer, Setting { value, interval: 0 }, false);
            return Ok(Outcome::Return(round_up(old.value, SECOND) / SECOND));
        }
        let [which, ..] = call.ints();
        let (new_address, old_address) = match (call.number, call.arguments) {
            (libc::SYS_getitimer, [_, current, ..]) => (None, current),
            (_, [_, new, old, ..]) => (Some(new), old),
        };
        if which != libc::ITIMER_REAL {
            old = Setting::default();
        } else if let Some(address) = new_address {
            self.set_timer(timer, self.read_setting(id, address, Format::Timeval)?, false);
        }
        self.memory(id).set_words(old_address, old.encode(Format::Timeval));
        Ok(SUCCESS)
    }

    /// The kernel checks the arguments and chooses the number, but its timer is never set.
    pub(super) fn create_posix_timer(&mut self, id: i32, call: Call) -> Handled {
        let result = self.thread(id).tracee.execute(call)?;
        if result != 0 {
            return Ok(Outcome::Return(result));
        }
        let memory = self.memory(id);
        let process = self.thread(id).process;
        let [clock, ..] = call.ints();
        let [_, event_address, number_address, ..] = call.arguments;
        let number = read_int(&memory, number_address)?;
        // The first ints of `struct sigevent`, with their defaults.
        let mut event = [number, 0, libc::SIGALRM, libc::SIGEV_SIGNAL, 0];
        if event_address != 0 {
            for (index, field) in (0..).zip(&mut event) {
                *field = read_int(&memory, event_address + 4 * index)?;
            }
        }
        let [value @ .., signal, method, inner_thread] = event;
        let info = signal_info(signal, number, value);
        let expiry = match method {
            libc::SIGEV_NONE => Expiry::Nothing,
            libc::SIGEV_THREAD_ID => Expiry::Signal {
                process,
                thread: procfs::outer_thread(process, inner_thread),
                info,
            },
            _ => Expiry::Signal { process, thread: None, info },
        };
        self.add_timer(id, TimerName::Posix { process, number }, clock, expiry);
        Ok(SUCCESS)
    }

    pub(super) fn create_timer_file(&mut self, id: i32, call: Call) -> Handled {
        self.delete_closed_timer_files();
        let [clock, flags, ..] = call.ints();
        let Substituted { number, substitute } = self.create_substitute(id, flags)?;
        let name = TimerName::File { inode: substitute.inode };
        self.add_timer(id, name, clock, Expiry::Readable(substitute));
        Ok(Outcome::Return(number))
    }

    pub(super) fn use_timer(&mut self, id: i32, call: Call) -> Handled {
        let [number, ..] = call.ints();
        let mut name = TimerName::Posix { process: self.thread(id).process, number };
        let mut pipe = None;
        if matches!(call.number, libc::SYS_timerfd_settime | libc::SYS_timerfd_gettime) {
            let opened = self.open(id, number)?;
            name = TimerName::File { inode: opened.id.inode };
            pipe = opened.copy;
        }
        let timer = self.find_timer(name).ok_or_else(invalid_argument)?;
        let old = self.setting_of(timer).encode(Format::Timespec);
        match call.number {
            libc::SYS_timer_delete => {
                self.delete_timers_if(|timer| timer.name == name);
                return Ok(Outcome::Run);
            }
            libc::SYS_timer_gettime | libc::SYS_timerfd_gettime => {
                let [_, address, ..] = call.arguments;
                self.memory(id).set_words(address, old);
            }
            _ => {
                let [_, flags, ..] = call.ints();
                let [_, _, new_address, old_address, ..] = call.arguments;
                let setting = self.read_setting(id, new_address, Format::Timespec)?;
                self.set_timer(timer, setting, flags & libc::TIMER_ABSTIME != 0);
                pipe.iter().for_each(drain);
                self.memory(id).set_words(old_address, old);
            }
        }
        Ok(SUCCESS)
    }

    /// Reads the number of expirations, if a pipe is the substitute of a timerfd that has any.
    pub(super) fn read_timer_file(
        &mut self,
        id: i32,
        inode: u64,
        pipe: &File,
        address: u64,
    ) -> Option<Outcome> {
        let timer = self.find_timer(TimerName::File { inode })?;
        let count =
            Some(std::mem::take(&mut self.timer(timer).count)).filter(|count| *count > 0)?;
        drain(pipe);
        self.memory(id).set_words(address, [count]);
        Some(Outcome::Return(8))
    }
}
