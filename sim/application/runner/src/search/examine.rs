//! Decides what becomes of each failure that a search has seen.
//!
//! One rerun confirms a failure, and takes seconds. Its reduction can take minutes, so it waits
//! until the essential cases have run. Otherwise one shallow bug would use up the user's time.

use std::sync::{Arc, Mutex};

use super::bugs::Identity;
use super::confirm::{Doubtful, InputLimit, Reproduction};
use super::shrink::has_workload;
use super::{Search, SearchError, lock};
use crate::baseline::Baseline;
use crate::claim::Kind;
use crate::code::Sources;
use crate::coverage::{Coverage, Example};
use crate::fault::{Fault, describe_all};
use crate::results::{Finding, Suspect};
use crate::spec::Test;
use crate::trial::{Context, Finished};
use crate::verdict::Violation;

/// The most failures with one cause that are examined, if they do not look like a known bug.
const SUSPECTS_PER_CAUSE: usize = 4;

/// The failures that the number of their inputs explains.
#[derive(Default)]
pub struct Dismissed {
    pub limits: Vec<InputLimit>,
    /// The cases that had them.
    pub cases: Vec<usize>,
}

impl Dismissed {
    fn explains(&self, failure: &Doubtful) -> bool {
        self.limits.iter().any(|limit| limit.explains(failure))
    }
}

/// A failure that is confirmed, and not reduced yet.
struct Pending {
    suspect: Suspect,
    reproduction: Reproduction,
    identity: Identity,
}

/// The failures of a search.
pub struct Failures {
    pub findings: Vec<Finding>,
    pub dismissed: Dismissed,
    /// For each finding, in the same order, the forms in which its bug has appeared.
    identities: Vec<Vec<Identity>>,
    pending: Vec<Pending>,
    examined: Vec<Identity>,
    is_first_enough: bool,
    sources: Arc<Sources>,
    /// A run without faults.
    normal: Option<Finished>,
}

fn doubtful(baseline: &Baseline, suspect: &Suspect) -> Option<Doubtful> {
    Doubtful::of(baseline, &suspect.diagnosis, &suspect.example.trial, suspect.example.faults())
}

impl Failures {
    pub fn new(test: &Test, normal: Option<&Example>) -> Failures {
        Failures {
            findings: Vec::new(),
            dismissed: Dismissed::default(),
            identities: Vec::new(),
            pending: Vec::new(),
            examined: Vec::new(),
            is_first_enough: test.spec.fail_fast,
            sources: test.sources.clone(),
            normal: normal.map(|example| example.trial.clone()),
        }
    }

    pub const fn is_empty(&self) -> bool {
        self.findings.is_empty() && self.pending.is_empty()
    }

    fn confirmed(&self) -> impl Iterator<Item = (&Finding, &Vec<Identity>)> {
        self.findings.iter().zip(&self.identities).filter(|(it, _)| it.reruns.reproduced > 0)
    }

    /// Returns the faults of each confirmed failure.
    pub fn bug_faults(&self) -> impl Iterator<Item = &[Fault]> {
        let pending = self.pending.iter().map(|it| it.suspect.example.faults());
        self.confirmed().map(|(finding, _)| &finding.faults[..]).chain(pending)
    }

    pub fn has_bug(&self) -> bool {
        self.bug_faults().next().is_some()
    }

    fn identity_of(&self, Suspect { diagnosis, example, .. }: &Suspect) -> Identity {
        Identity::of(
            &self.sources,
            diagnosis,
            &example.trial,
            example.faults(),
            self.normal.as_ref(),
        )
    }

    fn is_reduced(&self, identity: &Identity) -> bool {
        let mut forms = self.confirmed().flat_map(|(_, forms)| identity.comparable(forms));
        forms.any(|known| identity.repeats(known))
    }

    /// Returns whether a failure may be another bug than the confirmed ones.
    pub fn may_be_new(&self, suspect: &Suspect) -> bool {
        if self.is_first_enough {
            return !self.has_bug();
        }
        let identity = self.identity_of(suspect);
        let is_pending = self.pending.iter().any(|known| identity.repeats(&known.identity));
        let similar = self.examined.iter().filter(|other| other.has_same_diagnosis(&identity));
        !is_pending && !self.is_reduced(&identity) && similar.count() < SUSPECTS_PER_CAUSE
    }

    /// Returns whether a known limit of the inputs explains a failure, and then notes its case.
    pub fn dismiss_if_explained(&mut self, baseline: &Baseline, suspect: &Suspect) -> bool {
        let is_explained = !self.dismissed.limits.is_empty()
            && doubtful(baseline, suspect).is_some_and(|it| self.dismissed.explains(&it));
        self.dismissed.cases.extend(is_explained.then(|| suspect.id()));
        is_explained
    }

    /// Adds a finding, unless a confirmed one has its bug. Returns whether it is new. `seen` is the
    /// failure that was reduced to it.
    fn add(&mut self, finding: Finding, seen: Identity) -> bool {
        let Finding { diagnosis, trial, faults, threads, .. } = &finding;
        let identity = Identity::of(&self.sources, diagnosis, trial, faults, self.normal.as_ref())
            .blocked_at(threads.blocked.clone());
        let has_it =
            |forms: &Vec<Identity>| identity.comparable(forms).any(|it| it.is_same_bug(&identity));
        let Some(index) = self.identities.iter().position(has_it) else {
            self.findings.push(finding);
            self.identities.push(vec![identity, seen]);
            return true;
        };
        let known = &mut self.findings[index];
        let is_new = known.reruns.reproduced == 0;
        let has_first_cause = finding.reruns.reproduced > 0
            && identity.has_cause()
            && !self.identities[index].iter().any(Identity::has_cause);
        if is_new || has_first_cause {
            *known = finding;
        }
        self.identities[index].extend([identity, seen]);
        is_new
    }
}

