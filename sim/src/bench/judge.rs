//! Measures how the judgment of a `sim test` trial grows with its inputs. An event is one input.

use seedlog_runner::bench::{Output, judge_trial};

use super::Measure;

pub struct Trial {
    pub name: &'static str,
    output: Output,
    inputs: usize,
    fails: bool,
}

/// The small ones come first, because the allocator keeps the memory of earlier workloads.
#[rustfmt::skip]
pub const TRIALS: [Trial; 12] = [
    Trial { name: "judge/10k/topic/holds", output: Output::Topic, inputs: 10_000, fails: false },
    Trial { name: "judge/10k/topic/fails", output: Output::Topic, inputs: 10_000, fails: true },
    Trial { name: "judge/10k/table/holds", output: Output::Table, inputs: 10_000, fails: false },
    Trial { name: "judge/10k/table/fails", output: Output::Table, inputs: 10_000, fails: true },
    Trial { name: "judge/10k/calls/holds", output: Output::Calls, inputs: 10_000, fails: false },
    Trial { name: "judge/10k/calls/fails", output: Output::Calls, inputs: 10_000, fails: true },
    Trial { name: "judge/100k/topic/holds", output: Output::Topic, inputs: 100_000, fails: false },
    Trial { name: "judge/100k/topic/fails", output: Output::Topic, inputs: 100_000, fails: true },
    Trial { name: "judge/100k/table/holds", output: Output::Table, inputs: 100_000, fails: false },
    Trial { name: "judge/100k/table/fails", output: Output::Table, inputs: 100_000, fails: true },
    Trial { name: "judge/100k/calls/holds", output: Output::Calls, inputs: 100_000, fails: false },
    Trial { name: "judge/100k/calls/fails", output: Output::Calls, inputs: 100_000, fails: true },
];

impl Trial {
    pub fn run(&self) -> Measure {
        let mut problems = 0;
        let measure = Measure::of(self.name, || {
            problems = judge_trial(self.output, self.inputs, self.fails);
            self.inputs.try_into().unwrap_or(u64::MAX)
        });
        measure.with("problems", problems)
    }
}
