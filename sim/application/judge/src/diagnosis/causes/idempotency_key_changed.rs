//! The cause `idempotency-key-changed`.

use super::{Definition, Hooks};
use crate::diagnosis::dependency::RepeatedRequests;
use crate::diagnosis::{Cause, Explanation};

pub const DEFINITION: Definition = Definition {
    text: "a call that had taken effect is repeated with a different idempotency key",
    fix: "derive the key from the ID of the input, so that it is the same after a retry or a \
        restart",
    seen: "A call took effect twice, because the retry had a new key.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn find(requests: &RepeatedRequests<'_>) -> Option<Explanation> {
    requests
        .all
        .iter()
        .all(|call| call.idempotency_key.is_some())
        .then(|| Explanation::new(Cause::IdempotencyKeyChanged, &requests.last.by))
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::IdempotencyKeyChanged;
    use crate::diagnosis::causes::tests::{Example, duplicated};
    use crate::tests::calls::{charger, with_new_key};

    pub const EXAMPLES: &[Example] = &[duplicated(IdempotencyKeyChanged, charger, |app| {
        app.call("POST /charges", 0..4, with_new_key).call("POST /charges", 3..4, with_new_key)
    })];
}
