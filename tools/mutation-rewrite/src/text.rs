//! Source edits that preserve line numbers, so that a panic or compiler error in the rewritten file
//! points to the right line of the original.

use std::ops::Range;

#[derive(Default)]
pub struct Edits(Vec<Edit>);

struct Edit {
    range: Range<usize>,
    /// Orders edits at the same position: closing text comes first, inner before outer.
    rank: isize,
    text: String,
}

impl Edits {
    /// Inserts text before and after `code`. If the same code is wrapped twice, the first call is
    /// the outer one.
    pub fn wrap(&mut self, code: Range<usize>, before: String, after: &str) {
        let rank = self.0.len().cast_signed() + 1;
        self.0.push(Edit { range: code.start..code.start, rank, text: before });
        self.0.push(Edit { range: code.end..code.end, rank: -rank, text: after.into() });
    }

    /// Replaces `code`, which must not overlap any other edit.
    pub fn replace(&mut self, code: Range<usize>, text: &str) {
        self.0.push(Edit { range: code, rank: isize::MAX, text: text.into() });
    }

    pub fn apply(mut self, source: &str) -> String {
        self.0.sort_by_key(|edit| (edit.range.start, edit.rank));
        let mut text = String::new();
        let mut done = 0;
        for edit in self.0 {
            text += &source[done..edit.range.start];
            text += &edit.text;
            done = edit.range.end;
            text.extend(source[edit.range].matches('\n'));
        }
        text + &source[done..]
    }
}
