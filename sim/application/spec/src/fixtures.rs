//! Small tests, for the unit tests of this and of other crates.

use crate::spec::{Spec, Test};

/// Returns the options of the smallest valid test.
pub fn spec() -> Spec {
    let input = vec!["orders".into()];
    let output = vec!["invoices".into()];
    Spec { command: vec!["true".into()], input, output, ..Spec::default() }
}

pub fn test_of(spec: Spec) -> Result<Test, String> {
    Test::new(None, spec)
}
