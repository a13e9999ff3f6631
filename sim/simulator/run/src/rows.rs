//! Formats the labeled rows of text reports.

use std::fmt::Write as _;

/// Width of the label column.
const LABEL: usize = 12;
/// Column at which text wraps.
pub(crate) const WIDTH: usize = 100;

/// Formats a labeled row as one line, so that its text can be searched for or copied.
#[must_use]
pub fn unwrapped_row(label: &str, text: &str) -> String {
    format!("{label:LABEL$}{text}\n")
}

/// Formats a labeled row, and wraps it between words.
#[must_use]
pub fn row(label: &str, text: &str) -> String {
    wrap(label, text.split(' '))
}

/// Formats a comma-separated list as a labeled row, and wraps it between items. Returns an empty
/// string for an empty list.
#[must_use]
pub fn list_row(label: &str, items: impl IntoIterator<Item = String>) -> String {
    let mut items: Vec<String> = items.into_iter().collect();
    let Some((_, others)) = items.split_last_mut() else { return String::new() };
    others.iter_mut().for_each(|item| item.push(','));
    wrap(label, items.iter().map(String::as_str))
}

fn wrap<'a>(label: &str, pieces: impl Iterator<Item = &'a str>) -> String {
    let mut text = format!("{label:LABEL$}");
    let mut column = LABEL;
    for piece in pieces {
        let width = piece.chars().count();
        if column > LABEL && column + 1 + width > WIDTH {
            let _ = write!(text, "\n{:LABEL$}", "");
            column = LABEL;
        } else if column > LABEL {
            text.push(' ');
            column += 1;
        }
        column += width;
        text.push_str(piece);
    }
    text + "\n"
}
