//! Reads the lines of a file or of `--input-command`, and stops at the first exceeded limit.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read as _};
use std::path::Path;

use super::error::InputError;
use super::{MAX_COUNT, MAX_SIZE};
use crate::process::{ParsedOutput, Workspace};
use crate::spec::{Format, Test};

const COMMAND: &str = "input-command";
/// A line is cut here, which leaves room for the escapes of a binary sample.
const MAX_LINE: usize = 7 * MAX_SIZE;
const MAX_PRELOAD: usize = 16 << 20;
/// The most bytes of empty lines, so that a source without values ends.
const MAX_BLANK: usize = 1 << 20;
/// A UTF-16 file is decoded as a whole.
const MAX_UTF_16: usize = 64 << 20;

pub struct Line {
    pub number: usize,
    pub bytes: Vec<u8>,
}

/// The lines of a file or a command that are not empty. There is at least one.
pub struct Source {
    pub name: String,
    pub lines: Vec<Line>,
}

impl Source {
    fn new(name: String, lines: Vec<Line>) -> Result<Source, InputError> {
        if lines.is_empty() {
            return Err(InputError::NoValues { name });
        }
        Ok(Source { name, lines })
    }
}

/// Reads the file or the command of a topic, if it has one.
pub fn read(
    test: &Test,
    format: &Format,
    workspace: &Workspace,
) -> Result<Option<Source>, InputError> {
    let count = test.spec.count;
    if format.value_options() > 1 {
        Err(InputError::SeveralSources)
    } else if let Some(file) = format.input_file.as_ref().or(format.input_records.as_ref()) {
        let name = file.display().to_string();
        let lines = read_file(&test.directory.join(file), &name, count)?;
        Source::new(name, lines).map(Some)
    } else if let Some(command) = &format.input_command {
        let lines = workspace.stream(COMMAND, command, test, move |stdout| {
            let value = read_lines(BufReader::new(stdout), COMMAND, count);
            let is_complete = value.as_ref().is_ok_and(|lines| Some(lines.len()) != count);
            ParsedOutput { value, is_complete }
        })??;
        Source::new(COMMAND.into(), lines).map(Some)
    } else {
        Ok(None)
    }
}

pub fn read_preload(test: &Test, file: &Path) -> Result<Source, InputError> {
    let name = file.display().to_string();
    let lines = read_file(&test.directory.join(file), &name, Some(MAX_COUNT + 1))?;
    if lines.len() > MAX_COUNT || lines.iter().map(|it| it.bytes.len()).sum::<usize>() > MAX_PRELOAD
    {
        return Err(InputError::LargePreload { name });
    }
    Source::new(name, lines)
}

fn read_file(path: &Path, name: &str, count: Option<usize>) -> Result<Vec<Line>, InputError> {
    let failed = |error: io::Error| InputError::UnreadableFile { path: path.into(), source: error };
    let mut file = BufReader::new(File::open(path).map_err(failed)?);
    if !matches!(file.fill_buf().map_err(failed)?, [0xff, 0xfe, ..] | [0xfe, 0xff, ..]) {
        return read_lines(file, name, count);
    }
    let mut bytes = Vec::new();
    file.take(u64::try_from(MAX_UTF_16).unwrap_or(0)).read_to_end(&mut bytes).map_err(failed)?;
    match seedlog_text::decode(&bytes) {
        Ok(text) if bytes.len() < MAX_UTF_16 => read_lines(text.as_bytes(), name, count),
        _ => Err(InputError::Utf16 { name: name.into() }),
    }
}

/// Reads `count` lines that are not empty, or all of them.
fn read_lines(
    mut from: impl BufRead,
    name: &str,
    count: Option<usize>,
) -> Result<Vec<Line>, InputError> {
    let mut lines = Vec::new();
    let mut bytes = Vec::new();
    let mut number = 0;
    let mut blank = 0;
    while Some(lines.len()) != count {
        bytes.clear();
        number += 1;
        let mut line = (&mut from).take(u64::try_from(MAX_LINE).unwrap_or(0));
        match line.read_until(b'\n', &mut bytes) {
            Ok(0) => break,
            Ok(MAX_LINE) => return Err(InputError::TooLarge.at(format!("{name}:{number}"))),
            Ok(_) => {}
            Err(error) => return Err(InputError::Read { name: name.into(), source: error }),
        }
        let mut text = bytes.strip_suffix(b"\n").unwrap_or(&bytes);
        text = text.strip_suffix(b"\r").unwrap_or(text);
        if number == 1 {
            text = text.strip_prefix("\u{feff}".as_bytes()).unwrap_or(text);
        }
        if str::from_utf8(text).is_ok_and(|text| text.trim().is_empty()) {
            blank += bytes.len();
            if blank > MAX_BLANK {
                return Err(InputError::EmptyLines { name: name.into(), number });
            }
        } else if lines.len() == MAX_COUNT && count.is_none() {
            return Err(InputError::TooManyLines { name: name.into() });
        } else {
            lines.push(Line { number, bytes: text.into() });
        }
    }
    Ok(lines)
}
