//! The simulated clock on Linux.
//!
//! A process reads the time through its `vdso`, which is patched to add the skipped time. A seccomp
//! `filter` stops it at each other `call` that depends on time. The `tracer` thread passes each
//! `stop` to the module for its kind: `wait`, `read`, `files`, `timers`, `timerfd` or `sockets`.
//! The `state` has the resulting deadlines, and `idle` tells from `procfs` whether all threads
//! wait. The deadlines of `servers` are less exact. `arch` has what depends on the architecture.

mod arch;
mod files;
mod filter;
mod idle;
mod read;
mod servers;
mod sockets;
mod state;
mod stop;
mod timerfd;
mod timers;
mod tracer;
mod vdso;
mod wait;

use std::io;
use std::process::{Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, OnceLock, mpsc};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use seedlog_ptrace::{call, procfs, sys, time, writes};

use self::procfs::StatFile;
use self::sys::Request;
use self::tracer::{Order, Shared};
use crate::{Child, FindSibling, Idle, Observer, Peer, Role, Unavailable, Unsupported};

/// Whether a process was traced successfully.
static IS_VERIFIED: AtomicBool = AtomicBool::new(false);

pub struct Simulation {
    shared: Arc<Shared>,
    /// A copy of the state's offset that can be read without the lock.
    offset: AtomicI64,
    /// Each clone is a hold.
    holds: Arc<()>,
    orders: mpsc::Sender<Order>,
    tracer: Option<JoinHandle<()>>,
}

/// Tracks a thread until it is dropped.
pub struct Tracked {
    shared: Arc<Shared>,
    thread: i32,
    /// A thread whose state cannot be read counts as busy.
    _hold: Option<Arc<()>>,
}

impl Drop for Tracked {
    fn drop(&mut self) {
        self.shared.lock().tracked.remove(&self.thread);
    }
}

