//! Scripts: the `[[step]]` tables of a scenario. [`super`] documents the language.

pub mod action;
pub mod condition;
pub mod lex;
pub mod names;
mod print;

use std::collections::BTreeSet;

use seedlog::time::Duration;

use super::read::{Table, suggestion};
use super::text::{Error, Location};
pub use action::{
    Action, ActionClass, ClockAct, DiskAct, LinkAct, MemberAct, MessageHold, ProcessAct,
    TransactAct, Unflushed,
};
pub use condition::{ClientCount, Comparison, Condition, Fact, Number, SetOf, SetTest, Written};
pub use names::{Names, NodeExpr, Part, ProcessName, ProcessSet, Role};
pub use print::Settings;

/// One step of a script: it waits, checks conditions, and then runs actions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// The line where the step begins, or 0 if it comes from `--set`.
    pub line: u32,
    pub name: String,
    /// The delay after the previous step.
    pub after: Duration,
    /// After the delay, the step waits until all of these hold at the same time.
    pub when: Vec<Written<Condition>>,
    /// The timeout for `when`.
    pub within: Duration,
    pub otherwise: OnTimeout,
    /// Variables for nodes and numbers, evaluated when the wait ends.
    pub bind: Vec<(String, Binding)>,
    /// If one is false, the intended schedule did not occur and the run is undecided.
    pub expect: Vec<Written<Condition>>,
    /// If one is false, the run is violated.
    pub assert: Vec<Written<Condition>>,
    pub act: Vec<Written<Action>>,
}

/// The expression of a `bind`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Binding {
    Node(NodeExpr),
    Number(Number),
}

/// What happens when the wait of a step times out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnTimeout {
    /// The run is undecided.
    Undecided,
    /// The script continues with the next step.
    Skip,
    /// The step runs anyway.
    GoOn,
    /// The script ends here.
    End,
}

/// Reads all `[[step]]` tables.
///
/// # Errors
/// Returns the first error, with its location and a suggested fix.
pub fn steps(root: &mut Table<'_>, names: &Names) -> Result<Vec<Step>, Error> {
    let mut known = Definitions::default();
    root.tables("step")?.into_iter().map(|table| step(table, names, &mut known)).collect()
}

/// The variables and holds that a script has defined so far.
#[derive(Default)]
struct Definitions {
    bound: BTreeSet<String>,
    holds: BTreeSet<String>,
}

impl Definitions {
    /// Records the names that a line defines, and rejects names that no earlier line defined.
    fn line(&mut self, text: &str) -> Result<(), String> {
        let tokens = lex::tokens(text)?;
        let word = |at: usize| match tokens.get(at) {
            Some(lex::Token::Word(word)) => Some(word.as_str()),
            Some(lex::Token::Sign(_)) | None => None,
        };
        if let (Some("hold"), Some(name)) = (word(0), word(1)) {
            self.holds.insert(name.to_string());
        }
        let released = matches!(word(0), Some("release" | "drop")).then(|| word(1)).flatten();
        let held = (0..tokens.len()).filter(|at| word(*at) == Some("held"));
        for name in held.filter_map(|at| word(at + 2)).chain(released) {
            if !self.holds.contains(name) {
                let known: Vec<&str> = self.holds.iter().map(String::as_str).collect();
                let fix = suggestion(name, &known);
                return Err(format!("no earlier step holds {name:?}; {fix}"));
            }
        }
        for name in (0..tokens.len()).filter_map(|at| word(at)?.strip_prefix('$')) {
            if !self.bound.contains(name) {
                let known: Vec<&str> = self.bound.iter().map(String::as_str).collect();
                let fix = suggestion(name, &known);
                return Err(format!("no earlier step binds {name:?}; {fix}"));
            }
        }
        if word(0).is_some() && tokens.get(1) == Some(&lex::Token::Sign("=")) {
            self.bound.extend(word(0).map(str::to_string));
        }
        Ok(())
    }
}

fn step(mut table: Table<'_>, names: &Names, known: &mut Definitions) -> Result<Step, Error> {
    let line = match table.place() {
        Location::Line(line) => line,
        Location::Set(_) => 0,
    };
    let otherwise = match table.string("or")?.as_deref() {
        None | Some("undecided") => OnTimeout::Undecided,
        Some("skip") => OnTimeout::Skip,
        Some("go on") => OnTimeout::GoOn,
        Some("end") => OnTimeout::End,
        Some(other) => {
            let message = format!("unknown timeout action {other:?}");
            return Err(table.invalid("or", message, "one of: undecided, skip, go on, end"));
        }
    };
    let condition = |text: &str| condition::condition(names, text);
    let step = Step {
        line,
        name: table.string("name")?.unwrap_or_default(),
        after: table.duration("after")?.unwrap_or(Duration::ZERO),
        when: lines(&mut table, "when", known, condition)?,
        within: table.duration("within")?.unwrap_or(Duration::from_secs(60)),
        otherwise,
        bind: lines(&mut table, "bind", known, |text| binding(text, names))?
            .into_iter()
            .map(|written| written.what)
            .collect(),
        expect: lines(&mut table, "expect", known, condition)?,
        assert: lines(&mut table, "assert", known, condition)?,
        act: lines(&mut table, "do", known, |text| action::action(names, text))?,
    };
    table.end()?;
    Ok(step)
}

/// Parses the script lines under `key`.
fn lines<T>(
    table: &mut Table<'_>,
    key: &'static str,
    known: &mut Definitions,
    read: impl Fn(&str) -> Result<T, String>,
) -> Result<Vec<Written<T>>, Error> {
    let mut list = Vec::new();
    for (location, text) in table.strings(key)? {
        match read(&text).and_then(|parsed| known.line(&text).map(|()| parsed)) {
            Ok(parsed) => list.push(Written { text, what: parsed }),
            Err(message) => {
                let message = format!("{message} in {text:?}");
                return Err(table.error(key, location, message, "see `sim script`"));
            }
        }
    }
    Ok(list)
}

/// Parses a binding such as `old = leader(orders-0)` or `before = leo(orders-0, b1)`.
fn binding(text: &str, names: &Names) -> Result<(String, Binding), String> {
    let mut cursor = lex::Cursor::new(text)?;
    let name = cursor.expect_word("a name")?;
    cursor.expect_sign("=")?;
    let Some(lex::Token::Word(first)) = cursor.peek() else {
        return Err(cursor.expected("a process or a number"));
    };
    let is_node = names.is_node(first);
    let bound = if is_node {
        Binding::Node(names.node(&mut cursor)?)
    } else {
        Binding::Number(condition::number(names, &mut cursor)?)
    };
    cursor.end()?;
    Ok((name, bound))
}
