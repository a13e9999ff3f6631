//! Tests long histories, in which retention deletes records and the checkers forget them.

use super::*;

#[test]
fn an_empty_log_may_start_only_at_a_deleted_offset() {
    for (trimmed, codes) in [(true, &[][..]), (false, &["R8"])] {
        let mut t = Script::holding(&single_batches(3));
        if trimmed {
            t.effect(B1, Effect::Trim { log: DATA, to: Offset(2) });
        }
        t.reset_log(B3, 2);
        t.watermark(B3, 0, 2, false);
        assert_eq!(t.codes(), codes);
    }
}

#[test]
fn deleted_records_are_forgotten_and_the_rest_are_still_checked() {
    let mut t = Script::new();
    let ids = records(1, 3);
    for (id, base) in ids.iter().zip(0..) {
        t.append(&[B1, B2, B3], base, &batch(base, 0, &[*id]));
    }
    t.watermark(B1, 0, 3, true);
    assert_eq!(t.checkers.size().1, 3);
    for node in [B1, B2, B3] {
        t.effect(node, Effect::Trim { log: DATA, to: Offset(2) });
    }
    assert_eq!(t.checkers.size().1, 1);
    t.acknowledged(ids[0], 0);
    t.expect_nothing();
    t.acknowledged(ids[1], 2);
    assert_eq!(t.codes(), ["P4"]);
}
