//! The story of a run: what its chronicle and its applications have to say of a finding.

use std::sync::Arc;

use seedlog_sim_check::Checkers;

use super::chronicle::Question;
use super::{Chronicle, Finding, Line, Run, Story};

impl Run {
    /// Begins to keep what stories are made of, unless it does so already.
    pub fn narrate(&mut self) {
        let groups = self.scenario.apps.iter().map(|app| Arc::clone(&app.group)).collect();
        self.watch.story.get_or_insert_with(|| Story::new(groups));
        self.watch.chronicle.get_or_insert_with(|| Chronicle::new(self.cluster.clone()));
    }

    /// What led to a finding, in `most` lines at most; without one, what befell the cluster. The
    /// faults of the numbers in `needed` are told before anything else.
    #[must_use]
    pub fn story(&self, finding: Option<&Finding>, needed: &[usize], most: usize) -> Vec<Line> {
        let (Some(chronicle), Some(story)) = (&self.watch.chronicle, &self.watch.story) else {
            return Vec::new();
        };
        let subject = self.watch.checkers.as_ref().and_then(Checkers::subject);
        let key = subject.and_then(|record| record.key.as_ref());
        let has_apps = !self.scenario.apps.is_empty();
        let of_apps = finding.filter(|finding| has_apps && finding.is_of_applications());
        let of_apps = of_apps.map(|finding| story.about(finding, key)).unwrap_or_default();
        let question = Question { of_apps: &of_apps, needed, ..Question::of(finding) };
        chronicle.story(&question, most, &|text| self.watch.names.apply(text))
    }
}
