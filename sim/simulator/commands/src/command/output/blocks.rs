//! The parts of a report for people, as text and as HTML.

use std::fmt::Write as _;

use super::junit::{escape, escape_lines};
use crate::command::print::{row, unwrapped_row};
use crate::run::Verdict;

/// A label, and the text that follows it.
pub type Labeled = (&'static str, String);

/// The labels of rows that must not be wrapped, because users copy them.
const VERBATIM: [&str; 2] = ["fix", "reproduce"];
/// The labels of other rows that stay on one line.
const UNWRAPPED: [&str; 2] = ["next", "not checked"];

pub enum Block {
    /// Lines that are formatted already.
    Text(String),
    Rows(Vec<Labeled>),
    /// One line, and rows that are indented below it.
    Titled {
        title: String,
        rows: Vec<Labeled>,
    },
    /// The first row and the first column are headers.
    Table(Vec<Vec<Cell>>),
    /// The text has these blocks only if they are open.
    Details {
        title: String,
        is_open: bool,
        blocks: Vec<Block>,
    },
}

impl Block {
    /// Returns the number of lines in its text.
    pub fn lines(&self) -> usize {
        block_text(self).lines().count()
    }

    fn is_only_title(&self) -> bool {
        matches!(self, Block::Titled { rows, .. } if rows.is_empty())
    }
}

pub struct Cell {
    pub text: String,
    /// Whether the page highlights it.
    pub is_problem: bool,
}

impl Cell {
    pub fn plain(text: impl Into<String>) -> Cell {
        Cell { text: text.into(), is_problem: false }
    }
}

/// Returns the label of a row, or nothing if it repeats the previous one and is not a verdict.
fn shown_label(rows: &[Labeled], index: usize) -> &'static str {
    let (label, _) = rows[index];
    let verdicts = [Verdict::Held, Verdict::Violated, Verdict::Undecided].map(Verdict::name);
    let is_repeated = index > 0 && rows[index - 1].0 == label;
    if is_repeated && !verdicts.contains(&label) { "" } else { label }
}

pub fn text(blocks: &[Block]) -> String {
    let paragraphs = blocks.chunk_by(|one, next| one.is_only_title() && next.is_only_title());
    let paragraphs = paragraphs.map(|blocks| blocks.iter().map(block_text).collect::<String>());
    paragraphs.filter(|text| !text.is_empty()).collect::<Vec<_>>().join("\n")
}

fn block_text(block: &Block) -> String {
    match block {
        Block::Text(text) => text.clone(),
        Block::Titled { title, rows } => {
            let mut text = title.replace(char::is_control, " ") + "\n";
            let rows = block_text(&Block::Rows(rows.clone()));
            text.extend(rows.lines().map(|line| format!("  {line}\n")));
            text
        }
        Block::Details { is_open: false, .. } => String::new(),
        Block::Details { title, blocks, .. } => {
            row("report", &title.replace(char::is_control, " ")) + &text(blocks)
        }
        Block::Rows(rows) => {
            let mut lines = String::new();
            for (index, (label, text)) in rows.iter().enumerate() {
                let format = if VERBATIM.contains(label) || UNWRAPPED.contains(label) {
                    unwrapped_row
                } else {
                    row
                };
                lines += &format(shown_label(rows, index), &text.replace(char::is_control, " "));
            }
            lines
        }
        Block::Table(rows) => {
            let width = |column: usize| rows.iter().map(|row| row[column].text.len()).max();
            let line = |cells: &Vec<Cell>| {
                let mut line = String::new();
                for (column, Cell { text, .. }) in cells.iter().enumerate() {
                    let _ = write!(line, "{text:0$}  ", width(column).unwrap_or(0));
                }
                format!("{}\n", line.trim_end())
            };
            rows.iter().map(line).collect()
        }
    }
}

pub fn html(blocks: &[Block]) -> String {
    include_str!("../../page/check.html").replace("REPORT", &html_body(blocks))
}

fn html_body(blocks: &[Block]) -> String {
    let mut body = String::new();
    for block in blocks {
        match block {
            Block::Text(text) => body += &format!("<pre>{}</pre>\n", escape_lines(text)),
            Block::Titled { title, rows } => {
                let _ = writeln!(body, "<h2>{}</h2>", escape(title));
                body += &html_body(&[Block::Rows(rows.clone())]);
            }
            Block::Details { title, is_open, blocks } => {
                let open = if *is_open { " open" } else { "" };
                let _ = writeln!(body, "<details{open}><summary>{}</summary>", escape(title));
                body += &(html_body(blocks) + "</details>\n");
            }
            Block::Rows(rows) => {
                body.push_str("<dl>\n");
                for (index, (label, text)) in rows.iter().enumerate() {
                    if !shown_label(rows, index).is_empty() {
                        let _ = write!(body, "<dt>{label}</dt>");
                    }
                    let tag = if VERBATIM.contains(label) { "code" } else { "span" };
                    let _ = writeln!(body, "<dd><{tag}>{}</{tag}></dd>", escape(text));
                }
                body.push_str("</dl>\n");
            }
            Block::Table(rows) => {
                body.push_str("<div><table>\n");
                for (number, cells) in rows.iter().enumerate() {
                    body.push_str("<tr>");
                    for (column, cell) in cells.iter().enumerate() {
                        let tag = if number == 0 || column == 0 { "th" } else { "td" };
                        let class = if cell.is_problem { " class=\"found\"" } else { "" };
                        let _ = write!(body, "<{tag}{class}>{}</{tag}>", escape(&cell.text));
                    }
                    body.push_str("</tr>\n");
                }
                body.push_str("</table></div>\n");
            }
        }
    }
    body
}
