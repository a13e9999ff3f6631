//! Starts the three processes of a run, each a fork of the one before.
//!
//! The first creates the namespaces. The second is the tracer, and PID 1 in them. The third is the
//! harness. Each is killed when its parent ends, and the end of the tracer kills all that it
//! traces.

use std::fs;
use std::io::{self, BufRead as _, BufReader, PipeReader, PipeWriter, Read as _, Write as _};
use std::os::fd::{AsRawFd as _, RawFd};
use std::os::unix::net::{UnixDatagram, UnixStream};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, OnceLock};

use nix::sys::resource::{Resource, getrlimit, setrlimit};
use nix::unistd::{Pid, setpgid};
use seedlog_clock::lock;
use seedlog_ptrace::procfs::kernel_release;
use seedlog_ptrace::sys::{Request, kill, ptrace, wait};
use seedlog_ptrace::vdso::{Patch, Patched};

use super::arch::PATCH;
use super::controller::Controller;
use super::namespaces::Namespaces;
use super::state::Tracer;
use super::sys::{self, SharedPage};
use super::{clock, filter};
use crate::{Disturbance, Error, ForkBlocker, Settings};

const MAX_SKIPPED_IDS: u64 = 7;

/// Why namespaces have failed once. They are not tried again.
static NAMESPACE_FAILURE: OnceLock<String> = OnceLock::new();
/// The core of each run in progress.
static USED_CORES: Mutex<Vec<usize>> = Mutex::new(Vec::new());

struct Core(usize);

impl Core {
    fn least_used() -> Option<Core> {
        let mut used = lock(&USED_CORES);
        let runs = |core: &usize| used.iter().filter(|other| *other == core).count();
        let core = sys::allowed_cores().into_iter().min_by_key(runs)?;
        used.push(core);
        Some(Core(core))
    }
}

impl Drop for Core {
    fn drop(&mut self) {
        let mut used = lock(&USED_CORES);
        if let Some(index) = used.iter().position(|core| *core == self.0) {
            used.swap_remove(index);
        }
    }
}

/// A run in progress. Dropping it kills its processes, and so does the end of the thread that has
/// started it.
pub struct Running {
    /// It is `None` once the process is reaped.
    process: Option<i32>,
    channel: UnixStream,
    /// It has one result for the start, and one for the end.
    results: BufReader<PipeReader>,
    shared: Arc<SharedPage>,
    _core: Option<Core>,
}

fn reap(process: i32) {
    loop {
        match wait(process) {
            Ok(waited) if libc::WIFSTOPPED(waited.status) => {}
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Ok(_) | Err(_) => return,
        }
    }
}

impl Running {
    /// Returns the other end of [`Controller::channel`].
    pub const fn channel(&self) -> &UnixStream {
        &self.channel
    }

    /// Asks the harness to end.
    pub fn abort(&self) {
        self.shared.get().is_aborted.store(true, Ordering::Relaxed);
    }

    fn next_result(&mut self) -> Result<(), Error> {
        let mut line = String::new();
        self.results.read_line(&mut line)?;
        serde_json::from_str(&line).unwrap_or_else(|_| Err(Error::Ended("no result".into())))
    }

    /// Waits until the harness and all its descendants are gone.
    pub fn wait(mut self) -> Result<(), Error> {
        let result = self.next_result();
        self.process.take().into_iter().for_each(reap);
        result
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        if let Some(process) = self.process {
            kill(process, libc::SIGKILL);
            reap(process);
        }
    }
}

/// Runs a function in a fork of this process, under a new scheduler. The fork has none of this
/// process's open files, apart from the standard streams.
pub fn start(settings: &Settings, work: &dyn Fn(&'static Controller)) -> Result<Running, Error> {
    let exclusion = ForkBlocker::exclude_all();
    let patch = PATCH.as_ref().ok_or(Error::Vdso)?;
    if !sys::can_trap_counter() {
        return Err(Error::Counter { kernel: kernel_release() });
    }
    let (channel, other_end) = UnixStream::pair()?;
    let (reader, results) = io::pipe()?;
    let shared = Arc::new(SharedPage::new()?);
    let core = Core::least_used();
    let launch = Launch { settings, work, patch, results: &results, shared: shared.clone() };
    let process = sys::fork(|| {
        core.iter().for_each(|core| sys::pin_to(core.0));
        if let Err(error) = launch.run_first(other_end) {
            launch.report(&Err(error));
        }
    })?;
    drop(exclusion);
    drop(results);
    let results = BufReader::new(reader);
    let mut running = Running { process: Some(process), channel, results, shared, _core: core };
    match running.next_result() {
        Err(Error::Namespaces(reason)) => {
            drop(running);
            NAMESPACE_FAILURE.get_or_init(|| reason);
            start(settings, work)
        }
        result => result.map(|()| running),
    }
}

/// Gives up the inherited files, so that their peers notice when the parent closes them.
fn release_descriptors(kept: &[RawFd]) -> io::Result<()> {
    // Every tokio runtime polls one of them for signals, which `/dev/null` would not allow.
    let unconnected = UnixDatagram::unbound()?;
    unconnected.set_nonblocking(true)?;
    let entries = fs::read_dir("/proc/self/fd")?.flatten();
    let numbers = entries.filter_map(|entry| entry.file_name().to_str()?.parse::<RawFd>().ok());
    for number in Vec::from_iter(numbers) {
        if number > libc::STDERR_FILENO && !kept.contains(&number) {
            sys::redirect(number, &unconnected);
        }
    }
    Ok(())
}

/// Makes a fork of this process read the time from its own clock page. A process cannot do that
/// itself, because current kernels let only a tracer write its read-only pages.
fn simulate_time_of(child: i32, patch: &Patch, vdso: &Patched) -> io::Result<()> {
    ptrace(Request::Seize, child, 0)?;
    ptrace(Request::Interrupt, child, 0)?;
    while wait(child).is_err_and(|error| error.kind() == io::ErrorKind::Interrupted) {}
    vdso.set_data(child, clock::own_page_address())?;
    patch.apply(child, vdso)?;
    ptrace(Request::Detach, child, 0)
}

struct Launch<'a> {
    settings: &'a Settings,
    work: &'a dyn Fn(&'static Controller),
    patch: &'a Patch,
    results: &'a PipeWriter,
    shared: Arc<SharedPage>,
}

