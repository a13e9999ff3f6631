//! Finds fewer and shorter faults, and a smaller workload, that still fail.
//! The caller runs the trials.

use crate::fault::{Action, Class, Fault};

/// The factor by which each step shrinks a workload.
const DIVISOR: u8 = 4;
const MIN_SECONDS: u64 = 2;
const MIN_MILLIS: u64 = 100;
const MIN_INPUTS: usize = 100;

/// Returns whether a fault only changes the amount or the format of valid input.
pub fn is_load(fault: &Fault) -> bool {
    fault.action.class() == Class::Load
}

pub fn has_workload(faults: &[Fault]) -> bool {
    faults.iter().any(|fault| fault.action.is_workload())
}

/// Replaces the long faults with their short forms.
pub fn shortened(faults: &[Fault]) -> Vec<Fault> {
    faults.iter().map(|fault| fault.shortened().unwrap_or_else(|| fault.clone())).collect()
}

/// Removes a fault. The next one takes its place in the round, or comes after `middle` inputs if it
/// has waited for a workload.
fn remove(faults: &mut Vec<Fault>, index: usize, middle: usize) {
    let removed = faults.remove(index);
    let mut rest = faults[index..].iter_mut().take_while(|fault| !fault.new_round);
    if let Some(next) = rest.find(|fault| !is_load(fault)).filter(|next| !next.is_optional()) {
        let earliest = if removed.action.is_workload() { middle } else { removed.after_inputs };
        next.after_inputs = next.after_inputs.max(earliest);
        if removed.action == Action::Backlog && next.request.api().is_some() {
            next.after_requests = None;
        }
    }
    if let Some(next) = faults.get_mut(index) {
        next.new_round = index > 0 && (next.new_round || removed.new_round);
    }
}

/// Returns the faults that do not match a condition.
pub fn without(faults: &[Fault], middle: usize, is_removed: fn(&Fault) -> bool) -> Vec<Fault> {
    let mut rest = faults.to_vec();
    for index in (0..faults.len()).rev().filter(|index| is_removed(&faults[*index])) {
        remove(&mut rest, index, middle);
    }
    rest
}

/// What can be smaller in a workload.
#[derive(Clone, Copy)]
enum Dimension {
    RecordBytes,
    Inputs,
    Seconds,
    Partitions,
}

impl Dimension {
    /// Those that make the later trials cheaper come first.
    const ALL: [Dimension; 4] =
        [Dimension::RecordBytes, Dimension::Inputs, Dimension::Seconds, Dimension::Partitions];

    fn shrink(self, workload: &mut Fault) {
        match self {
            Dimension::RecordBytes => workload.record_bytes = None,
            Dimension::Partitions => workload.partitions = None,
            Dimension::Inputs => {
                let fewer = workload.inputs.map(|inputs| inputs / usize::from(DIVISOR));
                workload.inputs = fewer.filter(|inputs| *inputs >= MIN_INPUTS).or(workload.inputs);
            }
            Dimension::Seconds => {
                let fewer = workload.seconds.map(|seconds| seconds / u64::from(DIVISOR));
                workload.seconds =
                    fewer.filter(|seconds| *seconds >= MIN_SECONDS).or(workload.seconds);
            }
        }
    }
}

/// Returns a fault with less of one length or count, or with its usual error.
fn weakened(fault: &Fault) -> Vec<Fault> {
    let less = |value: Option<u64>, min: u64| {
        let fewer = value.map(|value| (value / u64::from(DIVISOR)).max(min));
        fewer.filter(|_| value > Some(min))
    };
    let mut forms = Vec::new();
    if fault.error.is_some() {
        forms.push(Fault { error: None, ..fault.clone() });
    }
    if let seconds @ Some(_) = less(fault.seconds.filter(|_| fault.action.has_length()), 1) {
        forms.push(Fault { seconds, ..fault.clone() });
    }
    if let millis @ Some(_) = less(fault.millis, MIN_MILLIS) {
        forms.push(Fault { millis, ..fault.clone() });
    }
    if let attempts @ Some(_) = less(fault.attempts, 1).filter(|_| fault.action != Action::Race) {
        forms.push(Fault { attempts, ..fault.clone() });
    }
    forms
}

pub struct Shrinker<F> {
    /// The smallest faults that have failed.
    pub faults: Vec<Fault>,
    tried: Vec<Vec<Fault>>,
    fails: F,
}

impl<E, F: FnMut(&[Fault]) -> Result<bool, E>> Shrinker<F> {
    pub fn new(faults: &[Fault], fails: F) -> Self {
        Shrinker { faults: faults.to_vec(), tried: vec![Vec::new(), faults.to_vec()], fails }
    }

    /// Keeps a new candidate if it fails, and returns whether it did.
    fn offer(&mut self, candidate: Vec<Fault>) -> Result<bool, E> {
        if self.tried.contains(&candidate) {
            return Ok(false);
        }
        self.tried.push(candidate.clone());
        let has_failed = (self.fails)(&candidate)?;
        if has_failed {
            self.faults = candidate;
        }
        Ok(has_failed)
    }

