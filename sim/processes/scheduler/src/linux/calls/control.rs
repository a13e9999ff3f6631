//! The requests of the harness.

use std::io;

use seedlog_ptrace::call::Call;
use seedlog_ptrace::time::{MILLISECOND, to_duration};

use super::{Handled, Outcome, SUCCESS};
use crate::Activity;
use crate::platform::protocol;
use crate::platform::state::Tracer;
use crate::platform::sys::{self, from_size};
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
            protocol::PROGRESS => {
                self.policy.note_progress();
                Ok(SUCCESS)
            }
            protocol::PREPARE_SERVER => {
                self.thread(id).starts_server = true;
                Ok(SUCCESS)
            }
            protocol::USAGE => {
                let others: i64 = self.processes.keys().copied().map(sys::cpu_time).sum();
                self.usage.cpu_time =
                    to_duration(others + sys::read_clock(libc::CLOCK_PROCESS_CPUTIME_ID));
                self.usage.real_time = to_duration(sys::real_time() - self.real_start);
                self.usage.has_slowed_thread = self.policy.has_slowed_thread;
                let response = serde_json::to_vec(&self.usage).map_err(io::Error::other)?;
                self.respond(id, &response).map(Outcome::Return)
            }
            protocol::LAST_SENDER => {
                self.respond(id, &self.sockets.last_sender.to_ne_bytes()).map(Outcome::Return)
            }
            _ => Ok(Outcome::Run),
        }
    }
}
