//! Attributes a panic to a user's processor, feed or invariant, so that it is not reported as a
//! seedlog bug.

use std::cell::Cell;

thread_local! {
    /// The source of the last attributed panic on this thread.
    static PANICKED: Cell<Option<String>> = const { Cell::new(None) };
}

/// A guard that stores a name when it is dropped during a panic.
struct OnPanic<W: Fn() -> String>(W);

impl<W: Fn() -> String> Drop for OnPanic<W> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            PANICKED.set(Some((self.0)()));
        }
    }
}

/// Runs `code`. If it panics, stores the result of `process` as the source of the panic.
#[inline]
pub fn attribute_panic<R>(process: impl Fn() -> String, code: impl FnOnce() -> R) -> R {
    let _on_panic = OnPanic(process);
    code()
}

/// Takes the source of the last attributed panic on this thread, if there is one.
#[must_use]
pub fn take_panic_source() -> Option<String> {
    PANICKED.take()
}
