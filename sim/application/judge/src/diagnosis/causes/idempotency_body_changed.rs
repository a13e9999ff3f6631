//! The cause `idempotency-body-changed`.

use super::{Definition, Hooks};
use crate::diagnosis::dependency::KnownKey;
use crate::diagnosis::{Cause, Explanation};

pub const DEFINITION: Definition = Definition {
    text: "a call is repeated with the same idempotency key and a different body, so the API \
        rejects it",
    fix: "derive the whole body from the input, or store it before the first attempt and send it \
        again unchanged",
    seen: "A retry had the same key but another body. The stub rejected it, and a later output is \
        missing.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn find(key: &KnownKey<'_>) -> Option<Explanation> {
    (key.is_of_same_input && key.call.has_key_conflict)
        .then(|| Explanation::new(Cause::IdempotencyBodyChanged, &key.call.by))
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::IdempotencyBodyChanged;
    use crate::diagnosis::causes::tests::{Example, lost};
    use crate::fault::Action::Kill;
    use crate::tests::calls::caller;
    use crate::tests::diagnosis::{rejected, with_key};

    pub const EXAMPLES: &[Example] = &[lost(
        IdempotencyBodyChanged,
        || caller(&["POST /charges", "INSERT paid"]),
        |app| {
            app.fetch(0..4).call("POST /charges", 0..4, with_key);
            app.call("INSERT paid", 0..4, |call| call.committed = None).fault(Kill).start("app#2");
            app.fetch(0..4).call("POST /charges", 0..4, |call| {
                with_key(call);
                rejected(call);
                call.has_key_conflict = true;
            });
            app.commit(4)
        },
    )];
}
