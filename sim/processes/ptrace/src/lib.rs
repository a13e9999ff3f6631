//! The Linux interfaces with which seedlog traces processes. On other systems, it is empty.
//!
//! This crate is internal, and has no stable API. Use the `sim` command.
#![cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
#![expect(clippy::disallowed_methods, reason = "it runs real processes")]

pub mod bpf;
pub mod call;
pub mod network;
pub mod numbers;
pub mod procfs;
pub mod sys;
pub mod time;
pub mod vdso;
