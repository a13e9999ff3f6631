//! What the tracer knows about a thread.

use std::fs::File;

use seedlog_ptrace::time::Nanos;

use super::tracee::Tracee;
use crate::policy::Class;
use crate::random::{Stream, derive};

const THREADS: u64 = 1;
const PROCESSES: u64 = 2;
const ENTROPY: u64 = 3;

/// A copy of a descriptor, and the events of `poll` that a thread waits for.
pub struct Watch {
    pub file: File,
    pub events: i16,
}

pub struct NewDescriptor {
    pub file: File,
    /// Those of `dup3`.
    pub flags: i32,
}

/// The state of one system call. It is handled again whenever its thread is woken.
#[derive(Default)]
pub struct Progress {
    /// When it was first handled.
    pub started: Option<Nanos>,
    /// When its wait for a futex times out.
    pub futex_deadline: Option<Nanos>,
    /// The result that another thread has given it.
    pub result: Option<i64>,
    /// Whether it has waited for descriptors, and none has become ready.
    pub has_watched_in_vain: bool,
    /// Whether one of them is known to be ready in this turn.
    pub is_ready: bool,
    /// The signal mask during the wait, if the call replaces it.
    pub mask: Option<u64>,
    pub awaited_signals: u64,
    pub awaits_child: bool,
    /// Whether the delay of a send or a lock has passed, and how many bytes are written.
    pub is_charged: bool,
    pub written: u64,
    /// The descriptor that the listener has given it as its result.
    pub new_descriptor: Option<NewDescriptor>,
    /// Whether the listener of a seccomp filter has yet to see it.
    pub needs_listener: bool,
    /// Whether it waits for the harness or for a child of `vfork`, which no signal interrupts.
    pub is_suspended: bool,
    /// Whether the thread has waited in a loop since this call.
    pub has_looped: bool,
}

pub struct Thread {
    pub tracee: Tracee,
    pub process: i32,
    pub class: Class,
    /// It is the same in every run, unlike the ID.
    pub key: u64,
    /// The keys of the threads and the processes that it starts.
    pub thread_keys: Stream,
    pub process_keys: Stream,
    pub entropy: Stream,
    pub progress: Progress,
    pub watches: Vec<Watch>,
    /// Whether a signal may have arrived since it last ran.
    pub may_have_signal: bool,
    /// A status of `waitpid` that is handled in its next turn.
    pub pending_status: Option<i32>,
    /// For a thread of the harness, whether the command that it starts next is a server.
    pub starts_server: bool,
}

impl Thread {
    pub fn new(tracee: Tracee, process: i32, class: Class, key: u64, entropy_seed: u64) -> Thread {
        Thread {
            tracee,
            process,
            class,
            key,
            thread_keys: Stream::new(derive(key, THREADS)),
            process_keys: Stream::new(derive(key, PROCESSES)),
            entropy: Stream::new(derive(entropy_seed, derive(key, ENTROPY))),
            progress: Progress::default(),
            watches: Vec::new(),
            may_have_signal: false,
            pending_status: None,
            starts_server: false,
        }
    }
}
