//! The scheduler on Linux.
//!
//! `launch` forks the `tracer` into new `namespaces`, and the tracer forks the harness. A seccomp
//! `filter` stops each `thread` at most system calls. A call that would block stays stopped until
//! it can complete, so no thread waits in the kernel. `calls` has one module for each kind.
//!
//! Each `process` reads the time from its `clock` page. `lifecycle` follows forks, programs and
//! exits. `idle` advances the time, and the `watchdog` notices a thread that does not stop. The
//! `controller` in the harness talks to the tracer in a `protocol`. `breakpoints` record the
//! lines that a `go` program runs.
//!
//! Only `sys` and `arch` have unsafe code.

mod arch;
mod breakpoints;
mod calls;
mod clock;
mod controller;
mod descriptors;
mod filter;
mod go;
mod idle;
mod launch;
mod lifecycle;
mod namespaces;
mod process;
mod protocol;
mod state;
mod sys;
mod thread;
mod tracee;
mod tracer;
mod watchdog;

pub use controller::{Controller, controller, real_system_time};
pub use launch::{Running, start};
