//! Tests A1-A3 and user-defined invariants.

use seedlog::event::ApplicationNote;
use seedlog::op::{Outcome, SendRecord};

use super::cluster::*;
use super::*;

fn pipeline(guarantee: DeliveryGuarantee) -> Cluster {
    pipeline_of(guarantee, Some(|content| content))
}

fn pipeline_of(guarantee: DeliveryGuarantee, function: Option<Function>) -> Cluster {
    Cluster::with(|settings| {
        settings.pipelines = vec![Pipeline {
            input: "orders".into(),
            output: "copies".into(),
            group: "g".into(),
            guarantee,
            ordered: true,
            function,
        }];
    })
}

/// Non-transactional records of an application that copies its input.
pub fn plain(t: &mut Cluster, id: PartitionId, numbers: &[u64]) {
    let mut builder = Builder::new();
    for id in ids(numbers) {
        builder.append(Timestamp(1), Some(b"k"), Some(&id.to_value(16)));
    }
    t.put(id, &builder.build());
}

#[test]
fn a1_committed_input_was_not_processed() {
    for (worked, codes) in [(&[0, 1][..], &[][..]), (&[0], &["A1"])] {
        let mut t = Cluster::with(|settings| {
            settings.pipelines = vec![Pipeline {
                input: "orders".into(),
                output: "".into(),
                group: "g".into(),
                guarantee: DeliveryGuarantee::AtLeastOnce,
                ordered: false,
                function: None,
            }];
        });
        plain(&mut t, P0, &[1, 2]);
        let list: Vec<_> =
            worked.iter().zip(ids(&[1, 2])).map(|(offset, id)| consumed(*offset, id)).collect();
        t.checkers.worked("g", &list);
        t.offset(2, None);
        t.checkers.ended();
        assert_eq!(t.codes(), codes);
    }
}

#[test]
fn a1_committed_input_has_no_output() {
    for (committed, codes) in [(1, &[][..]), (2, &["A1"][..])] {
        let mut t = pipeline(DeliveryGuarantee::AtLeastOnce);
        plain(&mut t, P0, &[1, 2]);
        plain(&mut t, COPIES, &[1]);
        t.offset(committed, None);
        t.checkers.ended();
        assert_eq!(t.codes(), codes);
    }
}

#[test]
fn a2_an_input_is_delivered_twice() {
    for (guarantee, codes) in [
        (DeliveryGuarantee::ExactlyOnce, &["A2"][..]),
        (DeliveryGuarantee::AtMostOnce, &["A2"][..]),
        (DeliveryGuarantee::AtLeastOnce, &[][..]),
    ] {
        let mut t = pipeline(guarantee);
        plain(&mut t, P0, &[1, 2]);
        plain(&mut t, COPIES, &[1, 2]);
        t.expect_nothing();
        plain(&mut t, COPIES, &[2]);
        assert_eq!(t.codes(), codes);
    }
}

#[test]
fn a2_output_has_wrong_content() {
    let value = ids(&[1])[0].to_value(16);
    let garbage = Bytes::from([&value[..], b"rubbish"].concat());
    let table = [
        (Some(&b"k"[..]), &value, &[][..]),
        (Some(b"k"), &garbage, &["A2"]),
        (Some(b"other"), &value, &["A2"]),
        (None, &value, &["A2"]),
    ];
    for (key, value, codes) in table {
        for guarantee in GUARANTEES {
            let mut t = pipeline(guarantee);
            plain(&mut t, P0, &[1]);
            let mut builder = Builder::new();
            builder.append(Timestamp(1), key, Some(value));
            t.put(COPIES, &builder.build());
            t.checkers.ended();
            assert_eq!(t.codes(), codes, "{guarantee:?} {key:?} {value:?}");
        }
    }
}

#[test]
fn a2_output_has_no_input() {
    let mut t = pipeline(DeliveryGuarantee::ExactlyOnce);
    plain(&mut t, P0, &[1]);
    plain(&mut t, COPIES, &[1, 9]);
    t.expect_nothing();
    t.checkers.ended();
    assert_eq!(t.codes(), ["A2"]);
}