fn wait_for_stop(process: i32) -> io::Result<()> {
    loop {
        match sys::wait(process) {
            Ok(waited) if libc::WIFSTOPPED(waited.status) => return Ok(()),
            Ok(_) => return Err(io::Error::from_raw_os_error(libc::ECHILD)),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
}

impl Simulation {
    /// Fails if a process could read the real time from the counter unnoticed.
    pub fn check_counter() -> Result<(), Unavailable> {
        if arch::can_trap_counter() {
            return Ok(());
        }
        Err(Unavailable::Counter { kernel: procfs::kernel_release() })
    }

    pub fn start() -> Result<Simulation, Unavailable> {
        vdso::PATCH.as_ref().ok_or(Unavailable::Vdso)?;
        let simulation = Simulation::start_tracer().map_err(Unavailable::Tracing)?;
        if !IS_VERIFIED.load(Ordering::Relaxed) {
            simulation.verify().map_err(Unavailable::Tracing)?;
            IS_VERIFIED.store(true, Ordering::Relaxed);
        }
        Ok(simulation)
    }

    fn start_tracer() -> io::Result<Simulation> {
        let shared = Arc::<Shared>::default();
        let (orders, received) = mpsc::channel();
        let (sender, prepared) = mpsc::channel();
        let tracer = thread::Builder::new().name("tracer".into()).spawn({
            let shared = shared.clone();
            move || {
                let _ = sender.send(tracer::prepare(&shared));
                tracer::run(&shared, &received);
            }
        })?;
        let simulation = Simulation {
            shared,
            offset: AtomicI64::new(0),
            holds: Arc::default(),
            orders,
            tracer: Some(tracer),
        };
        prepared.recv().map_err(io::Error::other)??;
        Ok(simulation)
    }

    fn verify(&self) -> io::Result<()> {
        let mut command = Command::new("/bin/sh");
        command.args(["-c", ":"]).env_clear().stderr(Stdio::null());
        let status = self.spawn(&mut command, Role::Application, None, &|| None)?.wait()?;
        if self.unsupported().is_some() {
            return Err(io::Error::other("its memory or its state cannot be accessed in /proc"));
        } else if !status.success() {
            return Err(io::Error::other(format!("a traced /bin/sh ended with {status}")));
        }
        Ok(())
    }

    fn send(&self, order: Order) {
        let _ = self.orders.send(order);
        self.shared.lock().wake_by(0);
        if let Some(tracer) = &self.tracer {
            tracer.thread().unpark();
        }
    }

    pub fn keep_real_time(&self) {
        self.shared.lock().keeps_real_time = true;
    }

    pub fn spawn(
        &self,
        command: &mut Command,
        role: Role,
        observer: Option<Arc<dyn Observer>>,
        find_sibling: FindSibling<'_>,
    ) -> io::Result<Child> {
        if role == Role::Server {
            // The kernel's absolute timeouts are late by the time that was skipped.
            self.skip(time::to_duration(servers::MIN_IDLE_WAIT).saturating_sub(self.skipped()));
        }
        let prepare_counter =
            if role == Role::Application { arch::trap_counter_before_exec } else { || Ok(()) };
        sys::trace_from_start(command, filter::of(role), prepare_counter);
        let mut child = Child::start(command, find_sibling)?;
        let status =
            self.pass_to_tracer(child.id().cast_signed(), role, observer).inspect_err(|error| {
                if error.raw_os_error() != Some(libc::ECHILD) {
                    let _ = child.kill().and_then(|()| child.wait());
                }
            })?;
        child.status = Some(status);
        Ok(child)
    }

    /// The calling thread traces a new process at first, and leaves it stopped before its first
    /// instruction.
    fn pass_to_tracer(
        &self,
        process: i32,
        role: Role,
        observer: Option<Arc<dyn Observer>>,
    ) -> io::Result<Arc<OnceLock<ExitStatus>>> {
        wait_for_stop(process)?;
        sys::ptrace(Request::Detach, process, libc::SIGSTOP)?;
        wait_for_stop(process)?;
        let (response, attached) = mpsc::channel();
        self.send(Order::Attach { process, role, observer, response });
        attached.recv().map_err(io::Error::other)?
    }

    pub fn skipped(&self) -> Duration {
        time::to_duration(self.offset.load(Ordering::SeqCst))
    }

    pub fn track_current_thread(&self) -> Tracked {
        let thread = sys::current_thread();
        let stat = StatFile::open(thread);
        let hold = stat.is_err().then(|| self.hold());
        self.shared.lock().tracked.extend(stat.map(|stat| (thread, stat)));
        Tracked { shared: self.shared.clone(), thread, _hold: hold }
    }

    pub fn hold(&self) -> Arc<()> {
        self.holds.clone()
    }

    pub fn await_server(&self) -> Arc<()> {
        // While a thread waits for the lock, it looks asleep.
        let _hold = self.hold();
        let mut state = self.shared.lock();
        let now = state.now();
        state.servers.add_request(now)
    }

    pub fn add_server(&self, port: u16) {
        self.shared.lock().sockets.ports.insert(port);
    }

    pub fn outside_servers(&self) -> Vec<(Peer, Duration)> {
        self.shared.lock().sockets.outside.clone().into_iter().collect()
    }

    pub fn has_other_peers(&self) -> bool {
        self.shared.lock().sockets.have_other_peers
    }

    pub fn unsupported(&self) -> Option<Unsupported> {
        self.shared.lock().unsupported.clone()
    }

    pub fn cpu_time(&self) -> Duration {
        time::to_duration(self.shared.lock().cpu_time() + time::read(libc::CLOCK_THREAD_CPUTIME_ID))
    }

    fn is_held(&self) -> bool {
        Arc::strong_count(&self.holds) > 1 || self.shared.is_tracer_busy.load(Ordering::SeqCst)
    }

    pub fn idle(&self) -> Option<Idle> {
        if self.is_held() {
            return None;
        }
        let mut state = self.shared.lock();
        state.idle().filter(|_| !self.is_held())
    }

    pub fn skip(&self, duration: Duration) {
        let mut state = self.shared.lock();
        let skipped = time::from_duration(duration).min(time::NEVER / 4 - state.offset);
        if skipped > 0 {
            self.offset.fetch_add(skipped, Ordering::SeqCst);
            state.skip(skipped);
        }
    }
}

impl Drop for Simulation {
    fn drop(&mut self) {
        self.send(Order::Finish);
        if let Some(tracer) = self.tracer.take() {
            let _ = tracer.join();
        }
    }
}
