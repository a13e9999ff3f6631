//! The cause `stale-write`.

use super::{Definition, Hooks};
use crate::diagnosis::{Cause, Explanation};
use crate::overwrites::StaleWrite;

pub const DEFINITION: Definition = Definition {
    text: "an older input overwrites what a newer one has written",
    fix: "store the version or the offset of the input in the row, and write only if the new one \
        is higher",
    seen: "The write of an older input was committed to a row after that of a newer one.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn find(stale: &StaleWrite<'_>) -> Option<Explanation> {
    Some(Explanation::at_call(Cause::StaleWrite, stale.older.call))
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use crate::baseline::Baseline;
    use crate::diagnosis::Cause::StaleWrite;
    use crate::diagnosis::causes::tests::{Example, reordered};
    use crate::fixtures::{Builder, baseline_of};
    use crate::history::{Destination, Table};

    pub const EXAMPLES: &[Example] = &[reordered(StaleWrite, read_model, |app| {
        app.fetch(0..4);
        upsert(app, 1..4);
        upsert(app, 0..1).commit(4)
    })];

    /// Writes each input to the only row of a table.
    fn upsert(app: &mut Builder, inputs: Range<usize>) -> &mut Builder {
        for input in inputs {
            let at = app
                .call("UPDATE latest", input..input + 1, |call| call.overwrites = true)
                .history
                .active;
            let rows = vec![crate::history::Row { inputs: vec![input], ..Default::default() }];
            app.history.set_rows(&Destination::Table("latest".into()), [input].into_iter(), at);
            app.history
                .tables_mut()
                .insert("latest".into(), Table { rows, ..Table::default() }.into());
        }
        app
    }

    fn read_model() -> Baseline {
        baseline_of(|app, inputs| {
            _ = upsert(app.fetch(inputs.clone()), inputs.clone()).commit(inputs.end)
        })
    }
}
