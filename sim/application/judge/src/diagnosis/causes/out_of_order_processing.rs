//! The cause `out-of-order-processing`.

use super::{Definition, Hooks};
use crate::diagnosis::order::Reordering;
use crate::diagnosis::{Cause, Explanation};

pub const DEFINITION: Definition = Definition {
    text: "records with the same key are sent out of order",
    fix: "process the records of one key one after another, also when a send is repeated",
    seen: "The outputs for one key were sent in the wrong order.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn find(order: &Reordering<'_>) -> Option<Explanation> {
    let Reordering { late, early, .. } = order;
    (late.by == early.by && early.at <= late.at)
        .then(|| Explanation::new(Cause::OutOfOrderProcessing, &late.by))
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::OutOfOrderProcessing;
    use crate::diagnosis::causes::tests::{Example, reordered};
    use crate::fixtures::Sent::Written;
    use crate::fixtures::copier;

    pub const EXAMPLES: &[Example] = &[reordered(OutOfOrderProcessing, copier, |app| {
        app.fetch(0..4).send(2..4, Written).send(0..2, Written)
    })];
}
