//! Builds the failure timeline of a run from its cluster timeline and its application timeline.

use std::sync::Arc;

use seedlog_invariants::Checkers;

use super::timeline::Query;
use super::{AppTimeline, Finding, Line, Run, Timeline};

impl Run {
    /// Starts recording timelines. Does nothing if recording has already started.
    pub fn narrate(&mut self) {
        let groups = self.scenario.apps.iter().map(|app| Arc::clone(&app.group)).collect();
        self.watch.app_timeline.get_or_insert_with(|| AppTimeline::new(groups));
        self.watch.timeline.get_or_insert_with(|| Timeline::new(self.cluster.clone()));
    }

    /// Returns at most `max` lines that led to a finding. Without a finding, returns the faults
    /// and their effects. The faults whose indexes are in `needed` have the highest priority.
    #[must_use]
    pub fn failure_timeline(
        &self,
        finding: Option<&Finding>,
        needed: &[usize],
        max: usize,
    ) -> Vec<Line> {
        let (Some(timeline), Some(app_timeline)) = (&self.watch.timeline, &self.watch.app_timeline)
        else {
            return Vec::new();
        };
        let subject = self.watch.checkers.as_ref().and_then(Checkers::subject);
        let key = subject.and_then(|record| record.key.as_ref());
        let has_apps = !self.scenario.apps.is_empty();
        let of_apps = finding.filter(|finding| has_apps && finding.is_of_applications());
        let of_apps = of_apps.map(|finding| app_timeline.select(finding, key)).unwrap_or_default();
        let query = Query { of_apps: &of_apps, needed, ..Query::of(finding) };
        timeline.select(&query, max, &|text| self.watch.names.apply(text))
    }
}
