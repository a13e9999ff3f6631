//! Which code gets mistakes: the protocol, and not what tests or watches it.

use seedlog_mutation_switch::ROOMS;
use syn::{Attribute, ReturnType, Signature};

/// Files and folders of the protocol's rooms that no simulated process can come to. The tests of
/// the runtime hold them to Apache Kafka's answers.
const NOT_SIMULATED: [&str; 9] = [
    // Simulated connections have no users.
    "broker/access/",
    "broker/quotas.rs",
    "controller/access.rs",
    "controller/guard.rs",
    "controller/quotas.rs",
    // What only the command `seedlog` asks for.
    "broker/configs.rs",
    "broker/overview.rs",
    "controller/balance.rs",
    // Runs a processor without a cluster.
    "client/app/trial.rs",
];

/// Names of files and folders that hold tests, or what only checkers read.
const OF_TESTS: [&str; 7] =
    ["tests", "tests.rs", "testing.rs", "table.rs", "fixture.rs", "marks.rs", "journal.rs"];

/// Whether a file below `src/` gets mistakes.
pub fn has_file(file: &str) -> bool {
    file.ends_with(".rs")
        && file.split_once('/').is_some_and(|(room, _)| ROOMS.contains(&room))
        && !NOT_SIMULATED.iter().any(|other| file.starts_with(other))
        && !file.split('/').any(|name| OF_TESTS.contains(&name))
}

pub fn is_of_tests(attributes: &[Attribute]) -> bool {
    let lists = attributes.iter().filter_map(|attribute| attribute.meta.require_list().ok());
    lists.into_iter().any(|list| list.path.is_ident("cfg") && list.tokens.to_string() == "test")
}

/// Whether a function gets mistakes. A self check does not: one that fails by its own mistake has
/// found nothing.
pub fn has_function(attributes: &[Attribute], signature: &Signature) -> bool {
    let name = signature.ident.to_string();
    let changes = signature.receiver().is_some_and(|it| it.mutability.is_some());
    let answers = matches!(signature.output, ReturnType::Type(..));
    let is_self_check = name.starts_with("check") && !changes && !answers;
    signature.constness.is_none()
        && !is_of_tests(attributes)
        && !is_self_check
        && !["fmt", "reads_back"].contains(&&*name)
}

/// Whether code asks for a switch of the zoo. Those have their own scenarios.
pub fn is_of_zoo(code: &str) -> bool {
    code.contains("Defect::")
}

/// Whether a statement only tells the checkers something.
pub fn is_note(code: &str) -> bool {
    code.starts_with("out.note(")
}
