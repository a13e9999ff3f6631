//! `sim diff`: the first event at which two runs part.

use std::collections::VecDeque;
use std::sync::Arc;

use super::cli::DiffArgs;
use super::execute::first_difference;
use super::{execute, print};
use crate::run::{Format, Run, Trace};
use crate::scenario::Scenario;

/// Runs both in step and compares digests after every event.
///
/// # Errors
/// The line to show to the user.
pub fn command(args: &DiffArgs) -> Result<u8, String> {
    let (one, seed) = execute::load_file(&args.one, &args.set, args.seed)?;
    let mut set = args.set.clone();
    set.extend(args.other_set.iter().cloned());
    let other_seed = args.other_seed.unwrap_or(seed);
    let (other, _) = execute::load_file(&args.other, &set, Some(other_seed))?;
    let runs = (Run::new(&one, seed, true), Run::new(&other, other_seed, true));
    let parted = first_difference(runs.0, runs.1);
    let Some(event) = parted else {
        print::out("the runs are the same\n");
        return Ok(0);
    };
    let (event, told) = first_that_reads_differently([(&one, seed), (&other, other_seed)], event);
    print::out(&format!("the runs part at event {event}\n"));
    for (name, lines) in ["one", "other"].into_iter().zip(told) {
        print::out(&format!("\n{name}:\n"));
        for line in lines {
            print::out(&format!("  {line}\n"));
        }
    }
    Ok(1)
}

/// Events shown before the one at which two runs part.
const BEFORE: u64 = 5;
/// How many events later the traces have to differ, too. After that the search ends.
const SHOWS_WITHIN: u64 = 10_000;

/// The traces of both runs up to the first event at which they differ. Digests may differ earlier,
/// as a trace leaves out a part of each event.
fn first_that_reads_differently(
    runs: [(&Arc<Scenario>, u64); 2],
    event: u64,
) -> (u64, [Vec<String>; 2]) {
    let from = event.saturating_sub(BEFORE);
    let mut runs = runs.map(|(scenario, seed)| {
        let mut run = Run::new(scenario, seed, true);
        run.watch.trace = Some(Trace::new(from, u64::MAX, Format::Text, Vec::new()));
        run
    });
    let mut recent: VecDeque<[Vec<String>; 2]> = VecDeque::new();
    loop {
        let more = runs.each_mut().map(Run::step);
        let at = runs[0].world.events().min(runs[1].world.events());
        let told = runs.each_mut().map(|run| {
            let trace = run.watch.trace.as_mut();
            trace.map(|trace| std::mem::take(&mut trace.lines)).unwrap_or_default()
        });
        let parted = told[0] != told[1] || more != [true, true] || at > event + SHOWS_WITHIN;
        recent.push_back(told);
        if parted {
            let lines = |side: usize| recent.iter().flat_map(|told| told[side].clone()).collect();
            return (at, [lines(0), lines(1)]);
        }
        if recent.len() > usize::try_from(BEFORE).expect("it is small") {
            recent.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_shown_of_two_runs_differs_in_its_last_event() {
        let scenario = Scenario::parse("s.toml", "# Nothing is lost.", &[]);
        let scenario = Arc::new(scenario.expect("a sound scenario"));
        let runs = || [1, 2].map(|seed| Run::new(&scenario, seed, true));
        let [one, other] = runs();
        let event = first_difference(one, other).expect("seeds differ");
        let (at, [one, other]) =
            first_that_reads_differently([(&scenario, 1), (&scenario, 2)], event);
        assert!(at >= event && one != other, "{one:#?}");
        let same = one.iter().zip(&other).take_while(|(one, other)| one == other).count();
        let number = |line: &String| line.split_whitespace().next().map(str::to_owned);
        let last = number(&one[one.len() - 1]);
        assert_eq!(number(&one[same.min(one.len() - 1)]), last, "{one:#?}\n{other:#?}");
    }
}
