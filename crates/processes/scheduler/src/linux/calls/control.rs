//! The requests of the harness.

use std::io;

use seedlog_ptrace::call::{Call, failure};
use seedlog_ptrace::time::{MILLISECOND, to_duration};

use super::{Handled, Outcome, SUCCESS};
use crate::Activity;
use crate::platform::protocol::{self, Access, Attempt};
use crate::platform::state::{Question, Tracer};
use crate::platform::sys::{self, from_size};
use crate::platform::thread::Command;
use crate::policy::round_up;

impl Tracer {
    /// Writes the response to the request of a thread, and returns its length.
    pub fn respond(&self, id: i32, response: &[u8]) -> io::Result<i64> {
        let [.., address, capacity, _] = self.threads[&id].tracee.call().arguments;
        let length = from_size(response.len());
        if length > capacity {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        self.memory(id).write(address, response).map(|()| length.cast_signed())
    }

    pub(super) fn control(&mut self, id: i32, call: Call) -> Handled {
        let [request, first, second, ..] = call.arguments;
        match request {
            protocol::AWAIT_IDLE => {
                self.policy.set_server_interval(first.cast_signed());
                self.policy.activity = match second {
                    0 => Activity::Working,
                    protocol::STALLED => Activity::Stalled,
                    protocol::DEBUGGED => Activity::Debugged,
                    _ => Activity::Resting,
                };
                self.idle_limit = Some(match second {
                    protocol::DEBUGGED => self.now(),
                    _ => round_up(self.now() + 1, MILLISECOND),
                });
                Ok(self.suspend(id))
            }
            protocol::PREPARE_COMMAND => {
                let observer = (second != 0).then_some(second);
                self.thread(id).next_command = Command { is_server: first != 0, observer };
                Ok(SUCCESS)
            }
            protocol::NEXT_ATTEMPT => self.next_attempt(id, first != 0),
            protocol::USAGE => {
                let others: i64 = self.processes.keys().copied().map(sys::cpu_time).sum();
                self.usage.cpu_time =
                    to_duration(others + sys::read_clock(libc::CLOCK_PROCESS_CPUTIME_ID));
                self.usage.real_time = to_duration(sys::real_time() - self.real_start);
                let response = serde_json::to_vec(&self.usage).map_err(io::Error::other)?;
                self.respond(id, &response).map(Outcome::Return)
            }
            protocol::LAST_SENDER => {
                self.respond(id, &self.sockets.last_sender.to_ne_bytes()).map(Outcome::Return)
            }
            _ => Ok(Outcome::Run),
        }
    }

    /// Shows an attempt to an observer. `thread` is released when that has decided.
    pub(super) fn ask_observer(&mut self, observer: u64, access: Access, thread: Option<i32>) {
        self.observers
            .questions
            .push_back(Question { attempt: Attempt { observer, access }, thread });
        if let Some(server) = self.observers.server.take() {
            self.release(server, None);
        }
    }

    fn next_attempt(&mut self, id: i32, is_allowed: bool) -> Handled {
        if let Some(asking) = self.observers.asking.take() {
            self.threads.entry(asking).and_modify(|thread| thread.progress.is_allowed = is_allowed);
            self.release(asking, (!is_allowed).then(|| failure(libc::ECONNREFUSED)));
        }
        let Some(Question { attempt, thread }) = self.observers.questions.pop_front() else {
            self.observers.server = Some(id);
            return Ok(self.suspend(id));
        };
        self.observers.asking = thread;
        self.respond(id, &serde_json::to_vec(&attempt).map_err(io::Error::other)?)
            .map(Outcome::Return)
    }
}
