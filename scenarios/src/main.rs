//! `trial`: see `trial --help`.

use broker_allocator as _;
use std::process::ExitCode;

fn main() -> ExitCode {
    scenarios_program::version::set_commit(commit::id!());
    scenarios_cli::main(std::env::args_os().collect(), commit::version!())
}
