//! Runs attempts in parallel, with the same result as running them in order.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::app::Registry;

/// Returns the number of threads that can run in parallel.
#[expect(clippy::disallowed_methods, reason = "the thread count does not affect any run")]
#[must_use]
pub fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, std::num::NonZero::get)
}

/// Returns the results of `attempt` for `0..count`, up to and including the first one for which
/// `ends` is true. The result does not depend on the number of threads, which only work ahead.
pub fn until<T: Send>(
    threads: usize,
    count: usize,
    attempt: impl Fn(usize) -> T + Sync,
    ends: impl Fn(&T) -> bool + Sync,
) -> Vec<T> {
    let next = AtomicUsize::new(0);
    let end = AtomicUsize::new(count);
    let results = Mutex::new(BTreeMap::new());
    let work = || {
        loop {
            let index = next.fetch_add(1, Ordering::Relaxed);
            if index >= end.load(Ordering::Relaxed) {
                return;
            }
            let result = attempt(index);
            if ends(&result) {
                end.fetch_min(index + 1, Ordering::Relaxed);
            }
            results.lock().expect("the lock is not poisoned").insert(index, result);
        }
    };
    let registry = Registry::current();
    std::thread::scope(|scope| {
        for _ in 1..threads.min(count) {
            scope.spawn(|| registry.scope(work));
        }
        work();
    });
    let results = results.into_inner().expect("the lock is not poisoned");
    results.into_values().take(end.into_inner()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_after_the_end_are_dropped() {
        assert_eq!(until(4, 100, |index| index, |index| index % 4 == 3), [0, 1, 2, 3]);
    }
}
