//! Holds a clock for the sessions that wait for a server which has its own clock.
//!
//! A session that waits for a lock of another session of the trial gets no response until the
//! application acts, so it does not hold the clock. Sessions are named by their process IDs.

use std::collections::{BTreeMap, BTreeSet};

use seedlog_clock::{Clock, Hold};

use crate::client::{Client, Error};

struct Wait {
    hold: Option<Hold>,
    /// The sessions that have blocked it at the last check, if none of them has been active since.
    blockers: BTreeSet<u32>,
}

impl Wait {
    fn new(clock: &Clock) -> Wait {
        Wait { hold: Some(clock.hold()), blockers: BTreeSet::new() }
    }
}

#[derive(Default)]
pub struct Waits(BTreeMap<u32, Wait>);

impl Waits {
    pub fn begin(&mut self, session: u32, clock: &Clock) {
        self.0.insert(session, Wait::new(clock));
    }

    pub fn end(&mut self, session: u32) {
        self.0.remove(&session);
    }

    pub fn holds_clock(&self, session: u32) -> bool {
        self.0.get(&session).is_some_and(|wait| wait.hold.is_some())
    }

    /// Releases the clock if two checks in a row have found the same blockers. A session that is
    /// among its own blockers is in a deadlock, which the server ends.
    pub fn set_blockers(&mut self, session: u32, blockers: BTreeSet<u32>) {
        let Some(wait) = self.0.get_mut(&session) else { return };
        if !blockers.is_empty() && !blockers.contains(&session) && blockers == wait.blockers {
            wait.hold = None;
        }
        wait.blockers = blockers;
    }

    /// Holds the clock again for a session, and for those that it has blocked.
    pub fn note_activity(&mut self, session: u32, clock: &Clock) {
        for (waiter, wait) in &mut self.0 {
            if *waiter == session || wait.blockers.contains(&session) {
                *wait = Wait::new(clock);
            }
        }
    }
}

/// Returns the sessions for whose locks a session waits, directly or indirectly.
pub fn read_blockers(client: &mut Client, session: u32) -> Result<BTreeSet<u32>, Error> {
    let rows = client.query(&format!(
        "WITH RECURSIVE blockers(pid) AS (
            SELECT unnest(pg_blocking_pids({session}))
            UNION SELECT unnest(pg_blocking_pids(pid)) FROM blockers)
        SELECT pid FROM blockers"
    ))?;
    rows.iter().map(|row| row.text(0).parse().map_err(|_| Error::Malformed)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn holds_after_check(waits: &mut Waits, blockers: &[u32]) -> bool {
        waits.set_blockers(1, blockers.iter().copied().collect());
        waits.holds_clock(1)
    }

    #[test]
    fn only_a_wait_for_inactive_sessions_releases_the_clock() {
        let clock = Clock::real();
        let mut waits = Waits::default();
        waits.begin(1, &clock);
        for blockers in [&[][..], &[], &[1, 2], &[1, 2], &[2]] {
            assert!(holds_after_check(&mut waits, blockers));
        }
        waits.note_activity(3, &clock);
        assert!(!holds_after_check(&mut waits, &[2]));
        waits.note_activity(2, &clock);
        assert!(holds_after_check(&mut waits, &[2]));
    }
}