#[test]
fn a2_is_checked_only_where_it_can_fail() {
    for (function, guarantee, looks) in [
        (Some::<Function>(|content| content), DeliveryGuarantee::AtLeastOnce, 2),
        (None, DeliveryGuarantee::AtLeastOnce, 0),
        (None, DeliveryGuarantee::AtMostOnce, 2),
    ] {
        let mut t = pipeline_of(guarantee, function);
        plain(&mut t, P0, &[1, 2]);
        plain(&mut t, COPIES, &[1, 2]);
        assert_eq!(t.checkers.count(Check::ExactlyOnce).checked, looks, "{guarantee:?}");
    }
}

#[test]
fn a2_aborted_output_is_not_a_delivery() {
    let mut t = pipeline(DeliveryGuarantee::ExactlyOnce);
    plain(&mut t, P0, &[1]);
    t.data_of(ProducerId(71), COPIES, 0, 0, &ids(&[1]));
    t.marker_of(ProducerId(71), COPIES, 1, false);
    let violations = t.checkers.violations().len();
    t.data_of(ProducerId(72), COPIES, 0, 0, &ids(&[1]));
    t.marker_of(ProducerId(72), COPIES, 1, true);
    t.checkers.ended();
    let codes: Vec<_> = t.checkers.violations()[violations..].iter().map(|v| v.check).collect();
    assert!(!codes.contains(&Check::ExactlyOnce), "{codes:?}");
    assert_eq!(t.checkers.count(Check::ExactlyOnce).checked, 1);
}

#[test]
fn a3_outputs_of_a_key_out_of_order() {
    let mut t = pipeline(DeliveryGuarantee::ExactlyOnce);
    plain(&mut t, P0, &[1, 2, 3]);
    plain(&mut t, COPIES, &[1, 3]);
    t.expect_nothing();
    plain(&mut t, COPIES, &[2]);
    assert_eq!(t.codes(), ["A3"]);
}

#[test]
fn a3_at_most_once_allows_a_paused_member_to_send_after_its_successor() {
    let by = |t: &mut Cluster, producer: i64, sequence: i32, number: u64| {
        let producer = ProducerId(producer);
        let mut builder = Builder::new().producer(producer, ProducerEpoch(0), sequence);
        builder.append(Timestamp(1), Some(b"k"), Some(&ids(&[number])[0].to_value(16)));
        t.put(COPIES, &builder.build());
    };
    for (guarantee, codes) in [
        (DeliveryGuarantee::AtMostOnce, &[][..]),
        (DeliveryGuarantee::AtLeastOnce, &["A3"]),
        (DeliveryGuarantee::ExactlyOnce, &["A3"]),
    ] {
        let mut t = pipeline(guarantee);
        plain(&mut t, P0, &[1, 2, 3, 4]);
        by(&mut t, 71, 0, 1);
        by(&mut t, 72, 0, 4);
        t.expect_nothing();
        by(&mut t, 71, 1, 3);
        assert_eq!(t.codes(), codes, "{guarantee:?}");
        by(&mut t, 71, 2, 2);
        assert_eq!(t.codes(), ["A3"], "{guarantee:?}: one process keeps its own order");
    }
}

pub fn spec(guarantee: DeliveryGuarantee, expected_outputs: Option<ExpectedOutputs>) -> Cluster {
    Cluster::with(|settings| {
        settings.specs = vec![ProcessingSpec {
            inputs: vec!["orders".into()],
            outputs: vec!["copies".into()],
            others: vec!["state".into()],
            group: "g".into(),
            guarantee,
            expected_outputs,
        }];
    })
}

fn output(key: Option<Bytes>, value: Option<Bytes>) -> SendRecord {
    let topic = "".into();
    SendRecord { topic, partition: None, key, value, headers: Vec::new(), timestamp: None }
}

/// Returns an output with the input's value and an empty topic, which means the first output topic.
fn same() -> Option<ExpectedOutputs> {
    Some(ExpectedOutputs::new(|input| vec![output(input.key.clone(), input.value.clone())]))
}

pub fn processed(t: &mut Cluster, offset: i64) {
    let note = ApplicationNote::Processed {
        group: "g".into(),
        topic: "orders".into(),
        partition: 0,
        offset: Offset(offset),
    };
    t.checkers.client_effect(None, &Effect::Note(Event::Application(Arc::new(note))));
}

