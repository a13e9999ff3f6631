//! What a command learns about the machine: the time, random bytes, the CPUs and their load.

use std::fs::{self, File};
use std::io::{Seek as _, SeekFrom};
use std::os::fd::AsRawFd as _;

use seedlog_ptrace::call::Call;
use seedlog_ptrace::time::{Format, MICROSECOND, MILLISECOND, Nanos, SECOND, is_simulated};

use super::{Handled, Outcome, SUCCESS, read_words, write_bytes};
use crate::platform::clock;
use crate::platform::state::Tracer;
use crate::platform::sys::{from_size, to_size};
use crate::platform::tracee::new_call;
use crate::policy::Work;

/// With one CPU, runtimes would start fewer threads, and so hide races.
const CPUS: u32 = 2;
/// The CPU time of a process grows by this much whenever the process asks for it.
const CPU_TICK: Nanos = 10 * MICROSECOND;
/// The unit of `times`.
const CLOCK_TICK: Nanos = 10 * MILLISECOND;
const MAX_ENTROPY: u64 = 1 << 25;
/// Stacks have a region of this size, which is as far below the first mappings of a program.
const STACK_REGION: u64 = 1 << 36;
const RESIDENT_PAGES: &str = "10000";

/// Replaces the counters in `/proc/PID/stat`. The fields are numbered as in proc(5).
fn without_counters(stat: &str) -> Option<String> {
    let (name, rest) = stat.rsplit_once(") ")?;
    let fields = (3..).zip(rest.split(' ')).map(|(number, value)| match number {
        10..=17 | 22 | 39 | 42 => "0",
        24 => RESIDENT_PAGES,
        _ => value,
    });
    Some(format!("{name}) {}", Vec::from_iter(fields).join(" ")))
}

/// Returns the number of a value, counted from 1 in the order in which the values are first seen.
fn number_of<'a>(seen: &mut Vec<&'a str>, value: &'a str) -> usize {
    let index = seen.iter().position(|other| *other == value).unwrap_or(seen.len());
    if index == seen.len() {
        seen.push(value);
    }
    index + 1
}

/// Renumbers the mounts and the anonymous devices in `/proc/PID/mountinfo`.
///
/// The kernel takes those numbers from pools that all namespaces share. A JVM parses this file in
/// Java, so their lengths would change when it compiles methods and collects garbage.
fn with_own_mount_numbers(mounts: &str) -> Option<String> {
    let mut ids = Vec::new();
    let mut minors = Vec::new();
    let mut text = String::new();
    for line in mounts.lines() {
        let mut fields = line.splitn(4, ' ');
        let id = number_of(&mut ids, fields.next()?);
        let parent = number_of(&mut ids, fields.next()?);
        let device = match fields.next()?.split_once(':')? {
            ("0", minor) => format!("0:{}", number_of(&mut minors, minor)),
            (major, minor) => format!("{major}:{minor}"),
        };
        text += &format!("{id} {parent} {device} {}\n", fields.next()?);
    }
    Some(text)
}

impl Tracer {
    fn cpu_time(&mut self, id: i32) -> Nanos {
        let process = self.process_of(id);
        process.cpu_time += CPU_TICK;
        process.cpu_time
    }

    pub(super) fn read_time(&mut self, id: i32, call: Call) -> Outcome {
        let memory = self.memory(id);
        let page = self.process_of(id).inherited.page;
        if clock::has_spent_reads(&memory, page) && self.policy.charge(id, Work::ClockReads) {
            return Outcome::Wait;
        }
        let clock = match (call.number, call.ints()) {
            (libc::SYS_clock_gettime, [clock, ..]) => clock,
            _ => libc::CLOCK_REALTIME,
        };
        let time =
            if is_simulated(clock) { clock::read(clock, &memory, page) } else { self.cpu_time(id) };
        match (call.number, call.arguments) {
            (libc::SYS_clock_gettime, [_clock, address, ..]) => {
                memory.set_words(address, Format::Timespec.encode(time));
            }
            (libc::SYS_gettimeofday, [address, zone, ..]) => {
                memory.set_words(address, Format::Timeval.encode(time));
                memory.set_words(zone, [0]);
            }
            (_, [address, ..]) => {
                memory.set_words(address, [time / SECOND]);
                return Outcome::Return(time / SECOND);
            }
        }
        SUCCESS
    }

    pub(super) fn read_entropy(&mut self, id: i32, address: u64, length: u64) -> Handled {
        let length = length.min(MAX_ENTROPY);
        write_bytes(&self.memory(id), address, &self.thread(id).entropy.bytes(to_size(length)))?;
        Ok(Outcome::Return(length.cast_signed()))
    }

