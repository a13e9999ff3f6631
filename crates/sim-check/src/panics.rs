//! Whose code panicked: what panics in a user's processor, feed or invariant is reported by its
//! name, and not taken for ours.

use std::cell::Cell;

thread_local! {
    /// Who panicked last on this thread.
    static PANICKED: Cell<Option<String>> = const { Cell::new(None) };
}

/// Remembers a name if a panic passes.
struct OnPanic<W: Fn() -> String>(W);

impl<W: Fn() -> String> Drop for OnPanic<W> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            PANICKED.set(Some((self.0)()));
        }
    }
}

/// Runs code of somebody; `who` names them if it panics.
#[inline]
pub fn blaming<R>(who: impl Fn() -> String, code: impl FnOnce() -> R) -> R {
    let _on_panic = OnPanic(who);
    code()
}

/// Whose code it was that panicked on this thread, if it was named.
#[must_use]
pub fn who_panicked() -> Option<String> {
    PANICKED.take()
}