const GUARANTEES: [DeliveryGuarantee; 3] =
    [DeliveryGuarantee::AtMostOnce, DeliveryGuarantee::AtLeastOnce, DeliveryGuarantee::ExactlyOnce];

#[test]
fn a1_group_commits_a_record_that_the_processor_never_received() {
    for guarantee in GUARANTEES {
        let mut t = spec(guarantee, None);
        plain(&mut t, P0, &[1, 2, 3]);
        processed(&mut t, 0);
        t.offset(2, None);
        t.checkers.ended();
        let broken = if guarantee == DeliveryGuarantee::AtMostOnce { vec![] } else { vec!["A1"] };
        assert_eq!(t.codes(), broken, "{guarantee:?}");
        let looks = if guarantee == DeliveryGuarantee::AtMostOnce { 0 } else { 2 };
        assert_eq!(t.checkers.count(Check::AtLeastOnce).checked, looks, "{guarantee:?}");
    }
}

#[test]
fn a1_processor_drops_an_expected_output() {
    for guarantee in GUARANTEES {
        let mut t = spec(guarantee, same());
        plain(&mut t, P0, &[1, 2, 3]);
        processed(&mut t, 0);
        processed(&mut t, 1);
        plain(&mut t, COPIES, &[1]);
        t.offset(2, None);
        t.checkers.ended();
        let broken = if guarantee == DeliveryGuarantee::AtMostOnce { vec![] } else { vec!["A1"] };
        assert_eq!(t.codes(), broken, "{guarantee:?}");
    }
}

#[test]
fn a2_a_processor_that_emits_twice() {
    for guarantee in GUARANTEES {
        let mut t = spec(guarantee, same());
        plain(&mut t, P0, &[1, 2]);
        plain(&mut t, COPIES, &[1, 2]);
        t.expect_nothing();
        plain(&mut t, COPIES, &[2]);
        let broken = if guarantee == DeliveryGuarantee::AtLeastOnce { vec![] } else { vec!["A2"] };
        assert_eq!(t.codes(), broken, "{guarantee:?}");
    }
}

#[test]
fn a2_processor_emits_an_unexpected_output() {
    for guarantee in GUARANTEES {
        let mut t = spec(guarantee, same());
        plain(&mut t, P0, &[1]);
        plain(&mut t, COPIES, &[9]);
        assert_eq!(t.codes(), ["A2"], "{guarantee:?}");
    }
}

#[test]
fn a2_equal_outputs_are_expected_once_per_input() {
    let constant = || output(Some("k".into()), Some(ids(&[7])[0].to_value(16)));
    let one = || Some(ExpectedOutputs::new(move |_| vec![constant()]));
    let mut t = spec(DeliveryGuarantee::ExactlyOnce, one());
    plain(&mut t, P0, &[1, 2]);
    plain(&mut t, COPIES, &[7, 7]);
    processed(&mut t, 0);
    processed(&mut t, 1);
    t.offset(2, None);
    let mut fork = spec(DeliveryGuarantee::ExactlyOnce, one());
    t.checkers.ended();
    t.expect_nothing();
    plain(&mut t, COPIES, &[7]);
    assert_eq!(t.codes(), ["A2"]);
    plain(&mut fork, P0, &[1, 2]);
    plain(&mut fork, COPIES, &[7]);
    processed(&mut fork, 0);
    processed(&mut fork, 1);
    fork.offset(2, None);
    fork.checkers.ended();
    assert_eq!(fork.codes(), ["A1"]);
}

#[test]
fn a2_at_most_once_nothing_is_processed_twice() {
    for guarantee in GUARANTEES {
        let mut t = spec(guarantee, None);
        plain(&mut t, P0, &[1]);
        processed(&mut t, 0);
        processed(&mut t, 0);
        let broken = if guarantee == DeliveryGuarantee::AtMostOnce { vec!["A2"] } else { vec![] };
        assert_eq!(t.codes(), broken, "{guarantee:?}");
    }
}

/// An invariant that fails when a second record becomes visible.
#[derive(Clone)]
struct One(Vec<i64>);

