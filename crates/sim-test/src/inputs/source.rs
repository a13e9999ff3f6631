//! Reads the lines of `--input-file` and `--input-command`, and stops at the first exceeded limit.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read as _};
use std::path::Path;

use seedlog_sim_cluster::scenario::text::decoded;

use super::{MAX_COUNT, MAX_SIZE, too_large};
use crate::process::{Reading, Workspace};
use crate::spec::Test;

const COMMAND: &str = "input-command";
/// A line is cut here, which leaves room for a byte order mark and the line ending.
const MAX_LINE: usize = MAX_SIZE + 8;
/// The most bytes of empty lines, so that a source without values ends.
const MAX_BLANK: usize = 1 << 20;
/// A UTF-16 file is decoded as a whole.
const MAX_UTF_16: usize = 64 << 20;

pub struct Line {
    pub number: usize,
    pub text: String,
}

/// The lines of a file or a command that are not empty. There is at least one.
pub struct Source {
    pub name: String,
    pub lines: Vec<Line>,
}

/// Reads the file or the command of a test, if it has one.
pub fn read(test: &Test, workspace: &Workspace) -> Result<Option<Source>, String> {
    let count = test.spec.count;
    let source = match (&test.spec.value, &test.spec.input_file, &test.spec.input_command) {
        (_, None, None) => return Ok(None),
        (None, Some(file), None) => {
            let name = file.display().to_string();
            Source { lines: read_file(&test.directory.join(file), &name, count)?, name }
        }
        (None, None, Some(command)) => {
            let lines = workspace.stream(COMMAND, command, test, move |stdout| {
                let value = read_lines(BufReader::new(stdout), COMMAND, count);
                let is_complete = value.as_ref().is_ok_and(|lines| Some(lines.len()) != count);
                Reading { value, is_complete }
            })??;
            Source { name: COMMAND.into(), lines }
        }
        _ => return Err("give only one of value, input-file and input-command".into()),
    };
    if source.lines.is_empty() {
        return Err(format!("{}: there are no values; write one per line", source.name));
    }
    Ok(Some(source))
}

fn read_file(path: &Path, name: &str, count: Option<usize>) -> Result<Vec<Line>, String> {
    let failed = |error: io::Error| {
        format!("{}: cannot be read: {error}; name a JSON Lines file", path.display())
    };
    let mut file = BufReader::new(File::open(path).map_err(failed)?);
    if !matches!(file.fill_buf().map_err(failed)?, [0xff, 0xfe, ..] | [0xfe, 0xff, ..]) {
        return read_lines(file, name, count);
    }
    let mut bytes = Vec::new();
    file.take(u64::try_from(MAX_UTF_16).unwrap_or(0)).read_to_end(&mut bytes).map_err(failed)?;
    match decoded(&bytes) {
        Ok(text) if bytes.len() < MAX_UTF_16 => read_lines(text.as_bytes(), name, count),
        _ => Err(format!("{name}: the UTF-16 text is invalid or too long; save it as UTF-8")),
    }
}

/// Reads `count` lines that are not empty, or all of them.
fn read_lines(
    mut from: impl BufRead,
    name: &str,
    count: Option<usize>,
) -> Result<Vec<Line>, String> {
    let mut lines = Vec::new();
    let mut bytes = Vec::new();
    let (mut number, mut blank) = (0, 0);
    while Some(lines.len()) != count {
        bytes.clear();
        number += 1;
        let mut line = (&mut from).take(u64::try_from(MAX_LINE).unwrap_or(0));
        match line.read_until(b'\n', &mut bytes) {
            Ok(0) => break,
            Ok(MAX_LINE) => return Err(format!("{name}:{number}: {}", too_large())),
            Ok(_) => {}
            Err(error) => return Err(format!("{name}: cannot be read: {error}")),
        }
        let Ok(mut text) = str::from_utf8(&bytes) else {
            return Err(format!("{name}:{number}: is not valid UTF-8; write it as UTF-8"));
        };
        if number == 1 {
            text = text.strip_prefix('\u{feff}').unwrap_or(text);
        }
        if text.trim().is_empty() {
            blank += bytes.len();
            if blank > MAX_BLANK {
                return Err(format!(
                    "{name}:{number}: there are too many empty lines; remove them"
                ));
            }
        } else if lines.len() == MAX_COUNT {
            return Err(format!(
                "{name}: expected 1 to {MAX_COUNT} inputs, found more; set --count"
            ));
        } else {
            lines.push(Line { number, text: text.lines().next().unwrap_or_default().into() });
        }
    }
    Ok(lines)
}
