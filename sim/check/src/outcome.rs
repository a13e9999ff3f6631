//! The results of a whole command, and its verdict.

use std::collections::BTreeSet;

use super::ignored::is_ignored;
use super::render::Rendered;
use super::verdict::{Summary, worst};
use crate::CheckArgs;
use seedlog_cluster::scenario::Error;
use seedlog_cluster::scenario::claims::Claim;
use seedlog_cluster::scenario::deployment::{Application, Assumptions, Development, Place, Unread};
use seedlog_run::run::Verdict;

/// The results of the variants of an application, in their order.
pub struct Checked<'a> {
    pub application: &'a Application,
    pub results: Vec<Result<Summary<'a>, Unreadable<'a>>>,
}

/// Settings that could not be simulated.
pub struct Unreadable<'a> {
    pub error: Error,
    pub place: Option<Place>,
    /// The keys that were recognized. If there are none, any claim may be affected.
    pub unread: &'a [Unread],
}

impl Unreadable<'_> {
    fn affects(&self, claim: &Claim, args: &CheckArgs) -> bool {
        let mut open = self.unread.iter().filter(|unread| !is_ignored(&args.ignore_key, unread));
        self.unread.is_empty() || open.any(|unread| unread.affects(claim.kind))
    }
}

pub struct Outcome<'a> {
    pub args: &'a CheckArgs,
    pub claims: Vec<Claim>,
    pub assumptions: Assumptions,
    pub rendered: Vec<Rendered>,
    pub summaries: Vec<&'a Summary<'a>>,
    /// Empty unless a directory was checked.
    pub applications: &'a [Checked<'a>],
    pub development: &'a [Development],
}

impl<'a> Outcome<'a> {
    pub fn unreadable(&self) -> impl Iterator<Item = &'a Unreadable<'a>> {
        let results = self.applications.iter().flat_map(|checked| &checked.results);
        results.filter_map(|result| result.as_ref().err())
    }

    /// Returns the file from which the output with a place was rendered.
    pub fn source_of(&self, place: &Place) -> Option<Place> {
        let rendered =
            self.rendered.iter().find(|rendered| rendered.name.as_os_str() == &*place.file)?;
        Some(Place { file: rendered.source.display().to_string(), line: None })
    }

    pub fn has_simulations(&self) -> bool {
        self.summaries.iter().any(|summary| !summary.analyses.is_empty())
    }

    pub fn verdict_of(&self, claim: &Claim) -> Verdict {
        let results = self.summaries.iter().flat_map(|summary| summary.all_results());
        let simulated = results.filter(|result| result.claim == claim);
        let unreadable = self.unreadable().filter(|file| file.affects(claim, self.args));
        let unreadable = unreadable.map(|_| Verdict::Undecided);
        worst(simulated.map(|result| result.verdict()).chain(unreadable))
            .unwrap_or(Verdict::Undecided)
    }

    /// Returns `None` if there are no claims.
    pub fn verdict(&self) -> Option<Verdict> {
        worst(self.claims.iter().map(|claim| self.verdict_of(claim)))
    }

    /// Returns `None` if there are no claims, or if unreadable settings affect none of them.
    pub fn verdict_of_variant(
        &self,
        result: &Result<Summary<'_>, Unreadable<'_>>,
    ) -> Option<Verdict> {
        match result {
            Ok(summary) => summary.verdict(),
            Err(file) => {
                let matters = self.claims.iter().any(|claim| file.affects(claim, self.args));
                matters.then_some(Verdict::Undecided)
            }
        }
    }

    /// Returns the keys that `--ignore-key` has matched.
    pub fn ignored_keys(&self) -> BTreeSet<&str> {
        let analyses = self.summaries.iter().flat_map(|summary| &summary.analyses);
        let simulated = analyses.flat_map(|analysis| &analysis.unread);
        let all = simulated.chain(self.unreadable().flat_map(|file| file.unread));
        let ignored = all.filter(|unread| is_ignored(&self.args.ignore_key, unread));
        ignored.map(|unread| unread.key.as_str()).collect()
    }
}
