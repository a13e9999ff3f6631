//! The `sim` command.

use std::process::ExitCode;

use seedlog_allocator as _;

fn main() -> ExitCode {
    seedlog_sim::command::main()
}
