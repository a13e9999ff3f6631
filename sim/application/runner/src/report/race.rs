//! Shows the two handlers of a race side by side.

use super::Row;
use crate::diagnosis::Interleaving;

pub const RACE: &str = "race";

/// Returns a row with a line for the names of the handlers, and one for each request.
pub fn row(Interleaving { handlers, requests, .. }: &Interleaving) -> Row {
    let mut cells = vec![[&*handlers[0], &*handlers[1]]];
    for request in requests {
        let mut line = ["", ""];
        line[request.handler] = &request.text;
        cells.push(line);
    }
    let width = cells.iter().map(|[left, _]| left.chars().count()).max().unwrap_or(0);
    let lines =
        cells.iter().map(|[left, right]| format!("{left:width$} | {right}").trim_end().to_owned());
    (RACE, Vec::from_iter(lines).join("\n"))
}
