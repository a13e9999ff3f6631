//! Tests that every fault has its documented effect and is counted, and that digests detect
//! differences.

mod clock;
mod digest;
mod disk;
mod network;
mod peer;
mod process;
