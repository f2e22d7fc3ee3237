//! The `vsr-kv` command.

use std::process::ExitCode;

fn main() -> ExitCode {
    vsr_kv::run(std::env::args_os().collect())
}
