//! Keeps the reports of `sim test` in the manual equal to those of their recordings.
//!
//! A block that starts with ```` ```text recording="NAME" lines=1-4,9 ```` has those lines of the
//! report of `tests/samples/NAME.trials`. With `UPDATE_DOCS=1`, the test writes the blocks.

use std::fs;

use super::{pages, read, root};
use crate::released::sim_in;

const START: &str = "```text recording=\"";
const VERDICTS: [&str; 3] = ["held:", "violated:", "undecided:"];

/// Returns some lines of a report, counted from 1, with `..` in place of the others.
fn excerpt(report: &str, ranges: &str) -> String {
    let number = |text: &str| text.parse::<usize>().expect("write lines=1-4,9");
    let range = |text: &str| {
        let (first, last) = text.split_once('-').unwrap_or((text, text));
        number(first)..=number(last)
    };
    let ranges = Vec::from_iter(ranges.split(',').map(range));
    let mut shown = Vec::new();
    for (number, line) in (1..).zip(report.lines()) {
        if ranges.iter().any(|range| range.contains(&number)) {
            shown.push(line);
        } else if shown.last() != Some(&"..") {
            shown.push("..");
        }
    }
    shown.join("\n") + "\n"
}

fn with_current_reports(page: &str) -> String {
    let mut parts = page.split(START);
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (attributes, _) = part.split_once('\n').expect("the block has lines");
        let (_, rest) = part.split_once("\n```").expect("the block has an end");
        let (name, ranges) = attributes.split_once("\" lines=").expect("the block names its lines");
        let (_, report) = sim_in(root(), &format!("replay tests/samples/{name}.trials"));
        assert!(!report.is_empty(), "run `scripts/record-samples {name}`");
        text += &format!("{START}{attributes}\n{}```{rest}", excerpt(&report, ranges));
    }
    text
}

#[test]
#[expect(clippy::disallowed_methods, reason = "a variable asks for the update")]
fn each_report_of_sim_test_is_that_of_its_recording() {
    for page in pages() {
        let text = read(&page);
        for verdict in VERDICTS {
            assert!(!text.contains(&format!("```text\n{verdict}")), "{page}: name a recording");
        }
        let current = with_current_reports(&text);
        if current != text {
            let command = "UPDATE_DOCS=1 cargo test-crate seedlog guide::reports";
            assert!(std::env::var_os("UPDATE_DOCS").is_some(), "to update {page}, run `{command}`");
            fs::write(root().join(page), current).expect("the page is writable");
        }
    }
}

#[test]
fn an_excerpt_marks_each_gap_once() {
    assert_eq!(excerpt("a\nb\nc\nd\ne\nf\n", "1-2,5"), "a\nb\n..\ne\n..\n");
    assert_eq!(excerpt("a\nb\n", "1-9"), "a\nb\n");
}
