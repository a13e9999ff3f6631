//! Adds the application's log lines to a timeline, and says where in its code they come from.

use super::Row;
use crate::code::{Logged, Place, TrialLog};
use crate::diagnosis::{Fact, insert_logged};
use crate::search::Finding;

pub struct CodeReport {
    pub timeline: Vec<Fact>,
    /// The place of a logged error, or else that of a blocked thread.
    pub place: Option<Place>,
    pub rows: Vec<Row>,
}

impl CodeReport {
    pub fn new(Finding { diagnosis, trial, threads, .. }: &Finding) -> CodeReport {
        let logged = diagnosis.input.map(|input| TrialLog::new(trial).about(input));
        let Logged { lines, place } = logged.unwrap_or_default();
        let mut timeline = diagnosis.timeline.clone();
        lines.iter().for_each(|note| insert_logged(&mut timeline, note));
        let mut rows = Vec::new();
        if let Some(place) = &place {
            rows.push(("place", format!("{place}, from the logged error")));
        } else if let Some(place) = &threads.blocked {
            rows.push(("place", format!("{place}, where a thread is blocked")));
        }
        let place = place.or_else(|| threads.blocked.clone());
        if threads.places.iter().any(|other| Some(other) != place.as_ref()) {
            let places = Vec::from_iter(threads.places.iter().map(Place::to_string)).join(", ");
            rows.push(("threads", format!("at {places} during the hang; the log has the dump")));
        }
        CodeReport { timeline, place, rows }
    }
}
