//! The steps of a fault that crashes a store.

use std::time::Duration;

use super::Injection;
use crate::trial::machine::app::App;
use crate::trial::machine::io::Action;
use crate::trial::record::Miss;

impl Injection {
    fn crashable_store(&self, app: &App<'_>) -> Option<String> {
        self.planned.store.clone().filter(|store| app.history.database.crashable.contains(&**store))
    }

    /// Without a delay, a crash would lose an asynchronous commit only by chance.
    pub(super) fn delay_flush(&self, app: &mut App<'_>, is_delayed: bool) {
        if let Some(dependency) = self.crashable_store(app) {
            app.actions.push(Action::DelayFlush { dependency, is_delayed });
        }
    }

    /// A redelivery would repair what a crash loses, so the crash waits for the commits of offsets.
    pub(super) fn has_acknowledged(app: &App<'_>, waited: Duration) -> bool {
        let idle = app.clock.idle().min(waited);
        let timeout = app.limits.hold * 2 + app.limits.long;
        (idle >= app.limits.quiet && app.is_caught_up(!app.history.offsets.is_empty()))
            || idle >= timeout
            || waited >= timeout + app.limits.start
    }

    pub(super) fn crash_store(&mut self, app: &mut App<'_>) {
        match self.crashable_store(app) {
            Some(dependency) => app.actions.push(Action::CrashStore { dependency }),
            None => self.miss = Some(Miss::NoChange),
        }
        app.history.observed.events[self.event].at = app.now();
    }
}