impl Search<'_> {
    /// Confirms the suspects that may be new bugs. With `postpones`, it reduces none that one rerun
    /// confirms.
    pub(super) fn confirm_new(
        &self,
        baseline: &Baseline,
        coverage: &Mutex<Coverage>,
        suspects: Vec<Suspect>,
        postpones: bool,
        failures: &mut Failures,
    ) -> Result<(), SearchError> {
        if !postpones {
            self.reduce_pending(baseline, coverage, failures)?;
        }
        for suspect in suspects {
            if !failures.may_be_new(&suspect) {
                continue;
            }
            let identity = failures.identity_of(&suspect);
            failures.examined.push(identity.clone());
            let summary = &suspect.diagnosis.summary;
            (self.console.line)(&format!("found in one trial: {summary}; confirming"));
            let reproduction = match postpones {
                true => self.reproduce_once(baseline, &suspect)?,
                false => Reproduction::default(),
            };
            let pending = Pending { suspect, reproduction, identity };
            if pending.reproduction.is_conclusive(baseline) {
                failures.pending.push(pending);
            } else {
                self.add_finding(baseline, coverage, pending, failures)?;
            }
        }
        Ok(())
    }

    /// Reduces the confirmed failures, unless an earlier one turns out to have the same bug.
    pub(super) fn reduce_pending(
        &self,
        baseline: &Baseline,
        coverage: &Mutex<Coverage>,
        failures: &mut Failures,
    ) -> Result<(), SearchError> {
        for pending in std::mem::take(&mut failures.pending) {
            if !failures.is_reduced(&pending.identity) {
                self.add_finding(baseline, coverage, pending, failures)?;
            }
        }
        Ok(())
    }

    /// Returns whether the number of inputs explains a failure. This may take a trial.
    fn dismiss(
        &self,
        baseline: &Baseline,
        failure: Option<Doubtful>,
        dismissed: &mut Dismissed,
    ) -> Result<bool, SearchError> {
        let Some(failure) = failure else { return Ok(false) };
        if !dismissed.explains(&failure) {
            let Some(limit) = self.find_input_limit(baseline, &failure)? else { return Ok(false) };
            (self.console.line)(&format!("warning: {}", limit.undecided.reason));
            dismissed.limits.push(limit);
        }
        Ok(true)
    }

    /// Reduces a suspect, unless the number of its inputs explains it.
    fn examine(
        &self,
        baseline: &Baseline,
        coverage: &Mutex<Coverage>,
        suspect: Suspect,
        reproduction: Reproduction,
        dismissed: &mut Dismissed,
    ) -> Result<Option<Finding>, SearchError> {
        // A reduced workload would not show whether the failure goes on.
        let is_under_load = has_workload(suspect.example.faults());
        if is_under_load && self.dismiss(baseline, doubtful(baseline, &suspect), dismissed)? {
            return Ok(None);
        }
        let has_passed = |faults: &[Fault]| lock(coverage).has_passed(faults);
        let test = self.test_for(&suspect);
        let search = Search { context: &Context { test: &test, ..*self.context }, ..*self };
        let finding = search.confirm(baseline, suspect, reproduction, &has_passed)?;
        let failure = Doubtful::of(baseline, &finding.diagnosis, &finding.trial, &finding.faults)
            .filter(|failure| !is_under_load || failure.may_be_rate_limited);
        Ok((!self.dismiss(baseline, failure, dismissed)?).then_some(finding))
    }

    /// Returns the test for the reruns of a suspect.
    fn test_for(&self, suspect: &Suspect) -> Test {
        let mut test = self.context.test.clone();
        test.repeats_loss = suspect.diagnosis.violation == Violation::Claim(Kind::Lost);
        test
    }

    fn reproduce_once(
        &self,
        baseline: &Baseline,
        suspect: &Suspect,
    ) -> Result<Reproduction, SearchError> {
        let test = self.test_for(suspect);
        Search { context: &Context { test: &test, ..*self.context }, ..*self }
            .reproduce(baseline, suspect)
    }

    fn add_finding(
        &self,
        baseline: &Baseline,
        coverage: &Mutex<Coverage>,
        Pending { suspect, reproduction, identity }: Pending,
        failures: &mut Failures,
    ) -> Result<(), SearchError> {
        let id = suspect.id();
        let dismissed = &mut failures.dismissed;
        let Some(mut finding) =
            self.examine(baseline, coverage, suspect, reproduction, dismissed)?
        else {
            dismissed.cases.push(id);
            return Ok(());
        };
        self.dump_threads(baseline, &mut finding)?;
        let is_confirmed = finding.reruns.reproduced > 0;
        let faults = describe_all(&finding.faults);
        let summary = format!("{}, after {faults}", finding.diagnosis.summary);
        if failures.add(finding, identity) && is_confirmed && !failures.is_first_enough {
            (self.console.line)(&format!("bug {}: {summary}", failures.confirmed().count()));
        }
        Ok(())
    }
}
