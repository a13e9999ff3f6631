//! The `sim` command.

use std::process::ExitCode;

/// Most events allocate and free a few small values, so a fast allocator pays off.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    seedlog_sim::command::main()
}
