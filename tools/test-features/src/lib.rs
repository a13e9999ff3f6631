//! Gives `cargo sim` the features that the tests enable, so that both share one build.
//!
//! Cargo resolves features for all default members of the workspace, but builds only what `sim`
//! depends on. No crate depends on this one. `.ci/run` fails if its list is incomplete.
