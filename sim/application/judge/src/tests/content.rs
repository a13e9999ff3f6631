//! Changed outputs, totals and windows.

use super::verdict::letters;
use crate::baseline::Baseline;
use crate::claim::Kind;
use crate::fixtures::Sent::Written;
use crate::fixtures::*;
use crate::history::{History, Update};
use crate::verdict::{Judgment, judge};

fn outputs(text: impl Fn(usize) -> String) -> History {
    let mut history = normal_run(|it, inputs| _ = it.handle(inputs));
    for (input, trace) in history.inputs_mut().iter_mut().enumerate() {
        trace.records[1].fields = Some(fields(&text(input)));
    }
    fixed(history)
}

fn totals(all: &[&str]) -> History {
    let mut history = normal_run(|it, inputs| _ = it.fetch(inputs.clone()).commit(inputs.end));
    let update =
        |text: &&str| Update { at: history.active, topic: INVOICES.into(), fields: fields(text) };
    *history.updates_mut() = all.iter().map(update).collect();
    fixed(history)
}

const fn fixed(mut history: History) -> History {
    history.observed.is_fixed = true;
    history
}

fn baseline(run: &History) -> Baseline {
    Baseline::new([run, run], COUNT, destinations()).unwrap()
}

fn judged(baseline: &Baseline, history: &History) -> Judgment {
    judge(baseline, history, 0, history.inputs().len())
}

#[test]
fn only_stable_fields_are_compared() {
    let run = |id, step| outputs(|input| format!("value.id={id} value.count={}", input * step));
    let mut baseline = Baseline::new([&run(1, 1), &run(2, 1)], COUNT, destinations()).unwrap();
    assert_eq!(baseline.content.uncompared(), ["id in invoices".into()].into());
    assert_eq!(judged(&baseline, &run(3, 1)).count(Kind::Changed), 0);
    assert_eq!(judged(&baseline, &run(3, 2)).count(Kind::Changed), 7);
    assert!(!judged(&baseline, &run(3, 2)).has_wrong_state());
    assert!(baseline.content.blind_spots().is_empty());
    baseline.content.ignored = vec!["count".into()];
    assert_eq!(judged(&baseline, &run(3, 2)).count(Kind::Changed), 0);
    assert!(baseline.content.blind_spots()[0].text.contains("no field"));
}

#[test]
fn the_last_value_of_each_key_is_compared_once_the_application_is_idle() {
    let baseline = baseline(&totals(&["key=a value=1", "key=a value=2", "key=b value=1"]));
    let changed = |all: &[&str]| judged(&baseline, &totals(all)).count(Kind::Changed);
    assert_eq!(changed(&["key=b value=1", "key=a value=2"]), 0);
    assert_eq!(changed(&["key=a value=3", "key=c value=1"]), 3);
    assert!(judged(&baseline, &totals(&["key=a value=3"])).has_wrong_state());
    let early = judge(&baseline, &totals(&["key=a value=1"]), 0, 0);
    assert!(early.is_open() && early.changes.is_empty());
}

#[test]
fn a_later_window_does_not_hide_an_earlier_one() {
    let run = |first| totals(&[first, "key=a value.windowStart=20000 value.sum=5"]);
    let baseline = baseline(&run("key=a value.windowStart=10000 value.sum=5"));
    let changes = judged(&baseline, &run("key=a value.windowStart=10000 value.sum=4")).changes;
    assert_eq!((&*changes[0].key, &*changes[0].path), ("key a, windowStart 10000", "value.sum"));
}

#[test]
fn totals_without_keys_cannot_be_judged() {
    assert!(
        baseline(&totals(&["key=null value=1"])).content.blind_spots()[0].text.contains("no key")
    );
}

#[test]
fn an_open_window_is_not_a_loss() {
    let run = |first| {
        let history = normal_run(|it, inputs| {
            it.fetch(inputs.clone())
                .send(inputs.start.min(first)..inputs.start, Written)
                .commit(inputs.end);
        });
        fixed(history)
    };
    assert_eq!(letters(&judged(&baseline(&run(0)), &run(1)).results), "L...wwww");
}

#[test]
fn values_that_the_second_pass_overwrites_cannot_be_judged() {
    for (last, is_judged) in [("value.n=2", true), ("value.n=1", false)] {
        let last = format!("key=a value.ts=2026-01-03 {last}");
        let mut run = totals(&["key=a value.ts=2026-01-01 value.n=1", &last]);
        run.updates_mut()[0].at = run.inputs()[0].written;
        assert_eq!(baseline(&run).content.blind_spots().is_empty(), is_judged);
    }
}
