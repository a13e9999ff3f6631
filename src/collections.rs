//! Builds B-trees and sorts slices with little machine code.
//!
//! Each call of a stable sort compiles a copy of the whole algorithm. So does each `collect` into a
//! B-tree, which sorts the items first. An optimized crate builds much faster without those copies.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::cmp::Ordering;

/// A `BTreeSet` or a `BTreeMap` with items of type `T`.
pub trait Tree<T>: Default {
    fn add(&mut self, item: T);
}

impl<T: Ord> Tree<T> for BTreeSet<T> {
    fn add(&mut self, item: T) {
        self.insert(item);
    }
}

impl<K: Ord, V> Tree<(K, V)> for BTreeMap<K, V> {
    fn add(&mut self, (key, value): (K, V)) {
        self.insert(key, value);
    }
}

pub trait CollectTree: IntoIterator + Sized {
    /// Is like `collect`, but inserts one item at a time. A map keeps the last value of a key.
    fn collect_tree<C: Tree<Self::Item>>(self) -> C {
        let mut tree = C::default();
        for item in self {
            tree.add(item);
        }
        tree
    }
}

impl<I: IntoIterator> CollectTree for I {}

/// Stable sorts whose calls share their code. They are slower than those of a slice.
pub trait CompactSort<T> {
    fn compact_sort_by_key<K: Ord>(&mut self, key: impl Fn(&T) -> K);

    fn compact_sort(&mut self)
    where
        T: Ord;
}

impl<T> CompactSort<T> for [T] {
    fn compact_sort_by_key<K: Ord>(&mut self, key: impl Fn(&T) -> K) {
        sort(self, &|left, right| key(left).cmp(&key(right)));
    }

    fn compact_sort(&mut self)
    where
        T: Ord,
    {
        sort(self, &T::cmp);
    }
}

fn sort<T>(items: &mut [T], compare: &dyn Fn(&T, &T) -> Ordering) {
    let partners = swap_partners(items.len(), &|left, right| compare(&items[left], &items[right]));
    for (index, partner) in partners.into_iter().enumerate() {
        items.swap(index, partner);
    }
}

/// Returns the position that each position is swapped with, from the first on, to sort a slice.
#[inline(never)]
fn swap_partners(length: usize, compare: &dyn Fn(usize, usize) -> Ordering) -> Vec<usize> {
    if (1..length).all(|index| compare(index - 1, index).is_le()) {
        return Vec::new();
    }
    let mut partners = Vec::from_iter(0..length);
    partners.sort_by(|left, right| compare(*left, *right));
    for index in 0..length {
        // An earlier swap has moved the item that was at a lower position.
        while partners[index] < index {
            partners[index] = partners[partners[index]];
        }
    }
    partners
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_compact_sort_is_stable(keys in prop::collection::vec(0..9_u8, 0..50)) {
            let mut items = Vec::from_iter(keys.into_iter().enumerate());
            let mut expected = items.clone();
            expected.sort_by_key(|(_, key)| *key);
            items.compact_sort_by_key(|(_, key)| *key);
            prop_assert_eq!(&items, &expected);
            expected.sort();
            items.compact_sort();
            prop_assert_eq!(items, expected);
        }
    }

    #[test]
    fn the_result_equals_that_of_collect() {
        let items = [(2, 'a'), (1, 'b'), (2, 'c')];
        assert_eq!(items.collect_tree::<BTreeMap<_, _>>(), BTreeMap::from_iter(items));
        assert_eq!(items.collect_tree::<BTreeSet<_>>(), BTreeSet::from_iter(items));
    }
}