    /// Suggests an address that does not depend on the other memory. The address of a thread is its
    /// `pthread_t`, from which librdkafka derives its random numbers.
    pub(super) fn map_stack(&mut self, id: i32, call: Call) -> Handled {
        let [0, length, access, flags, file, offset] = call.arguments else {
            return Ok(Outcome::Run);
        };
        let process = self.process_of(id);
        let start = (process.inherited.page / STACK_REGION).saturating_sub(2) * STACK_REGION;
        let address = start + process.stack_bytes % STACK_REGION;
        process.stack_bytes = process.stack_bytes.wrapping_add(length);
        let suggested = new_call(call.number, &[address, length, access, flags, file, offset]);
        self.thread(id).tracee.execute(suggested).map(Outcome::Return)
    }

    pub(super) fn read_usage(&mut self, id: i32, call: Call) -> Handled {
        let memory = self.memory(id);
        let buffer = match (call.number, call.arguments) {
            (libc::SYS_getrusage, [_who, buffer, ..]) => buffer,
            (_, [buffer, ..]) => buffer,
        };
        if call.number == libc::SYS_times {
            memory.set_words(buffer, [self.cpu_time(id) / CLOCK_TICK, 0, 0, 0]);
            return Ok(Outcome::Return(self.now() / CLOCK_TICK));
        } else if call.number == libc::SYS_getrusage {
            write_bytes(&memory, buffer, &[0; 144])?;
            memory.set_words(buffer, Format::Timeval.encode(self.cpu_time(id)));
            return Ok(SUCCESS);
        }
        // `struct sysinfo` has the uptime, three loads, six sizes and the number of processes.
        self.thread(id).tracee.execute(call)?;
        let [_, _, _, _, total] = read_words(&memory, buffer)?;
        memory.set_words(buffer, [self.now() / SECOND, 0, 0, 0, total, total / 2, 0, 0, 0, 0, 1]);
        Ok(SUCCESS)
    }

    pub(super) fn describe_cpus(&self, id: i32, call: Call) -> Handled {
        let memory = self.memory(id);
        if call.number == libc::SYS_sched_getaffinity {
            let [_thread, _size, set, ..] = call.arguments;
            write_bytes(&memory, set, &((1_u64 << CPUS) - 1).to_ne_bytes())?;
            return Ok(Outcome::Return(8));
        }
        let [cpu, node, ..] = call.arguments;
        for address in [cpu, node].into_iter().filter(|address| *address != 0) {
            write_bytes(&memory, address, &[0; 4])?;
        }
        Ok(SUCCESS)
    }

    /// Returns the simulated content of a file in `/proc` or `/sys`. `copy` is a path to read it.
    fn generated_content(&mut self, id: i32, path: &str, copy: &str) -> Option<String> {
        Some(match path {
            "/sys/devices/system/cpu/online" | "/sys/devices/system/cpu/possible" => {
                format!("0-{}\n", CPUS - 1)
            }
            "/proc/uptime" => {
                format!("{}.{:02} 0.00\n", self.now() / SECOND, self.now() % SECOND / CLOCK_TICK)
            }
            "/proc/loadavg" => "0.00 0.00 0.00 1/1 1\n".into(),
            "/proc/stat" => {
                let times = format!("1 0 1 {} 0 0 0 0 0 0", self.now() / CLOCK_TICK);
                let cpus = String::from_iter((0..CPUS).map(|cpu| format!("cpu{cpu} {times}\n")));
                format!(
                    "cpu  {times}\n{cpus}ctxt 0\nbtime {}\n",
                    self.readings.wall_offset / SECOND
                )
            }
            "/proc/sys/kernel/random/uuid" => {
                let entropy = &mut self.thread(id).entropy;
                let digit = |place| {
                    if place == 'x' {
                        format!("{:x}", entropy.below(16))
                    } else {
                        String::from(place)
                    }
                };
                "xxxxxxxx-xxxx-4xxx-8xxx-xxxxxxxxxxxx\n".chars().map(digit).collect()
            }
            _ => match path.strip_prefix("/proc/")?.rsplit_once('/')?.1 {
                "stat" => without_counters(&fs::read_to_string(copy).ok()?)?,
                "statm" => format!("100000 {RESIDENT_PAGES} 1000 100 0 10000 0\n"),
                "mountinfo" => with_own_mount_numbers(&fs::read_to_string(copy).ok()?)?,
                "schedstat" => "0 0 0\n".into(),
                _ => return None,
            },
        })
    }

    pub(super) fn read_generated(
        &mut self,
        id: i32,
        mut file: &File,
        address: u64,
        length: u64,
        offset: Option<u64>,
    ) -> Handled {
        let copy = format!("/proc/self/fd/{}", file.as_raw_fd());
        let path = fs::read_link(&copy).unwrap_or_default();
        let Some(content) = self.generated_content(id, &path.to_string_lossy(), &copy) else {
            return Ok(Outcome::Run);
        };
        let position = offset.map_or_else(|| file.stream_position(), Ok)?;
        let rest = content.as_bytes().get(to_size(position)..).unwrap_or_default();
        let count = from_size(rest.len()).min(length);
        write_bytes(&self.memory(id), address, &rest[..to_size(count)])?;
        if offset.is_none() {
            file.seek(SeekFrom::Start(position + count))?;
        }
        Ok(Outcome::Return(count.cast_signed()))
    }
}
