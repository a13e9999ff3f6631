use std::collections::BTreeSet;

use clap::{Command, FromArgMatches as _};
use seedlog_judge::diagnosis::Cause;

use super::*;

fn describe(line: &str) -> Result<String, DescribeError> {
    let command = DescribeArgs::augment_args(Command::new("describe").no_binary_name(true));
    let matches = command.get_matches_from(line.split_whitespace());
    text(&DescribeArgs::from_arg_matches(&matches).unwrap())
}

#[test]
fn every_name_of_skip_and_every_cause_of_a_container_can_be_looked_up() {
    let names = seedlog_runner::skippable_names();
    let mut causes = names.causes;
    causes.extend(Cause::OF_CONTAINERS.iter().chain([&Cause::Unknown]).map(|cause| cause.id()));
    for id in causes {
        assert!(describe(&format!("{id} --kind cause")).unwrap().contains("test saw"), "{id}");
    }
    for id in names.faults {
        assert!(describe(&format!("{id} --kind fault")).is_ok(), "{id}");
    }
}

#[test]
fn each_entry_has_a_sentence_and_is_listed_once() {
    let mut seen = BTreeSet::new();
    for section in sections() {
        for Entry { id, summary, .. } in &section.entries {
            assert!(seen.insert(format!("{:?} {} {id}", section.kind, section.title)), "{id}");
            assert!(summary.ends_with('.') && !summary.contains(". "), "{id}: {summary}");
        }
    }
}

#[test]
fn an_identifier_of_two_kinds_shows_both() {
    let text = describe("retention").unwrap();
    assert!(text.contains("retention (cause)\n") && text.contains("retention (fault)\n"), "{text}");
    let json: Value = describe("retention --kind fault --json").unwrap().parse().unwrap();
    assert_eq!(json.as_array().unwrap().len(), 1);
    assert_eq!(json[0]["group"], "operations");
}

#[test]
fn an_unknown_identifier_gets_a_suggestion() {
    let error = |line| describe(line).unwrap_err().to_string();
    assert_eq!(error("no-ouput"), "unknown identifier \"no-ouput\"; did you mean no-output?");
    assert!(error("outbox").ends_with("outbox-removed-before-ack or outbox-resend?"));
    assert_eq!(error("xyzzy"), "unknown identifier \"xyzzy\"; `sim describe` lists them all");
    assert_eq!(error("kill --kind cause"), "\"kill\" is of another kind; leave out --kind");
}

#[test]
fn a_common_cause_shows_code_that_is_not_wrapped() {
    let text = describe("lost-update").unwrap();
    assert!(text.contains("\nWrong (examples/points/buggy.py):\n\n    row = "), "{text}");
    assert!(text.lines().any(|line| line.len() > WIDTH), "{text}");
    // A cluster's cause and a rule of `sim check` have the same identifier.
    assert_eq!(describe("retries-exhausted").unwrap().matches("Wrong (").count(), 1);
    for cause in excerpts::BY_CAUSE.keys() {
        let json: Value = describe(&format!("{cause} --json")).unwrap().parse().unwrap();
        assert_eq!(json[0]["examples"][1]["version"], "corrected", "{cause}");
    }
}

#[test]
fn each_row_of_the_glossary_is_a_term() {
    let text = describe("held").unwrap();
    assert!(text.starts_with("held (term)\n\nThe verdict that no tested fault"), "{text}");
    assert!(describe("replay-file").unwrap().starts_with("replay file (term)\n"));
    assert!(describe("isr").unwrap().starts_with("ISR (term)\n"));
    let lines = include_str!("glossary.md").lines();
    let rows = lines.filter(|line| line.starts_with("| ") && !line.starts_with("| Term |"));
    assert_eq!(ids(&glossary::sections()).count(), rows.count());
}

#[test]
fn an_invariant_has_its_name_its_code_and_its_counter() {
    let names = ["acknowledged-durable", "R11", "AckedDurable"];
    for name in names.into_iter().chain(["check.R11", "check.acknowledged-durable"]) {
        let text = describe(name).unwrap();
        assert!(text.starts_with("acknowledged-durable (invariant of the simulator)\n"), "{text}");
    }
}

#[test]
fn a_link_becomes_a_path() {
    assert_eq!(
        plain("In [x], set [`[[a]]`](b.md#c) or [d](../e.md)."),
        "In [x], set `[[a]]` (docs/reference/b.md#c) or d (docs/e.md)."
    );
}
