//! Finds the other values of an input's fields for which a program has branches.

use seedlog_judge::lines::Lines;
use seedlog_text::letters;

use crate::Place;
use crate::handling::HandlingCode;
use crate::outline::{Choice, Outline, Target, Value};
use crate::program::{Located, Program};

const MAX_VALUE_BYTES: usize = 200;

/// A field of the inputs with a constant string, such as `order.type`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Field {
    pub path: String,
    pub value: String,
}

/// A value of a field that leads to some code.
#[derive(Clone)]
pub struct EventType<'a> {
    pub field: Field,
    /// Where the program compares with the value.
    pub place: Place,
    /// The name of the constant that has the value.
    pub constant: Option<&'a str>,
    target: Located<'a>,
}

impl EventType<'_> {
    #[must_use]
    pub fn has_run(&self, lines: &Lines) -> bool {
        let Located { file, block } = self.target;
        lines.files.get(file).is_some_and(|file| block.first_run(file).is_some())
    }
}

/// The choices of one file that compare the same expression.
struct Alternatives<'a> {
    program: &'a Program,
    file: &'a str,
    choices: Vec<&'a Choice>,
}

impl<'a> Alternatives<'a> {
    fn all_in(program: &'a Program, file: &'a str, outline: &'a Outline) -> Vec<Alternatives<'a>> {
        let mut choices = Vec::from_iter(&outline.choices);
        choices.sort_by_key(|choice| &choice.subject);
        let groups = choices.chunk_by(|one, next| one.subject == next.subject);
        groups.map(|group| Alternatives { program, file, choices: group.into() }).collect()
    }

    /// An enumeration without strings is written by its names.
    fn texts(&self, choice: &'a Choice) -> Vec<&'a str> {
        let texts =
            choice.values.iter().flat_map(|value| match (self.program.texts_of(value), value) {
                (texts, Value::Named { name, .. })
                    if texts.is_empty() && !name.contains(char::is_lowercase) =>
                {
                    vec![name.as_str()]
                }
                (texts, _) => texts,
            });
        let is_plain =
            |text: &&str| !text.contains(['\\', '{', '$']) && !text.contains(char::is_control);
        texts.filter(is_plain).filter(|text| (1..=MAX_VALUE_BYTES).contains(&text.len())).collect()
    }

    fn constant(&self, choice: &'a Choice, text: &str) -> Option<&'a str> {
        choice.values.iter().find_map(|value| match value {
            Value::Named { name, .. } if self.program.texts_of(value).contains(&text) => {
                Some(name.as_str())
            }
            Value::Named { .. } | Value::Text(_) => None,
        })
    }

    fn target(&self, choice: &'a Choice) -> Option<Located<'a>> {
        match &choice.target {
            Target::Block(block) => Some(Located { file: self.file, block }),
            Target::Function(name) => self.program.function(name, self.file),
        }
    }

    fn is_compared(&self, lines: &Lines) -> bool {
        let probes = lines.files.get(self.file).map(|file| &file.lines.0);
        let has_run = |line| probes.and_then(|probes| *probes.get(&line)?).is_some();
        self.choices.iter().any(|choice| has_run(choice.line))
    }

    /// Returns whether the compared expression is a field. Either the field's present value has led
    /// to its code, or the expression has the field's name.
    fn are_about(&self, field: &Field, code: &HandlingCode, lines: &Lines) -> bool {
        let has_present_value = self.choices.iter().any(|choice| {
            self.texts(choice).contains(&field.value.as_str())
                && self.target(choice).is_some_and(|target| {
                    let file = lines.files.get(target.file);
                    let is_one_line = target.block.body.contains(&target.block.line);
                    (code.has_block(target) || is_one_line)
                        && file.and_then(|it| target.block.first_run(it)).is_some()
                })
        });
        let name = letters(field.path.rsplit('.').next().unwrap_or_default());
        let first = self.choices[0];
        let is_named = |word: &String| *word == name || word.strip_prefix("get") == Some(&name);
        let handles_inputs = self.choices.iter().any(|choice| code.has(self.file, choice.line));
        // An `if` inside a handler that has not run is more likely about another object.
        let is_relevant = handles_inputs && (!first.is_condition || self.is_compared(lines));
        has_present_value || (is_relevant && first.subject.iter().any(is_named))
    }

    /// Returns the values whose code has probes, and has not run.
    fn unreached(&self, path: &str, lines: &Lines) -> Vec<EventType<'a>> {
        let mut types = Vec::new();
        for choice in &self.choices {
            let Some(target) = self.target(choice) else { continue };
            if lines.files.get(target.file).and_then(|it| target.block.has_run(it)) == Some(false) {
                types.extend(self.texts(choice).into_iter().map(|value| EventType {
                    field: Field { path: path.into(), value: value.into() },
                    place: Place { file: self.file.into(), line: choice.line },
                    constant: self.constant(choice, value),
                    target,
                }));
            }
        }
        types
    }
}

impl Program {
    fn alternatives(&self) -> impl Iterator<Item = Alternatives<'_>> {
        self.files.iter().flat_map(|(path, outline)| Alternatives::all_in(self, path, outline))
    }

    /// Returns the other values of some fields, which lead to code that has not run.
    #[must_use]
    pub fn unreached_event_types(
        &self,
        fields: &[Field],
        code: &HandlingCode,
        lines: &Lines,
    ) -> Vec<EventType<'_>> {
        let mut types: Vec<EventType<'_>> = Vec::new();
        for alternatives in self.alternatives() {
            let field = fields.iter().find(|field| alternatives.are_about(field, code, lines));
            for new in field.map(|it| alternatives.unreached(&it.path, lines)).unwrap_or_default() {
                let mut known = fields.iter().chain(types.iter().map(|known| &known.field));
                if known.all(|field| *field != new.field) {
                    types.push(new);
                }
            }
        }
        types
    }

    /// Returns a field that the inputs may lack: the program has compared it with constants, and
    /// has taken none of those branches.
    #[must_use]
    pub fn missing_field(&self, code: &HandlingCode, lines: &Lines) -> Option<EventType<'_>> {
        self.alternatives().find_map(|alternatives| {
            let first = alternatives.choices[0];
            let is_relevant =
                code.has(alternatives.file, first.line) && alternatives.is_compared(lines);
            let path = first.key.as_ref().filter(|_| is_relevant)?;
            let unreached = alternatives.unreached(path, lines);
            let is_unreached =
                |it: &&Choice| unreached.iter().any(|found| found.place.line == it.line);
            let is_unmatched = alternatives.choices.iter().all(is_unreached);
            unreached.into_iter().next().filter(|_| is_unmatched)
        })
    }
}
