//! Shows the two handlers of a race side by side.

use super::Row;
use crate::diagnosis::Interleaving;

/// Returns a row with the names of the handlers, and one without a label for each request.
pub fn rows(Interleaving { handlers, requests, .. }: &Interleaving) -> Vec<Row> {
    let mut cells = vec![[&*handlers[0], &*handlers[1]]];
    for request in requests {
        let mut line = ["", ""];
        line[request.handler] = &request.text;
        cells.push(line);
    }
    let width = cells.iter().map(|[left, _]| left.chars().count()).max().unwrap_or(0);
    let lines =
        cells.iter().map(|[left, right]| format!("{left:width$} | {right}").trim_end().into());
    ["race"].into_iter().chain(std::iter::repeat("")).zip(lines).collect()
}