impl Launch<'_> {
    fn report(&self, result: &Result<(), Error>) {
        let line = serde_json::to_string(result).expect("it has only text") + "\n";
        let mut results = self.results;
        let _ = results.write_all(line.as_bytes());
    }

    fn run_first(&self, channel: UnixStream) -> Result<(), Error> {
        // Ctrl-C must reach only the parent, which then aborts the run.
        let _ = setpgid(Pid::this(), Pid::this());
        sys::reset_signals();
        release_descriptors(&[channel.as_raw_fd(), self.results.as_raw_fd()])?;
        let namespaces = NAMESPACE_FAILURE.get().is_none().then(|| {
            Namespaces::enter(self.settings).map_err(|error| Error::Namespaces(error.to_string()))
        });
        let namespaces = namespaces.transpose()?;
        let vdso = self.patch.locate(std::process::id().cast_signed())?;
        let (mut is_patched, mut patched) = io::pipe()?;
        let tracer = sys::fork(|| {
            is_patched.read_exact(&mut [0]).expect("the first process writes a byte");
            self.report(&self.run_tracer(channel, namespaces));
        })?;
        // The harness inherits the change.
        simulate_time_of(tracer, self.patch, &vdso)
            .map_err(|error| Error::Tracing(error.to_string()))?;
        patched.write_all(&[0])?;
        reap(tracer);
        Ok(())
    }

    fn run_tracer(&self, channel: UnixStream, namespaces: Option<Namespaces>) -> Result<(), Error> {
        if namespaces.is_some() {
            Namespaces::mount_proc().map_err(|error| Error::Namespaces(error.to_string()))?;
        }
        let has_random_addresses = sys::disable_address_randomization().is_err();
        if let Ok((_, hard)) = getrlimit(Resource::RLIMIT_CORE) {
            let _ = setrlimit(Resource::RLIMIT_CORE, 0, hard);
        }
        // A switch between threads with different settings would have to reprogram the processor.
        sys::trap_counter();
        let channel_number = channel.as_raw_fd();
        let (mut is_traced, mut traced) = io::pipe()?;
        let harness = sys::fork(|| {
            is_traced.read_exact(&mut [0]).expect("the tracer writes a byte");
            if let Err(error) = sys::install_filter(&filter::build(self.settings)) {
                return self.report(&Err(Error::Tracing(error.to_string())));
            }
            // Under Yama, the harness may read only the memory of its descendants.
            if namespaces.is_none() {
                sys::adopt_orphans();
            }
            // The first stop gives this process its time.
            std::thread::yield_now();
            // A process ID that is the same with every seed would look like a constant.
            for _ in 0..self.settings.seed % MAX_SKIPPED_IDS {
                let _ = std::thread::spawn(|| {}).join();
            }
            let fixed_path = namespaces.as_ref().and_then(|namespaces| namespaces.fixed_path);
            let copy_number = self.settings.copy_number;
            (self.work)(Controller::install(channel, self.shared.clone(), copy_number, fixed_path));
        })?;
        let mut tracer =
            Tracer::new(self.settings, harness, channel_number, namespaces, self.shared.clone())?;
        if let Some(reason) = NAMESPACE_FAILURE.get().cloned() {
            tracer.note(Disturbance::NoNamespaces { reason });
        } else if has_random_addresses {
            tracer.note(Disturbance::RandomAddresses);
        }
        tracer.attach(|| traced.write_all(&[0]))?;
        // If the parent has ended before its end could kill this process, nothing reads the pipe.
        if sys::is_ready(self.results, 0, 0) {
            return Ok(());
        }
        self.report(&Ok(()));
        tracer.run()
    }
}
