//! The delivery result of each input, for tables of histories.

use crate::baseline::{Baseline, Unrepeatable, second_pass};
use crate::blind_spots::unjudged_order;
use crate::claim::{Claim, Kind};
use crate::fixtures::Sent::*;
use crate::fixtures::*;
use crate::history::Logged;
use crate::verdict::{Delivery, Reason, judge};

/// Writes each result as one character.
pub fn letters(results: &[Delivery]) -> String {
    let letter = |delivery: &Delivery| match delivery {
        Delivery::Delivered => '.',
        Delivery::Lost => 'L',
        Delivery::Duplicated => 'D',
        Delivery::Diverted => 'V',
        Delivery::NotJudged(Reason::Filtered) => 'f',
        Delivery::NotJudged(Reason::Aborted) => 'x',
        Delivery::NotJudged(Reason::NoToken) => 'n',
        Delivery::NotJudged(Reason::Buffered) => 'b',
        Delivery::NotJudged(Reason::OpenWindow) => 'w',
        Delivery::NotJudged(Reason::NotAccepted) => 'a',
        Delivery::NotJudged(Reason::Consumed) => 'r',
        Delivery::NotJudged(Reason::Uncommitted) => 'c',
        Delivery::NotJudged(Reason::Unreadable) => 'u',
        Delivery::NotJudged(Reason::Queued) => 'q',
        Delivery::NotJudged(Reason::StillRunning) => 's',
    };
    results.iter().map(letter).collect()
}

fn results(
    baseline: &Baseline,
    count: usize,
    act: impl Fn(&mut Builder) -> &mut Builder,
) -> String {
    let mut builder = Builder::new();
    act(builder.inputs(count).fetch(0..count));
    letters(&builder.judge(baseline).results)
}

#[test]
fn every_input_is_classified() {
    type Act = fn(&mut Builder) -> &mut Builder;
    let table: [(&str, Act); 9] = [
        ("....", |it| it.send(0..4, Written).commit(4)),
        ("....", |it| it.send(0..4, Written)),
        ("..LL", |it| it.send(0..2, Written).commit(4)),
        ("..Lc", |it| it.send(0..2, Written).commit(3)),
        ("cccc", |it| it),
        (".DD.", |it| it.send(0..3, Written).send(1..4, Written).commit(4)),
        ("...V", |it| it.send(0..3, Written).send_to("dead", 3..4, Written).commit(4)),
        ("...L", |it| it.send(0..3, Written).send_to("dead", 3..4, Dropped).commit(4)),
        ("...u", |it| {
            it.history.observed.unreadable.insert(3);
            it.send(0..3, Written).commit(4)
        }),
    ];
    for (row, (expected, act)) in table.into_iter().enumerate() {
        assert_eq!(results(&copier(), 4, act), expected, "row {row}");
    }
}

#[test]
fn an_input_is_not_lost_until_the_application_was_idle() {
    let mut builder = Builder::new();
    builder.inputs(4).fetch(0..4).commit(4);
    assert_eq!(letters(&judge(&copier(), &builder.history, 0, 1).results), "Lsss");
}

#[test]
fn a_filter_at_the_last_input_exempts_no_other() {
    let filter = baseline_of(|it, inputs| {
        it.fetch(inputs.clone()).send(inputs.start..inputs.end - 1, Written).commit(inputs.end);
    });
    assert!(!filter.buffers);
    assert_eq!(results(&filter, 8, |it| it.send(0..1, Written).commit(8)), ".LLfLLLf");
}

#[test]
fn a_buffer_exempts_at_most_one_pass() {
    let buffer = baseline_of(|it, inputs| {
        let flushed = inputs.start.saturating_sub(1)..inputs.end - 1;
        it.fetch(inputs.clone()).send(flushed, Written).commit(inputs.end);
    });
    assert!(buffer.buffers && buffer.can_repeat);
    assert_eq!(results(&buffer, 8, |it| it.send(0..2, Written).commit(8)), "..LLbbbb");
}

#[test]
fn a_duplicate_does_not_hide_the_loss_of_another_output() {
    let two = baseline_of(|it, inputs| {
        it.fetch(inputs.clone());
        for content in [1, 2] {
            it.content = content;
            it.send(inputs.clone(), Written);
        }
        it.commit(inputs.end);
    });
    let mut builder = Builder::new();
    builder.inputs(1).fetch(0..1).send(0..1, Written).send(0..1, Written).commit(1);
    let judgment = builder.judge(&two);
    assert_eq!((judgment.count(Kind::Lost), judgment.count(Kind::Duplicated)), (1, 1));
}

