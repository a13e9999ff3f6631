//! Waits for a PostgreSQL server that has its own clock.

use std::sync::Arc;

use seedlog_postgres::Scope;

use crate::socket::{Socket, Waiter};

/// The time between two checks of whether a statement waits for a lock.
const CHECK_INTERVAL_MS: u16 = 50;

pub struct OutsideSession {
    pub scope: Arc<Scope>,
    pub process_id: u32,
}

impl Waiter for OutsideSession {
    fn await_input(&self, socket: &Socket) {
        self.scope.await_response(self.process_id, || socket.readable_within(CHECK_INTERVAL_MS));
    }

    fn note_input(&self) {
        self.scope.note_activity(self.process_id);
    }
}

impl Drop for OutsideSession {
    fn drop(&mut self) {
        self.scope.note_activity(self.process_id);
    }
}
