//! Aligned text tables that are safe to print on a terminal.

use unicode_width::UnicodeWidthStr;

/// A table with `N` columns and a header row.
pub struct Table<const N: usize> {
    headers: [&'static str; N],
    lines: Vec<[String; N]>,
}

impl<const N: usize> Table<N> {
    pub fn new(headers: [&'static str; N]) -> Self {
        Table { headers, lines: Vec::new() }
    }

    pub fn add(&mut self, cells: [String; N]) {
        self.lines.push(cells.map(|cell| printable(&cell)));
    }

    pub fn is_empty(&self) -> bool {
        self.lines.is_empty()
    }

    /// Renders the table. Numeric columns are right-aligned.
    pub fn text(&self) -> String {
        let column = |at: usize| self.lines.iter().map(move |line| line[at].as_str());
        let widths: [usize; N] = std::array::from_fn(|at| {
            let widest = column(at).map(UnicodeWidthStr::width).max();
            widest.unwrap_or(0).max(self.headers[at].width())
        });
        let is_number = |cell: &str| cell.parse::<i128>().is_ok();
        let numbers: [bool; N] = std::array::from_fn(|at| {
            column(at).any(is_number) && column(at).all(|cell| cell == NONE || is_number(cell))
        });
        let line = |cells: [&str; N]| {
            let mut line = String::new();
            for (at, cell) in cells.into_iter().enumerate() {
                let space = " ".repeat(widths[at] - cell.width());
                let (before, after) =
                    if numbers[at] { (space, String::new()) } else { (String::new(), space) };
                line += &format!("{before}{cell}{after}  ");
            }
            format!("{}\n", line.trim_end())
        };
        let lines = self.lines.iter().map(|cells| line(cells.each_ref().map(String::as_str)));
        [line(self.headers)].into_iter().chain(lines).collect()
    }
}

/// A cell without a value.
pub const NONE: &str = "-";

/// Formats an optional cell value.
pub fn or_none(value: Option<impl ToString>) -> String {
    value.map_or(NONE.to_owned(), |value| value.to_string())
}

/// Escapes control characters, invisible characters and bidirectional overrides.
pub fn printable(text: &str) -> String {
    let mut out = String::new();
    for c in text.chars() {
        let hides_or_turns = matches!(
            c,
            '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{feff}'
        );
        if c.is_control() || hides_or_turns {
            out.extend(c.escape_default());
        } else {
            out.push(c);
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_aligned_and_control_characters_are_escaped() {
        let mut table = Table::new(["NAME", "SIZE", "OWNER"]);
        for (name, size, owner) in
            [("a", "1", "x"), ("日本", "10", "\u{1b}[2J"), ("b\nc", NONE, "\u{202e}é")]
        {
            table.add([name, size, owner].map(str::to_owned));
        }
        let text = "NAME  SIZE  OWNER\n\
                    a        1  x\n\
                    日本    10  \\u{1b}[2J\n\
                    b\\nc     -  \\u{202e}é\n";
        assert_eq!(table.text(), text);
    }
}
