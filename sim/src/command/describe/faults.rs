//! What each fault of `sim test` does.

use seedlog_judge::fault::{Action, Class};
use strum::VariantArray as _;

use super::entry::{Entry, Kind, Section};

/// Returns the groups of faults, and then the faults of each class.
pub fn sections() -> Vec<Section> {
    let mut groups = Vec::from_iter(Class::VARIANTS.iter().copied().map(class_entry));
    groups.push(Entry {
        id: "long-faults",
        summary: "The faults of any class that last for minutes.".into(),
        details: "See [Long faults](sim-test-clock.md#long-faults).".into(),
        advice: "To leave them out, pass `--skip long-faults`.".into(),
        ..Entry::default()
    });
    groups.push(Entry {
        id: "chains",
        summary: "Random sequences of overlapping faults from the chosen classes.".into(),
        details: "See [Chains](sim-test-faults.md#chains).".into(),
        advice: "To leave them out, pass `--skip chains`.".into(),
        ..Entry::default()
    });
    let mut all = vec![section("groups", groups)];
    for &class in Class::VARIANTS {
        let actions = Action::VARIANTS.iter().copied().filter(|action| action.class() == class);
        all.push(section(class.name(), actions.map(entry).collect()));
    }
    all
}

const fn section(title: &'static str, entries: Vec<Entry>) -> Section {
    Section { kind: Kind::Fault, title, introduction: "", entries }
}

fn class_entry(class: Class) -> Entry {
    let summary = match class {
        Class::Load => "Steady input, backlogs and unusual batches, without any failure.",
        Class::Deploys => "Orderly stops, starts and broker restarts.",
        Class::Races => "Handlers that interleave, and topics that lag.",
        Class::Crashes => "Killed and paused instances, and crashed brokers and databases.",
        Class::Errors => "Error responses, lost and delayed requests, and failovers.",
        Class::Outages => "Kafka or a dependency is unavailable for seconds or minutes.",
        Class::BadRecords => "Malformed, empty, null and very large records among good ones.",
        Class::Operations => "Added partitions, expired offsets, retention and unusual producers.",
    };
    Entry {
        id: class.name(),
        summary: summary.into(),
        advice: format!(
            "To test only this class, pass `--faults {0}`. To leave it out, pass `--skip {0}`.",
            class.name()
        ),
        ..Entry::default()
    }
}

fn entry(action: Action) -> Entry {
    let general =
        Action::VARIANTS.iter().filter(|other| **other != action && action.is_skipped_by(**other));
    let options = Vec::from_iter(general.map(|other| format!("`--skip {}`", other.name())));
    let mut advice = format!(
        "It belongs to the class `{}`. If it cannot happen to your application, pass `--skip {}`.",
        action.class().name(),
        action.name()
    );
    if !options.is_empty() {
        advice += &format!(" It is also left out by {}.", options.join(" or "));
    }
    Entry {
        id: action.name(),
        summary: action.summary().into(),
        details: action.details().into(),
        advice,
        ..Entry::default()
    }
}
