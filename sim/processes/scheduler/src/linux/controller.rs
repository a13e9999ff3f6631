//! How the harness controls its scheduler.

use std::os::unix::net::UnixStream;
use std::path::Path;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::time::{Duration, Instant, SystemTime};

use seedlog_clock::{Scheduler, lock};
use seedlog_ptrace::time::{from_duration, to_duration};

use super::clock::OWN_PAGE;
use super::protocol;
use super::sys::{SharedPage, call_tracer, read_clock};
use crate::{Activity, Idle, Usage};

/// The timeouts of servers are late by at most this much while no client waits for them.
const IDLE_SERVER_INTERVAL: Duration = Duration::from_secs(5);
/// Otherwise it is the longest of these for which the latest client has waited, or the last.
const SERVER_INTERVALS: [Duration; 3] =
    [Duration::from_secs(1), Duration::from_millis(100), Duration::from_millis(10)];

static CONTROLLER: OnceLock<Controller> = OnceLock::new();

/// Returns the controller if this process is a harness.
pub fn controller() -> Option<&'static Controller> {
    CONTROLLER.get()
}

/// Returns the real time, also in a harness. A decision that uses it may not repeat.
pub fn real_system_time() -> SystemTime {
    SystemTime::UNIX_EPOCH + to_duration(read_clock(libc::CLOCK_REALTIME))
}

struct ServerRequest {
    sent: Instant,
    is_open: Weak<()>,
}

pub struct Controller {
    channel: UnixStream,
    shared: Arc<SharedPage>,
    copy_number: usize,
    fixed_path: Option<&'static Path>,
    /// Each clone is a hold.
    holds: Arc<()>,
    server_requests: Mutex<Vec<ServerRequest>>,
}

impl Controller {
    pub(super) fn install(
        channel: UnixStream,
        shared: Arc<SharedPage>,
        copy_number: usize,
        fixed_path: Option<&'static Path>,
    ) -> &'static Controller {
        let controller = CONTROLLER.get_or_init(|| Controller {
            channel,
            shared,
            copy_number,
            fixed_path,
            holds: Arc::default(),
            server_requests: Mutex::default(),
        });
        seedlog_clock::set_scheduler(controller);
        controller
    }

    /// Returns the connection to the parent process. While a thread waits for it, no other thread
    /// runs and no time passes.
    pub const fn channel(&self) -> &UnixStream {
        &self.channel
    }

    /// Returns where this run sees the directory of its settings, if it could be mounted.
    pub const fn fixed_path(&self) -> Option<&Path> {
        self.fixed_path
    }

    /// Returns whether the parent process has called [`Running::abort`](super::Running::abort).
    pub fn is_aborted(&self) -> bool {
        self.shared.get().is_aborted.load(Ordering::Relaxed)
    }

    fn server_interval(&self) -> Duration {
        let mut requests = lock(&self.server_requests);
        requests.retain(|request| request.is_open.strong_count() > 0);
        let Some(waited) = requests.last().map(|request| request.sent.elapsed()) else {
            return IDLE_SERVER_INTERVAL;
        };
        let [.., shortest] = SERVER_INTERVALS;
        SERVER_INTERVALS.into_iter().find(|interval| *interval <= waited).unwrap_or(shortest)
    }

    /// Lets the other threads run until all of them wait. That takes at most a millisecond of
    /// simulated time. Returns `None` if no time may be skipped now.
    pub fn idle(&self, activity: Activity) -> Option<Idle> {
        let activity = match activity {
            Activity::Working => 0,
            Activity::Resting => protocol::RESTING,
            Activity::Stalled => protocol::STALLED,
            Activity::Debugged => protocol::DEBUGGED,
        };
        let mut response = [[0; 8]; 2];
        loop {
            let interval = self.server_interval();
            let values = [from_duration(interval).cast_unsigned(), activity];
            let length = call_tracer(protocol::AWAIT_IDLE, values, response.as_flattened_mut());
            if length == 0 || Arc::strong_count(&self.holds) > 1 {
                return None;
            } else if self.server_interval() >= interval {
                break;
            }
        }
        let now = Instant::now();
        let [deadline, exact_deadline] = response
            .map(i64::from_ne_bytes)
            .map(|remaining| (remaining > 0).then(|| now + to_duration(remaining)));
        Some(Idle { deadline, exact_deadline })
    }

    /// Declares that the application has made progress, so none of its threads has been spinning.
    pub fn note_progress(&self) {
        call_tracer(protocol::PROGRESS, [0; 2], &mut []);
    }

    /// Returns the time that the driver has skipped. The rest has passed while threads worked.
    pub fn skipped(&self) -> Duration {
        to_duration(OWN_PAGE.skipped.load(Ordering::Relaxed))
    }

    /// Returns whether [`Usage::outside_servers`] has any.
    pub fn has_outside_server(&self) -> bool {
        OWN_PAGE.has_outside_server.load(Ordering::Relaxed) != 0
    }

    /// Returns whether [`Usage::unsupported`] is set.
    pub fn has_unsupported_use(&self) -> bool {
        OWN_PAGE.has_unsupported_use.load(Ordering::Relaxed) != 0
    }

    /// Returns the thread of the application that has last written to a socket. A turn has at most
    /// one send, and the harness runs next. So a proxy that was waiting gets the sender of its
    /// request.
    pub fn last_sender(&self) -> Option<i32> {
        let mut response = [0; 4];
        call_tracer(protocol::LAST_SENDER, [0; 2], &mut response);
        Some(i32::from_ne_bytes(response)).filter(|thread| *thread != 0)
    }

    pub fn usage(&self) -> Usage {
        let mut response = vec![0; protocol::MAX_RESPONSE];
        let length = call_tracer(protocol::USAGE, [0; 2], &mut response);
        serde_json::from_slice(&response[..length]).expect("the tracer sends the usage")
    }
}

impl Scheduler for Controller {
    fn prepare_server(&self) {
        call_tracer(protocol::PREPARE_SERVER, [0; 2], &mut []);
    }

    fn hold(&self) -> Arc<()> {
        self.holds.clone()
    }

    fn await_server(&self) -> Arc<()> {
        let guard = Arc::default();
        let request = ServerRequest { sent: Instant::now(), is_open: Arc::downgrade(&guard) };
        lock(&self.server_requests).push(request);
        guard
    }

    fn skip_to(&self, time: Instant) {
        let length = from_duration(time.saturating_duration_since(Instant::now()));
        if length > 0 {
            self.shared.get().skipped_to.store(OWN_PAGE.skip(length), Ordering::Relaxed);
        }
    }

    fn copy_number(&self) -> usize {
        self.copy_number
    }
}