    /// Drops the load, the other faults and the formats, each as a whole, and then one by one.
    pub fn drop_faults(&mut self, middle: usize) -> Result<(), E> {
        self.offer(without(&self.faults, middle, is_load))?;
        self.offer(without(&self.faults, middle, |fault| !is_load(fault)))?;
        self.offer(shortened(&self.faults))?;
        self.offer(without(&self.faults, middle, |fault| {
            is_load(fault) && !fault.action.is_workload()
        }))?;
        let mut index = 0;
        while index < self.faults.len() {
            let mut candidate = self.faults.clone();
            remove(&mut candidate, index, middle);
            if !self.offer(candidate)? {
                index += 1;
            }
        }
        Ok(())
    }

    pub fn shrink_workloads(&mut self) -> Result<(), E> {
        for index in 0..self.faults.len() {
            if !self.faults[index].action.is_workload() {
                continue;
            }
            for dimension in Dimension::ALL {
                while self.offer(self.smaller(index, dimension))? {}
            }
        }
        Ok(())
    }

    /// Shortens each fault as far as possible.
    pub fn weaken_faults(&mut self) -> Result<(), E> {
        let mut index = 0;
        while index < self.faults.len() {
            if !self.weaken(index)? {
                index += 1;
            }
        }
        Ok(())
    }

    fn weaken(&mut self, index: usize) -> Result<bool, E> {
        for form in weakened(&self.faults[index]) {
            let mut candidate = self.faults.clone();
            candidate[index] = form;
            if self.offer(candidate)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn smaller(&self, index: usize, dimension: Dimension) -> Vec<Fault> {
        let mut candidate = self.faults.clone();
        dimension.shrink(&mut candidate[index]);
        candidate
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use super::*;

    const MIDDLE: usize = 31;

    fn fault(action: Action) -> Fault {
        Fault::without_request(action, "app")
    }

    fn backlog(inputs: usize) -> Fault {
        Fault { inputs: Some(inputs), partitions: Some(8), ..fault(Action::Backlog) }
    }

    /// Reduces a combined case for an application that fails if any fault meets a condition.
    fn reduced(is_harmful: fn(&Fault) -> bool) -> Vec<Fault> {
        let case = [
            Fault { record_bytes: Some(1_000), ..backlog(16_000) },
            fault(Action::Compression),
            fault(Action::EmptyHeader),
            fault(Action::Terminate),
        ];
        let fails = |faults: &[Fault]| Ok::<_, Infallible>(faults.iter().any(is_harmful));
        let mut shrinker = Shrinker::new(&case, fails);
        shrinker.drop_faults(MIDDLE).unwrap();
        shrinker.shrink_workloads().unwrap();
        shrinker.faults
    }

    #[test]
    fn a_fault_that_needs_no_load_moves_to_the_middle_of_a_round() {
        let expected = Fault { after_inputs: MIDDLE, ..fault(Action::Terminate) };
        assert_eq!(reduced(|fault| fault.action == Action::Terminate), [expected]);
    }

    #[test]
    fn one_format_is_separated_from_the_others() {
        let found = reduced(|fault| fault.action == Action::EmptyHeader);
        assert_eq!(found, [fault(Action::EmptyHeader)]);
    }

    #[test]
    fn a_backlog_keeps_only_the_size_that_matters() {
        let found = reduced(|fault| fault.inputs > Some(500) && fault.partitions.is_some());
        assert_eq!(found, [backlog(1_000)]);
    }

    #[test]
    fn the_faults_of_several_rounds_stay_in_their_rounds() {
        let in_new_round = |action| Fault { new_round: true, ..fault(action) };
        let rounds = [
            fault(Action::Terminate),
            in_new_round(Action::Kill),
            in_new_round(Action::BrokerRestart),
            fault(Action::Join),
        ];
        let fails = |faults: &[Fault]| {
            let has = |action| faults.iter().any(|fault| fault.action == action);
            Ok::<_, Infallible>(has(Action::Kill) && has(Action::Join))
        };
        let mut shrinker = Shrinker::new(&rounds, fails);
        shrinker.drop_faults(MIDDLE).unwrap();
        assert_eq!(shrinker.faults, [fault(Action::Kill), in_new_round(Action::Join)]);
    }

    #[test]
    fn a_chain_keeps_only_the_faults_and_lengths_that_matter() {
        let error = Some("NOT_COORDINATOR".into());
        let chain = [
            backlog(500),
            Fault { seconds: Some(50), ..fault(Action::Outage) },
            fault(Action::Kill),
            Fault { millis: Some(40_000), ..fault(Action::Hold) },
            Fault { error, ..fault(Action::RetriableError) },
        ];
        let fails = |faults: &[Fault]| {
            let mut rest = faults.iter().skip_while(|fault| fault.millis < Some(2_000));
            Ok::<_, Infallible>(rest.any(|fault| fault.action == Action::RetriableError))
        };
        let mut shrinker = Shrinker::new(&chain, fails);
        shrinker.drop_faults(MIDDLE).unwrap();
        shrinker.weaken_faults().unwrap();
        let hold = Fault { millis: Some(2_500), after_inputs: MIDDLE, ..fault(Action::Hold) };
        assert_eq!(shrinker.faults, [hold, fault(Action::RetriableError)]);
    }

    #[test]
    fn rounds_stay_separate_without_their_workloads() {
        let second = Fault { new_round: true, ..backlog(500) };
        let rounds = [backlog(500), fault(Action::Kill), second, fault(Action::Terminate)];
        let rest = without(&rounds, MIDDLE, is_load);
        assert!(matches!(&rest[..], [first, second] if !first.new_round && second.new_round));
    }
}