impl Invariant for One {
    fn name(&self) -> &str {
        "one record"
    }

    fn visible(&mut self, visible: &Visible<'_>) -> Result<(), String> {
        self.0.push(visible.record.offset.0);
        if self.0.len() > 1 { Err(format!("offsets {:?}", self.0)) } else { Ok(()) }
    }

    fn clone_box(&self) -> Box<dyn Invariant> {
        Box::new(self.clone())
    }
}

#[test]
fn u1_user_invariant_sees_read_committed_records() {
    let mut t = Cluster::new();
    t.checkers.watch(Box::new(One(Vec::new())));
    t.begin(0);
    t.sent(1, &ids(&[1]));
    t.data(P0, 0, 0, &ids(&[1]));
    t.finish(&[P0], 1, false);
    t.begin(1);
    t.sent(2, &ids(&[2, 3]));
    t.data(P0, 1, 0, &ids(&[2]));
    t.data(P0, 1, 1, &ids(&[3]));
    t.checkers.transaction_ending(transaction(2), Decision::Commit);
    t.decide(2, true);
    t.checkers.transaction_ended(transaction(2), Decision::Commit, &Outcome::Done);
    t.expect_nothing();
    let fork = t.checkers.clone();
    t.marker(P0, 2, true);
    assert_eq!(t.codes(), ["U1"]);
    assert_eq!(t.checkers.violations()[0].detail, "one record: offsets [2, 3]");
    assert_eq!(fork.violations(), [], "a fork has its own invariants");
}

/// An invariant: at every consistent cut, records of both partitions are visible, or of neither.
#[derive(Clone, Default)]
struct Both {
    partitions: Vec<i32>,
    cuts: u64,
}

impl Invariant for Both {
    fn name(&self) -> &str {
        "both"
    }

    fn judged(&self) -> Option<u64> {
        Some(self.cuts)
    }

    fn visible(&mut self, visible: &Visible<'_>) -> Result<(), String> {
        self.partitions.push(visible.partition);
        Ok(())
    }

    fn cut(&mut self) -> Result<(), String> {
        self.cuts += 1;
        let of = |partition| self.partitions.iter().filter(|p| **p == partition).count();
        if of(0) == of(1) { Ok(()) } else { Err(format!("{:?}", self.partitions)) }
    }

    fn clone_box(&self) -> Box<dyn Invariant> {
        Box::new(self.clone())
    }
}

fn both() -> Cluster {
    let mut t = Cluster::new();
    t.checkers.watch(Box::new(Both::default()));
    t
}

fn cuts(t: &Cluster) -> u64 {
    t.checkers.count(Check::UserInvariant).checked
}

/// Decides a two-record transaction and writes its marker in the first partition.
fn half_visible(t: &mut Cluster) {
    t.begin(0);
    t.data(P0, 0, 0, &ids(&[1]));
    t.data(P1, 0, 0, &ids(&[2]));
    t.finish(&[P0], 1, true);
}

#[test]
fn a_cut_has_no_partially_visible_transaction() {
    let mut t = both();
    half_visible(&mut t);
    assert_eq!(cuts(&t), 0);
    t.marker(P1, 1, true);
    assert_eq!(cuts(&t), 1);
    // An aborted transaction is not visible at all.
    t.begin(1);
    t.data(P0, 1, 0, &ids(&[3]));
    t.finish(&[P0], 2, false);
    assert_eq!((cuts(&t), t.codes()), (1, vec![]));
}

#[test]
fn a_transaction_after_another_open_one_is_partially_visible() {
    let mut t = both();
    t.data_of(ProducerId(71), P1, 0, 0, &ids(&[9]));
    half_visible(&mut t);
    t.marker(P1, 1, true);
    assert_eq!(cuts(&t), 0, "its record in that partition follows the first undecided one");
    t.marker_of(ProducerId(71), P1, 0, false);
    assert_eq!(cuts(&t), 1);
}

#[test]
fn u1_invariant_fails_at_a_cut() {
    let mut t = both();
    t.begin(0);
    t.data(P0, 0, 0, &ids(&[1]));
    t.finish(&[P0, P1], 1, true);
    assert_eq!(t.codes(), ["U1"]);
}
