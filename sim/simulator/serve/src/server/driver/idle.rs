//! What a cluster on a simulated clock does while all of its clients wait.

use seedlog::time::Instant;

use super::Driver;

impl Driver {
    /// Advances to the present. Returns whether a client or the caller may have new work.
    pub fn catch_up(&mut self) -> bool {
        self.now = self.time_of(self.clock.now());
        self.advance()
    }

    /// Does the same, and also handles what the clients have sent.
    pub fn deliver(&mut self) -> bool {
        let mut has_work = self.catch_up();
        let messages = Vec::from_iter(self.mailbox.1.try_iter());
        if !messages.is_empty() {
            messages.into_iter().for_each(|message| self.handle(message));
            self.advance();
            has_work = true;
        }
        self.poll_sockets() || has_work
    }

    /// Runs the cluster until `limit` or until it has an output, and skips the clock to that time.
    /// The outputs before `earliest` are passed on together.
    pub fn skip(&mut self, earliest: Instant, limit: Instant) {
        let mut time = limit;
        while let Some(next) = self.session.next_event().filter(|next| *next <= time) {
            self.session.advance(next, &mut |_| {});
            if self.session.has_outputs() || self.session.next_event() == Some(next) {
                time = next.max(earliest).min(time);
                break;
            }
        }
        self.clock.skip_to(self.origin.0 + time.since(self.origin.1));
        self.now = self.now.max(time);
        self.advance();
    }
}
