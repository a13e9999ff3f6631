//! What a repository says about the environment of its application. A run confirms each hint.

pub mod compose;
pub mod environment;
pub mod migrations;
pub mod spring;
