//! The thread that traces the processes of one clock. If it ends, the kernel kills them.

use std::io;
use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, Sender, TryRecvError};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};

use super::procfs::StatFile;
use super::state::{INACCESSIBLE, State};
use super::sys::{self, Alarm, Request};
use crate::{Observer, Role, lock};

const OPTIONS: i32 = libc::PTRACE_O_TRACECLONE
    | libc::PTRACE_O_TRACEFORK
    | libc::PTRACE_O_TRACEVFORK
    | libc::PTRACE_O_TRACEEXEC
    | libc::PTRACE_O_TRACESECCOMP
    | libc::PTRACE_O_TRACESYSGOOD
    | libc::PTRACE_O_EXITKILL;

#[derive(Default)]
pub struct Shared {
    state: Mutex<State>,
    /// Whether the tracer has work. While it waits for the lock, it looks asleep.
    pub is_tracer_busy: AtomicBool,
}

impl Shared {
    pub fn lock(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }
}

pub enum Order {
    /// Traces a stopped process, and lets it run.
    Attach {
        process: i32,
        role: Role,
        observer: Option<Arc<dyn Observer>>,
        response: Sender<io::Result<Arc<OnceLock<ExitStatus>>>>,
    },
    Finish,
}

/// Makes the calling thread the tracer.
pub fn prepare(shared: &Shared) -> io::Result<()> {
    let id = sys::current_thread();
    let mut state = shared.lock();
    state.alarm = Some(Alarm::new()?);
    state.tracked.insert(id, StatFile::open(id)?);
    state.expire();
    Ok(())
}

pub fn run(shared: &Shared, orders: &Receiver<Order>) {
    let _cleanup = Cleanup(shared);
    loop {
        shared.is_tracer_busy.store(false, Ordering::SeqCst);
        let waited = sys::wait(-1);
        if waited.as_ref().is_err_and(|error| error.kind() != io::ErrorKind::Interrupted) {
            // There is no process.
            std::thread::park();
        }
        shared.is_tracer_busy.store(true, Ordering::SeqCst);
        let mut state = shared.lock();
        if let Ok(waited) = waited {
            state.handle(waited);
        }
        loop {
            match orders.try_recv() {
                Ok(Order::Attach { process, role, observer, response }) => {
                    state.observers.extend(observer.map(|observer| (process, observer)));
                    let _ = response.send(attach(&mut state, process, role));
                }
                Ok(Order::Finish) | Err(TryRecvError::Disconnected) => return,
                Err(TryRecvError::Empty) => break,
            }
        }
        state.expire();
    }
}

fn attach(state: &mut State, process: i32, role: Role) -> io::Result<Arc<OnceLock<ExitStatus>>> {
    sys::ptrace(Request::Seize, process, OPTIONS)?;
    if role == Role::Server {
        state.servers.processes.insert(process);
    }
    if state.add_thread(process).is_err() {
        state.reject(process, INACCESSIBLE);
    }
    state.threads.entry(process).and_modify(|thread| thread.is_new_command = true);
    sys::kill(process, libc::SIGCONT);
    Ok(state.statuses.entry(process).or_default().clone())
}

/// Kills and reaps the commands when the tracer ends, also by a panic.
struct Cleanup<'a>(&'a Shared);

impl Drop for Cleanup<'_> {
    fn drop(&mut self) {
        let mut state = self.0.lock();
        state.alarm = None;
        for process in state.statuses.keys() {
            sys::kill(*process, libc::SIGKILL);
        }
        while !state.statuses.is_empty() {
            match sys::wait(-1) {
                Ok(waited) if !libc::WIFSTOPPED(waited.status) => state.handle(waited),
                Err(error) if error.kind() != io::ErrorKind::Interrupted => break,
                _ => {}
            }
        }
        for slot in state.statuses.values() {
            let _ = slot.set(ExitStatus::from_raw(libc::SIGKILL));
        }
    }
}
