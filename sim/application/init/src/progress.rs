//! Shows progress during a search of the repository, which can take many seconds.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use seedlog_runner::{Console, FirstRunError};

const INTERVAL: Duration = Duration::from_millis(100);
/// After this many intervals, a line also tells a user without a terminal what takes so long.
const SLOW_INTERVALS: u32 = 20;

/// Runs some work on another thread. The work must end early after an interruption.
pub fn with_progress<T: Send>(
    console: &Console<'_>,
    activity: &str,
    work: impl FnOnce() -> T + Send,
) -> Result<T, FirstRunError> {
    let (sender, receiver) = mpsc::channel::<()>();
    let result = thread::scope(|scope| {
        let worker = scope.spawn(move || {
            let _closed_at_the_end = sender;
            work()
        });
        let mut intervals = 0;
        while receiver.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout) {
            intervals += 1;
            if intervals == SLOW_INTERVALS {
                (console.line)(activity);
            }
            (console.progress)(activity);
        }
        worker.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    });
    if (console.is_interrupted)() { Err(FirstRunError::Interrupted) } else { Ok(result) }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use super::*;
    use crate::tests::repository;

    #[test]
    fn a_search_shows_progress_and_ends_at_an_interruption() {
        static IS_INTERRUPTED: AtomicBool = AtomicBool::new(false);
        let (sender, shown) = mpsc::channel();
        let console = Console {
            progress: &|_| {
                IS_INTERRUPTED.store(true, Ordering::SeqCst);
                let _ = sender.send(());
            },
            line: &|_| {},
            detail: &|_| {},
            is_interrupted: || IS_INTERRUPTED.load(Ordering::SeqCst),
        };
        let mut repository = repository("== app.py\nimport redis");
        repository.is_interrupted = Some(console.is_interrupted);
        assert_eq!(repository.own_code().count(), 1);
        let result = with_progress(&console, "searching", move || {
            shown.recv_timeout(Duration::from_mins(1)).unwrap();
            assert_eq!(repository.own_code().count(), 0);
        });
        assert!(matches!(result, Err(FirstRunError::Interrupted)));
    }
}
