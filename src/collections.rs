//! Builds B-trees with little machine code.
//!
//! `collect` sorts the items first, so each call compiles a stable sort of its own. That takes
//! about a tenth of the time to build an optimized crate.

use alloc::collections::{BTreeMap, BTreeSet};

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_result_equals_that_of_collect() {
        let items = [(2, 'a'), (1, 'b'), (2, 'c')];
        assert_eq!(items.collect_tree::<BTreeMap<_, _>>(), BTreeMap::from_iter(items));
        assert_eq!(items.collect_tree::<BTreeSet<_>>(), BTreeSet::from_iter(items));
    }
}
