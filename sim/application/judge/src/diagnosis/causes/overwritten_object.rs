//! The cause `overwritten-object`.

use seedlog_catalog::stores::S3;

use super::{Definition, Hooks};
use crate::call::{Access, Call};
use crate::diagnosis::loss::MissingOutput;
use crate::diagnosis::{Cause, Evidence, Explanation};

pub const DEFINITION: Definition = Definition {
    text: "a later object has the same key, and replaces the one with the earlier inputs",
    fix: "give each object a key that no other content can get, such as one with a UUID, or with \
        the partition and the first and the last offset",
    seen: "A later write to S3 has the key of the object with the input, and does not have that \
        input.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

/// Explains the loss of an object that a later one with its key has replaced.
pub fn find(evidence: &Evidence<'_>, missing: &MissingOutput<'_>) -> Option<Explanation> {
    let input = missing.input;
    let destination = &missing.output;
    let is_put = |call: &&Call| {
        let creates_object =
            call.operation.product() == Some(&S3) && call.operation.access == Access::Insert;
        creates_object && call.has_effect() && destination.is_written_by(call)
    };
    let own = evidence.history.calls_of(input).rfind(is_put)?;
    // The first value of a request is the key of its object.
    let later = evidence.history.calls().iter().filter(is_put).find(|call| {
        call.committed >= own.committed
            && call.keys.first() == own.keys.first()
            && !call.inputs.contains(&input)
    })?;
    let text = format!("{} replaced that object with one that does not have it", later.by);
    Some(Explanation::at_call(Cause::OverwrittenObject, later).with_fact(later.committed?, text))
}

#[cfg(test)]
mod tests {
    use crate::call::Call;
    use crate::diagnosis::Cause::{OverwrittenObject, Unknown};
    use crate::diagnosis::causes::tests::{Example, lost};
    use crate::fixtures::Builder;
    use crate::tests::calls::caller;

    pub const EXAMPLES: &[Example] = &[
        lost(OverwrittenObject, || caller(&[PUT]), |app| put_all(app, |call| call.keys = vec![1])),
        lost(
            Unknown,
            || caller(&[PUT]),
            |app| put_all(app, |call| call.keys = vec![call.transaction]),
        ),
    ];

    const PUT: &str = "INSERT s3:archive";

    fn put_all(app: &mut Builder, with_key: fn(&mut Call)) -> &mut Builder {
        app.fetch(0..4).call(PUT, 0..4, with_key).history.inputs_mut()[0].rows.clear();
        app.commit(4)
    }
}
