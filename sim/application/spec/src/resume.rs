//! The value of `--resume`, which names the cases that an interrupted search has finished.

use std::collections::BTreeSet;
use std::fmt::{self, Display, Formatter};
use std::hash::BuildHasher as _;
use std::str::FromStr;

use rustc_hash::FxBuildHasher;
use seedlog_judge::trial::Miss;

use crate::coverage::{Coverage, Entry, Status};
use crate::fault::Class;
use crate::plan::{Case, includes};

/// No plan has more cases.
const MAX_CASES: usize = 100_000;

/// Where a search continues. Its text looks like `5f3a9c1e:1:0-13,17`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Resume {
    /// The digest of the options and the plan. The printed value also covers the files.
    plan: u32,
    /// The number of searches so far. Each draws other chains.
    pub searches: u16,
    /// The positions of the finished cases in the plan.
    finished: BTreeSet<usize>,
}

#[derive(Debug, thiserror::Error)]
#[error("expected the value that an interrupted test has printed, such as 5f3a9c1e:1:0-13,17")]
#[non_exhaustive]
pub struct InvalidResume;

fn is_finished(entry: &Entry) -> bool {
    matches!(
        entry.status,
        Status::Passed | Status::Allowed(_) | Status::Missed(Miss::NoEarlyCommit)
    )
}

impl Resume {
    /// Returns the start of a search. `test` is the digest of its options.
    pub fn start(test: u64, cases: &[Case]) -> Resume {
        let cases = serde_json::to_string(cases).expect("a case is serializable");
        let digest = FxBuildHasher.hash_one((test, cases)) >> 32;
        Resume { plan: digest.try_into().expect("it has 32 bits"), ..Resume::default() }
    }

    /// Adds the hash of the application's files, which takes too long for every search.
    pub fn for_files(self, files: u64) -> Resume {
        let digest = FxBuildHasher.hash_one((self.plan, files)) >> 32;
        Resume { plan: digest.try_into().expect("it has 32 bits"), ..self }
    }

    pub fn with_plan_of(self, other: &Resume) -> Resume {
        Resume { plan: other.plan, ..self }
    }

    pub const fn has_same_plan(&self, other: &Resume) -> bool {
        self.plan == other.plan
    }

    /// Removes the finished cases, and returns their number.
    pub fn remove_from(&self, cases: &mut Vec<Case>) -> usize {
        let before = cases.len();
        let mut positions = 0..;
        cases.retain(|_| positions.next().is_some_and(|it| !self.finished.contains(&it)));
        before - cases.len()
    }

    /// Adds what a search has finished. Its first `planned` entries are the remaining cases.
    /// A pass needs a fault of each class that the user has named, so the first of those stays.
    pub fn after(&self, coverage: &Coverage, planned: usize, named: &[Class]) -> Resume {
        let mut unseen = named.to_vec();
        let (entries, derived) = coverage.entries.split_at(planned);
        let open = Vec::from_iter(derived.iter().filter(|it| !it.is_chain && !is_finished(it)));
        let mut next = Resume { searches: self.searches.saturating_add(1), ..self.clone() };
        let positions = (0..).filter(|position| !self.finished.contains(position));
        for (position, entry) in positions.zip(entries) {
            let class = entry.case.class();
            if entry.status.is_covered() && unseen.contains(&class) {
                unseen.retain(|other| *other != class);
                continue;
            }
            // Only another run of a case can add the cases that were derived from it.
            let mut followers = open.iter().map(|other| &other.case.faults);
            if is_finished(entry) && !followers.any(|faults| includes(faults, &entry.case.faults)) {
                next.finished.insert(position);
            }
        }
        next
    }

    pub fn has_finished_case(&self) -> bool {
        !self.finished.is_empty()
    }
}

impl Display for Resume {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let positions = Vec::from_iter(self.finished.iter().copied());
        let ranges = positions.chunk_by(|one, next| one + 1 == *next).map(|run| match run {
            [first, .., last] => format!("{first}-{last}"),
            _ => run[0].to_string(),
        });
        write!(f, "{:08x}:{}:{}", self.plan, self.searches, Vec::from_iter(ranges).join(","))
    }
}

impl FromStr for Resume {
    type Err = InvalidResume;

    fn from_str(text: &str) -> Result<Resume, InvalidResume> {
        let [plan, searches, ranges] = Vec::from_iter(text.split(':'))[..] else {
            return Err(InvalidResume);
        };
        let position = |text: &str| {
            text.parse::<usize>().ok().filter(|it| *it < MAX_CASES).ok_or(InvalidResume)
        };
        let mut finished = BTreeSet::new();
        for range in ranges.split(',') {
            let (first, last) = range.split_once('-').unwrap_or((range, range));
            let range = position(first)?..=position(last)?;
            if range.is_empty() {
                return Err(InvalidResume);
            }
            finished.extend(range);
        }
        Ok(Resume {
            plan: u32::from_str_radix(plan, 16).map_err(|_| InvalidResume)?,
            searches: searches.parse().map_err(|_| InvalidResume)?,
            finished,
        })
    }
}

#[cfg(test)]
mod tests {
    use seedlog_judge::fixtures::{copier, plan_scope};

    use super::*;
    use crate::plan::Plan;

    #[test]
    fn each_search_leaves_out_what_the_earlier_ones_have_finished() {
        let all = Plan::new(&copier(), &plan_scope()).cases;
        let mut resume = Resume::start(7, &all);
        assert!(!resume.has_same_plan(&Resume::start(7, &all[1..])));
        for expected in [":1:0-1,3", ":2:0-4,6"] {
            let mut plan = Plan::new(&copier(), &plan_scope());
            resume.remove_from(&mut plan.cases);
            let planned = plan.cases.len();
            let mut coverage = Coverage::new(plan);
            for index in [0, 1, 3] {
                coverage.entries[index].status = Status::Passed;
            }
            coverage.entries[2].status = Status::Stalled(String::new());
            let text = resume.after(&coverage, planned, &[]).to_string();
            assert!(text.ends_with(expected), "{text}");
            resume = text.parse().unwrap();
        }
    }

    #[test]
    fn other_text_is_rejected() {
        for text in ["", "5f:1", "5f:1:", "x:1:0", "5f:1:5-2", "5f:1:0-99999999999"] {
            assert!(text.parse::<Resume>().is_err(), "{text}");
        }
    }
}
