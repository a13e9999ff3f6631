//! The cause `retry-without-idempotency-key`.

use super::{Definition, Hooks};
use crate::diagnosis::dependency::RepeatedRequests;
use crate::diagnosis::{Cause, Explanation};

pub const DEFINITION: Definition = Definition {
    text: "a call that had taken effect is repeated without an idempotency key",
    fix: "send an Idempotency-Key header that is derived from the input; if the API has another \
        name for it, pass --idempotency-header; if a repeated call is harmless, set effect = \
        \"idempotent\" in its [[test.route]]",
    seen: "A call without an idempotency key took effect twice.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

const DIFFERENT_REQUEST: &str = "derive the path and the body from the input, so that a repeated \
    call is identical, or send an Idempotency-Key header";

/// A call with an idempotent method was repeated with other values.
pub fn of_different_request(requests: &RepeatedRequests<'_>) -> Option<Explanation> {
    let is_idempotent = matches!(&*requests.route.verb, "PUT" | "DELETE");
    let differs = requests.all.iter().any(|call| call.sent != requests.last.sent);
    (is_idempotent && differs).then(|| {
        Explanation::new(Cause::RetryWithoutIdempotencyKey, &requests.last.by)
            .with_advice(DIFFERENT_REQUEST)
    })
}

pub fn find(requests: &RepeatedRequests<'_>) -> Option<Explanation> {
    Some(Explanation::new(Cause::RetryWithoutIdempotencyKey, &requests.last.by))
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::RetryWithoutIdempotencyKey;
    use crate::diagnosis::causes::tests::{Example, duplicated};
    use crate::tests::calls::charger;

    pub const EXAMPLES: &[Example] = &[duplicated(RetryWithoutIdempotencyKey, charger, |app| {
        app.fetch(0..4).ok("POST /charges", 0..4).ok("POST /charges", 3..4)
    })];
}