#[test]
fn a_retry_topic_is_not_a_dead_letter_topic() {
    for (commit, expected) in [(1, ".c"), (2, ".L")] {
        let found = results(&copier(), 2, |it| {
            it.send_to("retry", 0..2, Written).commit(2).fetch_from("retry", 0..2);
            it.send(0..1, Written).commit_in("retry", commit)
        });
        assert_eq!(found, expected);
    }
}

#[test]
fn a_check_fails_only_when_everything_is_committed() {
    let mut builder = Builder::new();
    builder.inputs(2).fetch(0..2).check(false);
    let judgment = builder.judge(&adder());
    assert!(!judgment.has_check_failed && judgment.is_open());
    assert!(builder.commit(2).judge(&adder()).has_check_failed);
    assert!(!judge(&adder(), &builder.history, 0, 0).has_check_failed);
    assert_eq!(letters(&builder.check(true).judge(&adder()).results), "nn");
}

#[test]
fn only_the_first_copy_of_an_output_has_an_order() {
    let reordered = |sends: &[(usize, i32)]| {
        let mut builder = Builder::new();
        builder.inputs(2).fetch(0..2);
        for (input, partition) in sends {
            builder.partition = *partition;
            builder.send(*input..input + 1, Written);
        }
        builder.judge(&copier()).count(Kind::Reordered)
    };
    assert_eq!(reordered(&[(1, 0), (0, 0)]), 1);
    assert_eq!(reordered(&[(0, 0), (1, 0), (0, 0)]), 0);
    assert_eq!(reordered(&[(0, 1), (0, 0), (1, 0), (1, 1)]), 0);
}

#[test]
fn the_order_of_outputs_without_keys_is_not_judged() {
    let claims = [Claim { kind: Kind::Reordered, max: 0 }];
    let spread = baseline_of(|it, inputs| {
        it.has_keys = false;
        it.partition += 1;
        it.handle(inputs);
    });
    assert!(
        unjudged_order(&spread, &claims).is_some_and(|reason| reason.text.contains("have no key"))
    );
    assert!(
        unjudged_order(&inserter(), &claims)
            .is_some_and(|reason| reason.text.contains("no row is overwritten"))
    );
    assert_eq!(unjudged_order(&copier(), &claims), None);
}

#[test]
fn runs_without_faults_must_agree() {
    let whole = normal_run(|it, inputs| _ = it.handle(inputs));
    let partial = normal_run(|it, inputs| _ = it.handle(inputs.start + 1..inputs.end));
    let compared = Baseline::new([&whole, &partial], COUNT, destinations());
    assert_eq!(compared.err(), Some(Unrepeatable::Differs(1)));
    // This application drops an input whose content it has seen.
    let once = baseline_of(|it, inputs| _ = it.handle(inputs.start..COUNT));
    assert!(!once.can_repeat && copier().can_repeat);
}

#[test]
fn the_copy_of_a_retry_is_not_that_of_the_first_attempt() {
    let mut builder = Builder::new();
    builder.inputs(1).fetch(0..1).send(0..1, Dropped).send(0..1, Written);
    let history = &mut builder.history;
    history.observed.batches[0].id = history.batches[1].id;
    history.observed.batches[1].offset = Some(0);
    let states: Vec<Logged> = history.batches.iter().map(|it| history.logged(it)).collect();
    assert_eq!(states, [Logged::Absent, Logged::Readable]);
}

#[test]
fn a_topic_that_the_application_reads_without_output_is_not_judged_unless_it_has_dead_letters() {
    for (topic, commit, expected) in [("again", 1, "r"), ("again", 0, "c"), ("orders.DLT", 1, "V")]
    {
        let found = results(&copier(), 1, |it| {
            it.send_to(topic, 0..1, Written).commit(1).fetch_from(topic, 0..1);
            if commit > 0 { it.commit_in(topic, commit) } else { it }
        });
        assert_eq!(found, expected);
    }
}

#[test]
fn every_group_must_pass_an_input_unless_it_replaces_another() {
    let mut builder = Builder::new();
    builder.inputs(2).fetch(0..2).commit(1).group = "metrics";
    assert_eq!(letters(&builder.commit(2).judge(&copier()).results), "Lc");
    builder.history.observed.stable_groups = Some([].into());
    assert_eq!(letters(&builder.judge(&copier()).results), "LL");
}

#[test]
fn no_block_size_divides_both_passes() {
    for count in 1..=10_000_usize {
        let second = second_pass(count);
        assert!(
            (2..=second).all(|block| !count.is_multiple_of(block) || !second.is_multiple_of(block)),
            "{count}"
        );
    }
}
