//! Waits for descriptors: `poll`, `select` and `epoll`.

use std::io;
use std::os::fd::RawFd;
use std::os::unix::fs::MetadataExt as _;

use seedlog_ptrace::call::Call;
use seedlog_ptrace::numbers;
use seedlog_ptrace::time::{Format, Nanos, SECOND};

use super::wait::Waiting;
use super::{Handled, Outcome, SUCCESS, invalid_argument, read_bytes, read_words, write_bytes};
use crate::platform::state::Tracer;
use crate::platform::sys::{self, to_size};
use crate::platform::thread::Watch;
use crate::policy::Precision;

const MAX_DESCRIPTORS: u64 = 1 << 20;
const POLLFD_SIZE: usize = 8;
/// The events for the three sets of `select`.
const SELECT_EVENTS: [i16; 3] = [libc::POLLIN, libc::POLLOUT, libc::POLLPRI];

struct Interest {
    number: RawFd,
    events: i16,
}

fn count_of(argument: i32) -> io::Result<usize> {
    u64::try_from(argument)
        .ok()
        .filter(|count| *count <= MAX_DESCRIPTORS)
        .map(to_size)
        .ok_or_else(invalid_argument)
}

/// The real time that the lookup of a name may take. It takes no simulated time.
const LOOKUP_TIMEOUT: Nanos = 2 * SECOND;

impl Tracer {
    fn is_lookup(&self, watch: &Watch) -> bool {
        let lookups = &self.sockets.lookups;
        !lookups.is_empty() && watch.file.metadata().is_ok_and(|file| lookups.contains(&file.ino()))
    }

    /// Waits for some files. Returns `None` if one is ready.
    pub(super) fn watch(
        &mut self,
        id: i32,
        watches: Vec<Watch>,
        deadline: Option<Nanos>,
    ) -> io::Result<Option<Waiting>> {
        let mut interests =
            Vec::from_iter(watches.iter().map(|it| sys::interest(&it.file, it.events)));
        let is_lookup = matches!(&watches[..], [only] if self.is_lookup(only));
        if sys::poll(&mut interests, if is_lookup { LOOKUP_TIMEOUT } else { 0 }) {
            return Ok(None);
        }
        let precision = if watches.is_empty() { Precision::Exact } else { Precision::MayBeLate };
        let waiting = self.wait_until(id, deadline, precision);
        if waiting == Waiting::Begun {
            for watch in &watches {
                match self.epoll.add(&watch.file, watch.events, id) {
                    // The events of a regular file never change.
                    Err(error) if error.raw_os_error() == Some(libc::EPERM) => {}
                    result => result.map_err(io::Error::other)?,
                }
            }
            let thread = self.thread(id);
            thread.watches = watches;
            thread.progress.has_watched_in_vain = true;
        }
        Ok(Some(waiting))
    }

    /// Returns a result only for a timeout. `mask` is the address of a signal mask, or 0.
    fn await_any(
        &mut self,
        id: i32,
        interests: &[Interest],
        deadline: Option<Nanos>,
        mask: u64,
    ) -> Handled {
        let progress = &self.threads[&id].progress;
        if deadline == progress.started || progress.is_ready {
            return Ok(Outcome::Run);
        } else if progress.has_watched_in_vain && self.has_passed(deadline) {
            return Ok(SUCCESS);
        }
        self.replace_signal_mask(id, mask)?;
        let mut watches = Vec::new();
        for Interest { number, events } in interests.iter().filter(|interest| interest.number >= 0)
        {
            match self.copy(id, *number) {
                Err(error) if error.raw_os_error() == Some(libc::EBADF) => return Ok(Outcome::Run),
                file => watches.push(Watch { file: file?, events: *events }),
            }
        }
        Ok(match self.watch(id, watches, deadline)? {
            None | Some(Waiting::Interrupted) => Outcome::Run,
            Some(Waiting::Begun) => Outcome::Wait,
            Some(Waiting::TimedOut) => SUCCESS,
        })
    }

    pub(super) fn poll(&mut self, id: i32, call: Call) -> Handled {
        let [list, _, timeout, mask, ..] = call.arguments;
        let [_, count, millis, ..] = call.ints();
        let has_millis = call.number == numbers::POLL;
        let deadline = if has_millis {
            self.deadline_in_millis(id, millis)
        } else {
            self.relative_deadline(id, timeout, Format::Timespec)?
        };
        let memory = self.memory(id);
        let mut bytes = read_bytes(&memory, list, count_of(count)? * POLLFD_SIZE)?;
        let mut interests = Vec::new();
        let mut has_old_events = false;
        for entry in bytes.as_chunks_mut::<POLLFD_SIZE>().0 {
            let [number @ .., low, high, _, _] = *entry;
            interests.push(Interest {
                number: i32::from_ne_bytes(number),
                events: i16::from_ne_bytes([low, high]),
            });
            has_old_events |= entry[POLLFD_SIZE - 2..] != [0, 0];
            entry[POLLFD_SIZE - 2..].fill(0);
        }
        let outcome =
            self.await_any(id, &interests, deadline, if has_millis { 0 } else { mask })?;
        if has_old_events && matches!(outcome, Outcome::Return(_)) {
            write_bytes(&memory, list, &bytes)?;
        }
        Ok(outcome)
    }

    pub(super) fn select(&mut self, id: i32, call: Call) -> Handled {
        let [_, sets @ .., timeout, mask_holder] = call.arguments;
        let [count, ..] = call.ints();
        let memory = self.memory(id);
        let is_plain = call.number == numbers::SELECT;
        let format = if is_plain { Format::Timeval } else { Format::Timespec };
        let deadline = self.relative_deadline(id, timeout, format)?;
        let [mask] =
            if is_plain || mask_holder == 0 { [0] } else { read_words(&memory, mask_holder)? };
        let size = count_of(count)?.div_ceil(8);
        let mut interests = Vec::new();
        for (set, events) in sets.into_iter().zip(SELECT_EVENTS).filter(|(set, _)| *set != 0) {
            let bytes = read_bytes(&memory, set, size)?;
            let bits = bytes.iter().flat_map(|byte| (0..8).map(move |bit| byte >> bit & 1 == 1));
            let members = (0..count).zip(bits).filter(|(_, is_member)| *is_member);
            interests.extend(members.map(|(number, _)| Interest { number, events }));
        }
        let mut outcome = self.await_any(id, &interests, deadline, mask.cast_unsigned())?;
        match outcome {
            Outcome::Wait => return Ok(outcome),
            // The kernel would subtract real time from the timeout.
            Outcome::Run if timeout != 0 => {
                outcome = Outcome::Return(self.thread(id).tracee.execute(call)?)
            }
            Outcome::Run => {}
            Outcome::Return(_) => {
                for set in sets.into_iter().filter(|set| *set != 0) {
                    write_bytes(&memory, set, &vec![0; size])?;
                }
            }
        }
        self.write_remaining(id, timeout, format, deadline);
        Ok(outcome)
    }

    pub(super) fn epoll_wait(&mut self, id: i32, call: Call) -> Handled {
        let [_, _, _, timeout, mask, _] = call.arguments;
        let [epoll, _events, _capacity, millis, ..] = call.ints();
        let deadline = if call.number == libc::SYS_epoll_pwait2 {
            self.relative_deadline(id, timeout, Format::Timespec)?
        } else {
            self.deadline_in_millis(id, millis)
        };
        let mask = if call.number == numbers::EPOLL_WAIT { 0 } else { mask };
        self.await_any(id, &[Interest { number: epoll, events: libc::POLLIN }], deadline, mask)
    }
}
