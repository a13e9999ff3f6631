//! A set of offsets, stored as ranges.

use std::collections::BTreeMap;
use std::ops::Range;

/// Disjoint ranges that do not touch, as a map from the start to the exclusive end.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ranges(BTreeMap<i64, i64>);

impl Ranges {
    pub fn insert(&mut self, Range { mut start, mut end }: Range<i64>) {
        if start >= end {
            return;
        }
        while let Some((&from, &to)) = self.0.range(..=end).next_back().filter(|it| *it.1 >= start)
        {
            self.0.remove(&from);
            start = start.min(from);
            end = end.max(to);
        }
        self.0.insert(start, end);
    }

    pub fn remove(&mut self, Range { start, end }: Range<i64>) {
        while let Some((&from, &to)) =
            self.0.range(..end).next_back().filter(|it| *it.1 > start && start < end)
        {
            self.0.remove(&from);
            self.insert(from..start.max(from));
            self.insert(end.min(to)..to);
        }
    }

    pub fn iter(&self) -> impl DoubleEndedIterator<Item = Range<i64>> {
        self.0.iter().map(|(start, end)| *start..*end)
    }

    /// Returns the number of offsets.
    pub fn count(&self) -> u64 {
        self.iter().map(|range| range.end.abs_diff(range.start)).sum()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn ranges_behave_like_a_set(
            steps in prop::collection::vec((any::<bool>(), 0..40_i64, 0..40_i64), 0..30)
        ) {
            let mut ranges = Ranges::default();
            let mut model = BTreeSet::new();
            for (inserts, start, end) in steps {
                if inserts {
                    ranges.insert(start..end);
                    model.extend(start..end);
                } else {
                    ranges.remove(start..end);
                    model.retain(|offset| !(start..end).contains(offset));
                }
                prop_assert!(ranges.iter().flatten().eq(model.iter().copied()));
                let mut pairs = ranges.iter().zip(ranges.iter().skip(1));
                prop_assert!(pairs.all(|(a, b)| a.end < b.start));
            }
        }
    }
}
