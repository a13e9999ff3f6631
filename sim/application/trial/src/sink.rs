//! Where outputs go, if not to a topic.

use std::time::Instant;

use seedlog_stores::{StoreError, StoreErrorKind};

use crate::inputs::{Finder, Inputs};
use crate::process::{
    COMMAND_TIMEOUT, Group, Parameters, ProcessError, Script, describe, replace_file,
};

const MAX_ERROR_LINES: usize = 30;

/// The content of a sink at one moment.
#[derive(Default)]
pub struct Snapshot {
    /// The input of each occurrence of a token. One line may have many rows.
    pub rows: Vec<usize>,
    /// Why the content is wrong, if the sink can tell.
    pub failure: Option<String>,
    pub exit_code: Option<i32>,
    /// The last lines on stderr, after a failure.
    pub errors: Vec<String>,
}

/// Reads a sink with the command of `--check`. That takes time, during which the trial goes on.
pub struct Sink<'a> {
    pub script: Script<'a>,
    pub inputs: &'a Inputs,
    pub running: Option<(Instant, Group<'a>)>,
}

/// Writes the values of some inputs to the file that `{inputs}` names.
pub fn write_inputs(
    inputs: &Inputs,
    numbers: impl IntoIterator<Item = usize>,
    parameters: &Parameters,
) -> Result<(), ProcessError> {
    let path = &parameters.inputs;
    replace_file(path, &path.with_extension("new"), &inputs.lines(numbers))
}

impl Sink<'_> {
    /// Begins to read. `written` has the numbers of the inputs so far.
    pub fn begin_read(&mut self, written: Vec<usize>) -> Result<(), ProcessError> {
        write_inputs(self.inputs, written, &self.script.parameters)?;
        let group = self.script.start()?;
        self.running = Some((Instant::now(), group));
        Ok(())
    }

    /// Returns the content once the read has ended.
    pub fn poll(&mut self) -> Result<Option<Snapshot>, StoreError> {
        let Some((started, group)) = &mut self.running else { return Ok(None) };
        let Some((status, stdout)) = group.output() else {
            if started.elapsed() > COMMAND_TIMEOUT {
                let message = "check: the command did not end within 30 s";
                return Err(StoreError::new(StoreErrorKind::Read, message));
            }
            return Ok(None);
        };
        let rows = tokens_in(&stdout, &self.inputs.finder);
        let mut snapshot = Snapshot { rows, exit_code: status.code(), ..Snapshot::default() };
        if !status.success() {
            let printed = String::from_utf8_lossy(&stdout);
            snapshot.errors = group.log.lines().into_iter().map(|(_, line)| line).collect();
            snapshot.errors.drain(..snapshot.errors.len().saturating_sub(MAX_ERROR_LINES));
            let logged = snapshot.errors.last().cloned();
            let last = logged.or(printed.lines().last().map(|line| self.script.test.redact(line)));
            let last = last.iter().flat_map(|line| ": ".chars().chain(line.chars()));
            let last: String = last.filter(|it| !it.is_control()).take(200).collect();
            snapshot.failure = Some(format!("{}{last}", describe(status)));
        }
        self.running = None;
        Ok(Some(snapshot))
    }
}

fn tokens_in(stdout: &[u8], finder: &Finder) -> Vec<usize> {
    stdout.split(|byte| *byte == b'\n').flat_map(|line| finder.in_line(line)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_occurrence_of_a_token_counts() {
        let output = b"[731900001, 731900002, 731900001]\n731900002";
        assert_eq!(tokens_in(output, &Finder::new(2)), [0, 1, 0, 1]);
    }
}
