//! The cause `idempotency-key-reused`.

use super::{Definition, Hooks};
use crate::diagnosis::dependency::KnownKey;
use crate::diagnosis::{Cause, Explanation};

pub const DEFINITION: Definition = Definition {
    text: "calls for different inputs have the same idempotency key, so the later one has no \
        effect",
    fix: "derive the key from the ID of the input, so that no other input has it",
    seen: "A call had the key of another input.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn find(key: &KnownKey<'_>) -> Option<Explanation> {
    let has_no_effect = key.call.has_key_conflict || key.call.rows == Some(0);
    (has_no_effect && !key.is_of_same_input)
        .then(|| Explanation::new(Cause::IdempotencyKeyReused, &key.call.by))
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::IdempotencyKeyReused;
    use crate::diagnosis::causes::tests::{Example, lost};
    use crate::tests::calls::{charger, with_new_key};

    pub const EXAMPLES: &[Example] = &[lost(IdempotencyKeyReused, charger, |app| {
        app.fetch(0..4).call("POST /charges", 0..3, with_new_key).kill();
        app.call("POST /charges", 3..4, |call| {
            call.idempotency_key = Some(0);
            call.rows = Some(0);
        });
        app.commit(4)
    })];
}
