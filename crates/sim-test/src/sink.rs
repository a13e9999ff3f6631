//! Where outputs go, if not to a topic.

use std::time::Instant;

use seedlog_stores::{self as stores, Reader, Row, StoreError, StoreErrorKind, Table};

use crate::inputs::{Finder, Inputs};
use crate::process::{
    COMMAND_TIMEOUT, Group, Parameters, ProcessError, Script, describe, replace_file,
};

/// The content of a sink at one moment.
pub struct Snapshot {
    /// The input of each occurrence of a token. One line may have many rows.
    pub rows: Vec<usize>,
    /// Why the content is wrong, if the sink can tell.
    pub failure: Option<String>,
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
        Ok(self.read()?.map(|snapshot| Snapshot {
            rows: tokens(&self.inputs.finder, &snapshot),
            failure: snapshot.failure,
        }))
    }
}

impl Reader for Sink<'_> {
    fn read(&mut self) -> Result<Option<stores::Snapshot>, StoreError> {
        let Some((started, group)) = &mut self.running else { return Ok(None) };
        let Some((status, stdout)) = group.output() else {
            if started.elapsed() > COMMAND_TIMEOUT {
                let message = "check: the command did not end within 30 s";
                return Err(StoreError::new(StoreErrorKind::Read, message));
            }
            return Ok(None);
        };
        let mut snapshot = lines(&stdout);
        if !status.success() {
            let printed = String::from_utf8_lossy(&stdout);
            let logged = group.log.lines().pop().map(|(_, line)| line);
            let last = logged.or(printed.lines().last().map(|line| self.script.test.redact(line)));
            let last = last.iter().flat_map(|line| ": ".chars().chain(line.chars()));
            let last: String = last.filter(|it| !it.is_control()).take(200).collect();
            snapshot.failure = Some(format!("{}{last}", describe(status)));
        }
        self.running = None;
        Ok(Some(snapshot))
    }
}

/// Returns one table with a row for each line.
fn lines(output: &[u8]) -> stores::Snapshot {
    let mut table = Table::default();
    let lines = output.split(|byte| *byte == b'\n');
    table.rows.extend(lines.map(|line| Row::new(vec![Some(line.into())])));
    stores::Snapshot::new(vec![table.into()])
}

fn tokens(finder: &Finder, snapshot: &stores::Snapshot) -> Vec<usize> {
    let rows = snapshot.tables.iter().flat_map(|table| &table.rows);
    rows.flat_map(|row| row.values.iter().flatten()).flat_map(|line| finder.in_line(line)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_occurrence_of_a_token_counts() {
        let output = b"[731900001, 731900002, 731900001]\n731900002";
        assert_eq!(tokens(&Finder::new(2), &lines(output)), [0, 1, 0, 1]);
    }
}
