//! Kafka applications that run unchanged in seedlog's simulator and against a real cluster.
//!
//! Implement [`Processor`](client::app::Processor), which receives each
//! [`ConsumedRecord`](op::ConsumedRecord) and acts through a [`Context`](client::app::Context).
//! Then:
//!
//! - Test it without a cluster with [`TestDriver`](client::app::test_driver::TestDriver).
//! - Test it under faults with `Simulation` of `seedlog-sim`.
//! - Deploy it with `Service` of `seedlog-runtime`.
//!
//! `docs/how-to/test-a-processor.md` shows each step. You do not need this crate to run a cluster
//! or a scenario: use the `seedlog` and `sim` commands.
//!
//! This crate also contains seedlog's broker, controller and clients. They are internal, like every
//! item that these pages do not show, and can change in any release.
//!
//! # Features
//!
//! `defects` allows scenarios to enable historical protocol bugs. The simulator turns it on.

// The rest of this comment is for those who work on the core.
//
// # Main types
//
// - `machine::Machine` is the trait that every broker, controller and client implements.
// - `machine::Input` and `machine::Effect` are everything that a machine receives and does.
// - `message::Request` and `message::Response` are Kafka's APIs as plain structs.
// - `op::Op` and `op::Outcome` are an application's calls to a client, and their results.
// - `event::Event` is what a machine reports to invariant checks and traces.
// - `error::ErrorCode` lists Kafka's error codes, and `config` parses Kafka's settings.
//
// # Machines and drivers
//
// A machine is plain data. It takes one input at a time and returns an ordered list of effects. It
// owns its timers, its random number generator and its indexes. It uses no clock, socket, file,
// thread or randomly seeded hash map, which `no_std` and `forbid(unsafe_code)` enforce. Cloning a
// machine forks the process, and dropping it is a crash.
//
// A driver delivers the inputs and executes the effects. There are two: the simulator and the
// tokio runtime. Both are thin, because simulation cannot test a decision that a driver makes.
// Effects are executed in order, and a crash can occur between any two. An append only reaches the
// page cache. Data survives a power loss only after its flush has completed, and the machine
// itself must wait for that completion.
//
// The driver stores the record payloads. A `log::Log` is only an index of batch metadata. A
// fetch response refers to a `message::LogRange`, which the driver replaces with the stored
// bytes when it sends the response.
//
// # Modules, from the lowest layer up
//
// - Basics: clocks and timers (`time`), seeded random numbers (`rng`), identifiers (`ids`),
//   error codes (`error`), settings (`config`), injectable bugs (`defect`), observable
//   events (`event`), application calls (`op`), disk identity (`format`), and ACLs and
//   credentials (`access`).
// - `machine`, `channel`, `message`: the driver interface, connections with backoff and
//   timeouts, and requests and responses.
// - `record`: Kafka's record batch format v2, and the primitive types of its schemas.
// - `log`: a partition's log, with segments, leader epochs, producer state, recovery, retention
//   and compaction.
// - `metadata`: metadata records, and the committed and speculative images built from them.
// - `replica`: one partition on one broker, with leader and follower roles, the ISR, the high
//   watermark and truncation.
// - `raft`: the KRaft quorum, with one file per role, durable votes and snapshots.
// - `coordinator`: the group and transaction coordinators, which keep their state in a log and
//   respond after a write is committed.
// - `controller`: broker registration, leader elections, replica placement and reassignment.
// - `broker`: serves clients, follows the metadata log and hosts replicas.
// - `client`: the producer, consumer and admin clients.
//
// A module may depend only on modules that precede it in this list. `broker`, `controller` and
// `client` do not depend on each other. `tests/tidy.rs` enforces both rules.
//
// # Error handling
//
// An invalid request gets an error code in its response. A disk failure arrives as
// `machine::Input::Lost` and leads to `machine::Effect::Halt`. A bug in seedlog causes a
// panic: assertions stay enabled in release builds.

#![no_std]
#![forbid(unsafe_code)]

extern crate alloc;
#[cfg(test)]
extern crate std;

#[doc(hidden)]
pub mod access;
#[doc(hidden)]
pub mod broker;
#[doc(hidden)]
pub mod channel;
pub mod client;
#[doc(hidden)]
pub mod collections;
pub mod config;
#[doc(hidden)]
pub mod controller;
#[doc(hidden)]
pub mod coordinator;
pub mod defect;
pub mod error;
#[doc(hidden)]
pub mod event;
#[doc(hidden)]
pub mod format;
pub mod ids;
#[doc(hidden)]
pub mod log;
#[doc(hidden)]
pub mod machine;
pub mod message;
#[doc(hidden)]
pub mod metadata;
pub mod op;
#[doc(hidden)]
pub mod raft;
pub mod record;
#[doc(hidden)]
pub mod replica;
pub mod rng;
pub mod time;
#[doc(hidden)]
pub mod tuning;
