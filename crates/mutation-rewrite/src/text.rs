//! Changes to a source file that leave every line where it is: a panic or a compiler's error in
//! the new file names the line of the old one.

use std::ops::Range;

#[derive(Default)]
pub struct Edits(Vec<Edit>);

struct Edit {
    range: Range<usize>,
    /// Among edits at one place: what closes comes first, the inner one before the outer.
    rank: isize,
    text: String,
}

impl Edits {
    /// Puts text around some code. Of two calls for the same code the first is the outer one.
    pub fn wrap(&mut self, code: Range<usize>, before: String, after: &str) {
        let rank = self.0.len().cast_signed() + 1;
        self.0.push(Edit { range: code.start..code.start, rank, text: before });
        self.0.push(Edit { range: code.end..code.end, rank: -rank, text: after.into() });
    }

    /// Puts text in the place of code that no other edit touches.
    pub fn replace(&mut self, code: Range<usize>, text: &str) {
        self.0.push(Edit { range: code, rank: isize::MAX, text: text.into() });
    }

    pub fn apply(mut self, source: &str) -> String {
        self.0.sort_by_key(|edit| (edit.range.start, edit.rank));
        let (mut text, mut done) = (String::new(), 0);
        for edit in self.0 {
            text += &source[done..edit.range.start];
            text += &edit.text;
            done = edit.range.end;
            text.extend(source[edit.range].matches('\n'));
        }
        text + &source[done..]
    }
}
