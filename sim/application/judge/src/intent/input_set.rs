//! A set of the user's inputs, written as the fields of cron are: `2,5-7,11-199/4`.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::fmt::{self, Display, Formatter};
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::tokens::MAX_TOKENS;

/// The distances to this many later inputs are tried as the step of a range.
const MAX_STEPS: usize = 16;

/// It has indexes, and its text counts from 1.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub struct InputSet(pub BTreeSet<usize>);

#[derive(Debug, thiserror::Error)]
#[error("filtered: expected the numbers of inputs, such as 2,5-7 or 3-199/4, and found {0:?}")]
pub struct InvalidInputSet(String);

fn parse_range(text: &str) -> Option<impl Iterator<Item = usize>> {
    let number = |text: &str| text.trim().parse().ok().filter(|it| (1..=MAX_TOKENS).contains(it));
    let (range, step) = text.split_once('/').unwrap_or((text, "1"));
    let (first, last) = range.split_once('-').unwrap_or((range, range));
    let indexes = number(first)? - 1..number(last)?;
    (!indexes.is_empty()).then_some(indexes.step_by(number(step)?))
}

impl FromStr for InputSet {
    type Err = InvalidInputSet;

    fn from_str(text: &str) -> Result<InputSet, InvalidInputSet> {
        let mut set = InputSet::default();
        for range in text.split(',') {
            set.0.extend(parse_range(range).ok_or_else(|| InvalidInputSet(range.into()))?);
        }
        Ok(set)
    }
}

impl Display for InputSet {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let mut rest = self.0.clone();
        let mut ranges = Vec::new();
        while let Some(first) = rest.pop_first() {
            let count =
                |step: usize| (1..).take_while(|n| rest.contains(&(first + n * step))).count();
            let steps = rest.iter().take(MAX_STEPS).map(|next| next - first);
            let longest = steps.map(|step| (count(step), step)).min_by_key(|it| Reverse(it.0));
            let number = first + 1;
            ranges.push(match longest {
                Some((count @ 2.., step)) => {
                    (1..=count).for_each(|n| _ = rest.remove(&(first + n * step)));
                    let last = number + count * step;
                    if step == 1 {
                        format!("{number}-{last}")
                    } else {
                        format!("{number}-{last}/{step}")
                    }
                }
                Some(_) | None => number.to_string(),
            });
        }
        f.write_str(&ranges.join(","))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn regular_sets_are_short() {
        for text in ["3-199/4", "1-197/4,2-198/4", "2,5-7", "9"] {
            assert_eq!(text.parse::<InputSet>().unwrap().to_string(), text);
        }
        for text in ["", "0", "5-3", "1-9/0", "1-99999999999", "a"] {
            assert!(text.parse::<InputSet>().is_err(), "{text}");
        }
    }

    proptest! {
        #[test]
        fn a_printed_set_is_read_as_itself(set in prop::collection::btree_set(0..60_usize, 1..40)) {
            let set = InputSet(set);
            prop_assert_eq!(set.to_string().parse::<InputSet>().unwrap(), set);
        }
    }
}
