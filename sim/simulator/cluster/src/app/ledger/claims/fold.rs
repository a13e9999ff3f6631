//! Invariant L4: the balance of an account equals the sum of its postings.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use seedlog::client::app::processor::{State, entry_digest};
use seedlog::event::{ApplicationNote, Event, RestoredNote};
use seedlog::ids::{Offset, TopicName};
use seedlog::time::Instant;
use seedlog_invariants::{Invariant, Visible};

use crate::app::ledger::posted::{LedgerReader, Posted};

/// How many past states of a partition are kept for comparison with restored state. It exceeds the
/// number of changes during one restore.
const MAX_DIGESTS: usize = 1 << 14;

/// The state that results from one changelog partition.
#[derive(Clone, Debug, Default)]
struct Folded {
    state: State,
    /// The digest of that state.
    digest: u64,
    /// For each change, the next offset and the resulting digest.
    digests: VecDeque<(Offset, u64)>,
    /// Whether older digests were discarded.
    is_truncated: bool,
}

impl Folded {
    fn change(&mut self, offset: Offset, key: &Bytes, value: Option<&Bytes>) {
        let before = match value {
            Some(value) => {
                self.digest = self.digest.wrapping_add(entry_digest(key, value));
                self.state.insert(key.clone(), value.clone())
            }
            None => self.state.remove(key),
        };
        if let Some(before) = before {
            self.digest = self.digest.wrapping_sub(entry_digest(key, &before));
        }
        self.digests.push_back((offset.next(), self.digest));
        if self.digests.len() > MAX_DIGESTS {
            self.digests.pop_front();
            self.is_truncated = true;
        }
    }

    /// Returns the digest of all changes below `end`, or `None` if it was discarded.
    fn below(&self, end: Offset) -> Option<u64> {
        let after = self.digests.partition_point(|(offset, _)| *offset <= end);
        match after.checked_sub(1) {
            Some(last) => Some(self.digests[last].1),
            None => (!self.is_truncated).then_some(0),
        }
    }
}

/// L4: the balance in every posting equals the sum of the account's committed postings, across
/// writers and restarts. A process that takes over a partition restores exactly the state in the
/// committed changelog.
#[derive(Clone, Debug)]
pub struct DeterministicFold {
    reader: LedgerReader,
    balances: BTreeMap<Arc<str>, i64>,
    changelog: Option<TopicName>,
    /// The state of each partition of the changelog.
    folded: BTreeMap<i32, Folded>,
    judged: u64,
}

impl DeterministicFold {
    #[must_use]
    pub fn new(reader: LedgerReader, changelog: Option<TopicName>) -> Self {
        DeterministicFold {
            reader,
            balances: BTreeMap::new(),
            changelog,
            folded: BTreeMap::new(),
            judged: 0,
        }
    }

    fn on_posting(&mut self, posted: &Posted) -> Result<(), String> {
        let Some(left) = posted.left else { return Ok(()) };
        self.judged += 1;
        let sum = self.balances.entry(Arc::clone(&posted.account)).or_insert(0);
        let before = *sum;
        *sum += posted.delta;
        if *sum == left {
            return Ok(());
        }
        Err(format!(
            "{posted} sets the balance of {} to {left}, but the earlier postings add up to \
             {before} and it adds {:+}: its writer had the wrong state",
            posted.account, posted.delta
        ))
    }

    fn restored(&mut self, note: &RestoredNote) -> Result<(), String> {
        if self.changelog.as_ref() != Some(&note.changelog) {
            return Ok(());
        }
        let RestoredNote { by, changelog, partition, upto: end, digest } = note;
        let folded = self.folded.get(partition);
        let Some(expected) = folded.map_or(Some(0), |folded| folded.below(*end)) else {
            return Ok(());
        };
        self.judged += 1;
        if expected == *digest {
            return Ok(());
        }
        Err(format!(
            "{by} restored a state that does not match the committed records below \
             {changelog}-{partition} offset {end}"
        ))
    }
}

impl Invariant for DeterministicFold {
    common_methods!(DeterministicFold, DeterministicFold);

    fn visible(&mut self, visible: &Visible<'_>) -> Result<(), String> {
        let Visible { topic, partition, record, .. } = *visible;
        if Some(topic) == self.changelog.as_ref()
            && let Some(key) = &record.key
        {
            let folded = self.folded.entry(partition).or_default();
            folded.change(record.offset, key, record.value.as_ref());
        }
        self.reader.visible(visible).map_or(Ok(()), |posted| self.on_posting(&posted))
    }

    fn noted(&mut self, event: &Event, _: Instant) -> Result<(), String> {
        let Event::Application(note) = event else { return Ok(()) };
        let ApplicationNote::Restored(note) = &**note else { return Ok(()) };
        self.restored(note)
    }
}

#[cfg(test)]
mod tests {
    use crate::app::ledger::testing::{Harness, posting, reader};
    use seedlog::client::app::processor::digest;

    use super::*;

    #[test]
    fn l4_balance_differs_from_the_sum_of_postings() {
        let mut fold = DeterministicFold::new(reader(), None);
        let mut post = |delta: i64, left: Option<i64>| {
            fold.on_posting(&Posted { left, ..posting("x", "a", delta) })
        };
        assert_eq!(post(5, Some(5)), Ok(()));
        assert_eq!(post(-3, Some(2)), Ok(()));
        assert_eq!(post(100, None), Ok(()), "an account without a balance");
        let expected = "request x (changes a by +1; by x1 at 0.000s) sets the balance of a to 6, \
                        but the earlier postings add up to 2 and it adds +1: its writer had the \
                        wrong state";
        assert_eq!(post(1, Some(6)), Err(expected.into()));
        assert_eq!(fold.judged(), Some(3));
    }

    #[test]
    fn l4_restored_state_differs_from_the_committed_changelog() {
        let mut harness = Harness::new(DeterministicFold::new(reader(), Some("balances".into())));
        let changes = [("a", Some("1")), ("b", Some("2")), ("a", None), ("b", Some("3"))];
        for (key, value) in changes {
            harness.keeps(key, value);
        }
        let state = |entries: &[(&'static str, &'static str)]| -> u64 {
            let entries = entries.iter().map(|(key, value)| ((*key).into(), (*value).into()));
            digest(&entries.collect())
        };
        assert_eq!(harness.restores(4, state(&[("b", "3")])), Ok(()));
        assert_eq!(
            harness.restores(2, state(&[("a", "1"), ("b", "2")])),
            Ok(()),
            "the state at offset 2"
        );
        assert_eq!(harness.invariant.judged(), Some(2));
        assert_eq!(harness.restores(0, state(&[])), Ok(()), "the initial state");
        let different = state(&[("b", "2")]);
        let expected = "x1 restored a state that does not match the committed records below \
                        balances-0 offset 4";
        assert_eq!(harness.restores(4, different), Err(expected.into()));
    }

    #[test]
    fn old_states_are_discarded_and_not_checked() {
        let mut folded = Folded::default();
        let key = Bytes::from_static(b"k");
        let value = Bytes::from_static(b"v");
        for offset in 0..=i64::try_from(MAX_DIGESTS).unwrap() {
            folded.change(Offset(offset), &key, Some(&value));
        }
        assert_eq!(folded.below(Offset(1)), None);
        assert_eq!(folded.below(Offset(2)), Some(entry_digest(&key, &value)));
    }
}
