//! The command `protosim`: simulates the cluster of programs that `protosim.toml` describes.
//!
//! The commands are in the library. This file has only what affects the whole process: an
//! allocator, and the `SIGSEGV` handler of `catch_counter_reads`.

/// Gives in-process workers a heap that the simulated processes can map.
#[global_allocator]
static ALLOCATOR: protosim_linux::Allocator = protosim_linux::Allocator;

fn main() -> std::process::ExitCode {
    protosim_linux::catch_counter_reads();
    protosim_cli::main()
}
