//! The cause `partial-failure-ignored`.

use super::{Definition, Hooks};
use crate::call::{Call, ErrorKind};
use crate::diagnosis::store_error::{DUPLICATE_IN_BATCH, has_duplicate_in_batch, write_error};
use crate::diagnosis::{Cause, Explanation};
use crate::history::History;

pub const DEFINITION: Definition = Definition {
    text: "a response reported a failed item, and the application went on without repeating that \
        item",
    fix: "check the result of every item in the response; repeat the items that were not written, \
        or stop without committing",
    seen: "An item of a bulk write failed or was not run, and was never repeated.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn find(history: &History, call: &Call) -> Option<Explanation> {
    if has_duplicate_in_batch(history, call) {
        let is_item = call.is_bulk_item || write_error(call)? == ErrorKind::PartialBulk;
        return is_item.then(|| {
            Explanation::at_call(Cause::PartialFailureIgnored, call).with_advice(DUPLICATE_IN_BATCH)
        });
    }
    (write_error(call)? == ErrorKind::PartialBulk)
        .then(|| Explanation::at_call(Cause::PartialFailureIgnored, call))
}

#[cfg(test)]
mod tests {
    use crate::call::ErrorKind;
    use crate::diagnosis::Cause::PartialFailureIgnored;
    use crate::diagnosis::causes::tests::{Example, lost};
    use crate::tests::stores::{PAY, fail, payer};

    pub const EXAMPLES: &[Example] = &[lost(PartialFailureIgnored, payer, |app| {
        app.fetch(0..4).call(PAY, 0..1, |call| fail(call, ErrorKind::PartialBulk));
        app.ok(PAY, 1..4).commit(4)
    })];
}
