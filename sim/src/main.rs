//! The command `sim`.

use std::process::ExitCode;

/// Most events make and drop a few small values.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    seedlog_sim::command::main()
}
