//! Remembers the result of each run, so that findings and applications can share it.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use crate::command::execute;
use crate::run::{Report, Run};
use crate::scenario::Scenario;

/// The runs of one scenario by overrides and seed, each with the id of its group.
type Runs = BTreeMap<(Vec<String>, u64), (String, Report)>;

/// The runs of each scenario, by its text without the id of its group.
#[derive(Default)]
pub struct Cache(Mutex<BTreeMap<String, Runs>>);

impl Cache {
    /// Returns the result of a run. `scenario` is `text`, parsed with any overrides.
    pub(super) fn run(&self, text: &str, scenario: &Arc<Scenario>, seed: u64) -> Report {
        let group = scenario.group.as_ref().map_or("", |group| &group.id);
        let text = text.replace(&format!("\nid = \"{group}\"\n"), "\n");
        let text = text.replace(&format!("group_coordinator({group})"), "");
        let key = (scenario.overrides.clone(), seed);
        let all = || self.0.lock().expect("the lock is not poisoned");
        let known = all().get(&text).and_then(|runs| runs.get(&key)).cloned();
        if let Some(report) = known.and_then(|(old, report)| renamed(report, &old, group)) {
            return report;
        }
        let report = execute::finish(Run::new(scenario, seed, true).quick());
        all().entry(text).or_default().insert(key, (group.into(), report.clone()));
        report
    }
}

/// Returns a report for another group, unless more than its delivery report would be shown.
fn renamed(mut report: Report, old: &str, new: &str) -> Option<Report> {
    for statement in &mut report.account {
        statement.rename_group(old, new);
    }
    (old == new || super::results::incomplete_reason(&report).is_none()).then_some(report)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_with_the_same_settings_share_a_run() {
        let run = |cache: &Cache, id: &str| {
            let text = format!(
                "phases.safety = \"5s\"\nworkload.every = \"50ms\"\n\
                 transactions.aborts = \"1/2\"\n[group]\nid = \"{id}\"\n"
            );
            cache.run(&text, &Arc::new(Scenario::parse("s.toml", &text, &[]).unwrap()), 1).account
        };
        let cache = Cache::default();
        let (first, second) = (run(&cache, "a"), run(&cache, "b"));
        assert!(second[0].what.starts_with("group b ") && second[0].count == first[0].count);
        assert_eq!(cache.0.into_inner().unwrap().len(), 1);
    }
}
