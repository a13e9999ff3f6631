//! Parallel delta debugging.

use crate::analysis::parallel::until;

/// Returns the chunk sizes to try: `count`, half of it, and so on down to one.
pub fn halves(count: usize) -> impl Iterator<Item = usize> {
    let first = Some(count).filter(|count| *count > 0);
    std::iter::successors(first, |size| (*size > 1).then(|| size.div_ceil(2)))
}

/// Removes parts for as long as `suffices` accepts the rest.
pub fn remove_parts<T: Clone + Sync>(
    threads: usize,
    parts: &mut Vec<Vec<T>>,
    suffices: impl Fn(&[T]) -> bool + Sync,
) {
    for size in halves(parts.len()) {
        let mut from = 0;
        loop {
            let without = |index: usize| {
                let start = from + index * size;
                let rest = parts[..start].iter().chain(parts.iter().skip(start + size));
                suffices(&rest.flatten().cloned().collect::<Vec<T>>()).then_some(start)
            };
            let count = (parts.len() - from).div_ceil(size);
            let Some(Some(at)) = until(threads, count, without, Option::is_some).pop() else {
                break;
            };
            parts.drain(at..parts.len().min(at + size));
            from = at;
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn left(threads: usize, count: u32, needed: &[u32]) -> Vec<u32> {
        let mut parts: Vec<Vec<u32>> = (0..count).map(|one| vec![one]).collect();
        remove_parts(threads, &mut parts, |some| needed.iter().all(|one| some.contains(one)));
        parts.into_iter().flatten().collect()
    }

    proptest! {
        #[test]
        fn only_the_required_parts_remain(mut needed in prop::collection::vec(0_u32..60, 0..6)) {
            needed.sort_unstable();
            needed.dedup();
            prop_assert_eq!(&left(1, 60, &needed), &needed);
            prop_assert_eq!(&left(3, 60, &needed), &needed);
        }
    }

    #[test]
    fn parts_go_whole() {
        let mut parts = vec![vec![0, 1], vec![2, 3]];
        remove_parts(2, &mut parts, |some| some.contains(&2));
        assert_eq!(parts, [[2, 3]]);
    }
}
