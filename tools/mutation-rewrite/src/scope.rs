//! Selects the code to mutate: protocol logic, but not tests or instrumentation.

use seedlog_mutation_switch::MODULES;
use syn::{Attribute, ReturnType, Signature};

/// Files and directories in the mutated modules that no simulated process can reach. The runtime's
/// tests compare them with Apache Kafka's responses.
const NOT_SIMULATED: [&str; 8] = [
    // Simulated connections have no authenticated users.
    "broker/access/",
    "broker/quotas.rs",
    "controller/access.rs",
    "controller/guard.rs",
    // Used only by requests from the `seedlog` command.
    "broker/configs.rs",
    "broker/overview.rs",
    "controller/balance.rs",
    // Runs a processor without a cluster.
    "client/app/test_driver.rs",
];

/// Names of files and directories that contain tests, or data that only checkers read.
const TEST_FILES: [&str; 7] =
    ["tests", "tests.rs", "testing.rs", "table.rs", "fixture.rs", "coverage.rs", "journal.rs"];

/// Returns whether to mutate a file, given its path relative to `src/`.
pub fn has_file(file: &str) -> bool {
    file.ends_with(".rs")
        && file.split_once('/').is_some_and(|(module, _)| MODULES.contains(&module))
        && !NOT_SIMULATED.iter().any(|other| file.starts_with(other))
        && !file.split('/').any(|name| TEST_FILES.contains(&name))
}

pub fn is_test_only(attributes: &[Attribute]) -> bool {
    let lists = attributes.iter().filter_map(|attribute| attribute.meta.require_list().ok());
    lists.into_iter().any(|list| list.path.is_ident("cfg") && list.tokens.to_string() == "test")
}

/// Returns whether to mutate a function. Self-checks are excluded: a mutated self-check that fails
/// has not detected a bug.
pub fn has_function(attributes: &[Attribute], signature: &Signature) -> bool {
    let name = signature.ident.to_string();
    let changes = signature.receiver().is_some_and(|it| it.mutability.is_some());
    let returns_value = matches!(signature.output, ReturnType::Type(..));
    let is_self_check = name.starts_with("check") && !changes && !returns_value;
    signature.constness.is_none()
        && !is_test_only(attributes)
        && !is_self_check
        && !["fmt", "reads_back"].contains(&&*name)
}

/// Returns whether the code tests a zoo defect switch. Defects have their own scenarios.
pub fn is_zoo(code: &str) -> bool {
    code.contains("Defect::")
}

/// Returns whether a statement only emits an event for the checkers.
pub fn is_note(code: &str) -> bool {
    code.trim_start_matches("step.").starts_with("out.note(")
}
