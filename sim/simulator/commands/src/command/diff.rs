//! `sim diff`: finds the first event at which two runs diverge.

use std::collections::VecDeque;
use std::sync::Arc;

use super::cli::DiffArgs;
use super::error::CommandError;
use super::execute::first_difference;
use super::{execute, print};
use crate::run::{Format, Run, Trace};
use crate::scenario::Scenario;

/// Steps both runs together, and compares their digests after every event.
pub fn command(args: &DiffArgs) -> Result<u8, CommandError> {
    let (one, seed) = execute::load_file(&args.one, &args.set, args.seed)?;
    let mut set = args.set.clone();
    set.extend(args.other_set.iter().cloned());
    let other_seed = args.other_seed.unwrap_or(seed);
    let (other, _) = execute::load_file(&args.other, &set, Some(other_seed))?;
    let runs = (Run::new(&one, seed, true), Run::new(&other, other_seed, true));
    let diverged = first_difference(runs.0, runs.1);
    let Some(event) = diverged else {
        print::out("the runs are the same\n");
        return Ok(0);
    };
    let (event, traces) = first_trace_difference([(&one, seed), (&other, other_seed)], event);
    print::out(&format!("the runs diverge at event {event}\n"));
    for (name, lines) in ["first run", "second run"].into_iter().zip(traces) {
        print::out(&format!("\n{name}:\n"));
        for line in lines {
            print::out(&format!("  {line}\n"));
        }
    }
    Ok(1)
}

/// The number of events shown before the divergence.
const CONTEXT_EVENTS: u64 = 5;
/// How many events to search for a difference in the traces after the digests differ.
const SEARCH_EVENTS: u64 = 10_000;

/// Returns the first event at which the traces differ, and the end of both traces. The digests can
/// differ earlier, because a trace omits details of each event.
fn first_trace_difference(runs: [(&Arc<Scenario>, u64); 2], event: u64) -> (u64, [Vec<String>; 2]) {
    let from = event.saturating_sub(CONTEXT_EVENTS);
    let mut runs = runs.map(|(scenario, seed)| {
        let mut run = Run::new(scenario, seed, true);
        run.watch.trace = Some(Trace::new(from, u64::MAX, Format::Text, Vec::new()));
        run
    });
    let mut recent: VecDeque<[Vec<String>; 2]> = VecDeque::new();
    loop {
        let more = runs.each_mut().map(Run::step);
        let at = runs[0].world.events().min(runs[1].world.events());
        let traces = runs.each_mut().map(|run| {
            let trace = run.watch.trace.as_mut();
            trace.map(|trace| std::mem::take(&mut trace.lines)).unwrap_or_default()
        });
        let diverged = traces[0] != traces[1] || more != [true, true] || at > event + SEARCH_EVENTS;
        recent.push_back(traces);
        if diverged {
            let lines =
                |side: usize| recent.iter().flat_map(|traces| traces[side].clone()).collect();
            return (at, [lines(0), lines(1)]);
        }
        if recent.len() > usize::try_from(CONTEXT_EVENTS).expect("the constant fits usize") {
            recent.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_printed_traces_differ_in_their_last_event() {
        let scenario = Scenario::parse("s.toml", "# Nothing is lost.", &[]).map(Arc::new);
        let scenario = scenario.expect("the scenario is valid");
        let runs = || [1, 2].map(|seed| Run::new(&scenario, seed, true));
        let [one, other] = runs();
        let event = first_difference(one, other).expect("seeds differ");
        let (at, [one, other]) = first_trace_difference([(&scenario, 1), (&scenario, 2)], event);
        assert!(at >= event && one != other, "{one:#?}");
        let same = one.iter().zip(&other).take_while(|(one, other)| one == other).count();
        let number = |line: &String| line.split_whitespace().next().map(str::to_owned);
        let last = number(&one[one.len() - 1]);
        assert_eq!(number(&one[same.min(one.len() - 1)]), last, "{one:#?}\n{other:#?}");
    }
}
